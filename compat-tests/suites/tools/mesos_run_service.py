"""`mesos run --replicas` has exactly the wanted processes after each kind of failure and update."""

import contextlib
import os
import re
import shlex
import signal
from pathlib import Path

import pytest

from harness import http
from harness.cli import Mesos
from harness.cluster import Cluster, start_master
from harness.failover import World
from harness.long import long
from harness.own_cluster import OwnCluster
from harness.takeover import RELEASED
from harness.waiting import eventually, never

pytestmark = pytest.mark.needs("mesos", *Cluster.HELPERS)
QUICK_PINGS = {"agent_ping_timeout": "2secs", "max_agent_ping_timeouts": 3}


class Service:
    """Each replica writes its PID to a file that is named after its task. It is healthy unless it started while `sick` exists."""

    def __init__(self, directory, address, leader, stack):
        self.directory = directory
        self.leader = leader
        self.stack = stack
        self.mesos = Mesos(directory, address)
        script = f"ln -s {directory}/sick sick; test -e sick || rm sick; echo $$ >{directory}/$MESOS_EXECUTOR_ID; exec sleep 900"
        self.task = ["--health-cmd", "test ! -e sick", "--health-interval=1s", "--health-start-period=10m", "--", "sh", "-c", script]

    def start(self, options=""):
        self.process, self.wait = self.stack.enter_context(self.mesos.running(f"run --name web --replicas 3 {options}", *self.task))
        return self.process

    def refusal(self, options=""):
        return self.mesos(f"run --name web --replicas 3 {options}", *self.task, status=1)

    def processes(self):
        alive = {}
        for file in self.directory.glob("web.*"):
            with contextlib.suppress(OSError, ValueError):
                pid = int(file.read_text())
                if Path(f"/proc/{pid}/cmdline").read_bytes():
                    alive[file.name] = pid
        return alive

    def tasks(self):
        return [task for framework in http.get_json(self.leader().address, "/frameworks")["frameworks"] for task in framework["tasks"]]

    def settle(self, count=3, without=()):
        """Waits for exactly `count` healthy tasks and processes. Returns each task's agent."""
        def placement():
            assert self.process.poll() is None, self.wait("")
            tasks = self.tasks()
            healthy = {task["id"]: task["slave_id"] for task in tasks if task["statuses"] and task["statuses"][-1].get("healthy")}
            return len(tasks) == len(healthy) == count and set(healthy) == set(self.processes()) - set(without) and healthy

        return eventually(placement, 120, f"exactly {count} replicas", interval=0.2)

    def kill_one(self):
        task, pid = self.processes().popitem()
        os.kill(pid, signal.SIGKILL)
        return self.settle(without=[task])


@pytest.fixture
def stack(daemons):
    with contextlib.ExitStack() as stack:
        yield stack


@pytest.fixture
def cluster_with(target, daemons, tmp_path, stack):
    def start(agents, **flags):
        master = daemons(start_master(target, allocation_interval="100ms", **flags))
        nodes = [OwnCluster(daemons, target, master=master) for _ in range(agents)]
        return Service(tmp_path, master.address, lambda: master, stack), nodes

    return start


def labels_of(listed):
    return {label["key"]: label["value"] for label in listed["labels"]}


def test_replicas_are_spread_replaced_taken_over_and_torn_down(cluster_with):
    service, _ = cluster_with(3)
    service.start()
    assert len(set(service.settle().values())) == 3
    declared = {"mesos.service": "web", "mesos.service.replicas": "3"}
    for task in service.tasks():
        assert task["name"] == "web" and labels_of(task).items() >= declared.items()
    before = service.kill_one()
    assert len(set(before.values())) == 3

    service.process.kill()
    assert "different task options: --env, --mem." in service.refusal("--mem 64 --env A=1")
    assert "--role '*'" in service.refusal("--role other")
    assert "exists with --user" in service.refusal("--update --user other")
    service.start()
    service.wait("3/3 healthy")
    assert service.settle() == before

    service.process.terminate()
    assert service.process.wait(60) == 0
    service.wait("keep running")
    assert set(service.processes()) == set(before)
    service.start("--replicas 2")
    assert set(service.settle(2)) < set(before)
    frameworks = http.get_json(service.leader().address, "/frameworks")["frameworks"]
    (framework,) = [one for one in frameworks if one["name"] == "web"]
    assert labels_of(framework)["mesos.service.replicas.web"] == "2"

    service.mesos("framework teardown web --yes")
    assert service.process.wait(60) == 0
    eventually(lambda: not service.processes())
    service.start("--mem 64")
    service.settle()


