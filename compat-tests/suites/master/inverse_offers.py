"""Maintenance as frameworks see it: inverse offers, their answers and their end; with simulated agents."""
import itertools
import json
import time

import pytest

from harness import http
from harness.golden import steady
from harness.pid_scheduler import PidScheduler
from harness.v1_scheduler import capabilities
from harness.v1_tasks import MULTI, NO_FILTER, dev, task
from harness.waiting import eventually

START = 1900000000000000000
hosts = (f"leaves{n}" for n in itertools.count())


def call(master, type, **fields):
    response = http.post_json(master.address, "/api/v1", dict(type=type, **fields))
    assert response.status == 200, response
    return response


def schedule(master, *agents, start=START):
    """Replaces the schedule by one window with the machines of these agents."""
    machines = [{"hostname": a.info["hostname"], "ip": "127.0.0.1"} for a in agents]
    window = {"machine_ids": machines, "unavailability": {"start": {"nanoseconds": start}, "duration": {"nanoseconds": 3600000000000}}}
    call(master, "UPDATE_MAINTENANCE_SCHEDULE", update_maintenance_schedule={"schedule": {"windows": [window] if agents else []}})


@pytest.fixture(autouse=True)
def nothing_is_scheduled_afterwards(master):
    yield
    schedule(master)


def statuses(master):
    """What frameworks answered, by host, as the old endpoint says."""
    status = http.get_json(master.address, "/maintenance/status")
    return {m["id"]["hostname"]: [(s["status"], s["framework_id"]["value"]) for s in m.get("statuses", [])]
            for m in status.get("draining_machines", [])}


def leaving(master, agents, schedulers, **framework):
    """An agent that is offered to a framework, and then scheduled: (agent, scheduler, the inverse offer, position after it)."""
    agent = agents(hostname=next(hosts))
    scheduler = dev(schedulers, **framework).subscribe()
    offer = scheduler.offers()[0]
    assert "unavailability" not in offer
    schedule(master, agent)
    event = scheduler.wait("INVERSE_OFFERS")
    assert scheduler.wait("RESCIND")["rescind"]["offer_id"] == offer["id"]
    return agent, scheduler, event["inverse_offers"]["inverse_offers"][0], scheduler.events.index(event) + 1


def answer(scheduler, type, *offers, **filters):
    field = {"filters": filters} if filters else {}
    scheduler.call(f"{type}_INVERSE_OFFERS", **{f"{type.lower()}_inverse_offers": dict(inverse_offer_ids=[o["id"] for o in offers], **field)})


def test_a_framework_is_asked_to_leave_an_agent(master, agents, schedulers, golden):
    # upstream: MasterMaintenanceTest.PendingUnavailabilityTest
    agent, scheduler, inverse, _ = leaving(master, agents, schedulers)
    names = {"AGENT": agent.slave_id, "FRAMEWORK": scheduler.framework_id, "ID": inverse["id"]["value"], "HOST": agent.info["hostname"]}
    inverse["url"]["address"]["port"] = "port"
    golden.check("an inverse offer", json.loads(steady(json.dumps(inverse), **names)))
    assert scheduler.wait("OFFERS", since=3)["offers"]["offers"][0]["unavailability"] == inverse["unavailability"]
    frameworks = json.loads(call(master, "GET_FRAMEWORKS").body)["get_frameworks"]["frameworks"]
    shown = next(f for f in frameworks if f["framework_info"].get("id", {}).get("value") == scheduler.framework_id)
    assert [o["id"] for o in shown["inverse_offers"]] == [inverse["id"]]


@pytest.mark.parametrize("type", ["ACCEPT", "DECLINE"])
def test_an_answer_is_shown_and_the_question_comes_again_after_the_filter(master, agents, schedulers, golden, type):
    # upstream: MasterMaintenanceTest.InverseOffersFilters
    agent, scheduler, inverse, since = leaving(master, agents, schedulers)
    assert statuses(master) == {agent.info["hostname"]: []}
    answered = time.monotonic()
    answer(scheduler, type, inverse, refuse_seconds=7.0)  # The default is 5 s.
    eventually(lambda: statuses(master) == {agent.info["hostname"]: [(type, scheduler.framework_id)]}, 5, "the answer is shown")
    shown = json.loads(call(master, "GET_MAINTENANCE_STATUS").body)["get_maintenance_status"]["status"]["draining_machines"][0]["statuses"][0]
    golden.check(f"status {type}", dict(shown, framework_id=None, timestamp=sorted(shown["timestamp"])))
    again = scheduler.wait("INVERSE_OFFERS", since=since, seconds=19)["inverse_offers"]["inverse_offers"][0]
    assert time.monotonic() - answered > 6.5, "it came before the filter expired"
    assert again["id"] != inverse["id"] and not scheduler.of_type("RESCIND_INVERSE_OFFER", since)
    assert statuses(master)[agent.info["hostname"]] == [(type, scheduler.framework_id)], "the answer stands until the next"


