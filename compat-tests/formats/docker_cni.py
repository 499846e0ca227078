"""A Docker task that is attached to a CNI network. A script stands in for Docker, whose processes the agent of a sample cannot see."""

import json
from typing import Any

from harness.batch import Batch

from .machine import BRIDGE, HOME, RECORDED_PIDS, SUBNET, Machine

AGENT = HOME / "agent"
FLAGS: dict[str, dict[str, Any]] = {
    "master": {"port": 5061},
    "agent": {"port": 5062, "containerizers": "docker", "docker": HOME / "client", "fetcher_cache_dir": AGENT / "fetch",
              "network_cni_plugins_dir": "/usr/lib/cni", "network_cni_config_dir": HOME / "networks"},
}
CLIENT = f"""#!/bin/sh
case "$*" in
*" run "*) exec unshare --net sh -c 'echo $$ > {HOME}/pid; exec sleep 1000' ;;
*inspect*mesos-*) [ -s {HOME}/pid ] && printf '[{{"State": {{"Pid": %s, "StartedAt": "now"}}}}]' "$(cat {HOME}/pid)" ;;
*inspect*) echo '[{{}}]' ;;
esac
"""


def make(machine: Machine) -> dict[str, Any]:
    ipam = {"type": "host-local", "subnet": SUBNET, "dataDir": str(HOME / "addresses")}
    network = {"cniVersion": "1.0.0", "name": "web", "type": "bridge", "bridge": BRIDGE, "ipam": ipam}
    (machine.directory / "networks").mkdir()
    (machine.directory / "networks/web").write_text(json.dumps(network))
    (machine.directory / "client").write_text(CLIENT)
    (machine.directory / "client").chmod(0o755)
    master = machine.master()
    machine.agent("agent", RECORDED_PIDS, docker_cni="true")
    container = {"type": "DOCKER", "docker": {"image": "any", "network": "BRIDGE"}, "network_infos": [{"name": "web"}]}
    Batch(master.address, "sample").start("attached", "true", container=container)
    return {}
