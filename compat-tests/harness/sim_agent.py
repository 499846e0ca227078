"""A simulated agent over the wire: it speaks the agent's half of the protocol to a master, and runs nothing."""
import hashlib
import hmac
import threading
import time
import uuid as uuids

from . import messages
from .messages import decode, encode, internal
from .peer import Peer

CAPABILITIES = ["MULTI_ROLE", "HIERARCHICAL_ROLE", "RESERVATION_REFINEMENT", "RESOURCE_PROVIDER", "RESIZE_VOLUME",
                "AGENT_OPERATION_FEEDBACK", "AGENT_DRAINING", "TASK_RESOURCE_LIMITS"]


class SimAgent:
    """`task_reply`: the state that is reported for each task as it is launched (None: nothing)."""

    def __init__(self, master, cpus=4, mem=4096, disk=10000, ports=((31000, 32000),), hostname="sim", version="1.11.0",
                 capabilities=tuple(CAPABILITIES), task_reply=None, pings=True, attributes=(), port=0, slave_id=None, domain=None,
                 checkpoint=True, reserved=()):
        self.master, self.version, self.capabilities = f"master@{master}", version, capabilities
        self.peer = Peer(port)
        self.pid = self.peer.upid("slave(1)")
        self.slave_id, self.task_reply, self.answers_pings = slave_id, task_reply, pings
        self.info = dict(hostname=hostname, port=self.peer.port, checkpoint=checkpoint, attributes=list(attributes),
                         resources=messages.resources(cpus, mem, disk, ports) + list(reserved))
        if domain:
            self.info["domain"] = domain
        self.resource_version = uuids.uuid4().bytes
        self.unacknowledged = {}
        self.authentications = 0
        self.lock = threading.Lock()
        self.peer.handlers.append(self._handle)

    def _handle(self, message):
        short = message.name.rpartition(".")[2]
        if short == "PingSlaveMessage" and self.answers_pings:
            self.peer.send(message.sender, "mesos.internal.PongSlaveMessage")
        elif short == "SlaveRegisteredMessage":
            self.slave_id = decode(message.name, message.body).slave_id.value
            self.peer.send(self.master, "mesos.internal.UpdateSlaveMessage", encode(self.update_slave()))
        elif short == "RunTaskMessage" and self.task_reply:
            run = decode(message.name, message.body)
            self.status(run.framework.id.value, run.task.task_id.value, self.task_reply)

    def update_slave(self):
        return internal("UpdateSlaveMessage", slave_id={"value": self.slave_id},
                        resource_version_uuid={"value": self.resource_version})

    def capability_list(self):
        return [{"type": c} for c in self.capabilities]

    def register_message(self, **overrides):
        fields = dict(slave=self.info, version=self.version, agent_capabilities=self.capability_list(),
                      resource_version_uuid={"value": self.resource_version})
        fields.update(overrides)
        return internal("RegisterSlaveMessage", **{k: v for k, v in fields.items() if v is not None})

    def send(self, name, message=None, body=None):
        self.peer.send(self.master, f"mesos.internal.{name}", encode(message) if body is None else body)

    def authenticate(self, principal, secret):
        """The client's half of CRAM-MD5; the name of the master's last word."""
        since = self.peer.mark()
        # Like real clients, use a new sender for each attempt: 1.11.0 ignores a sender whose last session it has not yet removed.
        self.authentications += 1
        sender = f"authenticatee({self.authentications})"

        def say(to, name, **fields):
            self.peer.send(to, f"mesos.internal.{name}", encode(internal(name, **fields)), sender=sender)
        say(self.master, "AuthenticateMessage", pid=self.pid)
        session = self.peer.wait("AuthenticationMechanismsMessage", since=since)
        assert list(decode(session.name, session.body).mechanisms) == ["CRAM-MD5"]
        say(session.sender, "AuthenticationStartMessage", mechanism="CRAM-MD5")
        step = self.peer.wait("AuthenticationStepMessage", since=since)
        digest = hmac.new(secret.encode(), decode(step.name, step.body).data, hashlib.md5).hexdigest()
        say(session.sender, "AuthenticationStepMessage", data=f"{principal} {digest}".encode())
        ends = ("AuthenticationCompletedMessage", "AuthenticationFailedMessage", "AuthenticationErrorMessage")
        return self.peer.wait("Message", lambda m: m.name.endswith(ends), since=since).name.rpartition(".")[2]

    def register(self, wait=True, **overrides):
        """Registers; waits for the id unless told otherwise."""
        since = self.peer.mark()
        self.send("RegisterSlaveMessage", self.register_message(**overrides))
        if wait:
            message = self.peer.wait("SlaveRegisteredMessage", since=since)
            self.slave_id = decode(message.name, message.body).slave_id.value
        return self

    def reregister(self, wait=True, tasks=(), frameworks=(), executors=(), completed=(), **overrides):
        since = self.peer.mark()
        fields = dict(slave=dict(self.info, id={"value": self.slave_id}), version=self.version, tasks=list(tasks),
                      frameworks=list(frameworks), executor_infos=list(executors), completed_frameworks=list(completed),
                      agent_capabilities=self.capability_list(), resource_version_uuid={"value": self.resource_version})
        fields.update(overrides)
        self.send("ReregisterSlaveMessage", internal("ReregisterSlaveMessage", **fields))
        if wait:
            message = self.peer.wait("SlaveReregisteredMessage", since=since)
            return decode(message.name, message.body)

    def task(self, framework_id, task_id, state="TASK_RUNNING", cpus=1, mem=128, role="*", **more):
        """A task as an agent reports it when it re-registers."""
        return dict(name=task_id, task_id={"value": task_id}, framework_id={"value": framework_id},
                    slave_id={"value": self.slave_id}, state=state, status_update_state=state,
                    resources=messages.resources(cpus, mem, role=role), **more)

    def status_message(self, framework_id, task_id, state, uuid=None, pid="", with_uuid=True, **status):
        uuid = uuid or uuids.uuid4().bytes
        fields = {"uuid": uuid} if with_uuid else {}
        status = dict(dict(task_id={"value": task_id}, state=state, slave_id={"value": self.slave_id}, timestamp=time.time(),
                           source="SOURCE_EXECUTOR", **fields), **status)
        return uuid, internal("StatusUpdateMessage", pid=pid or self.pid, update=dict(
            framework_id={"value": framework_id}, slave_id={"value": self.slave_id}, status=status, timestamp=time.time(), **fields))

    def status(self, framework_id, task_id, state, **more):
        """Sends a status update as an agent would; returns its uuid."""
        uuid, message = self.status_message(framework_id, task_id, state, **more)
        self.send("StatusUpdateMessage", message)
        return uuid

    def wait(self, name, matches=None, since=0, seconds=15.0):
        """The first decoded message of that short name."""
        found = self.peer.wait(f"mesos.internal.{name}", matches and (lambda m: matches(decode(m.name, m.body))), since, seconds)
        return decode(found.name, found.body)

    def received(self, name, since=0):
        return [decode(m.name, m.body) for m in self.peer.matching(f"mesos.internal.{name}", since=since)]

    def disconnect(self):
        """Closes every connection, as a dying agent does; it still listens."""
        self.peer.drop_connections()

    def close(self):
        self.peer.close()
