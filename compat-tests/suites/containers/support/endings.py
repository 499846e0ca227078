"""Runs many start scripts at once in one of the four ways to run a task, and records how each ends."""

import contextlib
import dataclasses
import os
import pathlib
import re
import shlex
import signal
import uuid

from harness import docker_tasks, http, messages, plain_image
from harness.batch import Json
from harness.linux_agent import LinuxAgent
from harness.sim_agent import ENDED
from harness.tasks import command_task
from harness.waiting import Timeout, eventually

WAYS = ["command", "image", "pod", "docker"]
CONTAINERS = {"image": plain_image.IN_IMAGE, "docker": docker_tasks.container()}


@dataclasses.dataclass(frozen=True)
class Ending:
    """A script, what happens to it once it has created the file `ready`, and the expected result."""

    script: str
    state: str
    #: A pattern for the whole message, without its subject "Command" or "Container".
    message: str
    reason: str | None = None
    healthy: bool | None = None
    #: The words that the script has written to the file `notes` by the time of its status.
    notes: str = ""
    #: A text in the sandbox's `stderr`.
    stderr: str = ""
    #: The framework kills the task with this grace period, in seconds.
    kill: int | None = None
    #: Sent from the host to the script's process.
    signal: int | None = None
    #: Further fields of the TaskInfo and of its CommandInfo.
    task: Json = dataclasses.field(default_factory=dict)
    command: Json = dataclasses.field(default_factory=dict)


@dataclasses.dataclass
class Result:
    """What was true when the terminal status arrived."""

    status: Json
    processes: list[int]
    notes: str


def processes_with(variable: str) -> list[int]:
    """Oldest first. A process with a pending SIGKILL executes nothing more, so it does not count."""
    found = []
    for process in pathlib.Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if variable.encode() in (process / "environ").read_bytes().split(b"\0"):
                pending = re.findall(r"Pnd:\s+(\w+)", (process / "status").read_text())
                if not any(int(mask, 16) & 1 << (signal.SIGKILL - 1) for mask in pending):
                    started = (process / "stat").read_text().rpartition(") ")[2].split()[19]
                    found.append((int(started), int(process.name)))
    return [pid for _, pid in sorted(found)]


class Run:
    """Returns when all tasks have ended. One that does not end is missing from `results`."""

    def __init__(self, site: LinuxAgent, way: str, endings: dict[str, Ending]) -> None:
        self.site = site
        self.way = way
        self.endings = endings
        self.ids = {name: f"{way}-{uuid.uuid4()}" for name in endings}
        self.results: dict[str, Result] = {}
        self.disturbed: set[str] = set()
        site.batch.accept(lambda offer: [self.operation(name, offer) for name in endings])
        with contextlib.suppress(Timeout):
            while len(self.results) < len(endings):
                eventually(self.progress, 90, "another task has ended", 0.2)

    def marker(self, name: str) -> str:
        return f"ENDING={self.ids[name]}"

    def operation(self, name: str, offer: Json) -> Json:
        ending = self.endings[name]
        # All four ways use the same shell. The marker is set here, so that no executor has it.
        command = f"cd $MESOS_SANDBOX; export {self.marker(name)}; exec /bin/busybox sh -c {shlex.quote(ending.script)}"
        grace = {"grace_period": {"nanoseconds": (ending.kill or 1) * 10**9}}
        task = command_task(self.ids[name], offer, {"value": command} | ending.command, container=CONTAINERS.get(self.way), kill_policy=grace)
        task |= ending.task
        if self.way != "pod":
            return {"type": "LAUNCH", "launch": {"task_infos": [task]}}
        resources = messages.resources(0.1, 32, 32, role="dev")
        executor = {"type": "DEFAULT", "executor_id": task["task_id"], "framework_id": offer["framework_id"], "resources": resources}
        return {"type": "LAUNCH_GROUP", "launch_group": {"executor": executor, "task_group": {"tasks": [task]}}}

    def sandbox(self, name: str) -> pathlib.Path:
        framework = self.site.batch.scheduler.framework_id
        (agent,) = (path for path in self.site.agent.work_dir.glob("slaves/*") if not path.is_symlink())
        run = pathlib.Path(agent, "frameworks", str(framework), "executors", self.ids[name], "runs/latest").resolve()
        return run / "tasks" / self.ids[name] if self.way == "pod" else run

    def download(self, name: str, file: str) -> str:
        """Through the agent's API, as the web UI does."""
        response = http.get(self.site.agent.address, f"/files/download?path={self.sandbox(name) / file}")
        assert response.status == 200, f"{file} cannot be read"
        return str(response.text)

    def progress(self) -> bool:
        """Returns whether a task has ended."""
        self.site.batch.pump()
        before = len(self.results)
        for name in self.endings.keys() - self.results.keys():
            statuses = self.site.batch.statuses[self.ids[name]]
            state = statuses[-1]["state"] if statuses else None
            if state in ENDED:
                notes = docker_tasks.text_of(self.sandbox(name) / "notes").decode()
                self.results[name] = Result(statuses[-1], processes_with(self.marker(name)), " ".join(notes.split()))
            elif state == "TASK_RUNNING" and name not in self.disturbed and (self.sandbox(name) / "ready").exists():
                self.disturb(name)
        return len(self.results) > before

    def disturb(self, name: str) -> None:
        self.disturbed.add(name)
        ending = self.endings[name]
        if ending.kill:
            self.site.batch.scheduler.kill(self.ids[name])
        if ending.signal:
            os.kill(processes_with(self.marker(name))[0], ending.signal)
