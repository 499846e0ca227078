"""A small cluster with services and jobs of `mesos run`, for tests of drains."""

import contextlib
import itertools
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from harness import http
from harness.cli import Mesos
from harness.cluster import start_master
from harness.own_cluster import OwnCluster
from harness.waiting import eventually

Task = dict[str, Any]

#: The first check waits for the replica, so that the interval can be long.
CHECK = [
    "--health-cmd=until test -e ready; do sleep 0.2; done",
    "--health-timeout=10m",
    "--health-interval=5m",
]
IDLE = ("sh", "-c", "touch ready; exec sleep 3600")


def is_healthy(task: Task) -> bool:
    return task["state"] == "TASK_RUNNING" and task["statuses"][-1].get("healthy", False)


class Site:
    """The agents are node1, node2 and so on."""

    def __init__(self, daemons: Any, directory: Path, stack: contextlib.ExitStack) -> None:
        self.daemons = daemons
        self.directory = directory
        self.stack = stack
        self.hostnames: dict[str, str] = {}
        self.nodes: dict[str, OwnCluster] = {}

    def start(self, target: str = "ours", agents: int = 1, **flags: Any) -> None:
        self.master = self.daemons(start_master(target, **{"allocation_interval": "200ms"} | flags))
        self.mesos = Mesos(self.directory, self.master.address)
        for _ in range(agents):
            self.add_agent()

    def add_agent(self, **flags: Any) -> None:
        hostname = f"node{len(self.hostnames) + 1}"
        node = OwnCluster(self.daemons, master=self.master, hostname=hostname, **flags)
        self.hostnames[node.agent_id] = hostname
        self.nodes[hostname] = node

    def run(self, options: str, *more: str) -> Any:
        return self.stack.enter_context(self.mesos.running(f"run --cpus 0.1 {options}", *more))

    def serve(
        self, name: str, replicas: int, options: str = "", command: tuple[str, ...] = IDLE
    ) -> Any:
        return self.run(f"--name {name} --replicas {replicas} {options}", *CHECK, "--", *command)

    def start_job(self) -> Any:
        """The job `backup` runs until `finish_job`."""
        script = f"until test -e {self.directory}/done; do sleep 0.5; done"
        process, _ = self.run("--name backup -- sh -c", script)
        eventually(lambda: self.tasks("backup")[0]["state"] == "TASK_RUNNING", 120, interval=0.3)
        return process

    def finish_job(self) -> None:
        (self.directory / "done").touch()

    def tasks(self, name: str | None = None) -> list[Task]:
        tasks = http.get_json(self.master.address, "/tasks?limit=1000")["tasks"]
        return [task for task in tasks if name in (None, task["name"])]

    def healthy(self, name: str) -> dict[str, str]:
        """The host of each healthy replica."""
        tasks = filter(is_healthy, self.tasks(name))
        return {task["id"]: self.hostnames[task["slave_id"]] for task in tasks}

    def settle(self, name: str, count: int) -> dict[str, str]:
        eventually(lambda: len(self.healthy(name)) == count, 180, f"{count} of {name}", 0.3)
        return self.healthy(name)

    def fewest_healthy(self, name: str, since: float) -> int:
        """From the times of the statuses, so that no moment between two polls is missed."""
        changes = [(since, 0), (time.time(), 0)]
        for task in self.tasks(name):
            was_healthy = False
            for status in task["statuses"]:
                healthy = status["state"] == "TASK_RUNNING" and status.get("healthy", False)
                changes.append((status["timestamp"], healthy - was_healthy))
                was_healthy = healthy

        changes.sort()
        counts = itertools.accumulate(change for _, change in changes)
        return min(count for (at, _), count in zip(changes, counts, strict=True) if at >= since)

    def drain(self, words: str, status: int = 0) -> str:
        """Returns both outputs."""
        with self.mesos.running(f"agent drain --yes {words}") as (process, sees):
            assert process.wait(900) == status, sees("")
            return sees("")


@pytest.fixture
def site(daemons: Any, tmp_path: Path) -> Iterator[Site]:
    with contextlib.ExitStack() as stack:
        yield Site(daemons, tmp_path, stack)
