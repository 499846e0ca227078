"""Retries, for genuine Apache Mesos only: we cannot fix its races. On every other target a failure is final."""

from collections.abc import Callable

from .outcomes import Case

MAX_RETRIED = 5  # more failures than this are not caused by races


def retry(cases: list[Case], target: str, run_alone: Callable[[Case], list[Case]]) -> None:
    """Runs each failed case once more. One that passes is marked `unsteady` and keeps its failure as `reason`.

    Genuine agents run our executors, so a crash or panic of one of our programs is never retried.
    """
    failed = [case for case in cases if case.outcome == "failed"]
    if target != "upstream" or len(failed) > MAX_RETRIED:
        return
    for case in failed:
        if not case.died:
            print(f"\nRetrying {case.id} alone:", flush=True)
            if [second.outcome for second in run_alone(case)] == ["passed"]:
                case.outcome, case.unsteady = "passed", True
