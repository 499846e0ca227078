"""Other people's clients of the agent's own API, which want it at the root: the v1 executors of mesos-go and pymesos, and
pymesos's operator calls."""
import base64
import re
import shlex

import pytest

from harness import http, mesos_go
from harness.pymesos import PROGRAMS, PYTHON, Operator, installed
from harness.tasks import command_task, custom_task

#: A genuine agent lives in its master's process; here the root of their listener is the agent's.
DELEGATE = "slave(1)"
SCHEDULER = "/master/api/v1/scheduler"


@mesos_go.installed
@pytest.mark.parametrize("codec", ["json", "protobuf"])
def test_the_v1_example_scheduler_and_executor_of_mesos_go_run_their_tasks(cluster, codec):
    scheduler = mesos_go.v1_scheduler(f"http://{cluster.master.address}{SCHEDULER}", 20, codec, f"mesos-go {codec}")
    try:
        ended, text = scheduler.wait_end(), scheduler.text
    finally:
        scheduler.close()
    assert "mission accomplished" in text, (ended, text[-3000:])
    for task in range(1, 21):
        assert re.findall(rf"Task {task} is in state (\w+)", text) == ["TASK_RUNNING", "TASK_FINISHED"], text[-3000:]
    shown = http.get_json(cluster.master.address, "/master/frameworks")
    (mine,) = [f for f in shown["frameworks"] + shown["completed_frameworks"] if f["name"] == f"mesos-go {codec}"]
    assert sorted(t["state"] for t in mine["completed_tasks"]) == ["TASK_FINISHED"] * 20


@installed
def test_a_pymesos_executor_runs_tasks_and_messages(cluster, v1):
    scheduler = v1(path=SCHEDULER, name="pymesos").subscribe()
    command = {"value": f"exec {shlex.quote(str(PYTHON))} {shlex.quote(str(PROGRAMS / 'pymesos_executor.py'))}"}
    offers = scheduler.offers()
    scheduler.launch(offers, [custom_task(f"e{n}", offers[0], scheduler.framework_id, "", command=command) for n in range(3)])
    for n in range(3):
        scheduler.update_to(f"e{n}", "TASK_RUNNING")
        scheduler.update_to(f"e{n}", "TASK_FINISHED")
    scheduler.call("MESSAGE", message=dict(agent_id=offers[0]["agent_id"], executor_id={"value": "custom"}, data=base64.b64encode(b"x").decode()))
    assert base64.b64decode(scheduler.wait("MESSAGE")["message"]["data"]) == b"echo x"


READS = {"getHealth": [], "getFlags": [], "getVersion": [], "getMetrics": [5 * 10**9], "getLoggingLevel": [], "getState": [],
         "getFrameworks": [], "getExecutors": [], "getTasks": [], "getContainers": [True, True], "setLoggingLevel": [1, 10**9],
         "listFiles": ["/nothing"], "readFile": ["/nothing", 10, 0]}
ON_CONTAINERS = {"waitNestedContainer": ["nobody", "nowhere"], "killNestedContainer": ["nobody", "nowhere"],
                 "removeNestedContainer": ["nobody", "nowhere"], "attachContainerOutput": ["nobody"], "pruneImages": []}


@pytest.fixture
def operator(cluster):
    started = Operator("agent", cluster.agent_address)
    yield started
    started.close()


@installed
def test_pymesos_reads_the_agent(operator, v1, golden):
    scheduler = v1(path=SCHEDULER, name="read").subscribe()
    offers = scheduler.offers()
    scheduler.launch(offers, [command_task("ends", offers[0], "true"), command_task("stays", offers[0], "sleep 1000")])
    scheduler.update_to("ends", "TASK_FINISHED")
    scheduler.update_to("stays", "TASK_RUNNING")
    golden.check("reads", {method: operator.essence(method, *arguments) for method, arguments in READS.items()})


@installed
def test_pymesos_is_told_that_there_is_no_such_container(operator, golden):
    seen = {method: operator.essence(method, *arguments) for method, arguments in ON_CONTAINERS.items()}
    golden.check("no such container", seen)
