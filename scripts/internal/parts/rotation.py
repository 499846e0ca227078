"""Which parts a release runs in addition to the release tests."""

import dataclasses
import math
from collections.abc import Iterator

from . import git, history, sources
from .plan import ROOT, TESTS, Part

#: How long a release runs the rotation. It finishes the part that it has begun.
MINUTES = 360
#: In how many releases every part of the rotation must have its turn.
MAX_RELEASES = 5


def members(parts: list[Part]) -> list[Part]:
    return [part for part in parts if not part.gate and not part.validates_tests()]


def oldest(parts: list[Part]) -> list[Part]:
    """This release's share. Parts that are equally old keep their order."""
    passed = history.read()
    queue = sorted(members(parts), key=lambda part: history.time_of(passed.get(part.name)))

    chosen: list[Part] = []
    for part in queue:
        if sum(earlier.estimate() for earlier in chosen) >= MINUTES:
            break
        chosen.append(part)
    return chosen


def problems(parts: list[Part]) -> Iterator[str]:
    # Each other part runs at most once while a part waits, so their sum bounds the wait.
    minutes = sum(part.estimate() for part in members(parts))
    releases = math.ceil(minutes / MINUTES)
    if releases > MAX_RELEASES:
        yield (
            f"a round of the rotation takes {minutes} minutes or {releases} releases, "
            f"and may take {MAX_RELEASES}"
        )


def has_changed(suite: str, files: list[str]) -> bool:
    """The harness does not count: the release tests run the short forms on Apache Mesos."""
    own = {module for module in sources.modules_of(suite) if TESTS / "suites" in module.parents}
    return any(ROOT / name in own for name in files)


def with_changed_suites(parts: list[Part]) -> list[Part]:
    """The upstream-* parts, each reduced to the suites that have changed since it passed.

    For a part without a pass, that is since the last release.
    """
    passed = history.read()
    release = git.output("scripts/internal/build-last-release", "--commit")

    due = []
    for part in filter(Part.validates_tests, parts):
        commit = passed.get(part.name)
        since = commit if commit and history.time_of(commit) else release
        files = git.changed_between(since, "HEAD")
        if suites := [suite for suite in part.suites if has_changed(suite, files)]:
            due.append(dataclasses.replace(part, suites=suites))
    return due
