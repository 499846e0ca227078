"""Fills a master with tasks, and reads the web UI's pages."""

from collections.abc import Callable
from typing import Any

from harness import http
from harness.browser import Browser
from harness.cluster import Daemon
from harness.sim_agent import SimAgent
from harness.waiting import eventually


def populate(agent: SimAgent, tasks: list[Any], service_labels: dict[str, str] | None = None) -> None:
    """Reregisters with these tasks: (scheduler, ID, name, state, more of its status)."""
    listed = []
    for scheduler, task_id, name, state, more in tasks:
        status = agent.status_message(scheduler.framework_id, task_id, state, **more)[1].update.status
        statuses = [] if state == "TASK_STAGING" else [status]
        listed.append(agent.task(scheduler.framework_id, task_id, state, cpus=0.5, mem=256, role="dev", statuses=statuses) | {"name": name})
        if service_labels and task_id in service_labels:
            listed[-1]["labels"] = {"labels": [{"key": "mesos.service", "value": service_labels[task_id]}]}
    agent.reregister(wait=False, tasks=listed, frameworks=[scheduler.framework for scheduler in {one[0] for one in tasks}])


def disconnect(master: Daemon, agent: SimAgent) -> None:
    """Again and again, because the master may still be connecting to it."""

    def is_disconnected() -> bool:
        agent.disconnect()
        return not http.get_json(master.address, f"/slaves?slave_id={agent.slave_id}")["slaves"][0]["active"]

    eventually(is_disconnected, 60, interval=0.1)


def rows(window: Browser, table: str, cells: list[int]) -> list[tuple[str, ...]]:
    """The text of these cells of each row."""
    script = """const rows = [...document.querySelectorAll(`#table-${arguments[0]} tbody tr`)]
                return rows.map(row => arguments[1].map(n => row.cells[n].innerText.trim()))"""
    return [tuple(cell.replace("\n", ", ") for cell in row) for row in window.run(script, table, cells)]


def expect(read: Callable[[], object], wanted: object) -> None:
    try:
        eventually(lambda: read() == wanted, 60, interval=0.1)
    except AssertionError:
        assert read() == wanted


def choose(window: Browser, name: str, value: str) -> None:
    script = "const menu = document.getElementsByName(arguments[0])[0]; menu.value = arguments[1]; menu.dispatchEvent(new Event('input'))"
    window.run(script, name, value)
