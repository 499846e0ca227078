"""Replicated masters, and frameworks that behave as those of a healthy cluster do."""

import time
from collections.abc import Callable
from typing import Any

from harness.batch import Json
from harness.sim_agent import ENDED
from harness.tasks import command_task
from harness.v1_scheduler import V1Scheduler
from harness.waiting import eventually
from harness.zookeeper import ZooKeeper

from .busy_framework import BusyFramework
from .migrating_cluster import MASTER_FLAGS, has_recovered_its_log, has_recovered_its_registry


def leader_of(masters: list[Any]) -> Any:
    for master in masters:
        try:
            if has_recovered_its_registry(master):
                return master
        except (OSError, EOFError):
            continue
    return None


def replicated_masters(daemons: Callable[[Any], Any], kind: Any, **flags: str) -> tuple[str, list[Any]]:
    """The ZooKeeper URL, and three masters that vote."""
    zk = daemons(ZooKeeper()).start().url()
    masters = [daemons(kind(zk, MASTER_FLAGS | flags)).start() for _ in range(3)]
    eventually(lambda: leader_of(masters) and all(map(has_recovered_its_log, masters)), 120, "three masters vote", 0.2)
    return zk, masters


class Application(BusyFramework):
    """Keeps `wanted` tasks of its `version` going, and kills older ones as they are replaced. `fields` are added to each task."""

    def __init__(self, leader: Callable[[], str | None], name: str, wanted: int, command: Callable[[], str] = lambda: "exec sleep 86400",
                 cpus: float = 0.25, **fields: Any) -> None:
        self.name, self.wanted, self.command, self.cpus, self.fields = name, wanted, command, cpus, fields
        self.version, self.reconciled = 0, 0.0
        #: The version of each task that has not ended, oldest first.
        self.live: dict[str, int] = {}
        self.killed: set[str] = set()
        super().__init__(leader, name)

    def current(self) -> list[str]:
        return [name for name, version in list(self.live.items()) if version == self.version]

    def is_ready(self, name: str) -> bool:
        return any(one.get("healthy") if "health_check" in self.fields else one["state"] == "TASK_RUNNING" for one in self.statuses[name])

    def is_settled(self) -> bool:
        return sum(map(self.is_ready, self.current())) == len(self.live) == self.wanted

    def tasks(self, offer: Json) -> list[Json]:
        cpus = sum(one["scalar"]["value"] for one in offer["resources"] if one["name"] == "cpus")
        names = [f"{self.name}.{next(self.numbers)}" for _ in range(min(2, self.wanted - len(self.current()), int(cpus / self.cpus)))]
        self.live |= dict.fromkeys(names, self.version)
        return [command_task(name, offer, self.command(), self.cpus, **self.fields) for name in names]

    def tick(self, scheduler: V1Scheduler) -> None:
        self.live = {name: version for name, version in self.live.items() if not any(one["state"] in ENDED for one in self.statuses[name])}
        # A change of leader may lose a launch or a kill.
        if time.monotonic() - self.reconciled > 10 and self.live:
            self.reconciled, self.killed = time.monotonic(), set()
            scheduler.call("RECONCILE", reconcile={"tasks": [{"task_id": {"value": name}} for name in self.live]})
        ready = [name for name in self.live if self.is_ready(name)]
        for name in set(ready[: max(0, len(ready) - self.wanted)]) - self.killed:
            scheduler.kill(name)
            self.killed.add(name)


class Suppressed(BusyFramework):
    """Wants no offers."""

    def follow(self, scheduler: V1Scheduler) -> None:
        scheduler.call("SUPPRESS")
        super().follow(scheduler)

    def tasks(self, offer: Json) -> list[Json]:
        return []
