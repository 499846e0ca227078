"""Runs command tasks, and follows and acknowledges their status updates."""

from typing import Any

from . import identity
from .batch import Json
from .tasks import command_task
from .v1_tasks import MULTI, NO_FILTER
from .waiting import eventually


def start(v1: Any, **more: Any) -> Any:
    return v1(**dict(dict(name="runs", roles=[identity.role("compat")], capabilities=MULTI), **more)).subscribe()


def follow(scheduler: Any, task_id: str, *states: str, seconds: float = 20) -> Json:
    """Acknowledges the task's updates until its last state of `states`; its states must be exactly these. Returns the last status."""
    seen: list[Json] = []
    position = 0
    while not seen or seen[-1]["state"] != states[-1]:
        event = scheduler.wait("UPDATE", lambda e: e["update"]["status"]["task_id"]["value"] == task_id, position, seconds)
        position = scheduler.events.index(event, position) + 1
        status = event["update"]["status"]
        if "uuid" in status:
            scheduler.acknowledge(status)
        if status["uuid"] not in [s["uuid"] for s in seen]:
            seen.append(status)
        assert [s["state"] for s in seen] == list(states)[:len(seen)], [(s["state"], s.get("reason"), s.get("message")) for s in seen]
    return seen[-1]


def run(scheduler: Any, command: str | Json, *states: str, name: str = "t", **more: Any) -> Json:
    """Launches one command task and follows it."""
    offers = scheduler.offers()
    scheduler.launch(offers, [command_task(name, offers[0], command, **more)], filters=NO_FILTER)
    return follow(scheduler, name, *states)


def sandbox_has(cluster: Any, scheduler: Any, executor: str, file: str) -> str | None:
    """Its text once it is there; a space for an empty one."""
    try:
        return cluster.read(scheduler.framework_id, executor, file) or " "
    except AssertionError:
        return None


def essence(status: Json) -> Json:
    return {k: status.get(k) for k in ("state", "source", "reason", "message", "healthy")}


def acknowledge_all(scheduler: Any, until: Any, seconds: float = 20) -> Any:
    """Acknowledges updates as they come, until `until(statuses)`."""
    done = set()

    def step() -> Any:
        for event in scheduler.of_type("UPDATE"):
            status = event["update"]["status"]
            if "uuid" in status and status["uuid"] not in done:
                done.add(status["uuid"])
                scheduler.acknowledge(status)
        return until([e["update"]["status"] for e in scheduler.of_type("UPDATE")])
    return eventually(step, seconds, "the awaited updates")
