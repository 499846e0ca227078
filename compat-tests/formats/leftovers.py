"""The sample `leftovers`: sandboxes without checkpoints, a reused ID, and an unfinished pull.

Since format 11, the agent `links` has the record of a task that has replaced its link to a volume.
"""

import threading
from typing import Any

from harness import http
from harness.batch import Batch
from harness.linux_agent import LinuxAgent
from harness.persistent_volumes import RESOURCES, volume
from harness.scripted_registry import Registry, Request, container, digest, layer
from harness.waiting import eventually

from . import containers, pulls
from .containers import AGENT
from .machine import RECORDED_PIDS, Machine

ROOT = f"{containers.ROOT}-leftovers"
LINKS = {"ip": "127.0.0.1", "port": 5082, "launcher": "posix", "isolation": "posix/cpu"}
LINKS |= {"resources": RESOURCES, "fetcher_cache_dir": "/srv/links/fetch"}
FLAGS = pulls.FLAGS | {"links": LINKS}
STORED = layer({"file": b"stored"})
WITHHELD = layer({"file": b"withheld"})


def replace_link(machine: Machine) -> dict[str, str]:
    """Without `checkpoint`, only the record tells the two sandboxes apart."""
    site = LinuxAgent(machine.agent("links", RECORDED_PIDS))
    site.batch = Batch(site.agent.master, "links", checkpoint=False)
    site.batch.accept(lambda _: [{"type": "CREATE", "create": {"volumes": [volume()]}}])

    tasks = {}
    for name, first in (("intact", "true"), ("cut_off", "rm data; mkdir data")):
        tasks[name] = site.launch(f"{first}; echo row >data/rows", resources=(volume(),))
        site.reaches(tasks[name], "TASK_FINISHED")
        site.until_idle()
    site.agent.kill()

    # The other tasks must get no offer of this agent.
    eventually(lambda: not http.get_json(site.agent.master, "/slaves")["slaves"][0]["active"], 120)
    return tasks


def make(machine: Machine) -> dict[str, Any]:
    killed = threading.Event()

    def withhold(request: Request) -> None:
        if digest(WITHHELD) in request.path:
            killed.wait()

    try:
        with Registry(pulls.REGISTRY_PORT) as registry:
            registry.script = withhold
            master = machine.master(RECORDED_PIDS)
            tasks = replace_link(machine)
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
    return {"tasks": tasks}
