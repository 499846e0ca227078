"""What agents offer beyond their own resources, as the master deals with it: disks of resource providers, and revocable resources
that are lent a second time. With simulated agents."""
import json
import time
import uuid

import pytest

from harness import http, messages
from harness.golden import steady
from harness.messages import internal
from harness.v1_scheduler import capabilities, uuid_text
from harness.v1_tasks import MULTI, NO_FILTER, dev, sorted_resources
from harness.waiting import eventually, never

PROVIDER = "provider-1"
VERSION = b"v" * 16
TYPE = {"type": "org.apache.mesos.rp.test", "name": "disks"}


def disk(size, type="RAW", role=None, **source):
    more = {"allocation_info": {"role": role}} if role else {}
    return dict(name="disk", type="SCALAR", scalar={"value": size}, provider_id={"value": PROVIDER},
                disk={"source": dict(type=type, **source)}, **more)


def report(agent, *disks, operations=(), version=VERSION):
    """The agent tells about one resource provider; without disks that there is none."""
    provider = {"info": dict(TYPE, id={"value": PROVIDER}), "total_resources": list(disks), "operations": {"operations": list(operations)},
                "resource_version_uuid": {"value": version}}
    agent.send("UpdateSlaveMessage", internal(
        "UpdateSlaveMessage", slave_id={"value": agent.slave_id}, resource_version_uuid={"value": agent.resource_version},
        update_oversubscribed_resources=False, resource_providers={"providers": [provider] if disks else []}))


def shown(master, agent):
    """The agent as the v1 API shows it."""
    agents = json.loads(http.post_json(master.address, "/api/v1", {"type": "GET_AGENTS"}).body)["get_agents"]["agents"]
    return next(a for a in agents if a["agent_info"]["id"]["value"] == agent.slave_id)


def disks(resources):
    return sorted((r for r in resources if "provider_id" in r), key=lambda r: json.dumps(r, sort_keys=True))


def offered(scheduler, since, matches=lambda disks: True):
    """The next offer with such disks of a provider. Others go back: disks are not offered without cpus or mem."""
    deadline = time.monotonic() + 60
    while True:
        assert time.monotonic() < deadline, "no such disks are offered"
        event = scheduler.wait("OFFERS", since=since)
        since = scheduler.events.index(event) + 1
        for offer in event["offers"]["offers"]:
            if disks(offer["resources"]) and matches(disks(offer["resources"])):
                return offer
            scheduler.decline([offer], **NO_FILTER)


def providing(master, agents, schedulers, *of):
    """An agent with these disks, offered to a framework."""
    agent = agents()
    report(agent, *of)
    eventually(lambda: disks(shown(master, agent)["total_resources"]), 5, "the disks are known")
    scheduler = dev(schedulers).subscribe()
    return agent, scheduler, offered(scheduler, 0)


def finish(agent, scheduler, applied, state, converted=(), **more):
    """The agent says how an operation ended."""
    status = dict(state=state, slave_id={"value": agent.slave_id}, resource_provider_id={"value": PROVIDER}, uuid={"value": uuid.uuid4().bytes},
                  converted_resources=list(converted), **more)
    agent.send("UpdateOperationStatusMessage", internal(
        "UpdateOperationStatusMessage", framework_id={"value": scheduler.framework_id}, slave_id={"value": agent.slave_id}, status=status,
        latest_status=status, operation_uuid={"value": applied.operation_uuid.value}))


def create_disk(source, **more):
    return {"type": "CREATE_DISK", "id": {"value": "c"}, "create_disk": dict(dict(source=source, target_type="MOUNT", target_profile="fast"), **more)}


def operations(master):
    seen = http.get_json(master.address, "/metrics/snapshot")
    return {k.rpartition("/")[2]: v for k, v in seen.items() if k.startswith("master/operations/create_disk/") and v}


def test_disks_of_a_provider_are_shown_offered_and_gone_with_it(master, agents, schedulers, golden):
    # upstream: MasterTest.UpdateSlaveMessageWithPendingOffers
    agent, scheduler, offer = providing(master, agents, schedulers, disk(100.0))
    golden.check("offered", disks(offer["resources"]))
    golden.check("shown", [shown(master, agent)["resource_providers"], disks(shown(master, agent)["total_resources"])])
    since = scheduler.mark()
    report(agent, disk(200.0))
    scheduler.wait("RESCIND", lambda e: e["rescind"]["offer_id"] == offer["id"], since)
    second = offered(scheduler, since, lambda d: d[0]["scalar"]["value"] == 200)
    report(agent)
    scheduler.wait("RESCIND", lambda e: e["rescind"]["offer_id"] == second["id"], since)
    eventually(lambda: "resource_providers" not in shown(master, agent) and not disks(shown(master, agent)["total_resources"]), 5, "gone")


