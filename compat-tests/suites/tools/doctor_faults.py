"""Doctor and the metrics report an agent's failed or hung disks, undeleted data and lost ID."""

import contextlib
import itertools
import json
import os
import shutil
import subprocess
import time
from pathlib import Path

import pytest

from harness import privileges
from harness.batch import Batch
from harness.cluster import OracleAgent, OurAgent
from harness.long import long
from harness.persistent_volumes import volume
from harness.waiting import eventually, never, takes
from suites.tools.support.faulty_agent import (
    FaultyAgent,
    frozen,
    loop_disk,
    mounted,
    run,
    with_data_disk,
)

pytestmark = pytest.mark.ours_only("Apache Mesos has no doctor, and exits when a write fails")
needs_mounts = privileges.needs(privileges.MOUNTS)
needs_loops = pytest.mark.skipif(not os.path.exists("/dev/loop-control"), reason="no loop devices")
VOLUME = "volumes/roles/dev/a"


@pytest.fixture
def stack():
    with contextlib.ExitStack() as made:
        yield made


@pytest.fixture
def start(stack, daemons):
    """The daemons end before their disks are unmounted."""

    def make(**flags):
        site = FaultyAgent(daemons, **flags)
        stack.callback(site.batch.scheduler.close)
        return site

    return make


@needs_mounts
@pytest.mark.parametrize(
    ("fault", "repair", "error"),
    [("ro", "rw", "Read-only file system"), ("nr_inodes=1", "nr_inodes=99", "No space left")],
)
def test_a_bad_data_disk_is_named_until_it_is_repaired(start, stack, tmp_path, fault, repair, error):
    disk = stack.enter_context(mounted(tmp_path / "data", "-t", "tmpfs", "-o", fault, "data"))
    source, resources = with_data_disk(disk)
    site = start(resources=resources)
    site.operate("CREATE", volume(source=source))

    evidence = site.wait_finding("data_disk_failing")
    assert f"{disk / VOLUME}': {error}" in evidence
    assert site.durations().keys() == {("data_disk_failing", "error")}
    site.agent.wait_logged("checkpoints until they can be written")
    assert "writing into a reserve" not in site.agent.log()

    run("mount", "-o", f"remount,{repair}", disk)
    site.wait_cleared("data_disk_failing")
    assert (disk / VOLUME).is_dir()
    assert site.durations() == {}


@contextlib.contextmanager
def destroyed_with_immutable_file(site):
    path = site.agent.work_dir / VOLUME
    site.operate("CREATE", volume())
    eventually(path.exists, 60)
    (path / "rows").write_text("row")
    if subprocess.run(["chattr", "+i", path / "rows"], check=False).returncode:
        pytest.skip("not allowed here: immutable files")

    try:
        site.operate("DESTROY", volume())
        yield path
    finally:
        run("chattr", "-i", path / "rows")


def test_undeleted_data_is_reported_also_after_a_restart_until_it_is_deleted(start):
    site = start()
    with destroyed_with_immutable_file(site) as path:
        assert f"{path}': Operation not permitted" in site.wait_finding("volumes_undeleted")
        site.restart_agent()
        assert site.durations().keys() == {("volumes_undeleted", "error")}
        assert str(path) in site.wait_finding("volumes_undeleted")

    site.operate("CREATE", volume("b"))
    site.wait_cleared("volumes_undeleted")
    assert site.durations() == {}
    assert not path.exists()


def test_a_reader_whom_acls_restrict_gets_no_paths(start):
    nobody = {"principals": {"type": "ANY"}, "roles": {"type": "NONE"}}
    site = start(master_flags={"acls": json.dumps({"view_roles": [nobody]})})
    with destroyed_with_immutable_file(site):
        assert site.wait_finding("volumes_undeleted").endswith("; its log has the details")


def reboot(site, **flags):
    """Returns the agent's ID afterwards."""
    site.stop_agent()
    boot_id = site.agent.work_dir / "meta/boot_id"
    boot_id.unlink()
    boot_id.write_text("00000000-0000-0000-0000-000000000000")

    site.agent.flags.update(flags)
    site.agent.start(wait=False)
    agent_id = site.agent.wait_registered(60)
    eventually((site.agent.work_dir / f"meta/slaves/{agent_id}/slave.info").exists, 60)
    return agent_id


def test_a_new_id_is_reported_until_the_volumes_are_used_or_destroyed(start):
    site = start(hostname="agent1", reconfiguration_policy="safe")
    for name in "ab":
        site.operate("CREATE", volume(name))
    eventually((site.agent.work_dir / "volumes/roles/dev/b").exists, 60)
    assert reboot(site) == site.agent_id
    assert site.durations() == {}

    assert reboot(site, hostname="agent1.prod.example") != site.agent_id
    evidence = site.wait_finding("agent_id_changed")
    assert f"it lost the ID {site.agent_id}" in evidence
    assert "from agent1 to agent1.prod.example; no task has used 2 volumes" in evidence
    assert site.durations().keys() == {("agent_id_changed", "reboot")}

    site.start_with(volume("a"), "db", "true")
    site.batch.finish(["db"])
    eventually(lambda: "used 1 volume since" in site.findings()["agent_id_changed"], 60)
    site.operate("DESTROY", volume("b"))
    site.wait_cleared("agent_id_changed")


def test_a_new_id_without_volumes_is_no_fault(start):
    site = start(hostname="agent1")
    assert reboot(site, hostname="agent1.prod.example") != site.agent_id
    site.batch.start("job", "exec sleep 900")
    assert site.durations() == {}


def start_with_nested_path(site):
    site.operate("CREATE", volume(path="db/data"))
    site.start_with(volume(path="db/data"), "db", "exec sleep 900")
    site.batch.wait(["db"], ["TASK_RUNNING"])


