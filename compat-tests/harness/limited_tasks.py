"""Tasks under CPU and memory limits, and the flags of an agent that enforces them."""

import pathlib

from . import cgroups, messages
from .batch import Json
from .linux_agent import LinuxAgent
from .tasks import command_task

FLAGS = {
    "isolation": "filesystem/linux,cgroups/cpu,cgroups/mem",
    "cgroups_enable_cfs": "true",
    "cgroups_cpu_enable_pids_and_tids_count": "true",
}
USE_UP_MEMORY = "dd if=/dev/zero of=/dev/null bs=200M count=1"


def add_to_pod(node: LinuxAgent, name: str, command: str, container: Json) -> pathlib.Path:
    """Returns the pod's cgroup for CPU."""

    def operations(offer: Json) -> list[Json]:
        executor = {"type": "DEFAULT", "executor_id": {"value": "pod"}, "framework_id": {"value": node.batch.scheduler.framework_id}}
        executor["resources"] = messages.resources(0.1, 32, 1, role="dev")
        tasks = [command_task(name, offer, command, 0.9, 64, container=container)]
        return [{"type": "LAUNCH_GROUP", "launch_group": {"executor": executor, "task_group": {"tasks": tasks}}}]

    node.batch.accept(operations)
    status = node.reaches(name, "TASK_RUNNING")
    return cgroups.hierarchy("cpu") / node.agent.flags["cgroups_root"] / status["container_status"]["container_id"]["parent"]["value"]
