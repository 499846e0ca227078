"""The guide's HAProxy follows a service, and keeps its servers while the master knows too little."""
# ruff: noqa: F811

import signal

import pytest

from harness.cluster import Cluster
from harness.long import long
from harness.own_cluster import OwnCluster
from harness.ports import free_port
from harness.waiting import eventually
from suites.tools.support.load_balancer import SERVER, Client, LoadBalancer, needs_haproxy
from suites.tools.support.run_site import site  # noqa: F401

pytestmark = [
    pytest.mark.needs("mesos", *Cluster.HELPERS),
    pytest.mark.ours_only("the tools are ours"),
    needs_haproxy,
]


def resources():
    ports = sorted(free_port(keep=True) for _ in range(6))
    return f"cpus:2;mem:1024;ports:[{','.join(f'{port}-{port}' for port in ports)}]"


def serve(site, options="", name="web"):
    words = f"--name {name} --replicas 2 --update --port --health-tcp --health-interval=1s"
    return site.run(f"{words} {options} --", *SERVER)


def test_the_servers_stay_while_the_master_is_down_or_waits_for_agents(site):
    site.start(agents=0, registry="replicated_log")
    nodes = [OwnCluster(site.daemons, master=site.master, resources=resources()) for _ in "ab"]
    process, sees = serve(site)
    sees("2/2 healthy")
    admin, sees = serve(site, name="web-admin")
    sees("2/2 healthy")

    def shown():
        return site.mesos.json("service show web")

    with LoadBalancer(site.mesos, "web", follows=False) as balancer:
        eventually(lambda: len(shown()["addresses"]) == 2)
        assert balancer.update() == 0
        servers = balancer.wait_for_servers(2)

        process.kill()
        for node in nodes:
            node.agent.signal(signal.SIGSTOP)
        site.master.kill()
        assert balancer.update() == 3

        # The new leader knows only web-admin, whose name has the prefix web.
        site.master.start()
        eventually(lambda: "web-admin" in site.mesos("service list"), 120, interval=0.5)
        assert shown()["name"] == "web-admin"
        assert balancer.update() != 0
        admin.kill()

        nodes[0].agent.signal(signal.SIGCONT)
        eventually(lambda: site.tasks("web"), 120, interval=0.5)
        assert (len(shown()["addresses"]), shown()["recovering_agents"]) == (1, 1)
        assert balancer.update() == 0
        assert balancer.configured() == servers

        nodes[1].agent.signal(signal.SIGCONT)
        eventually(lambda: shown()["recovering_agents"] == 0, 120, interval=0.5)
        client = Client(balancer.address)
        client.request()
        assert client.answered == 1

        # A replica that has ended is removed, unless it is the last.
        serve(site)[1]("2/2 healthy")
        site.mesos("agent deactivate --yes", *(node.agent_id for node in nodes))
        first, last = shown()["addresses"]
        for replica in first, last:
            site.mesos(f"task kill {replica['task_id']} --yes --wait")
            assert balancer.update() == 0
            assert balancer.configured() == {f"{last['ip']}:{last['ports'][0]}"}
        assert shown()["addresses"] == []


@long
def test_a_client_that_retries_once_loses_nothing_in_an_update_and_a_drain(site):
    site.start(agents=0)
    for _ in range(2):
        site.add_agent(resources=resources())
    process, _ = serve(site)

    with LoadBalancer(site.mesos, "web") as balancer:
        balancer.wait_for_servers(2)
        with balancer.client() as client:
            process.terminate()
            process.wait(60)
            serve(site, "--env VERSION=2")
            site.mesos("service show web --wait")
            site.drain("node1 --wait-healthy")

        assert client.answered > 100 and client.lost == [], client
        addresses = site.mesos.json("service show web")["addresses"]
        assert [one["hostname"] for one in addresses] == ["node2"] * 2
        current = {f"{one['ip']}:{one['ports'][0]}" for one in addresses}
        eventually(lambda: balancer.servers() == current)
