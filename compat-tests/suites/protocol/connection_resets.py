"""A reset between living processes ends nothing, and an exit is still noticed."""

import contextlib
import re
import shutil
import signal
import subprocess
import sys
import time

import pytest

from formats.machine import own_network
from harness import bindings, privileges
from harness.batch import Batch
from harness.cluster import Cluster, OurAgent, OurMaster
from harness.long import long
from harness.takeover import RELEASED
from harness.waiting import eventually
from suites.protocol.support import locked_agent
from suites.protocol.support.lossy_cluster import (
    DEADLINE,
    FragileDriver,
    LossyCluster,
    block,
    connections,
    forget_connections,
    repair,
    reset_connections,
)

pytestmark = [
    pytest.mark.ours_only("1.11.0 takes a reset for an exit; it takes part as a peer"),
    privileges.needs(privileges.MOUNTS, privileges.NETWORKS),
    pytest.mark.skipif(not shutil.which("iptables"), reason="not installed: iptables"),
    *bindings.installed,
]

PATIENT = {"agent_ping_timeout": "1secs", "max_agent_ping_timeouts": 100}
NEEDS_RELEASE = pytest.mark.skipif(
    not RELEASED.exists(), reason="COMPAT_RELEASED is not set: scripts/test --release sets it"
)


@pytest.fixture
def start(daemons):
    with contextlib.ExitStack() as stack:
        yield lambda *apache, **more: LossyCluster(stack, daemons, *apache, **PATIENT | more)


def reset_links(cluster, *peers):
    for peer in peers:
        reset_connections(cluster.master, peer)
        reset_connections(peer, cluster.master)


@pytest.mark.parametrize("tls", [False, pytest.param(True, marks=long)])
def test_resets_of_all_links_lose_no_call_and_end_no_task(start, tls):
    cluster = start(tls=tls)
    authentications = cluster.metric("messages_authenticate")
    for name in ("first", "second"):
        reset_links(cluster, cluster.agent, cluster.driver)
        cluster.run(name)
        assert cluster.agent.log().count(f"Got assigned task '{name}'") == 1

    cluster.check_service()
    assert cluster.master.log().count("Resumed the link") == 4
    assert cluster.metric("messages_reregister_slave") == 0
    assert cluster.metric("messages_authenticate") == authentications

    cluster.agent.kill()
    assert cluster.driver.update("service", "TASK_LOST")["reason"] == "REASON_SLAVE_DISCONNECTED"
    cluster.driver.kill()
    cluster.master.wait_logged("Framework failover timeout")


@long
@NEEDS_RELEASE
@pytest.mark.parametrize(("sender", "released"), [("master", "agent"), ("agent", "master")])
def test_a_link_to_the_last_release_is_resumed(start, sender, released):
    cluster = start(released=released)
    reset_connections(getattr(cluster, sender), getattr(cluster, released))
    cluster.run("new")
    getattr(cluster, sender).wait_logged("Resumed the link")
    cluster.check_service()


@long
def test_a_link_to_a_paused_agent_is_resumed_when_it_continues(start):
    cluster = start()
    old = connections(cluster.master, cluster.agent).keys()
    cluster.agent.process.send_signal(signal.SIGSTOP)
    try:
        reset_connections(cluster.master, cluster.agent)
        eventually(lambda: connections(cluster.master, cluster.agent).keys() - old, what="a probe")
    finally:
        cluster.agent.process.send_signal(signal.SIGCONT)

    cluster.run("new")
    cluster.check_service()


def test_a_driver_links_again_after_a_refused_connection(start):
    cluster = start()
    ends = cluster.driver, cluster.master
    refusal = f"--dport {cluster.master.port} -j REJECT --reject-with tcp-reset"
    block(cluster.driver.machine, cluster.master.machine, refusal)
    cluster.driver.call("reviveOffers")
    eventually(lambda: not connections(*ends), what="the link breaks")

    repair(cluster.master.machine)
    cluster.run("new")
    [port] = connections(*ends)
    cluster.run("next")
    assert list(connections(*ends)) == [port]


def test_a_kill_arrives_although_the_drivers_new_connections_stay_silent_for_a_while(start):
    cluster = start()
    ends = cluster.driver, cluster.master
    # In this order, because any message can make the driver connect again.
    block(cluster.driver.machine, cluster.master.machine, "--syn -j DROP")
    reset_connections(*ends)
    cluster.driver.call("reviveOffers")
    eventually(lambda: not connections(*ends), what="the reset")

    cluster.driver.call("killTask", task="service")
    time.sleep(2)  # Longer than a link to any other peer would wait.
    repair(cluster.master.machine)

    cluster.driver.update("service", "TASK_KILLED", seconds=DEADLINE)


def test_a_refusal_of_the_first_new_connections_ends_no_task(start):
    cluster = start()
    for peer in (cluster.agent, cluster.driver):
        reset_connections(cluster.master, peer)
        # The quota has room for two SYN packets.
        refusal = "--syn -m quota --quota 130 -j REJECT --reject-with tcp-reset"
        block(cluster.master.machine, peer.machine, refusal)

    cluster.run("new")

    cluster.check_service()
    assert cluster.master.log().count("Resumed the link") == 2


def test_a_new_driver_does_not_inherit_the_disconnection_of_a_silent_predecessor(start):
    cluster = start()
    forget_connections(cluster.master, cluster.driver)
    cluster.driver.kill()

    driver = FragileDriver("ours", cluster.driver.machine, cluster.master.address, True)
    with contextlib.closing(driver):
        cluster.driver = driver
        driver.tell(call="start")
        cluster.run("new")
        assert not driver.of("error")
        assert cluster.master.log().count("Framework failover timeout") == 1


