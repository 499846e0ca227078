"""A TCP proxy whose connections share one bandwidth, as downloads share a real link."""

import contextlib
import math
import select
import socket
import socketserver
import threading
import time

from .ports import free_port


class Connection(socketserver.BaseRequestHandler):
    server: "SlowLink"

    def handle(self) -> None:
        link = self.server
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", link.target_port)) as target:
            while link.transferred < link.breaks_after:
                source = select.select([self.request, target], [], [])[0][0]
                if not (data := source.recv(32 << 10)):
                    return
                if source is target:
                    time.sleep(link.reserve(len(data)))
                (self.request if source is target else target).sendall(data)


class SlowLink(socketserver.ThreadingTCPServer):
    """`transferred` counts the bytes of responses. While it is above `breaks_after`, all connections are closed."""

    daemon_threads = allow_reuse_address = True

    def __init__(self, target_port: int, bytes_per_second: float = math.inf) -> None:
        super().__init__(("127.0.0.1", free_port()), Connection)
        self.address = f"127.0.0.1:{self.server_address[1]}"
        self.target_port = target_port
        self.bytes_per_second = bytes_per_second
        self.transferred = 0
        self.breaks_after = math.inf
        self.busy_until = 0.0
        self.lock = threading.Lock()
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()

    def reserve(self, size: int) -> float:
        """The seconds until this many more bytes have crossed the link."""
        with self.lock:
            now = time.monotonic()
            self.transferred += size
            self.busy_until = max(now, self.busy_until) + size / self.bytes_per_second
            return self.busy_until - now
