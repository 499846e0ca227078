"""A TCP proxy that resets its connections on demand, as a gateway does that has lost its state."""

import contextlib
import select
import socket
import struct
import subprocess
import threading

RESET_ON_CLOSE = struct.pack("ii", 1, 0)


class ResettingProxy:
    """Forwards `port` to the port `target`, both on the loopback address."""

    def __init__(self, target: int) -> None:
        self.target = target
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port: int = self.listener.getsockname()[1]
        self.only_pid: int | None = None
        #: By the client's port.
        self.resets: dict[int, threading.Event] = {}
        threading.Thread(target=self._accept, daemon=True).start()

    def spare_clients_except(self, pid: int) -> None:
        self.only_pid = pid

    def reset(self) -> None:
        command = ["ss", "-Htnp", "state", "established", "dst", f"127.0.0.1:{self.port}"]
        for line in subprocess.check_output(command, text=True).splitlines():
            port = int(line.split()[2].rpartition(":")[2])
            if port in self.resets and (not self.only_pid or f"pid={self.only_pid}," in line):
                self.resets[port].set()

    def close(self) -> None:
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                near, (_, port) = self.listener.accept()
                reset = self.resets[port] = threading.Event()
                threading.Thread(target=self._forward, args=(near, reset), daemon=True).start()

    def _forward(self, near: socket.socket, reset: threading.Event) -> None:
        target = ("127.0.0.1", self.target)
        with contextlib.suppress(OSError), near, socket.create_connection(target) as far:
            routes = {near: far, far: near}
            while routes and not reset.is_set():
                for source in select.select(list(routes), [], [], 0.1)[0]:
                    if data := source.recv(65536):
                        routes[source].sendall(data)
                    else:
                        routes.pop(source).shutdown(socket.SHUT_WR)

            for end in routes:
                end.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, RESET_ON_CLOSE)
