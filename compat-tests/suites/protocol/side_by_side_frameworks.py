"""The same calls of a framework to a genuine master and to ours in the same state: the answer, the events that follow, what the agent
is told and what is offered next must be the same. See side_by_side.py."""
import copy
import json
import random
import re

import pytest

from harness import http, messages
from harness.v1_tasks import MULTI
from harness.waiting import eventually
from suites.protocol.support.nearly_right import NearlyRight, is_of_nothing
from suites.protocol.support.twins import SEEDS, Twins, amount

ANY_OFFERS = re.compile(r'\{"value": "\$offers"\}')
NO_WAIT = {"refuse_seconds": 0.0}
FENCE = "the last one"


def furnish(side):
    side.agent("a1", cpus=4, mem=1024, disk=1000, task_reply="TASK_FINISHED")
    side.scheduler("dev", roles=["dev"], capabilities=MULTI).subscribe()
    side.used, side.acknowledged = set(), 0


@pytest.fixture
def both(target):
    made = Twins(target, allocation_interval="50ms")
    made.each(furnish)
    yield made
    made.close()


def held(*resources):
    return [dict(r, allocation_info={"role": "dev"}) for r in resources]


def tasks(r, number):
    """One task of each kind."""
    resources = held(amount("cpus", r.choice([0.1, 0.5, 1])), amount("mem", r.choice([32, 64])))

    def task(part=0, **more):
        fields = dict(name="n", task_id={"value": f"t{number}.{part}"}, agent_id={"value": "$a1"}, resources=resources, command={"value": "x"})
        return {k: v for k, v in dict(fields, **more).items() if v is not None}

    def executor(**more):
        return dict(executor_id={"value": f"e{number}"}, framework_id={"value": "$dev"}, resources=held(amount("cpus", 0.1), amount("mem", 32)), **more)
    how = r.choice([{"type": "TCP", "tcp": {"port": 80}}, {"type": "HTTP", "http": {"port": 80, "path": "/"}}])
    docker = {"type": "DOCKER", "docker": {"image": "i", "network": "BRIDGE", "port_mappings": [{"host_port": 31000, "container_port": 80}]}}
    mounted = {"type": "MESOS", "mesos": {}, "volumes": [{"mode": "RW", "container_path": "d", "host_path": "/tmp"}]}
    group = {"executor": executor(type="DEFAULT"), "task_group": {"tasks": [task(0), task(1)]}}
    group["executor"]["resources"] += held(amount("disk", 32))
    single = [task(), task(health_check=dict(how, grace_period_seconds=3.0)), task(check=dict(how, interval_seconds=1.0)), task(container=docker),
              task(container=mounted), task(labels={"labels": [{"key": "a"}]}, discovery={"visibility": "CLUSTER", "ports": {"ports": [{"number": 80}]}}),
              task(kill_policy={"grace_period": {"nanoseconds": 5}}), task(max_completion_time={"nanoseconds": 5000000000}),
              task(limits={"cpus": {"value": r.choice([2, "Infinity", 0.01])}, "mem": {"value": 128}}),
              task(command={"shell": False, "value": "/x", "arguments": ["a"], "uris": [{"value": "http://x/y"}], "environment": {"variables": [{"name": "N", "value": "V"}]}}),
              task(executor=executor(command={"value": "run"}), command=None), task(executor=executor(type="DEFAULT"), command=None)]
    return single, group


def operations(r, number):
    single, group = tasks(r, number)
    disk, volume = held(amount("disk", 10, "dev"))[0], held(amount("disk", 10, "dev", "v1"))[0]
    more = r.choice([{}, {"id": {"value": f"o{number}"}}])
    return r.choice([("LAUNCH", {"task_infos": [r.choice(single)]})] * 5 + [("LAUNCH_GROUP", group)] * 2 + [
        ("RESERVE", {"resources": [disk]}), ("RESERVE", {"resources": [disk], "source": held(amount("disk", 10))}), ("UNRESERVE", {"resources": [disk]}),
        ("CREATE", {"volumes": [volume]}), ("CREATE", {"volumes": [dict(volume, shared={})]}), ("DESTROY", {"volumes": [volume]}),
        ("GROW_VOLUME", {"volume": volume, "addition": disk}), ("SHRINK_VOLUME", {"volume": volume, "subtract": {"value": 1}}),
        ("CREATE_DISK", {"source": disk, "target_type": "MOUNT"}), ("DESTROY_DISK", {"source": disk})]), more


