"""Kubernetes 1.2.7 on Mesos, in the network of `suites.frameworks.support.remote_agent`.

Docker, the kubelet and kube-proxy are on the agent's machine, whose control groups, mounts and firewall are its own."""

import json
from typing import Any

from formats.machine import GATEWAY

from harness import dockerd, http
from harness.cluster import CACHE, Daemon, plain_environment
from harness.frameworks import Json, output_of
from harness.hosts import Host

HOME = CACHE / "kubernetes"
ETCD, API = "http://127.0.0.1:2379", f"http://{GATEWAY}:8080"
PAUSE = "compat/pause:1"


class Component(Daemon):
    """A server that is up once it answers /healthz, or another path."""

    def __init__(self, name: str, port: int, command: list[Any], flags: Json, health: str = "/healthz") -> None:
        super().__init__(name, port)
        self.command, self.health = [*command, *(f"--{flag.replace('_', '-')}={value}" for flag, value in flags.items())], health
        self.address = f"{flags.get('address', '127.0.0.1')}:{port}"

    def start(self) -> "Component":
        self.spawn(self.command, plain_environment(), cwd=self.directory)
        self.until_up(lambda: http.get(self.address, self.health).status == 200, 120, "is healthy")
        return self


def km(name: str, port: int, **flags: object) -> Component:
    return Component(name, port, [HOME / "bin/km", name], dict(flags, address=GATEWAY, port=port, v=1))


def control_plane(master: str) -> list[Component]:
    """In the order in which they start; the scheduler is the last."""
    etcd = Component("etcd", 2379, ["etcd"], dict(enable_v2="true", listen_client_urls=ETCD, advertise_client_urls=ETCD), "/health")
    (etcd.directory / "mesos.conf").write_text(f"[mesos-cloud]\nmesos-master = {master}\n")
    cloud = dict(cloud_provider="mesos", cloud_config=etcd.directory / "mesos.conf")
    api = km("apiserver", 8080, etcd_servers=ETCD, service_cluster_ip_range="10.79.0.0/24", secure_port=0, advertise_address=GATEWAY, **cloud)
    # conntrack_max would change the kernel of the whole machine.
    node = dict(kubelet_pod_infra_container_image=PAUSE, contain_pod_resources="false", proxy_mode="iptables", conntrack_max=0)
    scheduler = km("scheduler", 10251, mesos_master=master, mesos_user="root", etcd_servers=ETCD, api_servers=API, hostname_override=GATEWAY, **node)
    return [etcd, api, km("controller-manager", 10252, master=API, **cloud), scheduler]


def start_docker(host: Host) -> None:
    """With the images that pods need, so that none is pulled."""
    host.run("dockerd --log-level=warn --bip=10.78.0.1/24 --ip6tables=false --default-ipc-mode=shareable &>/var/log/units &")
    host.run("until docker info &>/dev/null; do sleep 0.5; done")
    socket = host.root / "run/docker.sock"
    dockerd.make_image(socket=socket)
    dockerd.make_image(PAUSE, changes=['CMD ["sh", "-c", "trap exit TERM; sleep 100000 & wait"]'], socket=socket)


def kubectl(*arguments: str, given: str = "") -> str:
    return output_of(HOME / "bin/kubectl", f"--server={API}", "--kubeconfig=/dev/null", *arguments, given=given)


def create(kind: str, name: str, spec: Json, version: str = "v1") -> None:
    manifest = {"apiVersion": version, "kind": kind, "metadata": {"name": name}, "spec": spec}
    kubectl("create", "--validate=false", "-f", "-", given=json.dumps(manifest))


def get(path: str) -> Json:
    return http.get_json(API.removeprefix("http://"), path)
