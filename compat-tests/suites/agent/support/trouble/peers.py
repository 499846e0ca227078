"""The rule of the comparison: we keep every good fact that a peer has, unless it is excused."""

import dataclasses
import json

from harness import golden

from .cells import Facts

DIRECTORY = golden.DIRECTORY / "peers"
APACHE = "1.11.0"


@dataclasses.dataclass(frozen=True)
class Excuse:
    """We may lack these facts in these cells, because the manual's `page` says `text`."""

    cells: list[str]
    facts: list[str]
    page: str
    text: str

    def covers(self, cell: str, fact: str) -> bool:
        return cell in self.cells and fact in self.facts


EXCUSES = [
    Excuse(
        cells=["frozen-100s"],
        facts=[
            "root-job-during finished",
            "user-job-during finished",
            "uri-job-during finished",
            "image-job-during finished",
            "docker-job-during finished",
            "every job on a new volume finished",
            "database-during runs with its rows",
        ],
        page="frameworks/statuses.md",
        text="A launch on a disk that hangs | TASK_DROPPED after [1 minute]",
    ),
]


def recorded() -> dict[str, dict[str, Facts]]:
    """The facts by release and cell."""
    return {path.stem: json.loads(path.read_text()) for path in sorted(DIRECTORY.glob("*.json"))}


def good_facts(cell: str) -> dict[str, list[str]]:
    """Each with the releases that have it."""
    good: dict[str, list[str]] = {}
    for release, cells in recorded().items():
        for fact, holds in cells.get(cell, {}).items():
            if holds:
                good.setdefault(fact, []).append(release)
    return good


def lost(cell: str, ours: Facts) -> dict[str, list[str]]:
    """The good facts that we lack without an excuse. A fact that was renamed counts as lost."""
    return {
        fact: releases
        for fact, releases in good_facts(cell).items()
        if not ours.get(fact) and not any(excuse.covers(cell, fact) for excuse in EXCUSES)
    }
