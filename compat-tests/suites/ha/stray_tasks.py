"""No task keeps running unseen after a connection reset, a master failover or the reuse of a task ID."""

import contextlib
import fcntl
import socket

import pytest

from harness import cluster as clusters
from harness import http, messages
from harness.long import long
from harness.tasks import command_task
from harness.v1_scheduler import V1Scheduler
from harness.waiting import eventually
from harness.zookeeper import AGENTS, Proxy

pytestmark = pytest.mark.needs("mesos-agent", "mesos-master", *clusters.Cluster.HELPERS)
MASTER_FLAGS = dict(agent_ping_timeout="1secs", max_agent_ping_timeouts="120", allocation_interval="100ms")
AGENT_FLAGS = dict(resources=clusters.Cluster.RESOURCES, registration_backoff_factor="50ms")
SECONDS = 60


class Framework(V1Scheduler):
    def __init__(self, master, **info):
        super().__init__(master.address, failover_timeout=1000.0, **info)
        self.used = []
        self.subscribe()

    def offer(self):
        def standing():
            gone = self.used + [e["rescind"]["offer_id"] for e in self.of_type("RESCIND")]
            return [o for e in self.of_type("OFFERS") for o in e["offers"]["offers"] if o["id"] not in gone]

        offer = eventually(standing, SECONDS, "there is an offer")[0]
        self.used.append(offer["id"])
        return offer

    def run(self, name, lock):
        """Starts a task that holds the lock for as long as it lives."""
        lock.touch()
        offer, since = self.offer(), self.mark()
        self.launch([offer], [command_task(name, offer, f"exec flock {lock} sleep 1000")], filters={"refuse_seconds": 0})
        self.update_to(name, "TASK_RUNNING", since, SECONDS)
        eventually(lambda: is_locked(lock), SECONDS, f"{name} runs")

    def run_in_group(self, name, command, state):
        """Starts a task on the one default executor, and waits for the state."""
        offer, since = self.offer(), self.mark()
        executor = dict(type="DEFAULT", executor_id={"value": "e"}, framework_id={"value": self.framework_id})
        executor["resources"] = messages.resources(0.1, 32, 32)
        group = dict(executor=executor, task_group={"tasks": [command_task(name, offer, command)]})
        self.accept([offer], [{"type": "LAUNCH_GROUP", "launch_group": group}], filters={"refuse_seconds": 0})
        self.update_to(name, state, since, SECONDS)

    def states(self, name, since):
        statuses = (e["update"]["status"] for e in self.of_type("UPDATE", since))
        return [status["state"] for status in statuses if status["task_id"]["value"] == name]

    def reconciled(self, name):
        since = self.mark()
        self.call("RECONCILE", reconcile={"tasks": [{"task_id": {"value": name}}]})
        return self.update(name, since=since, seconds=SECONDS)["state"]


def is_locked(path):
    with open(path) as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
    return False


def agent_entry(master, port):
    """The master's view of the active agent that announces this port."""
    agents = http.get_json(master.address, "/master/slaves")["slaves"]
    return next((a for a in agents if a["active"] and a["pid"].endswith(f":{port}")), None)


def tasks_of(agent, kind):
    return [t["id"] for f in agent.state()["frameworks"] for e in f["executors"] for t in e[kind]]


def restart(daemons, kind, agent, master, **flags):
    agent.kill()
    eventually(lambda: not agent_entry(master, agent.port), SECONDS, "the master has noticed")
    place = dict(port=agent.port, directory=agent.directory)
    return daemons(AGENTS[kind](master.address, AGENT_FLAGS | flags, **place)).start()


def refuse_probes(data):
    """Our master's attempts to resume its link fail too."""
    if b"/slave(1)/__probe__" in data:
        raise ConnectionResetError
    return data


@pytest.fixture
def proxy():
    proxy = Proxy(None)
    yield proxy
    proxy.close()


