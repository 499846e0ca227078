"""A pytest plugin: several processes share the suites of one run.

Each takes the next suite that nobody has taken, the longest first, and only then collects it. Suites that change the
machine's networks or start a docker daemon run one at a time, whatever the target: one lock holds for all runs on the machine.
"""

import contextlib
import fcntl
import itertools
import json
import os
import pathlib
import time
from collections.abc import Iterator
from typing import IO

import pytest

from . import catalog, tiers
from .outcomes import Case

#: How long suites took, for their order (`compat-tests/run --record-seconds`).
SECONDS = pathlib.Path(__file__).with_name("seconds.json")
#: These have the machine's docker and its networks for themselves.
ALONE = {"docker", "images", "networks"}
UNKNOWN = 20.0  # seconds of a suite that nobody has timed


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--shared", required=True, type=pathlib.Path, help="a directory of all processes of this run")
    parser.addoption("--tell", type=int, help="a file descriptor for a line after each suite")


def ordered(suites: list[str]) -> list[str]:
    """The longest first; those that wait for each other before all."""
    # Only the short forms are timed, so a long run keeps the order in which its suites are named.
    has_times = SECONDS.exists() and not os.environ.get("COMPAT_LONG")
    known = json.loads(SECONDS.read_text()) if has_times else {}
    return sorted(suites, key=lambda suite: (suite not in ALONE, -known.get(suite, UNKNOWN)))


def record(cases: list[Case]) -> None:
    """Writes down how long the suites of these cases took."""
    known: dict[str, float] = json.loads(SECONDS.read_text()) if SECONDS.exists() else {}
    taken: dict[str, float] = {}
    for case in cases:
        taken[case.suite] = taken.get(case.suite, 0) + case.seconds
    known.update({suite: round(seconds) for suite, seconds in taken.items()})
    SECONDS.write_text(json.dumps(known, indent=1, sort_keys=True) + "\n")


def take(shared: pathlib.Path, suite: str) -> bool:
    """Whether the suite was free; then it is this process's."""
    try:
        (shared / suite).touch(exist_ok=False)
        return True
    except FileExistsError:
        return False


class Machine:
    """The lock for suites that need the machine's docker and networks."""

    def __init__(self) -> None:
        self.file: IO[str] | None = None

    def lock(self, wait: bool) -> bool:
        from harness.cluster import SCRATCH

        SCRATCH.mkdir(parents=True, exist_ok=True)
        self.file = open(SCRATCH / "machine.lock", "w")
        try:
            fcntl.flock(self.file, fcntl.LOCK_EX | (0 if wait else fcntl.LOCK_NB))
            return True
        except BlockingIOError:
            self.unlock()
            return False

    def unlock(self) -> None:
        if self.file:
            self.file.close()
        self.file = None


def shares(shared: pathlib.Path, suites: list[str]) -> Iterator[str]:
    """The suites of this process, one after the other."""
    machine = Machine()
    left = ordered(suites)
    while left:
        # Who cannot have the machine now does something else first; with nothing else left, it waits.
        others = any(suite not in ALONE for suite in left)
        for suite in left:
            if suite in ALONE and not (shared / suite).exists() and not machine.lock(wait=not others):
                continue
            left.remove(suite)
            if take(shared, suite):
                yield suite
            machine.unlock()
            break


def arguments_by_suite(arguments: list[str]) -> dict[str, list[str]]:
    """Groups pytest's arguments, which are directories, files or cases."""
    groups: dict[str, list[str]] = {}
    for argument in arguments:
        path = pathlib.Path(argument.partition("::")[0]).resolve()
        if path.is_dir():
            groups |= {suite.stem: [str(suite)] for suite in catalog.paths() if suite.is_relative_to(path)}
        else:
            groups.setdefault(path.stem, []).append(argument)
    return groups


def pytest_collection(session: pytest.Session) -> bool | None:
    """Leaves collection to the loop."""
    return None if session.config.option.collectonly else True


def pytest_runtestloop(session: pytest.Session) -> bool | None:
    if session.config.option.collectonly:
        return None
    groups = arguments_by_suite(session.config.args)
    if session.config.getoption("--timed") == "only":
        timed = {path.stem for path in catalog.paths() if tiers.names_mark(path, "timed")}
        groups = {suite: arguments for suite, arguments in groups.items() if suite in timed}
    collected = 0
    for suite in shares(session.config.getoption("--shared"), list(groups)):
        started, before = time.monotonic(), session.testsfailed
        items = session.perform_collect(groups[suite])
        if session.testsfailed > before:
            raise session.Interrupted(f"{suite} could not be collected")
        collected += len(items)
        session.testscollected = collected
        for item, following in itertools.zip_longest(items, items[1:]):
            item.config.hook.pytest_runtest_protocol(item=item, nextitem=following)
            if session.shouldfail:
                raise session.Failed(session.shouldfail)
            if session.shouldstop:
                raise session.Interrupted(session.shouldstop)
        if items:
            result = f"{session.testsfailed - before} of {len(items)} cases failed"
            tell(session, f"{suite}: {result}, {time.monotonic() - started:.0f} s")
    return True


def tell(session: pytest.Session, line: str) -> None:
    descriptor = session.config.getoption("--tell")
    if descriptor is not None:
        with contextlib.suppress(OSError):
            os.write(descriptor, f"{line}\n".encode())
