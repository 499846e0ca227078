"""The two masters that are compared, and what is measured of them."""
import contextlib
import os
import time

from harness.cluster import OracleMaster, OurMaster

MASTERS = [("Apache Mesos 1.11.0", OracleMaster), ("ours", OurMaster)]
ROUNDS = int(os.environ.get("BENCH_ROUNDS", "3"))
AGENTS, TASKS = int(os.environ.get("BENCH_AGENTS", "2000")), int(os.environ.get("BENCH_TASKS", "10"))


def cpu(daemon):
    """Seconds of processor time that the process has used."""
    return time.clock_gettime(~daemon.process.pid << 3 | 2)  # the clock that clock_getcpuclockid(3) names


def settled(master, seconds=30):
    """The resident memory once it has been the same for two seconds."""
    deadline, last, since = time.monotonic() + seconds, 0, time.monotonic()
    while time.monotonic() < deadline and time.monotonic() - since < 2:
        now = master.rss_kib()
        if abs(now - last) > 256:
            last, since = now, time.monotonic()
        time.sleep(0.1)
    return last


@contextlib.contextmanager
def running(master):
    try:
        yield master.start()
    finally:
        master.remove()
