"""A cluster whose agent is replaced by one of another build while tasks run."""

import base64
import os
import pathlib
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from . import cluster as clusters, http, messages
from .batch import Json
from .cgroups import matching, remove_cgroup, why_not
from .long import long
from .own_cluster import OwnCluster
from .preflight import preflight
from .tasks import command_task
from .v1_scheduler import V1Scheduler, capabilities
from .waiting import eventually
from .zookeeper import AGENTS, FollowingAgent

ROOT = f"takeover-{os.getpid()}"
POSIX = dict(launcher="posix", isolation="posix/cpu,posix/mem,disk/du,volume/sandbox_path")
#: Each goes there and back. In the long form the other one begins, too.
ORDERS = [pytest.param("upstream", "ours"), pytest.param("ours", "upstream", marks=long)]
#: The builds that ours takes over from.
EARLIER = [pytest.param("upstream")]
AWARE = capabilities("MULTI_ROLE", "PARTITION_AWARE", "RESERVATION_REFINEMENT", "TASK_KILLING_STATE")
RELEASED = pathlib.Path(os.environ.get("COMPAT_RELEASED", "/nowhere"))
if RELEASED.exists():
    ORDERS.append(pytest.param("released", "ours", marks=long))
    EARLIER.append(pytest.param("released", marks=long))


class InstalledAgent(FollowingAgent):
    kind, program, launcher_dir = "upstream", clusters.InstalledAgent.program, clusters.InstalledAgent.launcher_dir


class ReleasedAgent(FollowingAgent):
    program, launcher_dir = RELEASED / "mesos-agent", RELEASED


BUILDS = dict(AGENTS, released=ReleasedAgent)
if clusters.HAS_THEIR_DAEMONS:
    BUILDS["upstream"] = InstalledAgent


def content(path: pathlib.Path) -> bytes:
    try:
        return path.read_bytes()
    except OSError:
        return b""


