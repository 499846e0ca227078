"""The times at which an event loop did not run, so that a measurement does not blame them on the master."""

import asyncio
import time

TICK = 0.05


class Stalls:
    def __init__(self) -> None:
        self.past: list[tuple[float, float]] = []
        self.due = time.monotonic()

    async def watch(self) -> None:
        while True:
            self.due = time.monotonic() + TICK
            await asyncio.sleep(TICK)
            if (now := time.monotonic()) > self.due + TICK:
                self.past.append((self.due, now))

    def longest(self) -> float:
        return max((end - start for start, end in self.past), default=0.0)

    def waited_since(self, began: float) -> float:
        """The seconds since `began`, without those in which the loop was stalled."""
        now = time.monotonic()
        stalled = max(0.0, now - max(self.due, began))
        for start, end in reversed(self.past):
            if end <= began:
                break
            stalled += end - max(start, began)
        return now - began - stalled
