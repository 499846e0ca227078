"""`mesos migrate snapshot` and `verify` against the target's daemons: no alarm on a busy cluster, and one for each kind of loss."""

import json
import os
import shutil
import signal

import pytest

from harness.identity import USER
from harness import cluster as clusters
from harness import http
from harness.cli import Mesos
from harness.long import long
from harness.waiting import eventually
from suites.migration.support.gate import FAILED, UNDECIDED, VOLUME, Migration
from suites.migration.support.migrating_cluster import DISK, eggs

pytestmark = pytest.mark.needs("mesos", "mesos-migrate", *clusters.Cluster.HELPERS)
RELEASE = [{"type": "DESTROY", "destroy": {"volumes": [VOLUME]}}, {"type": "UNRESERVE", "unreserve": {"resources": [DISK]}}]


@pytest.fixture
def site_with(daemons, tmp_path, target):
    return lambda **flags: Migration(daemons, tmp_path, target, **flags)


def older(release):
    absent = pytest.mark.skipif(not eggs(release).exists(), reason=f"{release} is not installed: compat-tests/clients.py says why")
    return pytest.param(release, marks=[long, absent, pytest.mark.ours_only("one run is enough")])


@pytest.fixture(params=[None, *map(older, ["1.4.3", "1.5.3", "1.6.2", "1.7.3", "1.8.1", "1.9.0", "1.10.0"])], ids=lambda release: release or "target")
def site(request, site_with):
    return site_with(release=request.param)


def configure(site):
    site.operate("SET_QUOTA", quota_request={"role": "dev", "force": True, "guarantee": [{"name": "cpus", "type": "SCALAR", "scalar": {"value": 4}}]})
    site.operate("UPDATE_WEIGHTS", weight_infos=[{"role": "web", "weight": 2.5}])
    window = {"machine_ids": [{"hostname": "node7"}], "unavailability": {"start": {"nanoseconds": 4 * 10**18}}}
    site.operate("UPDATE_MAINTENANCE_SCHEDULE", schedule={"windows": [window]})


def test_a_busy_cluster_passes_across_a_restart_of_its_agent(site):
    configure(site)
    web, ending = site.framework("web"), site.framework("ending")
    web.start("stays", "SECRET=hunter2 sleep 1000", labels={"labels": [{"key": "token", "value": "hunter2"}]})
    web.start("killed", "sleep 1000")
    site.gated(web, "finishes", "true")
    site.gated(web, "fails", "exit 3")
    ending.start("torn-down", "sleep 1000")
    exposed = site.framework("exposed", checkpoint=False)
    exposed.start("exposed", "sleep 1000")
    site.reserve(web)

    taken = site.snapshot()
    assert taken["recorded"] == {"agents": 1, "tasks": 6, "reservations": 1, "volumes": 1, "quotas": 1, "weights": 1, "maintenance_windows": 1}
    assert [task["id"] for task in taken["tasks_without_checkpoint"]] == ["exposed"]
    assert "hunter2" not in site.file.read_text()
    assert site.file.stat().st_mode & 0o777 == 0o600

    site.release(web, "finishes")
    site.release(web, "fails")
    web.scheduler.kill("killed")
    web.wait(["killed"])
    web.start("deployed", "sleep 1000")
    site.tear_down(ending)
    assert site.verify(0) == {}

    site.stop_agent()
    assert site.verify(UNDECIDED, "")["undecided"] == [("agent", site.agent_id)]
    site.agent.start(wait=False)
    options = f"--wait=3m --canary --canary-role=dev --canary-user={USER}"
    assert site.verify(0, options) == {"expected_losses": [("task", "exposed")]}
    assert site.report["canary_passed"] == [site.agent_id]


@long
@pytest.mark.parametrize("release", [None, older("1.4.3"), older("1.8.1")])
def test_after_a_failover_the_agent_explains_what_the_master_has_forgotten(site_with, release):
    """Without ZooKeeper, the agent notices the new master when the pings stay away."""
    site = site_with(release=release, master_flags={"agent_ping_timeout": "6secs"})
    configure(site)
    web, ending = site.framework("web"), site.framework("ending")
    web.start("stays", "sleep 1000")
    site.gated(web, "finishes", "true")
    site.gated(web, "fails", "exit 3")
    ending.start("torn-down", "sleep 1000")
    site.reserve(web)
    site.snapshot()
    site.release(web, "finishes")
    site.release(web, "fails")
    site.tear_down(ending)
    web.accept(lambda _: RELEASE)
    eventually(lambda: not site.agent.state()["reserved_resources"], 60, "the disk is released")
    site.master.kill()
    site.master.start()
    eventually(lambda: clusters.agent_active(site.master.address), 120, "the agent is back")
    assert site.verify(UNDECIDED, "--wait=3s") == {"undecided": [("framework", web.scheduler.framework_id)]}
    web.scheduler.subscribe()
    assert site.verify(0) == {}


def test_what_a_framework_releases_passes_and_what_else_disappears_fails(site):
    configure(site)
    batch = site.framework("db")
    site.reserve(batch)
    site.snapshot()
    batch.accept(lambda _: RELEASE)
    eventually(lambda: not site.reserved(), 60, "the disk is released")
    assert site.verify(0) == {}

    site.reserve(batch)
    eventually(site.reserved, 60, "the disk is reserved")
    batch.scheduler.call("TEARDOWN")
    batch.scheduler.wait_end(60)
    site.snapshot()
    agent, lost = {"value": site.agent_id}, []
    volume, disk = ({name: value for name, value in one.items() if name != "allocation_info"} for one in (VOLUME, DISK))
    for finding, call, part in [
        (("volume", "data"), "DESTROY_VOLUMES", {"agent_id": agent, "volumes": [volume]}),
        (("reservation", "disk(dev):64"), "UNRESERVE_RESOURCES", {"agent_id": agent, "resources": [disk]}),
        (("quota", "dev"), "REMOVE_QUOTA", {"role": "dev"}),
        (("weight", "web"), "UPDATE_WEIGHTS", {"weight_infos": [{"role": "web", "weight": 1}]}),
        (("maintenance", "node7"), "UPDATE_MAINTENANCE_SCHEDULE", {"schedule": {}}),
    ]:
        site.operate(call, **part)
        lost.append(finding)
        assert site.verify(FAILED) == {"lost": sorted(lost)}