def test_a_disk_is_made_of_raw_storage(master, agents, schedulers, golden):
    agent, scheduler, offer = providing(master, agents, schedulers, disk(100.0))
    raw, made = disks(offer["resources"])[0], disk(100.0, "MOUNT", "dev", id="volume", profile="fast", mount={"root": "m"})
    before, since = operations(master).get("finished", 0), scheduler.mark()
    scheduler.accept([offer], [create_disk(raw)], filters=NO_FILTER)
    applied = agent.wait("ApplyOperationMessage")
    version = applied.resource_version_uuid
    assert (version.uuid.value, version.resource_provider_id.value, applied.operation_info.create_disk.target_profile) == (VERSION, PROVIDER, "fast")
    assert operations(master)["pending"] == 1
    golden.check("while a disk is made", disks(shown(master, agent)["allocated_resources"]))
    framework = next(f for f in http.get_json(master.address, "/frameworks")["frameworks"] if f["id"] == scheduler.framework_id)
    assert framework["used_resources"]["disk"] == 100
    finish(agent, scheduler, applied, "OPERATION_FINISHED", [made])
    status = scheduler.wait("UPDATE_OPERATION_STATUS", since=since)["update_operation_status"]["status"]
    golden.check("a disk is made", json.loads(steady(json.dumps(dict(status, uuid=None)), AGENT=agent.slave_id)))
    golden.check("a made disk is offered", disks(offered(scheduler, since, lambda d: d[0]["disk"]["source"]["type"] == "MOUNT")["resources"]))
    assert operations(master) == {"finished": before + 1, "total": before + 1} and "allocated_resources" not in shown(master, agent)
    golden.check("a provider with a made disk", shown(master, agent)["resource_providers"])
    scheduler.call("ACKNOWLEDGE_OPERATION_STATUS", acknowledge_operation_status=dict(
        agent_id={"value": agent.slave_id}, uuid=status["uuid"]["value"], operation_id={"value": "c"}, resource_provider_id={"value": PROVIDER}))
    assert agent.wait("AcknowledgeOperationStatusMessage").resource_provider_id.value == PROVIDER


def test_raw_storage_of_which_no_disk_was_made_is_offered_again(master, agents, schedulers, golden):
    agent, scheduler, offer = providing(master, agents, schedulers, disk(100.0))
    since = scheduler.mark()
    scheduler.accept([offer], [create_disk(disks(offer["resources"])[0])], filters=NO_FILTER)
    finish(agent, scheduler, agent.wait("ApplyOperationMessage"), "OPERATION_FAILED", message="full")
    status = scheduler.wait("UPDATE_OPERATION_STATUS", since=since)["update_operation_status"]["status"]
    assert (status["state"], status["message"]) == ("OPERATION_FAILED", "full")
    assert disks(offered(scheduler, since)["resources"]) == disks(offer["resources"])


def test_disks_that_cannot_be_made_or_destroyed(master, agents, schedulers, golden):
    # upstream: CreateDiskOperationValidationTest.*, DestroyDiskOperationValidationTest.*
    raw, block = disk(10.0, profile="slow", role="dev"), disk(20.0, "BLOCK", "dev", id="b")
    plain = messages.scalar("disk", 1.0, allocation_info={"role": "dev"})

    def destroy(source):
        return {"type": "DESTROY_DISK", "id": {"value": "d"}, "destroy_disk": {"source": source}}
    wrong = [create_disk(raw), create_disk(dict(raw, scalar={"value": 99.0}), target_profile=None), create_disk(block), create_disk(plain),
             create_disk(raw, target_type="RAW", target_profile=None), create_disk(disk(10.0, role="dev"), target_profile=None),
             destroy(raw), destroy(plain), destroy(dict(block, scalar={"value": 99.0})),
             destroy(dict(block, reservations=[{"type": "DYNAMIC", "role": "dev"}], disk=dict(
                 block["disk"], persistence={"id": "p"}, volume={"mode": "RW", "container_path": "c"})))]
    seen = []
    agent, scheduler, offer = providing(master, agents, schedulers, disk(10.0, profile="slow"), disk(20.0, "BLOCK", id="b"))
    for operation in wrong:
        since = scheduler.mark()
        scheduler.accept([offer], [operation], filters=NO_FILTER)
        status = scheduler.wait("UPDATE_OPERATION_STATUS", since=since)["update_operation_status"]["status"]
        text = steady(status["message"], AGENT=agent.slave_id, PORT=str(agent.peer.port))
        seen.append([operation["type"], status["state"], sorted_resources(text)])
        offer = offered(scheduler, since)
    golden.check("refused", seen)
    assert not agent.received("ApplyOperationMessage")


def test_a_disk_of_a_provider_can_be_reserved(master, agents, schedulers, golden):
    agent, scheduler, offer = providing(master, agents, schedulers, disk(100.0))
    since, raw = scheduler.mark(), disks(offer["resources"])[0]
    reserved = dict(raw, reservations=[{"type": "DYNAMIC", "role": "dev"}])
    scheduler.accept([offer], [{"type": "RESERVE", "id": {"value": "r"}, "reserve": {"resources": [reserved]}}], filters=NO_FILTER)
    applied = agent.wait("ApplyOperationMessage")
    assert applied.resource_version_uuid.resource_provider_id.value == PROVIDER
    golden.check("a reserved disk", [disks(offered(scheduler, since)["resources"]), shown(master, agent)["resource_providers"]])
    since = agent.peer.mark()
    report(agent, disk(100.0), version=b"w" * 16)
    asked = agent.wait("ReconcileOperationsMessage", since=since).operations
    assert [(o.operation_uuid.value, o.resource_provider_id.value) for o in asked] == [(applied.operation_uuid.value, PROVIDER)]
    finish(agent, scheduler, applied, "OPERATION_DROPPED")
    assert scheduler.wait("UPDATE_OPERATION_STATUS")["update_operation_status"]["status"]["state"] == "OPERATION_DROPPED"


