"""The CPU time that the kernel charges any process for a container's mounts. It grows with the number of containers."""

import concurrent.futures
import ctypes
import os
import pathlib
import statistics
import time
from collections.abc import Callable

LIBC = ctypes.CDLL(None, use_errno=True)
CLONE_NEWNS, MNT_DETACH = 0x20000, 2


def milliseconds(call: Callable[[], int]) -> float:
    """The median of seven calls. Each has its own thread, which takes a new namespace with it."""

    def timed() -> float:
        before = time.thread_time()
        assert call() == 0, os.strerror(ctypes.get_errno())
        return (time.thread_time() - before) * 1000

    times = []
    for _ in range(7):
        with concurrent.futures.ThreadPoolExecutor(1) as thread:
            times.append(thread.submit(timed).result())
        time.sleep(0.05)
    return statistics.median(times)


def copy_of_mount_table() -> float:
    return milliseconds(lambda: LIBC.unshare(CLONE_NEWNS))


def propagation(work_dir: pathlib.Path) -> float:
    """One mount in the work directory and its removal, which both reach the mount table of every container."""
    target = work_dir / "bench"
    target.mkdir(exist_ok=True)
    return milliseconds(lambda: LIBC.mount(b"none", bytes(target), b"tmpfs", 0, None) or LIBC.umount2(bytes(target), MNT_DETACH))
