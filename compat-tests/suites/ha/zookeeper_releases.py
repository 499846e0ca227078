"""Masters, agents and frameworks on the releases of ZooKeeper that clusters run, from 3.4 to the newest."""
import shutil
import subprocess
import sys

import pytest
from kazoo.security import make_acl, make_digest_acl

from harness import http, java, privileges
from harness.cluster import BIN_DIR, REPOSITORY, plain_environment, scratch
from harness.driver import Driver
from harness.election import agent, enter, path  # noqa: F401
from harness.long import long
from harness.ports import free_port
from harness.waiting import eventually
from harness.zookeeper import SESSION, ElectedMaster, GenuineMaster, ZooKeeper, closing, delete_nodes, missing

pytestmark = [pytest.mark.slow, pytest.mark.needs("mesos-master", "mesos-agent")]

#: None is Debian's.
RELEASES = ["3.4.14", None, "3.9.5"]
NEWEST = RELEASES[-1]


@pytest.fixture(scope="module", params=RELEASES, ids=lambda release: release or "debian")
def zookeeper(request):
    if missing():
        pytest.skip(missing())
    server = ZooKeeper(release=request.param).start()
    yield server
    server.remove()


def registered(master):
    return [s["pid"] for s in http.get_json(master.address, "/slaves")["slaves"] if s["active"]]


def test_a_cluster_comes_about_where_nothing_was(zookeeper, path, enter, agent):  # noqa: F811
    early = agent(zookeeper.url(f"{path}/a"))
    early.until(lambda: "onnected to ZooKeeper" in early.log(), 30, "is there first")
    leader = enter(zookeeper.url(f"{path}/a"), registry="replicated_log", quorum=1, zk_session_timeout=SESSION).wait_leads(40)
    eventually(lambda: registered(leader) == [f"slave(1)@{early.address}"], 30, "the agent registers")
    driver = Driver(zookeeper.url(f"{path}/a"), name="driver").start()
    try:
        assert driver.wait("registered")["master"]["port"] == leader.port
    finally:
        driver.close()


@pytest.mark.ours_only("needs our master")
def test_masters_of_both_builds_are_one_quorum(zookeeper, path, daemons, agent):  # noqa: F811
    flags = dict(registry="replicated_log", quorum=2, zk_session_timeout=SESSION)
    masters = [daemons(kind(zookeeper.url(path), flags)).start(wait=False) for kind in (ElectedMaster, GenuineMaster, ElectedMaster)]
    follower = agent(zookeeper.url(path))

    def leader():
        return next((m for m in masters if m.alive() and m.leads() and registered(m)), None)
    first = eventually(leader, 60, "one leads and has the agent")
    known = http.get_json(first.address, "/registrar(1)/registry")["slaves"]
    eventually(lambda: all(http.get_json(m.address, "/metrics/snapshot").get("registrar/log/recovered") == 1 for m in masters), 60, "all vote")
    first.kill()
    delete_nodes(zookeeper, path, first)
    second = eventually(leader, 60, "another leads and has the agent")
    assert http.get_json(second.address, "/registrar(1)/registry")["slaves"] == known and follower.alive()


@pytest.mark.ours_only("the 1.11.0 that can be had has no natives for Java")
@pytest.mark.needs("mesos-log")
@java.installed
def test_frameworks_on_the_jvm_find_master_replicas_and_state(zookeeper, path, enter):  # noqa: F811
    leader = enter(zookeeper.url(path), zk_session_timeout=SESSION).wait_leads()
    directory = scratch("zookeeper-releases")
    driver = java.JavaDriver(zookeeper.url(path), variables={"GLOG_v": "1", "MESOS_LOG_DIR": str(directory / "logs")}).start()
    assert driver.wait("registered")["master"]["port"] == leader.port
    for number in range(3):
        initialize = [BIN_DIR / "mesos-log", "initialize", f"--path={directory}/replica-{number}"]
        subprocess.run(initialize, env=plain_environment(), check=True, timeout=30)
    for group, count in (("zooKeeper", 3), ("replicas", 1)):
        lines = java.run("States", "check", group, directory, zookeeper.address, LIBPROCESS_PORT=str(free_port()))
        assert len([line for line in lines if line.startswith("passed ")]) == count, lines
    # Meanwhile the driver had nothing to say, though its session was kept awake.
    log = next((directory / "logs").glob("*.INFO")).read_text()
    assert "Framework registered with" in log.splitlines()[-1], log
    driver.call("stop")
    driver.close()
    shutil.rmtree(directory, ignore_errors=True)


# --- What only newer servers do -------------------------------------------------------------------------------------------


def test_a_server_may_demand_credentials_before_anything_else(path, enter, daemons, target):  # noqa: F811
    if missing():
        pytest.skip(missing())
    server = daemons(ZooKeeper(release=NEWEST, more="enforce.auth.enabled=true\nenforce.auth.schemes=digest\n")).start()
    enter(server.url(path, "user:secret"), zk_session_timeout=SESSION).wait_leads()
    stranger = enter(server.url(path), wait=False)
    assert stranger.wait_ended() != 0
    assert target == "upstream" or "the server demands credentials, as in zk://user:password@" in stranger.log()


def test_who_may_create_below_a_node_need_not_read_it(path, enter, daemons):  # noqa: F811
    if missing():
        pytest.skip(missing())
    server = daemons(ZooKeeper(release=NEWEST)).start()
    with closing(server.client("owner:secret")) as owner:
        owner.create(path, acl=[make_acl("world", "anyone", create=True), make_digest_acl("owner", "secret", all=True)])
    enter(server.url(f"{path}/mesos"), zk_session_timeout=SESSION).wait_leads()


# --- Names ----------------------------------------------------------------------------------------------------------------


@long
@privileges.needs(privileges.NETWORKS)
def test_names_that_take_longer_than_a_session_are_found(target):
    if missing():
        pytest.skip(missing())
    alone = ["unshare", "-n", "-m", sys.executable, "-m", "suites.ha.support.slow_names", target]
    done = subprocess.run(alone, cwd=REPOSITORY / "compat-tests", capture_output=True, text=True, timeout=120)
    assert done.returncode == 0 and "leads after" in done.stdout, done.stdout + done.stderr
