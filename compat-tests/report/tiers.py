"""Divides the cases between scripts/test ("basic") and the rest of `scripts/test --all` ("extra").

The division depends only on basic.txt, so it is the same for every user and machine.
slow.txt names the extra suites that `scripts/test --ci` leaves out.
"""

import dataclasses
import pathlib
from collections.abc import Iterator

PATH = pathlib.Path(__file__).resolve().parents[1] / "basic.txt"
SLOW = PATH.with_name("slow.txt")
#: The tier of the tests that basic.txt lists after each keyword.
TIER_AFTER = {"except": "extra", "only": "basic"}


@dataclasses.dataclass
class Entry:
    """The listed tests of a suite are in one tier, and its other tests in the other."""

    listed: list[str] = dataclasses.field(default_factory=list)
    tier_of_listed: str = "extra"


def read() -> dict[str, Entry]:
    """The suites that have basic cases."""
    suites: dict[str, Entry] = {}
    for line in PATH.read_text().splitlines():
        match line.partition("#")[0].split():
            case [keyword, test]:
                entry = suites[next(reversed(suites))]
                entry.listed.append(test)
                entry.tier_of_listed = TIER_AFTER[keyword]
            case [suite]:
                suites[suite] = Entry()
    return suites


def slow_suites() -> list[str]:
    lines = SLOW.read_text().splitlines()
    return [suite for line in lines for suite in line.partition("#")[0].split()]


def split_suites() -> list[str]:
    """The suites that have cases in both tiers."""
    return [suite for suite, entry in read().items() if entry.listed]


def select(tier: str, files: dict[str, str]) -> dict[str, list[str]]:
    """Returns pytest's arguments for each of these suites that has cases in the tier."""
    basic = read()
    selected = {}
    for suite, file in files.items():
        entry = basic.get(suite, Entry(tier_of_listed="basic"))
        listed = [f"{file}::{test}" for test in entry.listed]
        if tier == entry.tier_of_listed:
            selected[suite] = listed
        else:
            selected[suite] = [file, *(f"--deselect={test}" for test in listed)]
    return {suite: arguments for suite, arguments in selected.items() if arguments}


def problems(tests: list[str]) -> Iterator[str]:
    """What is wrong with basic.txt, given every test as SUITE::NAME."""
    for suite, entry in read().items():
        if not any(test.startswith(f"{suite}::") for test in tests):
            yield f"there is no suite {suite}"

        for name in (f"{suite}::{test}" for test in entry.listed):
            # pytest deselects by prefix, so a test with a longer name would be in neither tier.
            if [test for test in tests if test.startswith(name)] != [name]:
                yield f"{name} must be a test, and no prefix of another"


def problems_of_slow(suites: list[str]) -> Iterator[str]:
    """What is wrong with slow.txt, given the names of all suites."""
    for suite in slow_suites():
        if suite not in suites:
            yield f"there is no suite {suite}"
        if suite in read():
            yield f"{suite} is also in basic.txt, so CI runs it"
