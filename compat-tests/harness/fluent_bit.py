"""A stand-in for Fluent Bit."""

import contextlib
import json
import socket

from .batch import Json


class FluentBit:
    """Collects JSON objects as Fluent Bit's TCP input does."""

    def __init__(self, port: int) -> None:
        self.received: dict[socket.socket, bytes] = {}
        self.listener = socket.create_server(("127.0.0.1", port))
        self.listener.setblocking(False)

    def records(self, **fields: object) -> list[Json]:
        with contextlib.suppress(BlockingIOError):
            while True:
                self.received[self.listener.accept()[0]] = b""
        found = []
        for connection in self.received:
            with contextlib.suppress(BlockingIOError):
                while data := connection.recv(1 << 20, socket.MSG_DONTWAIT):
                    self.received[connection] += data
            text, at = self.received[connection].decode(errors="replace"), 0
            with contextlib.suppress(json.JSONDecodeError):
                while True:
                    record, at = json.JSONDecoder().raw_decode(text, at)
                    found.append(record)
        return [record for record in found if fields.items() <= record.items()]

    def close(self) -> None:
        for connection in (self.listener, *self.received):
            connection.close()
