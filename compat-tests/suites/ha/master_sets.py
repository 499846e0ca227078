"""Which masters form a cluster: a wrong ZooKeeper path is refused, and legitimate moves and changes of size keep the registry."""

import json
import shutil

import pytest

from harness import http
from harness.cli import Mesos
from harness.election import path, zookeeper  # noqa: F401
from harness.ensemble import Ensemble, run, wait_healthy
from harness.long import long
from harness.waiting import eventually
from harness.zookeeper import ElectedMaster, GenuineMaster, closing

pytestmark = [pytest.mark.ours_only("Apache Mesos has no registry ID"), pytest.mark.needs("mesos", "mesos-master")]
FLAGS = {"registry": "replicated_log", "quorum": 1, "zk_session_timeout": "8secs"}


@pytest.fixture
def url(zookeeper, path):  # noqa: F811
    return zookeeper.url(path)


def registry_id(master):
    return eventually(lambda: http.get_json(master.address, "/replica/identity")["id"], 60, "the registry has an ID")


def shared_id(masters):
    (found,) = {registry_id(master) for master in masters}
    return found


def weigh(mesos, role):
    eventually(lambda: run(mesos, f"mesos weight set {role} 3").returncode == 0, 90, "a leader stores the weight", interval=0.2)


def weights(mesos):
    return eventually(lambda: (done := run(mesos, "mesos weight list")).returncode == 0 and done.stdout, 90, "a leader", interval=0.2)


def restart(master, wait=True, **flags):
    master.stop()
    master.flags.update(flags)
    return master.start(wait)


def restore(mesos, backup, masters):
    for master in masters:
        master.work_dir.mkdir(parents=True, exist_ok=True)
        mesos(f"registry restore {backup} --yes --work-dir {master.work_dir}")


def test_a_master_on_another_clusters_path_exits_and_both_registries_stay(daemons, url, zookeeper, path):  # noqa: F811
    prod, staging = (daemons(ElectedMaster(f"{url}-{name}", FLAGS)).start() for name in ("prod", "staging"))
    of_prod, of_staging = (Mesos(master.directory, master.address) for master in (prod, staging))
    weigh(of_prod, "first")
    weigh(of_staging, "precious")
    assert registry_id(prod) != (own := registry_id(staging))

    assert restart(staging, wait=False, zk=f"{url}-prod", zk_session_timeout="60secs").wait_ended(60) == 1
    with closing(zookeeper.client()) as client:
        assert len(client.get_children(f"{path}-prod/log_replicas")) == 1, "the refused master is still listed"
    assert f"belongs to another cluster than the master at {prod.address}" in staging.log()
    assert "Keep both" in staging.log() and "away" not in staging.log().split("belongs to another cluster")[1]
    assert "The replica of the log votes" not in staging.log()

    restart(staging, zk=f"{url}-elsewhere", cluster="renamed")
    restart(prod)
    weigh(of_prod, "second")
    assert ("precious" in (kept := weights(of_staging)), "second" in kept, registry_id(staging)) == (True, False, own)
    assert "precious" not in weights(of_prod)


def test_a_damaged_id_is_replaced_and_that_of_a_deleted_log_is_forgotten(daemons, url):
    master = daemons(ElectedMaster(url, FLAGS)).start()
    first, file = registry_id(master), master.work_dir / "replicated_log/REGISTRY_ID"
    master.stop()
    file.write_bytes(f"\ufeff{first.upper()}\r\n".encode())
    assert registry_id(master.start()) == first
    master.stop()
    file.write_bytes(b"\0" * 37)
    assert (second := registry_id(restart(master, zk=f"{url}-2"))) != first
    assert "Ignoring the registry ID" in master.log()
    master.stop()
    for other in set(file.parent.iterdir()) - {file}:
        other.unlink()
    assert registry_id(restart(master, zk=f"{url}-3")) != second


