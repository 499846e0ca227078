"""The scenarios of `host_effects`. Arguments: a scenario, its parameters and a directory. The last line of output is its result, as JSON."""

import json
import os
import pathlib
import signal
import sys
from collections.abc import Callable

from harness import cni, http, messages
from harness.batch import Json
from harness.linux_agent import secret
from harness.waiting import eventually
from harness.container_commands import host_path
from harness.plain_image import IN_IMAGE
from suites.migration.support.host_facts import mount_table
from suites.migration.support.host_machine import SECONDS, Machine

PLAIN: Json = {"type": "MESOS"}


def life_cycle(directory: pathlib.Path, layout: str, first: str, second: str) -> Json:
    """One agent starts tasks, and another recovers and kills them. Returns the facts after each phase."""
    machine = Machine(directory, layout, first)
    phases = {"start": machine.facts()}

    network = {"name": "mapped", "port_mappings": [{"host_port": 31000, "container_port": 80}]}
    machine.launch("command", cni.container(network, linux_info={"ipc_mode": "PRIVATE", "shm_size": 4}))
    volumes = [
        host_path(directory / "cni", "/host", "RO"),
        {"container_path": "key", "mode": "RO", "source": {"type": "SECRET", "secret": secret("text")}},
        {"container_path": "tools", "mode": "RO", "image": IN_IMAGE["mesos"]["image"]},
    ]
    machine.launch("image", IN_IMAGE | {"volumes": volumes})
    machine.launch("member", IN_IMAGE | {"linux_info": {"share_cgroups": False}}, "pod", limits={"cpus": {"value": 2}})
    phases["launch"] = machine.facts()

    machine.replace_agent(second)
    phases["recovery"] = machine.facts()

    machine.kill("command", "image", "member")
    machine.wait_idle()
    phases["end"] = machine.facts()
    return phases


def stacked_volume(directory: pathlib.Path) -> Json:
    """Behind a link, 1.11.0 mounts each volume again when it restarts. Our agent then ends one of an executor's two tasks."""
    machine = Machine(directory, "link", "upstream")

    def mounts() -> int:
        return sum(mount.target.endswith("/first") for mount in mount_table())

    machine.launch("first", PLAIN, "pod")
    machine.launch("second", PLAIN, "pod")
    machine.replace_agent("upstream")
    eventually(lambda: mounts() > 1, SECONDS, "1.11.0 has mounted the volume again")
    machine.replace_agent("ours")
    machine.kill("first")
    # This launch follows the update that released the volume.
    machine.launch("third", PLAIN, "pod")
    data = (machine.agent.work_dir / "volumes/roles/dev/first/table").read_text()
    return {"mounts": mounts(), "data": data, "other task": machine.batch.states("second")[-1]}


def reused_pid(directory: pathlib.Path, build: str) -> Json:
    """Two executors that have exited had the same process ID. Returns the state of each task after a restart."""
    machine = Machine(directory, "shared", build)
    for name in ("first", "second", "kept"):
        machine.launch(name, PLAIN)
    machine.agent.kill()
    executors = machine.agent.work_dir / "meta/slaves/latest/frameworks" / machine.batch.scheduler.framework_id / "executors"
    files = [executors / name / "runs/latest/pids/forked.pid" for name in ("first", "second")]
    pids = [file.read_text() for file in files]
    for pid in pids:
        os.kill(int(pid), signal.SIGKILL)
    eventually(lambda: not any(os.path.exists(f"/proc/{pid}") for pid in pids), SECONDS, "the executors have exited")
    # A new file, because our agent keeps a checksum in the attributes of its own.
    files[1].unlink()
    files[1].write_text(pids[0])
    machine.replace_agent(build)
    machine.batch.wait(["first", "second"])
    machine.kill("kept")
    return {name: machine.batch.states(name)[-1] for name in machine.batch.statuses}


def plugin_mount(directory: pathlib.Path, build: str) -> Json:
    """A standalone container with an image mounts in a BIDIRECTIONAL volume, as a CSI plugin does. Returns the host's changes."""
    machine = Machine(directory, "shared", build)
    (directory / "published/target").mkdir(parents=True)
    before = {mount.target for mount in mount_table() if machine.is_own(mount)}
    volume = host_path(directory / "published", "/published")
    volume["source"]["host_path"]["mount_propagation"] = {"mode": "BIDIRECTIONAL"}
    launch = {
        "container_id": {"value": "plugin"},
        "command": {"value": "busybox mount -t tmpfs none /published/target && exec sleep 1000"},
        "resources": messages.resources(1, 128),
        "container": IN_IMAGE | {"volumes": [volume]},
    }
    response = http.post_json(machine.agent.address, "/api/v1", {"type": "LAUNCH_CONTAINER", "launch_container": launch})
    assert response.status == 200, response
    eventually(lambda: machine.sleeper("plugin"), SECONDS, "the container has mounted")
    after = {mount.target for mount in mount_table() if machine.is_own(mount) and mount.filesystem != "overlay"}
    return {"added": sorted(map(machine.normalize, after - before)), "removed": sorted(before - after)}


def systemd_view(directory: pathlib.Path) -> Json:
    """Returns the facts of a host with systemd and a task with an image."""
    machine = Machine(directory, "shared", "ours", systemd_enable_support="true", systemd_runtime_directory=directory)
    machine.launch("image", IN_IMAGE)
    return machine.facts()


SCENARIOS: list[Callable[..., Json]] = [life_cycle, stacked_volume, reused_pid, plugin_mount, systemd_view]

if __name__ == "__main__":
    scenario = next(scenario for scenario in SCENARIOS if scenario.__name__ == sys.argv[1])
    print(json.dumps(scenario(pathlib.Path(sys.argv[-1]), *sys.argv[2:-1])))
