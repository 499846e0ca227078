"""Records a release's facts in golden/peers. Run it as root, in compat-tests:

    ../.cache/compat-venv/bin/python -m suites.agent.support.trouble.record 0.10.0

Each cell runs three times, and the facts on which the runs disagree are left out.
"""

import argparse
import concurrent.futures
import json
import pathlib
import subprocess
import sys
import tempfile

from harness import program_copies
from harness.cluster import CACHE, REPOSITORY

from . import cells, peers
from .cells import Facts
from .troubles import TROUBLES

RUNS = 3
LOGS = CACHE / "host-trouble"


def agreed(runs: list[Facts]) -> Facts:
    return dict(set.intersection(*(set(facts.items()) for facts in runs)))


def run(release: str, programs: pathlib.Path, cell: str, number: int) -> Facts:
    facts, log = cells.run(cell, programs, "upstream" if release == peers.APACHE else "ours")
    (LOGS / f"{release}-{cell}-{number}.log").write_text(f"{log}\n{json.dumps(facts, indent=1)}\n")
    return facts


def save(release: str, cell: str, facts: Facts) -> None:
    path = peers.DIRECTORY / f"{release}.json"
    recorded = json.loads(path.read_text()) if path.exists() else {}
    path.write_text(json.dumps(recorded | {cell: facts}, indent=1, sort_keys=True) + "\n")


def record(release: str, programs: pathlib.Path, chosen: list[str], jobs: int) -> list[str]:
    """Returns the cells that could not be recorded."""
    failed = []
    with concurrent.futures.ThreadPoolExecutor(jobs) as pool:
        started = {
            cell: [pool.submit(run, release, programs, cell, number) for number in range(RUNS)]
            for cell in chosen
        }
        for cell, futures in started.items():
            try:
                runs = [future.result() for future in futures]
            except AssertionError as error:
                print(f"{cell}: a run failed:\n{error}", flush=True)
                failed.append(cell)
                continue

            facts = agreed(runs)
            save(release, cell, facts)
            unsteady = sorted(runs[0].keys() - facts.keys())
            print(f"{cell}: {len(facts)} facts; left out: {unsteady}", flush=True)
    return failed


def main() -> None:
    parser = argparse.ArgumentParser(description="Records a release's facts in golden/peers.")
    parser.add_argument("release", help=f"our last release, or {peers.APACHE} for Apache Mesos")
    parser.add_argument("--commit", help="the commit of an earlier release of ours")
    parser.add_argument("--cell", action="append", choices=TROUBLES, help="only this cell")
    parser.add_argument("--jobs", type=int, default=6, help="how many runs at a time")
    options = parser.parse_args()
    if reason := cells.why_not():
        sys.exit(reason)

    build = [REPOSITORY / "scripts/internal/build-last-release", *filter(None, [options.commit])]
    built = pathlib.Path(subprocess.check_output(build, text=True).strip())
    LOGS.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as copies:
        programs = program_copies.reachable(built, pathlib.Path(copies))
        failed = record(options.release, programs, options.cell or list(TROUBLES), options.jobs)

    if failed:
        sys.exit("Run this again with " + " ".join(f"--cell={cell}" for cell in failed))


if __name__ == "__main__":
    main()
