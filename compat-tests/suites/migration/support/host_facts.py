"""Reads the mounts, cgroups, files, firewall rules and sysctls of this process's namespaces, in a form that two runs can compare."""

import collections
import contextlib
import os
import pathlib
import stat
import subprocess
from collections.abc import Callable, Iterator
from typing import NamedTuple

from harness.cgroups import HIERARCHIES, matching

#: A subject, which starts with its kind, and a value. A subject can repeat.
Facts = Iterator[tuple[str, str]]

CGROUP_SETTINGS = [
    "cpu.shares",
    "cpu.cfs_quota_us",
    "cpu.cfs_period_us",
    "devices.list",
    "freezer.state",
    "memory.limit_in_bytes",
    "memory.memsw.limit_in_bytes",
    "memory.soft_limit_in_bytes",
    "memory.swappiness",
    "notify_on_release",
    "pids.max",
]
#: The others belong to the whole machine, where the Docker daemons of other suites change them, or are counters.
SYSCTLS = ["net/ipv[46]/*", "net/ipv[46]/conf/*/*", "net/core/somaxconn", "vm/overcommit_*", "vm/*oom*", "vm/swappiness", "kernel/hostname"]
#: The kernel changes these by itself.
VOLATILE_SYSCTLS = ("net/ipv4/tcp_available_", "net/ipv4/tcp_allowed_", "net/ipv4/tcp_fastopen_key")


class Mount(NamedTuple):
    root: str
    target: str
    options: str
    #: The peer groups, under "shared" and "master".
    groups: dict[str, str]
    filesystem: str


def mount_table(pid: int | str = "self") -> list[Mount]:
    table = []
    for line in pathlib.Path(f"/proc/{pid}/mountinfo").read_text(errors="replace").splitlines():
        fields = line.split(" ")
        separator = fields.index("-")
        groups = dict(tag.split(":") for tag in fields[6:separator] if ":" in tag)
        table.append(Mount(fields[3], fields[4], fields[5], groups, fields[separator + 1]))
    return table


def mounts(name: str, pid: int | str, is_compared: Callable[[Mount], bool]) -> Facts:
    """A peer group is named after its shortest mount point on the host."""
    members = collections.defaultdict(list)
    for mount in mount_table():
        members[mount.groups.get("shared")].append(mount.target)
    for mount in mount_table(pid):
        if is_compared(mount):
            groups = [f"{kind}:{min(members[group], key=len, default='other')}" for kind, group in mount.groups.items()]
            yield f"mount in {name} {mount.target}", " ".join([mount.filesystem, mount.root, mount.options, *groups])


def ownership(path: pathlib.Path) -> str:
    found = path.lstat()
    return f"{stat.filemode(found.st_mode)} {found.st_uid}:{found.st_gid}"


def files(directory: pathlib.Path) -> Facts:
    for parent, directories, others in os.walk(directory):
        for name in directories + others:
            path = pathlib.Path(parent, name)
            yield f"file {path}", ownership(path)


def cgroups(root: str) -> Facts:
    for group in matching(f"{root}/**/"):
        name = group.relative_to(HIERARCHIES)
        yield f"cgroup {name}", ownership(group)
        yield f"cgroup {name}/cgroup.procs", ownership(group / "cgroup.procs")
        for file in CGROUP_SETTINGS:
            if (group / file).exists():
                yield f"cgroup {name}/{file}", f"{ownership(group / file)} {(group / file).read_text().strip()}"


def process(name: str, pid: int) -> Facts:
    directory = pathlib.Path(f"/proc/{pid}")
    # Lines that equal ours say nothing, and come and go with the hierarchies that other suites mount.
    inherited = pathlib.Path("/proc/self/cgroup").read_text().splitlines()
    for line in (directory / "cgroup").read_text().splitlines():
        if line not in inherited and not line.endswith(":/"):
            yield f"process {name} cgroups", line.partition(":")[2]
    for kind in ("cgroup", "ipc", "mnt", "net", "pid", "uts"):
        if not (directory / "ns" / kind).samefile(f"/proc/self/ns/{kind}"):
            yield f"process {name} namespaces", kind
    yield f"process {name} oom_score_adj", (directory / "oom_score_adj").read_text().strip()


def firewall() -> Facts:
    for table in ("filter", "nat"):
        for rule in subprocess.check_output(["iptables", "-w", "-t", table, "-S"], text=True).splitlines():
            yield f"firewall {table}", rule


def interfaces() -> Facts:
    for line in subprocess.check_output(["ip", "-4", "-oneline", "address"], text=True).splitlines():
        _, name, _, address, *_ = line.split()
        yield f"address {name}", address
    yield "interfaces", str(len(subprocess.check_output(["ip", "-oneline", "link"]).splitlines()))


def sysctls() -> dict[str, str]:
    values = {}
    for pattern in SYSCTLS:
        for path in pathlib.Path("/proc/sys").glob(pattern):
            # Directories, and settings that can only be written.
            with contextlib.suppress(OSError):
                values[str(path.relative_to("/proc/sys"))] = path.read_text().strip()
    return values


def changed_sysctls(before: dict[str, str]) -> Facts:
    for name, value in sysctls().items():
        if before.get(name, value) != value and not name.startswith(VOLATILE_SYSCTLS):
            yield f"sysctl {name}", value
