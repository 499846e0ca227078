"""Runs what a release needs beyond CI, one stage after the other.

It first builds optimized programs, unless MESOS_BIN_DIR names others. Most stages need root,
cgroups v1 and a Docker below 26: see docs/releasing.md. Logs and reports go to .cache/release.
"""

import argparse
import shutil
import time

from . import running, table
from .table import ROOT, Job

DIRECTORY = ROOT / ".cache/release"
#: A release's result must not depend on luck.
SEED = 1
#: Long cases have no deadline of their own, so a stage that hangs must be stopped.
MAX_MINUTES = 90


def chosen_stages(words: list[str]) -> list[Job]:
    stages = {stage.name: stage for stage in table.read("release")}
    parser = argparse.ArgumentParser(
        "scripts/test --release",
        description=__doc__,
        epilog=f"stages:\n{table.describe(list(stages.values()))}",
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("names", nargs="*", metavar="STAGE", help="run only these stages")
    names = parser.parse_args(words).names
    if unknown := [name for name in names if name not in stages]:
        parser.error(f"there is no stage {unknown[0]}; the stages are {', '.join(stages)}")
    return [stages[name] for name in dict.fromkeys(names or stages)]


def prepare(stage: Job) -> bool:
    directory = DIRECTORY / stage.name
    shutil.rmtree(directory, ignore_errors=True)
    log = directory / "set-up.log"
    print(f"preparing {stage.name}: {log.relative_to(ROOT)}", flush=True)

    commands = running.preparation(stage)
    if running.execute(running.script(stage, SEED, directory, commands), log) == 0:
        return True
    print(*log.read_text(errors="replace").splitlines()[-20:], sep="\n")
    return False


def run(stage: Job) -> bool:
    directory = DIRECTORY / stage.name
    log = directory / "log"
    print(f"\n=== {stage.name}: {log.relative_to(ROOT)}", flush=True)

    text = running.script(stage, SEED, directory, running.check(stage))
    status = running.execute(text, log, MAX_MINUTES * 60)
    end = f"stopped after {MAX_MINUTES} minutes" if status is None else running.last_line(log)
    print(*running.failures(log), end, sep="\n", flush=True)
    return status == 0


def main(words: list[str]) -> int:
    stages = chosen_stages(words)
    commit, started = running.commit(), time.monotonic()
    for stage in stages:
        if not prepare(stage):
            print(f"FAILED: the preparation of {stage.name}; no stage has run")
            return 1

    built, rows, failed = time.monotonic(), [], []
    for stage in stages:
        before = time.monotonic()
        outcome = "passed" if run(stage) else "FAILED"
        rows.append(f"{(time.monotonic() - before) / 60:6.1f} min  {outcome}  {stage.name}")
        if outcome != "passed":
            failed.append(stage.name)

    minutes, preparation = (time.monotonic() - built) / 60, (built - started) / 60
    print(f"\n=== {commit}", *rows, sep="\n")
    print(f"took {minutes:.0f} minutes, after {preparation:.0f} minutes of preparation")
    print(f"stages: {len(stages) - len(failed)} passed, {len(failed)} failed")
    return 1 if failed else 0
