"""What operators change: reservations, volumes, weights, maintenance, agents that drain or are gone; by calls of the v1 API and
by the old endpoints, with simulated agents."""
import json
import urllib.parse

import pytest

from harness import http
from harness.golden import steady
from harness.messages import internal
from harness.v1_tasks import dev, sorted_resources
from harness.waiting import eventually

pytestmark = pytest.mark.basic
WINDOW = {"start": {"nanoseconds": 1900000000000000000}, "duration": {"nanoseconds": 3600000000000}}


def call(master, type, **fields):
    return http.post_json(master.address, "/api/v1", dict(type=type, **fields))


def told(response, **names):
    """Status and text, without what differs from run to run."""
    return [response.status, sorted_resources(steady(response.body.decode(), **names))]


def reserved(name, value, role="ops", volume=None):
    resource = {"name": name, "type": "SCALAR", "scalar": {"value": value}, "reservations": [{"type": "DYNAMIC", "role": role}]}
    if volume:
        resource["disk"] = {"persistence": {"id": volume}, "volume": {"mode": "RW", "container_path": "data"}}
    return resource


def total(master, agent):
    """The agent's resources as operators see them."""
    agents = json.loads(call(master, "GET_AGENTS").body)["get_agents"]["agents"]
    mine = next(a for a in agents if a["agent_info"]["id"]["value"] == agent.slave_id)
    return sorted(mine["total_resources"], key=lambda r: json.dumps(r, sort_keys=True))


def on(agent, **fields):
    return dict(agent_id={"value": agent.slave_id}, **fields)


def test_reservations_and_volumes_of_an_operator(master, agents, golden):
    # upstream: ReservationEndpointsTest.AvailableResources
    agent = agents()
    names = {"AGENT": agent.slave_id, "PORT": str(agent.peer.port)}
    steps = [
        ("RESERVE_RESOURCES", "reserve_resources", on(agent, resources=[reserved("cpus", 1), reserved("disk", 64)])),
        ("CREATE_VOLUMES", "create_volumes", on(agent, volumes=[reserved("disk", 64, volume="v1")])),
        ("CREATE_VOLUMES", "create_volumes", on(agent, volumes=[reserved("disk", 64, volume="v1")])),
        ("UNRESERVE_RESOURCES", "unreserve_resources", on(agent, resources=[reserved("disk", 64, volume="v1")])),
        ("SHRINK_VOLUME", "shrink_volume", on(agent, volume=reserved("disk", 64, volume="v1"), subtract={"value": 14})),
        ("GROW_VOLUME", "grow_volume", on(agent, volume=reserved("disk", 50, volume="v1"), addition=reserved("disk", 4))),
        ("DESTROY_VOLUMES", "destroy_volumes", on(agent, volumes=[reserved("disk", 54, volume="v1")])),
        ("DESTROY_VOLUMES", "destroy_volumes", on(agent, volumes=[reserved("disk", 54, volume="v1")])),
        ("UNRESERVE_RESOURCES", "unreserve_resources", on(agent, resources=[reserved("cpus", 1), reserved("disk", 64)])),
        ("RESERVE_RESOURCES", "reserve_resources", on(agent, resources=[reserved("cpus", 500)])),
        ("RESERVE_RESOURCES", "reserve_resources", on(agent, resources=[{"name": "cpus", "type": "SCALAR", "scalar": {"value": 1}}])),
        ("RESERVE_RESOURCES", "reserve_resources", on(agent, resources=[])),
        ("RESERVE_RESOURCES", "reserve_resources", on(agent, resources=[reserved("cpus", -1)])),
        ("UNRESERVE_RESOURCES", "unreserve_resources", on(agent, resources=[reserved("cpus", 1, role="*")])),
        ("UNRESERVE_RESOURCES", "unreserve_resources", on(agent, resources=[dict(reserved("cpus", 1), allocation_info={"role": "ops"})])),
        ("GROW_VOLUME", "grow_volume", on(agent, volume=reserved("disk", 50, volume="v1"), addition=reserved("disk", 0))),
        ("RESERVE_RESOURCES", "reserve_resources", dict(agent_id={"value": "nope"}, resources=[reserved("cpus", 1)])),
    ]
    seen = []
    for type, field, fields in steps:
        answer = call(master, type, **{field: fields})
        seen.append([type, told(answer, **names), total(master, agent)])
    golden.check("reservations and volumes", seen)
    eventually(lambda: len(agent.received("ApplyOperationMessage")) >= sum(status == 202 for _, (status, _), _ in seen), what="all have arrived")
    operations = [o.operation_info.type for o in agent.received("ApplyOperationMessage")]
    golden.check("reservations and volumes, operations", operations)


