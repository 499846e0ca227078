"""Real packet loss between masters, agents and drivers in network namespaces (docs/reference/connections.md).

The long cases mostly wait, so each runs its scenarios side by side, in a thread and a network each.
"""

import concurrent.futures
import contextlib
import shutil
import signal
import threading
import time

import pytest

from harness import bindings, http, messages, privileges
from harness.long import long
from harness.takeover import RELEASED
from harness.tasks import command_task
from harness.waiting import eventually, never
from harness.zookeeper import closing, nodes
from suites.protocol.support.lossy_cluster import DEADLINE, LossyCluster, block, connections, drop_answers, forget_connections, partition, repair
from suites.protocol.support.routed_cluster import MASTER_FLAGS, RoutedCluster
from suites.protocol.support.topology import network  # noqa: F401

pytestmark = [
    pytest.mark.ours_only("1.11.0 waits for TCP; it takes part as a peer"),
    privileges.needs(privileges.MOUNTS, privileges.NETWORKS),
    pytest.mark.skipif(not shutil.which("iptables"), reason="not installed: iptables"),
    *bindings.installed,
]

IMPATIENT = {"agent_ping_timeout": "1secs", "max_agent_ping_timeouts": 3}
PATIENT = {"agent_ping_timeout": "1secs", "max_agent_ping_timeouts": 100}
REPLACED = "Replacing the stalled connection"
PEERS = ["", "master", "agent", "driver"]


@pytest.fixture
def start(daemons):
    with contextlib.ExitStack() as stack:
        yield lambda *apache, **flags: LossyCluster(stack, daemons, *apache, **flags)


@pytest.fixture
def side_by_side(daemons):
    """Runs scenarios, each given as the Apache part, a function of the cluster, and its further arguments."""
    starting = threading.Lock()

    def play(flags, apache, scenario, *arguments):
        with contextlib.ExitStack() as stack:
            with starting:
                cluster = LossyCluster(stack, daemons, apache, **flags)
            scenario(cluster, *arguments)
            cluster.check_service()

    def run(scenarios, **flags):
        with concurrent.futures.ThreadPoolExecutor(len(scenarios)) as pool:
            results = [(one, pool.submit(play, flags, *one)) for one in scenarios]
        failures = [f"{one}: {result.exception()!r}" for one, result in results if result.exception()]
        assert not failures, "\n".join(failures)

    return run


@pytest.mark.parametrize("tls", [False, pytest.param(True, marks=long)])
def test_forgotten_connections_between_master_and_agent_are_replaced_without_a_disconnection(start, tls):
    cluster = start(tls=tls, **PATIENT)
    for ends in (cluster.master, cluster.agent), (cluster.agent, cluster.master):
        old = connections(*ends).keys()
        forget_connections(*ends)
        eventually(lambda ends=ends, old=old: old.isdisjoint(connections(*ends)), what="the connection is replaced")
    cluster.run("new")
    cluster.check_service()
    assert cluster.metric("messages_reregister_slave") == 0


@pytest.mark.parametrize("tls", [False, pytest.param(True, marks=long)])
def test_launches_and_reservations_in_doubt_take_effect_once(start, tls):
    cluster = start(tls=tls, **PATIENT)
    lose_launch(cluster)
    lose_acknowledgements(cluster)
    reserved = messages.scalar("mem", 1.0, reservations=[{"type": "DYNAMIC", "role": "web"}])
    call = {"type": "RESERVE_RESOURCES", "reserve_resources": {"agent_id": {"value": cluster.agent.state()["id"]}, "resources": [reserved]}}
    forget_connections(cluster.master, cluster.agent)
    assert http.post_json(cluster.master.address, "/api/v1", call).status == 202
    assert eventually(lambda: cluster.agent.state()["reserved_resources"], what="the reservation")["web"]["mem"] == 1
    cluster.check_service()
    assert cluster.metric("messages_reregister_slave") == 0


