"""Reads parts.toml, estimates how long each part takes, and checks that the parts cover all suites."""

import dataclasses
import fnmatch
import json
import math
import pathlib
import re
import sys
from collections.abc import Iterator
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[2]
TESTS = ROOT / "compat-tests"
sys.path.append(str(TESTS))

from backports import read_toml  # noqa: E402

MAX_MINUTES = 45
CORES = 2
UNTIMED_SECONDS = 20
#: The guest is emulated. Both figures are rough.
GUEST_SLOWDOWN, GUEST_BOOT_MINUTES = 10, 3


@dataclasses.dataclass
class Part:
    """parts.toml explains the fields."""

    name: str
    script: str
    suites: list[str] = dataclasses.field(default_factory=list)
    folder: str = ""
    command: str = ""
    k: str = ""
    target: str = "ours"
    workers: int = 1
    rounds: int = 1
    guest: bool = False
    minutes: int = 0
    environment: dict[str, str] = dataclasses.field(default_factory=dict)
    needs: list[str] = dataclasses.field(default_factory=lambda: ["programs"])
    group: str = ""

    def estimate(self) -> int:
        """Minutes on two cores, once built."""
        recorded = json.loads((TESTS / "report/seconds.json").read_text())
        each = [recorded.get(suite, UNTIMED_SECONDS) for suite in self.suites]
        seconds = max([*each, sum(each) / min(self.workers, CORES)])
        if self.guest:
            seconds = seconds * GUEST_SLOWDOWN + GUEST_BOOT_MINUTES * 60
        return int(math.ceil(seconds / 60 + self.minutes) * self.rounds)


def sources() -> dict[str, str]:
    """The text of each suite."""
    return {path.stem: path.read_text() for path in sorted((TESTS / "suites").glob("*/*.py"))}


def in_folder(folder: str) -> list[str]:
    return sorted(path.stem for path in (TESTS / "suites" / folder).glob("*.py"))


def expand(patterns: list[str], suites: list[str]) -> list[str]:
    """A name without a wildcard stays even if no suite has it, so that `problems` reports it."""
    return [suite for pattern in patterns for suite in (fnmatch.filter(suites, pattern) if "*" in pattern else [pattern])]


def is_ours_only(source: str) -> bool:
    return bool(re.search(r"^pytestmark = (?:.*\n +)*.*ours_only", source, re.M))


def of_groups(table: dict[str, Any], suites: dict[str, str]) -> Iterator[Part]:
    named = {suite for group in table["groups"].values() for suite in expand(group.get("suites", []), list(suites))}
    for name, group in table["groups"].items():
        mine = expand(group["suites"], list(suites)) if "suites" in group else [suite for suite in in_folder(name) if suite not in named]
        ours = Part(f"ours-{name}", "compat", environment=table["long_form"], group=name, **(group | {"suites": mine}))
        if on_both := [suite for suite in mine if not is_ours_only(suites.get(suite, ""))]:
            yield dataclasses.replace(ours, name=f"upstream-{name}", target="upstream", suites=on_both)
        yield dataclasses.replace(ours, needs=["programs", "packaging", "released"])


def read(suites: dict[str, str]) -> list[Part]:
    table = read_toml(pathlib.Path(__file__).with_name("parts.toml"))
    singles = [Part(name, script, **fields) for script in ("compat", "soak") for name, fields in table[script].items()]
    for part in singles:
        if part.folder:
            part.suites = in_folder(part.folder)
    return [*of_groups(table, suites), *singles]


def problems_of_suite(suite: str, source: str, parts: list[Part]) -> Iterator[str]:
    mine = [part for part in parts if suite in part.suites]
    groups = [part.group for part in mine if part.group and part.target == "ours"]
    if len(groups) != 1:
        yield f"{suite} is in {len(groups)} groups instead of one"
    if re.search(r"^from harness.cgroups import .*\bdisposable\b", source, re.M) and not any(part.guest for part in mine):
        yield f"{suite} has cases that run only in the guest, but no guest part has it"
    for variable in re.findall(r"(COMPAT_\w+)[^\"\n]*: scripts/soak sets it", source):
        if not any(variable in part.environment for part in mine):
            yield f"no part runs {suite} with {variable}"
    for left_out in {part.k.removeprefix("not ") for part in mine if part.group and part.k}:
        if left_out in source and not any(part.k == left_out for part in mine):
            yield f"no part runs {suite}::{left_out}"


def problems(parts: list[Part], suites: dict[str, str]) -> Iterator[str]:
    for suite, source in suites.items():
        yield from problems_of_suite(suite, source, parts)
    for part in parts:
        yield from (f"{part.name} names {suite}, which is not a suite" for suite in part.suites if suite not in suites)
        if part.estimate() > MAX_MINUTES:
            yield f"{part.name} takes about {part.estimate()} minutes: split it into parts of at most {MAX_MINUTES}"
    for line in (TESTS / "since-last-release.txt").read_text().splitlines():
        if line and not re.fullmatch(r"#.*|.+::.+ # \S.*", line):
            yield f"since-last-release.txt gives no reason for {line}"
