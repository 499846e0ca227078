"""Schedulers and readers that count what the master sends without parsing it."""

import contextlib
import json
import os
import pathlib
import signal
import socket
import threading
import time
from collections.abc import Iterator
from http.client import HTTPConnection
from typing import Any

from .. import http
from ..cluster import Daemon
from . import PATIENCE, payloads
from .payloads import Json

JSON = "application/json"
PROTOBUF = "application/x-protobuf"
SCHEDULER_API = "/api/v1/scheduler"
READ_SIZE = 1 << 18


def metrics(master: str) -> dict[str, float]:
    response = http.request(master, "GET", "/metrics/snapshot", timeout=PATIENCE)
    assert response.status == 200, response
    return dict(response.json())


def peak_mib(master: Daemon) -> int:
    """The most memory that the master has had."""
    return int(pathlib.Path(f"/proc/{master.process.pid}/status").read_text().partition("VmHWM:")[2].split()[0]) >> 10


@contextlib.contextmanager
def stopped(master: Daemon, seconds: float = 0) -> Iterator[None]:
    """The master does not run during the block, nor for `seconds` after it."""
    master.signal(signal.SIGSTOP)
    try:
        os.waitid(os.P_PID, master.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
        yield
        time.sleep(seconds)
    finally:
        master.signal(signal.SIGCONT)


def download(master: str, path: str) -> None:
    """Reads and discards a response, which must be complete and have status 200."""
    with contextlib.closing(HTTPConnection(master, timeout=PATIENCE)) as connection:
        connection.request("GET", path)
        response = connection.getresponse()
        assert response.status == 200, f"GET {path}: {response.status}"
        while response.read(READ_SIZE):
            pass
        assert not response.length, f"GET {path}: {response.length} bytes are missing"


class Tally:
    """Counts a byte string in a stream that another thread reads."""

    def __init__(self, mark: bytes) -> None:
        self.mark, self.tail = mark, b""
        self.count, self.ended = 0, False
        self.changed = threading.Condition()

    def feed(self, data: bytes) -> None:
        data = self.tail + data
        self.tail = data[max(0, len(data) - len(self.mark) + 1) :]
        if found := data.count(self.mark):
            with self.changed:
                self.count += found
                self.changed.notify_all()

    def end(self) -> None:
        with self.changed:
            self.ended = True
            self.changed.notify_all()

    def wait(self, count: int) -> None:
        with self.changed:
            while self.count < count:
                assert not self.ended, f"the master closed the connection after {self.count} of {count} events"
                assert self.changed.wait(PATIENCE), f"the master sent only {self.count} of {count} events"


class Stream:
    """The response to a SUBSCRIBE call. Nothing reads it until `tally` or `pieces` is called."""

    def __init__(self, master: str, path: str, call: Json, accept: str) -> None:
        self.connection = http.Connection(master, PATIENCE)
        self.connection.send("POST", path, {"Content-Type": JSON, "Accept": accept, "Connection": "close"}, json.dumps(call).encode())
        self.head = self.connection.head()
        assert self.head.status == 200, self.head
        self.records = http.RecordStream(self.connection)

    def event(self) -> Json:
        record = self.records.next()
        assert record is not None, "the master closed the stream"
        return dict(json.loads(record))

    def pieces(self) -> Iterator[bytes]:
        """The rest of the stream as it arrives, with its framing."""
        yield self.records.data + self.connection.buffer
        while piece := self.connection.socket.recv(READ_SIZE):
            yield piece
            if piece.endswith(b"\r\n0\r\n\r\n"):
                return

    def tally(self, mark: str = payloads.TASK_MARK, bytes_per_second: int | None = None) -> Tally:
        """Reads the rest of the stream on a new thread."""
        tally = Tally(mark.encode())

        def read() -> None:
            with contextlib.suppress(OSError):
                for piece in self.pieces():
                    tally.feed(piece)
                    if bytes_per_second:
                        time.sleep(len(piece) / bytes_per_second)
            tally.end()

        threading.Thread(target=read, daemon=True).start()
        return tally

    def close(self) -> None:
        self.connection.close()


class Subscriber(Stream):
    """An operator's event stream."""

    def __init__(self, master: str) -> None:
        super().__init__(master, "/api/v1", {"type": "SUBSCRIBE"}, PROTOBUF)


class HttpScheduler(Stream):
    """A subscribed v1 scheduler. Its events are JSON and its calls protobuf. It suppresses offers unless `offers` is set."""

    def __init__(self, master: str, info: Json, offers: bool = False, **subscribe: Any) -> None:
        self.master, self.id = master, info["id"]["value"]
        subscribe |= dict(framework_info=info, suppressed_roles=[] if offers else info["roles"])
        super().__init__(master, SCHEDULER_API, dict(type="SUBSCRIBE", framework_id=info["id"], subscribe=subscribe), JSON)
        self.stream_id = {"Mesos-Stream-Id": self.head.header("Mesos-Stream-Id")}
        first = self.event()
        assert first["type"] == "SUBSCRIBED", first

    def encode(self, kind: str, **fields: Any) -> bytes:
        return payloads.v1_call(self.id, kind, **fields)

    def post(self, body: bytes) -> int:
        headers = self.stream_id | {"Content-Type": PROTOBUF}
        return int(http.request(self.master, "POST", SCHEDULER_API, headers, body, PATIENCE).status)

    def pipeline(self, bodies: list[bytes]) -> http.Connection:
        """Writes calls to a new connection, and reads no response."""
        connection, headers = http.Connection(self.master, PATIENCE), self.stream_id | {"Content-Type": PROTOBUF}
        connection.send_raw(b"".join(http.encode_request("POST", SCHEDULER_API, headers, body, self.master) for body in bodies))
        return connection

    def send(self, body: bytes, times: int = 1) -> None:
        """Each call waits for the response to the previous one."""
        for number in range(times):
            status = self.post(body)
            assert status == 202, f"call {number + 1} of {times} by {self.id} got status {status}"

    def call(self, kind: str, **fields: Any) -> None:
        self.send(self.encode(kind, **fields))


class Driver:
    """A subscribed scheduler that sends the messages of the v0 driver, and suppresses offers. `updates` counts its status updates."""

    def __init__(self, master: str, info: Json) -> None:
        self.id = info["id"]["value"]
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.pid = f"scheduler-{self.id}@127.0.0.1:{self.listener.getsockname()[1]}"
        self.link = socket.create_connection(http.host_and_port(master))
        self.sockets = [self.listener, self.link]
        self.updates, self.subscribed = Tally(b"StatusUpdateMessage HTTP"), Tally(b"egisteredMessage HTTP")
        self.confirmed = Tally(b"HTTP/1.1 202")
        threading.Thread(target=self._accept, daemon=True).start()
        threading.Thread(target=self._count_responses, daemon=True).start()
        self.call("SUBSCRIBE", subscribe=dict(framework_info=info, force=True, suppressed_roles=info["roles"]))
        self.subscribed.wait(1)

    def encode(self, kind: str, **fields: Any) -> bytes:
        return payloads.message(self.pid, "master", "mesos.scheduler.Call", payloads.v0_call(self.id, kind, **fields))

    def send(self, message: bytes, times: int = 1) -> None:
        """The calls are pipelined."""
        self.link.sendall(message * times)

    def call(self, kind: str, **fields: Any) -> None:
        self.send(self.encode(kind, **fields))

    def close(self) -> None:
        for each in self.sockets:
            with contextlib.suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)
            each.close()

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                self.sockets.append(self.listener.accept()[0])
                threading.Thread(target=self._read, args=(self.sockets[-1],), daemon=True).start()

    def _read(self, connection: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while piece := connection.recv(READ_SIZE):
                self.updates.feed(piece)
                if not self.subscribed.count:
                    self.subscribed.feed(piece)
        self.updates.end()

    def _count_responses(self) -> None:
        with contextlib.suppress(OSError):
            while piece := self.link.recv(READ_SIZE):
                self.confirmed.feed(piece)
        self.confirmed.end()
        self.updates.end()
        self.subscribed.end()
