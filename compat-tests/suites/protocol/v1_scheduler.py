"""The v1 scheduler API of the master: subscription, stream ids, UPDATE_FRAMEWORK, the end of a framework."""
import base64
import json
import uuid

import pytest

from harness import http, identity, messages, shapes
from harness.golden import steady
from harness.http import Connection, RecordStream
from harness.v1_scheduler import capabilities
from harness.v1_tasks import MULTI, dev, executor, group, shown, task
from harness.waiting import Timeout, eventually, takes

pytestmark = [pytest.mark.basic, pytest.mark.guest]

# --- subscription

def test_the_stream_begins_with_subscribed_then_a_heartbeat_then_offers(agents, schedulers, golden):
    # upstream: SchedulerHttpApiTest.Subscribe
    agents()
    scheduler = dev(schedulers).subscribe()
    scheduler.offers()
    scheduler.wait("HEARTBEAT")
    first = [e["type"] for e in scheduler.events[:3]]
    assert first[0] == "SUBSCRIBED" and "HEARTBEAT" in first and "OFFERS" in first, first  # upstream: the last two race
    subscribed = scheduler.events[0]["subscribed"]
    assert subscribed["heartbeat_interval_seconds"] == 15.0
    golden.check("SUBSCRIBED", shapes.shape(shapes.parse(json.dumps(scheduler.events[0]))))
    golden.check("HEARTBEAT", scheduler.wait("HEARTBEAT"))
    golden.check("subscribe headers", sorted((n, v if n != "Date" and n != "Mesos-Stream-Id" else "*")
                                            for n, v in scheduler.response.headers if n != "Connection"))
    assert uuid.UUID(scheduler.stream_id)


def test_a_protobuf_subscriber_gets_protobuf_records(master, schedulers):
    call = messages.make("mesos.v1.scheduler.Call", type="SUBSCRIBE", subscribe={"framework_info": identity.framework_info(name="binary")})
    with Connection(master.address) as connection:
        connection.send("POST", "/api/v1/scheduler", {"Content-Type": "application/x-protobuf", "Accept": "application/x-protobuf"},
                        messages.encode(call))
        head = connection.head()
        assert (head.status, head.header("Content-Type")) == (200, "application/x-protobuf")
        stream = RecordStream(connection)
        events = [messages.decode("mesos.v1.scheduler.Event", stream.next()) for _ in range(2)]
        while events[-1].type in (events[-1].OFFERS, events[-1].RESCIND):  # in 1.11.0, offers race with the first heartbeat
            events[-1] = messages.decode("mesos.v1.scheduler.Event", stream.next())
    assert events[0].subscribed.framework_id.value and events[0].subscribed.master_info.version == identity.VERSION
    assert [e.Type.Name(e.type) for e in events] == ["SUBSCRIBED", "HEARTBEAT"]


@pytest.mark.not_guest("others may subscribe in between")
def test_framework_ids_are_counted_up_under_the_masters_id(master, schedulers):
    first, second = schedulers().subscribe(), schedulers().subscribe()
    master_id = http.get_json(master.address, "/state")["id"]
    numbers = [f.framework_id.removeprefix(master_id + "-") for f in (first, second)]
    assert all(len(n) == 4 and n.isdigit() for n in numbers) and int(numbers[1]) == int(numbers[0]) + 1, numbers


def test_an_id_that_the_master_does_not_know_is_accepted_as_it_is(master, schedulers):
    scheduler = schedulers(id={"value": f"my-own-{uuid.uuid4()}"})
    given = scheduler.framework["id"]["value"]
    assert scheduler.subscribe().framework_id == given
    shown = next(f for f in http.get_json(master.address, "/frameworks")["frameworks"] if f["id"] == given)
    assert shown["active"] and shown["connected"] and not shown["recovered"]


OWN_ROLE = identity.role("a")
FOREIGN_ROLE = identity.foreign_role("b")
OTHER_ROLE = identity.foreign_role("other")


def with_recorded_roles(message):
    message = message.replace(f"A role {OWN_ROLE}", "A role a").replace(f"for role {OWN_ROLE}", "for role a")
    return message.replace(f"role '{FOREIGN_ROLE}'", "role 'b'").replace(f"role '{OTHER_ROLE}'", "role 'other'")


