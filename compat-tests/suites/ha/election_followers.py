"""Agents, schedulers and commands that find the leader in ZooKeeper: however they are told where, whatever becomes of it."""
import subprocess

import pytest

from harness import cluster as clusters
from harness import http
from harness.driver import Driver
from harness.ports import free_port
from harness.tasks import command_task
from harness.waiting import eventually, never
from harness.election import agent, elect, enter, path, server, zookeeper  # noqa: F401
from harness.zookeeper import Proxy, delete_nodes

pytestmark = pytest.mark.needs("mesos-master", "mesos-agent", "mesos-executor", "mesos-containerizer", "mesos-fetcher", "mesos-execute")


@pytest.fixture
def driver():
    """driver(url): the native 1.11.0 driver, registered with the leader."""
    started = []

    def start(url):
        if not (clusters.ORACLE / "bin/python").exists():
            pytest.skip("SKIPPED: the native 1.11.0 driver is not here")
        started.append(Driver(url, name="driver", failover_timeout=1000.0, checkpoint=True).start())
        return started[-1]
    yield start
    for one in started:
        one.close()


def registered(master):
    """The pids of the agents that a master has."""
    return [s["pid"] for s in http.get_json(master.address, "/slaves")["slaves"] if s["active"]]


def execute(url, command="true", **popen):
    flags = ["--name=found", f"--command={command}", "--resources=cpus:0.1;mem:32"]
    return subprocess.Popen([clusters.BIN_DIR / "mesos-execute", f"--master={url}", *flags], env=clusters.plain_environment(),
                            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, **popen)


def finished(process):
    output, _ = process.communicate(timeout=60)
    assert process.returncode == 0 and "TASK_FINISHED" in output, output


# --- How they are told ----------------------------------------------------------------------------------------------------


def plain(zookeeper, path):
    return zookeeper.url(path)


def deep(zookeeper, path):
    return zookeeper.url(f"{path}/a/b/")


def with_credentials(zookeeper, path):
    return zookeeper.url(path, "user:secret")


def among_dead_hosts(zookeeper, path):
    return f"zk://127.0.0.1:{free_port()},{zookeeper.address},127.0.0.1:{free_port()}{path}"


def with_blanks_and_empty_entries(zookeeper, path):
    return f"zk://127.0.0.1:{free_port()},, localhost:{zookeeper.port},{path}"


@pytest.mark.parametrize("form", [plain, deep, with_credentials, among_dead_hosts, with_blanks_and_empty_entries], ids=lambda form: form.__name__)
def test_everybody_finds_the_leader(elect, zookeeper, path, agent, driver, form):
    url = form(zookeeper, path)
    (master,) = elect(url=url)
    follower = agent(url)
    eventually(lambda: registered(master) == [f"slave(1)@{follower.address}"], 20, "the agent registers")
    finished(execute(url))
    assert driver(url).wait("registered")["master"]["port"] == master.port


def test_the_url_may_stand_in_a_file(elect, zookeeper, path, agent, driver, tmp_path, target):
    (master,) = elect()
    file = tmp_path / "zk"
    file.write_text(f"{zookeeper.url(path)}\n")
    agent(zookeeper.url(path) if target == "upstream" else f"file://{file}")
    eventually(lambda: registered(master), 20, "the agent registers")
    finished(execute(f"file://{file}"))
    assert driver(f"file://{file}").wait("registered")["master"]["port"] == master.port


# --- When the leader changes ------------------------------------------------------------------------------------------------


def running(master):
    return [t for f in http.get_json(master.address, "/frameworks")["frameworks"] for t in f["tasks"] if t["state"] == "TASK_RUNNING"]


def test_a_command_is_seen_through_the_death_of_the_leader(elect, zookeeper, path, agent):
    first, second = elect(2)
    agent(zookeeper.url(path))
    command = execute(zookeeper.url(path), "sleep 6")
    eventually(lambda: running(first), 30, "the task runs")
    first.kill()
    delete_nodes(zookeeper, path, first)
    second.wait_leads()
    finished(command)


@pytest.mark.needs("examples/launch")
def test_our_v0_driver_is_seen_through_the_death_of_the_leader(elect, zookeeper, path, agent):
    first, second = elect(2)
    agent(zookeeper.url(path))
    program = [clusters.BIN_DIR / "examples/launch", zookeeper.url(path), "2", "sleep 6"]
    launch = subprocess.Popen(program, env=clusters.plain_environment(), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    eventually(lambda: len(running(first)) == 2, 30, "the tasks run")
    first.kill()
    delete_nodes(zookeeper, path, first)
    second.wait_leads()
    output, _ = launch.communicate(timeout=60)
    assert output.count("TASK_FINISHED") == 2, output


# --- When ZooKeeper is away ---------------------------------------------------------------------------------------------------


def test_an_agent_cut_off_waits_and_comes_back(zookeeper, elect, path, agent):
    (master,) = elect()
    proxy = Proxy(zookeeper.port)
    try:
        follower = agent(proxy.url(path))
        eventually(lambda: registered(master), 20, "the agent is registered")
        proxy.cut()
        eventually(lambda: "Lost leading master" in follower.log(), 20, "the agent knows of no master")
        proxy.heal()
        eventually(lambda: follower.log().count("New master detected at") >= 2, 20, "the agent knows its master again")
        eventually(lambda: "re-registered" in follower.log().lower(), 20, "the agent registers again")
    finally:
        proxy.close()


@pytest.mark.timed
def test_a_slow_server_slows_everybody_down_and_no_more(server, path, enter, agent, driver):
    server.start()
    proxy = Proxy(server.port, delay=0.2)
    try:
        url = proxy.url(path)
        master = enter(url, zk_session_timeout="5secs").wait_leads(60)
        agent(url)
        eventually(lambda: registered(master), 30, "the agent is registered")
        follower = driver(url)
        never(lambda: not master.leads() or follower.of("disconnected") or not registered(master), 6, "a change")
    finally:
        proxy.close()


def test_tasks_outlive_an_outage_of_zookeeper(server, path, enter, agent, driver):
    """The leader gives up, and whoever supervises it starts it again; the agent and the framework wait."""
    server.start()
    url = server.url(path)
    master = enter(url).wait_leads()
    agent(url)
    framework = driver(url)
    offer = framework.offers()[0]
    framework.launch([offer], [command_task("long", offer, "sleep 1000")], filters={"refuse_seconds": 1e6})
    framework.update("long", "TASK_RUNNING")
    since = framework.mark()
    server.kill()
    master.wait_ended()
    framework.wait("disconnected", since=since, seconds=30)
    server.start()
    master.start().wait_leads(60)
    assert framework.wait("registered", since=since, seconds=60)["framework_id"] == framework.framework_id

    def tasks():
        frameworks = http.get_json(master.address, "/frameworks")["frameworks"]
        return [(t["id"], t["state"]) for f in frameworks if f["id"] == framework.framework_id for t in f["tasks"]]
    eventually(lambda: tasks() == [("long", "TASK_RUNNING")], 60, "the task is known to the new master")
    assert framework.states("long") in (["TASK_STARTING", "TASK_RUNNING"], ["TASK_STARTING", "TASK_RUNNING", "TASK_RUNNING"])
