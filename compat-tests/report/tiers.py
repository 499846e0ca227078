"""Divides the cases between scripts/test ("basic") and scripts/test-extra ("extra").

The division depends only on basic.txt, so it is the same for every user and machine.
"""

import pathlib
from collections.abc import Iterator

PATH = pathlib.Path(__file__).resolve().parents[1] / "basic.txt"


def read() -> dict[str, list[str]]:
    """The basic suites, each with its tests that are extra."""
    suites: dict[str, list[str]] = {}
    for line in PATH.read_text().splitlines():
        entry = line.partition("#")[0].strip()
        if entry.startswith("except "):
            suites[next(reversed(suites))].append(entry.split()[1])
        elif entry:
            suites[entry] = []
    return suites


def split_suites() -> list[str]:
    """The suites that have cases in both tiers."""
    return [suite for suite, exceptions in read().items() if exceptions]


def select(tier: str, files: dict[str, str]) -> dict[str, list[str]]:
    """Returns pytest's arguments for each of these suites that has cases in the tier."""
    basic = read()
    selected = {}
    for suite, file in files.items():
        exceptions = [f"{file}::{test}" for test in basic.get(suite, [])]
        if tier == "extra":
            selected[suite] = exceptions if suite in basic else [file]
        elif suite in basic:
            selected[suite] = [file, *(f"--deselect={test}" for test in exceptions)]
    return {suite: arguments for suite, arguments in selected.items() if arguments}


def problems(tests: list[str]) -> Iterator[str]:
    """What is wrong with basic.txt, given every test as SUITE::NAME."""
    for suite, exceptions in read().items():
        if not any(test.startswith(f"{suite}::") for test in tests):
            yield f"there is no suite {suite}"

        for name in (f"{suite}::{exception}" for exception in exceptions):
            # pytest deselects by prefix, so a test with a longer name would be in neither tier.
            if [test for test in tests if test.startswith(name)] != [name]:
                yield f"{name} must be a test, and no prefix of another"
