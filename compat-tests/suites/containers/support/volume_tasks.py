"""Task groups and tasks of a custom executor, for an agent of `harness.persistent_volumes`."""

import base64
from collections.abc import Callable, Iterable
from typing import Any

import pytest

from harness import messages
from harness.batch import Json
from harness.linux_agent import LinuxAgent
from harness.persistent_volumes import directory_of
from harness.tasks import command_task, custom_task
from harness.waiting import eventually

DEFAULTS = {"isolation": "posix/cpu,posix/mem"}
ISOLATORS = [
    pytest.param(DEFAULTS, id="defaults"),
    pytest.param({"isolation": "filesystem/linux"}, id="linux"),
]
LEGACY = {"disabled_guards": "lasting_volumes"}
SLEEP = "exec sleep 1000"
SANDBOXES = "slaves/*/frameworks/*/executors"
#: Makes a task of a group from an offer.
Member = Callable[[Json], Json]
Disks = Iterable[Json]


def writes(name: str, path: str) -> str:
    return f"mkdir -p {path} && echo {name} >>{path}/rows && echo written && {SLEEP}"


def member(name: str, command: str, disks: Disks = (), user: str = "root", **more: Any) -> Member:
    def make(offer: Json) -> Json:
        task: Json = command_task(name, offer, {"value": command, "user": user}, **more)
        return task | {"resources": [*task["resources"], *disks]}

    return make


def launch_group(site: LinuxAgent, name: str, *members: Member, disks: Disks = ()) -> None:
    """`disks` are those of the executor."""

    def operations(offer: Json) -> list[Json]:
        resources = [*messages.resources(0.1, 32, 32, role="dev"), *disks]
        executor = {"type": "DEFAULT", "executor_id": {"value": name}, "resources": resources}
        executor["framework_id"] = offer["framework_id"]
        group = {"executor": executor, "task_group": {"tasks": [one(offer) for one in members]}}
        return [{"type": "LAUNCH_GROUP", "launch_group": group}]

    site.batch.accept(operations)


def start_group(site: LinuxAgent, name: str, *members: Member, disks: Disks = ()) -> None:
    """Returns when each member has printed `written`."""

    def have_written() -> bool:
        site.batch.pump()
        return text(site, name, "containers/*/stdout").count("written") == len(members)

    launch_group(site, name, *members, disks=disks)
    eventually(have_written, 60, f"the tasks of {name} have written")


def text(site: Any, executor: str, file: str = "stderr") -> str:
    files = site.agent.work_dir.glob(f"{SANDBOXES}/{executor}/runs/latest/{file}")
    return "".join(path.read_text() for path in files)


def rows(site: Any, name: str = "a") -> list[str]:
    file = directory_of(site, name) / "rows"
    return file.read_text().split() if file.exists() else []


def in_custom_executor(name: str, command: str, disks: Disks = ()) -> Member:
    def make(offer: Json) -> Json:
        framework = offer["framework_id"]["value"]
        task: Json = custom_task(name, offer, framework, "careless_executor.py")
        task["data"] = base64.b64encode(f"{command}; echo ran {name}".encode()).decode()
        task["resources"] += disks
        return task

    return make


def launch_together(site: LinuxAgent, *tasks: Member) -> None:
    def operations(offer: Json) -> list[Json]:
        return [{"type": "LAUNCH", "launch": {"task_infos": [one(offer) for one in tasks]}}]

    site.batch.accept(operations)


def await_command(site: LinuxAgent, name: str) -> None:
    site.reaches(name, "TASK_RUNNING")
    eventually(lambda: f"ran {name}" in text(site, "custom", "stdout"), 30, f"{name} has run")


def run_in_custom_executor(site: LinuxAgent, name: str, command: str, disks: Disks = ()) -> None:
    launch_together(site, in_custom_executor(name, command, disks))
    await_command(site, name)
