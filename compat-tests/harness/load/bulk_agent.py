"""The protocol of a simulated agent that is cheap enough to run in thousands. Subclasses supply its connections and its tasks' behavior."""

import abc
import hmac
import time
import uuid
from typing import Any

from .. import messages
from .payloads import Json


def sender_of(head: bytes) -> str:
    return head.partition(b"Libprocess-From: ")[2].partition(b"@")[0].decode()


class BulkAgent(abc.ABC):
    """Authenticates, registers, answers pings, and finishes each task as soon as it is launched."""

    pid: str

    def __init__(self, agent_id: str, registration: bytes, credential: tuple[str, str] | None = None) -> None:
        """`registration` is the body of the message that `register` sends. `credential` is a principal and its secret."""
        self.id, self.registration, self.credential = agent_id, registration, credential
        self.registered = False

    @abc.abstractmethod
    def write(self, sender: str, to: str, name: str, body: bytes) -> None:
        """Sends a libprocess message to a process of the master."""

    def send(self, name: str, body: bytes, to: str = "master") -> None:
        self.write(self.pid, to, f"mesos.internal.{name}", body)

    def register(self, name: str) -> None:
        self.registered, self.registration_name = False, name
        if self.credential:
            self._authenticate("master", "AuthenticateMessage", pid=self.pid)
        else:
            self.send(name, self.registration)

    def receive(self, name: bytes, head: bytes, body: bytes) -> None:
        match name:
            case b"PingSlaveMessage":
                self.send("PongSlaveMessage", b"", sender_of(head))
            case b"RunTaskMessage":
                run = messages.decode("mesos.internal.RunTaskMessage", body)
                self.run_task(run.framework.id.value, run.task.task_id.value)
            case b"SlaveReregisteredMessage":
                self.registered = True
            case b"SlaveRegisteredMessage":
                self.registered, self.id = True, messages.decode("mesos.internal.SlaveRegisteredMessage", body).slave_id.value
            case b"AuthenticationMechanismsMessage":
                self._authenticate(sender_of(head), "AuthenticationStartMessage", mechanism="CRAM-MD5")
            case b"AuthenticationStepMessage" if self.credential:
                principal, secret = self.credential
                challenge = messages.decode("mesos.internal.AuthenticationStepMessage", body).data
                digest = hmac.new(secret.encode(), challenge, "md5").hexdigest()
                self._authenticate(sender_of(head), "AuthenticationStepMessage", data=f"{principal} {digest}".encode())
            case b"AuthenticationCompletedMessage":
                self.send(self.registration_name, self.registration)

    def run_task(self, framework_id: str, task_id: str) -> None:
        self.send_update(framework_id, task_id, "TASK_FINISHED")

    def send_update(self, framework_id: str, task_id: str, state: str, **status_fields: Json) -> None:
        common = dict(slave_id={"value": self.id}, timestamp=time.time(), uuid=uuid.uuid4().bytes)
        status = dict(common, task_id={"value": task_id}, state=state, source="SOURCE_EXECUTOR", **status_fields)
        update = dict(common, framework_id={"value": framework_id}, status=status)
        self.send("StatusUpdateMessage", messages.encode(messages.internal("StatusUpdateMessage", pid=self.pid, update=update)))

    def _authenticate(self, to: str, name: str, **fields: Any) -> None:
        authenticatee = f"crammd5-authenticatee(1)@{self.pid.partition('@')[2]}"
        self.write(authenticatee, to, f"mesos.internal.{name}", messages.encode(messages.internal(name, **fields)))