def form(master, path, **fields):
    body = urllib.parse.urlencode({k: v if isinstance(v, str) else json.dumps(v) for k, v in fields.items()}).encode()
    return http.request(master.address, "POST", path, [("Content-Type", "application/x-www-form-urlencoded")], body)


def test_the_old_endpoints_do_the_same(master, agents, golden):
    # upstream: ReservationEndpointsTest.NoSlaveId
    agent = agents()
    names = {"AGENT": agent.slave_id, "PORT": str(agent.peer.port)}
    volume = reserved("disk", 10, volume="v2")
    steps = [("/reserve", dict(slaveId=agent.slave_id, resources=[reserved("disk", 10)])),
             ("/create-volumes", dict(slaveId=agent.slave_id, volumes=[volume])),
             ("/destroy-volumes", dict(slaveId=agent.slave_id, volumes=[volume])),
             ("/unreserve", dict(slaveId=agent.slave_id, resources=[reserved("disk", 10)])),
             ("/reserve", dict(slaveId=agent.slave_id)), ("/reserve", dict(resources=[])), ("/create-volumes", dict(slaveId=agent.slave_id)),
             ("/reserve", dict(slaveId="nope", resources=[reserved("cpus", 1)]))]
    golden.check("old endpoints", [[path, told(form(master, path, **fields), **names)] for path, fields in steps])


def test_weights_are_updated_and_shown(master, golden):
    # upstream: DynamicWeightsTest.NegativeWeight
    def put(weights):
        return http.request(master.address, "PUT", "/weights", [("Content-Type", "application/json")], json.dumps(weights).encode())
    seen = [told(call(master, "UPDATE_WEIGHTS", update_weights={"weight_infos": w})) for w in (
        [{"role": "ops", "weight": 2.5}], [{"role": "ops", "weight": -1.0}], [{"role": "/ops", "weight": 1.0}])]
    seen += [told(put(w)) for w in ([{"role": "ops", "weight": 3.0}], [{"role": "ops", "weight": 0.0}])]
    golden.check("weights", seen)
    assert http.get_json(master.address, "/weights") == [{"role": "ops", "weight": 3.0}]
    assert json.loads(call(master, "GET_WEIGHTS").body)["get_weights"] == {"weight_infos": [{"role": "ops", "weight": 3.0}]}


def test_machines_are_scheduled_go_down_and_come_up(master, golden):
    # upstream: MasterMaintenanceTest.UpdateSchedule, MasterMaintenanceTest.FailToUnscheduleDeactivatedMachines
    # upstream: MasterMaintenanceTest.BringDownMachines, MasterMaintenanceTest.BringUpMachines
    machine = {"hostname": "away", "ip": "127.0.0.9"}

    def schedule(*windows):
        return call(master, "UPDATE_MAINTENANCE_SCHEDULE", update_maintenance_schedule={"schedule": {"windows": list(windows)}})

    def turn(type, *machines):
        return call(master, type, **{type.lower(): {"machines": list(machines)}})

    def shown():
        return [http.get(master.address, path).body.decode() for path in ("/maintenance/schedule", "/maintenance/status")] + [
            call(master, type).body.decode() for type in ("GET_MAINTENANCE_SCHEDULE", "GET_MAINTENANCE_STATUS")]
    window = {"machine_ids": [machine], "unavailability": WINDOW}
    seen = [told(turn("START_MAINTENANCE", machine)), told(schedule(window)), shown(), told(turn("STOP_MAINTENANCE", machine)),
            told(turn("START_MAINTENANCE", machine)), shown(), told(schedule()), told(turn("STOP_MAINTENANCE", machine)), shown(),
            told(turn("START_MAINTENANCE")), told(schedule({"machine_ids": [], "unavailability": WINDOW})),
            told(schedule({"machine_ids": [machine, machine], "unavailability": WINDOW})),
            told(schedule({"machine_ids": [{}], "unavailability": WINDOW})), told(schedule())]
    golden.check("maintenance", seen)


