"""A cluster whose leading master and agents are killed in turn."""

import json
import os
import queue
import time
from collections.abc import Callable
from typing import Any

from . import http
from .waiting import PATIENCE, eventually
from .zookeeper import AGENTS, MASTERS, SESSION, ZooKeeper, delete_nodes, wait_nodes

#: A run with COMPAT_FAILOVERS measures failovers, so its sessions are short and really expire.
MEASURES = "COMPAT_FAILOVERS" in os.environ
PROGRAMS: dict[str, Any] = {"master": MASTERS, "agent": AGENTS}


class World:
    """ZooKeeper, masters, agents, and what should be running."""
    PATH = "/failover"

    def __init__(self, daemons: Callable[[Any], Any], kind: str, registry: str, migrates: bool) -> None:
        self.daemons, self.migrates = daemons, migrates
        self.zookeeper = daemons(ZooKeeper().start())
        self.watcher = self.zookeeper.client()
        self.url = self.zookeeper.url(self.PATH)
        session = "1secs" if MEASURES else SESSION
        self.flags = {"master": dict(zk_session_timeout=session, registry=registry, quorum=2),
                      "agent": dict(registration_backoff_factor="50ms", zk_session_timeout=session, resources="cpus:4;mem:2048;disk:1000")}
        self.masters = [self.begin("master", kind) for _ in range(3)]
        self.queue()
        self.agents = [self.begin("agent", kind) for _ in range(2)]
        self.ids: list[str] | None = None
        self.ids = self.wait_agents()
        self.expected: set[str] = set()

    def begin(self, program: str, kind: str, **place: Any) -> Any:
        return self.daemons(PROGRAMS[program][kind](self.url, self.flags[program], **place)).start(wait=False)

    def begin_again(self, program: str, dead: Any) -> Any:
        """Restarts a killed daemon; in a migration, as the other implementation."""
        if not self.migrates:
            return dead.start(wait=False)
        kind = "ours" if dead.kind == "upstream" else "upstream"
        return self.begin(program, kind, port=dead.port, directory=dead.directory)

    def queue(self) -> str:
        """Puts the masters into the order in which they will lead; the name of the first one's node."""
        found = wait_nodes(self.watcher, 3, self.PATH)
        ports = [json.loads(data)["port"] for _, data, _ in found]
        self.masters.sort(key=lambda master: ports.index(master.port))
        self.leader.wait_leads()
        return found[0][0]

    @property
    def leader(self) -> Any:
        return self.masters[0]

    def wait_agents(self) -> list[str]:
        """Waits until both agents are back, under the ids that they had."""
        wanted = sorted(f"slave(1)@{a.address}" for a in self.agents)

        def back() -> list[str] | None:
            slaves = [s for s in http.get_json(self.leader.address, "/slaves")["slaves"] if s["active"]]
            return sorted(s["id"] for s in slaves) if sorted(s["pid"] for s in slaves) == wanted else None
        ids = eventually(back, 30, "both agents are registered")
        assert self.ids in (None, ids)
        return ids

    def running(self) -> list[str]:
        frameworks = http.get_json(self.leader.address, "/state")["frameworks"]
        return sorted(t["id"] for f in frameworks for t in f["tasks"] if t["state"] == "TASK_RUNNING")

    def executors(self) -> list[str]:
        """What the agents hold on to: an executor goes when the last update of its task is acknowledged."""
        frameworks = [f for a in self.agents for f in a.state()["frameworks"]]
        return sorted(e["id"] for f in frameworks for e in f["executors"])

    def unfinished(self) -> set[str]:
        """The tasks that have not ended on their agents."""
        executors = [e for a in self.agents for f in a.state()["frameworks"] for e in f["executors"]]
        return {t["id"] for e in executors for t in e["tasks"] + e["queued_tasks"]}

    def next_leader(self, meanwhile: Callable[[], object] = lambda: None) -> tuple[float, float, float]:
        """Kills the leader; the next one is waited for, and the dead one comes back at the end. Seconds: from SIGKILL to
        ZooKeeper's notice, from there until the next one led, and from there until the last agent was back."""
        notices: queue.Queue[float] = queue.Queue()
        self.watcher.exists(f"{self.PATH}/{self.queue()}", watch=lambda event: notices.put(time.monotonic()))
        dead, killed = self.masters.pop(0), time.monotonic()
        dead.kill()
        if not MEASURES:
            meanwhile()
            delete_nodes(self.zookeeper, self.PATH, dead)
        notice = notices.get(timeout=PATIENCE)
        self.leader.wait_leads(20)
        led = time.monotonic()
        self.wait_agents()
        back = time.monotonic()
        self.masters.append(self.begin_again("master", dead))
        return notice - killed, led - notice, back - notice

    def next_agent(self) -> None:
        """Kills an agent, which comes back and finds its executors."""
        dead = self.agents.pop(0)
        dead.kill()
        eventually(lambda: not all(s["active"] for s in http.get_json(self.leader.address, "/slaves")["slaves"]), 20, "it is missed")
        self.agents.append(self.begin_again("agent", dead))
        self.wait_agents()
