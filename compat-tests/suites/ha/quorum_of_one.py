"""Several masters with --quorum=1: a new cluster gets a leader, and no other master starts a second registry."""

import contextlib
import shutil
import signal
import threading

import pytest

from harness import http
from harness.election import kazoo, path, zookeeper  # noqa: F401
from harness.long import long
from harness.waiting import eventually, never
from harness.zookeeper import ElectedMaster, GenuineMaster, Proxy, nodes

pytestmark = pytest.mark.needs("mesos-master")
ours_only = pytest.mark.ours_only("in 1.11.0, each of these masters has a registry of its own")
FLAGS = {"registry": "replicated_log", "quorum": 1, "zk_session_timeout": "8secs"}


@pytest.fixture
def new_master(daemons, zookeeper, path):  # noqa: F811
    return lambda kind=ElectedMaster: daemons(kind(zookeeper.url(path), FLAGS))


def identity(master):
    return http.get_json(master.address, "/replica/identity")


def wait_listed(master, count):
    eventually(lambda: len(http.get_json(master.address, "/doctor")["masters"]) == count, 60, f"{count} listed masters", interval=0.3)


def leader_of(masters):
    return eventually(lambda: next((master for master in masters if master.leads()), None), 60, "a leader", interval=0.2)


def stay_out(masters):
    never(lambda: any(identity(master)["admitted"] for master in masters), 2, "an empty replica is admitted")


def test_three_new_masters_elect_a_leader(target, new_master, zookeeper):  # noqa: F811
    zookeeper.process.send_signal(signal.SIGSTOP)
    try:
        masters = [new_master(GenuineMaster if target == "upstream" else ElectedMaster).start() for _ in range(3)]
    finally:
        zookeeper.process.send_signal(signal.SIGCONT)
    assert leader_of(masters)


@pytest.fixture
def founded(daemons, new_master, zookeeper, path, kazoo):  # noqa: F811
    """Three masters, of which the first reads the list of replicas only when all are on it."""
    others_are_listed = threading.Event()

    def hold_back(data):
        if b"0000000000" in data:
            others_are_listed.wait(60)
        return data

    with contextlib.closing(Proxy(zookeeper.port, change=hold_back)) as proxy:
        first = daemons(ElectedMaster(proxy.url(path), FLAGS | {"zk_session_timeout": "20secs"})).start()
        eventually(lambda: kazoo.exists(f"{path}/log_replicas/0000000000"), 60, "the first master is listed")
        others = [new_master().start() for _ in range(2)]
        eventually(lambda: len(kazoo.get_children(f"{path}/log_replicas")) == 3, 60, "all masters are listed")
        others_are_listed.set()
        yield [first.wait_leads(60), *others]


@ours_only
def test_one_initializes_and_no_other_takes_its_place(founded, kazoo, path):  # noqa: F811
    first, second, third = founded
    first.wait_logged("so this one initializes the registry alone")
    second.wait_logged("3 masters need --quorum=2")
    registry_id = eventually(lambda: identity(first)["id"], 60, "the registry has an ID")
    assert len(nodes(kazoo, path)) == 1

    for master in (first, third):
        master.stop()
    for name in kazoo.get_children(f"{path}/log_replicas"):
        if second.address.encode() not in kazoo.get(f"{path}/log_replicas/{name}")[0]:
            kazoo.delete(f"{path}/log_replicas/{name}")
    wait_listed(second, 1)
    stay_out([second])
    stay_out([second, third.start()])
    assert identity(first.start().wait_leads(60))["id"] == registry_id


@long
@ours_only
def test_they_start_again_with_the_quorum_that_they_name(founded):
    for master in founded:
        master.stop()
        master.flags["quorum"] = 2
    shutil.rmtree(founded[0].work_dir / "replicated_log")
    for master in founded:
        master.start()
    leader_of(founded)
    eventually(lambda: all(identity(master)["id"] for master in founded), 60, "all replicas vote")


@ours_only
def test_empty_masters_do_not_initialize_on_a_path_that_a_master_has_used(new_master, kazoo, path):  # noqa: F811
    earlier = kazoo.create(f"{path}/log_replicas/", f"log-replica(1)@{new_master().address}".encode(), sequence=True, makepath=True)
    masters = [new_master().start() for _ in range(2)]
    for master in masters:
        master.wait_logged("3 masters need --quorum=2")
    kazoo.delete(earlier)
    wait_listed(masters[0], 2)
    stay_out(masters)


@long
@ours_only
@pytest.mark.parametrize("kind", [ElectedMaster, GenuineMaster])
def test_an_empty_master_does_not_succeed_a_single_master_that_it_has_seen(new_master, kind):
    old = new_master(kind).start().wait_leads(60)
    new = new_master().start()
    eventually(lambda: identity(new)["empty"] == "excluded", 60, "the new master has asked the old one")
    old.kill()
    wait_listed(new, 1)
    stay_out([new])


@long
@ours_only
def test_the_entry_of_a_dead_predecessor_only_delays_a_single_master(new_master):
    new_master().start().wait_leads(60).kill()
    assert identity(new_master().start().wait_leads(60))["admitted"]
