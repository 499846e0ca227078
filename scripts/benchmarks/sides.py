"""The masters that a benchmark compares, and its verdict on ours.

A side is `upstream`, `ours`, `packaged`, or a directory with another build of our `mesos-master`.
"""
import os
import pathlib
import platform
from collections.abc import Mapping, Sequence
from typing import Any

from harness.cluster import ORACLE, REPOSITORY, OracleMaster, OurMaster

UPSTREAM = "upstream"
OURS = "ours"
PACKAGED = "packaged"
KINDS = {UPSTREAM: OracleMaster, OURS: OurMaster}


def selected() -> list[str]:
    sides = list(dict.fromkeys(os.environ.get("BENCH_MASTERS", "upstream,ours").split(",")))

    for side in sides:
        program = ORACLE / "bin/python" if side == UPSTREAM else master_class(side).program
        assert program.exists(), f"cannot measure {side!r} (BENCH_MASTERS): {program} is missing"

    return sides


def name(side: str) -> str:
    return "1.11.0" if side == UPSTREAM else side


def packaged_directory() -> pathlib.Path:
    """Where `scripts/package --guided` leaves the master that it has packaged."""
    target = REPOSITORY / os.environ.get("CARGO_TARGET_DIR", "target")
    return target / f"guided/optimized/{platform.machine()}-unknown-linux-gnu/dist"


def master_class(side: str, kinds: Mapping[str, Any] = KINDS) -> Any:
    if side in kinds:
        return kinds[side]

    directory = packaged_directory() if side == PACKAGED else pathlib.Path(side)
    program = directory.absolute() / "mesos-master"
    return type("OtherBuild", (kinds[OURS],), {"program": program})


def judged() -> str | None:
    """The side to which limits and ratios refer: `ours`, or else the last other build."""
    builds = [side for side in selected() if side != UPSTREAM]
    if OURS in builds:
        return OURS

    return builds[-1] if builds else None


def verdict(misses: Sequence[str]) -> int:
    """Prints the missed limits, and returns the exit status."""
    for miss in misses:
        print(f"MISSED: {miss}")

    return 1 if misses else 0
