"""A custom executor that speaks the v0 libprocess messages by hand; steered like v1_executor.py."""
import itertools
import json
import os
import pathlib
import sys
import threading
import time
import uuid

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from harness.messages import decode, encode, internal  # noqa: E402
from harness.peer import Peer  # noqa: E402

AGENT = os.environ["MESOS_SLAVE_PID"]
FRAMEWORK, EXECUTOR, SLAVE = ({"value": os.environ[f"MESOS_{k}_ID"]} for k in ("FRAMEWORK", "EXECUTOR", "SLAVE"))
TLS = os.environ if os.environ.get("LIBPROCESS_SSL_ENABLED") in ("1", "true") else None
# All acknowledgements after this many count as lost.
LAST_ACKNOWLEDGEMENT = float(os.environ.get("LAST_ACKNOWLEDGEMENT", "inf"))
acknowledgements = itertools.count(1)
peer, over, unacknowledged, tasks = Peer(tls=TLS), threading.Event(), {}, {}


def send(name, **fields):
    peer.send(AGENT, f"mesos.internal.{name}", encode(internal(name, **fields)), "executor(1)")


def update(task_id, state):
    id, now = uuid.uuid4().bytes, time.time()
    record = dict(framework_id=FRAMEWORK, executor_id=EXECUTOR, slave_id=SLAVE, timestamp=now, uuid=id, status=dict(
        task_id={"value": task_id}, state=state, slave_id=SLAVE, executor_id=EXECUTOR, timestamp=now, uuid=id, source="SOURCE_EXECUTOR",
        message=f"{state} by the custom executor"))
    unacknowledged[id] = record
    send("StatusUpdateMessage", update=record, pid=peer.upid("executor(1)"))


def handle(message):
    kind = message.name.rpartition(".")[2]
    with open("events", "a") as log:
        log.write(json.dumps({"type": kind, "from": message.sender}) + "\n")
    body = decode(message.name, message.body)
    if kind == "RunTaskMessage":
        tasks[body.task.task_id.value] = body.task
        for state in json.loads(body.task.data or b"{}").get("states", ["TASK_RUNNING"]):
            update(body.task.task_id.value, state)
    elif kind == "KillTaskMessage":
        update(body.task_id.value, "TASK_KILLED")
    elif kind == "StatusUpdateAcknowledgementMessage":
        if next(acknowledgements) <= LAST_ACKNOWLEDGEMENT:
            unacknowledged.pop(body.uuid, None)
    elif kind == "FrameworkToExecutorMessage":
        text = body.data.decode()
        if text.startswith("finish "):
            update(text[len("finish "):], "TASK_FINISHED")
        elif text == "exit":
            os._exit(7)
        else:
            send("ExecutorToFrameworkMessage", slave_id=SLAVE, framework_id=FRAMEWORK, executor_id=EXECUTOR, data=f"echo {text}".encode())
    elif kind == "ReconnectExecutorMessage":
        send("ReregisterExecutorMessage", executor_id=EXECUTOR, framework_id=FRAMEWORK, tasks=list(tasks.values()),
             updates=list(unacknowledged.values()))
    elif kind == "ShutdownExecutorMessage":
        over.set()


peer.handlers.append(lambda m: threading.Thread(target=handle, args=(m,)).start() if "Reconnect" in m.name else handle(m))
send("RegisterExecutorMessage", framework_id=FRAMEWORK, executor_id=EXECUTOR)
over.wait()
