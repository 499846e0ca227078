"""A real master with simulated agents, on which tasks only take time."""

import asyncio
import dataclasses
import math
import random
import time
from collections.abc import Callable
from typing import Any

from harness import http, messages
from harness.cluster import Daemon
from harness.load import payloads
from harness.load.agents import Agent, Agents

AGENT_CPUS = 8
#: What a task needs, in MB. Agents have twice as much, so CPUs run out first.
MEM_PER_CPU = 2048


@dataclasses.dataclass
class Task:
    cpus: float = 1
    seconds: float = math.inf
    needs_port: bool = False
    submitted: float = dataclasses.field(default_factory=time.monotonic)
    started: float = math.inf
    ended: float = math.inf
    agent: str = ""


async def until(condition: Callable[[], bool], seconds: float) -> bool:
    deadline = time.monotonic() + seconds
    while not condition() and time.monotonic() < deadline:
        await asyncio.sleep(0.1)
    return condition()


class TimedAgent(Agent):
    """Looks up each task by its ID, and runs it for its `seconds`."""

    def __init__(self, agents: Agents, number: int, tasks: dict[str, Task]) -> None:
        resources = messages.resources(AGENT_CPUS, 2 * MEM_PER_CPU * AGENT_CPUS, 100000, ((31000, 32000),))
        super().__init__(agents, "agent", number, payloads.registration("agent", resources=resources))
        self.tasks = tasks

    def run_task(self, framework_id: str, task_id: str) -> None:
        def finish() -> None:
            task.ended = time.monotonic()
            self.send_update(framework_id, task_id, "TASK_FINISHED")

        task = self.tasks[task_id]
        task.started, task.agent = time.monotonic(), self.id
        self.send_update(framework_id, task_id, "TASK_RUNNING")
        if task.seconds < math.inf:
            asyncio.get_running_loop().call_later(task.seconds, finish)


class Cluster:
    def __init__(self, master: Daemon, seed: str) -> None:
        self.master, self.random = master, random.Random(seed)
        self.fleet = Agents(master.port, ping_seconds=15)
        self.agents: list[Agent] = []
        self.launches: dict[str, Task] = {}
        self.dropped = 0

    @property
    def cpus(self) -> int:
        return len(self.agents) * AGENT_CPUS

    async def grow_to(self, agents: int) -> None:
        for number in range(len(self.agents), agents):
            self.agents.append(agent := TimedAgent(self.fleet, number, self.launches))
            await agent.connect()
            agent.register("RegisterSlaveMessage")
        assert await until(lambda: all(agent.registered for agent in self.agents), 60), "the agents did not register"

    def call(self, kind: str, **fields: Any) -> None:
        response = http.post_json(self.master.address, "/api/v1", {"type": kind, kind.lower(): fields})
        assert response.status == 200, response

    def set_quota(self, *roles: str, **kinds: dict[str, float]) -> None:
        """The kinds are `guarantees` and `limits`."""
        config = {kind: {name: {"value": value} for name, value in amounts.items()} for kind, amounts in kinds.items()}
        self.call("UPDATE_QUOTA", force=True, quota_configs=[{"role": role, **config} for role in roles])

    def about(self, seconds: float) -> float:
        return seconds * self.random.uniform(0.5, 1.5)
