"""The sample `xfs`: a sandbox and a persistent volume with XFS projects. It needs a kernel with XFS quotas, as in the guest of scripts/cgroups2."""

import contextlib
import pathlib
import shutil
import subprocess
from collections.abc import Iterator
from typing import Any

from harness import messages
from harness.cluster import scratch
from harness.tasks import command_task
from harness.v1_tasks import NO_FILTER
from harness.waiting import eventually

from .cluster import WAITS, disk, pending, scheduler, volume
from .machine import RECORDED_PIDS, Machine

FLAGS: dict[str, dict[str, Any]] = {
    "master": {"ip": "127.0.0.1", "port": 5080, "registry": "replicated_log", "quorum": 1, "allocation_interval": "100ms"},
    "agent": {
        "ip": "127.0.0.1",
        "port": 5081,
        "launcher": "posix",
        "systemd_enable_support": "false",
        "isolation": "disk/xfs",
        "xfs_project_range": "[5000-5009]",
        "enforce_container_disk_quota": "true",
        "gc_delay": "1000weeks",
        "resources": "cpus:16;mem:16384;disk:1000",
    },
}


def run(*command: object) -> str:
    return subprocess.check_output([str(word) for word in command], text=True)


@contextlib.contextmanager
def file_system() -> Iterator[pathlib.Path]:
    """A new XFS with project quotas, for the directory of a machine."""
    directory = scratch("xfs")
    image, point = directory / "image", directory / "mounted"
    point.mkdir()
    run("modprobe", "--all", "loop", "xfs")
    run("truncate", "--size=2G", image)
    run("mkfs.xfs", "-q", image)
    run("mount", "-o", "loop,prjquota", image, point)
    try:
        yield point
    finally:
        run("umount", "--lazy", point)
        shutil.rmtree(directory)


def projects(machine: Machine) -> dict[str, list[int]]:
    """For each sandbox and volume: its project ID, and the soft and hard limit of that project in KB."""
    report = run("xfs_quota", "-x", "-c", "report -p -b -n -N", machine.directory.parent)
    limits = {row[0]: [int(row[2]), int(row[3])] for row in map(str.split, report.splitlines()) if row}
    found = {}
    for pattern in ("agent/work/slaves/*/frameworks/*/executors/*/runs/*-*", "agent/work/volumes/roles/*/*"):
        for path in machine.directory.glob(pattern):
            number = int(run("xfs_io", "-r", "-c", "lsproj", path).split()[-1])
            found[str(path.relative_to(machine.directory))] = [number, *limits[f"#{number}"]]
    return found


def restore(machine: Machine, recorded: dict[str, list[int]]) -> None:
    """An archive cannot hold projects, so the manifest does."""
    for name, (number, soft, hard) in recorded.items():
        assign, limit = f"project -s -p {machine.directory / name} {number}", f"limit -p bsoft={soft}k bhard={hard}k {number}"
        run("xfs_quota", "-x", "-c", assign, "-c", limit, machine.directory.parent)


def task(name: str, offer: dict[str, Any], text: str) -> dict[str, Any]:
    """It has 4 MB in its sandbox, and the volume."""
    made: dict[str, Any] = command_task(name, offer, text)
    made["resources"] += [messages.scalar("disk", 4.0, allocation_info={"role": "dev"}), volume("used")]
    return made


def make(machine: Machine) -> dict[str, Any]:
    master = machine.master(RECORDED_PIDS)
    agent = machine.agent("agent", RECORDED_PIDS)
    id = agent.registered_with_master()
    tasks = scheduler(master.address, "xfs", id).subscribe()
    [offer] = tasks.offers()
    launch = {"type": "LAUNCH", "launch": {"task_infos": [task("limited", offer, f"echo kept > data/file; {WAITS}")]}}
    reserve, create = {"type": "RESERVE", "reserve": {"resources": [disk(64)]}}, {"type": "CREATE", "create": {"volumes": [volume("used")]}}
    tasks.accept([offer], [reserve, create, launch], filters=NO_FILTER)
    tasks.update_to("limited", "TASK_RUNNING")
    eventually(lambda: (agent.work_dir / "volumes/roles/dev/used/file").read_text() == "kept\n", 60, "the task has written")
    eventually(lambda: not any(pending(agent.work_dir).values()), 20, "all statuses are acknowledged")
    return {"tasks": ["limited"], "framework": tasks.framework, "agent": id, "projects": projects(machine)}
