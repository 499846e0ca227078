"""A leader records its quorum in ZooKeeper, so that an empty master with --quorum=1 waits."""

import shutil
import subprocess

import pytest
from kazoo.security import make_acl

from harness import http
from harness.cli import Mesos
from harness.cluster import BIN_DIR
from harness.election import kazoo, path, zookeeper  # noqa: F401
from harness.ensemble import wait_finding
from harness.waiting import eventually, never
from harness.zookeeper import AGENTS, MASTERS, ElectedMaster, delete_nodes

pytestmark = pytest.mark.needs("mesos", "mesos-master")
ours_only = pytest.mark.ours_only("1.11.0 records no quorum")
FLAGS = {"registry": "replicated_log", "zk_session_timeout": "10secs"}
WAITS = "ZooKeeper records --quorum=2 for this cluster"


class Site:
    """A place of election, and the masters there."""

    def __init__(self, daemons, server, client, place):
        self.daemons, self.server, self.client, self.place = daemons, server, client, place
        self.node, self.url = f"{place}/log_replicas", server.url(place)

    def start(self, quorum, kind=ElectedMaster):
        return self.daemons(kind(self.url, FLAGS | {"quorum": quorum})).start()

    def start_three(self, kind=ElectedMaster):
        masters = [self.start(2, kind) for _ in range(3)]
        recovered_leader(masters)
        eventually(lambda: all(map(votes, masters)), 60, "all replicas vote", 0.2)
        return masters

    def kill(self, *masters):
        for master in masters:
            master.kill()
        delete_nodes(self.server, self.place, *masters)

    def record(self):
        return self.client.get(self.node)[0]

    def wait_record(self, data):
        eventually(lambda: self.record() == data, 60, f"the record {data}", 0.1)


@pytest.fixture
def site(daemons, zookeeper, kazoo, path):  # noqa: F811
    return Site(daemons, zookeeper, kazoo, path)


def votes(master):
    return http.get_json(master.address, "/metrics/snapshot")["registrar/log/recovered"]


def recovered_leader(masters):
    def works(master):
        call = {"type": "GET_VERSION"}
        return master.alive() and http.post_json(master.address, "/api/v1", call).status == 200

    return eventually(lambda: next(filter(works, masters), None), 90, "a leader", 0.2)


def check_waits(master):
    master.wait_logged(WAITS)
    never(lambda: votes(master) or master.leads(), 1, "the empty master votes or leads")


@ours_only
def test_an_empty_master_waits_and_joins_once_its_quorum_is_right(site, tmp_path):
    old = site.start_three()
    Mesos(tmp_path, recovered_leader(old).address)("weight set precious 3")
    site.wait_record(b"quorum=2")
    site.kill(*old)

    new = site.start(1)
    check_waits(new)
    wait_finding(Mesos(tmp_path, new.address), "no_leader", WAITS)

    site.kill(new)
    new.flags["quorum"] = 2
    masters = [master.start() for master in (new, *old[:2])]

    def weights_once_it_votes():
        assert new.alive(), new.log()[-3000:]
        leader = next((master for master in masters if master.leads()), None)
        return leader and votes(new) and http.get_json(leader.address, "/weights")

    weights = eventually(weights_once_it_votes, 150, "a leader, and the new master votes", 0.2)
    assert [weight["role"] for weight in weights] == ["precious"]
    assert all(master.alive() for master in old[:2])


@ours_only
def test_a_master_with_the_registry_leads_alone_and_removes_the_record(site):
    masters = site.start_three()
    site.wait_record(b"quorum=2")
    site.kill(*masters)

    survivor = masters[0]
    survivor.flags["quorum"] = 1
    recovered_leader([survivor.start()])
    site.wait_record(b"")

    site.kill(survivor)
    shutil.rmtree(survivor.work_dir / "replicated_log")
    recovered_leader([survivor.start()])


@ours_only
def test_starting_afresh_needs_the_password_and_clears_only_the_record(site, tmp_path):
    anonymous = Mesos(tmp_path, site.url)
    site.url = site.server.url(site.place, "user:secret")
    old = site.start_three()
    site.wait_record(b"quorum=2")
    for master in old:
        master.stop()
    eventually(lambda: not site.client.get_children(site.node), 60, "the sessions have ended", 0.2)
    new = site.start(1)
    check_waits(new)
    assert "mesos registry forget-quorum" in new.log()

    (tmp_path / "zk").write_text(f"{site.url}\n")
    forget = f"registry forget-quorum --master=file://{tmp_path}/zk"
    assert "user and password" in anonymous("registry forget-quorum --yes", status=4)
    assert "ZooKeeper's URL" in anonymous("registry forget-quorum --master", new.address, status=1)
    assert "--yes" in anonymous(forget, status=5)
    assert "Nothing was changed" in anonymous(forget, "--plan")
    assert site.record() == b"quorum=2"

    before = site.client.get_children(site.node), site.client.get_acls(site.node)[0]
    assert anonymous(forget, "--yes") == f"Forgot the quorum of 2 in {site.node}.\n"
    recovered_leader([new])
    assert (site.client.get_children(site.node), site.client.get_acls(site.node)[0]) == before
    assert "records no quorum" in anonymous(forget)


@ours_only
@pytest.mark.parametrize("obstacle", ["not authenticated", "it holds unknown data"])
def test_a_record_that_cannot_be_written_stops_nobody(site, obstacle):
    is_locked = obstacle == "not authenticated"
    data = b"" if is_locked else b"10.0.0.1"
    rights = make_acl("world", "anyone", read=True, create=True, delete=True, write=not is_locked)
    site.client.ensure_path(site.place)
    site.client.create(site.node, data, [rights])

    masters = site.start_three()
    leader = recovered_leader(masters)
    leader.wait_logged(f"Failed to set '{site.node}' in ZooKeeper: {obstacle}")
    assert leader.leads()

    site.kill(*masters)
    recovered_leader([site.start(1)])
    assert site.record() == data


@ours_only
def test_a_master_that_is_elected_without_a_quorum_records_nothing(site):
    master = site.start(2).wait_leads(60)
    never(site.record, 1, "a quorum is recorded")

    site.kill(master)
    master.flags["quorum"] = 1
    recovered_leader([master.start()])
    assert site.client.get(site.node)[1].version == 0


def test_masters_agents_and_detectors_work_beside_a_record(target, site, daemons):
    """On Apache Mesos, this shows that a rollback can leave the record where it is."""
    site.client.create(site.node, b"quorum=3", makepath=True)
    masters = site.start_three(MASTERS[target])
    daemons(AGENTS[target](site.url, {"registration_backoff_factor": "50ms"})).start(wait=False)

    for _ in "before", "after a failover":
        leader = recovered_leader(masters)
        eventually(lambda leader=leader: http.get_json(leader.address, "/slaves")["slaves"], 90)
        resolved = subprocess.check_output([BIN_DIR / "mesos-resolve", site.url], text=True)
        assert leader.address in resolved
        site.kill(leader)

    site.wait_record(b"quorum=3" if target == "upstream" else b"quorum=2")