@pytest.mark.parametrize(
    ("apache", "fault"),
    [("", drop_answers), pytest.param("master", drop_answers, marks=long), pytest.param("master", forget_connections, marks=long)],
)
def test_an_executor_whose_exit_is_in_doubt_is_released_and_not_reported_twice(start, apache, fault):
    cluster = start(apache, agent_ping_timeout="30secs")
    offer, running = cluster.offer(), cluster.directory / "running"
    task = command_task("task", offer, f"touch {running}; while [ -e {running} ]; do sleep 0.1; done")
    task["executor"] = {"executor_id": {"value": "custom"}, "command": task.pop("command")}
    cluster.driver.launch([offer], [task], filters={"refuse_seconds": 0})
    eventually(running.exists, what="the executor runs")
    fault(cluster.agent, cluster.master)
    running.unlink()
    eventually(lambda: REPLACED in cluster.agent.log(), DEADLINE, "the connection is replaced", interval=0.5)
    eventually(lambda: not http.get_json(cluster.master.address, "/frameworks")["frameworks"][0]["executors"], DEADLINE, "its release", interval=0.5)
    cluster.run("new")
    cluster.check_service()
    assert cluster.metric("messages_exited_executor") <= 1


def cut_power(cluster):
    """The agent ends, and its machine sends nothing on the master's connection."""
    forget_connections(cluster.master, cluster.agent)
    cluster.agent.kill()


@pytest.mark.parametrize("apache", ["", pytest.param("agent", marks=long)])
def test_a_successor_that_answers_pings_and_cannot_register_does_not_hide_dead_tasks(start, apache):
    cluster = start(apache, **PATIENT)
    cut_power(cluster)
    cluster.spawn_agent(cluster.agent.machine, f"{cluster.master.machine.address}:1")
    if apache:
        eventually(lambda: REPLACED in cluster.master.log(), 60, "the connection is replaced")
        repair(cluster.master.machine, cluster.agent.machine)
    assert cluster.driver.update("service", "TASK_LOST", seconds=60)["reason"] == "REASON_SLAVE_DISCONNECTED"


@long
def test_a_late_reset_of_a_replaced_connection_to_a_living_agent_ends_no_task(start):
    """As when a NAT gateway has lost its state."""
    cluster = start("agent", **PATIENT)
    [port] = connections(cluster.master, cluster.agent)
    block(cluster.master.machine, cluster.agent.machine, f"--sport {port} -j DROP")
    eventually(lambda: REPLACED in cluster.master.log(), 60, "the connection is replaced")
    cluster.agent.machine.edge.run(f"iptables -w -I INPUT -p tcp --sport {port} -j REJECT --reject-with tcp-reset")
    eventually(lambda: "nothing shows a restart" in cluster.master.log(), 60, "the master sees the reset")
    cluster.run("new")
    cluster.check_service()


def test_a_new_agent_does_not_get_the_shutdown_of_its_predecessor(start):
    cluster = start(**PATIENT)
    call = {"type": "MARK_AGENT_GONE", "mark_agent_gone": {"agent_id": {"value": cluster.agent.state()["id"]}}}
    cut_power(cluster)
    assert http.post_json(cluster.master.address, "/api/v1", call).status == 200
    cluster.start_agent(cluster.agent.machine)
    cluster.run("new")
    assert "asked to shut down" not in cluster.agent.log()


@long
def test_a_link_continues_from_another_source_address(start):
    """As when a NAT gateway fails over."""
    cluster = start(**PATIENT)
    cluster.master.machine.send_from(cluster.master.machine.source)
    lose_acknowledgements(cluster)
    cluster.check_service()


@long
@pytest.mark.skipif(not RELEASED.exists(), reason="COMPAT_RELEASED is not set: scripts/test --release sets it")
@pytest.mark.parametrize("released", ["master", "agent"])
def test_connections_to_and_from_the_last_release_are_replaced(start, released):
    cluster = start(released=released, **PATIENT)
    replace_idle(cluster, "master", "agent")
    forget_connections(cluster.agent, cluster.master)
    cluster.run("later")
    cluster.check_service()


