"""Schedulers that speak libprocess messages: subscription, failover by force or without, calls of strangers, legacy messages."""
import uuid

import pytest

from harness import http, messages
from harness.golden import steady
from harness.pid_scheduler import PidScheduler
from harness.waiting import eventually, never

pytestmark = [pytest.mark.basic, pytest.mark.guest(credentials=False)]
QUICK = 1.0


@pytest.fixture
def pids(master):
    """Wire-level schedulers, torn down when the test ends."""
    started = []

    def make(**options):
        started.append(PidScheduler(master.address, **options))
        return started[-1]
    yield make
    for scheduler in started:
        if scheduler.framework_id:
            try:
                scheduler.call("TEARDOWN")
            except OSError:
                pass
        scheduler.close()


def shown(master, scheduler):
    frameworks = http.get_json(master.address, "/frameworks")
    return next((f for f in frameworks["frameworks"] if f["id"] == scheduler.framework_id), None)


def names(scheduler, since=0):
    return [m.name.rpartition(".")[2] for m in scheduler.peer.inbox[since:] if m.to == scheduler.id]


def task(name, offer):
    return {"name": name, "task_id": {"value": name}, "slave_id": {"value": offer.slave_id.value}, "command": {"value": "true"},
            "resources": messages.resources(0.1, 32)}


def launch(scheduler, offer, *tasks):
    scheduler.call("ACCEPT", accept={"offer_ids": [{"value": offer.id.value}], "operations": [{"type": "LAUNCH", "launch": {"task_infos": list(tasks)}}]})


def test_a_subscription_is_answered_with_the_registered_message(master, pids, golden):
    scheduler = pids().subscribe()
    message = scheduler.wait("FrameworkRegisteredMessage")
    golden.check("FrameworkRegisteredMessage", sorted(f.name for f, _ in message.ListFields()))
    golden.check("MasterInfo", sorted(f.name for f, _ in message.master_info.ListFields() if f.name != "domain"))
    assert shown(master, scheduler)["pid"] == scheduler.upid


def test_a_repeated_first_subscription_gets_the_same_id(pids):
    scheduler = pids().subscribe()
    first = scheduler.framework_id
    del scheduler.framework["id"]
    assert scheduler.subscribe().framework_id == first


def test_a_subscription_again_from_the_same_pid_is_a_reconnection(agents, pids, golden):
    # upstream: FaultToleranceTest.FrameworkReregister
    agents()
    scheduler = pids(failover_timeout=100.0).subscribe()
    offer = scheduler.offers()[0]
    since = scheduler.peer.mark()
    scheduler.subscribe(wait=False)
    message = scheduler.wait("FrameworkReregisteredMessage", since=since)
    assert message.framework_id.value == scheduler.framework_id
    rescinded = scheduler.wait("RescindResourceOfferMessage", since=since)
    assert rescinded.offer_id.value == offer.id.value


def test_another_pid_without_force_is_refused_and_the_old_one_stays(master, pids, golden):
    first = pids(failover_timeout=100.0).subscribe()
    second = pids(id="second", failover_timeout=100.0)
    second.framework["id"] = {"value": first.framework_id}
    second.subscribe(wait=False)
    golden.check("without force", second.error())
    assert shown(master, first)["pid"] == first.upid and not first.received("FrameworkErrorMessage")


def test_another_pid_with_force_takes_over(master, agents, pids, golden):
    # upstream: FaultToleranceTest.SchedulerFailover
    agent = agents(task_reply="TASK_RUNNING")
    first = pids(failover_timeout=100.0).subscribe()
    offer = first.offers()[0]
    launch(first, offer, task("t", offer))
    first.wait("StatusUpdateMessage")
    second = pids(id="second", failover_timeout=100.0)
    second.framework["id"] = {"value": first.framework_id}
    since = agent.peer.mark()
    second.subscribe(force=True)
    golden.check("with force", first.error())
    assert shown(master, second)["pid"] == second.upid
    assert agent.wait("UpdateFrameworkMessage", since=since).pid == second.upid
    first.framework_id = None


def test_a_framework_may_change_from_http_to_pid_and_back(master, pids, schedulers):
    # upstream: SchedulerHttpApiTest.UpdatePidToHttpScheduler, SchedulerHttpApiTest.UpdateHttpToPidScheduler
    http_scheduler = schedulers(failover_timeout=100.0).subscribe()
    pid_scheduler = pids(failover_timeout=100.0)
    pid_scheduler.framework["id"] = {"value": http_scheduler.framework_id}
    pid_scheduler.subscribe(force=True)
    assert http_scheduler.wait("ERROR")["error"]["message"] == "Framework failed over"
    http_scheduler.wait_end()
    response = http_scheduler.call("REVIVE", expect=None)
    assert (response.status, response.text) == (403, "Framework is not connected via HTTP")
    since = http_scheduler.mark()
    http_scheduler.subscribe(wait=False)
    http_scheduler.wait("SUBSCRIBED", since=since)
    assert pid_scheduler.error() == "Framework failed over"
    assert "pid" not in shown(master, http_scheduler)
    pid_scheduler.framework_id = None


def test_a_scheduler_that_lost_its_connection_is_told_that_it_is_disconnected(master, pids, golden):
    scheduler = pids(failover_timeout=100.0).subscribe()
    scheduler.peer.drop_connections()
    golden.check("disconnected", scheduler.error())
    assert not shown(master, scheduler)["connected"]
    since = scheduler.peer.mark()
    scheduler.call("REVIVE")
    message = scheduler.wait("FrameworkErrorMessage", since=since)
    golden.check("call when disconnected", message.message)


