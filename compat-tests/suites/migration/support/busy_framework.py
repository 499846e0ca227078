"""A framework with checkpointing that follows the leader, keeps a service on each agent, and keeps launching short tasks."""

import collections
import contextlib
import itertools
import threading
import time
from collections.abc import Callable

from harness.identity import USER
from harness.batch import Json
from harness.tasks import command_task
from harness.v1_scheduler import V1Scheduler


class BusyFramework:
    """`leader` returns the leading master's address, if there is one."""

    def __init__(self, leader: Callable[[], str | None], name: str = "busy", **framework: object) -> None:
        self.leader, self.stopping = leader, threading.Event()
        self.framework: Json = {"name": name, "user": USER, "checkpoint": True, "failover_timeout": 86400.0, **framework}
        #: By task ID.
        self.statuses: dict[str, list[Json]] = collections.defaultdict(list)
        self.served: set[str] = set()
        self.numbers, self.last_launch = itertools.count(), 0.0
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def run(self) -> None:
        while not self.stopping.wait(0.5):
            if address := self.leader():
                scheduler = V1Scheduler(address, **self.framework)
                # The harness reports a master that fails or no longer leads with an assertion.
                with contextlib.suppress(OSError, EOFError, AssertionError):
                    scheduler.subscribe()
                    self.framework["id"] = {"value": scheduler.framework_id}
                    self.follow(scheduler)
                scheduler.close()

    def follow(self, scheduler: V1Scheduler) -> None:
        seen = 0
        while not scheduler.ended and not self.stopping.wait(0.1):
            for event in scheduler.events[seen:]:
                seen += 1
                if event["type"] == "UPDATE":
                    status = event["update"]["status"]
                    self.statuses[status["task_id"]["value"]].append(status)
                    if "uuid" in status:
                        scheduler.acknowledge(status)
                for offer in event.get("offers", {}).get("offers", []):
                    scheduler.accept([offer], self.operations(offer), filters={"refuse_seconds": 2.0})
            self.tick(scheduler)

    def tick(self, scheduler: V1Scheduler) -> None:
        """For subclasses: runs ten times a second while the framework is subscribed."""

    def operations(self, offer: Json) -> list[Json]:
        return [{"type": "LAUNCH", "launch": {"task_infos": self.tasks(offer)}}]

    def tasks(self, offer: Json) -> list[Json]:
        host = offer["hostname"]
        if host not in self.served:
            self.served.add(host)
            return [command_task(f"service-{host}", offer, "sleep 86400")]
        if time.monotonic() - self.last_launch < 1:
            return []
        self.last_launch = time.monotonic()
        number = next(self.numbers)
        return [command_task(f"job-{number}", offer, f"sleep {1 + number % 15}", 0.01)]

    def states(self) -> dict[str, list[str]]:
        return {name: [status["state"] for status in statuses] for name, statuses in list(self.statuses.items())}

    def stop(self) -> None:
        self.stopping.set()
        self.thread.join()