@pytest.mark.timed
def test_a_launch_that_is_stuck_when_its_agent_becomes_unreachable_never_arrives(start):
    cluster = start(**IMPATIENT)
    cluster.offer()
    partition(cluster.master.machine, cluster.agent.machine)
    cluster.launch("task", f"touch {cluster.directory}/old")
    cluster.driver.update("task", "TASK_UNREACHABLE")
    eventually(lambda: not connections(cluster.master, cluster.agent), what="the connection is reset")
    repair(cluster.master.machine, cluster.agent.machine)
    cluster.run("later")
    cluster.check_service()
    assert not (cluster.directory / "old").exists()


def launch_after_partition(cluster, seconds):
    machines = cluster.master.machine, cluster.agent.machine
    partition(*machines)
    time.sleep(seconds)
    repair(*machines)
    repaired = time.monotonic()
    eventually(cluster.agent.registered_with_master, DEADLINE, "the agent is registered", interval=0.2)
    registered = time.monotonic()
    cluster.run("new")
    running = time.monotonic()
    print(f"{cluster.builds}, {seconds} s: registered {registered - repaired:.1f} s and running {running - repaired:.1f} s after the repair")
    assert running - registered < 5
    assert registered - repaired < 5 or cluster.builds["agent"] == "upstream"


@long
def test_an_agent_launches_a_task_within_five_seconds_after_a_partition(side_by_side):
    own = [("", launch_after_partition, seconds) for seconds in (240, 180, 135, 100, 85, 70, 45, 30, 14)]
    side_by_side([("agent", launch_after_partition, 135), *own])


def isolate(cluster, part, seconds):
    machines = cluster.master.machine, getattr(cluster, part).machine
    cluster.offer()
    partition(*machines)
    cluster.driver.call("reviveOffers")
    time.sleep(seconds)
    repair(*machines)


def block_agent_port(cluster, fate, seconds):
    """The agent's own connections work, so it can reregister."""
    block(cluster.master.machine, cluster.agent.machine, f"--dport {cluster.agent.port} -j {fate}")
    time.sleep(seconds)
    repair(cluster.agent.machine)


def pause(cluster, part, seconds):
    process = getattr(cluster, part).process
    process.send_signal(signal.SIGSTOP)
    time.sleep(seconds)
    process.send_signal(signal.SIGCONT)


def survive(cluster, fault, *arguments):
    fault(cluster, *arguments)

    def is_quiet():
        ends = [(cluster.master, cluster.agent), (cluster.agent, cluster.master), (cluster.driver, cluster.master)]
        return not any(any(connections(*pair).values()) for pair in ends) and cluster.agent.registered_with_master()

    eventually(is_quiet, 2 * DEADLINE, "all delayed messages have arrived", interval=2)
    cluster.run("new")


@long
def test_tasks_without_checkpointing_survive_partitions_and_pauses(side_by_side):
    """These also pass on release 0.4.0, which never replaces a connection."""
    of_agent = [(isolate, "agent", 200), (block_agent_port, "DROP", 240), (block_agent_port, "REJECT", 130), (pause, "agent", 100)]
    of_driver = [(isolate, "driver", 200), (pause, "driver", 100)]
    scenarios = [(apache, survive, *fault) for fault in of_agent for apache in PEERS if apache != "driver"]
    scenarios += [(apache, survive, *fault) for fault in of_driver for apache in PEERS if apache != "agent"]
    side_by_side(scenarios + [(apache, survive, pause, "master", 100) for apache in PEERS])


def replace_idle(cluster, source, to):
    ends = getattr(cluster, source), getattr(cluster, to)
    offer, old = cluster.offer()["id"]["value"], connections(*ends).keys()
    forget_connections(*ends)
    if source == "driver":
        cluster.driver.call("reviveOffers")
    else:
        cluster.driver.call("declineOffer", offer=offer, filters={"refuse_seconds": 0})
    eventually(lambda: connections(*ends).keys() - old, 60, "the connection is replaced", interval=1)
    cluster.run("new")
    assert cluster.metric("slave_unreachable_completed") == 0