def test_calls_of_a_stranger_under_a_frameworks_id_are_dropped(master, agents, pids):
    agents()
    scheduler = pids(failover_timeout=100.0).subscribe()
    scheduler.offers()
    stranger = pids(id="stranger")
    stranger.framework_id = scheduler.framework_id
    for call in ("TEARDOWN", "SUPPRESS", "KILL"):
        stranger.call(call, **({"kill": {"task_id": {"value": "t"}}} if call == "KILL" else {}))
    never(lambda: shown(master, scheduler) is None or names(stranger), QUICK, "an effect")
    stranger.framework_id = None


def test_calls_without_their_body_or_type_are_survived(master, pids):
    scheduler = pids().subscribe()
    for call in ("ACCEPT", "DECLINE", "KILL", "SHUTDOWN", "ACKNOWLEDGE", "RECONCILE", "MESSAGE", "REQUEST", "REVIVE", "SUPPRESS",
                 "ACCEPT_INVERSE_OFFERS", "DECLINE_INVERSE_OFFERS", "ACKNOWLEDGE_OPERATION_STATUS", "RECONCILE_OPERATIONS", "UPDATE_FRAMEWORK"):
        scheduler.call(call)
    assert http.get(master.address, "/health").status == 200 and shown(master, scheduler)["connected"]


def test_an_operation_with_an_id_is_refused_over_messages(agents, pids, golden):
    agents()
    scheduler = pids().subscribe()
    offer = scheduler.offers()[0]
    scheduler.call("ACCEPT", accept={"offer_ids": [{"value": offer.id.value}], "operations": [
        {"type": "RESERVE", "id": {"value": "op"}, "reserve": {"resources": []}}]})
    golden.check("operation with an id", steady(scheduler.error()))


def test_updates_carry_the_agents_pid_and_those_of_the_master_none(agents, pids, golden):
    agent = agents(task_reply="TASK_RUNNING")
    scheduler = pids().subscribe()
    offer = scheduler.offers()[0]
    launch(scheduler, offer, task("t", offer))
    update = scheduler.wait("StatusUpdateMessage")
    assert update.pid == agent.pid and len(update.update.uuid) == 16
    golden.check("StatusUpdateMessage.update", sorted(f.name for f, _ in update.update.ListFields()))
    since = scheduler.peer.mark()
    scheduler.call("RECONCILE", reconcile={"tasks": []})
    made = scheduler.wait("StatusUpdateMessage", since=since)
    golden.check("made by the master", {"pid": made.pid, "fields": sorted(f.name for f, _ in made.update.ListFields()),
                                        "status": sorted(f.name for f, _ in made.update.status.ListFields()), "uuid": made.update.uuid.decode("latin-1")})


def test_offers_carry_the_pids_of_their_agents(agents, pids):
    agent = agents()
    scheduler = pids().subscribe()
    assert list(scheduler.wait("ResourceOffersMessage").pids) == [agent.pid]


# --- the messages of old drivers

def test_old_messages_register_launch_kill_and_end_a_framework(master, agents, pids, golden):
    agent = agents(task_reply="TASK_RUNNING")
    scheduler = pids()
    scheduler.send("RegisterFrameworkMessage", framework=dict(scheduler.framework, name="old"))
    scheduler.framework_id = scheduler.wait("FrameworkRegisteredMessage").framework_id.value
    own = {"framework_id": {"value": scheduler.framework_id}}
    offer = scheduler.offers()[0]
    scheduler.send("LaunchTasksMessage", offer_ids=[{"value": offer.id.value}], tasks=[task("t", offer)], filters={"refuse_seconds": 0.0}, **own)
    update = scheduler.wait("StatusUpdateMessage")
    scheduler.send("StatusUpdateAcknowledgementMessage", slave_id={"value": agent.slave_id}, task_id={"value": "t"}, uuid=update.update.uuid, **own)
    assert agent.wait("StatusUpdateAcknowledgementMessage").uuid == update.update.uuid
    scheduler.send("KillTaskMessage", task_id={"value": "t"}, **own)
    assert agent.wait("KillTaskMessage").task_id.value == "t"
    since = scheduler.peer.mark()
    scheduler.send("ReconcileTasksMessage", statuses=[], **own)
    scheduler.wait("StatusUpdateMessage", since=since)
    scheduler.send("ReviveOffersMessage", **own)
    scheduler.send("UnregisterFrameworkMessage", **own)
    eventually(lambda: shown(master, scheduler) is None, what="unregistered")
    scheduler.framework_id = None


def test_old_requests_are_answered_or_taken_without_harm(agents, pids, golden):
    agents()
    scheduler = pids().subscribe()
    scheduler.send("SubmitSchedulerRequest", name="anything")
    golden.check("SubmitSchedulerResponse", scheduler.wait("SubmitSchedulerResponse").okay)
    own = {"framework_id": {"value": scheduler.framework_id}}
    scheduler.send("ResourceRequestMessage", requests=[{"resources": messages.resources(1, 64)}], **own)
    offer = scheduler.offers()[0]
    scheduler.send("DeactivateFrameworkMessage", **own)
    assert scheduler.wait("RescindResourceOfferMessage").offer_id == offer.id


def test_an_old_reregistration_brings_its_id(master, pids):
    scheduler = pids()
    given = f"old-{uuid.uuid4()}"
    scheduler.send("ReregisterFrameworkMessage", framework=dict(scheduler.framework, id={"value": given}), failover=False)
    assert scheduler.wait("FrameworkRegisteredMessage").framework_id.value == given
    scheduler.framework_id = given
    assert shown(master, scheduler)["active"]
