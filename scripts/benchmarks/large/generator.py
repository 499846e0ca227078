"""Drives the load generator (src/load-generator) with the frameworks and tasks of the working day."""
import contextlib
import functools
import json
import math
import os
import pathlib
import random
import re
import subprocess
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

from harness.cluster import BIN_DIR, REPOSITORY, Daemon

from ..masters import AGENTS
from ..working_day import security, workload
from ..working_day.run import reserve_descriptors
from ..working_day.workload import TASKS_PER_AGENT, Json

MAX_ADDRESSES = 8000  # each needs two descriptors in the master and in the generator
PATIENCE = 900  # seconds for one step
POLL_SECONDS = 0.02
UNLIMITED = 1 << 60  # tasks
IN_FLIGHT = int(os.environ.get("BENCH_IN_FLIGHT", "200"))


@dataclass(frozen=True)
class Size:
    agents: int
    frameworks: int
    agents_per_address: int

    @classmethod
    def from_environment(cls, default_frameworks: int) -> "Size":
        """As few agents as possible share connections."""
        frameworks = int(os.environ.get("BENCH_FRAMEWORKS", default_frameworks))
        assert AGENTS > 0 and frameworks > 0, "the numbers of agents and frameworks must be positive"
        return cls(AGENTS, frameworks, math.ceil(AGENTS / MAX_ADDRESSES))

    @property
    def tasks(self) -> int:
        return self.agents * TASKS_PER_AGENT

    def __str__(self) -> str:
        sharing = "each agent has its own" if self.agents_per_address == 1 else f"{self.agents_per_address} agents share"
        frameworks = "one framework" if self.frameworks == 1 else f"{self.frameworks} frameworks"
        return f"{self.agents:,} agents with {self.tasks:,} tasks of {frameworks}; {sharing} two connections"


@functools.cache
def program() -> pathlib.Path:
    """BENCH_GENERATOR, or the one that was built with the programs, or a new release build."""
    if "BENCH_GENERATOR" in os.environ:
        return pathlib.Path(os.environ["BENCH_GENERATOR"])
    if (BIN_DIR / "examples/load-generator").exists():
        return BIN_DIR / "examples/load-generator"
    build = ["cargo", "build", "--locked", "--release", "--package=load-generator", "--example=load-generator"]
    assert subprocess.run(build, cwd=REPOSITORY).returncode == 0, "the build of the load generator failed"
    return REPOSITORY / os.environ.get("CARGO_TARGET_DIR", "target") / "release/examples/load-generator"


def launch_template(task: Json) -> Json:
    """The working day's ACCEPT call for this task, with the generator's slots."""
    task = task | {"agent_id": {"value": "@agent@"}, "task_id": {"value": f"{task['name']}.instance-@uuid@._app.1"}}
    accept = dict(offer_ids=[{"value": "@offer@"}], operations=[dict(type="LAUNCH", launch={"task_infos": [task]})])
    call = json.dumps(dict(type="ACCEPT", accept=accept, framework_id={"value": "@framework@"}))
    port = task["discovery"]["ports"]["ports"][0]["number"]
    needs = {resource["name"]: resource["scalar"]["value"] for resource in task["resources"] if "scalar" in resource}
    return needs | {"call": re.sub(rf"\b{port}\b", "@port@", call)}


@functools.cache
def catalog() -> Json:
    """One running task and one launch for each service."""
    rng, placeholder = random.Random("catalog"), {"value": ""}
    services = {task["name"]: task for task in (workload.service(rng, 0, "") for _ in range(4000))}
    launches = {task["name"]: task for task in (workload.new_task(rng, "@role@") for _ in range(4000))}
    return dict(services=[task | dict(framework_id=placeholder, slave_id=placeholder, state="TASK_RUNNING") for task in services.values()],
                launches=[launch_template(task) for task in launches.values()])


class Generator:
    """Commands return at once, with the counters that src/load-generator/src/control.rs describes."""

    def __init__(self, process: subprocess.Popen[str], size: Size) -> None:
        self.process, self.size = process, size

    def exchange(self, line: Json) -> Json:
        assert self.process.stdin and self.process.stdout
        print(json.dumps(line), file=self.process.stdin, flush=True)
        response = self.process.stdout.readline()
        assert response, f"the load generator exited with {self.process.wait()}"
        counters: Json = json.loads(response)
        for part in ("agents", "schedulers"):
            assert not counters[part]["error"], counters[part]["error"]
        return counters

    def command(self, name: str, **arguments: Any) -> Json:
        return self.exchange(dict(command=name, **arguments))

    def wait(self, master: Daemon, what: str, condition: Callable[[Json], bool]) -> Json:
        """Fails as soon as the master exits or disconnects a scheduler."""
        deadline, first = time.monotonic() + PATIENCE, self.command("status")
        while not condition(counters := self.command("status")):
            master.check_alive()
            assert counters["schedulers"]["disconnections"] == first["schedulers"]["disconnections"], counters["schedulers"]["last_disconnection"]
            assert time.monotonic() < deadline, f"waited {PATIENCE} s until {what}: {counters}"
            time.sleep(POLL_SECONDS)
        return counters

    def follow(self, master: Daemon, tasks: bool = True, retry: bool = True,
               absent: int = 0) -> Json:
        return self.command("follow", master=master.address, tasks=tasks, retry=retry, absent=absent)

    def wait_for_agents(self, master: Daemon) -> Json:
        return self.wait(master, "all agents are registered", lambda now: now["agents"]["registered"] == self.size.agents)

    def subscribe(self, master: Daemon) -> Json:
        self.command("subscribe", master=master.address)
        return self.wait(master, "all frameworks are subscribed", lambda now: now["schedulers"]["subscribed"] == self.size.frameworks)

    def wait_for_offers(self, master: Daemon) -> Json:
        return self.wait(master, "all agents are offered", lambda now: now["schedulers"]["held_offers"] >= self.size.agents)

    def finish_launches(self, master: Daemon) -> Json:
        """Launches no more tasks, and waits for the end of those in flight."""
        launched = self.command("launch", tasks=0, in_flight=0)["schedulers"]["launched"]
        return self.wait(master, "all launched tasks have ended", lambda now: now["agents"]["finished"] + now["agents"]["aborted"] == launched)


@contextlib.contextmanager
def generator(size: Size, secured: security.Security | None = None, **overrides: Any) -> Iterator[Generator]:
    """Also raises the limit of descriptors, so start masters afterwards. Returns when all messages are prepared."""
    reserve_descriptors(2 * math.ceil(size.agents / size.agents_per_address))
    config = dict(seed=random.getrandbits(63), agents=size.agents, agents_per_address=size.agents_per_address, tasks_per_agent=TASKS_PER_AGENT,
                  frameworks=[workload.framework(number, security.FRAMEWORK if secured else None) for number in range(size.frameworks)])
    if secured:
        config["security"] = dict(certificate=str(secured.ca), key=f"{secured.ca}.key", principal=security.AGENT, secret=security.SECRET)
    with subprocess.Popen([program()], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        try:
            started = Generator(process, size)
            started.exchange(config | catalog() | overrides)
            yield started
        finally:
            process.kill()
