"""A replica on a silent agent gets no clients, and justifies no kill of another replica."""

import signal

import pytest

from harness import http
from harness.cluster import Cluster
from harness.long import long
from harness.ports import free_port
from harness.waiting import eventually
from suites.tools.support.run_site import site  # noqa: F401

# ruff: noqa: F811
pytestmark = [
    pytest.mark.needs("mesos", *Cluster.HELPERS),
    pytest.mark.ours_only("Apache's master does not list its silent agents"),
]
#: A ping is missed soon, but no agent becomes unreachable.
PINGS = {"agent_ping_timeout": "2secs", "max_agent_ping_timeouts": 500}


def silent(site):
    listed = http.get_json(site.master.address, "/silent-agents")
    return {site.hostnames[one["id"]]: one["connected"] for one in listed}


def test_the_replica_of_a_deactivated_agent_has_an_address_only_while_that_agent_is_connected(site):
    def shown():
        service = site.mesos.json("service show web")
        return service["healthy"], len(service["addresses"])

    site.start()
    site.serve("web", 1)
    site.settle("web", 1)
    site.mesos("agent deactivate node1")
    assert shown() == (1, 1)

    agent = site.nodes["node1"].agent
    agent.kill()
    eventually(lambda: silent(site) == {"node1": False}, 60)
    assert shown() == (0, 0)
    assert "TASK_RUNNING  unknown" in site.mesos("service show web")
    assert site.mesos.json("service list")[0]["healthy"] == 0

    agent.start(wait=False)
    eventually(lambda: shown() == (1, 1), 120, interval=0.5)


@long
@pytest.mark.open_cluster("the command must not reach the agents")
def test_a_drain_that_cannot_ask_the_drained_agent_relies_on_no_agent_that_misses_pings(site):
    site.start(agents=2, **PINGS)
    site.serve("web", 2)
    before = site.settle("web", 2)
    site.add_agent()

    # A drain asks no other agent if the selected one does not respond, as on a workstation.
    frozen = [site.nodes[host].agent for host in ("node1", "node2")]
    try:
        for agent in frozen:
            agent.signal(signal.SIGSTOP)
        eventually(lambda: silent(site) == {"node1": True, "node2": True}, 60)
        output = site.drain("node1 --wait-healthy=15s --min-healthy=0s", status=6)
    finally:
        for agent in frozen:
            agent.signal(signal.SIGCONT)
    assert "is out of contact" in output and "Moving" not in output

    eventually(lambda: silent(site) == {}, 60)
    assert site.healthy("web") == before
    site.drain("node1 --wait-healthy --min-healthy=0s")


@long
def test_an_update_kills_no_old_replica_for_a_new_one_on_a_dead_deactivated_agent(site):
    site.start(agents=0)
    for _ in range(2):
        port = free_port(keep=True)
        site.add_agent(resources=f"cpus:1;mem:512;ports:[{port}-{port}]")
    scheduler, _ = site.serve("web", 2, "--port")
    old = site.settle("web", 2)
    scheduler.terminate()
    scheduler.wait(60)

    port = free_port(keep=True)
    site.add_agent(resources=f"cpus:1;mem:512;ports:[{port}-{port}]")
    update = "--port --update --env BUILD=2"
    scheduler, _ = site.serve("web", 2, update)
    eventually(lambda: "node3" in site.healthy("web").values(), 180, interval=0.1)
    scheduler.kill()
    scheduler.wait(60)

    site.mesos("agent deactivate node3")
    site.nodes["node3"].agent.kill()
    eventually(lambda: silent(site) == {"node3": False}, 60)
    _, sees = site.serve("web", 2, update)
    assert "Killing" not in sees("The update waits until the agent")
    assert old.keys() <= site.healthy("web").keys()
