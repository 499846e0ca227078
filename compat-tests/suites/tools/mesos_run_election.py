"""Processes of `mesos run --file` elect a leader in a real ZooKeeper, and harm no replica when it changes."""

import contextlib
import json
import signal
import time

import pytest

from harness import http, zookeeper
from harness.cluster import REPOSITORY, Cluster, OurMaster, plain_environment
from harness.long import long
from harness.own_cluster import OwnCluster
from harness.takeover import RELEASED
from harness.waiting import eventually, never
from suites.tools.support.service_files import SECONDS, Team, toml_of

pytestmark = [
    pytest.mark.needs("mesos", *Cluster.HELPERS),
    pytest.mark.skipif(bool(zookeeper.missing()), reason=str(zookeeper.missing())),
]
PATH = "/shop/services"
LOGIN = "shop:secret"
TWO = {"web": {}, "api": {}}
FIFTY = TWO | {f"app{number}": {} for number in range(48)}
V2 = {"env.VERSION": "2"}


class Group(Team):
    def start(self, target="ours", **flags):
        self.zookeeper = self.daemons(zookeeper.ZooKeeper().start())
        self.client = self.stack.enter_context(zookeeper.closing(self.zookeeper.client(LOGIN)))
        if "registry" in flags:
            flags["zk"] = self.zookeeper.url()
        super().start(target, allocation_interval="200ms", **flags)
        self.options = f"--master {flags['zk']}" if "zk" in flags else ""

    def join(self, name, services, sees, url=None):
        url = url or self.zookeeper.url(PATH, LOGIN)
        runner = self.runner(name, services, f"--election {url} {self.options}").start()
        runner.sees(sees)
        return runner

    def pair(self, services, url=None):
        """A leader that runs the services, and its standby."""
        leader = self.join("a", services, "Elected", url)
        leader.reload()
        self.before = self.settle(sum(keys.get("replicas", 1) for keys in services.values()))
        return leader, self.join("b", services, "Standing by")

    def record(self, name):
        return json.loads(self.client.get(f"{PATH}/services/{name}")[0])


def is_elected(master):
    return http.get_json(master.address, "/metrics/snapshot")["master/elected"]


@pytest.fixture
def group(daemons, tmp_path):
    with contextlib.ExitStack() as stack:
        yield Group(daemons, tmp_path, stack)


@pytest.fixture
def site(group, target):
    group.start(target)
    return group


@pytest.mark.parametrize(
    ("services", "fault"),
    [
        pytest.param(TWO, signal.SIGSTOP, id="2-cut-off"),
        pytest.param(FIFTY, signal.SIGSTOP, id="50-cut-off", marks=long),
        pytest.param(FIFTY, signal.SIGKILL, id="50-killed", marks=long),
    ],
)
def test_a_standby_replaces_a_dead_replica_and_a_woken_leader_does_nothing(site, services, fault):
    """The connections of a stopped process stay open and silent, as those of a lost machine do."""
    leader, standby = site.pair(services)
    ids = site.framework_ids()
    assert ids == sorted((name, site.record(name)["framework_id"]) for name in services)

    leader.process.send_signal(fault)
    killed, started = site.kill_replica("web"), time.monotonic()
    site.await_replacement(killed, 60)
    print(f"replaced after {time.monotonic() - started:.0f} s")
    eventually(lambda: standby.sees("").count("Taking over") == len(services), SECONDS)

    if fault == signal.SIGSTOP:
        leader.process.send_signal(signal.SIGCONT)
        leader.sees("No longer the leader")
        leader.sees("Standing by")

    after = site.settle(len(services))
    assert site.before.keys() - after.keys() == {killed}
    assert site.launches() == after.keys() | {killed} and site.framework_ids() == ids
    assert standby.sees("").count("Taking over") == len(services)


