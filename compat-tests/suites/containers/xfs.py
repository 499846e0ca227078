"""The isolator `disk/xfs` on a real XFS. The 1.11.0 from PyPI is built without it."""

import re
import subprocess

import pytest

from harness import cluster as clusters
from harness import guarded, http, messages
from harness.cgroups import disposable
from harness.waiting import eventually

pytestmark = [disposable, pytest.mark.ours_only("the 1.11.0 from PyPI has no disk/xfs")]
MB = 1 << 20
FLAGS = {"isolation": "filesystem/linux,docker/runtime,disk/xfs", "xfs_project_range": "[5000-5019]", "enforce_container_disk_quota": "true"}
FLAGS |= {"disk_watch_interval": "500ms", "container_disk_watch_interval": "500ms", "image_provisioner_backend": "overlay"}


def run(*command):
    return subprocess.check_output([str(part) for part in command], text=True)


@pytest.fixture(scope="module")
def mounted(tmp_path_factory):
    """Mounts a new XFS with these options."""
    run("modprobe", "--all", "loop", "xfs")
    points = []

    def mount(options):
        point, file = clusters.scratch("xfs"), tmp_path_factory.mktemp("xfs") / "image"
        run("truncate", "--size=2G", file)
        run("mkfs.xfs", "-q", file)
        run("mount", "-o", f"loop,{options}", file, point)
        points.append(point)
        return point

    yield mount
    for point in reversed(points):
        run("umount", "--lazy", point)
        point.rmdir()


@pytest.fixture(scope="module")
def xfs(mounted):
    return mounted("prjquota")


@pytest.fixture(scope="module")
def site(xfs):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(clusters, "SCRATCH", xfs)
        with guarded.started("linux", checkpoint=True, executor_reregistration_timeout="15secs", **FLAGS) as site:
            yield site


def project(path):
    return int(run("xfs_io", "-r", "-c", "lsproj", path).split()[-1])


def limits(xfs, number):
    """The soft and hard limit of a project in MB, as XFS's own tool shows them."""
    rows = (line.split() for line in run("xfs_quota", "-x", "-c", "report -p -b -n -N", xfs).splitlines())
    return next(((int(row[2]) >> 10, int(row[3]) >> 10) for row in rows if row and row[0] == f"#{number}"), (0, 0))


def disk(megabytes):
    return messages.scalar("disk", float(megabytes), allocation_info={"role": "dev"})


def write(path, megabytes):
    return f"busybox dd if=/dev/zero of={path} bs=1M count={megabytes} conv=fsync"


def overflows(path, megabytes):
    """A command that succeeds if this write finds no space. It leaves no file."""
    return f"({write(path, megabytes)} 2>&1; busybox rm {path}) | grep -q 'No space left on device'"


def free(site):
    return http.get_json(site.agent.address, "/metrics/snapshot")["containerizer/mesos/disk/project_ids_free"]


def statistics(site, sandbox):
    (container,) = (one for one in http.get_json(site.agent.address, "/containers") if one["container_id"] == sandbox.name)
    return container["statistics"]


def name_of(sandbox):
    return sandbox.parent.parent.name


def stop(site, sandbox):
    site.scheduler.kill(name_of(sandbox))
    assert site.end(name_of(sandbox))["state"] == "TASK_KILLED"


