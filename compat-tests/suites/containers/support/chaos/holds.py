"""The ways to bring a task to a phase of its life, and to hold it there."""

import dataclasses
from collections.abc import Callable
from enum import StrEnum
from functools import partial

from harness import http
from harness.batch import Json
from harness.scripted_registry import digest, layer

from .gates import Gate
from .node import Node
from .workload import Kind, Task


class Phase(StrEnum):
    PROVISIONING = "provisioning"
    PREPARING = "preparing"
    ISOLATING = "isolating"
    FETCHING = "fetching"
    RUNNING = "running"
    GRACE_PERIOD = "grace period"
    DESTROY = "destroy"
    CLEANUP = "cleanup"
    RECOVERY = "recovery"


LAUNCH_PHASES = (Phase.PROVISIONING, Phase.PREPARING, Phase.ISOLATING, Phase.FETCHING)
KILL_PHASES = (Phase.GRACE_PERIOD, Phase.DESTROY, Phase.CLEANUP)
ALL, MESOS, DOCKER = tuple(Kind), (Kind.COMMAND, Kind.POD, Kind.GROUP), (Kind.DOCKER,)
Step = Callable[[Node, Task], Gate | None]


@dataclasses.dataclass(frozen=True)
class Hold:
    """One of the two steps returns the gate. In the KILL_PHASES, the task is killed after the second."""

    phase: Phase
    kinds: tuple[Kind, ...]
    before_launch: Step = lambda node, task: None
    when_running: Step = lambda node, task: None
    #: What a kill must achieve while the gate is closed. Once it is open, every killed task must end.
    kill_result: Callable[[Task], bool] = Task.has_ended
    exits_while_agent_is_down: bool = False


@dataclasses.dataclass
class TaskGate:
    """The task holds itself."""

    is_reached: Callable[[], bool]
    open: Callable[[], None] = lambda: None


def pull(node: Node, task: Task) -> Gate:
    own = layer({"name": task.name.encode()})
    task.use_image(node.registry.publish(task.name, node.registry.manifest(own)))
    return node.gates.close("download", digest(own))


def driver_volume(task: Task) -> Json:
    source = {"type": "DOCKER_VOLUME", "docker_volume": {"driver": "chaos", "name": task.name}}
    return {"container_path": "volume", "mode": "RW", "source": source}


def volume_driver(command: str, node: Node, task: Task) -> Gate:
    task.container["volumes"].append(driver_volume(task))
    return node.gates.close(f"dvdcli-{command}", task.name)


def add_share(node: Node, task: Task) -> None:
    task.container["volumes"].append({"container_path": "share", "mode": "RW", "host_path": str(node.volume_share.path / "data")})


def volume_on_share(node: Node, task: Task) -> Gate:
    add_share(node, task)
    return node.volume_share.close()


def cni(point: str, node: Node, task: Task) -> Gate:
    task.join_network()
    return node.gates.close(point, task.name)


def download(node: Node, task: Task) -> Gate:
    node.registry.content[f"/files/{task.name}"] = "text/plain", b"data"
    task.uris.append({"value": f"http://{node.registry.address}/files/{task.name}"})
    return node.gates.close("download", task.name)


def uri_on_share(node: Node, task: Task) -> Gate:
    (node.uri_share.export / task.name).write_text("data")
    task.uris.append({"value": f"file://{node.uri_share.path / task.name}", "cache": True})
    return node.uri_share.close()


def ignore_sigterm(node: Node, task: Task) -> None:
    task.ignores_sigterm = True


def long_grace_period(node: Node, task: Task) -> Gate:
    task.ignores_sigterm, task.grace_seconds = True, 3600
    return TaskGate(lambda: task.count("sigterms") > 0, task.exit)


def stuck_child(node: Node, task: Task) -> Gate:
    """A container is destroyed after its children, so a child whose cleanup hangs holds it in that phase."""
    child = {
        "container_id": {"value": f"{task.name}-child", "parent": task.container_id()},
        "command": {"value": "sleep 3600"},
        "container": {"type": "MESOS", "volumes": [driver_volume(task)]},
    }
    response = http.post_json(node.agent.address, "/api/v1", {"type": "LAUNCH_CONTAINER", "launch_container": child})
    assert response.status == 200, response
    return node.gates.close("dvdcli-unmount", task.name)


def docker_call(command: str, node: Node, task: Task) -> Gate:
    return node.gates.close(f"docker-{command}", task.container_id()["value"] if task.statuses else task.name)


def has_no_process(task: Task) -> bool:
    return not task.has_process()


def may_wait(task: Task) -> bool:
    return True


HOLDS = {
    "pull": Hold(Phase.PROVISIONING, ALL, pull),
    "driver-mount": Hold(Phase.PREPARING, MESOS, partial(volume_driver, "mount")),
    "volume-on-share": Hold(Phase.PREPARING, MESOS, volume_on_share),
    # The daemon may still start the container, so its task cannot be reported as ended.
    "docker-run": Hold(Phase.PREPARING, DOCKER, partial(docker_call, "run"), kill_result=has_no_process),
    "ipam-add": Hold(Phase.ISOLATING, MESOS, partial(cni, "host-local-ADD")),
    "cni-add-result": Hold(Phase.ISOLATING, MESOS, partial(cni, "bridge-ADD-done")),
    "download": Hold(Phase.FETCHING, ALL, download),
    "uri-on-share": Hold(Phase.FETCHING, ALL, uri_on_share),
    "running": Hold(Phase.RUNNING, ALL, ignore_sigterm, lambda node, task: TaskGate(task.is_running)),
    "exit-then-cni-del": Hold(Phase.RUNNING, MESOS, partial(cni, "bridge-DEL"), kill_result=has_no_process, exits_while_agent_is_down=True),
    "grace-period": Hold(Phase.GRACE_PERIOD, ALL, long_grace_period, kill_result=Task.has_process),
    "stuck-child": Hold(Phase.DESTROY, MESOS, ignore_sigterm, stuck_child, kill_result=may_wait),
    "cni-del": Hold(Phase.CLEANUP, MESOS, partial(cni, "bridge-DEL"), kill_result=has_no_process),
    "driver-unmount": Hold(Phase.CLEANUP, MESOS, partial(volume_driver, "unmount"), kill_result=has_no_process),
    "docker-rm": Hold(Phase.CLEANUP, DOCKER, when_running=partial(docker_call, "rm")),
}
