"""Which cases a run on ours may skip (skips.toml). Any other skip is a failure: something stopped being tested."""

import dataclasses
import os
import pathlib
import tomllib

from .ledger import expression
from .outcomes import Case

PATH = pathlib.Path(__file__).resolve().parents[1] / "skips.toml"
APACHE_MESOS = "Apache Mesos 1.11.0 (x86-64, Python 2.7)"


@dataclasses.dataclass
class Expected:
    """Reasons that cases give: `elsewhere`, what another target or a longer run shows; `machine`, what a machine lacks, by its name."""

    elsewhere: list[str]
    machine: dict[str, str]
    #: The names in `machine` that a strict run may lack too.
    tolerated: list[str]

    def missing(self, case: Case) -> str | None:
        """What the machine lacks for this skipped case."""
        return next((name for pattern, name in self.machine.items() if fits(pattern, case)), None)

    def allows(self, case: Case) -> bool:
        return self.missing(case) is not None or any(fits(pattern, case) for pattern in self.elsewhere)


def fits(pattern: str, case: Case) -> bool:
    return bool(expression(pattern).fullmatch(" ".join(case.reason.split())))


def read() -> Expected:
    found = tomllib.loads(PATH.read_text())
    return Expected(found["elsewhere"]["reasons"], found["machine"], found["strict"]["tolerated"])


JUDGED = "skipped, which skips.toml does not expect: "


def judge(cases: list[Case], strict: bool = False) -> None:
    """Makes failures of the skips that nobody expects."""
    expected = read()
    if os.uname().machine != "x86_64":
        expected.tolerated.append(APACHE_MESOS)

    for case in cases:
        if case.outcome == "skipped" and not expected.allows(case):
            case.outcome, case.reason = "failed", JUDGED + case.reason

        lacking = expected.missing(case) if case.outcome == "skipped" else None
        if strict and lacking and lacking not in expected.tolerated:
            case.outcome = "failed"
            case.reason = f"skipped, but --strict requires {lacking}: {case.reason}"


def not_shown(cases: list[Case]) -> dict[str, list[Case]]:
    """What could not be shown on this machine, by what it lacks."""
    expected, found = read(), dict[str, list[Case]]()
    for case in cases:
        if case.outcome == "skipped" and (name := expected.missing(case)):
            found.setdefault(name, []).append(case)
    return found
