"""The cases of a run and how they went."""
import dataclasses
import functools
import json
import pathlib

TASK_STDERR = "\n\n--- failed tasks ---\n"  # begins the last section of a failure's reason


@dataclasses.dataclass
class Case:
    """`outcome`: passed, failed, skipped, deselected or "not run". `died`: a program of ours crashed or panicked."""
    node: str
    outcome: str
    seconds: float
    reason: str
    died: bool = False

    @functools.cached_property
    def suite(self):
        return pathlib.Path(self.node.partition("::")[0]).stem

    @property
    def task_stderr(self) -> list[str]:
        return self.reason.partition(TASK_STDERR)[2].splitlines()

    @property
    def name(self):
        return self.node.partition("::")[2]

    @functools.cached_property
    def id(self):
        """`suite::test_name[parameters]`, as the ledger names it."""
        return f"{self.suite}::{self.name}"


def read(path):
    """The cases that recorder.py wrote to that file."""
    path = pathlib.Path(path)
    return [Case(**json.loads(line)) for line in path.read_text().splitlines()] if path.exists() else []


def count(cases):
    return {outcome: sum(c.outcome == outcome for c in cases) for outcome in ("passed", "failed", "skipped")}
