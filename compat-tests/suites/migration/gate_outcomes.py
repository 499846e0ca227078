"""The migration gate stops when work stops: failing launches, unhealthy services, a lost vote, hidden tasks."""

import json
import socket

import pytest

from harness import http
from harness.cluster import Cluster
from harness.long import long
from harness.ports import free_port
from harness.v1_scheduler import V1Scheduler
from harness.waiting import eventually
from harness.zookeeper import ElectedMaster, GenuineMaster, missing
from suites.migration.support.gate import FAILED, UNDECIDED, Gate, Migration, health_check
from suites.migration.support.ordinary_work import replicated_masters

pytestmark = pytest.mark.needs("mesos", "mesos-migrate", *Cluster.HELPERS)


@pytest.fixture
def start(daemons, tmp_path, target):
    return lambda **flags: Migration(daemons, tmp_path, target, **{"executor_reregistration_timeout": "8secs"} | flags)


def test_jobs_that_fail_since_the_restart_fail_the_gate_and_not_the_next_one(start, tmp_path):
    site = start()
    batch = site.framework("billing")

    def run(first, last):
        names = [f"invoices-{number}" for number in range(first, last)]
        batch.launch(names, f"test ! -e {tmp_path}/broken || exit 42")
        batch.wait(names)

    run(0, 10)
    site.snapshot()
    site.restart_agent()
    assert site.verify(0) == {} and "No task has started" in site.evidence("not_tested")
    (tmp_path / "broken").touch()
    run(10, 16)
    assert site.verify(FAILED)["failing"] == [("agent", site.agent_id)]
    assert "invoices" in site.evidence("failing") and "status 42" in site.evidence("failing")

    site.snapshot()
    site.restart_agent()
    run(16, 22)
    assert site.verify(0, "") == {} and site.report["preexisting"]


def test_an_unhealthy_service_and_an_absent_scheduler_stop_the_gate_unless_they_are_old_trouble(start, tmp_path):
    site = start()
    batch = site.framework("shop")
    batch.start("web", "sleep 1000", health_check=health_check(f"test ! -e {tmp_path}/sick", 0.3))
    site.wait_health(batch, "web", True)
    site.snapshot()
    (tmp_path / "sick").touch()
    site.wait_health(batch, "web", False)
    batch.scheduler.close()
    eventually(lambda: http.get_json(site.master.address, "/metrics/snapshot")["master/frameworks_disconnected"], 60, "the master has noticed")
    assert site.verify(UNDECIDED, "") == {"undecided": [("framework", batch.scheduler.framework_id), ("service", "web")]}
    site.snapshot()
    assert site.verify(0, "") == {}


@pytest.mark.parametrize("acl, objects, cause", [
    ("view_tasks", "users", "0 of 1 running tasks"),
    pytest.param("get_endpoints", "paths", "/metrics/snapshot", marks=pytest.mark.ours_only("PyPI's master does not authorize its metrics")),
])
def test_what_acls_hide_never_passes(start, acl, objects, cause):
    site = start(master_flags={"acls": json.dumps({acl: [{"principals": {"type": "ANY"}, objects: {"type": "NONE"}}]})})
    batch = site.framework("shop")
    site.gated(batch, "web", "true")
    assert cause in site.mesos(f"migrate snapshot {site.file}", status=UNDECIDED)
    site.release(batch, "web")
    assert ("cluster", "snapshot") in site.verify(UNDECIDED, "")["undecided"]


def test_a_task_that_was_still_downloading_is_an_expected_loss(start):
    site = start()
    batch = site.framework("search")
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(60)
        batch.launch(["index"], {"value": "true", "uris": [{"value": f"http://127.0.0.1:{server.getsockname()[1]}/index"}]})
        with server.accept()[0]:
            site.snapshot()
            site.restart_agent()
            batch.wait(["index"])
    assert site.verify(0) == {"expected_losses": [("task", "index")]}


