"""Searches for faults until the minutes have passed.

The jobs take turns, starting with a random one. Each turn has a new seed, or the next few of the
job's suites, which are in a random order. A run ends early if its jobs have nothing new to try.

It first builds optimized programs, unless MESOS_BIN_DIR names others; that time does not count,
but a job's own builds and downloads do.
A turn that fails stays in .cache/soak, with its log and a script `replay`, and the search goes on.
A job is dropped if it cannot run here, or after three failures in a row. The exit status is 1 if a
turn failed, and otherwise 77 if none passed. A turn that skips all of its cases is empty.
"""

import argparse
import collections
import dataclasses
import itertools
import math
import pathlib
import random
import re
import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterator

from . import running, table
from .table import ROOT, Job

DIRECTORY = ROOT / ".cache/soak"
#: Far above the fixed seeds of CI and of the release.
SEEDS = range(10**9, 10**12)
FAILURES_IN_A_ROW = 3
#: A stopped run writes no report. This is pytest's summary, or its progress if a guest was stopped.
FAILED_CASE = re.compile(r"^(FAILED|ERROR) suites/|^[.s]*[FE][.sFE]*( +\[ *\d+%\])?$", re.M)


def minutes(text: str) -> float:
    if not 0 < float(text) < math.inf:
        raise ValueError(text)
    return float(text)


def named(name: str, jobs: list[Job]) -> list[Job]:
    """The job of this name, or else the first job of this suite, reduced to it."""
    of_suite = [dataclasses.replace(job, suites=[name]) for job in jobs if name in job.suites]
    return [job for job in jobs if job.name == name] or of_suite[:1]


def parse(words: list[str]) -> tuple[float, list[Job]]:
    jobs = table.read("soak")
    parser = argparse.ArgumentParser(
        "scripts/test --soak",
        description=__doc__,
        epilog=f"jobs:\n{table.describe(jobs)}",
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("minutes", type=minutes, metavar="MINUTES")
    # Without a default, argparse's error calls NAME required.
    about = "run only these jobs, or these suites' long forms"
    parser.add_argument("names", nargs="*", default=[], metavar="NAME", help=about)
    arguments = parser.parse_args(words)
    if unknown := [name for name in arguments.names if not named(name, jobs)]:
        parser.error(f"there is no job or suite {unknown[0]}; --help lists the jobs")
    chosen = [job for name in arguments.names for job in named(name, jobs)]
    return arguments.minutes, chosen or jobs


def turns_of(job: Job) -> Iterator[Job]:
    suites, size = random.sample(job.suites, len(job.suites)), job.suites_per_turn
    batches = [suites[first : first + size] for first in range(0, len(suites), size)]
    turns = [dataclasses.replace(job, suites=batch) for batch in batches] or [job]
    return itertools.cycle(turns) if job.repeats else iter(turns)


def is_hopeless(outcomes: list[str]) -> bool:
    """Such a job would spend the others' time, or fill the disk with the same failure."""
    return "skipped" in outcomes or outcomes[-FAILURES_IN_A_ROW:] == ["failed"] * FAILURES_IN_A_ROW


def schedule(jobs: list[Job], outcomes: dict[str, list[str]]) -> Iterator[Job]:
    """One turn of each job after the other. The caller adds each turn's outcome to `outcomes`."""
    first = random.randrange(len(jobs))
    queue = [turns_of(job) for job in jobs[first:] + jobs[:first]]
    while queue:
        turns = queue.pop(0)
        turn = next(turns, None)
        if turn and not is_hopeless(outcomes[turn.name]):
            queue.append(turns)
            yield turn


def save_replay(turn: Job, seed: int, directory: pathlib.Path) -> None:
    comment = f"# This failed with {running.commit()}."
    commands = [comment, *running.preparation(turn), *running.check(turn)]
    (directory / "again").mkdir()
    (directory / "replay").write_text(running.script(turn, seed, directory / "again", commands))
    (directory / "replay").chmod(0o755)


def judge(status: int | None, log: pathlib.Path) -> str:
    if status is None:
        has_failed = running.failures(log) or FAILED_CASE.search(log.read_text(errors="replace"))
        return "failed" if has_failed else "unfinished"
    if status == running.SKIPPED or status == 0 and running.last_line(log).startswith("SKIPPED: "):
        return "skipped"
    # Unlike "skipped", this does not drop the job, whose other suites may run.
    if status == 0 and running.last_line(log).startswith("0 passed, "):
        return "empty"
    return "failed" if status else "passed"


def play(turn: Job, seconds: float, outcomes: list[str], replays: list[pathlib.Path]) -> None:
    """Adds the turn's outcome and, after a failure, its replay, even if it is interrupted."""
    seed = random.choice(SEEDS)
    prefix = f"{time.strftime('%Y%m%d-%H%M%S')}-{turn.name}-"
    directory = pathlib.Path(tempfile.mkdtemp(prefix=prefix, dir=DIRECTORY))
    print(f"\n=== {turn.name}: {', '.join(turn.suites) or turn.about} (seed {seed})", flush=True)

    log = directory / "log"
    commands = [*turn.set_up, *running.downloads(turn), *running.check(turn)]
    status = None
    try:
        status = running.execute(running.script(turn, seed, directory, commands), log, seconds)
        end = "the time is up" if status is None else running.last_line(log)
        print(*running.failures(log), end, sep="\n", flush=True)
    finally:
        outcomes.append(judge(status, log))
        if outcomes[-1] == "failed":
            save_replay(turn, seed, directory)
            replays.append(directory / "replay")
        else:
            shutil.rmtree(directory)


def main(words: list[str]) -> int:
    budget, jobs = parse(words)
    for command in running.build():
        if subprocess.call(command, shell=True, cwd=ROOT):
            return 1

    DIRECTORY.mkdir(parents=True, exist_ok=True)
    deadline = time.monotonic() + budget * 60
    outcomes: dict[str, list[str]] = {job.name: [] for job in jobs}
    replays: list[pathlib.Path] = []
    try:
        for turn in schedule(jobs, outcomes):
            play(turn, deadline - time.monotonic(), outcomes[turn.name], replays)
            if time.monotonic() >= deadline:
                break
    finally:
        counts = collections.Counter(itertools.chain(*outcomes.values()))
        print("", *(f"FAILED: {replay.relative_to(ROOT)}" for replay in replays), sep="\n")
        print("turns:", ", ".join(f"{count} {name}" for name, count in sorted(counts.items())))

    if counts["failed"]:
        return 1
    # A search that ended no turn has shown nothing.
    return 0 if counts["passed"] else running.SKIPPED