def scheduler_call(r, number):
    task, agent = {"value": r.choice([f"t{number - 1}.0", "nope"])}, {"value": r.choice(["$a1", "nope"])}
    (kind, part), more = operations(r, number)
    accept = {"offer_ids": [{"value": "$offers"}], "operations": [dict({"type": kind, kind.lower(): part}, **more)]}
    uuid, info = "AAAAAAAAAAAAAAAAAAAAAA==", {"user": "root", "name": "dev", "id": {"value": "$dev"}, "roles": ["dev"], "capabilities": MULTI}
    operation = {"operation_id": {"value": f"o{number - 1}"}, "agent_id": agent}
    return r.choice([("ACCEPT", accept)] * 12 + [
        ("DECLINE", {"offer_ids": [{"value": "$offers"}]}), ("REVIVE", {"roles": r.choice([[], ["dev"], ["x"], ["/"]])}),
        ("KILL", {"task_id": task, "agent_id": agent}), ("KILL", {"task_id": task}), ("SHUTDOWN", {"executor_id": {"value": "e"}, "agent_id": agent}),
        ("RECONCILE", {"tasks": [{"task_id": task, "agent_id": agent}]}), ("RECONCILE", {"tasks": []}),
        ("ACKNOWLEDGE", {"agent_id": agent, "task_id": task, "uuid": uuid}), ("MESSAGE", {"agent_id": agent, "executor_id": {"value": "e"}, "data": "YWJj"}),
        ("REQUEST", {"requests": []}), ("RECONCILE_OPERATIONS", {"operations": [operation]}),
        ("RECONCILE_OPERATIONS", {"operations": [dict(operation, resource_provider_id={"value": "x"})]}),
        ("ACKNOWLEDGE_OPERATION_STATUS", {"agent_id": agent, "uuid": uuid, "operation_id": {"value": "o"}}),
        ("DECLINE_INVERSE_OFFERS", {"inverse_offer_ids": [{"value": "nope"}]}), ("UPDATE_FRAMEWORK", {"framework_info": info})])


def outstanding(side):
    events = list(side.schedulers["dev"].events)
    gone = side.used | {e["rescind"]["offer_id"]["value"] for e in events if e["type"] == "RESCIND"}
    return [o for e in events if e["type"] == "OFFERS" for o in e["offers"]["offers"] if o["id"]["value"] not in gone]


def offered(side):
    """The resources of all offers: how many offers they came in is a matter of time."""
    total = {}
    for resource in (r for offer in outstanding(side) for r in offer["resources"]):
        kind = json.dumps({k: v for k, v in resource.items() if k != "scalar"}, sort_keys=True)
        total[kind] = round(total.get(kind, 0) + resource.get("scalar", {"value": 1})["value"], 3)
    return total


def ask(side, call):
    """Sends the call with the ids of all offers; those that it answers are used up."""
    scheduler, since, ids = side.schedulers["dev"], side.schedulers["dev"].mark(), sorted(o["id"]["value"] for o in outstanding(side))
    text = ANY_OFFERS.sub(lambda _: ", ".join(json.dumps({"value": id}) for id in ids), json.dumps(side.given(call)))
    answer = side.shown(http.post_json(side.address, "/api/v1/scheduler", json.loads(text), {"Mesos-Stream-Id": scheduler.stream_id}))
    # What the call makes the master say comes before what this does.
    scheduler.call("RECONCILE", reconcile={"tasks": [{"task_id": {"value": FENCE}, "agent_id": {"value": "nope"}}]})
    scheduler.update(FENCE, since=since)
    if answer["status"].startswith("2") and call.get("type") in ("ACCEPT", "DECLINE") and "$offers" in json.dumps(call):
        side.used |= set(ids)
    return answer


def told(side, events_since, messages_since):
    """What the framework and the agent heard since then. Updates are acknowledged, and count once however often they come."""
    scheduler = side.schedulers["dev"]
    events = list(scheduler.events)
    for status in (e["update"]["status"] for e in events[side.acknowledged:] if e["type"] == "UPDATE"):
        if "uuid" in status:
            scheduler.acknowledge(status)
    side.acknowledged = len(events)
    heard = [side.essence(json.dumps(e)) for e in events[events_since:] if e["type"] not in ("OFFERS", "HEARTBEAT", "RESCIND") and FENCE not in json.dumps(e)]
    return {"events": sorted({json.dumps(e, sort_keys=True) for e in heard}), "messages": side.received("a1", messages_since), "offered": offered(side)}


def sendable(call):
    """Whether both masters survive it and the framework stays; no filter outlives it."""
    text = json.dumps(call)
    for name in ("accept", "decline"):
        if isinstance(call.get(name), dict):
            call[name]["filters"] = NO_WAIT
    ids = re.findall(r'"task_id": \{"value": "([^"]*)"\}', text)
    twice = "LAUNCH_GROUP" in text and len(set(ids)) < len(ids)
    aborts = twice or "LAUNCH" not in text and is_of_nothing(call)
    return not aborts and call.get("type") not in ("SUBSCRIBE", "TEARDOWN", "UNKNOWN", 0) and "suppress" not in text.lower()


@pytest.mark.parametrize("seed", SEEDS)
def test_what_a_framework_calls_has_the_same_consequences(both, seed):
    r = random.Random(seed)
    varied = NearlyRight(r, messages.message_class("mesos.v1.scheduler.Call"))
    for number in range(120):
        type, part = copy.deepcopy(scheduler_call(r, number))
        call = {"type": type, "framework_id": {"value": "$dev"}, type.lower(): part}
        while r.random() < 0.45:
            call = varied.vary(call)
        if not sendable(call):
            continue
        both.each(lambda side: eventually(lambda: outstanding(side) and not side.free_agents(), what="offers of all that is free"))
        marks = both.each(lambda side: (side.schedulers["dev"].mark(), side.agents["a1"].peer.mark()))
        since = dict(zip(map(id, both.sides), marks))
        answer, lines = both.compare(lambda side: ask(side, call))
        lines = lines or both.settled(lambda side: told(side, *since[id(side)]))
        assert not lines, f"{json.dumps(call)}\n{answer}\n" + "\n".join(lines[:12])
