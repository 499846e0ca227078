"""The v1 scheduler API of the master: offers, filters, reconciliation, with simulated agents."""
import json
import time

import pytest

from harness import shapes
from harness.messages import scalar
from harness.v1_scheduler import capabilities
from harness.v1_tasks import MULTI, NO_FILTER, dev, essence, task
from harness.waiting import eventually, never

pytestmark = pytest.mark.basic
# --- offers

@pytest.mark.parametrize("kind", ["multi-role", "single role", "single role without refinement"])
def test_an_offer_has_upstreams_shape(agents, schedulers, golden, kind):
    agents(attributes=[{"name": "rack", "type": "TEXT", "text": {"value": "r1"}}])
    scheduler = {"multi-role": lambda: dev(schedulers), "single role": lambda: schedulers(role="dev", capabilities=capabilities("RESERVATION_REFINEMENT")),
                 "single role without refinement": lambda: schedulers(role="dev")}[kind]().subscribe()
    event = scheduler.wait("OFFERS")
    golden.check(f"OFFERS {kind}", shapes.shape(shapes.parse(json.dumps(event))))
    offer = event["offers"]["offers"][0]
    golden.check(f"offered resources {kind}", sorted(offer["resources"], key=lambda r: r["name"]))
    assert offer["url"]["path"] == "/slave(1)" and offer["hostname"] == "sim"


def test_reservations_and_ports_come_first_in_an_offer(agents, schedulers):
    agents(reserved=[dict(scalar("cpus", 1.0), reservations=[{"type": "STATIC", "role": "dev"}])])
    offer = dev(schedulers).subscribe().offers()[0]
    assert [(r["name"], "reservations" in r) for r in offer["resources"]] == [
        ("ports", False), ("cpus", True), ("cpus", False), ("mem", False), ("disk", False)]


@pytest.mark.ours_only("1.11.0 lists offers in the order of a hash table")
def test_offers_are_listed_in_the_order_in_which_their_agents_registered(agents, schedulers):
    names = [f"host{number}" for number in range(8)]
    for name in names:
        agents(hostname=name)
    assert [offer["hostname"] for offer in dev(schedulers).subscribe().offers()] == names


def test_a_declined_offer_is_not_made_again_before_its_filter_expires(agents, schedulers):
    agents()
    scheduler = dev(schedulers).subscribe()
    offers, since, began = scheduler.offers(), scheduler.mark(), time.monotonic()
    scheduler.decline(offers, refuse_seconds=7.0)  # The default is 5 s.
    scheduler.offers(since, seconds=19)
    assert time.monotonic() - began > 6.9


def test_an_offer_declined_without_refusal_comes_again_at_once(agents, schedulers):
    agents()
    scheduler = dev(schedulers).subscribe()
    scheduler.decline(scheduler.offers(), **NO_FILTER)
    scheduler.offers(2 + 1)


def test_revive_removes_filters(agents, schedulers):
    agents()
    scheduler = dev(schedulers).subscribe()
    scheduler.decline(scheduler.offers(), refuse_seconds=1000.0)
    since = scheduler.mark()
    never(lambda: scheduler.of_type("OFFERS", since), 1.5, "an offer")
    scheduler.call("REVIVE")
    scheduler.offers(since)


def test_a_suppressed_framework_gets_no_offers_until_it_revives(agents, schedulers):
    scheduler = dev(schedulers).subscribe()
    scheduler.call("SUPPRESS")
    agents()
    since = scheduler.mark()
    never(lambda: scheduler.of_type("OFFERS", since), 1.5, "an offer")
    scheduler.call("REVIVE")
    scheduler.offers(since)


def test_a_role_suppressed_at_subscription_gets_no_offers(agents, schedulers):
    agents()
    scheduler = schedulers(roles=["a", "b"], capabilities=MULTI).subscribe(suppressed_roles=["a"])
    offers = scheduler.offers()
    assert {o["allocation_info"]["role"] for o in offers} == {"b"}


def test_an_accept_without_operations_is_a_decline(agents, schedulers):
    agents()
    scheduler = dev(schedulers).subscribe()
    scheduler.accept(scheduler.offers(), [], filters=NO_FILTER)
    scheduler.offers(3)


def test_what_a_launch_leaves_is_offered_again(agents, schedulers):
    agents(cpus=2, mem=1024)
    scheduler = dev(schedulers).subscribe()
    offers = scheduler.offers()
    since = scheduler.mark()
    scheduler.launch(offers, [task("partial", offers[0], cpus=0.5, mem=100)], filters=NO_FILTER)
    rest = scheduler.offers(since)[0]
    assert {r["name"]: r["scalar"]["value"] for r in rest["resources"] if r["type"] == "SCALAR"} == {"cpus": 1.5, "mem": 924.0, "disk": 10000.0}


