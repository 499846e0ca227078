"""Network namespaces whose programs send from another address than they advertise. They share the bridge of `own_network`."""

import contextlib
import shutil
import subprocess
from collections.abc import Iterator
from typing import Any

import pytest
from kazoo.exceptions import NoNodeError

from formats.machine import BRIDGE, GATEWAY, own_network

from harness import privileges
from harness.zookeeper import ZooKeeper, closing, missing

PREFIX = GATEWAY.removesuffix(".1")
PRIVATE = "10.78.0"
KINDS = ["second-address", "nat", "advertise-ip", "nat-pool"]


class Namespace:
    """Lives until `stack` closes."""

    def __init__(self, stack: contextlib.ExitStack) -> None:
        command = ["unshare", "--net", "sh", "-ec", "ip link set lo up; echo; cat"]
        holder = stack.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        assert holder.stdout and holder.stdout.readline()
        self.pid, self.enter = holder.pid, ["nsenter", "--net", f"--target={holder.pid}"]

    def run(self, script: str) -> None:
        subprocess.run([*self.enter, "sh", "-ec", script], check=True)


class Machine:
    """Peers reach it at `address`. `flags` make a daemon listen there.

    plain           it sends from that address
    second-address  it sends from its first address, and listens on its second
    advertise-ip    the same, but it listens on all addresses
    nat             a router forwards `address` to it, and gives its connections another source
    nat-pool        the same, with two sources in turn
    """

    def __init__(self, stack: contextlib.ExitStack, number: int, kind: str) -> None:
        self.address, self.source, spare = (f"{PREFIX}.{first + number}" for first in (10, 110, 210))
        self.edge = Namespace(stack)
        self.enter, self.flags = self.edge.enter, {"ip": self.address}
        plug = f"link add port{number} type veth peer name eth0 netns {self.edge.pid}\nlink set port{number} master {BRIDGE} up\n"
        subprocess.run(["ip", "-batch", "-"], input=plug, text=True, check=True)
        self.edge.run(f"for one in {self.source} {self.address} {spare}; do ip address add $one/24 dev eth0; done; ip link set eth0 up")
        if kind == "plain":
            self.send_from(self.address)
        if kind == "advertise-ip":
            self.flags = {"ip": "0.0.0.0", "advertise_ip": self.address}
        if kind.startswith("nat"):
            self.route_to(Namespace(stack))
        if kind == "nat-pool":
            self.edge.run(f"iptables -w -t nat -I POSTROUTING -o eth0 -m statistic --mode nth --every 2 --packet 0 -j SNAT --to {spare}")

    def route_to(self, inside: Namespace) -> None:
        self.edge.run(f"""
            ip link add eth1 type veth peer name eth0 netns {inside.pid}
            ip address add {PRIVATE}.1/24 dev eth1
            ip link set eth1 up
            echo 1 >/proc/sys/net/ipv4/ip_forward
            iptables -w -t nat -A PREROUTING -d {self.address} -j DNAT --to {PRIVATE}.2
            iptables -w -t nat -A POSTROUTING -s {PRIVATE}.2 -j SNAT --to {self.source}""")
        inside.run(f"ip address add {PRIVATE}.2/24 dev eth0; ip link set eth0 up; ip route add default via {PRIVATE}.1")
        self.enter, self.flags = inside.enter, {"ip": f"{PRIVATE}.2", "advertise_ip": self.address}

    def send_from(self, source: str) -> None:
        """Sets the source of new connections of a machine without NAT."""
        self.edge.run(f"ip route replace {PREFIX}.0/24 dev eth0 src {source}")

    def place(self, daemon: Any) -> Any:
        """Makes a master or agent start on this machine."""
        daemon.enter, daemon.address = self.enter, f"{self.address}:{daemon.port}"
        daemon.flags |= self.flags | {"hostname": self.address}
        return daemon


class Network:
    """With a ZooKeeper server at `url`."""

    def __init__(self, stack: contextlib.ExitStack, with_zookeeper: bool = True) -> None:
        stack.enter_context(own_network())
        # A bridge would otherwise change its hardware address as machines join.
        subprocess.run(["ip", "link", "set", BRIDGE, "address", "02:00:00:00:00:01"], check=True)
        self.stack, self.machines = stack, 0
        if not with_zookeeper:
            return
        self.zookeeper = ZooKeeper(more="clientPortAddress=0.0.0.0\n")
        stack.callback(self.zookeeper.remove)
        self.url = f"zk://{GATEWAY}:{self.zookeeper.start().port}/mesos"

    def delete_nodes_of(self, masters: list[Any]) -> None:
        """Saves the wait for the sessions of dead masters to expire."""
        with closing(self.zookeeper.client()) as client:
            groups = filter(client.exists, ["/mesos/log_replicas", "/mesos"])
            for node in [f"{group}/{name}" for group in groups for name in client.get_children(group)]:
                with contextlib.suppress(NoNodeError):
                    if any(master.address.encode() in (client.get(node)[0] or b"") for master in masters):
                        client.delete(node)

    def machine(self, kind: str) -> Machine:
        self.machines += 1
        return Machine(self.stack, self.machines, kind)


@pytest.fixture
def network() -> Iterator[Network]:
    privileges.require(privileges.MOUNTS, privileges.NETWORKS)
    if missing() or not shutil.which("iptables"):
        pytest.skip(missing() or "not installed: iptables")
    with contextlib.ExitStack() as stack:
        yield Network(stack)