@long
@pytest.mark.skipif(bool(missing()), reason=str(missing()))
def test_a_migrated_master_that_cannot_vote_stops_the_gate(daemons, tmp_path, target):
    zk, masters = replicated_masters(daemons, GenuineMaster if target == "upstream" else ElectedMaster)
    gate = Gate(tmp_path, ",".join(master.address for master in masters))
    states = gate.snapshot()["masters"]
    assert gate.verify(0) == {} and ("replicas vote" in gate.evidence("not_tested")) == (target == "upstream")
    old = next(master for master in masters if not states[master.address]["leader"])

    def replace(running, **flags):
        running.kill()
        flags |= {"registry": "replicated_log", "quorum": 2}
        new = daemons(ElectedMaster(zk, flags, port=old.port, directory=old.directory)).start()
        new.until(lambda: http.get_json(new.address, "/metrics/snapshot").get("registrar/log/ensemble_size") == 3, 120, "knows three replicas")
        return new

    mute = replace(old, advertise_port=free_port())
    assert ("master", old.address) in gate.verify(UNDECIDED, "--wait=15s")["undecided"]
    assert gate.mesos.json("migrate status --timeout=60s")["next_step"]["id"] == "wait_for_masters"
    replace(mute)
    assert gate.verify(0) == {} and not gate.report["not_tested"]


def test_an_idle_scheduler_must_find_the_new_leader_if_it_has_a_failover_timeout(own_master, tmp_path):
    master = own_master()
    lasting = V1Scheduler(master.address, name="cron", failover_timeout=1000.0).subscribe()
    V1Scheduler(master.address, name="one-off").subscribe()
    gate = Gate(tmp_path, master.address)
    gate.snapshot()
    master.kill()
    master.start()
    assert gate.verify(UNDECIDED, "") == {"undecided": [("framework", lasting.framework_id)]}
    lasting.subscribe()
    assert gate.verify(0) == {} and "one-off" in gate.evidence("not_tested")


def test_a_snapshot_is_incomplete_while_the_leader_waits_for_agents(start):
    site = start()
    site.master.kill()
    site.agent.kill()
    site.master.start()
    assert "still waits for 1 agent" in site.mesos(f"migrate snapshot {site.file} --timeout=60s", status=UNDECIDED)


def test_a_snapshot_of_release_0_4_is_verified_without_services_and_launches(start):
    site = start()
    site.framework("shop").start("web", "sleep 1000")
    site.snapshot()
    site.file.write_text(json.dumps({key: value for key, value in json.loads(site.file.read_text()).items() if not key.startswith("work")}))
    assert site.verify(0) == {} and "release 0.4.0" in site.evidence("not_tested")


def test_replicas_that_a_restart_has_ended_must_be_replaced_even_without_a_health_check(start):
    site = start()
    batch = site.framework("shop", checkpoint=False)
    for name in ("worker-1", "worker-2"):
        batch.start(name, "sleep 1000")
    site.snapshot()
    site.restart_agent()
    assert ("service", "worker") in site.verify(UNDECIDED, "")["undecided"]
    for name in ("worker-3", "worker-4"):
        batch.start(name, "sleep 1000")
    assert list(site.verify(0)) == ["expected_losses"]


@pytest.mark.ours_only("doctor and --reconfiguration_policy=safe are ours")
def test_an_agent_that_has_shrunk_or_begun_to_flap_is_undecided(start):
    site = start(resources="cpus:2;mem:256;ports:[1000-1009]", reconfiguration_policy="safe")
    site.snapshot()
    site.restart_agent(resources="cpus:1.5;mem:512;ports:[1000-1004]")
    assert site.verify(UNDECIDED) == {"undecided": [("agent", site.agent_id)]}
    assert "cpus fell from 2 to 1.5, ports fell from 10 to 5." in site.evidence("undecided")
    site.snapshot()
    for _ in range(3):
        site.restart_agent()
    assert site.verify(UNDECIDED, "") == {"undecided": [("finding", "agents_flapping")]}
    site.snapshot()
    site.restart_agent()
    assert site.verify(0) == {} and "agents_flapping" in [one["id"] for one in site.report["other_findings"]]


@pytest.mark.ours_only("doctor is ours")
def test_one_restart_after_each_snapshot_is_not_flapping(start):
    site = start()
    for _ in range(3):
        site.snapshot()
        site.restart_agent()
        assert site.verify(0) == {}
    assert "agents_flapping" in [one["id"] for one in site.report["other_findings"]]
