"""A task with the host's name servers on a CNI network, under a seccomp profile with an error number."""

import json
from typing import Any

from harness.batch import Batch

from .containers import ROOT, remove_groups
from .machine import BRIDGE, GATEWAY, HOME, RECORDED_PIDS, SUBNET, Machine

FLAGS: dict[str, dict[str, Any]] = {
    "master": {"port": 5061},
    "agent": {"port": 5062, "ip": GATEWAY, "launcher": "linux", "isolation": "linux/seccomp", "fetcher_cache_dir": HOME / "agent/fetch",
              "seccomp_config_dir": HOME, "seccomp_profile_name": "profile.json",
              "network_cni_plugins_dir": "/usr/lib/cni", "network_cni_config_dir": HOME / "networks"},
}
PROFILE = {"defaultAction": "SCMP_ACT_ALLOW", "syscalls": [{"names": ["acct"], "action": "SCMP_ACT_ERRNO", "errnoRet": 38}]}


def make(machine: Machine) -> dict[str, Any]:
    ipam = {"type": "host-local", "subnet": SUBNET, "dataDir": str(HOME / "addresses")}
    network = {"cniVersion": "1.0.0", "name": "web", "type": "bridge", "bridge": BRIDGE, "ipam": ipam}
    (machine.directory / "networks").mkdir()
    (machine.directory / "networks/web").write_text(json.dumps(network))
    (machine.directory / "profile.json").write_text(json.dumps(PROFILE))
    master = machine.master()
    machine.agent("agent", RECORDED_PIDS, cgroups_root=ROOT + "-hosts")
    Batch(master.address, "sample").start("attached", "sleep 1000", container={"type": "MESOS", "network_infos": [{"name": "web"}]})
    machine.kill()
    remove_groups(ROOT + "-hosts")
    # The sample must not have this machine's name servers.
    for file in machine.directory.glob("agent/run/isolators/network/cni/*/resolv.conf*"):
        file.write_text(f"nameserver {GATEWAY}\n")
    return {}