class Node(OwnCluster):
    """The place of an agent: flags, port and directories stay, programs come and go. Its tasks are those of one framework."""

    def __init__(self, daemons: Any, first: str, **flags: Any) -> None:
        self.daemons = daemons
        master_flags = dict(agent_ping_timeout="1secs", max_agent_ping_timeouts="60", allocation_interval="200ms")
        self.flags: Json = dict(dict(resources=clusters.Cluster.RESOURCES, registration_backoff_factor="50ms"), **flags)
        super().__init__(daemons, "ours", master_flags, agent_class=BUILDS[first], **self.flags)
        self.id = self.agent_id
        self.used: list[Json] = []
        self.scheduler = V1Scheduler(self.master.address, name="takeover", roles=["dev"], principal="p", capabilities=AWARE, checkpoint=True,
                                     failover_timeout=1000.0).subscribe()

    def registered(self) -> str:
        return clusters.agent_active(self.master.address)["id"]

    def replace(self, kind: str, end: Any = lambda agent: agent.kill(), wait: bool = True, **flags: Any) -> None:
        """The agent ends, and one of `kind` takes its place."""
        end(self.agent)
        eventually(lambda: not clusters.agent_active(self.master.address), 20, "the master noticed")
        self.flags.update(flags)
        place = dict(port=self.agent.port, directory=self.agent.directory)
        self.agent = self.daemons(BUILDS[kind](self.master.address, self.flags, **place)).start(wait)

    def foreseen(self, status: int = 0, **flags: Any) -> dict[str, list[str]]:
        """What mesos-preflight says of our agent in this place."""
        place = dict(port=self.agent.port, directory=self.agent.directory)
        return preflight("agent", *FollowingAgent(self.master.address, dict(self.flags, **flags), **place).arguments(), status=status)

    def offer(self) -> Json:
        """One that stands, and was not given before."""
        def standing() -> Any:
            events = self.scheduler.events
            gone = self.used + [e["rescind"]["offer_id"] for e in events if e["type"] == "RESCIND"]
            return [o for e in events if e["type"] == "OFFERS" for o in e["offers"]["offers"] if o["id"] not in gone]
        offer = eventually(standing, 20, "there is an offer")[-1]
        self.used.append(offer["id"])
        return offer

    def run(self, command: str | Json) -> Json:
        """A task `t`; its status when it runs."""
        offer = self.offer()
        self.scheduler.launch([offer], [command_task("t", offer, command)], filters={"refuse_seconds": 0.0})
        return self.scheduler.update_to("t", "TASK_RUNNING")

    def call(self, type: str, **fields: Any) -> Json:
        answer = http.post_json(self.agent_address, "/api/v1", dict({"type": type}, **({type.lower(): fields} if fields else {})))
        assert answer.status == 200, f"{type}: {answer}"
        return answer.json()[type.lower()] if answer.body else {}

    def containers(self) -> Json:
        """What the agent says of each executor, but for what changes by itself."""
        def essence(container: Json) -> Any:
            statistics = container["statistics"]
            assert statistics["timestamp"] and statistics["mem_rss_bytes"] and "cpus_user_time_secs" in statistics, statistics
            return container["container_id"], container["status"]["executor_pid"], {k: v for k, v in statistics.items() if "limit" in k}
        return {c["executor_id"]: essence(c) for c in http.get_json(self.agent_address, "/containers")}

    def processes(self) -> dict[int, bytes]:
        """Of all containers: their command lines."""
        sandboxes = b"=%s/" % bytes(self.agent.work_dir / "slaves")
        return {int(p.parent.name): content(p.with_name("cmdline")) for p in pathlib.Path("/proc").glob("[0-9]*/environ") if sandboxes in content(p)}

    def wait_nothing_left(self) -> None:
        eventually(lambda: not list(matching(f"{ROOT}/*/")), 20, "no control group is left")
        eventually(lambda: not self.processes(), 20, "no process is left")

    def tear_down(self) -> None:
        self.scheduler.call("TEARDOWN")
        # An agent of 1.11.0 may never answer /containers if it destroys a container meanwhile.
        eventually(lambda: not self.agent.state()["frameworks"], 30, "all executors have ended")
        assert not http.get_json(self.agent_address, "/containers")
        self.wait_nothing_left()

    def wait_acknowledged(self, status: Json) -> None:
        """Until the agent has checkpointed the acknowledgement."""
        record = messages.encode(messages.internal("StatusUpdateRecord", type="ACK", uuid=base64.b64decode(status["uuid"])))
        files = f"meta/slaves/latest/frameworks/*/executors/*/runs/latest/tasks/{status['task_id']['value']}/task.updates"
        eventually(lambda: any(record in content(file) for file in self.agent.work_dir.glob(files)), 20, "the acknowledgement is stored")

    def wait_info_stored(self, text: str) -> None:
        """Until the agent's checkpointed description contains this text. Reregistration does not wait for that write."""
        file = self.agent.work_dir / "meta/slaves/latest/slave.info"
        eventually(lambda: text.encode() in content(file), 20, f"slave.info contains {text!r}")

    def wait_noted(self) -> None:
        """Until the agent has written down that an executor ended."""
        eventually(lambda: list(self.agent.work_dir.glob("meta/**/executor.sentinel")), 20, "the executor's end is noted")


@pytest.fixture
def node(daemons: Any) -> Iterator[Callable[..., Node]]:
    """node(build, flag=value, ...)"""
    made = []

    def make(first: str, **flags: Any) -> Node:
        if flags["launcher"] == "linux" and why_not():
            pytest.skip(why_not())
        made.append(Node(daemons, first, **flags))
        return made[-1]
    yield make
    for one in made:
        one.scheduler.close()
        one.agent.kill()
        one.agent.reap()
        # An agent leaves the root of its cgroups.
        for group in sorted(matching(f"{ROOT}/**/"), reverse=True):
            remove_cgroup(group)
