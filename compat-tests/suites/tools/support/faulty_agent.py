"""A master and an agent whose faults doctor must report, and the disks on which they happen."""

import contextlib
import json
import re
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from harness import http
from harness.batch import Batch, Json
from harness.messages import scalar
from harness.own_cluster import OwnCluster
from harness.persistent_volumes import RESOURCES
from harness.tasks import command_task
from harness.waiting import eventually


def run(*command: object) -> str:
    return subprocess.check_output([str(word) for word in command], text=True).strip()


@contextlib.contextmanager
def mounted(point: Path, *arguments: object) -> Iterator[Path]:
    point.mkdir(exist_ok=True)
    run("mount", *arguments, point)
    try:
        yield point
    finally:
        run("umount", "--lazy", point)


def loop_disk(point: Path, kind: str) -> contextlib.AbstractContextManager[Path]:
    """A new file system that refuses writes after an error."""
    image = point.with_suffix(".image")
    run("truncate", "--size=400M", image)
    run(f"mkfs.{kind}", "-q", *(["-e", "remount-ro"] if kind == "ext4" else []), image)
    return mounted(point, "-o", "loop", image)


@contextlib.contextmanager
def frozen(point: Path) -> Iterator[None]:
    run("fsfreeze", "--freeze", point)
    try:
        yield
    finally:
        run("fsfreeze", "--unfreeze", point)


def with_data_disk(root: Path) -> tuple[Json, str]:
    """The source of a PATH disk, and the --resources of an agent that has it."""
    source = {"type": "PATH", "path": {"root": str(root)}}
    disk = scalar("disk", 4.0, role="dev", disk={"source": source})
    return source, json.dumps([scalar("cpus", 4.0), scalar("mem", 1024.0), disk])


class FaultyAgent(OwnCluster):
    def __init__(self, daemons: Callable[[Any], object], **flags: Any) -> None:
        flags.setdefault("resources", RESOURCES)
        super().__init__(daemons, **flags)
        self.batch = Batch(self.master.address, "shop")

    def operate(self, kind: str, volume: Json) -> None:
        self.batch.accept(lambda _: [{"type": kind, kind.lower(): {"volumes": [volume]}}])

    def start_with(self, volume: Json, name: str, command: str) -> None:
        def launch(offer: Json) -> list[Json]:
            task = command_task(name, offer, command)
            task["resources"].append(volume)
            return [{"type": "LAUNCH", "launch": {"task_infos": [task]}}]

        self.batch.accept(launch)

    def report(self) -> Any:
        self.batch.pump()
        return http.get_json(self.master.address, "/doctor")

    def findings(self) -> dict[str, str]:
        """The evidence of each finding. The test machine's own disk may be full."""
        found = {one["id"]: "\n".join(one["evidence"]) for one in self.report()["findings"]}
        found.pop("disk_filling", None)
        return found

    def wait_finding(self, name: str, seconds: float = 60) -> str:
        return str(eventually(lambda: self.findings()[name], seconds, name, interval=0.5))

    def wait_cleared(self, name: str) -> None:
        eventually(lambda: name not in self.findings(), 60, f"{name} clears", interval=0.5)

    def wait_not_checked(self, text: str) -> None:
        eventually(lambda: text in "\n".join(self.report()["not_checked"]), 60, text, interval=0.5)

    def series(self, finding: str) -> str | None:
        """The value of the leader's series, once it has one."""
        self.batch.pump()
        text = http.get(self.master.address, "/metrics/prometheus").text
        found = re.search(rf'^mesos_master_findings{{finding="{finding}"}} (\S+)$', text, re.M)
        return found[1] if found else None

    def durations(self) -> dict[tuple[str, str], float]:
        """The agent's own series that are not 0, by finding and cause."""
        text = http.get(self.agent.address, "/metrics/prometheus").text
        series = re.findall(r"^mesos_fault_duration_seconds\{(.*)\} (\S+)$", text, re.M)
        assert series

        found = {}
        for labels, value in series:
            named = dict(re.findall(r'(\w+)="(\w+)"', labels))
            if float(value):
                found[named["finding"], named["cause"]] = float(value)
        return found
