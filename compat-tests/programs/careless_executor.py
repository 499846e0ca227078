"""A v1 executor that runs each task's `data` in a shell, and reports a kill without making it.

After a task without `data`, which finishes at once, it exits.
"""

import base64
import contextlib
import http.client
import json
import subprocess
import sys
import time
import uuid

from v1_executor import HEADERS, IDS, connect


def call(**fields: object) -> http.client.HTTPResponse:
    connection = connect()
    connection.request("POST", "/api/v1/executor", json.dumps(IDS | fields), HEADERS)
    return connection.getresponse()


def report(task: object, state: str) -> None:
    status = {"task_id": task, "state": state, "source": "SOURCE_EXECUTOR"}
    status["uuid"] = base64.b64encode(uuid.uuid4().bytes).decode()
    call(type="UPDATE", update={"status": status})


def serve() -> None:
    events = call(type="SUBSCRIBE", subscribe={})
    is_done = False

    while events.status == 200 and (length := events.readline()):
        event = json.loads(events.read(int(length)))
        task = event.get("launch", {}).get("task")

        if task and "data" in task:
            subprocess.Popen(base64.b64decode(task["data"]), shell=True, start_new_session=True)
            report(task["task_id"], "TASK_RUNNING")
        elif task:
            report(task["task_id"], "TASK_FINISHED")
            is_done = True
        elif event["type"] == "KILL":
            report(event["kill"]["task_id"], "TASK_KILLED")
        elif event["type"] == "SHUTDOWN" or (event["type"] == "ACKNOWLEDGED" and is_done):
            sys.exit()


while True:
    with contextlib.suppress(OSError, http.client.HTTPException):
        serve()
    time.sleep(0.1)
