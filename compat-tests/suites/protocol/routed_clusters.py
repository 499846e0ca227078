"""Real masters, agents and schedulers that send from other addresses than they advertise: second addresses, NAT and `--advertise_ip`."""

import subprocess

import pytest

from harness import http
from harness.long import long
from harness.messages import encode, internal, resources
from harness.waiting import never
from harness.zookeeper import AGENTS, MASTERS
from suites.protocol.support.routed_cluster import DEADLINE, PACKAGE, RoutedCluster
from suites.protocol.support.topology import BRIDGE, KINDS, PREFIX, network  # noqa: F401


@pytest.fixture
def start(network, daemons):  # noqa: F811
    return lambda *arguments, **machines: RoutedCluster(network, daemons, *arguments, **machines)


def roll(cluster, build):
    """Replaces the followers, the leader, and then the agents."""
    leader = cluster.leader()
    for master in sorted(cluster.masters, key=lambda one: one is leader):
        cluster.restart_masters(build, [master])
        cluster.check()
    cluster.restart_agents(build)
    cluster.check()


def restart_everything(cluster, build):
    cluster.restart_masters(build, list(cluster.masters))
    cluster.restart_agents(build)
    cluster.restart_drivers()
    cluster.check()


def test_a_cluster_survives_a_rolling_migration_and_a_restart_of_every_daemon(start, target):
    cluster = start("upstream", masters=KINDS[:3], agents=KINDS[:2], drivers=["nat"])
    roll(cluster, target)
    restart_everything(cluster, target)
    cluster.kill_services()


@long
@pytest.mark.parametrize("kind", KINDS)
def test_a_cluster_survives_agents_first_migration_restarts_and_rollback(start, target, kind):
    cluster = start("upstream", masters=[kind] * 3, agents=[kind, "plain"], drivers=[kind, "plain"])
    cluster.restart_agents(target)
    roll(cluster, target)
    roll(cluster, target)
    restart_everything(cluster, target)
    roll(cluster, "upstream")
    cluster.kill_services()


@long
@pytest.mark.parametrize("kind", KINDS)
def test_a_new_cluster_starts(start, target, kind):
    start(target, masters=[kind] * 3, agents=[kind], drivers=[kind]).check()


def test_peers_come_back_with_another_source_address(start, target):
    cluster = start(target, masters=["plain"], agents=["plain"], drivers=["plain"])
    for peer in cluster.masters + cluster.agents + cluster.drivers:
        peer.machine.send_from(peer.machine.source)
    cluster.restart_drivers()
    assert "--disabled_guards" not in cluster.masters[0].log()
    cluster.restart_agents(target)
    cluster.check()
    if target == "ours":
        assert f"Verified that {cluster.agents[0].address}" in cluster.masters[0].log()
    cluster.restart_masters(target, list(cluster.masters))
    cluster.check()


def forge_launch(agent, master, agent_id):
    task = {
        "name": "t",
        "task_id": {"value": "t"},
        "slave_id": {"value": agent_id},
        "command": {"value": "true"},
        "resources": resources(0.1, 32, role="*"),
    }
    message = internal("RunTaskMessage", framework={"user": "root", "name": "f", "id": {"value": "forged"}}, task=task, launch_executor=True)
    path = "/slave(1)/mesos.internal.RunTaskMessage"
    return http.request(agent.address, "POST", path, {"Libprocess-From": f"master@{master.address}"}, encode(message)).status


@pytest.mark.ours_only("Apache Mesos has no guards")
@pytest.mark.parametrize("build", ["upstream", "ours"])
def test_agents_obey_a_master_behind_nat_and_no_forged_launch(network, daemons, build):  # noqa: F811
    master = daemons(network.machine("nat").place(MASTERS[build](network.url, {"zk_session_timeout": "30secs"})))
    flags = {"registration_backoff_factor": "50ms"}
    agents = [
        daemons(network.machine("plain").place(AGENTS["ours"](master.address, flags, environment=one))).start(wait=False) for one in (PACKAGE, {})
    ]
    agents[0].until(lambda: "New master detected" in agents[0].log(), DEADLINE, "waits for its master")
    assert forge_launch(agents[0], master, "none") == 400
    master.start()
    for agent in agents:
        agent.until(
            lambda agent=agent: "Registered with master" in agent.log() and "Verified that" in agent.log(), DEADLINE, "has verified its master"
        )
        assert forge_launch(agent, master, agent.state()["id"]) == 400
    never(lambda: any("framework forged" in agent.log() for agent in agents), 2)


@pytest.mark.ours_only("Apache Mesos looks names up once for each session")
@pytest.mark.parametrize("old_address", ["REJECT --reject-with tcp-reset", pytest.param("DROP", marks=long)], ids=["refuses", "is-silent"])
def test_sessions_and_watches_follow_zookeeper_to_a_new_address(network, daemons, tmp_path, old_address):  # noqa: F811
    old, new, hosts = f"{PREFIX}.2", f"{PREFIX}.3", tmp_path / "hosts"
    for address in old, new:
        subprocess.run(["ip", "address", "add", f"{address}/24", "dev", BRIDGE], check=True)
    hosts.write_text(f"{old} zk.test\n")
    machine, url = network.machine("plain"), f"zk://zk.test:{network.zookeeper.port}/mesos"
    machine.enter = [*machine.enter, "unshare", "--mount", "sh", "-ec", f'mount --bind {hosts} /etc/hosts; exec "$@"', "-"]
    first, second = (daemons(machine.place(MASTERS["ours"](url, {"zk_session_timeout": "10secs"}))) for _ in range(2))
    first.start().wait_leads(DEADLINE)
    second.start().until(lambda: "has entered the contest" in second.log(), DEADLINE, "is a candidate")
    machine.edge.run(f"iptables -w -A OUTPUT -p tcp -d {old} -j {old_address}")
    first.until(lambda: "Lost connection to ZooKeeper" in first.log(), DEADLINE, "is disconnected")
    hosts.write_text(f"{new} zk.test\n")
    for master in first, second:
        master.until(lambda master=master: "reconnected to ZooKeeper" in master.log(), DEADLINE, "keeps its session")
    assert first.leads()
    first.kill()
    network.delete_nodes_of([first])
    second.wait_leads(DEADLINE)
