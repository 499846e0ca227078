"""The base of rows whose program is an HTTP server with fixed content."""

import pathlib

from harness.ports import free_port
from harness.scripted_registry import Registry

from .faults import Fault
from .row import Server


class StaticServer(Server):
    def __init__(self, directory: pathlib.Path, fault: Fault) -> None:
        super().__init__(directory, fault)
        self.port = free_port()
        self.content: dict[str, bytes] = {}

    def start_server(self) -> None:
        self.server = Registry(self.port)
        self.server.content = {path: ("application/octet-stream", body) for path, body in self.content.items()}

    def stop_server(self) -> None:
        self.server.shutdown()
        self.server.socket.close()