@pytest.mark.ours_only("1.11.0 leaves the task running")
@pytest.mark.parametrize(("master_kind", "agent_kind"), [("ours", "ours"), ("ours", "upstream"), ("upstream", "ours")])
def test_a_task_that_was_reported_lost_after_a_connection_reset_ends(daemons, proxy, tmp_path, master_kind, agent_kind):
    master = daemons(clusters.start_master(master_kind, **MASTER_FLAGS))
    agent = daemons(AGENTS[agent_kind](master.address, AGENT_FLAGS, environment={"LIBPROCESS_ADVERTISE_PORT": str(proxy.port)}))
    proxy.to = agent.port
    agent.start(wait=False).until(lambda: agent_entry(master, proxy.port), SECONDS, "registered")
    eventually(lambda: agent.state()["id"], SECONDS, "the agent knows its ID")
    from_master = list(proxy.open)
    checkpointing = Framework(master, checkpoint=True)
    checkpointing.run("kept", tmp_path / "kept")
    checkpointing.call("SUPPRESS")
    checkpointing.reconciled("kept")  # The answer follows the last offer.
    checkpointing.decline([o for e in checkpointing.of_type("OFFERS") for o in e["offers"]["offers"]], refuse_seconds=0)
    framework = Framework(master, checkpoint=False)
    framework.run("t", tmp_path / "lost")

    since = framework.mark()
    proxy.change = refuse_probes
    for connection in from_master[::2]:
        with contextlib.suppress(OSError):
            connection.shutdown(socket.SHUT_RDWR)
    assert framework.update("t", "TASK_LOST", since, SECONDS)["reason"] == "REASON_AGENT_DISCONNECTED"
    eventually(lambda: not is_locked(tmp_path / "lost"), SECONDS, "the lost task has ended")
    eventually(lambda: (agent_entry(master, proxy.port) or {})["used_resources"]["cpus"] == 0.1, SECONDS, "its CPU is free")
    assert "TASK_KILLED" not in framework.states("t", since)

    framework.run("next", tmp_path / "next")
    assert is_locked(tmp_path / "kept")
    assert checkpointing.reconciled("kept") == "TASK_RUNNING"


@pytest.mark.ours_only("a master of 1.11.0 aborts")
@pytest.mark.parametrize("agent_kind", ["ours", "upstream"])
def test_the_old_copy_of_a_relaunched_task_is_killed_and_the_new_one_stays_running(daemons, tmp_path, agent_kind):
    master = daemons(clusters.OurMaster(MASTER_FLAGS)).start()
    away = daemons(AGENTS[agent_kind](master.address, AGENT_FLAGS)).start()
    first = Framework(master, checkpoint=True)
    first.run("t", tmp_path / "old")
    away.kill()
    master.kill()
    master.start()
    daemons(clusters.OurAgent(master.address, AGENT_FLAGS)).start()
    framework = Framework(master, checkpoint=True, id={"value": first.framework_id})
    framework.run("t", tmp_path / "new")
    assert is_locked(tmp_path / "old")

    since = framework.mark()
    back = restart(daemons, agent_kind, away, master)
    eventually(lambda: not is_locked(tmp_path / "old"), SECONDS, "the old copy has ended")
    eventually(lambda: not back.state()["frameworks"], SECONDS, "its updates are acknowledged")
    eventually(lambda: agent_entry(master, back.port)["used_resources"]["cpus"] == 0, SECONDS, "its CPU is free")
    assert framework.reconciled("t") == "TASK_RUNNING"
    assert set(framework.states("t", since)) == {"TASK_RUNNING"}
    assert is_locked(tmp_path / "new")


@long
@pytest.mark.ours_only("an agent of 1.11.0 reports the task as running")
@pytest.mark.parametrize("master_kind", ["ours", "upstream"])
def test_a_failover_during_a_teardown_leaves_no_task_and_a_working_master(daemons, tmp_path, master_kind):
    """A master of 1.11.0 aborts if a reregistration lacks a task of a framework that has not subscribed to it."""
    master = daemons(clusters.start_master(master_kind, **MASTER_FLAGS | dict(max_agent_ping_timeouts="10")))
    agent = daemons(clusters.OurAgent(master.address, AGENT_FLAGS | dict(executor_shutdown_grace_period="10mins"))).start()
    framework, hold = Framework(master, checkpoint=True), tmp_path / "hold"
    offer = framework.offer()
    framework.launch([offer], [command_task("t", offer, f"trap '' TERM; touch {hold}; while [ -e {hold} ]; do sleep 0.1; done")])
    eventually(hold.exists, SECONDS, "the task ignores SIGTERM")
    framework.call("TEARDOWN")
    eventually(lambda: http.get_json(agent.address, "/metrics/snapshot")["slave/executors_terminating"], SECONDS, "it shuts down")
    master.kill()
    master.start()
    eventually(lambda: agent_entry(master, agent.port), SECONDS, "the agent has reregistered")
    used = agent_entry(master, agent.port)["used_resources"]["cpus"]

    hold.unlink()
    eventually(lambda: not agent.state()["frameworks"], SECONDS, "the task has ended")
    eventually(lambda: agent_entry(master, agent.port)["used_resources"]["cpus"] == 0, SECONDS, "its CPU is free")
    Framework(master).run("next", tmp_path / "next")
    assert used == 0


