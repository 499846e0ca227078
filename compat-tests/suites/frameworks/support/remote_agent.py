"""A master, and an agent on a machine of `harness.hosts`, in a network that leads nowhere else: for frameworks that change their machines."""

import contextlib
from collections.abc import Iterator

import pytest
from conftest import keep_log_on_failure
from formats.machine import GATEWAY, own_network

from harness.cluster import BIN_DIR, CACHE, REPOSITORY, Cluster, OracleAgent, OurAgent, start_master
from harness.hosts import ADDRESSES, Host

SHARED = [REPOSITORY, CACHE, BIN_DIR]


@contextlib.contextmanager
def remote_agent(request: pytest.FixtureRequest, target: str, hostname: str = "agent1") -> Iterator[tuple[str, Host]]:
    """The address of the master, and the machine of the agent."""
    with own_network(), contextlib.ExitStack() as stack:
        master = start_master(target, ip="0.0.0.0", advertise_ip=GATEWAY, hostname=GATEWAY)
        stack.callback(keep_log_on_failure, request, master, request.session.testsfailed)
        address = f"{GATEWAY}:{master.port}"
        flags = {"ip": ADDRESSES["agent1"], "hostname": hostname, "resources": Cluster.RESOURCES, "attributes": "rack:r1"}
        agent = OracleAgent(address, flags) if target == "upstream" else OurAgent(address, flags)
        stack.callback(keep_log_on_failure, request, agent, request.session.testsfailed)
        agent.directory.chmod(0o755)
        host = Host("agent1", shared=[*SHARED, agent.directory])
        stack.callback(host.remove)
        agent.enter = host.enter
        agent.start()
        yield address, host
