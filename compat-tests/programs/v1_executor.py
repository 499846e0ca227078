"""A custom executor over the v1 HTTP API, standard library only: runs nothing, reports what it is told.

A task's `data` (JSON) steers it: {"states": [...]} are reported at launch (default ["TASK_RUNNING"]). Messages are echoed back,
"finish <task>" ends a task. Everything received is written to `events` in the sandbox.
"""
import base64
import http.client
import json
import os
import ssl
import sys
import time
import uuid

HOST, PORT = os.environ["MESOS_AGENT_ENDPOINT"].rsplit(":", 1)
PATH = "/slave(1)/api/v1/executor"
IDS = {"framework_id": {"value": os.environ["MESOS_FRAMEWORK_ID"]}, "executor_id": {"value": os.environ["MESOS_EXECUTOR_ID"]}}
HEADERS = {"Content-Type": "application/json", "Accept": "application/json"}
if "MESOS_EXECUTOR_AUTHENTICATION_TOKEN" in os.environ:
    HEADERS["Authorization"] = "Bearer " + os.environ["MESOS_EXECUTOR_AUTHENTICATION_TOKEN"]
unacknowledged = {}


def connect(timeout: "float | None" = None) -> http.client.HTTPConnection:
    if os.environ.get("LIBPROCESS_SSL_ENABLED") not in ("1", "true"):
        return http.client.HTTPConnection(HOST, int(PORT), timeout=timeout)

    context = ssl.create_default_context(cafile=os.environ.get("LIBPROCESS_SSL_CA_FILE"))
    context.set_ciphers("DEFAULT:AES128-SHA")
    context.load_cert_chain(os.environ["LIBPROCESS_SSL_CERT_FILE"],
                            os.environ["LIBPROCESS_SSL_KEY_FILE"])
    return http.client.HTTPSConnection(HOST, int(PORT), timeout=timeout, context=context)


def call(**fields):
    connection = connect(timeout=20)
    connection.request("POST", PATH, json.dumps(dict(IDS, **fields)), HEADERS)
    response = connection.getresponse()
    body = response.read()
    if response.status != 202:
        sys.exit(f"{fields['type']}: {response.status} {body!r}")


def update(task_id, state):
    id = base64.b64encode(uuid.uuid4().bytes).decode()
    status = dict(task_id=task_id, state=state, source="SOURCE_EXECUTOR", timestamp=time.time(), uuid=id,
                  executor_id=IDS["executor_id"], message=f"{state} by the custom executor")
    unacknowledged[id] = {"status": status}
    call(type="UPDATE", update={"status": status})


def records(response):
    data = b""
    while True:
        chunk = response.read1(65536)
        if not chunk:
            return
        data += chunk
        while b"\n" in data:
            head, rest = data.split(b"\n", 1)
            if len(rest) < int(head):
                break
            yield json.loads(rest[:int(head)])
            data = rest[int(head):]


def main():
    stream = connect()
    stream.request("POST", PATH, json.dumps(dict(IDS, type="SUBSCRIBE", subscribe={
        "unacknowledged_tasks": [], "unacknowledged_updates": []})), HEADERS)
    log = open("events", "a")
    for event in records(stream.getresponse()):
        log.write(json.dumps(event) + "\n")
        log.flush()
        kind = event["type"]
        if kind in ("LAUNCH", "LAUNCH_GROUP"):
            tasks = [event["launch"]["task"]] if kind == "LAUNCH" else event["launch_group"]["task_group"]["tasks"]
            for task in tasks:
                wish = json.loads(base64.b64decode(task.get("data", "e30=")))
                for state in wish.get("states", ["TASK_RUNNING"]):
                    update(task["task_id"], state)
        elif kind == "KILL":
            update(event["kill"]["task_id"], "TASK_KILLED")
        elif kind == "ACKNOWLEDGED":
            unacknowledged.pop(event["acknowledged"]["uuid"], None)
        elif kind == "MESSAGE":
            text = base64.b64decode(event["message"]["data"]).decode()
            if text.startswith("finish "):
                update({"value": text[len("finish "):]}, "TASK_FINISHED")
            elif text == "exit":
                sys.exit(7)
            else:
                call(type="MESSAGE", message={"data": base64.b64encode(f"echo {text}".encode()).decode()})
        elif kind == "SHUTDOWN":
            return


if __name__ == "__main__":
    main()