def test_a_restart_that_loses_a_task_the_reservations_or_the_agent_fails(site_with):
    site = site_with()
    batch = site.framework("db")
    batch.start("victim", f"echo $PPID $$ >{site.directory}/pids; exec sleep 1000")
    pids = eventually(lambda: (site.directory / "pids").read_text().split(), 60, "the task has started")
    site.reserve(batch)
    site.snapshot()
    site.stop_agent()
    for pid in pids:
        os.kill(int(pid), signal.SIGKILL)
    site.agent.start(wait=False)
    assert site.verify(FAILED) == {"lost": [("task", "victim")]}
    batch.wait(["victim"])

    site.snapshot()
    site.stop_agent()
    shutil.rmtree(site.agent.work_dir / "meta/resources")
    site.agent.start(wait=False)
    assert site.verify(FAILED) == {"lost": [("reservation", "disk(dev):64"), ("volume", "data")]}

    batch.start("second", "sleep 1000")
    site.snapshot()
    site.stop_agent()
    (site.agent.work_dir / "meta/slaves/latest").unlink()
    site.agent.start(wait=False)
    assert site.verify(FAILED) == {"lost": [("agent", site.agent_id), ("task", "second")]}


@long
def test_a_task_that_its_health_check_kills_is_undecided_only_after_a_restart(site_with):
    site = site_with()
    batch = site.framework("web")
    for name in ("early", "late"):
        check = {"type": "COMMAND", "command": {"value": f"test ! -e {site.directory / name}"}, "delay_seconds": 0, "interval_seconds": 1,
                 "timeout_seconds": 120, "grace_period_seconds": 0, "consecutive_failures": 1}
        batch.start(name, "sleep 1000", health_check=check)
        site.wait_health(batch, name, True)
    site.snapshot()
    (site.directory / "early").touch()
    batch.wait(["early"])
    assert site.verify(UNDECIDED, "") == {"undecided": [("service", "early")]}
    batch.start("early-2", "sleep 1000")
    assert site.verify(0) == {}

    site.snapshot()
    site.stop_agent()
    site.agent.start(wait=False)
    assert site.verify(0) == {}
    (site.directory / "late").touch()
    batch.wait(["late"])
    batch.start("late-2", "sleep 1000")
    assert site.verify(UNDECIDED) == {"undecided": [("task", "late")]}


@long
def test_a_deactivated_agent_that_does_not_return_is_undecided(site_with):
    site = site_with()
    site.operate("DEACTIVATE_AGENT", agent_id={"value": site.agent_id})
    site.snapshot()
    assert site.verify(0) == {}
    site.agent.kill()
    eventually(lambda: http.get_json(site.master.address, "/metrics/snapshot")["master/slaves_disconnected"], 60, "the master has noticed")
    site.mesos("migrate verify", str(site.file), status=UNDECIDED)
    site.agent.start(wait=False)
    assert site.verify(0) == {}


def test_a_task_that_master_and_agent_have_forgotten_is_undecided(site_with):
    site = site_with(master_flags={"max_completed_tasks_per_framework": 0}, max_completed_executors_per_framework=0)
    batch = site.framework("jobs")
    site.gated(batch, "job", "true")
    site.snapshot()
    site.release(batch, "job")
    eventually(lambda: not site.agent.state()["frameworks"], 60, "the agent has forgotten the task")
    assert site.verify(0) == {}
    site.stop_agent()
    site.agent.start(wait=False)
    assert site.verify(UNDECIDED) == {"undecided": [("task", "job")]}


def test_another_principal_another_cluster_and_a_damaged_file_are_errors(own_master, tmp_path):
    (tmp_path / "credentials").write_text(json.dumps({"credentials": [{"principal": name, "secret": "hunter2"} for name in ("ann", "bob")]}))
    master = own_master(authenticate_http_readonly="true", credentials=tmp_path / "credentials")
    mesos, file = Mesos(tmp_path, master.address), tmp_path / "before.json"
    mesos.environment["MESOS_CLI_SECRET"] = "hunter2"
    assert "requires credentials" in mesos(f"migrate snapshot {file}", status=4)
    assert not file.exists()
    assert "Saved 0 agents" in mesos(f"migrate snapshot {file} --principal=ann")
    text = file.read_text()
    assert "hunter2" not in text
    assert "taken as 'ann', and cannot be verified as 'bob'" in mesos(f"migrate verify {file} --principal=bob", status=1)
    assert "another cluster" in mesos(f"migrate verify {file} --principal=ann --master={own_master().address}", status=1)
    file.write_text(json.dumps(json.loads(text), indent=8, sort_keys=True), encoding="utf-16", newline="\r\n")
    assert "PASSED" in mesos(f"migrate verify {file} --principal=ann")
    file.write_text(text[:-20])
    assert f"{file}: the file is truncated" in mesos(f"migrate verify {file} --principal=ann", status=1)
    assert "is not a regular file" in mesos(f"migrate snapshot {tmp_path} --principal=ann", status=1)
