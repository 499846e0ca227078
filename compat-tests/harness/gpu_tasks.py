"""A framework whose tasks ask for GPUs, and run the shell commands that a test sends them."""

import contextlib
import os
import pathlib
import signal
from collections.abc import Callable, Iterator
from typing import Any

from . import messages
from .batch import Batch, Json
from .cgroups import matching
from .gpu_machine import MINORS
from .linux_agent import linux_agent
from .sim_agent import ENDED
from .tasks import command_task
from .v1_scheduler import capabilities
from .v1_tasks import MULTI
from .waiting import eventually
from .zookeeper import AGENTS

ISOLATION = "filesystem/linux,cgroups/devices,gpu/nvidia"
RESOURCES = "cpus:4;mem:4096;disk:10000"


def serve(name: str) -> str:
    """A shell command that answers `GpuAgent.ask`."""
    return f"""cd $MESOS_SANDBOX; mkfifo {name}.ask; exec 3<>{name}.ask
        while read -r line <&3; do (eval "$line") >{name}.partial 2>&1; mv {name}.partial {name}.answer; done"""


def with_gpus(task: Json, count: int) -> Json:
    task["resources"] += [messages.scalar("gpus", count, allocation_info={"role": "dev"})] * bool(count)
    return task


class NotRunning(AssertionError):
    """A task has ended before it ran."""


class GpuAgent:
    def __init__(self, agent: Any) -> None:
        self.agent = agent
        self.batch = Batch(agent.master, "gpus", capabilities=MULTI + capabilities("GPU_RESOURCES"))
        self.pod = "pod"
        self.pod_tasks: list[str] = []

    def run(self, name: str, operation: Callable[[Json], Json]) -> None:
        self.batch.accept(lambda offer: [operation(offer)])
        (status,) = self.batch.wait([name], ["TASK_RUNNING", *ENDED])
        if status["state"] != "TASK_RUNNING":
            raise NotRunning(f"{status['state']}: {status.get('message')}")

    def start(self, name: str, gpus: int, command: Json | None = None, **more: Any) -> None:
        def launch(offer: Json) -> Json:
            return {"type": "LAUNCH", "launch": {"task_infos": [with_gpus(command_task(name, offer, command or serve(name), **more), gpus)]}}

        self.run(name, launch)

    def start_in_pod(self, name: str, gpus: int, command: Json | None = None, **more: Any) -> None:
        """A task group of one task. Those that run together share one default executor."""
        # An executor ends after its last task, and the agent drops a group that it still gets.
        if self.pod_tasks and all(self.batch.states(task)[-1] in ENDED for task in self.pod_tasks):
            self.pod = f"pod-of-{name}"
        self.pod_tasks.append(name)
        executor = {"executor_id": {"value": self.pod}, "framework_id": {"value": self.batch.scheduler.framework_id}, "type": "DEFAULT"}

        def launch(offer: Json) -> Json:
            group = {"tasks": [with_gpus(command_task(name, offer, command or serve(name), **more), gpus)]}
            resources = messages.resources(0.1, 32, 32, role="dev")
            return {"type": "LAUNCH_GROUP", "launch_group": {"executor": executor | {"resources": resources}, "task_group": group}}

        self.run(name, launch)

    def kill(self, name: str) -> None:
        self.batch.scheduler.kill(name, self.agent.registered_with_master())
        self.batch.wait([name])

    def ask(self, name: str, command: str) -> str:
        """The output of one line of shell in a task."""
        sandboxes = self.agent.work_dir / "slaves"
        pipe: pathlib.Path = eventually(lambda: next(sandboxes.rglob(f"{name}.ask"), None), 60, f"{name} has started")
        answer = pipe.with_suffix(".answer")
        answer.unlink(missing_ok=True)
        with open(os.open(pipe, os.O_RDWR), "w") as requests:
            print(command, file=requests, flush=True)
            eventually(answer.exists, 60, f"{name} answers")
        return answer.read_text().strip()

    def can_open(self, name: str, node: str, minor: int) -> bool:
        """A task that lacks the node creates one, so only the cgroup decides."""
        error = self.ask(name, f"n=/dev/{node}; test -e $n || {{ n=/dev/own-{node}; test -e $n || mknod $n c 195 {minor}; }}; exec 4<>$n")
        assert not error or "No such device" in error or "not permitted" in error, error
        return "not permitted" not in error

    def gpus(self, name: str) -> set[int]:
        """The minor numbers of the GPUs that a task can open."""
        return {minor for minor in MINORS if self.can_open(name, f"nvidia{minor}", minor)}

    def successor(self, kind: str) -> Any:
        """An agent with the same flags, in the directories of a genuine one. It is not started."""
        old = self.agent
        flags = {name: value for name, value in old.flags.items() if name not in ("master", "registry", "launcher_dir", "runtime_dir")}
        return AGENTS[kind](old.master, flags, port=old.port, directory=old.directory, environment=old.extra)

    def restart(self, kind: str | None = None) -> None:
        """Kills the agent, and starts it again or its successor of that kind."""
        self.agent.kill()
        self.agent.flags["executor_reregistration_timeout"] = "8secs"
        if kind:
            self.agent = self.successor(kind)
        self.agent.start(wait=False)
        self.agent.wait_reregistered()


def kill_containers(root: str) -> None:
    """Processes in images have no variable by which `reap` would know them."""

    def none_left() -> bool:
        pids = {int(pid) for file in matching(f"{root}/**/cgroup.procs") for pid in file.read_text().split()}
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        return not pids

    eventually(none_left, 60, "all containers have ended")


@contextlib.contextmanager
def gpu_agent(target: str, programs: pathlib.Path, environment: dict[str, str] | None = None, **flags: Any) -> Iterator[GpuAgent]:
    # Executors take their interval for reconnecting from this timeout. A restarted agent gets a long one.
    usual: dict[str, Any] = {"isolation": ISOLATION, "resources": RESOURCES, "executor_reregistration_timeout": "200ms"}
    with linux_agent({"PATH": f"{programs}:{os.environ['PATH']}"} | (environment or {}), target, **usual | flags) as started:
        node = GpuAgent(started.agent)
        try:
            yield node
        finally:
            node.batch.scheduler.close()
            node.agent.kill()
            kill_containers(node.agent.flags["cgroups_root"])
