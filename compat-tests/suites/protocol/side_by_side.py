"""The same requests to a genuine master and to ours in the same state: answers, and what both masters then show, must be the same.

Requests are drawn by a seeded generator: valid ones, and some in which something is missing, too much or wrong. With target upstream
two genuine masters are compared, which shows that no difference is chance. What aborts Apache Mesos is not asked.
COMPAT_SEEDS (1) is how many sequences are played."""
import copy
import json
import random
import urllib.parse

import pytest

from harness import http, messages
from harness.cluster import OracleMaster
from harness.v1_tasks import MULTI, task
from harness.waiting import eventually
from suites.protocol.support.nearly_right import NearlyRight, is_of_nothing
from suites.protocol.support.twins import JSON, SEEDS, Twins, amount

WINDOW = {"start": {"nanoseconds": 1900000000000000000}, "duration": {"nanoseconds": 3600000000000}}


def furnish(side):
    """An agent with a task, one with a reservation, a framework that has ended; nobody takes offers."""
    side.agent("a1", cpus=4, mem=1024, disk=1000, task_reply="TASK_RUNNING")
    dev = side.scheduler("dev", roles=["dev"], capabilities=MULTI).subscribe()
    offers = dev.offers()
    dev.launch(offers, [task("t1", offers[0])], filters={"refuse_seconds": 100000.0})
    dev.acknowledge(dev.update("t1", "TASK_RUNNING"))
    dev.call("SUPPRESS")
    side.agent("a2", cpus=8, mem=2048, disk=2000, reserved=[dict(amount("disk", 500), reservations=[{"type": "STATIC", "role": "ops"}])])
    side.scheduler("ops", roles=["ops", "ops/team"], capabilities=MULTI).subscribe(suppressed_roles=["ops", "ops/team"])
    side.scheduler("gone", roles=["x"], capabilities=MULTI).subscribe(suppressed_roles=["x"]).call("TEARDOWN")


@pytest.fixture
def twins(target):
    made = []

    def make(furnish, **flags):
        made.append(Twins(target, **flags))
        made[-1].each(furnish)
        return made[-1]
    yield make
    for one in made:
        one.close()


def quota_amounts(r):
    return {n: {"value": r.choice([0.5, 1, 2, 3, 64, 1024, 0])} for n in r.sample(["cpus", "mem", "disk", "gpus"], r.randint(0, 1))}


def operator_call(r):
    """A type and its part of the call, valid as far as the state allows it."""
    agent = {"value": r.choice(["$a1", "$a1", "$a2", "$a2", "nope", ""])}
    role = r.choice(["ops", "dev", "ops/team", ["ops", "ops/team"], "idle"])
    name, value, volume = r.choice(["cpus", "disk", "disk", "mem"]), r.choice([1, 2, 64, 10, 0.5]), r.choice(["v1", "v2"])
    ports = messages.ranges("ports", (31000, 31005), reservations=[{"type": "DYNAMIC", "role": "ops"}])
    machine = r.choice([{"hostname": "a1", "ip": "127.0.0.1"}, {"hostname": "away", "ip": "127.0.0.9"}])
    config = {"role": r.choice(["ops", "dev", "old", "idle"]), "guarantees": quota_amounts(r), "limits": quota_amounts(r)}
    request = {"role": r.choice(["old", "ops", "a/b"]), "guarantee": [amount("cpus", r.choice([1, 2, 100]))], "force": r.random() < 0.3}
    disk = amount("disk", value, role, volume)
    return copy.deepcopy(r.choice([
        ("RESERVE_RESOURCES", dict(agent_id=agent, resources=[amount(name, value, role)])),
        ("RESERVE_RESOURCES", dict(agent_id=agent, resources=[ports, amount(name, value, role)])),
        ("RESERVE_RESOURCES", dict(agent_id=agent, source=[amount(name, value, "ops")], resources=[amount(name, value, ["ops", "ops/team"])])),
        ("UNRESERVE_RESOURCES", dict(agent_id=agent, resources=[amount(name, value, role)])),
        ("CREATE_VOLUMES", dict(agent_id=agent, volumes=[disk])), ("DESTROY_VOLUMES", dict(agent_id=agent, volumes=[disk])),
        ("GROW_VOLUME", dict(agent_id=agent, volume=disk, addition=amount("disk", 1, role))),
        ("SHRINK_VOLUME", dict(agent_id=agent, volume=disk, subtract={"value": 1})),
        ("UPDATE_WEIGHTS", dict(weight_infos=[{"role": r.choice(["dev", "ops", "ops/team"]), "weight": r.choice([1, 2.5])}])),
        ("UPDATE_MAINTENANCE_SCHEDULE", dict(schedule={"windows": [{"machine_ids": [machine], "unavailability": WINDOW}]})),
        ("UPDATE_MAINTENANCE_SCHEDULE", dict(schedule={})),
        ("DRAIN_AGENT", dict(agent_id=agent, max_grace_period=r.choice(["5s", "1.5s", "x", "-1s"]))),
        ("DEACTIVATE_AGENT", dict(agent_id=agent)), ("REACTIVATE_AGENT", dict(agent_id=agent)),
        ("UPDATE_QUOTA", dict(force=r.random() < 0.5, quota_configs=[config])), ("UPDATE_QUOTA", dict(quota_configs=[config])),
        ("SET_QUOTA", dict(quota_request=request)), ("TEARDOWN", dict(framework_id={"value": r.choice(["nope", "$gone"])})),
        ("MARK_AGENT_GONE", dict(agent_id={"value": "nope"})), ("LIST_FILES", {"path": "/nope"}), ("READ_FILE", {"path": "/nope", "offset": 0})]))


