"""What the handshakes of `day-secure` cost a peer that does nothing else, on the host's OpenSSL.

The peer is `openssl s_server` with the master's certificate and parameters. Each client presents a
certificate, and closes its connection after the handshake.
"""

import contextlib
import functools
import socket
import ssl
import statistics
import subprocess
from collections.abc import Callable
from types import SimpleNamespace

from harness.cluster import free_port
from harness.waiting import eventually

from .. import sides
from ..masters import AGENTS, ROUNDS, cpu
from . import certificates, security, tls_report
from .tables import print_table

PEER = "openssl s_server"


def connect(port: int) -> bool:
    context = security.context(certificates.directory() / "local", ssl.Purpose.SERVER_AUTH)
    try:
        plain = socket.create_connection(("127.0.0.1", port))
    except ConnectionRefusedError:
        return False
    with context.wrap_socket(plain, server_hostname="127.0.0.1") as client:
        assert client.cipher() == (security.CIPHER, security.PROTOCOL, 128), client.cipher()
    return True


def cost(server: object, port: int) -> float:
    """Milliseconds of CPU time for each connection."""
    before = cpu(server)
    assert all(connect(port) for _ in range(AGENTS)), "the server has ended"
    return float(cpu(server) - before) * 1000 / AGENTS


def of_minimal_peer() -> float:
    port, files = free_port(), certificates.directory()
    command = f"""{PEER} -quiet -accept 127.0.0.1:{port} -cert local -key local.key -CAfile ca
        -Verify 1 -verify_return_error -verify_quiet -no_ticket -no_cache -tls1_2
        -cipher {security.CIPHER} -groups {security.CURVE}"""
    with contextlib.ExitStack() as cleanup:
        # It ends with its input, and reports each closed connection.
        peer = subprocess.Popen(
            command.split(), cwd=files, stdin=subprocess.PIPE, stderr=subprocess.DEVNULL
        )
        cleanup.enter_context(peer)
        cleanup.callback(peer.kill)
        eventually(lambda: connect(port), 30, f"{PEER} listens")
        security.print_once(f"{PEER}: {tls_report.loaded_openssl(peer.pid, None)}")
        return cost(SimpleNamespace(process=peer), port)


def of_master(side: str) -> float:
    master = sides.master_class(side)(flags={"registry": "in_memory"})
    try:
        security.Security(master.directory).start(master)
        return cost(master, master.port)
    finally:
        master.remove()


def floor_secure() -> int:
    servers: dict[str, Callable[[], float]] = {PEER: of_minimal_peer}
    for side in sides.selected():
        servers[sides.name(side)] = functools.partial(of_master, side)

    rounds = [{name: measure() for name, measure in servers.items()} for _ in range(ROUNDS)]
    lines = [(name, f"{statistics.median(one[name] for one in rounds):.2f}") for name in servers]
    title = f"CPU time of a connection with mutual TLS (median of {ROUNDS} runs of {AGENTS:,})"
    print_table(title, ("Server", "ms"), lines)
    return 0
