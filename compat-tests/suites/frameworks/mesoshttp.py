"""The PyPI package mesoshttp, unchanged: a v1 JSON scheduler whose tasks carry a field that v1 does not know."""
import base64

import pytest

from harness import http, messages
from harness.mesoshttp import MesosHttp, installed
from harness.tasks import custom_task
from harness.waiting import eventually

pytestmark = [pytest.mark.slow, installed]


@pytest.fixture
def start(cluster):
    started = []

    def run(name, id=None):
        started.append(MesosHttp(f"http://{cluster.master.address}", name, id))
        return started[-1]
    yield run
    for scheduler in started:
        scheduler.close()


def task(name, command):
    return dict(name=name, task_id={"value": name}, command={"value": command}, resources=messages.resources(0.1, 32))


def active(cluster, id):
    return any(f["id"] == id and f["active"] for f in http.get_json(cluster.master.address, "/frameworks")["frameworks"])


def test_tasks_with_an_unknown_field_run_are_killed_and_reconciled(cluster, start):
    scheduler = start("mesoshttp")
    scheduler.tell(launch=[task("good", "true"), task("bad", "exit 3"), task("long", "sleep 1000")])
    assert all("slave_id" in t for t in scheduler.wait("launched")["tasks"])
    assert scheduler.update("bad", "TASK_FAILED")["message"] == "Command exited with status 3"
    scheduler.update("good", "TASK_FINISHED")
    scheduler.update("long", "TASK_RUNNING")
    assert scheduler.states("good") == ["TASK_STARTING", "TASK_RUNNING", "TASK_FINISHED"]
    since = scheduler.mark()
    assert scheduler.call("reconcile", [{"task_id": {"value": "long"}, "agent_id": {"value": cluster.agent_id}}])
    assert scheduler.update("long", "TASK_RUNNING", since)["reason"] == "REASON_RECONCILIATION"
    scheduler.call("kill", cluster.agent_id, "long")
    scheduler.update("long", "TASK_KILLED")
    scheduler.call("tearDown")
    eventually(lambda: not active(cluster, scheduler.framework_id), what="torn down")


def test_an_executor_gets_messages_and_is_shut_down_and_a_killed_scheduler_comes_back(cluster, start):
    first = start("mesoshttp comes back")
    offer = {"agent_id": {"value": cluster.agent_id}}
    first.tell(launch=[custom_task("held", offer, first.framework_id, "v0_executor.py")])
    first.update("held", "TASK_RUNNING")
    assert first.call("message", cluster.agent_id, "custom", base64.b64encode(b"hello").decode())
    first.kill()
    second = start("mesoshttp comes back", first.framework_id)
    assert second.framework_id == first.framework_id
    assert second.call("shutdown", cluster.agent_id, "custom")
    assert second.wait("failure")["message"]["executor_id"]["value"] == "custom"
    second.call("tearDown")
    eventually(lambda: not active(cluster, second.framework_id), what="torn down")


def test_calls_during_a_master_restart_do_not_affect_later_calls(own_master):
    master = own_master()
    scheduler = MesosHttp(f"http://{master.address}", "busy")
    try:
        since = scheduler.mark()
        master.kill()
        master.start()

        def subscribed_again():
            scheduler.tell(call="reconcile", arguments=[[{"task_id": {"value": "unknown"}}]])
            return scheduler.of("subscribed", since)
        eventually(subscribed_again, 60, interval=0.002)
        scheduler.tell(call="reconcile", arguments=[[{"task_id": {"value": "later"}}]])
        scheduler.update("later", "TASK_UNKNOWN", seconds=60)
    finally:
        scheduler.close()
