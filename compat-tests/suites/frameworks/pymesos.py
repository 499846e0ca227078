"""The scheduler of the PyPI package pymesos, unchanged: v1 JSON on every kind of cluster."""
import base64

import pytest

from harness import http
from harness.pymesos import PyMesos, installed
from harness.tasks import command_task, custom_task
from harness.waiting import eventually

pytestmark = [pytest.mark.guest(credentials=False), installed]


@pytest.fixture
def pymesos(cluster):
    started = []

    def make(**framework):
        started.append(PyMesos(cluster.master.address, **framework))
        return started[-1]
    yield make
    for scheduler in started:
        if not scheduler.ended:
            try:
                scheduler.call("stop")
            except (AssertionError, OSError):
                pass
        scheduler.close()


def framework(cluster, id):
    shown = http.get_json(cluster.master.address, "/frameworks")
    return next((f for f in shown["frameworks"] + shown["completed_frameworks"] if f["id"] == id), None)


def test_a_pymesos_scheduler_registers_runs_tasks_and_tears_down(cluster, pymesos):
    scheduler = pymesos()
    assert framework(cluster, scheduler.framework_id)["active"]
    scheduler.launch(lambda o: [command_task(f"p{n}", o, "true", cpus=0.05, mem=16) for n in range(10)])
    for n in range(10):
        scheduler.update(f"p{n}", "TASK_FINISHED", seconds=40)
        assert scheduler.states(f"p{n}") == ["TASK_STARTING", "TASK_RUNNING", "TASK_FINISHED"]
    eventually(lambda: len(framework(cluster, scheduler.framework_id)["completed_tasks"]) == 10, what="completed on the master")
    scheduler.call("stop")
    eventually(lambda: not framework(cluster, scheduler.framework_id)["active"], what="torn down")


def test_a_pymesos_scheduler_kills_reconciles_suppresses_and_revives(cluster, pymesos):
    scheduler = pymesos()
    offer = scheduler.launch(lambda o: [command_task("long", o, "sleep 1000")])
    scheduler.update("long", "TASK_RUNNING")
    since = scheduler.mark()
    scheduler.call("reconcileTasks", [{"task_id": {"value": "long"}, "agent_id": offer["agent_id"]}])
    assert scheduler.update("long", "TASK_RUNNING", since)["reason"] == "REASON_RECONCILIATION"
    scheduler.call("suppressOffers")  # Before the kill, so that the task's resources are left to offer.
    scheduler.call("killTask", {"value": "long"})
    assert scheduler.update("long", "TASK_KILLED")["message"] == "Command terminated with signal Terminated"
    since = scheduler.mark()
    scheduler.call("reviveOffers")
    scheduler.wait("offers", since=since)


def test_a_killed_pymesos_scheduler_is_replaced_under_its_id(cluster, pymesos):
    first = pymesos(failover_timeout=1000)
    first.launch(lambda o: [command_task("kept", o, "sleep 1000")])
    first.update("kept", "TASK_RUNNING")
    first.kill()
    second = pymesos(failover_timeout=1000, id={"value": first.framework_id})
    assert second.framework_id == first.framework_id
    since = second.mark()
    second.call("reconcileTasks", [])
    second.update("kept", "TASK_RUNNING", since)


def test_messages_pass_between_a_pymesos_scheduler_and_an_executor(cluster, own_executors, pymesos):
    scheduler = pymesos()
    offer = scheduler.launch(lambda o: [custom_task("e", o, scheduler.framework_id, "v0_executor.py")])
    scheduler.update("e", "TASK_RUNNING")
    scheduler.call("sendFrameworkMessage", {"value": "custom"}, offer["agent_id"], base64.b64encode(b"x").decode())
    assert base64.b64decode(scheduler.wait("message")["data"]) == b"echo x"
