"""`POST /master/kill-task` for tasks on a simulated agent."""

import urllib.parse
from collections.abc import Iterable
from typing import Any

from harness import http
from harness.cluster import Daemon
from harness.sim_agent import SimAgent
from harness.v1_scheduler import V1Scheduler
from harness.v1_tasks import task


def post(master: Daemon, headers: Iterable[tuple[str, str]] = (), **form: str) -> http.Response:
    headers = [("Content-Type", "application/x-www-form-urlencoded"), *headers]
    return http.request(master.address, "POST", "/master/kill-task", headers, urllib.parse.urlencode(form).encode())


def running(scheduler: V1Scheduler, agent: SimAgent, *names: str, **more: Any) -> list[Any]:
    """Launches tasks on a simulated agent, and returns them as the agent would report them."""
    offers = scheduler.offers()
    scheduler.call("SUPPRESS")
    scheduler.launch(offers, [task(name, offers[0], **more) | {"task_id": {"value": name}} for name in names])
    for name in names:
        scheduler.update_to(name, "TASK_RUNNING")
    return [agent.task(scheduler.framework_id, name, cpus=0.5, mem=64, role="dev") for name in names]


def kills(agent: SimAgent, since: int = 0) -> list[str]:
    return [message.task_id.value for message in agent.received("KillTaskMessage", since)]