def test_a_new_driver_does_not_inherit_the_authentication_of_a_resumed_link(start):
    cluster = start()
    reset_links(cluster, cluster.driver)
    cluster.run("after-the-reset")
    forget_connections(cluster.master, cluster.driver)
    cluster.driver.kill()

    stranger = FragileDriver("ours", cluster.driver.machine, cluster.master.address, False)
    with contextlib.closing(stranger):
        stranger.tell(call="start")
        errors = eventually(lambda: stranger.of("error"), DEADLINE, "a refusal")
        assert "is not authenticated" in str(errors) and not stranger.of("registered")


@long
@pytest.mark.parametrize("status", ["401 Unauthorized", "403 Forbidden"])
def test_a_reset_by_an_older_agent_that_hides_its_uptime_breaks_the_link(start, status):
    cluster = start("agent")
    forget_connections(cluster.master, cluster.agent)
    cluster.agent.kill()

    command = [sys.executable, locked_agent.__file__, str(cluster.agent.port), status]
    successor = subprocess.Popen([*cluster.agent.machine.enter, *command])
    cluster.network.stack.enter_context(successor)
    cluster.network.stack.callback(successor.kill)
    eventually(lambda: "Replacing the stalled" in cluster.master.log(), 60, "a new connection")

    repair(cluster.master.machine, cluster.agent.machine)
    cluster.driver.update("service", "TASK_LOST", seconds=DEADLINE)
    assert "denies access to its uptime" in cluster.master.log()


@long
def test_the_tasks_that_an_apache_master_gives_up_end_also_after_a_reregistration(start):
    cluster = start("master")
    for name in ("first", "second"):
        cluster.run(name)
        reset_connections(cluster.master, cluster.agent)
        cluster.driver.update(name, "TASK_LOST")
        eventually(lambda: not cluster.agent.state()["frameworks"], 60, "the task ends")

    assert "Waiting for further pings" in cluster.agent.log()


def test_our_master_ends_the_tasks_that_it_gives_up_after_a_reregistration(start):
    cluster = start()
    refusal = f"--dport {cluster.agent.port} -j REJECT --reject-with tcp-reset"
    for name in ("first", "second"):
        cluster.run(name)
        block(cluster.master.machine, cluster.agent.machine, refusal)
        cluster.driver.update(name, "TASK_LOST", seconds=DEADLINE)
        repair(cluster.agent.machine)
        eventually(lambda: not cluster.agent.state()["frameworks"], 60, "the task ends")

    assert "Asked to kill task second" in cluster.agent.log()
    assert "Waiting for further pings" not in cluster.agent.log()


def test_an_executor_keeps_its_connection_while_a_firewall_refuses_new_ones(daemons, tmp_path):
    def reject(rule):
        command = f"iptables -w -A INPUT -p tcp {rule} -j REJECT --reject-with tcp-reset"
        subprocess.run(command.split(), check=True)

    with own_network():
        master = daemons(OurMaster({"allocation_interval": "50ms"})).start()
        agent = daemons(OurAgent(master.address, {"resources": Cluster.RESOURCES})).start()
        batch = Batch(master.address, "resets")
        batch.start("task", f"until [ -e {tmp_path}/end ]; do sleep 0.1; done")

        # The message draws a reset of the agent's link, and the executor's connection stays.
        port = re.findall(r"executor\(1\)@[\d.]+:(\d+)", agent.log())[-1]
        reject(f"--syn --dport {agent.port}")
        reject(f"--dport {port}")
        to = {key: batch.statuses["task"][-1][key] for key in ("agent_id", "executor_id")}
        batch.scheduler.call("MESSAGE", message=to | {"data": "eA=="})
        eventually(lambda: "Postponing the request" in agent.log(), 60, "the agent does not ask")

        (tmp_path / "end").touch()
        batch.finish(["task"])


def test_an_executor_that_alone_cannot_connect_answers_on_its_old_connection(daemons):
    def reject(action, rule):
        command = f"iptables -w {action} OUTPUT -p tcp {rule} -j REJECT --reject-with tcp-reset"
        subprocess.run(command.split(), check=True)

    with own_network():
        master = daemons(OurMaster({"allocation_interval": "50ms"})).start()
        agent = daemons(OurAgent(master.address, {"resources": Cluster.RESOURCES}))
        agent.directory.chmod(0o755)
        agent.start()
        batch = Batch(master.address, "resets")
        batch.start("task", {"value": "sleep 1000", "user": "nobody"})

        # The message draws a reset of the agent's link, and the executor's connection stays.
        port = re.findall(r"executor\(1\)@[\d.]+:(\d+)", agent.log())[-1]
        reject("-A", "--syn -m owner --uid-owner nobody")
        reject("-A", f"--dport {port}")
        to = {key: batch.statuses["task"][-1][key] for key in ("agent_id", "executor_id")}
        batch.scheduler.call("MESSAGE", message=to | {"data": "eA=="})
        agent.wait_logged("Asking executor")
        reject("-D", f"--dport {port}")

        agent.wait_logged("has reconnected")
        batch.scheduler.kill("task", to["agent_id"]["value"])
        assert batch.wait(["task"])[0]["source"] == "SOURCE_EXECUTOR"
