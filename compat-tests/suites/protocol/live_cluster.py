"""A tour of a cluster with one scheduler, one operator and small tasks. It takes nothing for granted but an agent with room, so that
it says the most about clusters that somebody else runs."""
import json

import pytest

from harness import http, messages
from harness.identity import NAME, role
from harness.tasks import command_task
from harness.v1_tasks import MULTI
from harness.waiting import eventually, never

pytestmark = [pytest.mark.basic, pytest.mark.guest(read_only=True)]
READS = ["GET_HEALTH", "GET_FLAGS", "GET_VERSION", "GET_METRICS", "GET_LOGGING_LEVEL", "GET_STATE", "GET_AGENTS", "GET_FRAMEWORKS",
         "GET_EXECUTORS", "GET_OPERATIONS", "GET_TASKS", "GET_ROLES", "GET_WEIGHTS", "GET_MASTER", "GET_MAINTENANCE_STATUS",
         "GET_MAINTENANCE_SCHEDULE", "GET_QUOTA"]


@pytest.fixture
def tourist(v1):
    return v1(name="tour", roles=[role("compat")], capabilities=MULTI, failover_timeout=60.0).subscribe()


@pytest.fixture
def sleeping(tourist):
    """The scheduler with a task "t" that runs until it is ended."""
    offers = tourist.offers()
    tourist.launch(offers, [command_task("t", offers[0], "sleep 1000")])
    tourist.update_to("t", "TASK_RUNNING")
    return tourist


def shown(cluster, scheduler, where="frameworks"):
    found = http.get_json(cluster.master.address, f"/frameworks?framework_id={scheduler.framework_id}")
    return next(iter(found[where]), None)


@pytest.mark.parametrize("call", READS)
def test_a_read_call_is_answered_in_json_and_protobuf(cluster, call):
    body = {"type": call, **({"get_metrics": {}} if call == "GET_METRICS" else {})}
    named = http.post_json(cluster.master.address, "/api/v1", body)
    assert (named.status, named.json()["type"]) == (200, call)
    binary = http.request(cluster.master.address, "POST", "/api/v1", {"Content-Type": "application/x-protobuf", "Accept": "application/x-protobuf"},
                          messages.encode(messages.make("mesos.v1.master.Call", **body)))
    answer = messages.decode("mesos.v1.master.Response", binary.body)
    assert answer.IsInitialized() and answer.Type.Name(answer.type) == call


def test_offers_stop_when_declined_or_suppressed_and_come_back_when_revived(tourist):
    offers = tourist.offers()
    for refuse_seconds in (1000.0, 0.0):
        if not refuse_seconds:
            tourist.call("SUPPRESS")
        tourist.decline(offers, refuse_seconds=refuse_seconds)
        since = tourist.mark()
        never(lambda: tourist.of_type("OFFERS", since), 1.5, "an offer")
        tourist.call("REVIVE")
        offers = tourist.offers(since)


def test_every_view_tells_of_a_running_task(cluster, sleeping):
    address = cluster.master.address
    assert [(t["id"], t["state"]) for t in shown(cluster, sleeping)["tasks"]] == [("t", "TASK_RUNNING")]
    listed = http.get_json(address, f"/tasks?framework_id={sleeping.framework_id}&task_id=t")["tasks"]
    assert [t["slave_id"] for t in listed] == [cluster.agent_id]
    summary = next(f for f in http.get_json(address, "/state-summary")["frameworks"] if f["id"] == sleeping.framework_id)
    assert (summary["TASK_RUNNING"], summary["slave_ids"]) == (1, [cluster.agent_id])
    tasks = http.post_json(address, "/api/v1", {"type": "GET_TASKS"}).json()["get_tasks"]["tasks"]
    assert [t["state"] for t in tasks if t["framework_id"]["value"] == sleeping.framework_id] == ["TASK_RUNNING"]
    agent = http.get_json(cluster.agent_address, "/slave(1)/state")
    assert [e["id"] for f in agent["frameworks"] if f["id"] == sleeping.framework_id for e in f["executors"]] == ["t"]


def test_tasks_are_reconciled_explicitly_and_implicitly(cluster, sleeping):
    for tasks in ([], [{"task_id": {"value": "t"}, "agent_id": {"value": cluster.agent_id}}]):
        since = sleeping.mark()
        sleeping.call("RECONCILE", reconcile={"tasks": tasks})
        status = sleeping.update("t", since=since)
        assert (status["state"], status["reason"], "uuid" in status) == ("TASK_RUNNING", "REASON_RECONCILIATION", False)
    since = sleeping.mark()
    sleeping.call("RECONCILE", reconcile={"tasks": [{"task_id": {"value": "unknown"}, "agent_id": {"value": cluster.agent_id}}]})
    assert sleeping.update("unknown", since=since)["state"] == "TASK_GONE"


def test_a_task_that_cannot_be_is_refused(tourist):
    offers = tourist.offers()
    tourist.launch(offers, [command_task("greedy", offers[0], "true", cpus=100000)])
    assert tourist.update("greedy")["reason"] == "REASON_TASK_INVALID"
    tourist.launch([{"id": {"value": "unknown-O1"}}], [command_task("late", offers[0], "true")])
    assert tourist.update("late")["reason"] == "REASON_INVALID_OFFERS"


def test_a_scheduler_that_lost_its_connection_finds_its_task_again(cluster, v1, sleeping):
    sleeping.close()
    eventually(lambda: not shown(cluster, sleeping)["connected"], what="disconnected")
    successor = v1(**sleeping.framework).subscribe()
    assert successor.framework_id == sleeping.framework_id
    successor.call("RECONCILE", reconcile={"tasks": []})
    assert successor.update("t")["state"] == "TASK_RUNNING"
    successor.kill("t", cluster.agent_id)
    successor.update_to("t", "TASK_KILLED")


def test_an_operator_follows_a_task_and_ends_its_framework(cluster, sleeping):
    address = cluster.master.address
    with http.Connection(address) as connection:
        connection.send("POST", "/api/v1", {"Content-Type": "application/json", "Accept": "application/json"}, b'{"type":"SUBSCRIBE"}')
        assert connection.head().status == 200
        stream = http.RecordStream(connection)
        assert sleeping.framework_id in stream.next().decode()
        assert http.request(address, "POST", "/teardown", {"Content-Type": "application/x-www-form-urlencoded"},
                            f"frameworkId={sleeping.framework_id}").status == 200
        events = iter(lambda: json.loads(stream.next()), None)
        removed = next(e for e in events if e["type"] == "FRAMEWORK_REMOVED" and sleeping.framework_id in json.dumps(e))
    assert removed["framework_removed"]["framework_info"]["name"] == f"{NAME}tour"
    sleeping.wait_end()
    assert [t["state"] for t in shown(cluster, sleeping, "completed_frameworks")["completed_tasks"]] == ["TASK_KILLED"]
