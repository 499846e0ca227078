"""`mesos proxy` with a real HAProxy in front of a service, and a client of it."""

import contextlib
import copy
import dataclasses
import http.client
import json
import re
import shutil
import socket
import sys
import tempfile
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from harness.cli import Mesos
from harness.ports import free_port
from harness.waiting import eventually

HAPROXY = shutil.which("haproxy") or shutil.which("haproxy", path="/usr/sbin")
needs_haproxy = pytest.mark.skipif(not HAPROXY, reason="not installed: haproxy")

#: The command of a replica that answers `GET /`.
SERVER = ("sh", "-c", f"exec {sys.executable} -m http.server --bind 127.0.0.1 $PORT")


def ports(count: int = 6) -> str:
    """The resources of an agent whose ports nothing else on this machine uses."""
    numbers = sorted(free_port(keep=True) for _ in range(count))
    return f"cpus:2;mem:1024;ports:[{','.join(f'{port}-{port}' for port in numbers)}]"


def route(listen: str, service: str, role: str = "*", **more: Any) -> str:
    keys = {"listen": listen, "role": role, "service": service} | more
    lines = (f"{key.replace('_', '-')} = {json.dumps(value)}\n" for key, value in keys.items())
    return "[[route]]\n" + "".join(lines)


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
    #: With a host name, it keeps its connection open between requests.
    host: str | None = None
    answered: int = 0
    retried: int = 0
    #: The error of each request that failed twice.
    lost: list[str] = dataclasses.field(default_factory=list)

    def __post_init__(self) -> None:
        self.connection = http.client.HTTPConnection(self.address, timeout=60)

    def request(self) -> None:
        error = self._attempt()
        if error:
            self.retried += 1
            error = self._attempt()

        if error:
            self.lost.append(error)
        else:
            self.answered += 1

    @contextlib.contextmanager
    def running(self) -> Iterator["Client"]:
        with contextlib.closing(self.connection), repeating(self.request, 0.02):
            yield self

    def _attempt(self) -> str | None:
        try:
            self.connection.request("GET", "/", headers={"Host": self.host or self.address})
            response = self.connection.getresponse()
            response.read()
        except (OSError, http.client.HTTPException) as error:
            self.connection.close()
            return repr(error)

        if not self.host:
            self.connection.close()
        return None if response.status == 200 else f"status {response.status}"


class LoadBalancer:
    """Its first route leads from `address` to the service. `more` has further routes.

    `top` precedes the routes.
    """

    def __init__(
        self, mesos: Mesos, service: str, more: str = "", top: str = "", **keys: Any
    ) -> None:
        self.mesos, self.host = mesos, keys.get("host")
        self.address = f"127.0.0.1:{free_port(keep=True)}"
        self.routes = top + route(self.address, service, **keys) + more

    def __enter__(self) -> "LoadBalancer":
        with contextlib.ExitStack() as stack:
            # The path of a test's directory can be too long for a socket.
            self.directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
            self.file = self.directory / "routes.toml"
            self.file.write_text(self.routes)

            words = f"proxy {self.file} --control {self.directory}/control"
            mesos = copy.copy(self.mesos)
            mesos.environment = mesos.environment | {"TMPDIR": str(self.directory)}
            self.process, self.sees = stack.enter_context(mesos.running(words))
            stack.callback(lambda: print(self.sees("")))
            self.stack = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self.stack.close()

    def reload(self, text: str, status: int = 0) -> str:
        self.file.write_text(text)
        return self.mesos(f"service reload --control {self.directory}/control", status=status)

    def _ask(self, command: str) -> str:
        """Empty while no HAProxy runs."""
        paths = sorted(self.directory.glob("*/*.sock"), key=lambda path: -int(path.stem))
        for path in paths:
            with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX) as connection:
                connection.settimeout(60)
                connection.connect(str(path))
                connection.sendall(f"{command}\n".encode())
                return connection.makefile().read()
        return ""

    def process_count(self) -> int:
        """HAProxy's processes that the proxy still updates."""
        return len(list(self.directory.glob("*/*.sock")))

    def haproxy_pid(self) -> int:
        (pid,) = re.findall(r"(?m)^Pid: (\d+)", self._ask("show info"))
        return int(pid)

    def servers(self, number: int = 1) -> set[str]:
        """The IP:PORT of each enabled server that the running HAProxy has for a route."""
        lines = self._ask(f"show servers state route{number}").splitlines()[2:]
        rows = [line.split() for line in lines if line]
        return {f"{row[4]}:{row[18]}" for row in rows if not int(row[6]) & 1}

    def wait_for_servers(self, count: int, number: int = 1) -> set[str]:
        def is_complete() -> bool:
            return len(self.servers(number)) == count

        eventually(is_complete, 120, f"{count} servers in HAProxy", interval=0.2)
        return self.servers(number)

    def client(self) -> contextlib.AbstractContextManager[Client]:
        return Client(self.address, self.host).running()
