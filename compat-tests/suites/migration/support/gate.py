"""A cluster under `mesos migrate snapshot` and `verify`."""

import json
import os
import pathlib
import shlex
import subprocess
from collections.abc import Callable
from typing import Any

from harness.identity import USER
from harness import http
from harness.batch import Batch, Json
from harness.cli import Mesos
from harness.cluster import OracleMaster
from harness.own_cluster import MASTER_FLAGS, OwnCluster
from harness.waiting import eventually

from .migrating_cluster import DISK, environment

FAILED, UNDECIDED = 7, 8
VOLUME = DISK | {"disk": {"persistence": {"id": "data", "principal": "p"}, "volume": {"container_path": "data", "mode": "RW"}}}
RESERVE: list[Json] = [{"type": "RESERVE", "reserve": {"resources": [DISK]}}, {"type": "CREATE", "create": {"volumes": [VOLUME]}}]


def health_check(command: str, seconds: float) -> Json:
    """One that never kills its task."""
    return {"type": "COMMAND", "command": {"value": command}, "delay_seconds": 0, "interval_seconds": seconds, "timeout_seconds": 120,
            "grace_period_seconds": 0, "consecutive_failures": 100000}


class Gate:
    """`report` is the output of the last `verify`."""

    def __init__(self, directory: pathlib.Path, masters: str) -> None:
        self.directory, self.file, self.mesos = directory, directory / "before.json", Mesos(directory, masters)
        self.report: Json = {}

    def snapshot(self) -> Any:
        return self.mesos.json("migrate snapshot --timeout=60s", str(self.file))

    def verify(self, status: int, options: str = "--wait=3m") -> dict[str, list[tuple[str, str]]]:
        """The findings as (kind, ID), by their heading."""
        command = ["mesos", "migrate", "verify", str(self.file), "--timeout=60s", "-o", "json", *shlex.split(options)]
        done = subprocess.run(command, capture_output=True, text=True, env=self.mesos.environment, check=False)
        assert done.returncode == status, done.stdout + done.stderr
        report = self.report = json.loads(done.stdout)
        assert report["result"] == {0: "passed", FAILED: "failed", UNDECIDED: "undecided"}[status]
        assert not report["agents_not_asked"], report
        headings = ("lost", "failing", "undecided", "expected_losses")
        return {name: sorted((one["kind"], one["id"]) for one in report[name]) for name in headings if report[name]}

    def evidence(self, heading: str) -> str:
        return "\n".join(one["evidence"] for one in self.report[heading])


class Migration(OwnCluster, Gate):
    """A master and an agent of the target, or of an older release."""

    def __init__(self, daemons: Callable[[Any], Any], directory: pathlib.Path, kind: str, release: str | None = None,
                 master_flags: Json | None = None, **agent_flags: Any) -> None:
        master_flags = MASTER_FLAGS | {"registry": "replicated_log"} | (master_flags or {})
        more: Json = {"strict": "false", "launcher": "posix", "executor_reregistration_timeout": "10secs"} | agent_flags
        if release:
            more["environment"] = environment(release)
            more["master"] = daemons(OracleMaster(flags=master_flags, environment=environment(release))).start()
        OwnCluster.__init__(self, daemons, "upstream" if release else kind, master_flags, **more)
        Gate.__init__(self, directory, self.master.address)

    def framework(self, name: str, **more: Any) -> Batch:
        batch = Batch(self.master.address, name, principal="p", failover_timeout=1000.0, user=USER, **more)
        # 1.4 ignores the roles that a subscription suppresses.
        batch.scheduler.call("SUPPRESS")
        offers = [offer for event in batch.scheduler.of_type("OFFERS") for offer in event["offers"]["offers"]]
        batch.scheduler.decline(offers, refuse_seconds=0.0)
        return batch

    def gated(self, batch: Batch, name: str, then: str) -> None:
        """Starts a task that runs `then` after `release`."""
        os.mkfifo(self.directory / name)
        batch.start(name, f"read line <{self.directory / name}; {then}")

    def release(self, batch: Batch, name: str) -> None:
        (self.directory / name).write_text("\n")
        batch.wait([name])

    @staticmethod
    def wait_health(batch: Batch, name: str, healthy: bool) -> None:
        def reported() -> bool:
            batch.pump()
            return batch.statuses[name][-1].get("healthy") is healthy

        eventually(reported, 60, f"the health of {name} is {healthy}")

    def reserved(self) -> Any:
        (agent,) = http.get_json(self.master.address, "/slaves")["slaves"]
        return agent["reserved_resources_full"].get("dev", [])

    def reserve(self, batch: Batch) -> None:
        batch.accept(lambda _: RESERVE)
        eventually(lambda: (self.agent.work_dir / "volumes/roles/dev/data").exists(), 60, "the agent has the volume")

    def operate(self, call: str, **part: Any) -> None:
        response = http.post_json(self.master.address, "/api/v1", {"type": call, call.lower(): part})
        assert response.status in (200, 202), response

    def tear_down(self, batch: Batch) -> None:
        batch.scheduler.call("TEARDOWN")
        ended = batch.scheduler.framework_id
        eventually(lambda: ended in [one["id"] for one in self.agent.state()["completed_frameworks"]], 60, "the framework has ended")