def test_only_one_of_several_simultaneous_starts_launches(cluster_with):
    service, _ = cluster_with(1)
    starts = [(service.start(), service.wait) for _ in range(3)]
    eventually(lambda: [process.poll() for process, _ in starts].count(1) == 2, 60)
    for process, wait in starts:
        wait("already running" if process.returncode else "3/3 healthy")
    assert len(list(service.directory.glob("web.*"))) == 3


@long
@pytest.mark.timed
def test_a_partition_and_a_lost_agent_end_with_three_replicas(cluster_with, tmp_path):
    service, nodes = cluster_with(3, **QUICK_PINGS)
    service.start()
    before = service.settle()
    (tmp_path / "sick").touch()
    nodes[0].agent.signal(signal.SIGSTOP)
    eventually(lambda: len(service.processes()) == 4, 60, "the unreachable replica is replaced")
    nodes[0].agent.signal(signal.SIGCONT)
    # The replacement never became healthy, so it is the only one that may be killed.
    assert service.settle() == before
    (tmp_path / "sick").unlink()

    nodes[1].agent.signal(signal.SIGSTOP)
    service.settle(without=[task for task, agent in before.items() if agent == nodes[1].agent_id])
    nodes[1].agent.signal(signal.SIGCONT)
    assert service.settle() == before

    nodes[2].agent.kill()
    nodes[2].agent.reap()
    lost = [task for task, agent in before.items() if agent == nodes[2].agent_id]
    assert len(set(service.settle(without=lost)) & set(before)) == 2


@long
@pytest.mark.parametrize("finds", ["zookeeper", "list"])
def test_a_failover_keeps_the_replicas_and_a_second_start_waits_for_their_agents(target, daemons, tmp_path, stack, finds):
    world = World(daemons, target, "replicated_log", migrates=False)
    address = world.url if finds == "zookeeper" else ",".join(master.address for master in world.masters)
    service = Service(tmp_path, address, lambda: world.leader, stack)
    service.start()
    before = service.settle()
    world.next_leader()
    service.wait("Connected to the leading master")
    assert service.settle() == before
    before = service.kill_one()

    def start_before_the_agents():
        service.start()
        service.wait("Waiting for 2 agents to reregister")
        world.agents[0].start(wait=False)
        eventually(service.tasks, 60, interval=0.2)
        never(lambda: "Taking over" in service.wait(""), 3)
        world.agents[1].start(wait=False)

    service.process.kill()
    for agent in world.agents:
        agent.kill()
    world.wait_agents = start_before_the_agents
    world.next_leader()
    service.wait("3/3 healthy")
    assert service.settle() == before
    assert len(list(tmp_path.glob("web.*"))) == 4


@long
def test_a_returning_process_leaves_the_service_to_its_successor(cluster_with):
    service, (node,) = cluster_with(1)
    earlier = service.start("--replicas 1")
    service.settle(1)
    earlier.send_signal(signal.SIGSTOP)
    node.master.kill()
    node.master.start()
    eventually(service.tasks, 120, interval=0.2)
    service.start()
    before = service.settle()
    earlier.send_signal(signal.SIGCONT)
    assert earlier.wait(60) == 0
    assert service.settle() == before


@long
def test_services_that_compete_for_offers_stay_spread(cluster_with, stack):
    service, _ = cluster_with(2)
    lines = [f"run --name shop-{letter} --replicas 2 -- sleep 900" for letter in "abcdefgh"]
    for _, wait in [stack.enter_context(service.mesos.running(line)) for line in lines]:
        wait("2/2 running")
    assert len({(task["name"], task["slave_id"]) for task in service.tasks()}) == 16


@long
def test_a_drain_moves_the_replicas(cluster_with):
    service, nodes = cluster_with(2)
    service.start()
    service.settle()
    service.mesos(f"agent drain {nodes[0].agent_id} --yes --wait-healthy=100s")
    assert set(service.settle().values()) == {nodes[1].agent_id}


@long
def test_an_unhealthy_replica_is_replaced_with_backoff(cluster_with):
    service, _ = cluster_with(1)
    options = "--name sick --replicas 1 --port --health-tcp --health-start-period 0 --health-retries 1"
    with service.mesos.running(f"run {options} -- sleep 600") as (_, wait):
        log = wait("Waiting 4s before the next launch")

    steps = re.findall(r"is starting|Waiting \d+s", log)
    assert steps[:6] == ["is starting", "Waiting 1s", "is starting", "Waiting 2s",
                         "is starting", "Waiting 4s"]
    assert "failed its health check" in log


