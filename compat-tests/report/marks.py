"""A pytest plugin: writes what each collected case on ours needs from the part that runs it.

    needs_setting   it is skipped, because this run lacks a variable such as COMPAT_LONG
    needs_guest     it runs only in the guest of scripts/cgroups2

What this machine lacks does not matter, so every machine gives the same answer.
"""

import json
import pathlib
import re

import pytest

SETTING = re.compile(r"^long: set COMPAT_LONG|: scripts/test --long sets it$")
GUEST = re.compile(r": scripts/cgroups2 runs it$")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--marks", required=True, type=pathlib.Path, help="gets a line for each case")


def describe(item: pytest.Item) -> dict[str, str | bool]:
    skipifs = item.iter_markers("skipif")
    marks = [(mark.args[0], mark.kwargs.get("reason") or "") for mark in skipifs]
    return {
        "name": f"{item.path.stem}::{item.name}",
        "needs_setting": any(skips and SETTING.search(reason) for skips, reason in marks),
        "needs_guest": any(GUEST.search(reason) for _, reason in marks),
    }


def pytest_collection_finish(session: pytest.Session) -> None:
    on_ours = [item for item in session.items if not item.get_closest_marker("upstream_only")]
    lines = [json.dumps(describe(item)) + "\n" for item in on_ours]
    session.config.getoption("--marks").write_text("".join(lines))
