"""What the suites of frameworks on the JVM share: their processes, and a cluster whose master can be killed."""
import pathlib
from collections.abc import Callable
from typing import Any

from harness import http, java
from harness.cluster import Daemon, agent_active
from harness.frameworks import Json, framework
from harness.ports import free_port
from harness.waiting import eventually
from harness.zookeeper import AGENTS, MASTERS, ZooKeeper

#: Seconds for a step in which JVMs start.
PATIENCE = 300
QUICK_START = ["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]


class Process(Daemon):
    """A program that finds our libmesos.so, with a port and a directory of its own."""

    def __init__(self, name: str) -> None:
        super().__init__(name, free_port())

    def run(self, *command: object, **variables: str) -> "Process":
        return self.spawn(command, java.environment() | variables, cwd=self.directory)

    def wait(self, condition: Callable[[], Any], what: str) -> Any:
        def checked() -> Any:
            self.check_alive()
            return condition()
        return eventually(checked, PATIENCE, f"{self.name}: {what}", interval=0.25)

    def result(self) -> str:
        """What it printed, once it ended well."""
        assert self.process.wait(PATIENCE) == 0, self.log()[-4000:]
        return self.log()


class ElectedCluster:
    """ZooKeeper, a master with a replicated log, and an agent that offers free ports. `daemons` is the fixture."""
    SESSION = "6secs"

    def __init__(self, target: str, daemons: Callable[[Any], Any], zookeeper: ZooKeeper, agent_port: int | None = None, **master_flags: str) -> None:
        self.master_flags = master_flags
        self.target, self.daemons, self.zookeeper, self.url = target, daemons, zookeeper.start(), zookeeper.url()
        ports = ",".join(f"{port}-{port}" for port in sorted(free_port() for _ in range(12)))
        flags = dict(resources=f"cpus:8;mem:8192;disk:10000;ports:[{ports}]", registration_backoff_factor="50ms", zk_session_timeout=self.SESSION)
        self.agent = daemons(AGENTS[target](self.url, flags, port=agent_port))
        self.agent.start(wait=False)
        self.start_master()

    def start_master(self, port: int | None = None, directory: pathlib.Path | None = None) -> None:
        flags = dict(registry="replicated_log", quorum=1, zk_session_timeout=self.SESSION, **self.master_flags)
        self.master = self.daemons(MASTERS[self.target](self.url, flags, port=port, directory=directory)).start().wait_leads(60)
        self.master.until(lambda: agent_active(self.master.address), 60, "the agent is registered")

    def replace_master(self, port: int | None = None) -> None:
        """SIGKILL; the next one has the same registry and, unless a port is given, another address."""
        self.master.kill()
        self.start_master(port, self.master.directory)


def tasks(master: Daemon, name: str, state: str = "TASK_RUNNING") -> list[Json]:
    """Those of the registered framework of this name that are in that state."""
    found = framework(master.address, name)
    return [task for task in found["tasks"] + found["completed_tasks"] if task["state"] == state]


def ids(found: list[Json]) -> set[str]:
    return {task["id"] for task in found}


def final_states(master: Daemon, name: str) -> list[str]:
    """Of the tasks of the last framework of this name, once it has gone."""
    def gone() -> bool:
        return not any(found["name"].startswith(name) for found in http.get_json(master.address, "/master/frameworks")["frameworks"])
    master.until(gone, 60, f"{name} is removed")
    return [task["state"] for task in framework(master.address, name, "completed_frameworks")["completed_tasks"]]