def test_only_a_reload_applies_and_a_standby_with_older_files_rolls_nothing_back(site):
    leader = site.join("a", TWO, "web: Its definition has not been applied")
    standby = site.join("b", TWO, "Standing by")
    assert "Only a reload of the leader" in standby.reload()
    assert not site.frameworks()

    leader.write(TWO | {"web": V2}).reload()
    site.settle(2)
    web = site.processes("web")
    leader.stop()

    standby.sees("web: Its definition here is not the applied one")
    site.await_replacement(site.kill_replica("api"))
    assert site.connected() == {"api"}

    standby.write(TWO | {"web": V2}).reload()
    standby.sees("web: Taking over service web with 1 replica")
    assert site.processes("web") == web and len(site.launches()) == 3


@long
def test_an_interrupted_update_continues(site):
    leader, standby = site.pair({"web": {"replicas": 3}})
    for runner in standby, leader:
        runner.write({"web": {"replicas": 3} | V2}).reload()

    leader.sees("Killing the old replica")
    leader.process.kill()
    standby.diff("--wait")
    assert not site.settle(3).keys() & site.before.keys() and len(site.launches()) == 6


@long
@pytest.mark.parametrize("is_noticed", [True, False], ids=["with-leader", "without-leader"])
def test_a_teardown_and_a_manual_takeover_outlast_the_leader(site, is_noticed):
    leader, standby = site.pair(TWO)
    if not is_noticed:
        standby.stop()
        leader.stop()

    site.mesos("framework teardown web --yes")
    with site.by_hand("api", "--force") as (by_hand, sees):
        sees("1/1 running")
        if is_noticed:
            eventually(lambda: site.record("web")["state"] == "ended", SECONDS)
            eventually(lambda: site.record("api")["state"] == "released", SECONDS)
            leader.process.kill()
        else:
            standby.start()

        standby.sees("web: It was torn down")
        standby.sees("api: It was taken over by hand")
        assert by_hand.poll() is None and len(site.launches()) == 2

    eventually(lambda: not site.connected())
    standby.reload()
    site.settle(2)


@long
def test_with_an_empty_zookeeper_a_leader_adopts_only_what_matches(site):
    leader, standby = site.pair(TWO)
    standby.write(TWO | {"web": {"replicas": 2}, "new": {}}).reload()
    leader.process.send_signal(signal.SIGSTOP)
    site.client.delete(PATH, recursive=True)

    standby.sees("api: Taking over service api")
    for name in "web", "new":
        standby.sees(f"{name}: Its definition has not been applied")
    eventually(lambda: site.client.get_children(f"{PATH}/services") == ["api"])
    assert site.processes() == site.before and len(site.frameworks()) == 2


@long
def test_a_leader_without_zookeeper_closes_its_subscriptions(site):
    with contextlib.closing(zookeeper.Proxy(site.zookeeper.port)) as proxy:
        leader = site.join("a", TWO, "Elected", proxy.url(PATH))
        leader.reload()
        before = site.settle(2)

        proxy.cut()
        leader.sees("No longer the leader")
        eventually(lambda: not site.connected())
        assert "ZooKeeper does not respond" in leader.reload(status=1)

        proxy.heal()
        eventually(lambda: site.connected() == TWO.keys(), SECONDS)
        assert site.processes() == before


@long
def test_a_record_that_names_another_framework_takes_nothing_over(site):
    with site.by_hand("other") as (other, sees):
        sees("1/1 running")
        ((_, other_id),) = site.framework_ids()
        leader = site.join("a", {"web": {}}, "Elected")
        leader.reload()
        site.settle(2)
        leader.stop()
        site.mesos("framework teardown web --yes")

        record = site.record("web") | {"framework_id": other_id}
        site.client.set(f"{PATH}/services/web", json.dumps(record).encode())
        leader.start().sees("which has another name")
        assert other.poll() is None and site.framework_ids() == [("other", other_id)]

        leader.reload()
        site.settle(2)


