"""Lists everything that a container can leave behind on a node."""

import os
import pathlib
import socket

from harness import cgroups, dockerd

from ..misbehavior.usage import read_of_all_processes
from .node import NETWORK, TMP, Node


def in_use(node: Node) -> set[str]:
    agent, runtime = node.agent, node.agent.directory / "run"
    found = {f"process {pid}" for pid in read_of_all_processes("comm") if int(pid) != agent.process.pid}
    mounts = (line.split() for line in pathlib.Path("/proc/self/mountinfo").read_text().splitlines())
    # Docker keeps its handle of the host's network.
    found |= {f"mount {fields[4]} ({fields[0]})" for fields in mounts if not fields[4].endswith("/netns/default")}
    for root in cgroups.matching(f"{node.directory.name}/*/"):
        # `mesos` holds the cgroups of nested containers, and belongs to their parent.
        found |= {f"cgroup {parent}/{name}" for parent, names, _ in os.walk(root) for name in names if name != "mesos"}
    found |= {f"interface {name}" for _, name in socket.if_nameindex()}
    files = {
        "address lease": (node.leases / NETWORK).glob("10.*"),
        "socket or temporary file": TMP.glob("*"),
        "runtime directory": runtime.glob("containers/*"),
        "network record": runtime.glob("isolators/network/cni/*-*"),
        "durable network record": agent.work_dir.glob("isolators/network/cni_records/*"),
        "volume record": node.directory.glob("volume-checkpoints/*-*"),
        "root file system": agent.work_dir.glob("provisioner/containers/*/backends"),
        "nested root file system": agent.work_dir.glob("provisioner/containers/*/containers/*"),
        "Docker container": dockerd.DIRECTORY.glob("data/containers/*"),
    }
    return found | {f"{kind} {path}" for kind, paths in files.items() for path in paths}


def describe(items: set[str]) -> list[str]:
    """Adds the command lines of processes."""
    commands = {f"process {pid}": line.replace("\0", " ")[:200] for pid, line in read_of_all_processes("cmdline").items()}
    return [f"{item} {commands.get(item, '')}" for item in sorted(items)]
