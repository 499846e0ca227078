"""Finds the black-box cases on ours that neither CI nor any part runs.

It asks pytest for the cases, because a part's variables decide which exist and which are skipped.
"""

import dataclasses
import functools
import json
import os
import shlex
import subprocess
import sys
import tempfile
from collections.abc import Iterator

from .plan import CI, ROOT, TESTS, Part

Variables = tuple[tuple[str, str], ...]


@dataclasses.dataclass(frozen=True)
class Case:
    """report/marks.py explains the fields."""

    name: str
    needs_setting: bool
    needs_guest: bool


def suite_of(name: str) -> str:
    return name.partition("::")[0]


def is_setting(variable: str) -> bool:
    return variable.startswith("COMPAT_") and variable not in ("COMPAT_PORTS", "COMPAT_SCRATCH")


@functools.cache
def collect(variables: Variables, k: str, suites: tuple[str, ...]) -> list[Case]:
    # The caller may itself run in a part. Some cases are named after a random draw.
    environment = {name: text for name, text in os.environ.items() if not is_setting(name)}
    environment |= dict(variables, COMPAT_SEED="1")

    with tempfile.NamedTemporaryFile("r") as output:
        options = [f"--suite={','.join(suites)}", "-k", k, f"--marks={output.name}"]
        command = [sys.executable, str(TESTS / "run"), "--list", "-preport.marks", *options]
        done = subprocess.run(command, env=environment, capture_output=True, text=True)
        if done.returncode:
            raise SystemExit(f"{shlex.join(command)} exited with {done.returncode}\n{done.stderr}")
        return [Case(**json.loads(line)) for line in output]


def variables_of(part: Part) -> Variables:
    # The suites only ask whether the directory exists.
    released = {"COMPAT_RELEASED": str(ROOT)} if "released" in part.needs else {}
    return tuple(sorted((part.environment | released).items()))


def run_by(part: Part, cases: list[Case]) -> set[str]:
    selected = [case for case in cases if suite_of(case.name) in part.suites]
    skipped = [case for case in selected if case.needs_setting]
    if not part.guest:
        skipped += [case for case in selected if case.needs_guest]
    return {case.name for case in selected} - {case.name for case in skipped}


def orphans(parts: list[Part], suites: list[str]) -> list[str]:
    on_ours = [part for part in parts if part.target == "ours" and part.suites]
    if any(part.name == CI for part in parts):
        on_ours.insert(0, Part(CI, suites=suites))

    # The short and the long form of all suites. Most parts run one of them.
    forms = {(), *(variables_of(part) for part in on_ours if part.group)}
    whole = {form: collect(form, "", tuple(suites)) for form in forms}
    left = {case.name for cases in whole.values() for case in cases}

    # Other variables may create further cases, which a part's `k` may leave out.
    for part in on_ours:
        if part.k and variables_of(part) not in whole:
            left |= {case.name for case in collect(variables_of(part), "", tuple(part.suites))}

    def is_collected(part: Part) -> bool:
        return variables_of(part) in whole and not part.k

    for part in filter(is_collected, on_ours):
        left -= run_by(part, whole[variables_of(part)])

    # Each of the others costs a process, so it is asked only if its suites have cases left.
    for part in on_ours:
        if not is_collected(part) and any(suite_of(name) in part.suites for name in left):
            left -= run_by(part, collect(variables_of(part), part.k, tuple(part.suites)))
    return sorted(left)


def problems(parts: list[Part], suites: list[str]) -> Iterator[str]:
    for name in orphans(parts, suites):
        yield f"{name} runs neither in CI nor in any part"