@long
def test_the_command_of_a_unit_runs_without_a_login_environment(cluster_with, tmp_path):
    service, (node,) = cluster_with(1)
    node.agent.directory.chmod(0o755)
    (tmp_path / "zk").write_text(node.master.address + "\n")
    line = (f"run --master=file://{tmp_path}/zk --update --name files --replicas 3 --user nobody --port --health-http / "
            "-- sh -c 'exec python3 -m http.server --bind 127.0.0.1 $PORT'")
    service.mesos.environment = {"PATH": service.mesos.environment["PATH"]}
    for start in ("Starting", "Taking over"):
        with service.mesos.running(*shlex.split(line)) as (process, wait):
            assert start in wait("3/3 healthy")
            process.terminate()
            assert process.wait(60) == 0


def restart(service, options):
    service.process.kill()
    service.process.wait()
    service.start(options)


def wait_with_replicas(service, text, counts):
    """Waits for a line of the log, while the number of processes must be among `counts`."""
    seen = set()

    def is_logged():
        seen.add(len(service.processes()))
        return text in service.wait("")

    eventually(is_logged, 240, text, interval=0.2)
    assert seen <= counts, service.wait("")


def test_a_broken_image_keeps_the_old_replica_and_a_good_version_replaces_it(cluster_with):
    service, _ = cluster_with(1)
    service.start("--replicas 1")
    before = service.settle(1)

    for text in ("Update failed at", "Update failed earlier"):
        restart(service, "--replicas 1 --update --image broken:2")
        service.wait(text)
        assert service.settle(1) == before

    restart(service, "--replicas 1 --update --env VERSION=3")
    wait_with_replicas(service, "Update complete", {1, 2})
    service.settle(1, without=before)


@long
@pytest.mark.parametrize("limit", ["port", "quota"])
def test_without_room_a_broken_image_costs_one_replica_until_the_rollback(cluster_with, limit):
    service, _ = cluster_with(3)
    service.mesos("quota set web --limit mem:384")
    options = "--update " + ("--port 31500" if limit == "port" else "--role web")
    service.start(options)
    before = service.settle()

    restart(service, f"{options} --image broken:2")
    wait_with_replicas(service, "Update failed", {2, 3})
    restart(service, f"{options} --image broken:2")
    never(lambda: len(service.processes()) != 2, 20)

    restart(service, options)
    assert len(set(service.settle()) & set(before)) == 2

    restart(service, f"{options} --env VERSION=3")
    wait_with_replicas(service, "Update complete", {2, 3})
    assert len(set(service.settle(without=before).values())) == 3


@long
def test_an_update_and_its_failure_outlast_sigkill_and_failovers(target, daemons, tmp_path, stack):
    world = World(daemons, target, "replicated_log", migrates=False)
    service = Service(tmp_path, world.url, lambda: world.leader, stack)
    service.start()
    before = service.settle()

    for text in ("is starting", "Killing the old replica", "is starting"):
        restart(service, "--update --env VERSION=2")
        wait_with_replicas(service, text, {3, 4})
    world.next_leader()
    wait_with_replicas(service, "Update complete", {3, 4})
    after = service.settle(without=before)
    assert len(list(tmp_path.glob("web.*"))) == 6

    restart(service, "--update --image broken:3")
    service.wait("Update failed")
    service.process.kill()
    world.next_leader()
    restart(service, "--update --image broken:3")
    service.wait("Update failed earlier")
    assert service.settle() == after


@long
def test_the_last_release_and_this_one_take_over_each_others_services(cluster_with):
    if not RELEASED.exists():
        pytest.skip("COMPAT_RELEASED is not set: scripts/test --release sets it")
    service, _ = cluster_with(2)
    ours = service.mesos.environment
    released = ours | {"PATH": f"{RELEASED}:{ours['PATH']}"}

    service.mesos.environment = released
    service.start()
    before = service.settle()

    service.mesos.environment = ours
    for options in ("", "--update"):
        restart(service, options)
        assert "Updating" not in service.wait("3/3 healthy")
        assert service.settle() == before

    for text in ("Killing the old replica", "Update complete"):
        restart(service, "--update --env VERSION=2")
        wait_with_replicas(service, text, {3, 4})
    after = service.settle(without=before)

    service.mesos.environment = released
    restart(service, "--env VERSION=2")
    service.wait("3/3 healthy")
    assert service.settle() == after
    mixed = service.kill_one()

    service.mesos.environment = ours
    restart(service, "--update --env VERSION=2")
    assert "Updating" not in service.wait("3/3 healthy")
    assert service.settle() == mixed
