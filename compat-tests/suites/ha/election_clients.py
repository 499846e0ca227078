"""Other people's clients that are given `zk://...`: each reads the leader from ZooKeeper in its own way, and follows the next one."""
import contextlib
import signal
import threading

import pytest

from harness import cluster as clusters
from harness import http, java, mesos_go, mesoshttp, pymesos
from harness.election import agent, elect, enter, path, zookeeper  # noqa: F401
from harness.tasks import command_task, custom_task
from harness.waiting import eventually
from harness.zookeeper import AGENTS, MASTERS, Proxy

pytestmark = pytest.mark.slow
PATH = "/mesos"  # mesoshttp reads no other


@pytest.fixture(scope="module")
def leader(target, zookeeper):  # noqa: F811
    """The leading master, with an agent."""
    absent = clusters.Cluster.missing("genuine" if target == "upstream" else "ours")
    if absent:
        pytest.skip(f"{', '.join(absent)} not in {clusters.BIN_DIR}: build first")
    url = zookeeper.url(PATH)
    started = [MASTERS[target](url, dict(zk_session_timeout="10secs")).start().wait_leads(), AGENTS[target](url, dict(registration_backoff_factor="100ms")).start(wait=False)]
    eventually(lambda: clusters.agent_active(started[0].address), 20, "the agent is registered")
    yield started[0]
    for daemon in reversed(started):
        daemon.stop()
        daemon.reap()
        daemon.remove()


@mesos_go.installed
def test_mesos_go_finds_the_leader_and_runs_tasks_there(leader, zookeeper):  # noqa: F811
    scheduler = mesos_go.v0_scheduler(zookeeper.url(PATH), 5)
    try:
        assert scheduler.wait_end() == 0 and scheduler.text.count("TASK_FINISHED") >= 5, scheduler.text[-3000:]
    finally:
        scheduler.close()


@mesoshttp.installed
def test_mesoshttp_finds_the_leader(leader, zookeeper):  # noqa: F811
    scheduler = mesoshttp.MesosHttp(zookeeper.url(PATH), "by zookeeper")
    try:
        assert scheduler.wait("subscribed")["master"]["port"] == leader.port
        scheduler.call("tearDown")
    finally:
        scheduler.close()


@pymesos.installed
def test_pymesos_finds_the_leader_and_runs_a_task_there(leader, zookeeper):  # noqa: F811
    scheduler = pymesos.PyMesos(zookeeper.url(PATH))
    try:
        scheduler.launch(lambda offer: [command_task("found", offer, "true")])
        scheduler.update("found", "TASK_FINISHED")
        scheduler.call("stop")
    finally:
        scheduler.close()


@mesos_go.installed
@pymesos.installed
def test_they_follow_the_next_leader(elect, zookeeper, path):  # noqa: F811
    first, second = elect(2)
    detector = mesos_go.Program("zkdetect", f"-masters={zookeeper.url(path)}", "-logtostderr")
    scheduler = pymesos.PyMesos(zookeeper.url(path), failover_timeout=1000)

    def led_by(master):
        changes = [line for line in detector.text.splitlines() if "master changed" in line]
        return changes and f"Port {master.port} " in changes[-1]
    try:
        eventually(lambda: led_by(first), what="mesos-go sees the first leader")
        since = scheduler.mark()
        # If pymesos is faster than the successor, it follows a redirect to the dead leader and never leaves it.
        scheduler.process.send_signal(signal.SIGSTOP)
        try:
            first.kill()
            second.wait_leads()
        finally:
            scheduler.process.send_signal(signal.SIGCONT)
        eventually(lambda: led_by(second), 20, "mesos-go sees the next leader")
        scheduler.wait("reregistered", since=since, seconds=30)
        assert scheduler.framework_id in [f["id"] for f in http.get_json(second.address, "/frameworks")["frameworks"]]
    finally:
        detector.close()
        scheduler.close()


def test_a_successor_with_a_slow_zookeeper_and_the_dead_leader(target, elect, enter, zookeeper, path):  # noqa: F811
    """Between learning that the leader's node is gone and reading the successor's, 1.11.0 still redirects to the dead leader."""
    first, = elect(1)
    with contextlib.closing(Proxy(zookeeper.port)) as proxy:
        second = enter(proxy.url(path), zk_session_timeout="20secs")
        dead = second.until(second.points_to, 20, "knows who leads")
        second.until(lambda: "has entered the contest for leadership" in second.log(), 20, "is a candidate")
        vacant, released = threading.Event(), threading.Event()

        def hold_the_successors_node(data):
            # In a list of children, a name follows its length.
            if b"\x14json.info_0000000001" in data and b"json.info_0000000000" not in data:
                vacant.set()
            if vacant.is_set() and second.address.encode() in data:
                released.wait(60)
            return data

        proxy.change = hold_the_successors_node
        try:
            first.kill()
            second.until(lambda: "Detected a new leader: (id='1')" in second.log(), 30, "knows that the leader is gone")
            if target == "upstream":
                assert second.points_to() == dead
            else:
                eventually(lambda: http.get(second.address, "/redirect").status == 503, what="it stops redirecting")
        finally:
            released.set()
        second.wait_leads()


@pytest.fixture
def java_drivers():
    yield from java.drivers(None)


@java.installed
def test_java_hears_when_leader_and_agent_die_and_are_back(target, elect, zookeeper, path, agent, java_drivers):  # noqa: F811
    if target == "upstream":
        pytest.skip("an agent of the oracle takes its process along: it cannot die alone and come back")
    first, _ = elect(2)
    machine = agent(zookeeper.url(path))
    proxy = Proxy(zookeeper.port)
    driver = java_drivers(of=type("Elected", (), {"address": proxy.url(path)}), failover_timeout=1000, checkpoint=True).start()
    offers = driver.offers()
    driver.launch(offers, [custom_task("j", offers[0], driver.framework_id, "", command=java.executor_command())], filters={"refuse_seconds": 0})
    driver.update("j", "TASK_RUNNING", seconds=60)

    def executor_heard(callback):
        logs = machine.work_dir.glob("slaves/*/frameworks/*/executors/custom/runs/latest/stdout")
        return any(line.startswith(callback) for log in logs for line in log.read_text().splitlines())

    since = driver.mark()
    proxy.cut()
    driver.wait("disconnected", since=since, seconds=30)
    proxy.heal()
    assert driver.wait("reregistered", since=since, seconds=30)["master"]["port"] == first.port

    since = driver.mark()
    first.kill()
    driver.wait("disconnected", since=since)
    # For the next leader it is a new driver of a known framework.
    assert driver.wait("registered", since=since, seconds=30)["framework_id"] == driver.framework_id
    driver.offers(since)

    since = driver.mark()
    machine.kill()
    driver.wait("rescinded", since=since)
    machine.start(wait=False)
    eventually(lambda: executor_heard("reregistered"), 30, "the executor has its agent again")

    driver.offers(since)
    machine.signal(signal.SIGUSR1)
    driver.wait("slave_lost", since=since)
    eventually(lambda: executor_heard("shutdown"), 20, "the executor is told to end")
