"""Attaches to a container's input and output through the agent's streaming calls."""

import base64
import json
from typing import Any

from . import http
from .batch import Json

PATH = "/slave(1)/api/v1"
JSON, RECORDS = "application/json", "application/recordio"
STREAM = [("Content-Type", JSON), ("Accept", RECORDS), ("Message-Accept", JSON)]
TERMINAL = {"type": "MESOS", "tty_info": {}}


def post(cluster: Any, call: Json, headers: list[tuple[str, str]], chunked: bool = False) -> http.Connection:
    """A connection on which a call was sent that is answered by a stream."""
    connection = http.Connection(cluster.agent_address)
    body = json.dumps(call).encode()
    if chunked:
        connection.send("POST", PATH, headers + [("Transfer-Encoding", "chunked")])
        send_record(connection, call)
    else:
        connection.send("POST", PATH, headers, body)
    return connection


def send_record(connection: http.Connection, call: Json) -> None:
    record = json.dumps(call).encode()
    data = b"%d\n%s" % (len(record), record)
    connection.send_raw(b"%x\r\n%s\r\n" % (len(data), data))


def attach_input(cluster: Any, container: Json) -> http.Connection:
    call = {"type": "ATTACH_CONTAINER_INPUT", "attach_container_input": {"type": "CONTAINER_ID", "container_id": container}}
    return post(cluster, call, [("Content-Type", RECORDS), ("Message-Content-Type", JSON), ("Accept", JSON)], chunked=True)


def stdin(data: bytes) -> Json:
    io = {"type": "DATA", "data": {"type": "STDIN", "data": base64.b64encode(data).decode()}}
    return {"type": "ATTACH_CONTAINER_INPUT", "attach_container_input": {"type": "PROCESS_IO", "process_io": io}}


def talk(cluster: Any, container: Json, word: bytes) -> None:
    """Attaches to a container that answers each line with `got LINE`, and says a word."""
    reader = post(cluster, {"type": "ATTACH_CONTAINER_OUTPUT", "attach_container_output": {"container_id": container}}, STREAM)
    assert (response := reader.head()).status == 200, response
    writer = attach_input(cluster, container)
    send_record(writer, stdin(word + b"\n"))
    stream, seen = http.RecordStream(reader), b""
    while b"got " + word not in seen:
        io = json.loads(stream.next())
        seen += base64.b64decode(io.get("data", {}).get("data", ""))
    writer.send_raw(b"0\r\n\r\n")
    assert (response := writer.receive()).status == 200, response
    writer.close()
    reader.close()
