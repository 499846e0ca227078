"""A master whose ZooKeeper servers have names, on a machine whose first name server does not answer: each look-up takes 5 s.

Runs as a program, `unshare -n -m python -m suites.ha.support.slow_names TARGET`: alone in a network and with mounts of its own.
"""

import socket
import subprocess
import sys
import tempfile
import threading
import time
from typing import Any

from harness.zookeeper import MASTERS, ZooKeeper

SILENT, ANSWERS = ("127.0.0.2", 53), ("127.0.0.1", 53)
ADDRESS = socket.inet_aton("127.0.0.1")


def answer(query: bytes) -> bytes:
    """Every name has the IPv4 address 127.0.0.1, and no other one."""
    end = query.index(b"\0", 12) + 5
    wants_ipv4 = query[end - 4 : end - 2] == b"\0\1"
    header = query[:2] + b"\x81\x80" + b"\0\1" + bytes([0, wants_ipv4]) + bytes(4)
    record = b"\xc0\x0c\0\1\0\1\0\0\0\0\0\4" + ADDRESS if wants_ipv4 else b""
    return header + query[12:end] + record


def serve(server: socket.socket) -> None:
    while True:
        query, client = server.recvfrom(512)
        server.sendto(answer(query), client)


def main(target: str) -> None:
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    with (
        tempfile.NamedTemporaryFile("w") as servers,
        socket.socket(type=socket.SOCK_DGRAM) as silent,
        socket.socket(type=socket.SOCK_DGRAM) as answers,
    ):
        servers.write(f"nameserver {SILENT[0]}\nnameserver {ANSWERS[0]}\n")
        servers.flush()
        subprocess.run(["mount", "--bind", servers.name, "/etc/resolv.conf"], check=True)
        silent.bind(SILENT)
        answers.bind(ANSWERS)
        threading.Thread(target=serve, args=[answers], daemon=True).start()
        zookeeper = ZooKeeper().start()
        url = f"zk://one.zk.test:{zookeeper.port},two.zk.test:{zookeeper.port}/mesos"
        master: Any = MASTERS[target](url)
        began = time.monotonic()
        try:
            master.start().wait_leads(40)
            print(f"leads after {time.monotonic() - began:.1f} s")
        finally:
            master.remove()
            zookeeper.remove()


if __name__ == "__main__":
    main(sys.argv[1])
