"""The sample `containers`: an agent whose containers have images, networks, control groups, and volumes of each kind. It needs what the
suites `images`, `networks` and `storage_profiles` need, but for a docker daemon."""
import json
import os
import sys
import tarfile
import types
from typing import Any

from harness import http, images, messages, storage
from harness.cgroups import matching
from harness.cni import PLUGINS, why_not  # noqa: F401
from harness.resource_provider import subscribed
from harness.tasks import command_task
from harness.waiting import eventually
from suites.agent import storage_profiles

from .cluster import WAITS, pending, scheduler
from .machine import BRIDGE, BUSYBOX, GATEWAY, HOME, PYTHON, RECORDED_PIDS, SUBNET, TESTS, TOOLS, Machine

AGENT = HOME / "agent"
#: The control groups of a run.
ROOT = f"compat-{os.getpid()}"
FLAGS = {
    "master": dict(ip="127.0.0.1", port=5060, registry="replicated_log", quorum=1, allocation_interval="100ms"),
    "agent": dict(storage_profiles.profiles(AGENT / "profiles"), ip="0.0.0.0", advertise_ip=GATEWAY, port=5061, launcher="linux",
                  gc_delay="1000weeks",
                  isolation="filesystem/linux,docker/runtime,volume/image,volume/csi,docker/volume,volume/sandbox_path,namespaces/pid,namespaces/ipc,"
                            "cgroups/cpu,cgroups/mem",
                  image_providers="DOCKER", docker_registry=AGENT / "archives", docker_store_dir=AGENT / "store",
                  network_cni_config_dir=AGENT / "networks", network_cni_plugins_dir=f"{PLUGINS}:{AGENT}/cni",
                  csi_plugin_config_dir=AGENT / "plugins",
                  resource_provider_config_dir=AGENT / "providers", docker_volume_checkpoint_dir=AGENT / "run/driver-volumes",
                  resources="cpus:16;mem:16384;disk:10000;ports:[31000-32000]")}
#: `bridge`, but DEL hangs while the sample is made.
HELD = f"""#!/bin/sh
while [ $CNI_COMMAND = DEL ] && [ -e {TOOLS}/hold ]; do touch {TOOLS}/held; sleep 1; done
exec {PLUGINS}/bridge
"""


def plugin(name: str, **more: Any) -> dict[str, Any]:
    """The configuration of a resource provider with the CSI plugin of the tests, as the machine sees it."""
    text = json.dumps(storage.config(AGENT / name, **more))
    for here, there in ((storage.PLUGIN, TESTS / "csi/plugin.py"), (sys.executable, PYTHON)):
        text = text.replace(str(here), str(there))
    return json.loads(text)


def configure(machine: Machine) -> None:
    addresses = {"type": "host-local", "subnet": SUBNET, "dataDir": str(AGENT / "addresses"), "routes": [{"dst": "0.0.0.0/0"}]}
    volumes = plugin("volumes", volumes=[("a", 100)])["storage"]["plugin"]
    files = {"profiles": storage_profiles.PROFILES, "providers/disks.json": plugin("disks", capacity=200),
             "plugins/volumes.json": dict(volumes, type="org.apache.mesos.volumes"),
             "networks/plain": {"name": "plain", "type": "bridge", "bridge": BRIDGE, "isGateway": True,
                              "dns": {"nameservers": [GATEWAY]}, "ipam": addresses},
             "networks/held": {"name": "held", "type": "held", "bridge": BRIDGE, "ipam": dict(addresses, rangeStart="10.77.0.200")},
             "networks/chained.conflist": {"cniVersion": "1.0.0", "name": "chained", "plugins": [
                 {"type": "bridge", "bridge": BRIDGE, "isGateway": True, "ipam": dict(addresses, rangeStart="10.77.0.100")},
                 {"type": "tuning", "sysctl": {"net.core.somaxconn": "77"}, "dataDir": str(AGENT / "tuning")}]}}
    for name, content in files.items():
        file = machine.path(AGENT / name)
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(json.dumps(content))
    machine.path(AGENT / "cni").mkdir()
    machine.path(AGENT / "cni/held").write_text(HELD)
    machine.path(AGENT / "cni/held").chmod(0o755)
    machine.path(AGENT / "archives").mkdir()
    machine.path(HOME / "driver").mkdir()
    images.forge(machine.path(AGENT / "archives"), "compat", ("bin/sh", tarfile.REGTYPE, BUSYBOX.read_bytes()), ("bin/sleep", tarfile.SYMTYPE, "sh"),
                 ("bin/cat", tarfile.SYMTYPE, "sh"), ("image", tarfile.REGTYPE, b"of the image\n"))


def start_agent(machine: Machine, **more: Any) -> Any:
    return machine.agent("agent", cgroups_root=ROOT, **more)


def remove_groups(root: str = ROOT) -> None:
    """Agents leave the root of their control groups, and what is in it when they are killed."""
    def removed() -> bool:
        for group in sorted(matching(f"{root}/**/"), reverse=True):
            group.rmdir()
        return True
    eventually(removed, 10, "control groups can be removed")