def test_an_agent_of_a_machine_that_goes_down_is_shut_down(master, agents, golden):
    # upstream: MasterMaintenanceTest.EnterMaintenanceMode
    agent = agents(hostname="doomed")
    machine = {"hostname": "doomed", "ip": "127.0.0.1"}
    golden.check("down without a schedule", told(call(master, "START_MAINTENANCE", start_maintenance={"machines": [machine]})))
    window = {"machine_ids": [machine], "unavailability": WINDOW}
    schedule = {"windows": [window]}
    assert call(master, "UPDATE_MAINTENANCE_SCHEDULE", update_maintenance_schedule={"schedule": schedule}).status == 200
    assert call(master, "START_MAINTENANCE", start_maintenance={"machines": [machine]}).status == 200
    golden.check("shut down for maintenance", agent.wait("ShutdownMessage").message)
    since = agent.peer.mark()
    agent.register(wait=False)
    golden.check("refused during maintenance", agent.wait("ShutdownMessage", since=since).message)
    assert call(master, "STOP_MAINTENANCE", stop_maintenance={"machines": [machine]}).status == 200
    agent.register()


def drain_info(master, agent):
    agents = json.loads(call(master, "GET_AGENTS").body)["get_agents"]["agents"]
    mine = next(a for a in agents if a["agent_info"]["id"]["value"] == agent.slave_id)
    return {k: mine.get(k) for k in ("active", "deactivated", "drain_info")} | {"since": "estimated_drain_start_time" in mine}


def test_an_agent_drains_and_comes_back_into_use(master, agents, golden):
    agent = agents()
    grace = {"max_grace_period": {"seconds": 2}}
    seen = [told(call(master, "DRAIN_AGENT", drain_agent=on(agent, **grace)))]
    assert agent.wait("DrainSlaveMessage").config.max_grace_period.nanoseconds == 2000000000
    eventually(lambda: drain_info(master, agent)["drain_info"]["state"] == "DRAINED", 10, "DRAINED")
    seen += [drain_info(master, agent), told(call(master, "REACTIVATE_AGENT", reactivate_agent=on(agent))), drain_info(master, agent),
             told(call(master, "REACTIVATE_AGENT", reactivate_agent=on(agent))), told(call(master, "DEACTIVATE_AGENT", deactivate_agent=on(agent))),
             drain_info(master, agent), told(call(master, "REACTIVATE_AGENT", reactivate_agent=on(agent))),
             told(call(master, "DRAIN_AGENT", drain_agent={"agent_id": {"value": "nope"}})),
             told(call(master, "DEACTIVATE_AGENT", deactivate_agent={"agent_id": {"value": "nope"}}))]
    golden.check("draining", seen)


def test_an_agent_that_is_marked_gone_may_not_return(master, agents, golden):
    # upstream: MasterAPITest.MarkRegisteredAgentGone
    agent = agents()
    seen = [told(call(master, "MARK_AGENT_GONE", mark_agent_gone=on(agent))), agent.wait("ShutdownMessage").message]
    since = agent.peer.mark()
    agent.reregister(wait=False)
    seen += [agent.wait("ShutdownMessage", since=since).message, told(call(master, "MARK_AGENT_GONE", mark_agent_gone=on(agent))),
             told(call(master, "MARK_AGENT_GONE", mark_agent_gone={"agent_id": {"value": "nope"}}))]
    golden.check("gone", seen)


def test_a_framework_reserves_makes_a_volume_and_hears_how_it_went(master, agents, schedulers, golden):
    agent = agents()
    scheduler = dev(schedulers).subscribe()
    offers = scheduler.offers()
    allocated = {"allocation_info": {"role": "dev"}}
    disk, volume = dict(reserved("disk", 64, "dev"), **allocated), dict(reserved("disk", 64, "dev", "v3"), **allocated)
    scheduler.accept(offers, [{"type": "RESERVE", "id": {"value": "r"}, "reserve": {"resources": [disk]}},
                              {"type": "CREATE", "create": {"volumes": [volume]}},
                              {"type": "RESERVE", "id": {"value": "too much"}, "reserve": {"resources": [dict(reserved("cpus", 99, "dev"), **allocated)]}}],
                     filters={"refuse_seconds": 0.0})
    applied = eventually(lambda: len(found := agent.received("ApplyOperationMessage")) == 2 and found, 10, "two operations")
    golden.check("offer operations", [[a.operation_info.type, a.operation_info.id.value, a.framework_id.value == scheduler.framework_id,
                                       a.resource_version_uuid.uuid.value == agent.resource_version] for a in applied])
    refused = scheduler.wait("UPDATE_OPERATION_STATUS")["update_operation_status"]["status"]
    golden.check("an operation that asks too much", sorted_resources(steady(refused["message"])))
    since = scheduler.mark()
    uuid = b"0123456789abcdef"
    status = dict(state="OPERATION_FINISHED", operation_id={"value": "r"}, slave_id={"value": agent.slave_id}, uuid={"value": uuid})
    agent.send("UpdateOperationStatusMessage", internal(
        "UpdateOperationStatusMessage", framework_id={"value": scheduler.framework_id}, slave_id={"value": agent.slave_id}, status=status,
        latest_status=status, operation_uuid={"value": applied[0].operation_uuid.value}))
    finished = scheduler.wait("UPDATE_OPERATION_STATUS", since=since)["update_operation_status"]["status"]
    golden.check("an operation that is finished", steady(json.dumps(finished), AGENT=agent.slave_id))
    scheduler.call("ACKNOWLEDGE_OPERATION_STATUS", acknowledge_operation_status=dict(
        agent_id={"value": agent.slave_id}, uuid=finished["uuid"]["value"], operation_id={"value": "r"}))
    acknowledged = agent.wait("AcknowledgeOperationStatusMessage")
    assert acknowledged.status_uuid.value == uuid and acknowledged.operation_uuid.value == applied[0].operation_uuid.value
    # The volume counts as made from the start: it may be offered before the agent says anything.
    offered = scheduler.wait("OFFERS", lambda e: any("disk" in r and r["disk"].get("persistence") for r in e["offers"]["offers"][0]["resources"]))
    golden.check("a volume is offered", sorted(offered["offers"]["offers"][0]["resources"], key=lambda r: json.dumps(r, sort_keys=True)))


