"""The sample `quorum`: the persistent nodes that three masters leave in ZooKeeper."""

import contextlib
from typing import Any

from harness import http
from harness.waiting import eventually
from harness.zookeeper import ElectedMaster, ZooKeeper, closing

from .machine import Machine

FLAGS: dict[str, dict[str, Any]] = {}
PATH = "/mesos"
NODES = [PATH, f"{PATH}/log_replicas"]
MASTER = {"registry": "replicated_log", "quorum": 2, "zk_session_timeout": "10secs"}


def make(machine: Machine) -> dict[str, Any]:
    with contextlib.ExitStack() as stack:
        server = ZooKeeper()
        stack.callback(server.remove)
        client = stack.enter_context(closing(server.start().client()))

        for _ in range(3):
            master = ElectedMaster(server.url(PATH), MASTER)
            stack.callback(master.remove)
            master.start()
        machine.made_by = http.get_json(master.address, "/version").get("git_sha", "")

        eventually(lambda: client.exists(NODES[1]) and client.get(NODES[1])[0], 60, "the record")
        return {"nodes": {node: client.get(node)[0].decode() for node in NODES}}
