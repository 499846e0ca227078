"""A DNS server, and a mount namespace whose resolver is systemd-resolved. Both need a network namespace of the test's own."""

import contextlib
import pathlib
import socket
import socketserver
import subprocess
import threading
from collections.abc import Iterator

from harness.waiting import eventually

TYPE_A = b"\0\1"


@contextlib.contextmanager
def dns_server(address: str, answer: str) -> Iterator[None]:
    """Resolves every name to `answer`."""

    class Handler(socketserver.DatagramRequestHandler):
        def handle(self) -> None:
            query = self.rfile.read()
            question = query[12 : query.index(0, 12) + 5]
            count = int(question[-4:-2] == TYPE_A)
            record = bytes.fromhex("c00c 0001 0001 00000000 0004") + socket.inet_aton(answer)
            self.wfile.write(query[:2] + bytes.fromhex(f"8180 0001 000{count} 0000 0000") + question + record * count)

    subprocess.run(["ip", "address", "add", f"{address}/32", "dev", "lo"], check=True)
    with socketserver.UDPServer((address, 53), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield
        finally:
            server.shutdown()


class ResolvedHost:
    """Has its own /etc and /run. Unless `real`, it has only the files of systemd-resolved."""

    SET_UP = """mount -t tmpfs -o mode=755 tmpfs /run
        mkdir -p /run/upper /run/work /run/systemd/resolve
        mount -t overlay -o lowerdir=/etc,upperdir=/run/upper,workdir=/run/work overlay /etc
        ln -sf ../run/systemd/resolve/stub-resolv.conf /etc/resolv.conf
        mount --make-rshared /
        echo ready
        exec cat"""

    def __init__(self, real: bool) -> None:
        self.real = real
        self.resolved: subprocess.Popen[bytes] | None = None
        self.holder = subprocess.Popen(["unshare", "--mount", "sh", "-ec", self.SET_UP], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert self.holder.stdout and self.holder.stdout.readline() == b"ready\n"
        self.enter = ["nsenter", f"--target={self.holder.pid}", "--mount"]
        self.root = pathlib.Path(f"/proc/{self.holder.pid}/root")

    def replace(self, name: str, text: str) -> None:
        new = self.root / "run/systemd/resolve/new"
        new.write_text(text)
        new.rename(new.with_name(name))

    def configure(self, server: str, domain: str) -> None:
        """Returns when both files have the new search domain."""
        if not self.real:
            self.replace("resolv.conf", f"nameserver {server}\nsearch {domain}\n")
            self.replace("stub-resolv.conf", f"nameserver 127.0.0.53\nsearch {domain}\n")
            return
        self.stop_resolved()
        settings = f"[Resolve]\nDNS={server}\nDomains={domain}\nFallbackDNS=\nLLMNR=no\nMulticastDNS=no\nDNSSEC=no\n"
        (self.root / "etc/systemd/resolved.conf").write_text(settings)
        start = "chown systemd-resolve: /run/systemd/resolve && exec /usr/lib/systemd/systemd-resolved"
        self.resolved = subprocess.Popen([*self.enter, "sh", "-c", start])
        files = [self.root / "run/systemd/resolve" / name for name in ("resolv.conf", "stub-resolv.conf")]
        eventually(lambda: all(domain in file.read_text() for file in files), 30, "systemd-resolved writes its files")

    def stop_resolved(self) -> None:
        if self.resolved:
            self.resolved.kill()
            self.resolved.wait()

    def close(self) -> None:
        self.stop_resolved()
        self.holder.communicate()