@long
@pytest.mark.ours_only("restarts the master, and the check is in `mesos run`")
def test_a_record_that_names_an_unlisted_framework_kills_none_of_its_tasks(site):
    with site.by_hand("other") as (_, sees):
        sees("1/1 running")
    other, ((_, other_id),) = site.settle(1), site.framework_ids()

    leader = site.join("a", {"web": {}}, "Elected")
    leader.reload()
    site.settle(2)
    leader.stop()
    site.mesos("framework teardown web --yes")
    site.settle(1)
    record = site.record("web") | {"framework_id": other_id}
    site.client.set(f"{PATH}/services/web", json.dumps(record).encode())

    # A new master lists no framework whose agents and scheduler are away.
    site.node.agent.kill()
    site.master.kill()
    site.master.start()
    leader.start()
    eventually(lambda: site.connected() == {"web"}, SECONDS)
    site.node.agent.restart()

    # The first process learns of the task from a status, and the second from the master's list.
    for _ in range(2):
        eventually(lambda: site.processes("web"), SECONDS)
        never(lambda: site.processes("other") != other, 20)
        leader.sees("is not a replica of this service")
        leader.stop()
        leader.start()


@long
@pytest.mark.ours_only("only our master is started with ZooKeeper here")
def test_a_failover_of_the_master_and_the_leader_duplicates_no_framework(group):
    group.start(registry="replicated_log", quorum=1, agent_ping_timeout="5secs")
    leader, standby = group.pair(FIFTY)
    ids = group.framework_ids()

    # One for the master, one for this test, and two for each process.
    assert group.zookeeper.word("cons").count("sid=") <= 8

    for also_killed in None, leader:
        group.master.kill()
        if also_killed:
            also_killed.process.kill()
        group.master.start()
        eventually(lambda: group.connected() == FIFTY.keys(), SECONDS, interval=1)
        assert group.settle(50) == group.before and group.framework_ids() == ids

    never(lambda: len(group.launches()) > 50, 5)
    assert "Starting service" not in standby.sees("Elected")


def test_a_login_that_is_added_later_closes_the_nodes(site):
    before = site.join("a", {"web": {}}, "Elected", site.zookeeper.url(PATH))
    before.reload()
    replicas = site.settle(1)
    after = site.join("b", {"web": {}}, "Standing by")
    mistyped = site.join("c", {"web": {}}, "Standing by", site.zookeeper.url(PATH, "shop:typo"))
    before.stop()

    assert "Closed" not in after.sees("another process has another login")
    mistyped.stop()
    after.sees("Closed the group's nodes")
    for node in "", "/members", "/services", "/services/web":
        acls, _ = site.client.get_acls(PATH + node)
        assert [acl.acl_list for acl in acls if acl.id.scheme == "world"] == [["READ"]]
    assert site.processes() == replicas


def test_a_new_password_at_a_new_path_restarts_no_replica(site):
    first = site.join("a", {"web": {}}, "Elected", site.zookeeper.url("/shop", "shop:old"))
    first.reload()
    replicas = site.settle(1)
    first.stop()

    site.join("b", {"web": {}}, "Taking over", site.zookeeper.url("/shop-2", "shop:new"))
    assert site.processes() == replicas
    site.await_replacement(site.kill_replica("web"))


@long
def test_a_leader_without_a_master_makes_way_only_for_a_standby_that_can_work(site):
    port = int(site.master.address.rpartition(":")[2])
    proxies = [site.stack.enter_context(contextlib.closing(zookeeper.Proxy(port))) for _ in "ab"]
    site.options = f"--master 127.0.0.1:{proxies[0].port}"
    leader = site.join("a", {"web": {}}, "Elected")
    leader.reload()
    site.settle(1)
    site.options = f"--master 127.0.0.1:{proxies[1].port}"
    standby = site.join("b", {"web": V2}, "Standing by")

    proxies[0].cut()
    killed = site.kill_replica("web")
    never(lambda: "Elected" in standby.sees(""), 50)

    standby.write({"web": {}}).reload()
    site.await_replacement(killed)
    leader.sees("No longer the leader: it reaches no master")


