"""Launches task groups on the default executor."""

from collections.abc import Callable
from typing import Any

from . import messages
from .batch import Json
from .tasks import command_task


def launch(scheduler: Any, *tasks: Any, executor_id: str = "group", offers: list[Json] | None = None, **executor: Any) -> Any:
    """Launches a group of tasks, which are functions of the offer."""
    offers = offers or scheduler.offers()
    executor = dict(dict(type="DEFAULT", executor_id={"value": executor_id}, framework_id={"value": scheduler.framework_id},
                         resources=messages.resources(0.1, 32, 32, role="dev")), **executor)
    group = {"executor": executor, "task_group": {"tasks": [task(offers[0]) for task in tasks]}}
    scheduler.accept(offers, [{"type": "LAUNCH_GROUP", "launch_group": group}], filters={"refuse_seconds": 0.0})
    return scheduler


def task(name: str, command: str | Json, **more: Any) -> Callable[[Json], Json]:
    return lambda offer: command_task(name, offer, command, **more)


def executor_ended(cluster: Any, scheduler: Any) -> None:
    """The executor's end, as the master tells it."""
    failure = scheduler.wait("FAILURE", seconds=20.0)["failure"]
    assert failure == {"agent_id": {"value": cluster.agent_id}, "executor_id": {"value": "group"}, "status": 0}
