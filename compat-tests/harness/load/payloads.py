"""The messages of simulated agents and schedulers."""

from typing import Any

from .. import messages
from ..sim_agent import CAPABILITIES

Json = dict[str, Any]

#: Occurs once in each task ID and nowhere else in a JSON event. A single byte cannot be split by chunked encoding.
TASK_MARK = "~"
#: The placeholder for an agent's number in a template.
NUMBER = "######"
#: The name of the quiet framework, of its role, and of the attribute of its agent.
QUIET = "quiet"


def framework(name: str, role: str = "web", failover_timeout: float = 1e6) -> Json:
    capabilities = [{"type": kind} for kind in ("MULTI_ROLE", "PARTITION_AWARE", "RESERVATION_REFINEMENT")]
    identity = dict(id={"value": name}, user="root", name=name)
    return dict(identity, checkpoint=True, failover_timeout=failover_timeout, roles=[role], capabilities=capabilities)


def agent_id(group: str, number: int) -> str:
    return f"{group}-{number:0{len(NUMBER)}}"


def task_id(agent: str, index: int) -> str:
    return f"{TASK_MARK}{agent}.{index}"


def message_head(sender: str, to: str, name: str, framing: str) -> bytes:
    return f"POST /{to}/{name} HTTP/1.1\r\nUser-Agent: libprocess/{sender}\r\nLibprocess-From: {sender}\r\nHost: \r\n{framing}\r\n\r\n".encode()


def message(sender: str, to: str, name: str, body: bytes) -> bytes:
    return message_head(sender, to, name, f"Content-Length: {len(body)}") + body


def v0_call(framework_id: str, kind: str, **fields: Any) -> bytes:
    return bytes(messages.encode(messages.make("mesos.scheduler.Call", type=kind, framework_id={"value": framework_id}, **fields)))


def v1_call(framework_id: str, kind: str, **fields: Any) -> bytes:
    return bytes(messages.encode(messages.make("mesos.v1.scheduler.Call", type=kind, framework_id={"value": framework_id}, **fields)))


def registration(group: str, **overrides: Any) -> bytes:
    """The template of a RegisterSlaveMessage. The resources of the group QUIET are reserved for that role."""
    info = _agent_info(f"{group}-{NUMBER}")
    if group == QUIET:
        info["resources"] = [resource | {"reservations": [{"type": "STATIC", "role": QUIET}]} for resource in messages.resources(1, 128)]
        info["attributes"] = [{"name": QUIET, "type": "TEXT", "text": {"value": "yes"}}]
    return _agent_message("RegisterSlaveMessage", slave=info | overrides)


def reregistration(group: str, owners: list[str], stateful: bool) -> bytes:
    """The template of a ReregisterSlaveMessage with one running task for each framework ID in `owners`."""
    agent = f"{group}-{NUMBER}"
    tasks: list[Json] = []
    checkpointed: list[Json] = []
    for index, owner in enumerate(owners):
        used = _reserved(f"{agent}.{index}") if stateful else messages.resources(0.1, 128, 10, ((31000 + index, 31000 + index),))
        checkpointed += used if stateful else []
        ids = dict(task_id={"value": task_id(agent, index)}, slave_id={"value": agent}, state="TASK_RUNNING")
        container = {"container_id": {"value": f"{agent}.{index}"}, "network_infos": [{"ip_addresses": [{"ip_address": "127.0.0.1"}]}]}
        status = dict(ids, source="SOURCE_EXECUTOR", timestamp=1.6e9, uuid=bytes(16), container_status=container)
        allocated = [resource | {"allocation_info": {"role": "web"}} for resource in used]
        tasks.append(dict(ids, name=owner, framework_id={"value": owner}, statuses=[status], resources=allocated))
    return _agent_message(
        "ReregisterSlaveMessage",
        slave=_agent_info(agent) | {"id": {"value": agent}},
        frameworks=[framework(owner) for owner in sorted(set(owners))],
        tasks=tasks,
        checkpointed_resources=checkpointed,
    )


def _reserved(name: str) -> list[Json]:
    """Labelled reservations and a persistent volume, as frameworks for databases make them."""

    def scalar(kind: str, amount: int, **more: Any) -> Json:
        labels = {"labels": [{"key": "resource_id", "value": f"{kind}-{name}"}]}
        return dict(messages.scalar(kind, amount, reservations=[{"type": "DYNAMIC", "role": "web", "labels": labels}], **more))

    volume = {"persistence": {"id": name}, "volume": {"mode": "RW", "container_path": "data"}}
    return [scalar("cpus", 1), scalar("mem", 128), scalar("disk", 100, disk=volume)]


def _agent_info(hostname: str) -> Json:
    return dict(hostname=hostname, port=5051, checkpoint=True, resources=messages.resources(64, 256000, 900000, ((31000, 32000),)))


def _agent_message(name: str, **fields: Any) -> bytes:
    capabilities = [{"type": kind} for kind in CAPABILITIES]
    made = messages.internal(name, version="1.11.0", agent_capabilities=capabilities, resource_version_uuid={"value": bytes(16)}, **fields)
    return bytes(messages.encode(made))