def lose_launch(cluster):
    """Our agent gets the launch. An Apache agent's ping timeout comes before the master's, and its reregistration shows that the launch is lost."""
    cluster.offer()
    forget_connections(cluster.master, cluster.agent)
    cluster.launch("lost")
    cluster.driver.update("lost", "TASK_RUNNING" if cluster.builds["agent"] == "ours" else "TASK_DROPPED", seconds=DEADLINE)
    cluster.run("next")


def lose_acknowledgements(cluster):
    """The launch arrives, which the master cannot know."""
    cluster.offer()
    [port] = connections(cluster.master, cluster.agent)
    drop_answers(cluster.master, cluster.agent)
    cluster.run("once")
    eventually(lambda: port not in connections(cluster.master, cluster.agent), DEADLINE, "the connection is replaced", interval=1)
    cluster.run("new")
    assert cluster.agent.log().count("Got assigned task 'once'") == 1


@long
def test_dead_connections_are_replaced_with_any_peer(side_by_side):
    ends = [("master", "agent"), ("agent", "master"), ("master", "driver"), ("driver", "master")]
    scenarios = [(apache, replace_idle, source, to) for source, to in ends for apache in ("", to)]
    side_by_side([(apache, one) for one in (lose_launch, lose_acknowledgements) for apache in ("", "agent")] + scenarios)


@long
def test_a_new_agent_on_a_replaced_connection_does_not_inherit_the_tasks_of_the_old_one(start):
    cluster = start(**PATIENT)
    old = cluster.agent.registered_with_master()
    forget_connections(cluster.master, cluster.agent)
    partition(cluster.master.machine, cluster.agent.machine)
    cluster.agent.kill()
    cluster.start_agent(cluster.agent.machine)
    for machine, peer in (cluster.master.machine, cluster.agent.machine), (cluster.agent.machine, cluster.master.machine):
        machine.edge.run(f"iptables -w -D INPUT -p tcp -s {peer.address} -j DROP")
    cluster.driver.update("service", "TASK_LOST", seconds=60)
    cluster.run("new")
    assert cluster.agent.registered_with_master() != old


@long
@pytest.mark.parametrize("followers", ["ours", "upstream"])
def test_a_leader_survives_a_partition_of_fourteen_seconds_from_the_other_masters(network, daemons, followers):  # noqa: F811
    cluster = RoutedCluster(network, daemons, "ours", masters=["plain"] * 3, agents=[], drivers=[])
    leader = cluster.leader()
    cluster.restart_masters(followers, [one for one in cluster.masters if one is not leader])
    cluster.check()
    for follower in set(cluster.masters) - {leader}:
        partition(leader.machine, follower.machine)
    repairing = threading.Timer(14, repair, [one.machine for one in cluster.masters])
    repairing.start()
    call = {"type": "UPDATE_WEIGHTS", "update_weights": {"weight_infos": [{"role": "role", "weight": 2}]}}
    try:
        assert http.post_json(leader.address, "/api/v1", call).status == 200
    finally:
        repairing.join()
    never(lambda: not leader.leads(), 7, "the end of the leader", interval=1)


@long
def test_a_master_closes_its_connections_to_agents_when_its_term_ends(network, daemons, monkeypatch):  # noqa: F811
    monkeypatch.setitem(MASTER_FLAGS, "on_lost_leadership", "recontend")
    cluster = RoutedCluster(network, daemons, "ours", masters=["plain"] * 3, agents=["plain"], drivers=["plain"])
    former, peers = cluster.leader(), cluster.agents + cluster.drivers
    assert all(connections(former, peer) for peer in peers)
    with closing(network.zookeeper.client()) as client:
        client.delete(f"/mesos/{nodes(client)[0][0]}")
    eventually(lambda: not any(connections(former, peer) for peer in peers), what="the former leader has closed its connections")
    eventually(lambda: not connections(cluster.agents[0], former), what="the agent has closed its connection")
    cluster.check()