WRONG_SUBSCRIPTIONS = {
    "roles without MULTI_ROLE": ({"roles": ["a"]}, {}),
    "role with MULTI_ROLE": ({"role": "a", "capabilities": capabilities("MULTI_ROLE")}, {}),
    "duplicate roles": ({"roles": ["a", "a"], "capabilities": MULTI}, {}),
    "a role with a space": ({"role": "a b"}, {}),
    "a role with a dash first": ({"role": "-a"}, {}),
    "a role that is a dot": ({"role": "."}, {}),
    "a role that is two dots": ({"role": ".."}, {}),
    "an empty role": ({"role": ""}, {}),
    "a role with a slash first": ({"role": "/a"}, {}),
    "a role with a slash last": ({"role": "a/"}, {}),
    "a role with two slashes": ({"role": "a//b"}, {}),
    "a role with a star within": ({"role": "a/*"}, {}),
    "roles with an invalid one": ({"roles": ["a", "b c"], "capabilities": MULTI}, {}),
    "suppressed role that is not its own": ({"roles": [OWN_ROLE], "capabilities": MULTI}, {"suppressed_roles": [FOREIGN_ROLE]}),
    "suppressed role of a role-less one": ({}, {"suppressed_roles": [FOREIGN_ROLE]}),
    "an invalid suppressed role": ({"roles": [OWN_ROLE], "capabilities": MULTI}, {"suppressed_roles": ["b c"]}),
    "a failover timeout beyond all": ({"failover_timeout": 1e30}, {}),
    "a framework id with a slash": ({"id": {"value": "a/b"}}, {}),
    "a framework id of dots": ({"id": {"value": ".."}}, {}),
    "a framework id with a control character": ({"id": {"value": "a\nb"}}, {}),
    "a framework id that is too long": ({"id": {"value": "a" * 256}}, {}),
    "an empty user with roots allowed": ({"user": ""}, {}),
    "offer filters of a foreign role": ({"roles": [OWN_ROLE], "capabilities": MULTI, "offer_filters": {FOREIGN_ROLE: {}}}, {}),
    "negative offer filter": ({"roles": [OWN_ROLE], "capabilities": MULTI, "offer_filters": {OWN_ROLE: {"min_allocatable_resources": {
        "quantities": [{"quantities": {"cpus": {"value": -1.0}}}]}}}}, {}),
    "empty offer filter": ({"roles": [OWN_ROLE], "capabilities": MULTI, "offer_filters": {OWN_ROLE: {"min_allocatable_resources": {
        "quantities": [{}]}}}}, {}),
    "constraints of a foreign role": ({"roles": [OWN_ROLE], "capabilities": MULTI}, {"offer_constraints": {"role_constraints": {FOREIGN_ROLE: {
        "groups": [{"attribute_constraints": [{"selector": {"attribute_name": "x"}, "predicate": {"exists": {}}}]}]}}}}),
    "constraints without a group": ({"roles": [OWN_ROLE], "capabilities": MULTI}, {"offer_constraints": {"role_constraints": {OWN_ROLE: {}}}}),
    "an empty constraint group": ({"roles": [OWN_ROLE], "capabilities": MULTI}, {"offer_constraints": {"role_constraints": {OWN_ROLE: {"groups": [{}]}}}}),
    "a constraint without selector": ({"roles": [OWN_ROLE], "capabilities": MULTI}, {"offer_constraints": {"role_constraints": {OWN_ROLE: {
        "groups": [{"attribute_constraints": [{"predicate": {"exists": {}}}]}]}}}}),
    "a constraint with a broken expression": ({"roles": [OWN_ROLE], "capabilities": MULTI}, {"offer_constraints": {"role_constraints": {OWN_ROLE: {
        "groups": [{"attribute_constraints": [{"selector": {"attribute_name": "x"},
                                               "predicate": {"text_matches": {"regex": "("}}}]}]}}}}),
}


@pytest.mark.parametrize("name", WRONG_SUBSCRIPTIONS)
def test_a_wrong_subscription_is_answered_with_upstreams_error(schedulers, golden, name):
    framework, more = WRONG_SUBSCRIPTIONS[name]
    scheduler = schedulers(**framework)
    try:
        scheduler.subscribe(wait=False, **more)
    except AssertionError:
        response = http.post_json(scheduler.master, scheduler.path, {
            "type": "SUBSCRIBE", "subscribe": dict(framework_info=scheduler.framework, **more),
            **({"framework_id": framework["id"]} if "id" in framework else {})})
        golden.check(name, [response.status, response.text])
        return
    try:
        first = scheduler.wait("ERROR", seconds=2 if name not in golden.facts or golden.facts[name] == "accepted" else 10)
    except Timeout:
        scheduler.wait("SUBSCRIBED")
        golden.check(name, "accepted")
        scheduler.close()
        return
    scheduler.wait_end()
    assert len(scheduler.events) == 1, scheduler.events
    golden.check(name, steady(with_recorded_roles(first["error"]["message"])))


