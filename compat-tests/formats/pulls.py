"""The sample `pulls`: an image that is not flushed, and half a layer that was downloaded with a secret."""

from typing import Any

from harness.batch import Json
from harness.linux_agent import LinuxAgent, secret
from harness.scripted_registry import Registry, Request, Response, container, digest, layer, ranged, refusal
from harness.waiting import eventually

from . import containers
from .containers import AGENT
from .machine import RECORDED_PIDS, Machine

REGISTRY_PORT = 5085
ROOT = f"{containers.ROOT}-pulls"
FLAGS: dict[str, dict[str, Any]] = {
    "master": dict(containers.FLAGS["master"], port=5080),
    "agent": {"ip": "127.0.0.1", "port": 5081, "launcher": "linux", "isolation": "filesystem/linux,docker/runtime", "image_providers": "DOCKER",
              "resources": "cpus:16;mem:16384;disk:10000", "docker_store_dir": AGENT / "store", "fetcher_cache_dir": AGENT / "fetch"},
}
UNFLUSHED = layer({"file": b"unflushed"})
PARTIAL = layer({"file": b"partial\n" * 1000})
RECEIVED = 5000


def publish(registry: Registry) -> tuple[Json, Json]:
    unflushed = registry.publish("unflushed", registry.manifest(UNFLUSHED))
    partial = registry.publish("partial", registry.manifest(PARTIAL))
    return container(unflushed), container(partial, config=secret('{"auths": {}}'))


def break_off(request: Request) -> Response | None:
    if digest(PARTIAL) not in request.path:
        return None
    return refusal(403, "no more") if request.offset else ranged(request, PARTIAL, RECEIVED)


def make(machine: Machine) -> dict[str, Any]:
    try:
        with Registry(REGISTRY_PORT) as registry:
            unflushed, partial = publish(registry)
            registry.script = break_off
            machine.master(RECORDED_PIDS)
            site = LinuxAgent(machine.agent("agent", RECORDED_PIDS, cgroups_root=ROOT))
            site.run("true", container(registry.publish("base")))
            site.refusal(partial)
            site.launch("sleep 1000", unflushed)
            config = registry.manifest(UNFLUSHED)["config"]["digest"]
            eventually(lambda: config.encode() in machine.path(AGENT / "store/storedImages").read_bytes(), 60, "the image is listed")
    finally:
        machine.kill()
        containers.remove_groups(ROOT)
    assert list(machine.path(AGENT).glob(f"store/unflushed/*/{digest(UNFLUSHED)}")), "the agent was killed too late; try again"
    return {}
