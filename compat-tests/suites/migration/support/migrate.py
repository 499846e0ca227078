"""Runs `mesos migrate`, and describes simulated agents to it."""

import json
import pathlib
import subprocess
from typing import Any

from harness.cli import Mesos
from harness.load import payloads
from harness.load.payloads import Json

#: The exit status for problems.
FOUND = 7


class Migrate(Mesos):
    """A busy test machine may be slow, so daemons get a minute."""

    def __init__(self, directory: pathlib.Path, master: str, *options: str) -> None:
        super().__init__(directory, master)
        self.options = ("--timeout=60s", *options)

    def output(self, *words: str, status: int = 0) -> str:
        """The standard output. Without a terminal, nothing may be written to the standard error."""
        command = ["mesos", "migrate", *self.options, *words]
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, env=self.environment, timeout=600, check=False)
        assert (done.returncode, done.stderr) == (status, ""), done.stdout[:5000]
        return done.stdout

    def report(self, *words: str, status: int = 0) -> Any:
        return json.loads(self.output(*words, "-o", "json", status=status))


def of_machines(plan: Json, severity: str) -> dict[str, list[str]]:
    """The names of the machines for each message."""
    found = [finding for finding in plan["findings"] if finding["severity"] == severity and finding["machines"]]
    return {finding["message"]: [machine["name"] for machine in finding["machines"]] for finding in found}


def of_tasks(plan: Json) -> dict[str, list[str]]:
    """The IDs of the tasks for each cause."""
    found: dict[str, set[str]] = {}
    for finding in plan["findings"]:
        for task in finding["tasks"]:
            found.setdefault(finding["cause"], set()).add(task["id"])
    return {cause: sorted(ids) for cause, ids in found.items()}


def pages(flags: dict[str, str], version: str = "1.11.0") -> Json:
    """For `Fleet.serve_pages`: an agent of another build. No two agents have the same flags."""
    own = {"work_dir": "/var/lib/mesos", "master": "zk://zk1:2181/mesos", "attributes": f"host:h{payloads.NUMBER}"}
    return {"/version": {"version": version}, "/flags": {"flags": flags | own}}