# --- stream ids and calls

def test_calls_without_or_with_a_foreign_stream_id_are_refused(schedulers, golden):
    scheduler, other = schedulers().subscribe(), schedulers().subscribe()
    for name, headers in {"missing": {}, "another's": {"Mesos-Stream-Id": other.stream_id}, "garbage": {"Mesos-Stream-Id": "x"},
                          "empty": {"Mesos-Stream-Id": ""}}.items():
        response = scheduler.call("REVIVE", expect=None, headers=headers)
        golden.check(f"stream id {name}", [response.status, steady(response.text, id=scheduler.framework_id, own=scheduler.stream_id)])
    assert scheduler.call("REVIVE").body == b""


def test_a_call_of_a_framework_that_nobody_knows_is_refused(schedulers, golden):
    scheduler = schedulers().subscribe()
    response = http.post_json(scheduler.master, scheduler.path, {"type": "REVIVE", "framework_id": {"value": "nobody"}},
                              {"Mesos-Stream-Id": scheduler.stream_id})
    golden.check("unknown framework", [response.status, response.text])


def test_a_call_of_a_disconnected_framework_is_refused(master, schedulers, golden):
    scheduler = schedulers(failover_timeout=60.0).subscribe()
    scheduler.close()
    eventually(lambda: not shown(master, scheduler)["connected"], what="disconnected")
    response = scheduler.call("REVIVE", expect=None)
    golden.check("not subscribed", [response.status, response.text])
    scheduler.subscribe()


BAD_CALLS = {
    "ACKNOWLEDGE with a short uuid": ("ACKNOWLEDGE", {"acknowledge": {"agent_id": {"value": "a"}, "task_id": {"value": "t"}, "uuid": "YWJj"}}),
    "ACKNOWLEDGE with an empty uuid": ("ACKNOWLEDGE", {"acknowledge": {"agent_id": {"value": "a"}, "task_id": {"value": "t"}, "uuid": ""}}),
    "ACKNOWLEDGE with uuid that is not base64": ("ACKNOWLEDGE", {"acknowledge": {"agent_id": {"value": "a"}, "task_id": {"value": "t"}, "uuid": "%%%"}}),
    "ACKNOWLEDGE of nothing known": ("ACKNOWLEDGE", {"acknowledge": {"agent_id": {"value": "a"}, "task_id": {"value": "t"},
                                                                     "uuid": base64.b64encode(b"u" * 16).decode()}}),
    "KILL without a task": ("KILL", {"kill": {}}),
    "DECLINE of an unknown offer": ("DECLINE", {"decline": {"offer_ids": [{"value": "nothing"}]}}),
    "DECLINE without offers": ("DECLINE", {"decline": {}}),
    "ACCEPT without offers": ("ACCEPT", {"accept": {}}),
    "ACCEPT_INVERSE_OFFERS of an unknown one": ("ACCEPT_INVERSE_OFFERS", {"accept_inverse_offers": {"inverse_offer_ids": [{"value": "x"}]}}),
    "DECLINE_INVERSE_OFFERS of an unknown one": ("DECLINE_INVERSE_OFFERS", {"decline_inverse_offers": {"inverse_offer_ids": [{"value": "x"}]}}),
    "REQUEST": ("REQUEST", {"request": {"requests": []}}),
    "REVIVE of a foreign role": ("REVIVE", {"revive": {"roles": ["foreign"]}}),
    "REVIVE of an invalid role": ("REVIVE", {"revive": {"roles": ["a b"]}}),
    "SUPPRESS of a foreign role": ("SUPPRESS", {"suppress": {"roles": ["foreign"]}}),
    "SHUTDOWN of an unknown executor": ("SHUTDOWN", {"shutdown": {"executor_id": {"value": "e"}, "agent_id": {"value": "a"}}}),
    "MESSAGE to an unknown agent": ("MESSAGE", {"message": {"agent_id": {"value": "a"}, "executor_id": {"value": "e"}, "data": "eA=="}}),
    "RECONCILE_OPERATIONS of nothing": ("RECONCILE_OPERATIONS", {"reconcile_operations": {"operations": []}}),
    "an unknown call": ("NO_SUCH_CALL", {}),
}


