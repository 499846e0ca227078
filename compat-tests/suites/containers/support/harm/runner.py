"""Plays many cases side by side. Those with the same flags and the same switch share an agent.

Each runs up to its own moment and waits there, so that one restart serves them all.
"""

import collections
import contextlib
import os
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import cgroups
from harness.cluster import oracle_environment

from .cases import Case
from .scenario import Abandoned, Outcome, Scenario
from .site import open_site

#: In the emulated guest, more executors could not all return within 15 s of a restart.
CASES_PER_AGENT, AGENTS_AT_ONCE = (6, 1) if os.environ.get("COMPAT_DISPOSABLE_MACHINE") else (16, 3)
#: An error ends only its own case, or the cases of its agent.
ERRORS = (Exception, pytest.skip.Exception)


def builds(case: Case, target: str) -> tuple[str, str]:
    """The agent's, before and after the case's moment. Target upstream has nothing to switch to."""
    before = "upstream" if case.agent == "from_apache" else target
    after = "upstream" if case.agent == "to_apache" else target
    return before, after


def require_apache() -> None:
    """Skips before a case has begun, and not only at its switch."""
    oracle_environment()
    if cgroups.V2:
        pytest.skip("Apache Mesos 1.11.0 does not support cgroups v2")


def advance(scenario: Scenario, steps: Iterator[str], moment: str | None) -> None:
    try:
        with contextlib.suppress(Abandoned):
            next((reached for reached in steps if reached == moment), None)
    except ERRORS as error:
        scenario.outcome.error = error


def play_together(cases: list[Case], target: str) -> list[Outcome]:
    before, after = builds(cases[0], target)
    if "upstream" in (before, after):
        require_apache()

    with open_site(target, before, cases) as site, ThreadPoolExecutor(len(cases)) as pool:
        scenarios = [Scenario(case, site) for case in cases]
        steps = [scenario.steps() for scenario in scenarios]
        list(pool.map(advance, scenarios, steps, [case.moment for case in cases]))

        if any(case.agent != "stays" for case in cases):
            site.replace_agent(after)
            list(pool.map(advance, scenarios, steps, [None] * len(cases)))

        # The cleanup of the containers must not cost a row either.
        for scenario in scenarios:
            scenario.abandon()
        site.end_all_containers()
        for scenario in scenarios:
            scenario.audit()
            scenario.outcome.notes += site.log_lines(scenario.case.name)
        return [scenario.outcome for scenario in scenarios]


def play_group(cases: list[Case], target: str) -> list[Outcome]:
    try:
        return play_together(cases, target)
    except ERRORS as error:
        return [Outcome(error=error) for _ in cases]


def divide[T](alike: Iterable[list[T]]) -> list[list[T]]:
    """Into groups that one agent can hold, the largest first."""
    groups = []
    for members in alike:
        count = -(-len(members) // CASES_PER_AGENT)
        groups += [members[start::count] for start in range(count)]
    return sorted(groups, key=len, reverse=True)


def play(cases: list[Case], target: str) -> dict[Case, Outcome]:
    alike = collections.defaultdict(list)
    for case in cases:
        alike[case.isolators, builds(case, target)].append(case)

    groups = divide(alike.values())
    outcomes: dict[Case, Outcome] = {}
    with ThreadPoolExecutor(AGENTS_AT_ONCE) as pool:
        results = pool.map(play_group, groups, [target] * len(groups))
        for group, played in zip(groups, results, strict=True):
            outcomes.update(zip(group, played, strict=True))
    return outcomes