def brought_along(agent, framework_id, kind, raw):
    """An operation of a former master, as the agent reports it."""
    field = {"create_disk": dict(source=raw, target_type="MOUNT", target_profile="fast")} if kind == "CREATE_DISK" else {
        "reserve": {"resources": [dict(raw, reservations=[{"type": "DYNAMIC", "role": "dev"}])]}}
    return dict(slave_id={"value": agent.slave_id}, framework_id={"value": framework_id}, uuid={"value": uuid.uuid4().bytes},
                info=dict(type=kind, id={"value": "old"}, **field), latest_status={"state": "OPERATION_PENDING"})


def test_what_a_former_master_began_goes_on(master, agents, schedulers, golden):
    agent, scheduler = agents(), dev(schedulers).subscribe()
    old = brought_along(agent, scheduler.framework_id, "CREATE_DISK", disk(100.0, role="dev"))
    report(agent, disk(100.0), operations=[old])
    eventually(lambda: disks(shown(master, agent).get("allocated_resources", [])), 5, "the disk is used")
    applied = internal("ApplyOperationMessage", operation_uuid=old["uuid"])
    finish(agent, scheduler, applied, "OPERATION_FINISHED", [disk(100.0, "MOUNT", "dev", id="volume", mount={"root": "m"})])
    assert scheduler.wait("UPDATE_OPERATION_STATUS")["update_operation_status"]["status"]["state"] == "OPERATION_FINISHED"
    eventually(lambda: "allocated_resources" not in shown(master, agent), 5, "the disk is free")
    golden.check("made for a former master", shown(master, agent)["resource_providers"])


def test_the_status_of_an_operation_waits_for_its_framework(master, agents, schedulers):
    agent, scheduler = agents(), dev(schedulers, id={"value": f"returns-{uuid.uuid4()}"})
    scheduler.framework_id = scheduler.framework["id"]["value"]
    old = brought_along(agent, scheduler.framework_id, "RESERVE", disk(100.0, role="dev"))
    report(agent, disk(100.0), operations=[old])
    applied = internal("ApplyOperationMessage", operation_uuid=old["uuid"])
    finish(agent, scheduler, applied, "OPERATION_FINISHED")
    never(lambda: agent.received("AcknowledgeOperationStatusMessage"), 1.0, "an acknowledgement")
    scheduler.subscribe()
    finish(agent, scheduler, applied, "OPERATION_FINISHED")
    assert scheduler.wait("UPDATE_OPERATION_STATUS")["update_operation_status"]["status"]["operation_id"] == {"value": "old"}


def lend(agent, cpus, **more):
    agent.send("UpdateSlaveMessage", internal(
        "UpdateSlaveMessage", slave_id={"value": agent.slave_id}, resource_version_uuid={"value": agent.resource_version},
        oversubscribed_resources=[messages.scalar("cpus", cpus, revocable={})] if cpus else [], **more))


def revocable(scheduler):
    """The revocable resources in outstanding offers."""
    rescinded = [e["rescind"]["offer_id"] for e in scheduler.of_type("RESCIND")]
    offers = [o for e in scheduler.of_type("OFFERS") for o in e["offers"]["offers"] if o["id"] not in rescinded]
    return sum(r["scalar"]["value"] for o in offers for r in o["resources"] if "revocable" in r)


def test_revocable_resources_are_offered_to_those_who_know_them(master, agents, schedulers):
    # upstream: OversubscriptionTest.RescindRevocableOfferWithIncreasedRevocable
    # upstream: OversubscriptionTest.RescindRevocableOfferWithDecreasedRevocable
    agent = agents()
    scheduler = schedulers(name="r", roles=["dev"], capabilities=MULTI + capabilities("REVOCABLE_RESOURCES")).subscribe()
    plain = scheduler.offers()[0]
    for cpus in (1.0, 3.0, 2.0):
        lend(agent, cpus)
        eventually(lambda: revocable(scheduler) == cpus, 5, f"{cpus} are offered")
    metrics = http.get_json(master.address, "/metrics/snapshot")
    assert (metrics["master/cpus_revocable_total"], metrics["master/cpus_revocable_used"]) == (2, 0)
    lend(agent, 9.0, update_oversubscribed_resources=False)
    lend(agent, 0)
    eventually(lambda: http.get_json(master.address, "/metrics/snapshot")["master/cpus_revocable_total"] == 0, 5, "nothing is lent")
    eventually(lambda: revocable(scheduler) == 0, 5, "nothing is offered")
    assert plain["id"] not in [e["rescind"]["offer_id"] for e in scheduler.of_type("RESCIND")]
