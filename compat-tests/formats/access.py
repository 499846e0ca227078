"""The sample `access`: secret references, an image that was pulled with a secret, and the groups of volumes."""

import json
from typing import Any

from harness import messages
from harness.guarded import sandbox_path, with_volumes
from harness.images import AUTH
from harness.scripted_registry import Registry, container
from harness.secret_tasks import environment, file_resolver, reference
from harness.tasks import command_task
from harness.v1_tasks import MULTI, NO_FILTER
from harness.waiting import eventually

from . import containers
from .cluster import WAITS, call, disk, pending, scheduler, volume
from .containers import AGENT
from .machine import RECORDED_PIDS, Machine

REGISTRY_PORT = 5075
IMAGE = f"127.0.0.1:{REGISTRY_PORT}/private"
SECRETS = {"password": "hunter2", "pull": json.dumps({"auths": {f"127.0.0.1:{REGISTRY_PORT}": {"auth": AUTH}}})}
RESOLVER: dict[str, Any] = file_resolver(AGENT / "secrets")
FLAGS: dict[str, dict[str, Any]] = {
    "master": dict(containers.FLAGS["master"], port=5070),
    "agent": {
        "ip": "127.0.0.1",
        "port": 5071,
        "launcher": "linux",
        "isolation": "filesystem/linux,docker/runtime,volume/csi,volume/secret,volume/sandbox_path",
        "gc_delay": "1000weeks",
        "resources": "cpus:16;mem:16384;disk:10000",
        "image_providers": "DOCKER",
        "docker_store_dir": AGENT / "store",
        "csi_plugin_config_dir": AGENT / "plugins",
        "volume_gid_range": "[70000-70009]",
        **RESOLVER,
    },
}
SHARED: dict[str, Any] = dict(volume("shared"), shared={})
#: Not that of the sample `containers`, whose agent may run at the same time.
ROOT = f"{containers.ROOT}-access"


def task(name: str, offer: dict[str, Any], text: str, kind: str | None = None, user: str = "root") -> dict[str, Any]:
    """A task with the secret variable S, and the container of its kind, which is its name by default."""
    csi = containers.kinds()["csi"]["container"]
    csi["volumes"][0]["source"]["csi_volume"]["static_provisioning"]["node_publish_secrets"] = {"password": reference("password")}
    kinds = {
        "file": with_volumes({"mode": "RO", "container_path": "key", "source": {"type": "SECRET", "secret": reference("password")}}),
        "private": container(IMAGE, config=reference("pull")),
        "without-secret": container(IMAGE),
        "csi": csi,
        "group": with_volumes(),
    }
    command = {"value": text, "user": user, "environment": environment(S=reference("password"))}
    made: dict[str, Any] = command_task(name, offer, command, container=kinds[kind or name])
    made["resources"] += [SHARED] if (kind or name) == "group" else []
    return made


def groups(machine: Machine) -> dict[str, int]:
    """The group of each volume, as the agent has recorded it."""
    content = machine.path(AGENT / "work/meta/volume_gid_manager/volume_gids").read_bytes()
    return {info.path: info.gid for info in messages.decode("mesos.internal.slave.VolumeGidInfos", content[4:]).infos}


def configure(machine: Machine) -> None:
    plugin = dict(containers.plugin("volumes", volumes=[("a", 100)])["storage"]["plugin"], type="org.apache.mesos.volumes")
    for name, text in {"plugins/volumes.json": json.dumps(plugin), **{f"secrets/{name}": text for name, text in SECRETS.items()}}.items():
        file = machine.path(AGENT / name)
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)


def start_agent(machine: Machine, **more: Any) -> Any:
    # The flags of older samples lack `per_role`, which an operator adds before the upgrade.
    return machine.agent("agent", cgroups_root=ROOT, **RESOLVER, **more)


def make(machine: Machine) -> dict[str, Any]:
    try:
        with Registry(REGISTRY_PORT) as registry:
            registry.publish("private")
            registry.demand(AUTH)
            return make_all(machine)
    finally:
        machine.kill()
        containers.remove_groups(ROOT)


def make_all(machine: Machine) -> dict[str, Any]:
    configure(machine)
    master = machine.master(RECORDED_PIDS)
    agent = start_agent(machine, first_pid=RECORDED_PIDS)
    id = agent.registered_with_master()
    tasks = scheduler(master.address, "access", id, capabilities=[*MULTI, {"type": "SHARED_RESOURCES"}]).subscribe()
    [offer] = tasks.offers()
    writes = f"echo kept > data/file; {WAITS}"
    infos = [
        task("file", offer, f"mkdir exchange; {WAITS}"),
        task("private", offer, WAITS),
        task("csi", offer, writes),
        task("group", offer, f"umask 002; {writes}", user="nobody"),
    ]
    operations = [{"type": "RESERVE", "reserve": {"resources": [disk(64)]}}, {"type": "CREATE", "create": {"volumes": [SHARED]}}]
    tasks.accept([offer], [*operations, {"type": "LAUNCH", "launch": {"task_infos": infos}}], filters=NO_FILTER)
    statuses = {info["name"]: tasks.update_to(info["name"], ["TASK_RUNNING", "TASK_FAILED"]) for info in infos}
    assert {status["state"] for status in statuses.values()} == {"TASK_RUNNING"}, statuses
    here = machine.path(AGENT)
    eventually(lambda: len([f for f in here.glob("work/slaves/**/stdout") if "said\n" in f.read_text()]) == len(infos), 60, "all have begun")
    call(
        agent.address,
        "LAUNCH_NESTED_CONTAINER",
        container_id={"value": "writer", "parent": statuses["file"]["container_status"]["container_id"]},
        command={"value": f": > seen/file; {WAITS}", "user": "nobody"},
        container=with_volumes(sandbox_path("PARENT", "exchange", "seen")),
    )
    eventually(lambda: list(here.glob("work/slaves/**/exchange/file")), 60, "the nested container has written")
    eventually(lambda: not any(pending(agent.work_dir).values()), 20, "all statuses are acknowledged")
    return {"tasks": list(statuses), "framework": tasks.framework, "agent": id, "groups": groups(machine)}
