"""Differences that are meant (--accept), and those between two reports (--compare)."""

import json
import pathlib
import re

from kit.target import CannotPlay, existing

from .ledger import expression
from .outcomes import Case
from .writers import headline

ACCEPTED = "accepted difference: "


def read_accepted(name: str) -> dict[str, str]:
    """Lines `suite::test_name[parameters]  # why`, with `*` for any text."""
    found = {}
    for number, line in enumerate(existing(name).read_text(encoding="utf-8-sig", errors="replace").splitlines(), 1):
        pattern, *why = (part.strip() for part in re.split(r"(?:^|\s)#", line, maxsplit=1))
        if pattern and "::" not in pattern:
            raise CannotPlay(f"Line {number} of {name} is not of the form suite::test_name")
        if pattern:
            found[pattern] = "".join(why) or pattern
    return found


def accept(cases: list[Case], accepted: dict[str, str]) -> list[str]:
    """Makes skips of the failures that are meant, crashes excepted. Returns the patterns whose cases all pass."""
    needless = []
    for pattern, why in accepted.items():
        mine = [case for case in cases if expression(pattern).fullmatch(case.id)]
        if mine and all(case.outcome == "passed" for case in mine):
            needless.append(pattern)
        for case in mine:
            if case.outcome == "failed" and not case.died:
                case.outcome, case.reason = "skipped", f"{ACCEPTED}{why}"
    return needless


def read_report(path: pathlib.Path) -> dict[str, tuple[str, str]]:
    try:
        suites = json.loads(existing(str(path / "report.json" if path.is_dir() else path)).read_bytes())["suites"]
        return {f"{name}::{case['name']}": (case["outcome"], case["reason"]) for name, suite in suites.items() for case in suite["cases"]}
    except (ValueError, KeyError, TypeError, AttributeError):
        raise CannotPlay(f"{path} is not a report.json of --report-dir") from None


def compare(old_path: pathlib.Path, new_path: pathlib.Path) -> bool:
    """Prints the cases whose outcomes differ, new failures first; false when there is one, or a case that passed did not run."""
    old, new = read_report(old_path), read_report(new_path)
    for path, cases in ((old_path, old), (new_path, new)):
        if not any(outcome in ("passed", "failed") or reason.startswith(ACCEPTED) for outcome, reason in cases.values()):
            raise CannotPlay(f"No case ran in {path}")
    rows = [(name, old.get(name, ("absent", ""))[0], *new.get(name, ("absent", ""))) for name in sorted(old | new)]
    changed = sorted((row for row in rows if row[1] != row[2]), key=lambda row: row[2] != "failed")
    for name, before, now, reason in changed:
        print(f"{before} -> {now}: {name}" + (f": {headline(reason)}" if now in ("failed", "skipped") else ""))
    broken = sum(now == "failed" for _, _, now, _ in changed)
    print(f"{broken} newly failed, {len(changed) - broken} changed otherwise, {len(rows) - len(changed)} the same")
    lost = sum(before == "passed" and now in ("absent", "not run") for _, before, now, _ in changed)
    if lost:
        print(f"{lost} passed before and have no result now")
    return not (broken or lost)
