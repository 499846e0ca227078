"""The worker slots that all runs on this machine share. Each slot has its own range of ports.

A worker holds at most one slot, and never waits for another. A run that a test starts inherits the
COMPAT_PORTS of the test's slot, so it does not use the pool. Hence runs cannot deadlock.
"""

import contextlib
import os
import sys
import threading
import time
from collections.abc import Callable, Iterator

from . import ports

#: Chromium refuses to connect to port 10080.
FIRST_PORT = 11000
PORTS_PER_SLOT = 1000
#: Their ports end below those that agents offer to tasks, and below the kernel's ephemeral ports.
MOST_SLOTS = 20
SLOTS = max(1, min(int(os.environ.get("TEST_WORKERS") or 6), MOST_SLOTS))


def is_used() -> bool:
    """Only Linux has the abstract sockets that hold the slots."""
    return sys.platform == "linux" and not os.environ.get("COMPAT_PORTS")


def ports_of(slot: int) -> str:
    first = FIRST_PORT + slot * PORTS_PER_SLOT
    return f"{first}-{first + PORTS_PER_SLOT - 1}"


class Workers:
    """The workers of one run, which share its suites."""

    def __init__(self, count: int, uses_pool: bool, is_interrupted: Callable[[], bool]) -> None:
        self.count, self.uses_pool, self.is_interrupted = count, uses_pool, is_interrupted
        #: A worker ends when no suite is left, so those that still wait are not needed.
        self.one_has_ended = threading.Event()

    @contextlib.contextmanager
    def slot(self, worker: int) -> Iterator[str | None]:
        """Waits for a slot, and gives its COMPAT_PORTS; None if the worker is no longer needed."""
        if not self.uses_pool:
            yield ports.part(worker, self.count)
            return

        has_told = False
        while not (self.one_has_ended.is_set() or self.is_interrupted()):
            for slot in range(SLOTS):
                if held := ports.claim(f"slot-{slot}"):
                    with held:
                        try:
                            yield ports_of(slot)
                        finally:
                            self.one_has_ended.set()
                    return

            if not has_told:
                reason = f"all {SLOTS} slots of this machine are taken (TEST_WORKERS)"
                sys.stdout.write(f"Worker {worker + 1} of {self.count} waits: {reason}\n")
                sys.stdout.flush()
                has_told = True
            time.sleep(0.2)
        yield None
