"""Runs the parts of a long run. Each takes at most 45 minutes on two cores once it is built.

Without arguments, runs all parts that have not passed on this commit. Logs, reports and results go to .cache/parts (PARTS_DIR).
A run does not count for its commit if the tree has uncommitted changes, if MESOS_BIN_DIR has programs of another commit, or if
--suite, -k or a variable changes the part. The exit status is 1 if a part failed, and otherwise 77 if one could not run.
"""

import argparse
import fnmatch
import os
import pathlib
import signal
import subprocess
import sys

from . import plan, results, running
from .plan import Part

DIRECTORY = pathlib.Path(os.environ.get("PARTS_DIR", plan.ROOT / ".cache/parts")).absolute()
RECORD = DIRECTORY / "results.jsonl"


def parser_of(script: str) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(f"scripts/{script}", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("parts", nargs="*", metavar="PART", help="a name from --list, or a pattern such as 'ours-*'")
    parser.add_argument("--list", action="store_true", help="print the parts with their estimated and last measured minutes")
    parser.add_argument("--summary", nargs="?", const="HEAD", metavar="COMMIT", help="print the results of both scripts; fails unless all passed")
    parser.add_argument("--check", action="store_true", help="check that the parts cover all suites and are short enough")
    parser.add_argument("--rounds", type=int, default=1, metavar="N", help="run each part N times, to find what fails only sometimes")
    parser.add_argument("--suite", metavar="NAMES", help="run these suites instead of the part's")
    parser.add_argument("-k", metavar="EXPRESSION", help="run only the cases whose names match")
    return parser


def listing(parts: list[Part]) -> str:
    measured = {one.part: f"{one.seconds / 60:.0f}" for one in results.read(RECORD) if one.outcome == results.PASSED and not one.void}
    rows = [[part.name, str(part.estimate()), measured.get(part.name, "-"), part.command or ", ".join(part.suites)] for part in parts]
    return results.table([["part", "estimate", "measured", "runs"], *rows])


def run_all(parts: list[Part], selection: list[str]) -> set[str]:
    """Returns the outcomes that occurred."""
    outcomes = set()
    for part in parts:
        directory = DIRECTORY / running.commit_of()[:8] / part.name
        print(f"{part.name}: about {part.estimate()} minutes once built; output in {directory}/log", flush=True)
        result = running.run(part, selection, directory)
        results.append(RECORD, result)
        print(f"{part.name}: {result.outcome}: {result.note}", flush=True)
        outcomes.add(result.outcome)
    return outcomes


def main(script: str, *words: str) -> int:
    parser, suites = parser_of(script), plan.sources()
    arguments, everything = parser.parse_args(words), plan.read(suites)
    if arguments.summary:
        try:
            commit, known = running.commit_of(arguments.summary), results.read(RECORD)
        except subprocess.CalledProcessError:
            parser.error(f"{arguments.summary} is not a commit of this repository")
        print(results.summary(known, everything, commit))
        return 0 if all(results.has_passed(known, part, commit) for part in everything) else 1
    if arguments.check:
        problems = list(plan.problems(everything, suites))
        print(*problems, f"{len(everything)} parts, {len(suites)} suites, {len(problems)} problems", sep="\n")
        return 1 if problems else 0
    parts = {part.name: part for part in everything if part.script == script}
    if unknown := [pattern for pattern in arguments.parts if not fnmatch.filter(parts, pattern)]:
        parser.error(f"no part {unknown[0]}; --list prints the parts")
    named = [parts[name] for pattern in arguments.parts or ["*"] for name in fnmatch.filter(parts, pattern)]
    if arguments.list:
        print(listing(named))
        return 0
    selection = [f"--suite={arguments.suite}"] * bool(arguments.suite) + ["-k", arguments.k] * bool(arguments.k)
    if selection and not all(part.suites or part.name == "last-release" for part in named):
        parser.error("--suite and -k apply only to parts that run suites")
    commit, known = running.commit_of(), results.read(RECORD)
    due = [part for part in named if arguments.parts or not results.has_passed(known, part, commit)]
    outcomes = run_all(due * arguments.rounds, selection)
    print("", results.summary(results.read(RECORD), named, commit), sep="\n")
    return 1 if results.FAILED in outcomes else running.SKIPPED if results.COULD_NOT_RUN in outcomes else 0


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        sys.exit(main(*sys.argv[1:]))
    except KeyboardInterrupt:
        sys.exit("interrupted: the part has no result")
