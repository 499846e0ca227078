"""Masters with a replicated log, an agent and a task that must survive, for tests of outages and recovery."""

import json
import os
import re
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any

from . import http
from .batch import Batch
from .cli import Mesos
from .cluster import REPOSITORY
from .waiting import eventually
from .zookeeper import ElectedMaster, FollowingAgent


def run(mesos: Mesos, script: str) -> subprocess.CompletedProcess[str]:
    """Runs shell text with the programs on its path."""
    environment = mesos.environment | {"HOME": str(mesos.settings.parent)}
    return subprocess.run(["bash", "-ec", script], env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=180)


def manual_blocks(page: str) -> list[str]:
    return re.findall(r"^```sh \w+\n(.*?)^```", (REPOSITORY / "docs" / page).read_text(), re.M | re.S)


def findings(mesos: Mesos) -> dict[str, str]:
    """The evidence of `mesos doctor` by finding. Checks that the exit status matches."""
    done = run(mesos, "mesos doctor -o json")
    assert done.stdout, done.stderr
    report = json.loads(done.stdout)
    statuses = [{"warning": 1, "critical": 2}[finding["severity"]] for finding in report["findings"]]
    assert done.returncode == max(statuses, default=0 if report["complete"] else 3)
    assert all(finding["remedy"] for finding in report["findings"])
    return {finding["id"]: "\n".join(finding["evidence"]) for finding in report["findings"]}


def wait_finding(mesos: Mesos, name: str, text: str = "") -> str:
    return str(eventually(lambda: text in (evidence := findings(mesos)[name]) and evidence, 60, name, interval=0.3))


def wait_healthy(mesos: Mesos) -> None:
    """The test machine's own disk may be full."""
    eventually(lambda: run(mesos, "mesos doctor --ignore disk_filling").returncode == 0, 90, "a healthy cluster", interval=0.3)


class Ensemble:
    """Three masters with a quorum of 2."""

    def __init__(self, daemons: Callable[[Any], Any], url: str, directory: Path, **flags: object) -> None:
        self.daemons, self.url, self.directory, self.mesos = daemons, url, directory, Mesos(directory, url)
        self.flags = {"registry": "replicated_log", "quorum": 2, "zk_session_timeout": "8secs", "allocation_interval": "50ms"} | flags
        self.masters: list[Any] = []
        for _ in range(3):
            self.add()
        wait_healthy(self.mesos)

    def add(self, **flags: object) -> Any:
        self.masters.append(self.daemons(ElectedMaster(self.url, self.flags | flags)).start())
        return self.masters[-1]

    def leader(self) -> Any:
        def works(master: Any) -> bool:
            return bool(master.alive() and http.get(master.address, "/removed-agents").status == 200)

        return eventually(lambda: next(filter(works, self.masters), None), 90, "a leader", interval=0.2)

    def followers(self) -> list[Any]:
        leader = self.leader()
        return [master for master in self.masters if master is not leader]

    def start_agent(self) -> Any:
        agent = self.daemons(FollowingAgent(self.url, {"registration_backoff_factor": "50ms"})).start(wait=False)
        eventually(lambda: self.mesos.json("agent list"), 60, interval=0.2)
        return agent

    def start_task(self) -> None:
        self.batch = Batch(self.leader().address, "keeper")
        self.batch.start("db", f"echo $$ >{self.directory}/pid; exec sleep 600")
        self.pid = int(eventually((self.directory / "pid").read_text))

    def check_task(self) -> None:
        """The leader knows the task, and it is the same process."""
        wait_healthy(self.mesos)
        assert [task["state"] for task in self.mesos.json("task list")] == ["TASK_RUNNING"]
        os.kill(self.pid, 0)