def test_a_new_schedule_asks_anew(master, agents, schedulers):
    agent, scheduler, inverse, since = leaving(master, agents, schedulers)
    schedule(master, agent, start=START + 1)
    assert scheduler.wait("RESCIND_INVERSE_OFFER", since=since)["rescind_inverse_offer"]["inverse_offer_id"] == inverse["id"]
    second = scheduler.wait("INVERSE_OFFERS", since=since)["inverse_offers"]["inverse_offers"][0]
    assert second["unavailability"]["start"]["nanoseconds"] == START + 1
    answer(scheduler, "DECLINE", second, refuse_seconds=1000.0)
    eventually(lambda: statuses(master) == {agent.info["hostname"]: [("DECLINE", scheduler.framework_id)]}, 5, "the answer is shown")
    since = scheduler.mark()
    schedule(master, agent, start=START + 1)
    third = scheduler.wait("INVERSE_OFFERS", since=since)["inverse_offers"]["inverse_offers"][0]
    assert statuses(master) == {agent.info["hostname"]: []}, "the same schedule once more: the filter and the answer are forgotten"
    since = scheduler.mark()
    schedule(master)
    assert scheduler.wait("RESCIND_INVERSE_OFFER", since=since)["rescind_inverse_offer"]["inverse_offer_id"] == third["id"]


def test_which_offers_a_new_schedule_rescinds(target, master, agents, schedulers):
    old, new, unrelated = (agents(hostname=next(hosts)) for _ in range(3))
    schedule(master, old)
    scheduler = dev(schedulers).subscribe()

    def offered():
        return {o["id"]["value"]: o["agent_id"]["value"] for e in scheduler.of_type("OFFERS") for o in e["offers"]["offers"]}
    eventually(lambda: len(offered()) == 3, what="all agents are offered")
    schedule(master, new)
    # The reply follows every RESCIND in the event stream.
    scheduler.call("RECONCILE", reconcile={"tasks": [{"task_id": {"value": "unknown"}}]})
    scheduler.update("unknown")
    rescinded = {offered()[e["rescind"]["offer_id"]["value"]] for e in scheduler.of_type("RESCIND")}
    assert rescinded == {agent.slave_id for agent in ([old, new, unrelated] if target == "upstream" else [old, new])}


def test_only_frameworks_with_something_there_are_asked(master, agents, schedulers):
    agent, scheduler, inverse, since = leaving(master, agents, schedulers)
    other = schedulers(name="other", roles=["dev"], capabilities=MULTI).subscribe()
    answer(scheduler, "ACCEPT", inverse, refuse_seconds=0.0)
    scheduler.wait("INVERSE_OFFERS", since=since)
    assert not other.of_type("INVERSE_OFFERS")


def test_inverse_offers_are_rescinded_with_their_agent(master, agents, schedulers):
    agent, scheduler, inverse, since = leaving(master, agents, schedulers)
    agent.disconnect()
    assert scheduler.wait("RESCIND_INVERSE_OFFER", since=since)["rescind_inverse_offer"]["inverse_offer_id"] == inverse["id"]
    since = scheduler.mark()
    agent.reregister()
    assert scheduler.wait("INVERSE_OFFERS", since=since)["inverse_offers"]["inverse_offers"][0]["id"] != inverse["id"]


def test_an_answer_to_nothing_does_no_harm(master, agents, schedulers):
    # upstream: MasterMaintenanceTest.AcceptInvalidInverseOffer
    agent, scheduler, inverse, since = leaving(master, agents, schedulers)
    answer(scheduler, "ACCEPT")
    answer(scheduler, "DECLINE", {"id": {"value": "nothing"}})
    answer(scheduler, "ACCEPT", inverse, {"id": {"value": "nothing"}}, inverse, refuse_seconds=1000.0)
    eventually(lambda: statuses(master) == {agent.info["hostname"]: [("ACCEPT", scheduler.framework_id)]}, 5, "the valid one counts")


def test_a_driver_is_sent_messages(master, agents):
    agent = agents(hostname=next(hosts))
    scheduler = PidScheduler(master.address).subscribe()
    try:
        scheduler.offers()
        schedule(master, agent)
        message = scheduler.wait("InverseOffersMessage")
        assert list(message.pids) == [agent.pid]
        scheduler.call("DECLINE_INVERSE_OFFERS", decline_inverse_offers={"inverse_offer_ids": [{"value": message.inverse_offers[0].id.value}]})
        eventually(lambda: statuses(master) == {agent.info["hostname"]: [("DECLINE", scheduler.framework_id)]}, 5, "the answer is shown")
        schedule(master, agent)
        second = scheduler.wait("InverseOffersMessage", lambda m: m.inverse_offers[0].id != message.inverse_offers[0].id)
        schedule(master)
        assert scheduler.wait("RescindInverseOfferMessage").inverse_offer_id == second.inverse_offers[0].id
    finally:
        scheduler.call("TEARDOWN")
        scheduler.close()


def test_an_inverse_offer_ends_with_the_offer_timeout(own_master, agents, schedulers):
    master = own_master(offer_timeout="2secs")
    agent = agents(of=master, hostname=next(hosts))
    scheduler = schedulers(of=master, roles=["dev"], capabilities=MULTI).subscribe()
    scheduler.offers()
    schedule(master, agent)
    first = scheduler.wait("INVERSE_OFFERS")
    rescinded = scheduler.wait("RESCIND_INVERSE_OFFER")
    assert rescinded["rescind_inverse_offer"]["inverse_offer_id"] == first["inverse_offers"]["inverse_offers"][0]["id"]
    scheduler.wait("INVERSE_OFFERS", since=scheduler.events.index(rescinded))
