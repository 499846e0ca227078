"""A real HAProxy in front of a service, kept up to date by the script in the guide to services."""

import contextlib
import dataclasses
import http.client
import re
import shutil
import socket
import subprocess
import sys
import tempfile
import textwrap
import threading
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from harness.cli import Mesos
from harness.cluster import REPOSITORY
from harness.ports import free_port
from harness.shown_output import FENCE
from harness.waiting import eventually

HAPROXY = shutil.which("haproxy") or shutil.which("haproxy", path="/usr/sbin")
needs_haproxy = pytest.mark.skipif(
    not HAPROXY or not shutil.which("jq"), reason="not installed: haproxy or jq"
)

#: The command of a replica that answers `GET /`.
SERVER = ("sh", "-c", f"exec {sys.executable} -m http.server --bind 127.0.0.1 $PORT")

#: Debian's defaults, without the chroot, the user and the logs.
BASE_CONFIGURATION = """\
global
    stats socket {directory}/admin.sock
defaults
    mode http
    timeout connect 5000
    timeout client 50000
    timeout server 50000
"""


def guide_block(kind: str) -> str:
    blocks = FENCE.finditer((REPOSITORY / "docs/guides/services.md").read_text())
    (text,) = [block["text"] for block in blocks if block["kind"] == kind]
    return textwrap.dedent(text)


@contextlib.contextmanager
def repeating(action: Callable[[], object], pause: float) -> Iterator[None]:
    stopped = threading.Event()

    def repeat() -> None:
        while not stopped.wait(pause):
            action()

    thread = threading.Thread(target=repeat, daemon=True)
    thread.start()
    try:
        yield
        assert thread.is_alive(), "the background work has failed"
    finally:
        stopped.set()
        thread.join()


@dataclasses.dataclass
class Client:
    """Tries each request at most twice."""

    address: str
    answered: int = 0
    retried: int = 0
    #: The error of each request that failed twice.
    lost: list[str] = dataclasses.field(default_factory=list)

    def request(self) -> None:
        error = self._attempt()
        if error:
            self.retried += 1
            error = self._attempt()

        if error:
            self.lost.append(error)
        else:
            self.answered += 1

    def _attempt(self) -> str | None:
        with contextlib.closing(http.client.HTTPConnection(self.address, timeout=60)) as connection:
            try:
                connection.request("GET", "/")
                response = connection.getresponse()
                response.read()
            except (OSError, http.client.HTTPException) as error:
                return repr(error)
        return None if response.status == 200 else f"status {response.status}"


class LoadBalancer:
    """Stands in for systemd. With `follows=False`, the test calls `update` itself."""

    def __init__(self, mesos: Mesos, service: str, follows: bool = True) -> None:
        self.mesos, self.service, self.follows = mesos, service, follows
        self.address = f"127.0.0.1:{free_port(keep=True)}"

    def __enter__(self) -> "LoadBalancer":
        with contextlib.ExitStack() as stack:
            # The path of a test's directory can be too long for a socket.
            self.directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
            self._start_haproxy(stack)
            self._install_script()

            if self.follows:
                (pause,) = re.findall(r"while sleep (\d+);", guide_block("ini proxy"))
                stack.enter_context(repeating(self.update, int(pause)))
            self.stack = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self.stack.close()

    def _start_haproxy(self, stack: contextlib.ExitStack) -> None:
        assert HAPROXY
        base = BASE_CONFIGURATION.format(directory=self.directory)
        (self.directory / "haproxy.cfg").write_text(base)

        process = subprocess.Popen([HAPROXY, "-W", "-q", "-f", self.directory])
        stack.callback(process.wait)
        stack.callback(process.terminate)
        eventually(lambda: self._ask("show info"), what="HAProxy responds")

        (self.directory / "haproxy").symlink_to(HAPROXY)
        systemctl = self.directory / "systemctl"
        reload = f'test "$*" = "reload haproxy" && kill -USR2 {process.pid}'
        systemctl.write_text(f"#!/bin/sh\n{reload}\n")
        systemctl.chmod(0o755)

    def _install_script(self) -> None:
        script = re.sub(r"\bweb\b", self.service, guide_block("bash"))
        replacements = {
            "/etc/haproxy": str(self.directory),
            "--master=file:///etc/mesos/zk": "",
            ":8080": self.address,
        }
        for shown, local in replacements.items():
            assert shown in script, shown
            script = script.replace(shown, local)
        (self.directory / "update").write_text(script)

    def _ask(self, command: str) -> str:
        with socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(60)
            connection.connect(str(self.directory / "admin.sock"))
            connection.sendall(f"{command}\n".encode())
            return connection.makefile().read()

    def update(self) -> int:
        """Runs the script once, and returns its exit status."""
        environment = self.mesos.environment.copy()
        environment["PATH"] = f"{self.directory}:{environment['PATH']}"
        command = ["bash", str(self.directory / "update")]
        return subprocess.run(command, env=environment, stdin=subprocess.DEVNULL).returncode

    def configured(self) -> set[str]:
        """The IP:PORT of each server in the file that the script writes."""
        text = (self.directory / f"{self.service}.cfg").read_text()
        return set(re.findall(r"server (\S+)", text))

    def servers(self) -> set[str]:
        """The IP:PORT of each server in the running HAProxy. During a reload, it can fail."""
        return set(re.findall(rf"(?m)^{self.service},([\d.]+:\d+),", self._ask("show stat")))

    def wait_for_servers(self, count: int) -> set[str]:
        def complete() -> set[str] | None:
            servers = self.servers()
            return servers if len(servers) == count else None

        found: set[str] = eventually(complete, 120, f"{count} servers in HAProxy", interval=0.2)
        return found

    @contextlib.contextmanager
    def client(self) -> Iterator[Client]:
        client = Client(self.address)
        with repeating(client.request, 0.02):
            yield client
