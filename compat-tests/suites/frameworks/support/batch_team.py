"""A framework with endless work, which uses every CPU that it is offered."""

import time
from collections.abc import Callable
from typing import Any

from harness.chance import randomness
from harness.tasks import command_task
from harness.v1_scheduler import V1Scheduler
from harness.v1_tasks import MULTI


class BatchTeam:
    """Its tasks need one CPU for about 10 s."""

    def __init__(self, master: str) -> None:
        self.scheduler = V1Scheduler(master, name="batch", roles=["dev"], capabilities=MULTI)
        self.scheduler.subscribe()
        self.random = randomness("durations")
        self.seen = 0
        self.launched = 0
        self.finished = 0

    def close(self) -> None:
        self.scheduler.close()

    def work_until(self, condition: Callable[[], object], seconds: float, what: str) -> None:
        """Responds promptly, and tests the condition once a second."""
        deadline = time.monotonic() + seconds
        while not condition():
            assert time.monotonic() < deadline, f"not within {seconds} s: {what}"
            for _ in range(50):
                self._respond()
                time.sleep(0.02)

    def _respond(self) -> None:
        for event in self.scheduler.events[self.seen :]:
            self.seen += 1
            for offer in event.get("offers", {}).get("offers", []):
                self._fill(offer)
            status = event.get("update", {}).get("status", {})
            if "uuid" in status:
                self.finished += status["state"] == "TASK_FINISHED"
                self.scheduler.acknowledge(status)

    def _fill(self, offer: dict[str, Any]) -> None:
        amounts = {resource["name"]: resource["scalar"]["value"] for resource in offer["resources"] if "scalar" in resource}
        tasks = []
        for _ in range(int(min(amounts.get("cpus", 0), amounts.get("mem", 0) / 512))):
            self.launched += 1
            tasks.append(command_task(f"batch-{self.launched}", offer, f"sleep {self.random.uniform(5, 15):.2f}", 1, 512))
        if tasks:
            self.scheduler.launch([offer], tasks)
        else:
            self.scheduler.decline([offer], refuse_seconds=5)
