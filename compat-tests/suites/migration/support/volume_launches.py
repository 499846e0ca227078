"""Launches tasks with volumes, and reads what the plan and `mesos-preflight` say of them."""

import re
from collections.abc import Iterable
from typing import Any

from harness import messages
from harness.batch import Batch, Json
from harness.sim_agent import ENDED
from harness.tasks import command_task

SLEEP = "exec sleep 1000"
#: The words by which a warning of `mesos-preflight` shows the plan's `cause`.
CAUSES = {
    "volume_refused": "so the next launch fails",
    "volume_not_kept": "so its data is not kept",
    "volume_skipped": "The next launch starts without that data",
    "pod_users": "may not be writable",
    "read_only_volume": "is read-only at",
}


def start(
    batch: Batch,
    name: str,
    disks: Iterable[Json] = (),
    executor: Json | None = None,
    command: str = SLEEP,
    user: str | None = None,
    create: bool = True,
    **more: Any,
) -> None:
    """Creates the volumes, and launches a task. An executor without a command makes it a pod."""

    def operations(offer: Json) -> list[Json]:
        info = {"value": command} | ({"user": user} if user else {})
        task = command_task(name, offer, info, **more)
        task["resources"] += disks
        launch = {"type": "LAUNCH", "launch": {"task_infos": [task]}}
        volumes = list(disks)

        if executor is not None:
            own = executor.get("resources", [])
            volumes += own
            whole = executor | {
                "executor_id": {"value": f"of-{name}"},
                "framework_id": offer["framework_id"],
                "resources": [*messages.resources(0.1, 32, 1, role="dev"), *own],
            }
            if "command" in executor:
                del task["command"]
                task["executor"] = whole
            else:
                group = {"executor": whole | {"type": "DEFAULT"}, "task_group": {"tasks": [task]}}
                launch = {"type": "LAUNCH_GROUP", "launch_group": group}

        creation: Json = {"type": "CREATE", "create": {"volumes": volumes}}
        return [creation, launch] if volumes and create else [launch]

    batch.accept(operations)


def running(batch: Batch, *names: str) -> None:
    statuses = batch.wait(names, ["TASK_RUNNING", *ENDED])
    assert [one for one in statuses if one["state"] != "TASK_RUNNING"] == []


def places(texts: Iterable[str]) -> dict[str, str]:
    """Where the data of each volume is, by the volume's ID, name or source."""
    pattern = r"'([^']+)' (?:is not|cannot be) mounted at .* there is (?:then|now) in (.*?)"
    ending = r"(?:\. The next|, so save it first).*runbooks/volume-data.md"
    return dict(pair for text in texts for pair in re.findall(pattern + ending, text))


def named(warnings: Iterable[str]) -> dict[str, list[str]]:
    """The IDs of the tasks for each cause, as `of_tasks` has them for the plan."""
    found: dict[str, set[str]] = {}
    for text in warnings:
        ids = re.findall(r"(?:task|executor) '([^']+)'", text.partition(" of framework ")[0])
        for cause in (cause for cause, words in CAUSES.items() if words in text):
            found.setdefault(cause, set()).update(ids)
    return {cause: sorted(ids) for cause, ids in found.items()}
