"""Divides the cases into tiers by their marks, which pytest.ini explains. Also a pytest plugin.

Each case is in exactly one tier, and it is the same for every user and machine.

The runner must choose the suites before it imports any, because a newcomer's machine lacks what
the other suites need. So it looks for some marks in the source, and the plugin checks that it
finds them there.
"""

from __future__ import annotations

import argparse
import ast
import functools
import pathlib
from typing import TYPE_CHECKING

from . import catalog

if TYPE_CHECKING:
    import pytest

TIERS = ["basic", "extra", "slow", "long", "soak"]
#: A case with several of these marks is in the last of their tiers.
PRECEDENCE = TIERS[::-1]


def parse(text: str) -> list[str]:
    names = text.split(",")
    if not set(names) <= set(TIERS):
        raise argparse.ArgumentTypeError(f"the tiers are {', '.join(TIERS)}")
    return names


def variables(tiers: list[str]) -> dict[str, str]:
    """The environment without which the cases of these tiers would be skipped."""
    if "soak" in tiers:
        return {"COMPAT_LONG": "1", "COMPAT_SOAK": "1"}
    return {"COMPAT_LONG": "1"} if "long" in tiers else {}


@functools.cache
def names_mark(suite: pathlib.Path, mark: str) -> bool:
    """Whether the suite, or a suite whose cases it runs again, has the mark in its source."""
    borrowed = catalog.RERUNS.get(suite.stem, set()) if mark == "timed" else set()
    sources = [suite, *(path for name in borrowed for path in catalog.SUITES.glob(f"*/{name}.py"))]
    return any(f"mark.{mark}" in path.read_text() for path in sources)


def is_slow(suite: pathlib.Path) -> bool:
    """Whether the whole suite is."""
    if not names_mark(suite, "slow"):
        return False
    statements = map(ast.unparse, ast.parse(suite.read_text()).body)
    return any(text.startswith("pytestmark") and "mark.slow" in text for text in statements)


def may_have(suite: pathlib.Path, tier: str) -> bool:
    if tier in ("basic", "slow"):
        return names_mark(suite, tier)
    return tier != "extra" or not is_slow(suite)


def tier_of(item: pytest.Item) -> str:
    return next((tier for tier in PRECEDENCE if item.get_closest_marker(tier)), "extra")


def is_timed(item: pytest.Item) -> bool:
    return item.get_closest_marker("timed") is not None


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--tier", type=parse, default=TIERS)
    parser.addoption("--timed", choices=["only", "never"])


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    for item in items:
        for mark in ("basic", "slow", "timed"):
            if item.get_closest_marker(mark) and not names_mark(item.path, mark):
                raise ValueError(f"{item.nodeid}: write pytest.mark.{mark} in the suite's own file")

    def is_selected(item: pytest.Item) -> bool:
        timed = config.getoption("--timed")
        is_its_turn = timed is None or is_timed(item) == (timed == "only")
        return is_its_turn and tier_of(item) in config.getoption("--tier")

    config.hook.pytest_deselected(items=[item for item in items if not is_selected(item)])
    items[:] = filter(is_selected, items)
