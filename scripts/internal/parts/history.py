"""The committed table of each part's last passing commit."""

from collections.abc import Iterator

from . import git
from .plan import HISTORY, Part
from .results import PASSED, Result, table

HEADER = """\
# The last commit on which each part passed. `scripts/test --long --record` writes this file.
# `scripts/test --long --oldest` starts with the parts that are not listed.
"""


def read() -> dict[str, str]:
    lines = [line.split() for line in HISTORY.read_text().splitlines() if not line.startswith("#")]
    return {words[0]: words[-1] for words in lines if words}


def time_of(commit: str | None) -> int:
    """An unknown commit is older than all others."""
    return (git.time_of(commit) or 0) if commit else 0


def record(parts: list[Part], results: list[Result]) -> None:
    passed = read()
    for result in results:
        is_newer = time_of(result.commit) >= time_of(passed.get(result.part))
        if result.outcome == PASSED and not result.void and is_newer:
            passed[result.part] = result.commit[:12]

    rows = sorted([part.name, passed[part.name]] for part in parts if part.name in passed)
    HISTORY.write_text(HEADER + (f"{table(rows)}\n" if rows else ""))


def problems(parts: list[Part]) -> Iterator[str]:
    for name in sorted(set(read()) - {part.name for part in parts}):
        yield f"{HISTORY.name} names {name}, which is not a part: run scripts/test --long --record"