# upstream: ROOT_XFS_QuotaEnforcement.DiskUsageExceedsQuota
def test_writes_fail_at_the_quotas_of_sandbox_and_volume_and_statistics_show_both(site, xfs):
    volume, path = site.volume()
    eventually(path.exists)
    (path / "old").write_bytes(bytes(MB // 2))
    sandbox = site.running(f"{write('file', 2)} && {overflows('big', 3)} && {overflows('data/big', 1)}", disks=(disk(4), volume))
    assert project(sandbox / "file") == project(sandbox) != project(path) == project(path / "old")
    assert [limits(xfs, project(directory)) for directory in (sandbox, path)] == [(4, 4), (1, 1)]
    eventually(lambda: 2 * MB <= statistics(site, sandbox)["disk_used_bytes"] < 3 * MB, 30, "the sandbox's usage is reported")
    used = statistics(site, sandbox)
    (of_volume,) = used["disk_statistics"]
    assert (used["disk_limit_bytes"], of_volume["limit_bytes"], of_volume["persistence"]["id"]) == (4 * MB, MB, path.name)
    assert MB // 2 <= of_volume["used_bytes"] <= MB
    stop(site, sandbox)


def test_writes_into_the_image_count_toward_the_sandbox(site):
    site.output(f"{write('file', 3)} && echo > /bin/new && {overflows('/big', 2)}", user="root", disks=(disk(4),), container=guarded.image())


def test_the_tasks_of_a_group_share_the_quota_of_their_executor(site):
    site.finish(site.start("default", f"{write('file', 3)} && {overflows('big', 3)}", user="root", disks=(disk(4),)))


# upstream: ROOT_XFS_QuotaEnforcement.CheckpointRecovery
def test_a_restarted_agent_finds_the_projects_on_disk_and_applies_its_new_flags(site, xfs):
    sandbox = site.running(write("file", 1), disks=(disk(4),))
    # As 1.11.0 leaves a finished task: a sandbox with an ID and limits, and no other record.
    left = sandbox.parent.parent.with_name("left") / "runs/left"
    left.mkdir(parents=True)
    run("xfs_quota", "-x", "-c", f"project -s -p {left} 5019", "-c", "limit -p bsoft=3m bhard=3m 5019", xfs)
    before = free(site)
    site.restart(enforce_container_disk_quota="false")
    assert free(site) == before - 1
    eventually(lambda: limits(xfs, project(sandbox)) == (0, 0), 60, "the limit is lifted")
    assert statistics(site, sandbox)["disk_limit_bytes"] == 4 * MB
    assert statistics(site, sandbox)["disk_used_bytes"] >= MB
    assert limits(xfs, 5019) == (3, 3)
    left.rmdir()
    eventually(lambda: free(site) == before and limits(xfs, 5019) == (0, 0), 60, "the ID is reclaimed")
    stop(site, sandbox)


# upstream: ROOT_XFS_QuotaEnforcement.DiskUsageExceedsQuotaWithKill
def test_a_container_above_a_quota_is_killed_and_one_without_a_quota_is_not(site, xfs):
    site.restart(enforce_container_disk_quota="true", xfs_kill_containers="true")
    unlimited, (volume, path) = site.running(write("file", 1)), site.volume()
    for file, disks, ending in [("file", (disk(1),), ""), ("data/file", (disk(4), volume), f" for volume '{path.name}'")]:
        status = site.end(site.launch(f"{write(file, 2)}; sleep 1000", disks=disks))
        assert (status["state"], status["reason"]) == ("TASK_FAILED", "REASON_CONTAINER_LIMITATION_DISK")
        assert re.fullmatch(rf"Disk usage \(\d+[KM]B\) exceeded quota \(1MB\){ending}", status["message"])
        assert status["limitation"]["resources"][0]["name"] == "disk"
    assert limits(xfs, project(path)) == (1, 11)
    stop(site, unlimited)


def test_an_id_is_used_again_only_after_its_directory_is_deleted(site, xfs):
    site.restart(xfs_project_range="[6000-6000]")
    name = site.launch("true", disks=(disk(2),))
    site.finish(name)
    assert (project(site.sandbox(name)), free(site)) == (6000, 0)
    assert "Failed to assign project ID, range exhausted" in site.end(site.launch("true"))["message"]
    eventually(lambda: not list(site.directory.glob("run/containers/*")), 60, "all containers have ended")
    run("rm", "-r", site.sandbox(name))
    sandbox = site.running()
    assert (project(sandbox), limits(xfs, 6000)) == (6000, (0, 0))


@pytest.mark.parametrize("place", ["work_dir", "PATH disk"])
def test_the_agent_does_not_start_on_an_xfs_without_project_quotas(mounted, xfs, place):
    plain = mounted("noquota")
    source = f'{{"type": "PATH", "path": {{"root": "{plain}"}}}}'
    resources = f'--resources=[{{"name": "disk", "type": "SCALAR", "scalar": {{"value": 1}}, "disk": {{"source": {source}}}}}]'
    flags = [f"--work_dir={plain}"] if place == "work_dir" else [f"--work_dir={xfs}/other", resources]
    command = [clusters.OurAgent.program, "--master=127.0.0.1:1", "--ip=127.0.0.1", "--port=0", "--isolation=disk/xfs", *flags]
    result = subprocess.run(command, env=clusters.plain_environment(), capture_output=True, text=True, timeout=120, check=False)
    assert (result.returncode, f"XFS project quotas are not enabled on '{plain}'" in result.stderr) == (1, True), result