def test_the_volume_of_a_stopped_agent_is_not_checked(start):
    site = start()
    start_with_nested_path(site)
    site.stop_agent()

    site.wait_not_checked("has mounted 1 volume with a '/' in the path: it did not reply")
    assert "volumes_unmounted" not in site.findings()


def test_the_volume_of_apaches_agent_is_reported(start):
    site = start(agent_class=OracleAgent)
    start_with_nested_path(site)
    assert "'a' is not mounted at 'db/data'" in site.wait_finding("volumes_unmounted")


@long
@pytest.mark.parametrize(("kind", "expected"), [(OurAgent, "0"), (OracleAgent, "1")])
def test_the_series_counts_a_volume_only_for_apaches_agent(start, kind, expected):
    site = start(agent_class=kind, master_flags={"agent_ping_timeout": "3secs"})
    start_with_nested_path(site)

    # The leader asks its agents for the first time after two minutes.
    never(lambda: site.series("volumes_unmounted") not in (None, "0"), 60, interval=1)
    if expected == "0":
        never(lambda: site.series("volumes_unmounted") != "0", 90, interval=1)
    eventually(lambda: site.series("volumes_unmounted") == expected, 180, interval=1)


@pytest.fixture
def disk(request, stack, tmp_path):
    kind = getattr(request, "param", "ext4")
    if not shutil.which(f"mkfs.{kind}"):
        pytest.skip(f"not installed: mkfs.{kind}")
    return stack.enter_context(loop_disk(tmp_path / "disk", kind))


def start_waiting_task(site, tmp_path):
    """It ends when the returned file exists."""
    command = {"value": f"until [ -e {tmp_path}/go ]; do sleep 0.2; done"}

    # The harness ends leftover executors by this path, which a separate work directory lacks.
    marker = {"name": "AGENT_DIRECTORY", "value": f"{site.agent.directory}/"}
    site.batch.start("job", command | {"environment": {"variables": [marker]}})
    return tmp_path / "go"


def fail(disk):
    kind, device = run("findmnt", "-no", "FSTYPE,SOURCE", disk).split()
    if kind == "xfs":
        run("xfs_io", "-x", "-c", "shutdown", disk)
    else:
        Path("/sys/fs/ext4", Path(device).name, "trigger_fs_error").write_text("test")


@long
@needs_mounts
@needs_loops
@pytest.mark.parametrize("disk", ["ext4", "xfs"], indirect=True)
def test_a_failed_file_system_is_reported_with_its_error(start, disk, tmp_path):
    site = start(work_dir=disk)
    end = start_waiting_task(site, tmp_path)

    fail(disk)
    end.touch()

    eventually(lambda: "has failed for" in site.findings()["disk_read_only"], 90, interval=1)
    assert f"Failed to write '{disk}/meta" in site.findings()["disk_read_only"]
    assert site.durations()["disk_read_only", "error"] >= 30


@long
@needs_mounts
@needs_loops
@pytest.mark.parametrize("disk", ["ext4", "xfs"], indirect=True)
def test_a_failed_file_system_is_reported_if_only_launches_write(start, disk):
    site = start(work_dir=disk)
    batch = Batch(site.master.address, "no-checkpoints", checkpoint=False)
    names = (f"job-{number}" for number in itertools.count())
    fail(disk)

    def evidence():
        batch.launch([next(names)], "true")
        return site.findings()["disk_read_only"].partition("has failed for")[2]

    with contextlib.closing(batch.scheduler), takes(at_least=30):
        assert f"Failed to write '{disk}/slaves" in eventually(evidence, 90, interval=2)


@long
@needs_mounts
@needs_loops
def test_a_hung_write_is_reported_until_it_returns(start, disk, tmp_path):
    site = start(work_dir=disk)
    end = start_waiting_task(site, tmp_path)

    with takes(at_least=30), frozen(disk):
        site.batch.launch(["new"], "true")
        end.touch()
        assert "writing to its --work_dir has hung for" in site.wait_finding("disk_read_only", 90)
        assert site.durations().keys() == {("disk_read_only", "hang")}
        site.agent.wait_logged("A write to the work directory has hung for")

    site.wait_cleared("disk_read_only")
    site.batch.finish(["job"])


@long
@needs_mounts
@needs_loops
def test_a_disk_that_keeps_stalling_for_5_seconds_is_no_fault(start, disk):
    site = start(work_dir=disk)
    names, deadline = [], time.monotonic() + 50
    for number in itertools.takewhile(lambda _: time.monotonic() < deadline, itertools.count()):
        names.append(f"job-{number}")
        with frozen(disk):
            site.batch.launch(names[-1:], "true")
            never(lambda: "disk_read_only" in site.findings() or site.durations(), 5, interval=0.5)

    site.batch.finish(names)


@long
@needs_mounts
@needs_loops
def test_a_deletion_may_take_long_but_a_creation_may_not(start, disk):
    source, resources = with_data_disk(disk)
    site = start(resources=resources)
    site.operate("CREATE", volume(source=source))
    eventually((disk / VOLUME).exists, 60)

    # To the agent, this looks like a volume with very many files.
    with frozen(disk):
        site.operate("DESTROY", volume(source=source))
        site.agent.wait_logged("Deleting persistent volume")
        never(lambda: site.findings() or site.durations(), 40, interval=1)
    eventually(lambda: not (disk / VOLUME).exists(), 60)

    with frozen(disk):
        site.operate("CREATE", volume(source=source))
        assert str(disk / VOLUME) in site.wait_finding("data_disk_failing", 90)
        assert site.durations().keys() == {("data_disk_failing", "hang")}
    site.wait_cleared("data_disk_failing")
