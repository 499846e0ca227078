"""A simulated agent over the wire: it speaks the agent's half of the protocol to a master, and runs nothing."""
import hashlib
import hmac
import threading
import time
import uuid as uuids

from . import messages, secured
from .messages import decode, encode, internal, make
from .peer import Peer

CAPABILITIES = ["MULTI_ROLE", "HIERARCHICAL_ROLE", "RESERVATION_REFINEMENT", "RESOURCE_PROVIDER", "RESIZE_VOLUME",
                "AGENT_OPERATION_FEEDBACK", "AGENT_DRAINING", "TASK_RESOURCE_LIMITS"]
ENDED = ["TASK_FINISHED", "TASK_FAILED", "TASK_KILLED", "TASK_LOST", "TASK_ERROR", "TASK_DROPPED", "TASK_GONE"]


def state_of(name):
    return make("mesos.TaskStatus", state=name).state


def fence(peer, master, sender):
    """Waits until the master has handled all that the peer sent it: it answers this message, too."""
    since = peer.mark()
    peer.send(master, "mesos.internal.SubmitSchedulerRequest", internal("SubmitSchedulerRequest", name="").SerializeToString(), sender)
    peer.wait("SubmitSchedulerResponse", since=since)


class SimAgent:
    """`task_reply`: the state that is reported for each task as it is launched (None: nothing). With `completes` it also reports that
    for the tasks of a group, and finishes every operation at once.

    `tasks` are mesos.Task messages by framework and task ID, until their last status is acknowledged."""

    def __init__(self, master, cpus=4, mem=4096, disk=10000, ports=((31000, 32000),), hostname="sim", version="1.11.0",
                 capabilities=tuple(CAPABILITIES), task_reply=None, pings=True, attributes=(), port=0, slave_id=None, domain=None,
                 checkpoint=True, reserved=(), completes=False):
        secured.needs_open_cluster("simulated agents have no TLS")
        self.master, self.version, self.capabilities = f"master@{master}", version, capabilities
        self.peer = Peer(port)
        self.pid = self.peer.upid("slave(1)")
        self.slave_id, self.task_reply, self.answers_pings = slave_id, task_reply, pings
        self.info = dict(hostname=hostname, port=self.peer.port, checkpoint=checkpoint, attributes=list(attributes),
                         resources=messages.resources(cpus, mem, disk, ports) + list(reserved))
        if domain:
            self.info["domain"] = domain
        self.resource_version = uuids.uuid4().bytes
        self.completes, self.linked = completes, True
        self.tasks, self.frameworks, self.executors = {}, {}, {}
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
        elif short == "RunTaskMessage":
            self._run_task(decode(message.name, message.body))
        elif short == "RunTaskGroupMessage" and self.completes and self.task_reply:
            run = decode(message.name, message.body)
            for task in run.task_group.tasks:
                self.status(run.framework.id.value, task.task_id.value, self.task_reply)
        elif short == "ApplyOperationMessage" and self.completes:
            self._finish_operation(decode(message.name, message.body))
        elif short == "StatusUpdateAcknowledgementMessage":
            known = decode(message.name, message.body)
            task = self.tasks.get((known.framework_id.value, known.task_id.value))
            if task is not None and task.status_update_uuid == known.uuid and task.state in map(state_of, ENDED):
                del self.tasks[known.framework_id.value, known.task_id.value]

    def _run_task(self, run):
        self.frameworks[run.framework.id.value] = run.framework
        task = make("mesos.Task", name=run.task.name, task_id=run.task.task_id, framework_id=run.framework.id, slave_id=run.task.slave_id,
                    state="TASK_STAGING", resources=run.task.resources)
        if run.task.HasField("executor"):
            task.executor_id.CopyFrom(run.task.executor.executor_id)
            self.executors[run.framework.id.value, task.executor_id.value] = run.task.executor
        self.tasks[run.framework.id.value, task.task_id.value] = task
        if self.task_reply:
            self.status(run.framework.id.value, run.task.task_id.value, self.task_reply)

    def _finish_operation(self, asked):
        uuid = {"value": asked.operation_uuid.value}
        status = dict(state="OPERATION_FINISHED", slave_id={"value": self.slave_id})
        if asked.operation_info.HasField("id"):
            status.update(operation_id={"value": asked.operation_info.id.value}, uuid=uuid)
        more = {"framework_id": {"value": asked.framework_id.value}} if asked.HasField("framework_id") else {}
        self.send("UpdateOperationStatusMessage", internal("UpdateOperationStatusMessage", slave_id={"value": self.slave_id},
                                                           status=status, latest_status=status, operation_uuid=uuid, **more))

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
        task = self.tasks.get((framework_id, task_id))
        if task is not None:
            task.state = task.status_update_state = state_of(state)
            task.status_update_uuid = uuid
            task.statuses.append(message.update.status)
        self.send("StatusUpdateMessage", message)
        return uuid

    def drop_strays(self, state: dict, forget: list[str]) -> None:
        """If the master's `state` lists this agent, forgets the tasks and executors that are missing there.

        Those of a completed framework stay if it has a task that is not in `forget`."""
        if self.slave_id not in (agent["id"] for agent in state["slaves"]):
            return
        completed = {f["id"] for f in state["completed_frameworks"]} & {framework for framework, task in self.tasks if task not in forget}

        def listed(kind: str, field: str) -> set[tuple[str, str]]:
            return {(f["id"], entry[field]) for f in state["frameworks"] for entry in f[kind] if entry["slave_id"] == self.slave_id}
        tasks, executors = listed("tasks", "id"), listed("executors", "executor_id")
        self.executors = {key: info for key, info in self.executors.items() if key in executors or key[0] in completed}
        self.tasks = {key: task for key, task in self.tasks.items() if (key in tasks or key[0] in completed)
                      and (not task.HasField("executor_id") or (key[0], task.executor_id.value) in self.executors)}

    def come_back(self, forget=()):
        """Re-registers with all but the tasks of these ids."""
        for key in [key for key in self.tasks if key[1] in forget]:
            del self.tasks[key]
        return self.reregister(tasks=list(self.tasks.values()), frameworks=list(self.frameworks.values()), executors=list(self.executors.values()))

    def fence(self):
        fence(self.peer, self.master, "slave(1)")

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
