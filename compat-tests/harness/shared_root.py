"""Makes the root mount shared, as systemd does on real hosts. What an agent mounts then propagates into its running containers."""

import ctypes
import pathlib
import subprocess

CLONE_NEWNS = 0x20000
#: Follows `unshare --mount`, which makes every mount private. The new peer groups do not include the machine's mounts.
MAKE_SHARED = ["sh", "-c", 'mount --make-rshared / && exec "$@"', "shared-root"]


def is_shared() -> bool:
    mounts = [line.split() for line in pathlib.Path("/proc/self/mountinfo").read_bytes().splitlines()]
    return any(fields[4] == b"/" and fields[6].startswith(b"shared:") for fields in mounts)


def enter() -> None:
    """Moves this process to a mount namespace with a shared root, unless it has one or may not mount. Call it before any thread starts."""
    if is_shared() or ctypes.CDLL(None).unshare(CLONE_NEWNS) != 0:
        return
    # This fails in a chroot, whose root is no mount. The suite hidden_volumes then says so.
    subprocess.run(["mount", "--make-rshared", "/"], capture_output=True, check=False)
