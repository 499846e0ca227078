"""The sample `leftovers`: sandboxes without checkpoints, a reused ID, and an unfinished pull."""

import threading
from typing import Any

from harness.batch import Batch
from harness.linux_agent import LinuxAgent
from harness.scripted_registry import Registry, Request, container, digest, layer
from harness.waiting import eventually

from . import containers, pulls
from .containers import AGENT
from .machine import RECORDED_PIDS, Machine

ROOT = f"{containers.ROOT}-leftovers"
FLAGS = pulls.FLAGS
STORED = layer({"file": b"stored"})
WITHHELD = layer({"file": b"withheld"})


def make(machine: Machine) -> dict[str, Any]:
    killed = threading.Event()

    def withhold(request: Request) -> None:
        if digest(WITHHELD) in request.path:
            killed.wait()

    try:
        with Registry(pulls.REGISTRY_PORT) as registry:
            registry.script = withhold
            master = machine.master(RECORDED_PIDS)
            site = LinuxAgent(machine.agent("agent", RECORDED_PIDS, cgroups_root=ROOT))
            plain = Batch(master.address, "plain", checkpoint=False)

            for batch, name in ((site.batch, "reused"), (site.batch, "reused"), (plain, "ended")):
                batch.statuses.clear()
                batch.launch([name], "true")
                batch.finish([name])
                site.until_idle()
            plain.start("running", "sleep 1000")

            image = registry.publish("unfinished", registry.manifest(STORED, WITHHELD))
            site.launch("true", container(image))
            eventually(machine.path(AGENT / "store/layers" / digest(STORED)).exists, 60)
    finally:
        machine.kill()
        killed.set()
        containers.remove_groups(ROOT)
    return {}
