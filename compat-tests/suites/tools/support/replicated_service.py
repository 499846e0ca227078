"""A scheduler that keeps the replicas of one service running, as Marathon does."""

import contextlib
import threading
from pathlib import Path
from typing import Any

from harness.sim_agent import ENDED
from harness.tasks import command_task
from harness.v1_scheduler import V1Scheduler
from harness.waiting import eventually


class ReplicatedService:
    """Starts one replica on each of `hosts`, and replacements on `spare`. The replica `web.N` is healthy after `admit(N)`."""

    def __init__(self, master: str, directory: Path, hosts: list[str], spare: str | None, **framework: Any) -> None:
        self.directory, self.hosts, self.spare = directory, hosts, spare
        self.scheduler = V1Scheduler(master, name="shop", checkpoint=True, failover_timeout=600.0, **framework).subscribe()
        self.statuses: dict[str, dict[str, Any]] = {}
        self.fewest_healthy = 0
        self.stopped = threading.Event()
        self.thread = threading.Thread(target=self._run, daemon=True)
        self.thread.start()
        self.admit(*range(len(hosts)))
        eventually(lambda: self.healthy() == len(hosts), 60, "healthy replicas")
        self.fewest_healthy = len(hosts)

    def admit(self, *numbers: int) -> None:
        for number in numbers:
            (self.directory / f"web.{number}").touch()

    def healthy(self) -> int:
        return sum(one["state"] == "TASK_RUNNING" and one.get("healthy", False) for one in list(self.statuses.values()))

    def close(self) -> None:
        self.stopped.set()
        self.thread.join()
        with contextlib.suppress(OSError):
            self.scheduler.call("TEARDOWN", expect=None)
        self.scheduler.close()

    def _run(self) -> None:
        seen = 0
        while not self.stopped.wait(0.05):
            # Calls fail while the master restarts.
            with contextlib.suppress(OSError, EOFError, AssertionError):
                for event in self.scheduler.events[seen:]:
                    seen += 1
                    for offer in event.get("offers", {}).get("offers", []):
                        self._answer(offer)
                    if status := event.get("update", {}).get("status"):
                        self.statuses[status["task_id"]["value"]] = status
                        self.fewest_healthy = min(self.fewest_healthy, self.healthy())
                        if "uuid" in status:
                            self.scheduler.acknowledge(status)

    def _answer(self, offer: dict[str, Any]) -> None:
        number = len(self.statuses)
        live = sum(one["state"] not in ENDED for one in self.statuses.values())
        host = self.hosts[number] if number < len(self.hosts) else self.spare
        if live >= len(self.hosts) or offer["hostname"] != host:
            self.scheduler.decline([offer], refuse_seconds=0.2)
            return
        name = f"web.{number}"
        check = {"type": "COMMAND", "command": {"value": f"test -e {self.directory / name}"}}
        times = {"delay_seconds": 0, "interval_seconds": 0.3, "grace_period_seconds": 600}
        self.statuses[name] = {"state": "TASK_STAGING"}
        self.scheduler.launch([offer], [command_task(name, offer, "exec sleep 600", health_check=check | times)], filters={"refuse_seconds": 0})
