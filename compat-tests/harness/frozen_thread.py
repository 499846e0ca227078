"""Stops one thread of a daemon while its other threads run, as a call that never returns would."""

import contextlib
import ctypes
import os
import pathlib
import platform
from collections.abc import Iterator

import pytest

from harness.waiting import eventually

PTRACE_DETACH, PTRACE_SEIZE, PTRACE_INTERRUPT = 17, 0x4206, 0x4207
WAIT_FOR_THREADS = 0x40000000
FUTEX = {"x86_64": "202", "aarch64": "98"}
FUTEX_COMMAND, FUTEX_WAITS = 0x7F, (0, 9)


def ptrace(request: int, thread: int) -> bool:
    libc = ctypes.CDLL(None)
    return bool(libc.ptrace(request, thread, None, None) == 0)


def waits_for_timer(thread: pathlib.Path) -> bool:
    """A thread that wakes another one, or waits for a lock, is in the same system call, but without a timeout."""
    call, *arguments = (thread / "syscall").read_text().split()
    return call == FUTEX[platform.machine()] and int(arguments[1], 16) & FUTEX_COMMAND in FUTEX_WAITS and int(arguments[3], 16) != 0


def stop_while_idle(thread: pathlib.Path) -> bool:
    """A thread that waits for its next timer has finished its work, and holds no lock that the others need."""
    number = int(thread.name)
    if platform.machine() not in FUTEX or not ptrace(PTRACE_SEIZE, number):
        pytest.skip("needs ptrace")
    ptrace(PTRACE_INTERRUPT, number)
    os.waitpid(number, WAIT_FOR_THREADS)
    if waits_for_timer(thread):
        return True
    ptrace(PTRACE_DETACH, number)
    return False


@contextlib.contextmanager
def frozen(pid: int, name: str) -> Iterator[None]:
    """The thread of that name does not run during the block."""
    (thread,) = (path for path in pathlib.Path(f"/proc/{pid}/task").iterdir() if is_named(path, name))
    eventually(lambda: stop_while_idle(thread), 60, f"the thread {name} is idle")
    try:
        yield
    finally:
        if not ptrace(PTRACE_DETACH, int(thread.name)):
            # The process has exited, and can be reaped only after its traced thread.
            os.waitpid(int(thread.name), WAIT_FOR_THREADS)


def is_named(thread: pathlib.Path, name: str) -> bool:
    try:
        return (thread / "comm").read_text().strip() == name
    except (FileNotFoundError, ProcessLookupError):
        return False
