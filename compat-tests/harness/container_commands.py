"""Runs a command in a Mesos container with volumes, under a framework of its own."""

import pathlib
from collections.abc import Callable, Iterable
from typing import Any

from .batch import Json
from .cluster import Cluster
from .tasks import command_task
from .v1_scheduler import V1Scheduler, capabilities

MULTI = capabilities("MULTI_ROLE", "PARTITION_AWARE", "RESERVATION_REFINEMENT")


def run(v1: Callable[..., V1Scheduler], cluster: Cluster, command: str, volumes: Iterable[Json] = (), state: str = "TASK_FINISHED",
        user: str = "root", **more: Any) -> Any:
    """Returns the task's output, or its last status if it is expected to fail."""
    scheduler = v1(name="namespaces", roles=["compat"], capabilities=MULTI).subscribe()
    offers = scheduler.offers()
    scheduler.call("SUPPRESS")  # or it would hold the offers that the next framework waits for
    container = {"type": "MESOS", "volumes": list(volumes), **more}
    info = {"value": f"({command}) > out 2>&1", "user": user}
    scheduler.launch(offers, [command_task("t", offers[0], info, container=container)])
    status = scheduler.update_to("t", ["TASK_FINISHED", "TASK_FAILED"])
    assert status["state"] == state, status
    return cluster.read(scheduler.framework_id, "t", "out") if state == "TASK_FINISHED" else status


def host_path(path: str | pathlib.Path, at: str, mode: str = "RW") -> Json:
    return {"container_path": at, "mode": mode, "source": {"type": "HOST_PATH", "host_path": {"path": str(path)}}}
