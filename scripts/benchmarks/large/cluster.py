"""The masters under load: one alone, or three with ZooKeeper and a replicated log."""
import contextlib
import os
import pathlib
import re
import threading
from collections.abc import Iterator

from harness import http, zookeeper
from harness.cluster import Daemon
from harness.waiting import eventually

from .. import sides
from ..working_day import security
from ..working_day.workload import Json
from .generator import PATIENCE

LOSSES = ("slave_unreachable_scheduled", "slave_removals", "tasks_lost", "tasks_dropped", "tasks_gone", "tasks_unreachable", "tasks_error",
          "tasks_failed")


def peak_megabytes(master: Daemon) -> float:
    return int(re.findall(r"VmHWM:\s*(\d+)", pathlib.Path(f"/proc/{master.process.pid}/status").read_text())[0]) / 1024


def descriptors(master: Daemon) -> int:
    return len(os.listdir(f"/proc/{master.process.pid}/fd"))


def metrics(master: Daemon) -> Json:
    """Masters without authentication ignore the credentials."""
    name, _, value = security.authorization(security.VIEWER).strip().partition(": ")
    response = http.request(master.address, "GET", "/metrics/snapshot", [(name, value)], timeout=PATIENCE)
    assert response.status == 200, f"{master.name} did not return its metrics: {response}"
    return response.json()


def verify(master: Daemon, **expected: int) -> Json:
    """Waits until the leader's metrics have these values, and fails if they show a loss. Returns them."""
    wanted, seen = expected | {"elected": 1} | dict.fromkeys(LOSSES, 0), {}

    def agree() -> bool:
        seen.update(metrics(master))
        return all(seen[f"master/{name}"] == value for name, value in wanted.items())

    try:
        eventually(agree, 60, "the metrics agree", interval=0.5)
    except AssertionError as failure:
        found = {name: (seen.get(f"master/{name}"), value) for name, value in wanted.items() if seen.get(f"master/{name}") != value}
        raise AssertionError(f"{master.name} has other metrics than expected (found, expected): {found}") from failure
    return seen


def wait_until_recovered(master: Daemon) -> None:
    master.until(lambda: "registrar/state_store_ms" in metrics(master), PATIENCE, "has recovered its registry")


def wait_until_drained(master: Daemon) -> None:
    """What agents send after their registration can be queued behind all other registrations."""
    master.until(lambda: metrics(master)["master/event_queue_messages"] == 0, PATIENCE, "has handled all messages")


@contextlib.contextmanager
def single_master(target: str, **flags: str) -> Iterator[Daemon]:
    master = sides.master_class(target)(flags={"registry": "in_memory"} | flags).start()
    try:
        yield master
    finally:
        master.kill()
        master.remove()


class Quorum:
    """Three masters. The oldest one that is alive leads."""

    def __init__(self, server: zookeeper.ZooKeeper, masters: list[Daemon]) -> None:
        self.server, self.masters = server, masters

    @property
    def leader(self) -> Daemon:
        return self.masters[0]

    def kill_leader(self) -> Daemon:
        """Returns the successor as soon as ZooKeeper has elected it, which is when agents learn of it too."""
        with zookeeper.closing(self.server.client()) as client:
            expired = threading.Event()
            client.exists(f"/mesos/{zookeeper.nodes(client)[0][0]}", watch=lambda _: expired.set())
            self.masters.pop(0).kill()
            assert expired.wait(PATIENCE), "the leader's ZooKeeper session did not expire"
            return self.leader


@contextlib.contextmanager
def quorum(target: str, secured: security.Security | None = None,
           **flags: str) -> Iterator[Quorum]:
    assert not zookeeper.missing(), zookeeper.missing()
    with contextlib.ExitStack() as cleanup:
        server = zookeeper.ZooKeeper()
        masters: list[Daemon] = []
        kind = sides.master_class(target, zookeeper.MASTERS)
        cleanup.callback(server.remove)
        client = cleanup.enter_context(zookeeper.closing(server.start().client()))
        for count in (1, 2, 3):
            master = kind(server.url(), dict(registry="replicated_log", quorum=2, zk_session_timeout="10secs") | flags)
            cleanup.callback(master.remove)
            cleanup.callback(master.kill)
            if secured:
                secured.start(master)
            else:
                master.start()
            masters.append(master)
            zookeeper.wait_nodes(client, count, seconds=60)
        wait_until_recovered(masters[0])
        yield Quorum(server, masters)
