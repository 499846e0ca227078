"""A framework that runs many tasks on one agent, acknowledges every status and remembers them all."""

import collections
import time
from collections.abc import Callable, Iterable
from typing import Any

from .sim_agent import ENDED
from .tasks import command_task
from .v1_scheduler import V1Scheduler
from .v1_tasks import MULTI, NO_FILTER

Json = dict[str, Any]


class Batch:
    """It holds offers only while it launches, so that several can share an agent."""

    def __init__(self, master: str, name: str, **framework: Any) -> None:
        self.scheduler = V1Scheduler(master, name=name, roles=["dev"], **{"capabilities": MULTI, "checkpoint": True} | framework)
        self.scheduler.subscribe(suppressed_roles=["dev"])
        self.statuses: dict[str, list[Json]] = collections.defaultdict(list)
        self.seen = 0

    def accept(self, operations: Callable[[Json], list[Json]]) -> None:
        """`operations` makes them for an offer."""
        since = self.scheduler.mark()
        self.scheduler.call("REVIVE")
        offers = self.scheduler.offers(since, seconds=30)
        self.scheduler.call("SUPPRESS")
        self.scheduler.accept(offers, operations(offers[0]), filters=NO_FILTER)

    def launch(self, names: Iterable[str], command: str | Json, **more: Json) -> None:
        """All in one ACCEPT."""

        def operations(offer: Json) -> list[Json]:
            return [{"type": "LAUNCH", "launch": {"task_infos": [command_task(name, offer, command, 0.001, 1) | more for name in names]}}]

        self.accept(operations)

    def pump(self) -> None:
        events = self.scheduler.events[self.seen :]
        self.seen += len(events)
        for status in (event["update"]["status"] for event in events if event["type"] == "UPDATE"):
            self.statuses[status["task_id"]["value"]].append(status)
            if "uuid" in status:
                self.scheduler.acknowledge(status)

    def states(self, name: str) -> list[str]:
        """Each once, in order."""
        return list(dict.fromkeys(status["state"] for status in self.statuses[name]))

    def wait(self, names: Iterable[str], states: Iterable[str] = ENDED, meanwhile: Callable[[], object] = lambda: None) -> list[Json]:
        """The last status of each task, once it is one of `states`. Gives up when none gets there for a minute."""
        names, wanted = list(names), set(states)
        left, deadline = names, time.monotonic() + 60
        while left:
            self.pump()
            meanwhile()
            rest = [name for name in left if not self.statuses[name] or self.statuses[name][-1]["state"] not in wanted]
            if len(rest) < len(left):
                left, deadline = rest, time.monotonic() + 60
            assert time.monotonic() < deadline, f"{len(left)} tasks are not {wanted}; {left[0]}: {self.statuses[left[0]][-1:]}"
            time.sleep(0.02)
        return [self.statuses[name][-1] for name in names]

    def finish(self, names: Iterable[str], meanwhile: Callable[[], object] = lambda: None) -> None:
        failed = [status for status in self.wait(names, meanwhile=meanwhile) if status["state"] != "TASK_FINISHED"]
        assert not failed, (len(failed), failed[0])

    def start(self, name: str, command: str, **more: Json) -> None:
        self.launch([name], command, **more)
        (status,) = self.wait([name], ["TASK_RUNNING", *ENDED])
        assert status["state"] == "TASK_RUNNING", status
