"""`mesos-cni-port-mapper` after ordinary events on a host: a relaunch under UDP traffic, and a firewall reload."""

import json
import os
import socket
import subprocess

import pytest

from formats.machine import GATEWAY, own_network
from harness import cni
from harness.cluster import BIN_DIR

pytestmark = [pytest.mark.skipif(bool(cni.why_not()), reason=str(cni.why_not())), pytest.mark.ours_only("Apache's plugin survives neither")]
PORT = 31007


@pytest.fixture
def mapper(tmp_path):
    """Calls the plugin in a network of the test's own. The container's address is a local one, so that a socket can play the task."""
    (tmp_path / "fixed").write_text(f"#!/bin/sh\ncat >/dev/null\necho '{json.dumps({'ip4': {'ip': f'{GATEWAY}/24'}})}'\n")
    (tmp_path / "fixed").chmod(0o755)

    def call(command, container_port, host_port=PORT):
        info = {"port_mappings": [{"host_port": host_port, "container_port": container_port, "protocol": "UDP"}]}
        network = {"name": "web", "chain": "PORTS", "delegate": {"type": "fixed"}, "args": {"org.apache.mesos": {"network_info": info}}}
        variables = {"COMMAND": command, "CONTAINERID": container_port, "NETNS": "/unused", "IFNAME": "eth0", "PATH": tmp_path}
        environment = os.environ | {f"CNI_{name}": str(value) for name, value in variables.items()}
        subprocess.run([BIN_DIR / "mesos-cni-port-mapper"], input=json.dumps(network), text=True, env=environment, check=True)

    with own_network():
        yield call


@pytest.fixture
def client(mapper):
    with socket.socket(type=socket.SOCK_DGRAM) as made:
        yield made


def assert_reaches(client, port, host_port=PORT):
    with socket.socket(type=socket.SOCK_DGRAM) as server:
        server.bind((GATEWAY, port))
        server.settimeout(20)
        client.sendto(b"hit", (GATEWAY, host_port))
        assert server.recv(9) == b"hit"


def iptables(*commands):
    for command in commands:
        subprocess.run(["iptables", "-w", "-t", "nat", *command.split()], check=True)


def test_a_udp_client_follows_its_port_from_task_to_host_to_task(mapper, client):
    mapper("ADD", 8000, PORT + 1)
    assert_reaches(client, 8000, PORT + 1)
    mapper("ADD", 8001)
    assert_reaches(client, 8001)
    # From here on, the other port works only while its flow is tracked. The new rule keeps NAT active.
    iptables(f"-R PORTS 1 -p udp --dport 9 -j DNAT --to-destination {GATEWAY}")
    mapper("DEL", 8001)
    assert_reaches(client, PORT)
    mapper("ADD", 8002)
    assert_reaches(client, 8002)
    assert_reaches(client, 8000, PORT + 1)


@pytest.mark.parametrize("reload", ["-F", "-F,-X", "-F PREROUTING", "-F OUTPUT", "-F PORTS"])
def test_a_launch_after_a_firewall_reload_restores_the_chain_and_its_jumps(mapper, client, reload):
    mapper("ADD", 8001)
    before = cni.nat()
    iptables(*reload.split(","))
    mapper("DEL", 8001)
    mapper("ADD", 8001)
    assert cni.nat() == before
    assert_reaches(client, 8001)


def test_an_operators_narrower_jump_is_not_widened(mapper):
    iptables("-N PORTS", "-A PREROUTING -s 10.1.0.0/16 -j PORTS")
    mapper("ADD", 8001)
    assert cni.nat().count("-j PORTS") == 1
