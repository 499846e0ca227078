"""A pytest plugin: writes what each collected case on ours needs from the command that runs it.

What this machine lacks does not matter, so every machine gives the same answer.
"""

import json
import pathlib
import re

import pytest

from . import tiers

VARIABLE = re.compile(r"(COMPAT_\w+).*: scripts/test --soak sets it$")
GUEST = re.compile(r": scripts/cgroups2 runs it$")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--marks", required=True, type=pathlib.Path, help="gets a line for each case")


def describe(item: pytest.Item) -> dict[str, object]:
    reasons = [mark.kwargs.get("reason") or "" for mark in item.iter_markers("skipif")]
    return {
        "suite": item.path.stem,
        "name": item.name,
        "tier": tiers.tier_of(item),
        "variables": [found[1] for reason in reasons if (found := VARIABLE.search(reason))],
        "needs_guest": any(map(GUEST.search, reasons)),
    }


def pytest_collection_finish(session: pytest.Session) -> None:
    on_ours = [item for item in session.items if not item.get_closest_marker("upstream_only")]
    lines = [json.dumps(describe(item)) + "\n" for item in on_ours]
    session.config.getoption("--marks").write_text("".join(lines))
