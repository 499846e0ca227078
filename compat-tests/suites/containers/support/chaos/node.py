"""A master and an agent with the Linux launcher, an image registry, CNI plugins, a volume driver, two shares and a Docker daemon."""

import json
import os
import pathlib
import shutil
import subprocess
import sys

from harness import cgroups, dockerd
from harness.bridges import BRIDGE_MAC
from harness.cluster import BIN_DIR, CACHE, REPOSITORY, OurAgent, OurMaster
from harness.namespaces import HOST
from harness.scripted_registry import Registry

from .. import share
from .gates import Gates, ShareGate

CNI_PLUGINS = pathlib.Path("/usr/lib/cni")
NETWORK = "chaos"
TMP = pathlib.Path("/tmp")


def why_not() -> str | None:
    """Why this machine cannot run a node."""
    if not (CNI_PLUGINS / "bridge").exists():
        return "not installed: containernetworking-plugins"
    return cgroups.why_not() or dockerd.why_not() or share.why_not()


def use_private_tmp(directory: pathlib.Path) -> None:
    """Agents create sockets in /tmp. In this mount namespace, it shows only those of this agent, and what the test needs."""
    private = directory / "tmp"
    private.mkdir()
    needed = [directory, BIN_DIR, REPOSITORY, CACHE, pathlib.Path(sys.executable)]
    # Shared binds would be peers of their sources, and every later mount would appear in each of them.
    subprocess.run(["mount", "--make-rprivate", "/"], check=True)
    for name in {path.parts[2] for one in needed for path in (one, one.resolve()) if TMP in path.parents}:
        (private / name).mkdir()
        subprocess.run(["mount", "--rbind", TMP / name, private / name], check=True)
    subprocess.run(["mount", "--rbind", private, TMP], check=True)
    subprocess.run(["mount", "--make-rshared", "/"], check=True)


class Node:
    """Must run in the namespaces of `harness.namespaces`, whose end removes all of it."""

    def __init__(self, directory: pathlib.Path, reregistration_seconds: float) -> None:
        assert os.getppid() == 1, "a node needs its own namespaces"
        use_private_tmp(directory)
        self.directory, self.reregistration_seconds = directory, reregistration_seconds
        self.leases = directory / "leases"
        self.gates = Gates(directory / "gates")
        self.volume_share, self.uri_share = ShareGate(directory / "volume-share"), ShareGate(directory / "uri-share")
        self.registry = Registry()
        self.registry.script = lambda request: self.gates.wait("download", request.path)
        self.image = self.registry.publish("base")
        self.dockerd = dockerd.Dockerd().start(f"--cgroup-parent=/{directory.name}/docker", "--exec-opt=native.cgroupdriver=cgroupfs")
        self.master = OurMaster({"allocation_interval": "50ms", "max_agent_ping_timeouts": 60}).start()
        flags = self.basic_flags() | self.set_up_network() | self.set_up_volume_driver() | self.set_up_docker()
        environment = {"PATH": f"{self.gates.programs}:{os.environ['PATH']}", "TMPDIR": str(TMP)}
        (directory / "agent").mkdir()
        self.agent = OurAgent(self.master.address, flags, directory=directory / "agent", environment=environment).start()

    def basic_flags(self) -> dict[str, object]:
        return {
            "ip": "0.0.0.0",
            "advertise_ip": HOST,
            "resources": "cpus:1000;mem:1000000;disk:100000",
            "launcher": "linux",
            "isolation": "cgroups/cpu,cgroups/mem,filesystem/linux,docker/runtime,docker/volume",
            "cgroups_root": f"{self.directory.name}/agent",
            "image_providers": "docker",
            "docker_registry": f"http://{self.registry.address}",
            "docker_store_dir": self.directory / "images",
            "registration_backoff_factor": "10ms",
            "executor_reregistration_timeout": f"{self.reregistration_seconds}secs",
            # No timeout may end a task whose kill was lost.
            "executor_registration_timeout": "1hrs",
            "fetcher_stall_timeout": "1hrs",
        }

    def set_up_network(self) -> dict[str, object]:
        for plugin in "bridge", "host-local":
            script = f"""input=$(cat)
                gate {plugin}-$CNI_COMMAND "$input"
                printf %s "$input" | {CNI_PLUGINS / plugin} || exit
                gate {plugin}-$CNI_COMMAND-done "$input" """
            self.gates.install(plugin, script)
        addresses = {"type": "host-local", "subnet": "10.79.0.0/16", "dataDir": str(self.leases), "routes": [{"dst": "0.0.0.0/0"}]}
        network = {"cniVersion": "0.4.0", "name": NETWORK, "type": "bridge", "bridge": NETWORK, "isGateway": True, "ipam": addresses}
        add_bridge = ["ip", "link", "add", NETWORK, "address", BRIDGE_MAC, "type", "bridge"]
        subprocess.run(add_bridge, check=True)
        (self.directory / "networks").mkdir()
        (self.directory / "networks/chaos.conf").write_text(json.dumps(network))
        return {"network_cni_config_dir": self.directory / "networks", "network_cni_plugins_dir": self.gates.programs}

    def set_up_volume_driver(self) -> dict[str, object]:
        script = f"""volume={self.directory}/volumes/${{3#--volumename=}}
            gate dvdcli-$1 "$3"
            case $1 in
                mount) mkdir -p $volume && {{ mountpoint -q $volume || mount -t tmpfs none $volume; }} && echo $volume ;;
                unmount) umount $volume || ! mountpoint -q $volume ;;
            esac"""
        self.gates.install("dvdcli", script)
        return {"docker_volume_checkpoint_dir": self.directory / "volume-checkpoints"}

    def set_up_docker(self) -> dict[str, object]:
        client = self.gates.install("gated-docker", f'gate "docker-$3" "$*"; exec {shutil.which("docker")} "$@"')
        return {"containerizers": "docker,mesos", "docker": client, "docker_socket": dockerd.SOCKET, "docker_remove_delay": "0secs"}
