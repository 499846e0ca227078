"""Images for a scripted registry, and what an agent's store has of them."""

import contextlib
import json
import threading
import uuid
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness import cgroups, guarded, http
from harness.batch import Json
from harness.images import AUTH
from harness.linux_agent import LinuxAgent, secret
from harness.scripted_registry import Registry, Response, container, digest, layer
from harness.slow_link import SlowLink
from harness.waiting import eventually

REASON = cgroups.why_not() or (None if guarded.BUSYBOX else "not installed: busybox")
MARKS = [pytest.mark.skipif(bool(REASON), reason=str(REASON)), pytest.mark.ours_only("deliberate differences: see docs/differences.md")]
FLAGS = {"isolation": "filesystem/linux,docker/runtime", "image_providers": "docker"}
READ_LATER = "until [ -e $MESOS_SANDBOX/go ]; do sleep 0.3; done; cat /file"


def unique(name: str = "file") -> bytes:
    """A layer that no store has. Its file contains its own name."""
    return layer({name: name.encode(), "unique": uuid.uuid4().bytes})


def publish(registry: Registry, name: str, *layers: bytes, **docker: object) -> Json:
    return container(registry.publish(name, registry.docker_manifest(*layers)), **docker)


def login(registry: Registry | SlowLink, auth: str = AUTH) -> Json:
    return secret(json.dumps({"auths": {registry.address: {"auth": auth}}}))


def downloads(registry: Registry, blob: bytes) -> int:
    return sum(request.path.endswith(digest(blob)) for request in registry.requests)


def stored(store: Path, blob: bytes) -> Path:
    return store / "layers" / digest(blob)


def prune(site: LinuxAgent) -> None:
    assert http.post_json(site.agent.address, "/api/v1", {"type": "PRUNE_IMAGES"}).status == 200


def finish(site: LinuxAgent, task: str) -> str:
    """Lets a task with the command READ_LATER end, and returns its output."""
    next(site.agent.work_dir.glob(f"slaves/*/frameworks/*/executors/{task}/runs/latest")).joinpath("go").touch()
    site.reaches(task, "TASK_FINISHED")
    return site.output(task)


def destroy(site: LinuxAgent, task: str) -> None:
    """Ends a launch as the registration timeout does."""
    run = next(site.agent.work_dir.glob(f"slaves/*/frameworks/*/executors/{task}/runs/latest")).resolve()
    call = {"type": "KILL_CONTAINER", "kill_container": {"container_id": {"value": run.name}}}
    assert http.post_json(site.agent.address, "/api/v1", call).status == 200
    site.reaches(task, "TASK_FAILED")


@contextlib.contextmanager
def held(registry: Registry, suffix: str, response: Response | None = None) -> Iterator[None]:
    """Requests whose path ends with `suffix` are answered only after the block."""
    gate = threading.Event()
    registry.script = lambda request: response if request.path.endswith(suffix) and gate.wait(120) else None
    try:
        yield
    finally:
        gate.set()


def flushed(store: Path) -> None:
    """Waits until all layers are in `layers`. A retired copy, with a dot in its name, never moves there."""
    eventually(lambda: all("." in path.name for path in store.glob("unflushed/*/*")), 120, "the layers are flushed")


def phase(site: LinuxAgent, task: str) -> str:
    tasks = http.get_json(site.agent.address, "/task-launch")["tasks"]
    return next((entry["description"] for entry in tasks if entry["task_id"] == task), "")
