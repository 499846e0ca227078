"""Sends one scheduler call in each form that a master accepts."""

import gzip
from typing import Any

from google.protobuf import json_format

from .. import http, messages
from . import PATIENCE, payloads
from .clients import JSON, PROTOBUF, SCHEDULER_API, Driver, HttpScheduler

CHUNK_SIZE = 1 << 20


class Sender:
    """A subscribed scheduler. `encoding` names its API (`v0`, `json` or `protobuf`), optionally followed by `-gzip` or `-chunked`."""

    def __init__(self, master: str, name: str, encoding: str) -> None:
        self.master = master
        self.format, _, self.transfer = encoding.partition("-")
        info = payloads.framework(name)
        self.scheduler = Driver(master, info) if self.format == "v0" else HttpScheduler(master, info)
        if isinstance(self.scheduler, HttpScheduler):
            self.scheduler.tally()

    def encode(self, kind: str, **fields: Any) -> bytes:
        """The body of a call, from fields with their v1 names. The two versions are the same on the wire."""
        body = payloads.v1_call(self.scheduler.id, kind, **fields)
        if self.format != "json":
            return body
        call = messages.decode("mesos.v1.scheduler.Call", body)
        return str(json_format.MessageToJson(call, preserving_proto_field_name=True, indent=None)).encode()

    def message_below(self, limit: int, agent_id: str) -> tuple[bytes, int]:
        """The body of a MESSAGE call that is a few bytes shorter than `limit`, and the size of its data."""

        def with_data(size: int) -> bytes:
            return self.encode("MESSAGE", message=dict(agent_id={"value": agent_id}, executor_id={"value": "e"}, data=bytes(size)))

        room = limit - len(with_data(0)) - 16
        size = room * 3 // 4 if self.format == "json" else room
        body = with_data(size)
        assert limit - 32 < len(body) < limit
        return body, size

    def send(self, body: bytes) -> None:
        headers = {}
        if self.transfer == "gzip":
            body, headers = gzip.compress(body, 1), {"Content-Encoding": "gzip"}
        if self.transfer == "chunked":
            chunks = (body[start : start + CHUNK_SIZE] for start in range(0, len(body) + CHUNK_SIZE, CHUNK_SIZE))
            body, headers = b"".join(b"%x\r\n%s\r\n" % (len(chunk), chunk) for chunk in chunks), {"Transfer-Encoding": "chunked"}
        else:
            headers["Content-Length"] = str(len(body))
        if isinstance(self.scheduler, Driver):
            framing = "\r\n".join(f"{name}: {value}" for name, value in headers.items())
            self.scheduler.send(payloads.message_head(self.scheduler.pid, "master", "mesos.scheduler.Call", framing))
            self.scheduler.send(body)
        else:
            headers |= self.scheduler.stream_id | {"Content-Type": JSON if self.format == "json" else PROTOBUF}
            response = http.request(self.master, "POST", SCHEDULER_API, headers, body, PATIENCE)
            assert response.status == 202, response

    def close(self) -> None:
        self.scheduler.close()