def test_one_master_grows_to_three_by_the_procedure_that_doctor_names(daemons, url, tmp_path):
    mesos, backup = Mesos(tmp_path, url), tmp_path / "registry.json"
    masters = [daemons(ElectedMaster(url, FLAGS | {"quorum": quorum})) for quorum in (1, 2, 2)]
    masters[0].start()
    weigh(mesos, "precious")
    before = registry_id(masters[0])
    restart(masters[0], quorum=2)
    for master in masters[1:]:
        master.start()
    eventually(lambda: "From one master to three" in run(mesos, "mesos doctor").stdout, 60, "doctor names the procedure", interval=0.3)

    for master in masters[1:]:
        master.stop()
    restart(masters[0], quorum=1)
    assert "precious" in weights(mesos)
    mesos(f"registry backup {backup}")
    masters[0].stop()
    masters[0].flags["quorum"] = 2
    restore(mesos, backup, masters)
    for master in masters:
        master.start()
    wait_healthy(mesos)
    assert "precious" in weights(mesos)
    assert shared_id(masters) != before


@long
def test_five_masters_shrink_to_three_while_a_task_runs(daemons, url, tmp_path):
    site = Ensemble(daemons, url, tmp_path)
    site.start_agent()
    site.start_task()
    own = shared_id(site.masters)
    for master in site.masters:
        restart(master, quorum=3)
    site.add(quorum=3)
    site.add(quorum=3)
    site.check_task()
    assert shared_id(site.masters) == own
    weigh(site.mesos, "precious")

    for master in site.followers()[:2]:
        master.stop()
        shutil.rmtree(master.work_dir / "replicated_log")
        site.masters.remove(master)
    restart(site.leader())
    for master in [*site.followers(), site.leader()]:
        restart(master, quorum=2)
        eventually(lambda: [one["replica"] for one in report(site)["masters"]] == ["voting"] * 3, 90, "three votes", interval=0.3)
    eventually(lambda: run(site.mesos, "mesos task list | grep db").returncode == 0, 90, interval=0.3)
    site.check_task()
    site.leader().kill()
    assert "precious" in weights(site.mesos)


def report(site):
    return json.loads(run(site.mesos, "mesos doctor -o json").stdout)


@long
def test_three_masters_move_to_another_path_at_once_and_refuse_nobody(daemons, url, tmp_path):
    site = Ensemble(daemons, url, tmp_path)
    weigh(site.mesos, "precious")
    own = shared_id(site.masters)
    for master in site.masters:
        master.stop()
    for master in site.masters:
        restart(master, wait=False, zk=f"{url}-new", cluster="renamed")
    mesos = Mesos(tmp_path, f"{url}-new")
    wait_healthy(mesos)
    assert ("precious" in weights(mesos), shared_id(site.masters)) == (True, own)


@long
def test_a_stranger_does_not_change_three_masters_and_a_restart_beside_it_works(daemons, url, tmp_path):
    site = Ensemble(daemons, url, tmp_path)
    shared_id(site.masters)
    stranger = daemons(ElectedMaster(f"{url}-staging", FLAGS)).start()
    registry_id(stranger)
    for follower in site.followers():
        follower.stop()
        restart(stranger, wait=False, zk=url)
        follower.start()
        assert stranger.wait_ended(60) == 1
    wait_healthy(site.mesos)


@long
def test_apache_mesos_opens_the_log_beside_the_id_and_ours_returns(daemons, url, tmp_path):
    site = Ensemble(daemons, url, tmp_path)
    own, ours = shared_id(site.masters), list(site.masters)
    theirs = [daemons(GenuineMaster(url, site.flags, port=master.port, directory=master.directory)) for master in ours]
    for step, (old, new) in enumerate([*zip(ours, theirs, strict=True), *zip(theirs, ours, strict=True)]):
        old.stop()
        new.start()
        weigh(site.mesos, f"role{step}")
    wait_healthy(site.mesos)
    assert ([step for step in range(6) if f"role{step}" not in weights(site.mesos)], shared_id(ours)) == ([], own)
