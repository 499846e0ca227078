"""Protobuf that is valid, but that no encoder with this schema writes: fields with another wire type, and large bools."""
import uuid

import pytest

from harness import http
from harness.messages import decode, encode, internal, make
from harness.waiting import eventually

PAYLOADS = {"varint": (0, b"\x01"), "fixed64": (1, bytes(8)), "bytes": (2, b"\x01\xff"), "group": (3, b""), "fixed32": (5, bytes(4))}


def field(number, wire_type):
    kind, payload = PAYLOADS[wire_type]
    return bytes([number << 3 | kind]) + payload + (bytes([number << 3 | 4]) if wire_type == "group" else b"")


def call(master, body):
    protobuf = "application/x-protobuf"
    return http.request(master.address, "POST", "/api/v1", [("Content-Type", protobuf), ("Accept", protobuf)], body)


@pytest.mark.parametrize("wire_type", PAYLOADS)
def test_a_known_field_with_another_wire_type_is_skipped(master, wire_type):
    # Field 1 is the enum `type`, and field 2 the message `get_metrics`.
    others = b"".join(field(number, wire_type) for number, own in ((1, "varint"), (2, "bytes")) if wire_type != own)
    response = call(master, others + encode(make("mesos.v1.master.Call", type="GET_HEALTH")) + others)
    assert response.status == 200, response
    assert decode("mesos.v1.master.Response", response.body).get_health.healthy


def test_a_required_field_with_another_wire_type_is_missing(master):
    body = encode(make("mesos.v1.master.Call", type="LIST_FILES", list_files={"path": ""}))
    assert body.endswith(b"\x0a\x00")
    assert call(master, body).status != 400
    assert call(master, body[:-2] + field(1, "varint")).status == 400


def test_a_bool_of_two_to_the_32_is_true(master, agents):
    agent, framework = agents(register=False, slave_id=f"old-{uuid.uuid4()}-S0"), f"old-{uuid.uuid4()}-0000"
    status = {"task_id": {"value": "t"}, "state": "TASK_RUNNING", "message": "room", "healthy": False}
    body = encode(internal(
        "ReregisterSlaveMessage", slave=dict(agent.info, id={"value": agent.slave_id}), version=agent.version,
        agent_capabilities=agent.capability_list(), resource_version_uuid={"value": agent.resource_version},
        tasks=[agent.task(framework, "t", statuses=[status])], frameworks=[{"user": "root", "name": "f", "id": {"value": framework}}],
    ))
    # The bool takes the place of the text, so that no length changes.
    before, after = body.split(b"\x22\x04room\x40\x00")
    agent.send("ReregisterSlaveMessage", body=before + b"\x22\x00\x40\x80\x80\x80\x80\x10" + after)
    agent.wait("SlaveReregisteredMessage")
    tasks = eventually(lambda: http.get_json(master.address, f"/tasks?framework_id={framework}")["tasks"])
    assert tasks[0]["statuses"][0]["healthy"] is True
