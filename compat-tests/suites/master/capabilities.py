"""Capabilities of agents and frameworks: what the master offers, refuses and rewrites for those that lack one."""
import json

import pytest
from google.protobuf.json_format import MessageToDict

from harness import messages
from harness.golden import steady
from harness.sim_agent import CAPABILITIES
from harness.v1_scheduler import capabilities
from harness.v1_tasks import MULTI, NO_FILTER, dev, essence, task
from harness.waiting import never

HERE = {"fault_domain": {"region": {"name": "here"}, "zone": {"name": "z1"}}}
ELSEWHERE = {"fault_domain": {"region": {"name": "elsewhere"}, "zone": {"name": "z1"}}}


def without(*names):
    return [c for c in CAPABILITIES if c not in names]


def offered_to(scheduler, agents, seconds=2.5):
    """The host names that the scheduler is offered: first those of `agents`, then no others."""
    seen = set()
    while seen != set(agents):
        seen |= {o["hostname"] for e in [scheduler.wait("OFFERS")] for o in e["offers"]["offers"]}
        scheduler.events.clear()
    never(lambda: scheduler.of_type("OFFERS"), seconds, "another offer")
    return seen


@pytest.mark.parametrize("lacking, framework", [
    ("MULTI_ROLE", dict(roles=["dev"], capabilities=MULTI)),
    ("HIERARCHICAL_ROLE", dict(role="dev/team", capabilities=[])),
])
def test_an_agent_is_not_offered_to_those_it_does_not_understand(agents, schedulers, lacking, framework):
    agents(hostname="new")
    agents(hostname="old", capabilities=without(lacking, *(["HIERARCHICAL_ROLE"] if lacking == "MULTI_ROLE" else [])))
    offered_to(schedulers(**framework).subscribe(), ["new"])


def test_a_task_with_limits_is_refused_for_an_agent_that_does_not_know_them(agents, schedulers, golden):
    agents(capabilities=without("TASK_RESOURCE_LIMITS"))
    scheduler = dev(schedulers).subscribe()
    offers = scheduler.offers()
    scheduler.launch(offers, [task("t", offers[0], limits={"cpus": {"value": 2.0}})])
    golden.check("limits", essence(scheduler.update("t")))


@pytest.mark.parametrize("lacking", ["nothing", "RESERVATION_REFINEMENT"])
def test_a_task_reaches_an_agent_with_reservations_in_the_form_that_it_reads(agents, schedulers, golden, lacking):
    reserved = [messages.scalar("cpus", 2.0, role="dev"), messages.scalar("mem", 512.0, role="dev")]
    agent = agents(capabilities=without(lacking), reserved=reserved)
    scheduler = dev(schedulers).subscribe()
    offers = scheduler.offers()
    golden.check("offered", sorted((r for r in offers[0]["resources"] if r.get("reservations")), key=lambda r: r["name"]))
    wanted = [dict(r, scalar={"value": 1.0}) for r in offers[0]["resources"] if r["name"] in ("cpus", "mem") and r.get("reservations")]
    scheduler.launch(offers, [task("t", offers[0], resources=wanted)])
    run = agent.wait("RunTaskMessage")
    golden.check(f"run without {lacking}", sorted((MessageToDict(r, preserving_proto_field_name=True) for r in run.task.resources), key=lambda r: r["name"]))


def test_agents_of_another_region_are_offered_to_those_who_know_regions(own_master, agents, schedulers):
    # upstream: MasterTest.AgentDomainDifferentRegion
    master = own_master(domain=json.dumps(HERE))
    agents(of=master, hostname="near", domain=HERE)
    agents(of=master, hostname="far", domain=ELSEWHERE)
    plain = dev(schedulers, of=master).subscribe()
    offered_to(plain, ["near"])
    plain.call("TEARDOWN")
    aware = dev(schedulers, of=master, capabilities=[*MULTI, *capabilities("REGION_AWARE")]).subscribe()
    offered_to(aware, ["near", "far"], seconds=0)


def test_a_shared_volume_is_offered_while_it_is_in_use(agents, schedulers, golden):
    agent = agents(task_reply="TASK_RUNNING")
    scheduler = schedulers(name="shares", roles=["dev"], capabilities=MULTI + capabilities("SHARED_RESOURCES")).subscribe()
    own = {"reservations": [{"type": "DYNAMIC", "role": "dev"}], "allocation_info": {"role": "dev"}}
    disk = messages.scalar("disk", 64.0, **own)
    volume = dict(disk, shared={}, disk={"persistence": {"id": "s"}, "volume": {"mode": "RW", "container_path": "data"}})

    def next_offer(since):
        return scheduler.wait("OFFERS", lambda e: any("shared" in r for o in e["offers"]["offers"] for r in o["resources"]), since)["offers"]["offers"][0]

    def accept(offer, *operations):
        since = scheduler.mark()
        scheduler.accept([offer], list(operations), filters=NO_FILTER)
        return next_offer(since)

    def launch(name, offer):
        return {"type": "LAUNCH", "launch": {"task_infos": [task(name, offer, resources=messages.resources(0.5, 64, role="dev") + [volume])]}}
    offer = accept(scheduler.offers()[0], {"type": "RESERVE", "reserve": {"resources": [disk]}}, {"type": "CREATE", "create": {"volumes": [volume]}})
    offer = accept(accept(offer, launch("one", offer)), launch("two", offer))
    golden.check("a shared volume", sorted((r for r in offer["resources"] if r["name"] == "disk"), key=lambda r: "shared" in r))
    since = scheduler.mark()
    destroy = {"type": "DESTROY", "id": {"value": "d"}, "destroy": {"volumes": [volume]}}
    offer = accept(offer, destroy)
    status = scheduler.wait("UPDATE_OPERATION_STATUS", since=since)["update_operation_status"]["status"]
    golden.check("a shared volume in use", steady(status["message"], AGENT=agent.slave_id, PORT=str(agent.peer.port)))
    other = schedulers(name="does not share", roles=["dev"], capabilities=MULTI).subscribe()
    scheduler.decline([offer], refuse_seconds=1000.0)
    assert not any("shared" in r for r in other.offers()[0]["resources"])
    for name in ("one", "two"):
        scheduler.acknowledge(scheduler.update(name, "TASK_RUNNING"))
        agent.status(scheduler.framework_id, name, "TASK_FINISHED")
        scheduler.acknowledge(scheduler.update(name, "TASK_FINISHED"))
