"""The sample `outdated`: a version of a tag that a pull with a secret has superseded."""

from typing import Any

from harness.linux_agent import LinuxAgent, secret
from harness.scripted_registry import Registry, container, digest, layer
from harness.waiting import eventually

from . import containers, pulls
from .containers import AGENT
from .machine import RECORDED_PIDS, Machine

ROOT = f"{containers.ROOT}-outdated"
FLAGS = pulls.FLAGS
OLD = layer({"file": b"old"})
NEW = layer({"file": b"new"})
LOGIN = secret('{"auths": {}}')


def make(machine: Machine) -> dict[str, Any]:
    store = machine.path(AGENT / "store")
    try:
        with Registry(pulls.REGISTRY_PORT) as registry:
            machine.master(RECORDED_PIDS)
            site = LinuxAgent(machine.agent("agent", RECORDED_PIDS, cgroups_root=ROOT))
            name = registry.publish("tag", registry.manifest(OLD))
            site.run("grep old /file", container(name))

            registry.publish("tag", registry.manifest(NEW))
            fresh = container(name, config=LOGIN)
            fresh["mesos"]["image"]["cached"] = False
            site.run("grep new /file", fresh)

            eventually(lambda: b"@outdated" in (store / "storedImages").read_bytes(), 60)
            eventually((store / "layers" / digest(NEW)).exists, 60)
            eventually(lambda: not list(store.glob("unflushed/*/*")), 60)
    finally:
        machine.kill()
        containers.remove_groups(ROOT)
    return {"image": name}