@pytest.mark.ours_only("a 1.11.0 agent aborts")
@pytest.mark.parametrize("master_kind", ["ours", "upstream"])
def test_a_dropped_operation_rescinds_wrong_offers_and_ends_no_task(daemons, proxy, tmp_path, master_kind):
    master = daemons(clusters.start_master(master_kind, **MASTER_FLAGS))
    agent = daemons(AGENTS["ours"](master.address, AGENT_FLAGS, environment={"LIBPROCESS_ADVERTISE_PORT": str(proxy.port)}))
    # As after a partition, the agent applies another reservation than the master lists.
    labels = [b"stale"]
    proxy.to, proxy.change = agent.port, lambda data: data.replace(b"fresh", labels.pop(), 1) if labels and b"fresh" in data else data
    agent.start(wait=False).until(lambda: agent_entry(master, proxy.port), SECONDS, "registered")
    framework = Framework(master, checkpoint=True)
    framework.run("kept", tmp_path / "kept")

    reservation = dict(type="DYNAMIC", role="r", labels={"labels": [{"key": "fresh"}]})
    call = dict(agent_id={"value": agent.state()["id"]}, resources=[messages.scalar("cpus", 1.0, reservations=[reservation])])
    for kind in ("RESERVE_RESOURCES", "UNRESERVE_RESOURCES"):
        assert http.post_json(master.address, "/api/v1", {"type": kind, kind.lower(): call}).status == 202
    framework.call("REVIVE")

    def corrected():
        entry = agent_entry(master, proxy.port)
        return entry and "stale" in str(entry["reserved_resources_full"]) and entry

    entry = eventually(corrected, SECONDS, "the master lists the agent's reservation")
    assert entry["offered_resources"]["cpus"] <= entry["unreserved_resources"]["cpus"]
    assert ("Disconnecting agent" in master.log()) == (master_kind == "upstream")
    assert is_locked(tmp_path / "kept")
    assert framework.reconciled("kept") == "TASK_RUNNING"


def checkpoints(agent):
    return {path.name for path in agent.work_dir.glob("meta/slaves/latest/frameworks/*/executors/e/runs/latest/tasks/*")}


def with_a_finished_task(daemons, kind):
    master = daemons(clusters.OurMaster(MASTER_FLAGS)).start()
    agent = daemons(AGENTS[kind](master.address, AGENT_FLAGS)).start()
    framework = Framework(master, checkpoint=True)
    framework.run_in_group("long", "sleep 1000", "TASK_RUNNING")
    framework.run_in_group("t", "true", "TASK_FINISHED")
    return master, agent, framework


#: The default executor must have time to subscribe again on a busy machine.
#: 1.11.0 was seen not to collect a directory that was already overdue at recovery.
RECOVERY = dict(gc_delay="6secs", executor_reregistration_timeout="6secs")


def test_the_checkpoint_of_a_finished_task_is_collected_after_a_restart(daemons, target):
    master, agent, framework = with_a_finished_task(daemons, target)
    # The agent gets this launch after the acknowledgement, and checkpoints the two in order.
    framework.run_in_group("later", "sleep 1000", "TASK_RUNNING")
    assert checkpoints(agent) == {"long", "t", "later"}
    agent = restart(daemons, target, agent, master, **RECOVERY)
    eventually(lambda: checkpoints(agent) == {"long", "later"}, SECONDS, "only the finished task's checkpoint is gone")


@pytest.mark.ours_only("1.11.0 reports the second task as dropped")
def test_a_task_with_the_id_of_a_finished_one_survives_a_restart(daemons):
    master, agent, framework = with_a_finished_task(daemons, "ours")
    framework.run_in_group("t", "sleep 1000", "TASK_RUNNING")
    since = framework.mark()
    agent = restart(daemons, "ours", agent, master, **RECOVERY)
    assert sorted(tasks_of(agent, "tasks")) == ["long", "t"]
    assert checkpoints(agent) == {"long", "t"}
    framework.kill("t")
    framework.update_to("t", "TASK_KILLED", since, SECONDS)
    assert set(framework.states("t", since)) <= {"TASK_RUNNING", "TASK_KILLED"}
