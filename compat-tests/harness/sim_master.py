"""A simulated master over the wire: it admits one agent and speaks the master's half of the protocol to it."""
import uuid as uuids

from .identity import USER
from .messages import decode, encode, internal, resources
from .peer import Peer

OBSERVER = "slave-observer(7)"


class SimMaster:
    """`address` is what the agent's --master takes. Everything received is in `peer.inbox`."""

    def __init__(self):
        self.peer = Peer()
        self.address, self.pid = self.peer.address, self.peer.upid("master")
        self.agent = self.agent_id = None

    def send(self, name, sender="master", **fields):
        self.peer.send(self.agent, f"mesos.internal.{name}", encode(internal(name, **fields)), sender)

    def wait(self, name, matches=None, since=0, seconds=20.0):
        found = self.peer.wait(f"mesos.internal.{name}", matches and (lambda m: matches(decode(m.name, m.body))), since, seconds)
        return decode(found.name, found.body)

    def received(self, name, since=0):
        return [decode(m.name, m.body) for m in self.peer.matching(f"mesos.internal.{name}", since=since)]

    def mark(self):
        return self.peer.mark()

    def admit(self, total_ping_timeout=3600.0):
        """Answers the agent's registration; returns its RegisterSlaveMessage."""
        message = self.peer.wait("RegisterSlaveMessage")
        self.agent, self.agent_id = message.sender, f"{uuids.uuid4()}-S0"
        self.send("SlaveRegisteredMessage", slave_id={"value": self.agent_id}, connection={"total_ping_timeout_seconds": total_ping_timeout})
        self.wait("UpdateSlaveMessage")
        return decode(message.name, message.body)

    def readmit(self, since, total_ping_timeout=3600.0, reconciliations=(), agent_id=None):
        """Answers a re-registration; returns its ReregisterSlaveMessage."""
        message = self.peer.wait("ReregisterSlaveMessage", since=since)
        self.agent = message.sender
        self.send("SlaveReregisteredMessage", slave_id={"value": agent_id or self.agent_id}, reconciliations=list(reconciliations),
                  connection={"total_ping_timeout_seconds": total_ping_timeout})
        return decode(message.name, message.body)

    def framework(self, aware=True, checkpoint=False):
        capabilities = ["MULTI_ROLE", "RESERVATION_REFINEMENT", "TASK_KILLING_STATE"] + (["PARTITION_AWARE"] if aware else [])
        return dict(user=USER, name="f", id={"value": f"{uuids.uuid4()}-0000"}, roles=["dev"], checkpoint=checkpoint,
                    capabilities=[{"type": c} for c in capabilities])

    def run(self, framework, task_id="t", command="sleep 1000", launch_executor=True, pid="", sender="master", task=None):
        """Sends RunTaskMessage with a command task, or the given v0 task."""
        task = task or {"name": task_id, "task_id": {"value": task_id}, "slave_id": {"value": self.agent_id}, "command": {"value": command},
                        "resources": resources(0.1, 32, role="dev")}
        self.send("RunTaskMessage", sender, framework=framework, task=task, pid=pid, launch_executor=launch_executor)

    def acknowledge(self, update, uuid=None):
        inner = update.update
        self.send("StatusUpdateAcknowledgementMessage", slave_id={"value": self.agent_id}, framework_id={"value": inner.framework_id.value},
                  task_id={"value": inner.status.task_id.value}, uuid=uuid or inner.uuid)

    def update(self, state, task_id="t", since=0, seconds=20.0):
        """The next update of that task in that state."""
        from .messages import message_class
        number = message_class("mesos.TaskStatus").DESCRIPTOR.fields_by_name["state"].enum_type.values_by_name[state].number
        return self.wait("StatusUpdateMessage", lambda m: m.update.status.task_id.value == task_id and m.update.status.state == number,
                         since, seconds)

    def close(self):
        self.peer.close()


def field_paths(message, prefix=""):
    """The paths of all fields that are set; elements of repeated fields are taken together."""
    paths = set()
    for field, value in message.ListFields():
        path = f"{prefix}{field.name}"
        paths.add(path)
        if field.message_type is not None and not field.message_type.GetOptions().map_entry:
            for inner in (value if isinstance(value, (list, tuple)) or hasattr(value, "add") else [value]):
                paths |= field_paths(inner, path + ".")
    return paths