@pytest.mark.parametrize("name", BAD_CALLS)
def test_an_odd_call_gets_upstreams_answer(schedulers, golden, name):
    scheduler = schedulers().subscribe()
    type, body = BAD_CALLS[name]
    response = scheduler.call(type, expect=None, **body)
    golden.check(name, [response.status, steady(response.text)])
    assert scheduler.call("REVIVE").status == 202


@pytest.mark.ours_only("this call aborts a 1.11.0 master (failed check in FrameworkMetrics::incrementCall)")
def test_a_call_of_type_unknown_is_not_implemented(schedulers):
    scheduler = schedulers().subscribe()
    assert scheduler.call("UNKNOWN", expect=None).status == 501
    assert scheduler.call("REVIVE").status == 202


# --- the end of a framework

def test_teardown_shuts_the_framework_down_everywhere(master, agents, schedulers, golden):
    agent = agents(task_reply="TASK_RUNNING")
    scheduler = dev(schedulers, failover_timeout=1000.0).subscribe()
    offers = scheduler.offers()
    scheduler.launch(offers, [task("t", offers[0])])
    scheduler.acknowledge(scheduler.update("t"))
    scheduler.call("TEARDOWN")
    assert agent.wait("ShutdownFrameworkMessage").framework_id.value == scheduler.framework_id
    scheduler.wait_end()
    gone = eventually(lambda: next((f for f in http.get_json(master.address, "/frameworks")["completed_frameworks"]
                                    if f["id"] == scheduler.framework_id), None), what="completed")
    golden.check("torn down", {k: gone[k] for k in ("active", "connected", "recovered")} | {
        "unregistered": gone["unregistered_time"] > 0, "tasks": [t["state"] for t in gone["completed_tasks"]], "open": gone["tasks"]})
    response = scheduler.call("REVIVE", expect=None)
    golden.check("call after teardown", [response.status, response.text])


def test_a_removed_framework_cannot_subscribe_again(schedulers, golden):
    scheduler = schedulers().subscribe()
    scheduler.call("TEARDOWN")
    scheduler.wait_end()
    again = schedulers(id=scheduler.framework["id"])
    again.subscribe(wait=False)
    golden.check("removed", again.wait("ERROR")["error"]["message"])
    again.wait_end()


def test_a_second_subscription_of_one_id_takes_over(master, agents, schedulers, golden):
    # upstream: SchedulerTest.SchedulerFailover
    agents(task_reply="TASK_RUNNING")
    first = dev(schedulers, failover_timeout=1000.0).subscribe()
    offers = first.offers()
    first.launch(offers, [task("t", offers[0])])
    first.acknowledge(first.update("t"))
    second = dev(schedulers, failover_timeout=1000.0, id=first.framework["id"]).subscribe()
    golden.check("failed over", first.wait("ERROR")["error"]["message"])
    first.wait_end()
    assert second.framework_id == first.framework_id and second.stream_id != first.stream_id
    response = first.call("REVIVE", expect=None)
    golden.check("call of the old one", [response.status, steady(response.text, id=first.framework_id)])
    since = second.mark()
    second.call("RECONCILE", reconcile={"tasks": []})
    assert second.update("t", since=since)["state"] == "TASK_RUNNING"
    second.offers()
    second.call("TEARDOWN")


def test_a_disconnected_framework_without_failover_timeout_is_removed(master, agents, schedulers):
    agent = agents(task_reply="TASK_RUNNING")
    scheduler = dev(schedulers).subscribe()
    offers = scheduler.offers()
    scheduler.launch(offers, [task("t", offers[0])])
    scheduler.acknowledge(scheduler.update("t"))
    scheduler.close()
    assert agent.wait("ShutdownFrameworkMessage").framework_id.value == scheduler.framework_id
    eventually(lambda: scheduler.framework_id in [f["id"] for f in http.get_json(master.address, "/frameworks")["completed_frameworks"]],
               what="completed")