@long
@pytest.mark.ours_only("only our master is started with ZooKeeper here")
def test_a_start_during_the_masters_recovery_duplicates_nothing(group):
    group.start(registry="replicated_log", quorum=1, agent_ping_timeout="5secs")
    runner = group.runner("a", {"web": {}}, group.options).start()
    before, ids = group.settle(1), group.framework_ids()
    runner.stop()

    # With a quorum that it cannot reach, the master is elected but cannot read its registry.
    group.master.kill()
    stuck = group.daemons(OurMaster())
    flags = [f"--zk={group.zookeeper.url()}", "--quorum=2", f"--work_dir={stuck.work_dir}"]
    place = ["--ip=127.0.0.1", "--hostname=localhost", f"--port={stuck.port}"]
    stuck.spawn([stuck.program, *flags, *place], plain_environment())
    stuck.until_up(lambda: is_elected(stuck), 60, "is elected")

    assert "has not finished its recovery" in runner.diff(group.options, status=3)
    runner.start().sees("has not finished its recovery")
    stuck.kill()

    group.master.start()
    runner.sees("Taking over service web")
    assert group.settle(1) == before and group.framework_ids() == ids


@long
@pytest.mark.ours_only("only our master is started with ZooKeeper here")
def test_a_database_leaves_a_lost_host_that_a_new_master_never_saw(group):
    group.start(registry="replicated_log", quorum=1, agent_ping_timeout="5secs")
    hosts = {}
    for host in "node1", "node2":
        flags = {"master": group.master, "hostname": host, "resources": "cpus:1;mem:256;disk:99"}
        hosts[host] = OwnCluster(group.daemons, **flags)
        group.mesos(f"volume create db --agent {host} --role db --size 10")
    old, new = ({"db": {"role": "db", "on": [host], "volume": ["db:data"]}} for host in hosts)
    leader = group.join("a", old, "Elected")
    leader.reload()
    group.settle(1)

    leader.stop()
    hosts["node1"].agent.kill()
    group.kill_replica("db")
    group.master.kill()
    group.master.start()
    leader.write(new).start().sees("is not the applied one")
    assert "may leave its data behind" in leader.reload(status=1)

    leader.write(old).reload()
    group.mesos("agent gone node1 --yes")
    eventually(lambda: group.connected() == {"db"}, SECONDS)
    group.mesos("framework teardown db --yes")
    leader.sees("It was torn down")
    assert len(group.launches()) == 1
    leader.write(new).reload()
    group.settle(1)


@long
@pytest.mark.skipif(
    not RELEASED.exists(), reason="COMPAT_RELEASED is not set: scripts/test --release sets it"
)
def test_an_upgrade_of_one_process_at_a_time_and_its_rollback_restart_no_replica(site):
    services = {"web": {"replicas": 2, "port": True, "env.A": "1"}, "api": {"health-cmd": "true"}}
    new = site.mesos.environment
    old = new | {"PATH": f"{RELEASED}:{new['PATH']}"}
    site.mesos.environment = old
    leader, standby = site.pair(services)
    ids, records = site.framework_ids(), [site.record(name) for name in services]

    for site.mesos.environment in new, old:
        for _ in range(2):
            standby.stop()
            standby.start().sees("Standing by")
            leader.stop()
            leader, standby = standby, leader.start()
            eventually(lambda one=leader: one.sees("").count("Taking over") == 2, SECONDS)
        assert "Applied 2" in leader.reload()
        leader.diff("--wait")
        assert site.processes() == site.before and site.launches() == site.before.keys()
        assert (site.framework_ids(), [site.record(name) for name in services]) == (ids, records)


@pytest.mark.parametrize(
    "sample",
    sorted((REPOSITORY / "compat-tests/formats").glob("*/services.json")),
    ids=lambda sample: sample.parent.name,
)
def test_the_records_of_each_format_keep_their_meaning(site, sample):
    about = json.loads(sample.read_text())
    for name, data in about["records"].items():
        site.client.create(f"{PATH}/services/{name}", data.encode(), makepath=True)

    runner = site.runner("a", {}, f"--election {site.zookeeper.url(PATH)}")
    (runner.directory / "services.toml").write_text(toml_of(about["services"]))
    runner.start().sees("ended: It was torn down")
    runner.sees("released: It was taken over by hand")

    recorded = json.loads(about["records"]["running"])["framework_id"]
    eventually(lambda: site.framework_ids() == [("running", recorded)])
