"""What a sleeping task costs its machine, in its executor and helper, and in the agent.

100 tasks with an image and without checks sleep for a minute. The memory of executors and helpers
is their proportional set size, without the kernel's. The agent's figures are what the tasks add to
an idle agent. A wake-up is a voluntary context switch.
"""

import os
import pathlib
import time
from typing import NamedTuple

from ..large.figures import Figures, Rounds
from .node import SMALL, Node

TASKS = int(os.environ.get("BENCH_SERVICES", "100"))
SECONDS = int(os.environ.get("BENCH_SECONDS", "60"))
PROC = pathlib.Path("/proc")


class Cost(NamedTuple):
    memory_kb: float
    wake_ups: float
    cpu_ms: float

    def per_task(self, row: str) -> Figures:
        minutes = SECONDS / 60
        return {
            f"{row}: memory, KB": self.memory_kb / TASKS,
            f"{row}: wake-ups per minute": self.wake_ups / TASKS / minutes,
            f"{row}: CPU time per minute, ms": self.cpu_ms / TASKS / minutes,
        }

    def beyond(self, base: "Cost") -> "Cost":
        return Cost(*(own - other for own, other in zip(self, base, strict=True)))


def field(path: pathlib.Path, name: str) -> int:
    return int(path.read_text().partition(f"\n{name}:")[2].split()[0])


def processes() -> set[int]:
    """The measurement has a PID namespace of its own."""
    return {int(entry.name) for entry in PROC.iterdir() if entry.name.isdigit()}


def proportional_kb(pid: int) -> int:
    """Counts a page that several processes share only once in their sum."""
    return field(PROC / f"{pid}/smaps_rollup", "Pss")


def sleeps(pids: set[int]) -> dict[str, int]:
    """How often each thread has gone to sleep."""
    counts = {}
    for status in (path for pid in pids for path in PROC.glob(f"{pid}/task/*/status")):
        try:
            counts[status.parent.name] = field(status, "voluntary_ctxt_switches")
        except (FileNotFoundError, ProcessLookupError):
            # The agent's pool has ended an idle thread.
            continue
    return counts


def wake_ups(pids: set[int], before: dict[str, int]) -> int:
    return sum(count - before.get(thread, 0) for thread, count in sleeps(pids).items())


def observe(node: Node, helpers: set[int]) -> tuple[Cost, Cost]:
    """The costs of the agent and of the containers during one period."""
    agent = {node.agent.process.pid}
    agent_sleeps, helper_sleeps = sleeps(agent), sleeps(helpers)
    agent_cpu, containers_cpu = node.cpu(), node.containers_cpu()
    time.sleep(SECONDS)

    agent_cpu, containers_cpu = node.cpu() - agent_cpu, node.containers_cpu() - containers_cpu
    memory = sum(map(proportional_kb, helpers))
    return (
        Cost(node.status("RssAnon"), wake_ups(agent, agent_sleeps), agent_cpu),
        Cost(memory, wake_ups(helpers, helper_sleeps), containers_cpu),
    )


def is_ours(pid: int) -> bool:
    """A task's own `sleep` is not counted, nor a `du` that the agent runs at that moment."""
    try:
        return (PROC / f"{pid}/comm").read_text().startswith("mesos-")
    except (FileNotFoundError, ProcessLookupError):
        return False


def idle_tasks(node: Node) -> Rounds:
    node.short(SMALL, 1)
    others = processes()
    empty_agent, _ = observe(node, set())

    names = node.start(TASKS, container=SMALL)
    helpers = set(filter(is_ours, processes() - others))
    assert len(helpers) >= TASKS, f"{TASKS} tasks have only {len(helpers)} executors and helpers"
    agent, containers = observe(node, helpers)

    node.running(names)
    return [containers.per_task("Executor and helper") | agent.beyond(empty_agent).per_task("Agent")]
