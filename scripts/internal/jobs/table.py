"""Reads jobs.toml, whose first lines explain the fields."""

import dataclasses
import fnmatch
import pathlib
import tomllib
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[3]
SUITES = ROOT / "compat-tests/suites"


@dataclasses.dataclass(frozen=True)
class Job:
    name: str
    about: str
    command: str
    set_up: list[str] = dataclasses.field(default_factory=list)
    suites: list[str] = dataclasses.field(default_factory=list)
    tier: str = "basic,extra,slow,long,soak"
    environment: dict[str, str] = dataclasses.field(default_factory=dict)
    suites_per_turn: int = 1
    repeats: bool = False


def matching(patterns: list[str]) -> list[str]:
    """The suites whose name or FOLDER/NAME matches a pattern."""
    paths = sorted(SUITES.glob("*/*.py"))
    found = []
    for pattern in patterns:
        suites = [
            path.stem
            for path in paths
            if fnmatch.fnmatch(path.stem, pattern)
            or fnmatch.fnmatch(f"{path.parent.name}/{path.stem}", pattern)
        ]
        # Otherwise a renamed suite would silently leave its job.
        if not suites:
            raise SystemExit(f"jobs.toml: no suite matches {pattern}")
        found += suites
    return list(dict.fromkeys(found))


def job_of(name: str, table: dict[str, Any]) -> Job:
    fields = dict(table[name])
    others = [table[other]["suites"] for other in fields.pop("without", [])]
    left_out = {suite for patterns in others for suite in matching(patterns)}
    suites = [suite for suite in matching(fields.pop("suites", [])) if suite not in left_out]
    return Job(name, suites=suites, **fields)


def read(command: str) -> list[Job]:
    """The jobs of `release` or `soak`, in the file's order."""
    table = tomllib.loads(pathlib.Path(__file__).with_name("jobs.toml").read_text())[command]
    return [job_of(name, table) for name in table]


def describe(jobs: list[Job]) -> str:
    width = max(len(job.name) for job in jobs)
    return "\n".join(f"  {job.name:{width}}  {job.about}" for job in jobs)
