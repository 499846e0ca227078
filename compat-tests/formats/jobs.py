"""The sample `jobs`: the record of a recurring job, with a result, a live run and a missed one."""

import contextlib
import json
import pathlib
import subprocess
import tempfile
from typing import Any

from harness import http
from harness.cluster import REPOSITORY
from harness.waiting import eventually
from harness.zookeeper import ZooKeeper, closing
from suites.tools.support.service_files import SECONDS, Team

from .machine import Machine

FLAGS: dict[str, dict[str, Any]] = {}
PATH = "/shop"
JOBS = {
    "dump": {
        "user": "root",
        "cpus": 0.01,
        "mem": 32,
        "schedule": "* * * * *",
        "time-zone": "Europe/Berlin",
        "time-limit": "70s",
        "start-timeout": "1m",
        "command": ["sleep", "600"],
    }
}


def make(machine: Machine) -> dict[str, Any]:
    with contextlib.ExitStack() as stack:

        def removed_later(daemon: Any) -> Any:
            stack.callback(daemon.remove)
            return daemon

        server = removed_later(ZooKeeper()).start()
        client = stack.enter_context(closing(server.client()))
        directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        team = Team(removed_later, directory, stack)
        team.start()

        # `mesos` writes the record, and does not show its commit. Build it from this checkout.
        commit = subprocess.check_output(["git", "rev-parse", "HEAD"], cwd=REPOSITORY, text=True)
        machine.made_by = commit.strip()

        def complete_record() -> str | None:
            record: str = client.get(f"{PATH}/services/dump")[0].decode()
            job = json.loads(record)["job"]
            return record if job["last"] and job["current"] and job["missed"] else None

        team.runner("leader", JOBS, f"--election {server.url(PATH)}").start().reload()
        record = eventually(complete_record, SECONDS, "the second run")

        # The executor would outlive its agent.
        team.mesos("framework teardown dump --yes")
        address = team.node.agent_address
        eventually(lambda: not http.get_json(address, "/state")["frameworks"], SECONDS, "its end")
        return {"services": JOBS, "records": {"dump": record}}