def container(**more: Any) -> dict[str, Any]:
    return {"container": dict({"type": "MESOS"}, **more)}


IMAGE = {"image": {"type": "DOCKER", "docker": {"name": "compat"}}}


def kinds() -> dict[str, dict[str, Any]]:
    """Tasks by what their containers have."""
    csi, by_driver = storage.volume(), {"type": "DOCKER_VOLUME", "docker_volume": {"driver": "any", "name": "by-driver"}}
    csi["source"]["csi_volume"]["plugin_name"] = "org.apache.mesos.volumes"
    own = {"type": "SANDBOX_PATH", "sandbox_path": {"type": "SELF", "path": "own"}}
    return {"image": container(mesos=IMAGE), "image-as-volume": container(volumes=[dict(IMAGE, container_path="files", mode="RO")]),
            "network": container(network_infos=[{"name": "plain"}], hostname="named"), "csi": container(volumes=[csi]),
            "chained": container(network_infos=[{"name": "chained"}]),
            "driver": container(volumes=[{"container_path": "data", "mode": "RW", "source": by_driver}]),
            "sandbox-path": container(volumes=[{"container_path": "/media", "mode": "RW", "source": own}]),
            "limits": dict(limits={"cpus": {"value": 1.0}, "mem": {"value": 256.0}}),
            "shared-memory": container(linux_info={"ipc_mode": "PRIVATE", "shm_size": 8}), "disk": {}}


def persistent(disk: dict[str, Any]) -> dict[str, Any]:
    return dict(disk, disk=dict(disk["disk"], persistence={"id": "p", "principal": "p"}, volume={"container_path": "data", "mode": "RW"}))


def leave_unfinished_kill(machine: Machine, agent: str, parent: dict[str, Any]) -> None:
    """A nested container whose kill is recorded, and whose cleanup has not ended."""
    machine.path(TOOLS / "hold").touch()
    id = {"container_id": {"value": "killed", "parent": parent}}
    launch = dict(id, command={"value": "sleep 1000"}, **container(network_infos=[{"name": "held"}]))
    for name, fields in (("launch_container", launch), ("kill_container", id)):
        response = http.post_json(agent, "/api/v1", {"type": name.upper(), name: fields})
        assert response.status == 200, response
    eventually(machine.path(TOOLS / "held").exists, 30, "DEL hangs")


def make(machine: Machine) -> dict[str, Any]:
    try:
        return make_all(machine)
    finally:
        machine.kill()
        remove_groups()
        # From now on the image is in the store.
        machine.path(AGENT / "archives/compat.tar").unlink(missing_ok=True)


def make_all(machine: Machine) -> dict[str, Any]:
    configure(machine)
    master = machine.master(RECORDED_PIDS)
    agent = start_agent(machine, first_pid=RECORDED_PIDS)
    id = agent.registered_with_master()
    node = types.SimpleNamespace(agent_address=agent.address, used=[], scheduler=scheduler(master.address, "containers", id).subscribe())
    eventually(lambda: storage_profiles.sizes(node) == [200], 30, "there is room for the profile")
    made = storage.perform(node, "RAW", storage_profiles.make, "UPDATE_OPERATION_STATUS")
    assert made["state"] == "OPERATION_FINISHED", made

    def launch(offers: list[dict[str, Any]]) -> list[dict[str, Any]]:
        data = persistent(storage.find(offers, "MOUNT"))
        tasks = [command_task(name, offers[0], WAITS, **more) for name, more in kinds().items()]
        for task in tasks:
            if task["name"] in ("disk", "csi", "driver"):
                task["command"]["value"] = f"echo kept > data/file; {WAITS}"
        tasks[-1]["resources"].append(data)
        info = dict(type="DEFAULT", executor_id={"value": "group"}, framework_id={"value": node.scheduler.framework_id},
                    resources=messages.resources(0.1, 32, 32, role="dev"))
        group = {"tasks": [command_task("nested-image", offers[0], WAITS, **container(mesos=IMAGE))]}
        return [{"type": "CREATE", "create": {"volumes": [data]}}, {"type": "LAUNCH", "launch": {"task_infos": tasks}},
                {"type": "LAUNCH_GROUP", "launch_group": {"executor": info, "task_group": group}}]
    storage.perform(node, "MOUNT", launch, "UPDATE")
    names = [*kinds(), "nested-image"]
    for name in names:
        status = node.scheduler.update_to(name, ["TASK_RUNNING", "TASK_FAILED"])
        assert status["state"] == "TASK_RUNNING", status
    leave_unfinished_kill(machine, agent.address, status["container_status"]["container_id"]["parent"])
    eventually(lambda: len(list(machine.path(AGENT).glob("**/data/file"))) >= 2, 10, "volumes have files")
    eventually(lambda: not any(pending(agent.work_dir).values()), 20, "all statuses are acknowledged")
    return {"tasks": names, "framework": node.scheduler.framework, "operation": made, "agent": id,
            "provider": subscribed(node)}
