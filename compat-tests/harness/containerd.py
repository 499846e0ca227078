"""A containerd of the tests' own, which runs apart from their dockerd."""

import contextlib
import pathlib
import signal
import subprocess
from collections.abc import Iterator

from .waiting import eventually

CONFIG = """version = 2
disabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]
"""


class Containerd:
    def __init__(self, directory: pathlib.Path) -> None:
        self.directory = directory
        self.socket = directory / "socket"

        directory.mkdir()
        (directory / "config").write_text(CONFIG)
        self.start()

    def start(self) -> None:
        self.socket.unlink(missing_ok=True)
        paths = [f"--{name}={self.directory / name}" for name in ("config", "root", "state")]
        command = ["containerd", f"--address={self.socket}", *paths]
        with open(self.directory / "log", "ab") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log, start_new_session=True)

        eventually(self.socket.exists, 60, "containerd listens")

    def close(self) -> None:
        self.process.terminate()
        self.process.wait(60)

    @contextlib.contextmanager
    def stopped(self) -> Iterator[None]:
        self.close()
        try:
            yield
        finally:
            self.start()

    @contextlib.contextmanager
    def hung(self) -> Iterator[None]:
        """Calls wait, as those of a current Docker do for a stopped containerd."""
        self.process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.process.send_signal(signal.SIGCONT)
