"""After an agent refuses a launch, the master still knows whether its executor exists."""

import contextlib
import struct

import pytest

from harness import cluster as clusters
from harness import http, messages
from harness.batch import Batch
from harness.sim_agent import ENDED
from harness.tasks import command_task
from harness.waiting import eventually
from harness.zookeeper import AGENTS, Proxy

pytestmark = [
    pytest.mark.needs("mesos-agent", "mesos-master", *clusters.Cluster.HELPERS),
    pytest.mark.ours_only("1.11.0 leaks the executor of a refused launch, and forgets that of a delayed one"),
]
PING_TIMEOUT = 120
MASTER_FLAGS = dict(agent_ping_timeout="1secs", max_agent_ping_timeouts=PING_TIMEOUT, allocation_interval="100ms")
AGENT_FLAGS = dict(resources=clusters.Cluster.RESOURCES, registration_backoff_factor="50ms")
#: An agent without cgroups isolators refuses these.
LIMITS = {"mem": {"value": 64.0}}


def launch(batch, name, **task):
    """All tasks share one executor. It takes 32 MB, and so does each task."""

    def operations(offer):
        executor = dict(type="DEFAULT", executor_id={"value": "shared"}, framework_id=offer["framework_id"])
        executor["resources"] = messages.resources(0.1, 32, 32, role="dev")
        container = {"type": "MESOS", "linux_info": {"share_cgroups": False}}
        group = {"tasks": [command_task(name, offer, "sleep 1000", container=container, **task)]}
        return [{"type": "LAUNCH_GROUP", "launch_group": {"executor": executor, "task_group": group}}]

    batch.accept(operations)


def outcome(batch, name):
    batch.wait([name], ["TASK_RUNNING", *ENDED])
    status = next(status for status in batch.statuses[name] if status["state"] != "TASK_STARTING")
    return status.get("reason", status["state"])


def used_memory(master):
    (agent,) = http.get_json(master.address, "/master/slaves")["slaves"]
    return agent["used_resources"]["mem"]


@pytest.mark.parametrize("master_kind", ["ours", "upstream"])
def test_refused_limits_release_only_a_new_executor(daemons, master_kind):
    master = daemons(clusters.start_master(master_kind, **MASTER_FLAGS))
    daemons(clusters.OurAgent(master.address, AGENT_FLAGS)).start()
    batch = Batch(master.address, "limits")
    launch(batch, "first", limits=LIMITS)
    assert outcome(batch, "first") == "REASON_GC_ERROR"
    eventually(lambda: used_memory(master) == 0, 20, "the executor's memory is free")

    launch(batch, "second")
    assert outcome(batch, "second") == "TASK_RUNNING"
    launch(batch, "third", limits=LIMITS)
    assert outcome(batch, "third") == "REASON_GC_ERROR"
    launch(batch, "fourth")
    assert outcome(batch, "fourth") == "TASK_RUNNING"
    assert used_memory(master) == 3 * 32


@contextlib.contextmanager
def launches_cross_a_reregistration(daemons, master, agent_kind, proxy):
    """Holds the master's messages until the agent has missed its pings and reregistered. Yields a framework."""
    agent = daemons(AGENTS[agent_kind](master.address, AGENT_FLAGS, environment={"LIBPROCESS_ADVERTISE_PORT": str(proxy.port)}))
    # Only the agent gets a short ping timeout, so the master keeps it registered.
    proxy.to, proxy.change = agent.port, lambda data: data.replace(struct.pack("<d", PING_TIMEOUT), struct.pack("<d", 3))
    agent.start(wait=False).wait_logged("Registered with master")
    batch = Batch(master.address, "crossing")
    proxy.cut()
    yield batch
    master.wait_logged("does not know 2 tasks")
    proxy.change, proxy.silent = bytes, False
    for name in ("first", "second"):
        agent.wait_logged(f"Got assigned task group containing tasks [ {name} ]")


@pytest.mark.parametrize("agent_kind", ["ours", "upstream"])
def test_a_refusal_does_not_release_an_executor_that_a_delayed_launch_starts(daemons, agent_kind):
    master = daemons(clusters.OurMaster(MASTER_FLAGS)).start()
    with contextlib.closing(Proxy(None)) as proxy:
        with launches_cross_a_reregistration(daemons, master, agent_kind, proxy) as batch:
            launch(batch, "first")
            launch(batch, "second", limits=LIMITS)
        assert outcome(batch, "second") == "REASON_GC_ERROR"
        assert outcome(batch, "first") == "TASK_RUNNING"
        launch(batch, "third")
        assert outcome(batch, "third") == "TASK_RUNNING"
        assert used_memory(master) == 3 * 32


@pytest.mark.parametrize("agent_kind", ["ours", "upstream"])
@pytest.mark.parametrize("second", [{}, {"limits": LIMITS}], ids=["valid", "invalid"])
def test_an_executor_is_released_if_no_delayed_launch_starts_it(daemons, agent_kind, second):
    master = daemons(clusters.OurMaster(MASTER_FLAGS)).start()
    with contextlib.closing(Proxy(None)) as proxy:
        with launches_cross_a_reregistration(daemons, master, agent_kind, proxy) as batch:
            launch(batch, "first", limits=LIMITS)
            launch(batch, "second", **second)
        batch.wait(["first", "second"], ["TASK_LOST", "TASK_DROPPED"])
        eventually(lambda: used_memory(master) == 0, 20, "the executor's memory is free")
