"""Signals to a run: its pytest processes (whose plugin this is) end first and in order, so that nothing stays at work."""

import ctypes
import signal
import subprocess
import sys
from collections.abc import Callable
from typing import Any

PR_SET_PDEATHSIG = 1

received: list[int] = []
children: set[subprocess.Popen] = set()


def handle(handler: Callable[[int, Any], None]) -> None:
    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
        if signal.getsignal(number) != signal.SIG_IGN:  # as under nohup
            signal.signal(number, handler)


def pass_on(number: int, _frame: object) -> None:
    """The first signal lets fixtures end; a second one does not wait."""
    received.append(number)
    if not children:
        raise KeyboardInterrupt
    for child in list(children):
        child.send_signal(signal.SIGTERM if len(received) == 1 else signal.SIGKILL)


def run(command: list[str], **options: Any) -> int:
    with subprocess.Popen(command, **options) as child:
        children.add(child)
    children.discard(child)
    if received:
        raise KeyboardInterrupt
    return child.returncode


def pytest_configure() -> None:
    def interrupt_once(number: int, _frame: object) -> None:
        """Ctrl-C comes twice: from the terminal, and passed on."""
        received.append(number)
        if len(received) == 1:
            raise KeyboardInterrupt

    handle(interrupt_once)
    if sys.platform == "linux":
        ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGTERM)
