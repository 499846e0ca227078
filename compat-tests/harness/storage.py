"""Resource providers, volumes and disk operations with the CSI plugin in csi/plugin.py."""

import pathlib
import sys
from typing import Any

from .batch import Json
from .cgroups import ROOT
from .resource_provider import disks
from .v1_tasks import NO_FILTER
from .waiting import eventually

TYPE, PLUGIN = "org.apache.mesos.rp.local.storage", pathlib.Path(__file__).resolve().parents[1] / "csi/plugin.py"
#: Below the agent's work directory.
PLUGIN_STATE = "csi/org.apache.mesos.compat/plugin"
MB = 1 << 20
LINUX = dict(launcher="linux", isolation="filesystem/linux,cgroups/cpu,cgroups/mem", cgroups_root=ROOT)


def config(work: pathlib.Path, version: str = "v1", name: str = "disks", capacity: int = 0, volumes: Any = (), **more: Any) -> Json:
    """A resource provider with the test's plugin; sizes in MB."""
    arguments = [sys.executable, str(PLUGIN), version, str(work), str(capacity * MB), *(f"{name}:{size * MB}" for name, size in volumes)]
    container = {"services": ["CONTROLLER_SERVICE", "NODE_SERVICE"], "command": {"shell": False, "value": sys.executable, "arguments": arguments},
                 "resources": [{"name": "cpus", "type": "SCALAR", "scalar": {"value": 0.1}},
                               {"name": "mem", "type": "SCALAR", "scalar": {"value": 256}}]}
    return dict(dict(type=TYPE, name=name, default_reservations=[{"type": "DYNAMIC", "role": "dev"}],
                     storage={"plugin": {"type": "org.apache.mesos.compat", "name": "plugin", "containers": [container]}}), **more)


def volume(name: str = "a", access: str = "SINGLE_NODE_WRITER", **secrets: Any) -> Json:
    capability = {"mount": {}, "access_mode": {"mode": access}}
    given = dict(volume_id=name, volume_capability=capability, **secrets)
    return {"container_path": "data", "mode": "RW", "source": {
        "type": "CSI_VOLUME", "csi_volume": {"plugin_name": "org.apache.mesos.compat", "static_provisioning": given}}}


def find(offers: list[Json], kind: str) -> Any:
    """The first disk of that kind in the offers."""
    found = (disk for offer in offers for disk in disks(offer["resources"]) if disk["disk"]["source"]["type"] == kind)
    return next(found, None)


def standing(node: Any, kind: str) -> list[Json]:
    """All offers that stand, once there are cpus and such a disk in them. Others go back: disks are not offered alone."""
    def found() -> Any:
        events = node.scheduler.events
        gone = node.used + [e["rescind"]["offer_id"] for e in events if e["type"] == "RESCIND"]
        offers = [o for e in events if e["type"] == "OFFERS" for o in e["offers"]["offers"] if o["id"] not in gone]
        node.used += [offer["id"] for offer in offers]
        if find(offers, kind) and any(r["name"] == "cpus" for o in offers for r in o["resources"]):
            return offers
        if offers:
            node.scheduler.decline(offers, **NO_FILTER)
    return eventually(found, 30, f"a {kind} disk is offered")


def perform(node: Any, kind: str, operations: Any, answer: str) -> Json:
    """Has operations performed on a disk of that kind; returns the status of `answer`. What a provider tells of itself can
    take offers back at any time: then it is tried again."""
    while True:
        offers, since = standing(node, kind), node.scheduler.mark()
        node.scheduler.accept(offers, operations(offers), filters=NO_FILTER)
        status = node.scheduler.wait(answer, since=since, seconds=30)[answer.lower()]["status"]
        if "no longer valid" not in status.get("message", ""):
            return status


def container_with_volume(name: str = "a", **secrets: Any) -> Json:
    return {"type": "MESOS", "volumes": [volume(name, **secrets)]}
