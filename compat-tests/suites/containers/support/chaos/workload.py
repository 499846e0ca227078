"""Tasks that record their starts and show whether their process lives, and the framework that runs them."""

import errno
import os
import time
from collections.abc import Callable, Sequence
from enum import StrEnum

from harness import dockerd, messages, scripted_registry
from harness.batch import Batch, Json
from harness.sim_agent import ENDED
from harness.tasks import command_task

from .node import NETWORK, Node

#: Seconds after which something that must happen counts as missing.
PATIENCE = 90
#: The executor of a bystander, which tasks of the kind GROUP join.
SHARED_EXECUTOR = "shared"


class Kind(StrEnum):
    COMMAND = "command"
    POD = "pod"
    GROUP = "group"
    DOCKER = "docker"


class Task:
    """Its process keeps a FIFO open, and exits when it reads a line from it."""

    def __init__(self, node: Node, name: str, kind: Kind, image: bool = False, network: bool = False) -> None:
        self.name, self.kind = f"{name}-{kind}", kind
        self.directory = node.directory / "tasks" / self.name
        self.directory.mkdir(parents=True)
        os.mkfifo(self.directory / "fifo")
        self.statuses: list[Json] = []
        self.uris: list[Json] = []
        self.is_killed = self.ignores_sigterm = False
        self.grace_seconds = 1.0
        self.check_interval = 1.0 if kind in (Kind.POD, Kind.GROUP) else None
        self.container: Json = {"type": "MESOS", "volumes": [{"host_path": str(self.directory), "container_path": str(self.directory), "mode": "RW"}]}
        if kind == Kind.DOCKER:
            self.container |= {"type": "DOCKER", "docker": {"image": dockerd.IMAGE, "network": "BRIDGE" if network else "HOST"}}
            return
        if image:
            self.use_image(node.image)
        if network:
            self.join_network()

    def use_image(self, name: str) -> None:
        if self.kind == Kind.DOCKER:
            self.container["docker"]["image"] = name
        else:
            self.container |= scripted_registry.container(name)

    def join_network(self) -> None:
        """The label tells gates whose call they see."""
        self.container["network_infos"] = [{"name": NETWORK, "labels": {"labels": [{"key": "task", "value": self.name}]}}]

    def operation(self, offer: Json) -> Json:
        on_sigterm = "echo >>sigterms" if self.ignores_sigterm else "exit"
        script = f"cd {self.directory} || exit; trap '{on_sigterm}' TERM; exec 3<>fifo; echo >>starts; until read line <&3; do :; done"
        info = command_task(self.name, offer, {"value": script, "uris": self.uris}, 1, 256, container=self.container)
        info["kill_policy"] = {"grace_period": {"nanoseconds": int(self.grace_seconds * 1e9)}}
        if self.check_interval:
            timing = {"delay_seconds": 0, "grace_period_seconds": 0, "interval_seconds": self.check_interval, "timeout_seconds": PATIENCE / 2}
            info["health_check"] = {"type": "COMMAND", "command": {"value": f"echo >>{self.directory}/checks"}, "consecutive_failures": 1} | timing
        if self.kind in (Kind.COMMAND, Kind.DOCKER):
            return {"type": "LAUNCH", "launch": {"task_infos": [info]}}
        executor = {
            "type": "DEFAULT",
            "executor_id": {"value": SHARED_EXECUTOR if self.kind == Kind.GROUP else self.name},
            "framework_id": offer["framework_id"],
            "resources": messages.resources(1, 256, 32, role="dev"),
        }
        return {"type": "LAUNCH_GROUP", "launch_group": {"executor": executor, "task_group": {"tasks": [info]}}}

    def count(self, events: str) -> int:
        """How many `starts`, `sigterms` or `checks` it has recorded."""
        path = self.directory / events
        return path.stat().st_size if path.exists() else 0

    def send(self, data: bytes) -> bool:
        """Returns whether its process lives."""
        try:
            with open(os.open(self.directory / "fifo", os.O_WRONLY | os.O_NONBLOCK), "wb") as fifo:
                fifo.write(data)
        except OSError as error:
            if error.errno not in (errno.ENXIO, errno.EPIPE):
                raise
            return False
        return True

    def exit(self) -> None:
        self.send(b"\n")

    def has_process(self) -> bool:
        return self.send(b"")

    def is_terminal(self) -> bool:
        return any(status["state"] in ENDED for status in self.statuses)

    def has_ended(self) -> bool:
        return self.is_terminal() and not self.has_process()

    def is_running(self) -> bool:
        return bool(self.statuses) and self.statuses[-1]["state"] == "TASK_RUNNING" and not self.is_terminal() and self.has_process()

    def container_id(self) -> Json:
        return next(status["container_status"]["container_id"] for status in self.statuses if status["state"] == "TASK_RUNNING")

    def __str__(self) -> str:
        history = dict.fromkeys(" ".join(status.get(key, "") for key in ("state", "reason", "message")).strip() for status in self.statuses)
        return f"{self.name} ({'with' if self.has_process() else 'without'} a process): {list(history)}"


class Workload:
    """Every wait also checks that the `protected` tasks run."""

    def __init__(self, node: Node) -> None:
        self.batch = Batch(node.master.address, "chaos")
        self.tasks: list[Task] = []
        self.protected: set[Task] = set()
        self.started = time.monotonic()

    def log(self, step: str) -> None:
        print(f"{time.strftime('%H:%M:%S')} {time.monotonic() - self.started:6.1f} s  {step}", flush=True)

    def launch(self, tasks: Sequence[Task]) -> None:
        for task in tasks:
            task.statuses = self.batch.statuses[task.name]
        self.tasks += tasks
        self.batch.accept(lambda offer: [task.operation(offer) for task in tasks])

    def kill(self, task: Task) -> None:
        """Never repeats a kill, because that would hide a lost one."""
        self.protected.discard(task)
        if not task.is_killed and not task.is_terminal():
            self.batch.scheduler.kill(task.name)
        task.is_killed = True

    def wait(self, what: str, obstacles: Callable[[], Sequence[object]]) -> None:
        """Returns when there are no obstacles."""
        deadline = time.monotonic() + PATIENCE
        while True:
            self.batch.pump()
            harmed = [str(task) for task in self.protected if not task.is_running()]
            assert not harmed, "\n  ".join(["tasks ended that nobody killed:", *harmed])
            if not (left := obstacles()):
                return
            assert time.monotonic() < deadline, "\n  ".join([f"not true after {PATIENCE} s: {what}", *map(str, left)])
            time.sleep(0.03)

    def wait_for_all(self, what: str, tasks: Sequence[Task], condition: Callable[[Task], object]) -> None:
        self.wait(what, lambda: [task for task in tasks if not condition(task)])

    def wait_until_running(self, tasks: Sequence[Task]) -> None:
        """Protects them from then on."""
        self.wait_for_all("launches complete", tasks, lambda task: task.is_running() or task.is_terminal())
        self.protected.update(tasks)
        self.wait_for_all("launches succeed", tasks, Task.is_running)