def test_two_offers_of_one_agent_can_be_accepted_together(agents, schedulers):
    # upstream: MasterTest.LaunchCombinedOfferTest
    agent = agents(cpus=2, mem=1024, task_reply="TASK_RUNNING")
    scheduler = dev(schedulers).subscribe()
    first = scheduler.offers()
    since = scheduler.mark()
    scheduler.launch(first, [task("one", first[0], cpus=1, mem=512)], filters=NO_FILTER)
    second = scheduler.offers(since)
    scheduler.acknowledge(scheduler.update("one"))
    since = scheduler.mark()
    agent.status(scheduler.framework_id, "one", "TASK_FINISHED")
    scheduler.acknowledge(scheduler.update("one", "TASK_FINISHED"))
    third = scheduler.offers(since)
    assert second[0]["agent_id"] == third[0]["agent_id"]
    scheduler.launch([second[0], third[0]], [task("both", second[0], cpus=2, mem=1024)], filters=NO_FILTER)
    scheduler.acknowledge(scheduler.update("both", "TASK_RUNNING"))


def test_offers_of_a_lost_agent_are_rescinded(agents, schedulers):
    agent = agents()
    scheduler = dev(schedulers).subscribe()
    offer = scheduler.offers()[0]
    agent.disconnect()
    assert scheduler.wait("RESCIND")["rescind"]["offer_id"] == offer["id"]


# --- reconciliation

@pytest.mark.parametrize("aware", [True, False])
def test_explicit_reconciliation_answers_each_task(agents, schedulers, golden, aware):
    # upstream: ReconciliationTest.UnknownSlave, ReconciliationTest.UnknownTask
    agent = agents(task_reply="TASK_RUNNING")
    scheduler = schedulers(name="r", role="dev", capabilities=MULTI[1:] if aware else []).subscribe()
    offers = scheduler.offers()
    scheduler.launch(offers, [task("known", offers[0])])
    scheduler.acknowledge(scheduler.update("known"))
    since = scheduler.mark()
    asked = {"known": agent.slave_id, "unknown-here": agent.slave_id, "unknown-agent": "elsewhere", "no-agent": None}
    scheduler.call("RECONCILE", reconcile={"tasks": [dict(task_id={"value": t}, **({"agent_id": {"value": a}} if a else {}))
                                                     for t, a in asked.items()]})
    golden.check(f"reconcile aware {aware}", {t: dict(essence(s := scheduler.update(t, since=since)), keys=sorted(s)) for t in asked})


def test_implicit_reconciliation_tells_every_task_of_the_framework_alone(agents, schedulers, golden):
    # upstream: ReconciliationTest.ImplicitNonTerminalTask, ReconciliationTest.ImplicitTerminalTask
    agent = agents(task_reply="TASK_RUNNING")
    scheduler = dev(schedulers).subscribe()
    offers = scheduler.offers()
    scheduler.launch(offers, [task("runs", offers[0]), task("ended", offers[0]), task("gone", offers[0])])
    for name in ("runs", "ended", "gone"):
        scheduler.acknowledge(scheduler.update(name))
    agent.status(scheduler.framework_id, "ended", "TASK_FAILED")
    agent.status(scheduler.framework_id, "gone", "TASK_FINISHED")
    scheduler.update("ended", "TASK_FAILED")
    scheduler.acknowledge(scheduler.update("gone", "TASK_FINISHED"))
    eventually(lambda: any(a.task_id.value == "gone" and len(agent.received("StatusUpdateAcknowledgementMessage")) >= 4
                           for a in agent.received("StatusUpdateAcknowledgementMessage")), what="acknowledged")
    since = scheduler.mark()
    scheduler.call("RECONCILE", reconcile={"tasks": []})
    answers = {n: essence(scheduler.update(n, since=since)) for n in ("runs", "ended")}
    golden.check("implicit", answers)
    scheduler.call("RECONCILE", reconcile={"tasks": [{"task_id": {"value": "marker"}}]})
    scheduler.update("marker", since=since)
    assert not [e for e in scheduler.of_type("UPDATE", since) if e["update"]["status"]["task_id"]["value"] == "gone"]


def test_operations_that_nobody_knows_are_reconciled(agents, schedulers, golden):
    # upstream: OperationReconciliationTest.UnknownOperationKnownAgent
    agent = agents()
    scheduler = dev(schedulers).subscribe()
    asked = {"here": agent.slave_id, "elsewhere": "elsewhere", "nowhere": None}
    scheduler.call("RECONCILE_OPERATIONS", reconcile_operations={"operations": [
        dict(operation_id={"value": o}, **({"agent_id": {"value": a}} if a else {})) for o, a in asked.items()]})
    statuses = {}
    while len(statuses) < len(asked):
        event = scheduler.wait("UPDATE_OPERATION_STATUS", lambda e: e["update_operation_status"]["status"]["operation_id"]["value"] not in statuses)
        status = event["update_operation_status"]["status"]
        statuses[status["operation_id"]["value"]] = dict(status, agent_id="agent_id" in status)
    golden.check("operations", statuses)


def test_updates_made_by_the_master_carry_no_uuid(agents, schedulers):
    agents()
    scheduler = dev(schedulers).subscribe()
    scheduler.kill("nothing", "elsewhere")
    assert "uuid" not in scheduler.update("nothing")
