"""Waiting on conditions: nothing in the suites sleeps for luck."""
import contextlib
import time
from collections.abc import Iterator


PATIENCE = 60.0  # what must come may take this long on a machine that is busy with other things
POLL = 5.0  # a shorter wait for a message is meant to end without one


class Timeout(AssertionError):
    """A condition did not hold before its deadline."""


class NotReady(AssertionError):
    """A daemon answered as it does while it starts. `eventually` tries again."""


def patient(seconds: float) -> float:
    """How long to wait for a message for which the caller allows `seconds`."""
    return seconds if seconds < POLL else max(seconds, PATIENCE)


def eventually(condition, seconds=15.0, what="condition", interval=0.03):
    """Polls `condition` until it returns something true, which is returned; raises Timeout with the last answer, not before `seconds` nor
    PATIENCE are over. Where time is the subject, add `takes`."""
    seconds = max(seconds, PATIENCE)
    deadline = time.monotonic() + seconds
    last = None
    while True:
        try:
            last = condition()
            if last:
                return last
        except (OSError, EOFError, KeyError, IndexError, NotReady) as e:
            last = e
        if time.monotonic() > deadline:
            raise Timeout(f"{what} did not hold within {seconds} s; last seen: {last!r}")
        time.sleep(interval)


@contextlib.contextmanager
def takes(at_least: float) -> Iterator[None]:
    """Asserts that the block takes this many seconds or more. Load cannot break that, provided that the block includes what starts the timer.
    An upper bound belongs in scripts/bench."""
    started = time.monotonic()
    yield
    seconds = time.monotonic() - started
    assert at_least <= seconds, f"took {seconds:.1f} s instead of at least {at_least} s"


def never(condition, seconds, what="condition", interval=0.05):
    """Holds for `seconds` that `condition` stays false."""
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        seen = condition()
        assert not seen, f"{what} was seen: {seen!r}"
        time.sleep(interval)
