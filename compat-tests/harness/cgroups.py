"""This machine's cgroups, in either version, under the names of v1."""

import contextlib
import os
import pathlib
import signal
from collections.abc import Iterator

import pytest

from . import privileges
from .waiting import eventually

HIERARCHIES = pathlib.Path("/sys/fs/cgroup")
V2 = (HIERARCHIES / "cgroup.controllers").exists()
CONTROLLERS = ["cpu", "cpuacct", "memory", "freezer", "pids"]
UNLIMITED_MEMORY = "9223372036854771712"

v2_only = pytest.mark.skipif(not V2, reason="needs cgroups v2: scripts/cgroups2 runs it")
disposable = pytest.mark.skipif(not os.environ.get("COMPAT_DISPOSABLE_MACHINE"), reason="changes the machine: scripts/cgroups2 runs it")
ROOT = f"compat-{os.getpid()}"


def hierarchy(controller: str) -> pathlib.Path:
    return HIERARCHIES if V2 else HIERARCHIES / controller


def matching(pattern: str) -> list[pathlib.Path]:
    """The cgroups that match a glob pattern, in all hierarchies."""
    return list(HIERARCHIES.glob(pattern if V2 else f"*/{pattern}"))


def why_not() -> str | None:
    """Why containers cannot have cgroups here."""
    if reason := privileges.why_not(*privileges.Privilege):
        return reason
    missing = [name for name in CONTROLLERS if not os.access(hierarchy(name), os.W_OK)]
    if V2:
        missing += sorted({"cpu", "memory", "pids"} - set((HIERARCHIES / "cgroup.controllers").read_text().split()))
    return f"no writable cgroups of {', '.join(missing)}" if missing else None


def why_not_v1() -> str | None:
    """The same, for programs that only know cgroups v1."""
    return "no writable cgroups (version 1)" if V2 else why_not()


def read(group: pathlib.Path, file: str) -> str:
    """The content of a v1 file, or its equivalent in v2. `cpu.shares` gives the weight there."""
    if not V2:
        return (group / file).read_text().strip()
    name, field, unlimited = {
        "cpu.shares": ("cpu.weight", 0, ""),
        "cpu.cfs_quota_us": ("cpu.max", 0, "-1"),
        "cpu.cfs_period_us": ("cpu.max", 1, ""),
        "memory.soft_limit_in_bytes": ("memory.low", 0, UNLIMITED_MEMORY),
        "memory.limit_in_bytes": ("memory.max", 0, UNLIMITED_MEMORY),
    }[file]
    return (group / name).read_text().split()[field].replace("max", unlimited)


def remove_cgroup(group: pathlib.Path) -> None:
    def removed() -> bool:
        group.rmdir()
        return True

    eventually(removed, 10, f"{group} can be removed")


@pytest.fixture(scope="module", autouse=True)
def no_cgroup_is_left() -> Iterator[None]:
    """Agents leave the root of their cgroups, as it may be another one's, too; and containers when they are killed themselves."""
    yield
    remove_all_cgroups()


def remove_all_cgroups() -> None:
    """Kills the containers of this test process."""
    for group in sorted(matching(f"{ROOT}/*/")) + sorted(matching(f"{ROOT}")):
        for process in (group / "cgroup.procs").read_text().split():
            with contextlib.suppress(ProcessLookupError):
                os.kill(int(process), signal.SIGKILL)
        remove_cgroup(group)


def forgotten() -> str | None:
    """The file of the soft limit of memory, if this kernel takes a value there and keeps none."""
    if V2:
        return None
    file = HIERARCHIES / "memory" / f"{ROOT}-probe" / "memory.soft_limit_in_bytes"
    file.parent.mkdir()
    try:
        file.write_text("1048576")
        return None if int(file.read_text()) == 1048576 else file.name
    finally:
        file.parent.rmdir()
