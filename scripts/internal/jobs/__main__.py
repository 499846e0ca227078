"""Called by scripts/test, with --release or --soak as the first argument."""

import signal
import sys

from . import release, soak

if __name__ == "__main__":
    # A job has a session of its own, so only this process can stop it.
    for number in (signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, signal.default_int_handler)
    try:
        sys.exit({"--release": release.main, "--soak": soak.main}[sys.argv[1]](sys.argv[2:]))
    except KeyboardInterrupt:
        sys.exit("interrupted")
