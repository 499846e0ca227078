"""Simulated peers with a memory: an agent that brings along what it runs when it returns, and a driver that reads like a v1 scheduler."""
import base64
import json

from google.protobuf.json_format import MessageToDict

from .messages import decode, internal, make
from .pid_scheduler import PidScheduler
from .twins import Worker

ENDED = ["TASK_FINISHED", "TASK_FAILED", "TASK_KILLED", "TASK_LOST", "TASK_ERROR", "TASK_DROPPED", "TASK_GONE"]


def state_of(name):
    return make("mesos.TaskStatus", state=name).state


def fence(peer, master, sender):
    """Waits until the master has handled all that the peer sent it: it answers this message, too."""
    since = peer.mark()
    peer.send(master, "mesos.internal.SubmitSchedulerRequest", internal("SubmitSchedulerRequest", name="").SerializeToString(), sender)
    peer.wait("SubmitSchedulerResponse", since=since)


class LivingAgent(Worker):
    """`tasks` are mesos.Task messages by framework and task id, until their last status is acknowledged."""

    linked = True

    def __init__(self, *arguments, **options):
        self.tasks, self.frameworks, self.executors = {}, {}, {}
        super().__init__(*arguments, **options)

    def _handle(self, message):
        short = message.name.rpartition(".")[2]
        if short == "RunTaskMessage":
            run = decode(message.name, message.body)
            self.frameworks[run.framework.id.value] = run.framework
            task = make("mesos.Task", name=run.task.name, task_id=run.task.task_id, framework_id=run.framework.id, slave_id=run.task.slave_id,
                        state="TASK_STAGING", resources=run.task.resources)
            if run.task.HasField("executor"):
                task.executor_id.CopyFrom(run.task.executor.executor_id)
                self.executors[run.framework.id.value, task.executor_id.value] = run.task.executor
            self.tasks[run.framework.id.value, task.task_id.value] = task
        elif short == "StatusUpdateAcknowledgementMessage":
            known = decode(message.name, message.body)
            task = self.tasks.get((known.framework_id.value, known.task_id.value))
            if task is not None and task.status_update_uuid == known.uuid and task.state in map(state_of, ENDED):
                del self.tasks[known.framework_id.value, known.task_id.value]
        super()._handle(message)

    def status(self, framework_id, task_id, state, **more):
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


class Driver(PidScheduler):
    """`events` and `call` as those of a V1Scheduler; the events are the messages of the old API."""
    ended = left = False

    @property
    def events(self):
        mine = [m for m in list(self.peer.inbox) if m.to == self.id and not m.name.endswith("SubmitSchedulerResponse")]
        return [dict(MessageToDict(decode(m.name, m.body), preserving_proto_field_name=True), type=m.name.rpartition(".")[2]) for m in mine]

    def call(self, type, expect=None, **fields):
        fields = json.loads(json.dumps(fields).replace('"agent_id"', '"slave_id"'))
        for part in fields.values():
            part.update({name: base64.b64decode(part[name]) for name in ("uuid", "data") if name in part})
        super().call(type, **fields)

    def acknowledge(self, status):
        self.call("ACKNOWLEDGE", acknowledge={k: status[k] for k in ("agent_id", "task_id", "uuid")})

    def fence(self):
        fence(self.peer, self.master, self.id)