def quota(master, *configs, force=False):
    return call(master, "UPDATE_QUOTA", update_quota={"force": force, "quota_configs": list(configs)})


def shown_quota(master, role):
    """That of the role, as both APIs show it."""
    status = json.loads(call(master, "GET_QUOTA").body)["get_quota"]["status"]
    return [{kind: [c for c in one.get(kind, []) if c["role"] == role] for kind in ("infos", "configs")}
            for one in (status, http.get_json(master.address, "/quota"))]


def scalars(**amounts):
    return {name: {"value": value} for name, value in amounts.items()}


def test_quota_is_updated_and_shown(master, agents, golden):
    # upstream: MasterQuotaTest.UpdateAndGetQuota, MasterQuotaTest.UpdateQuotaTooLarge
    agents()
    seen = [told(quota(master, *configs)) for configs in (
        [{"role": "ops", "guarantees": scalars(cpus=0.5), "limits": scalars(cpus=2, mem=1024)}],
        [{"role": "ops", "guarantees": scalars(cpus=5000)}], [{"role": "ops", "guarantees": scalars(cpus=3), "limits": scalars(cpus=2)}],
        [{"role": "ops/a", "guarantees": scalars(cpus=1)}], [{"role": "ops", "limits": scalars(cpus=-1)}],
        [{"role": "/ops", "limits": scalars(cpus=1)}], [{"role": "ops", "limits": scalars(mem=2e12)}])]
    seen += [shown_quota(master, "ops"), told(quota(master, {"role": "ops"})), shown_quota(master, "ops")]
    golden.check("quota", seen)


def test_quota_by_the_old_endpoint(master, agents, golden):
    # upstream: MasterQuotaTest.SetExistingQuota, MasterQuotaTest.RemoveSingleQuota, MasterQuotaTest.InsufficientResourcesSingleAgent
    agents()

    def ask(method, path, body=None):
        return told(http.request(master.address, method, path, [], json.dumps(body).encode() if body is not None else None))
    cpus = [{"name": "cpus", "type": "SCALAR", "scalar": {"value": 1}}]
    many = [{"name": "cpus", "type": "SCALAR", "scalar": {"value": 1000}}]
    seen = [ask("POST", "/quota", {"role": "old", "guarantee": many}), ask("POST", "/quota", {"role": "old", "guarantee": cpus}),
            ask("POST", "/quota", {"role": "old", "guarantee": cpus}), shown_quota(master, "old"),
            ask("POST", "/quota", {"role": "other", "guarantee": [dict(cpus[0], role="x")]}),
            ask("POST", "/quota", {"role": "other", "guarantee": []}), ask("POST", "/quota", {"guarantee": cpus}),
            ask("DELETE", "/quota/old"), ask("DELETE", "/quota/old"), ask("DELETE", "/quota"), shown_quota(master, "old")]
    golden.check("old quota", seen)


def test_a_role_is_offered_no_more_than_its_quota(master, agents, schedulers):
    assert quota(master, {"role": "dev", "limits": scalars(cpus=1)}).status == 200
    try:
        agents(cpus=4)
        offers = dev(schedulers).subscribe().offers()
        assert [r["scalar"]["value"] for r in offers[0]["resources"] if r["name"] == "cpus"] == [1.0]
    finally:
        assert quota(master, {"role": "dev"}).status == 200