def old_request(r):
    """Method, path and body of a request to one of the endpoints of before the v1 API."""
    type, part = operator_call(r)
    agent, resources = part.get("agent_id", {}).get("value", "$a1"), part.get("resources") or part.get("volumes") or []
    body = r.choice(["", "{", "[]", "{}", "5", "null", "a=b", "slaveId=%zz&resources=[]", "resources=[]"])

    def form(**fields):
        return "&".join(f"{k}={urllib.parse.quote(v if isinstance(v, str) else json.dumps(v))}" for k, v in fields.items())
    requests = {"RESERVE_RESOURCES": ("POST", "/reserve", form(slaveId=agent, resources=resources)),
                "UNRESERVE_RESOURCES": ("POST", "/unreserve", form(slaveId=agent, resources=resources)),
                "CREATE_VOLUMES": ("POST", "/create-volumes", form(slaveId=agent, volumes=resources)),
                "DESTROY_VOLUMES": ("POST", "/destroy-volumes", form(slaveId=agent, volumes=resources)),
                "UPDATE_WEIGHTS": ("PUT", "/weights", json.dumps(part.get("weight_infos"))),
                "UPDATE_MAINTENANCE_SCHEDULE": ("POST", "/maintenance/schedule", json.dumps(part.get("schedule"))),
                "SET_QUOTA": ("POST", "/quota", json.dumps(part.get("quota_request"))),
                "UPDATE_QUOTA": ("DELETE", "/quota/" + r.choice(["ops", "old", "dev", "nope", "a/b"]), None),
                "TEARDOWN": ("POST", "/teardown", form(frameworkId=part.get("framework_id", {}).get("value", "")))}
    method, path, sent = requests.get(type) or (r.choice(["GET", "POST", "PUT", "DELETE"]), r.choice(READS), None)
    return method, path, body if sent and r.random() < 0.15 else sent


READS = ["/slaves?slave_id=$a1", "/slaves?slave_id=", "/frameworks?framework_id=$gone", "/tasks?limit=x", "/tasks?limit=-1", "/tasks?offset=1",
         "/tasks?framework_id=$dev&task_id=t1", "/quota", "/weights", "/machine/down", "/machine/up", "/reserve", "/teardown", "/redirect", "/api/v1",
         "/api/v1/scheduler", "/files/browse", "/files/read", "/files/download?path=/nope", "/logging/toggle?level=x&duration=1secs", "/nope",
         "/state/", "//roles", "/state.json", "/maintenance/schedule", "/metrics/snapshot?timeout=x", "/allocator/offer_constraints_debug"]


@pytest.mark.parametrize("seed", SEEDS)
def test_what_operators_call_is_answered_alike_and_does_the_same(twins, seed):
    r, both = random.Random(seed), twins(furnish, allocation_interval="50ms")
    varied = NearlyRight(r, messages.message_class("mesos.v1.master.Call"))
    for _ in range(200):
        type, part = operator_call(r)
        call = {"type": type, type.lower(): part}
        while r.random() < 0.45:
            call = varied.vary(call)
        if call.get("type") in ("SUBSCRIBE", "GET_METRICS", "REMOVE_QUOTA", "GET_VERSION") or is_of_nothing(call):
            continue
        compare(both, call, lambda side: side.ask("POST", "/api/v1", JSON, call))


@pytest.mark.parametrize("seed", SEEDS)
def test_the_old_endpoints_answer_alike_and_do_the_same(twins, seed):
    r, both = random.Random(seed), twins(furnish, allocation_interval="50ms")
    for _ in range(200):
        method, path, body = old_request(r)
        headers = r.choice([[], [], [("Content-Type", "application/json")], [("Accept", "text/html")]])
        compare(both, [method, path, headers, body], lambda side: side.ask(method, path, headers, body))


def send_inverse_offers(side):
    """Waits for a whole allocation while maintenance is scheduled. Otherwise the next request could precede an inverse offer on one side only."""
    def runs():
        return http.get_json(side.address, "/metrics/snapshot")["allocator/mesos/allocation_runs"]
    if http.get_json(side.address, "/maintenance/schedule").get("windows"):
        before = runs()
        eventually(lambda: runs() >= before + 2, what="two allocations")


def drop_stale_inverse_offers(side):
    """If Apache Mesos allocates in the middle of a schedule update, it keeps an inverse offer for the old window. Another update rescinds it."""
    def has_two():
        frameworks = http.post_json(side.address, "/api/v1", {"type": "GET_FRAMEWORKS"}).json()["get_frameworks"].get("frameworks", [])
        agents = [[offer["agent_id"]["value"] for offer in framework.get("inverse_offers", [])] for framework in frameworks]
        return any(len(set(ids)) < len(ids) for ids in agents)
    while isinstance(side.master, OracleMaster) and has_two():
        renew_inverse_offers(side)


def renew_inverse_offers(side):
    """Apache Mesos sends no inverse offer for a reactivated agent until the schedule is updated (see docs/differences.md)."""
    if isinstance(side.master, OracleMaster):
        assert http.post_json(side.address, "/maintenance/schedule", http.get_json(side.address, "/maintenance/schedule")).status == 200
        send_inverse_offers(side)


def compare(both, request, act):
    """One request to both; whatever it changed, both show the same afterwards."""
    answer, lines = both.compare(act)
    assert not lines, f"{json.dumps(request)}\n" + "\n".join(lines[:12])
    if answer["status"].startswith("2"):
        if isinstance(request, dict) and request.get("type") == "REACTIVATE_AGENT":
            both.each(renew_inverse_offers)
        both.each(send_inverse_offers)
        both.each(drop_stale_inverse_offers)
        lines = both.state_differs()
        assert not lines, f"after {json.dumps(request)}\n" + "\n".join(lines[:12])
