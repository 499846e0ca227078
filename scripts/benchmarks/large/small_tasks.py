"""Agents of the load generator with small tasks, for benchmarks that need a large cluster but bring their own clients."""
import contextlib
from collections.abc import Iterator

from harness import messages
from harness.cluster import Daemon

from ..masters import TASKS
from .generator import Generator, Size, generator

SERVICES = 1000


@contextlib.contextmanager
def small_tasks(agents: int) -> Iterator[Generator]:
    task = dict(state="TASK_RUNNING", resources=messages.resources(0.1, 32, role="web"), labels={"labels": [{"key": "k", "value": "v"}]})
    task |= dict.fromkeys(("task_id", "framework_id", "slave_id"), {"value": ""})
    # Digits at the end of a name would count as the number of a replica.
    names = (f"{number:04}".translate(str.maketrans("0123456789", "ghijklmnop")) for number in range(SERVICES))
    services = [task | {"name": name} for name in names]

    size = Size(agents, frameworks=1, agents_per_address=100)
    with generator(size, tasks_per_agent=TASKS, services=services) as load:
        yield load


def register(load: Generator, master: Daemon, tasks: bool = True) -> None:
    load.follow(master, tasks, retry=False)
    load.wait_for_agents(master)
