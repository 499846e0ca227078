"""`scripts/bench tools`."""

import os
import pathlib
import tempfile

from .. import limits, sides
from ..large.generator import Size
from ..masters import AGENTS
from .discovery import discovery
from .driver import driver
from .output import output
from .reads import TASK_SHOW, reads
from .starts import starts
from .usage import usage

ALL_ROWS = ["reads", "usage", "discovery", "starts", "output", "driver"]
ROWS = os.environ.get("BENCH_ROWS", ",".join(ALL_ROWS)).split(",")
SERVICES = int(os.environ.get("BENCH_SERVICES", "500"))
FRAMEWORKS = int(os.environ.get("BENCH_FRAMEWORKS", "1"))


def misses_of_reads(side: str, directory: pathlib.Path) -> list[str]:
    sizes = [Size(max(agents, 1), FRAMEWORKS, 100) for agents in (AGENTS // 10, AGENTS)]
    most = max(reads(side, size, directory)[TASK_SHOW] for size in sizes)
    if side == sides.judged() and most > limits.MAX_TASK_SHOW_MB:
        return [f"task show reads more than {limits.MAX_TASK_SHOW_MB} MB"]
    return []


def tools() -> int:
    unknown = set(ROWS) - set(ALL_ROWS)
    assert not unknown, f"BENCH_ROWS has unknown rows: {sorted(unknown)}"

    misses = []
    for side in sides.selected():
        with tempfile.TemporaryDirectory() as name:
            directory = pathlib.Path(name)
            if "reads" in ROWS:
                misses += misses_of_reads(side, directory)
            if "usage" in ROWS:
                misses += usage(side, Size(AGENTS, FRAMEWORKS, 100), directory)
            if "discovery" in ROWS and side != sides.UPSTREAM:
                misses += discovery(side, Size(AGENTS, FRAMEWORKS, 100))
            if "starts" in ROWS:
                print(f"\nServices of one process; {sides.name(side)}'s master and simulated agents")
                starts(side, max(SERVICES // 10, 1), 1, directory)
                starts(side, SERVICES, 20, directory)
            if "output" in ROWS:
                print(f"\nOutput; {sides.name(side)}'s master and agent")
                output(side, directory)
            if "driver" in ROWS:
                print(f"\nReconciled updates; {sides.name(side)}'s master")
                driver(side)
    return sides.verdict(misses)
