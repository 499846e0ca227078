"""Agents with both containerizers and a CNI network, in a network namespace with a Docker daemon."""

import contextlib
import json
import os
import signal
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from harness import cgroups, cni, dockerd
from harness.bridges import BRIDGE_MAC
from harness.cluster import BIN_DIR

NETWORK = "web"
ADDRESS = "10.79.0.1"
REASON = cgroups.why_not() or dockerd.why_not() or cni.why_not()
needs_containers = pytest.mark.skipif(bool(REASON), reason=str(REASON))


def agent_flags(directory: Path, hostname: str) -> dict[str, Any]:
    """The Mesos containerizer reads its images from archives in `directory`."""
    return {
        "hostname": hostname,
        "containerizers": "docker,mesos",
        "docker": dockerd.COMMAND,
        "docker_socket": dockerd.SOCKET,
        # The agents share one daemon.
        "docker_kill_orphans": "false",
        "launcher": "linux",
        "isolation": "filesystem/linux,docker/runtime",
        "cgroups_root": f"compat-{os.getpid()}-{hostname}",
        "image_providers": "docker",
        "docker_registry": directory,
        "docker_store_dir": directory / f"store-{hostname}",
        "executor_registration_timeout": "5mins",
    }


def cni_flags(directory: Path) -> dict[str, Any]:
    """Creates the network. Its containers reach the agent, and clients its ports, at ADDRESS."""
    bridge = "run-web"
    if bridge not in cni.ip("link"):
        cni.ip("link", "add", bridge, "address", BRIDGE_MAC, "type", "bridge")
        cni.ip("address", "add", f"{ADDRESS}/24", "dev", bridge)
        cni.ip("link", "set", bridge, "up")

    addresses = {"type": "host-local", "subnet": "10.79.0.0/24", "dataDir": f"{directory}/ipam"}
    delegate = {"type": "bridge", "bridge": bridge, "isGateway": True, "ipam": addresses}
    network = {"name": NETWORK, "type": "mesos-cni-port-mapper", "chain": "RUN-WEB"}
    (directory / "cni").mkdir()
    (directory / "cni/web.json").write_text(json.dumps(network | {"delegate": delegate}))
    return {
        "ip": "0.0.0.0",
        "advertise_ip": ADDRESS,
        "network_cni_config_dir": directory / "cni",
        "network_cni_plugins_dir": f"{cni.PLUGINS}:{BIN_DIR}",
    }


@contextlib.contextmanager
def removing_containers(daemons: Callable[[Any], Any]) -> Iterator[Callable[[Any], Any]]:
    """Wraps the fixture `daemons`. Containers outlive an agent that is killed."""
    started = []

    def take(daemon: Any) -> Any:
        started.append(daemon)
        return daemons(daemon)

    try:
        yield take
    finally:
        for daemon in reversed(started):
            daemon.kill()
        if left := dockerd.names():
            dockerd.docker("rm", "--force", "--volumes", *left, check=False)
        groups = cgroups.matching(f"compat-{os.getpid()}-node*/**/")
        for group in sorted({group.resolve() for group in groups}, reverse=True):
            for process in (group / "cgroup.procs").read_text().split():
                with contextlib.suppress(ProcessLookupError):
                    os.kill(int(process), signal.SIGKILL)
            cgroups.remove_cgroup(group)