def test_a_disconnected_framework_keeps_its_tasks_until_its_failover_timeout(master, agents, schedulers):
    agent = agents(task_reply="TASK_RUNNING")
    scheduler = dev(schedulers, failover_timeout=1000.0).subscribe()
    offers = scheduler.offers()
    scheduler.launch(offers, [task("t", offers[0])])
    scheduler.acknowledge(scheduler.update("t"))
    scheduler.close()
    seen = eventually(lambda: (lambda f: f if not f["connected"] else None)(shown(master, scheduler)), what="disconnected")
    assert (seen["active"], seen["offers"], [t["state"] for t in seen["tasks"]]) == (False, [], ["TASK_RUNNING"])
    agent.status(scheduler.framework_id, "t", "TASK_FINISHED")
    since = scheduler.mark()
    scheduler.subscribe(wait=False)
    scheduler.wait("SUBSCRIBED", since=since)
    scheduler.offers(since)
    assert shown(master, scheduler)["connected"]
    scheduler.call("TEARDOWN")


def test_a_framework_is_removed_when_its_failover_timeout_passed(master, schedulers):
    scheduler = schedulers(failover_timeout=1.0).subscribe()
    with takes(at_least=0.9):  # The default timeout is 0.
        scheduler.close()
        eventually(lambda: not shown(master, scheduler)["connected"], what="disconnected")
        eventually(lambda: scheduler.framework_id in [f["id"] for f in http.get_json(master.address, "/frameworks")["completed_frameworks"]],
                   5, what="completed")


def test_an_operator_tears_a_framework_down(master, schedulers):
    # upstream: TeardownTest.Success
    first, second = schedulers(failover_timeout=100.0).subscribe(), schedulers(failover_timeout=100.0).subscribe()
    response = http.request(master.address, "POST", "/teardown", {"Content-Type": "application/x-www-form-urlencoded"},
                            f"frameworkId={first.framework_id}")
    assert (response.status, response.body) == (200, b"")
    first.wait_end()
    response = http.post_json(master.address, "/api/v1", {"type": "TEARDOWN", "teardown": {"framework_id": {"value": second.framework_id}}})
    assert (response.status, response.body) == (200, b"")
    second.wait_end()


# --- UPDATE_FRAMEWORK

def update_framework(scheduler, suppressed=(), **changes):
    info = dict(scheduler.framework, **changes)
    return scheduler.call("UPDATE_FRAMEWORK", expect=None, update_framework=dict(
        framework_info={k: v for k, v in info.items() if v is not None}, **({"suppressed_roles": list(suppressed)} if suppressed else {})))


def test_a_framework_updates_itself_and_its_agents_learn_it(master, agents, schedulers):
    agent = agents(task_reply="TASK_RUNNING")
    scheduler = dev(schedulers).subscribe()
    offers = scheduler.offers()
    scheduler.launch(offers, [task("t", offers[0])])
    scheduler.update("t")
    response = update_framework(scheduler, name="renamed", hostname="h", webui_url="http://w", failover_timeout=7.0,
                                labels={"labels": [{"key": "x"}]}, roles=["dev", "more"])
    assert (response.status, response.body) == (200, b"")
    assert agent.wait("UpdateFrameworkMessage").framework_info.name == "renamed"
    now = shown(master, scheduler)
    assert (now["name"], now["hostname"], now["webui_url"], now["failover_timeout"], now["roles"], now["labels"]) == (
        "renamed", "h", "http://w", 7.0, ["dev", "more"], [{"key": "x"}])


UPDATES = {
    "another user": {"user": "somebody"}, "checkpointing": {"checkpoint": True}, "a principal": {"principal": "somebody"},
    "an invalid role": {"roles": ["a b"]}, "duplicate roles": {"roles": ["a", "a"]}, "single role": {"role": "x", "roles": None},
    "no MULTI_ROLE": {"capabilities": []}, "another id": {"id": {"value": "other"}}, "no id": {"id": None},
    "a timeout beyond all": {"failover_timeout": 1e30}, "nothing new": {}, "a suppressed role of another": {"suppressed": [OTHER_ROLE]},
    "no roles": {"roles": None}, "filters of a foreign role": {"offer_filters": {FOREIGN_ROLE: {}}},
}


@pytest.mark.parametrize("name", UPDATES)
def test_an_update_of_the_framework_gets_upstreams_answer(schedulers, golden, name):
    # upstream: UpdateFrameworkTest.UserChangeFails, UpdateFrameworkTest.CheckpointingChangeFails
    # upstream: UpdateFrameworkTest.PrincipalChangeFails
    scheduler = dev(schedulers).subscribe()
    response = update_framework(scheduler, **UPDATES[name])
    text = with_recorded_roles(response.text).replace(f"from '{identity.USER}'", "from 'root'")
    golden.check(f"update with {name}", [response.status, steady(text, id=scheduler.framework_id)])
