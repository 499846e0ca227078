"""The same life of a cluster under a genuine master and under ours: after each event the same frameworks must hold the same offers.

Only one agent at a time has something free: with several it is chance which of them goes to whom. See side_by_side.py."""
import json
import random

import pytest

from harness import http
from harness.messages import internal
from harness.sim_agent import CAPABILITIES
from harness.v1_scheduler import capabilities
from harness.waiting import eventually
from suites.protocol.support.twins import SEEDS, Twins, amount

ROLES = ["a", "b", "b/x", "b/y", "c"]
HOME = {"fault_domain": {"region": {"name": "home"}, "zone": {"name": "z"}}}
AWAY = {"fault_domain": {"region": {"name": "away"}, "zone": {"name": "z"}}}
WISHES = ["GPU_RESOURCES", "REVOCABLE_RESOURCES", "SHARED_RESOURCES", "REGION_AWARE", "PARTITION_AWARE"]
LACKING = {"nothing": [], "MULTI_ROLE": ["MULTI_ROLE", "HIERARCHICAL_ROLE", "RESERVATION_REFINEMENT"], "HIERARCHICAL_ROLE": CAPABILITIES[1:3]}
# Longer than the test: the default of 5 seconds ends at another moment on each side.
LONG = 100000.0


@pytest.fixture
def both(target):
    made = Twins(target, allocation_interval="50ms", domain=json.dumps(HOME))
    made.each(lambda side: setattr(side, "used", set()))
    yield made
    made.close()


def outstanding(side):
    """Offers by framework, role and resources."""
    found = {}
    for name, scheduler in side.schedulers.items():
        events = [] if scheduler.ended else list(scheduler.events)
        gone = side.used | {e["rescind"]["offer_id"]["value"] for e in events if e["type"] == "RESCIND"}
        for offer in (o for e in events if e["type"] == "OFFERS" for o in e["offers"]["offers"] if o["id"]["value"] not in gone):
            resources = sorted(json.dumps({k: v for k, v in r.items() if k != "allocation_info"}, sort_keys=True) for r in offer["resources"])
            role = offer.get("allocation_info", {}).get("role", "")
            found["; ".join([name, offer["hostname"], role, json.dumps(offer.get("domain")), *resources])] = offer
    return found


def share_out(side):
    """Waits until the master has twice shared out what is free."""
    def runs():
        metrics = http.post_json(side.address, "/api/v1", {"type": "GET_METRICS", "get_metrics": {}}).json()["get_metrics"]["metrics"]
        return next(m["value"] for m in metrics if m["name"] == "allocator/mesos/allocation_runs")
    before = runs()
    eventually(lambda: runs() >= before + 2, what="two allocations")


class Life:
    """Draws events, and plays them on a side."""

    def __init__(self, random):
        self.random, self.number, self.frameworks, self.agents, self.tasks = random, 0, [], [], []

    def event(self, offers, free):
        """One after which at most one agent has something free."""
        while len(free | self.freed(event := self.draw(offers), offers)) > max(1, len(free)):
            pass
        return event

    def freed(self, event, offers):
        """The agents on which an event can free something."""
        kind, subject = event[:2]
        if kind in ("decline", "launch", "reserve", "unreserve"):
            return {offers[subject]["hostname"]}
        if kind == "teardown":
            return {o["hostname"] for key, o in offers.items() if key.startswith(f"{subject};")} | {t[2] for t in self.tasks if t[0] == subject}
        if kind == "call":
            return {event[2]["agent_id"]["value"][1:]} if "agent_id" in event[2] else {o["hostname"] for o in offers.values()}
        return {"new"} if kind == "join" else {subject[-1]} if kind == "finish" else set()

    def draw(self, offers):
        r, choose = self.random, self.random.choice
        self.number += 1
        role, refuse = choose(ROLES), choose([0.0, LONG, LONG])
        if len(self.agents) > 1 and r.random() < 0.05:
            return "part", choose(self.agents)
        if not self.agents or len(self.agents) < 4 and r.random() < 0.1:
            return "join", dict(lacking=choose([*LACKING, "nothing", "nothing"]), cpus=choose([1, 2, 4]), mem=choose([128, 1024]), disk=choose([None, 100]), domain=choose(
                [None, None, HOME, AWAY]), reserved=choose([[], [dict(amount("cpus", 1), reservations=[{"type": "STATIC", "role": role}])], [
                    amount("gpus", 1)], [amount("cpus", 2, revocable={})]]))
        if not self.frameworks or len(self.frameworks) < 4 and r.random() < 0.15:
            roles = r.sample(ROLES, choose([1, 2, 3]))
            single = r.random() < 0.2
            return "subscribe", dict({"role": choose(["a", "*", "b/x"])} if single else {"roles": roles}, capabilities=capabilities(
                *[] if single else ["MULTI_ROLE"], *choose([[], ["RESERVATION_REFINEMENT"]]), *r.sample(WISHES, r.randint(0, 3))))
        if offers and r.random() < 0.6:
            return choose(["decline", "launch", "launch", "reserve", "unreserve"]), choose(sorted(offers)), refuse
        if self.tasks and r.random() < 0.4:
            return "finish", choose(self.tasks)
        framework, agent = choose(self.frameworks), {"agent_id": {"value": "$" + choose(self.agents)}}
        limits = choose([{}, {"cpus": {"value": choose([0, 1, 2])}}, {"mem": {"value": 256}}])
        # Which of several offers are taken back for quota is chance.
        quota = [] if len(offers) > 1 else [
            ("call", "UPDATE_QUOTA", {"force": True, "quota_configs": [{"role": role.partition("/")[0], "limits": limits}]}),
            ("call", "UPDATE_QUOTA", {"force": True, "quota_configs": [{"role": role.partition("/")[0], "guarantees": {"cpus": {"value": 1}}}]})] * 2
        return choose([*quota,
            ("suppress", framework, [role]), ("revive", framework, []), ("revive", framework, []), ("revive", framework, [role]), ("teardown", framework),
            ("call", "UPDATE_WEIGHTS", {"weight_infos": [{"role": role, "weight": choose([0.5, 1.0, 10.0])}]}),
            ("call", "DEACTIVATE_AGENT", agent), ("call", "REACTIVATE_AGENT", agent)])

    def note(self, event, result):
        """What the next events can build on."""
        kind, subject = event[0], event[1]
        if kind == "join":
            self.agents.append(f"h{self.number}")
        elif kind == "part":
            self.agents.remove(subject)
            self.tasks = [t for t in self.tasks if t[2] != subject]
        elif kind == "subscribe":
            self.frameworks.append(f"f{self.number}")
        elif kind == "launch" and result == "TASK_RUNNING":
            self.tasks.append((subject.partition(";")[0], f"t{self.number}", subject.split("; ")[1]))
        elif kind == "finish":
            self.tasks.remove(subject)
        elif kind == "teardown":
            self.frameworks.remove(subject)
            self.tasks = [t for t in self.tasks if t[0] != subject]

    def play(self, side, event):
        return getattr(self, event[0])(side, *event[1:])

    def part(self, side, name):
        leaving = side.agents.pop(name)
        leaving.send("UnregisterSlaveMessage", internal("UnregisterSlaveMessage", slave_id={"value": leaving.slave_id}))
        eventually(lambda: leaving.slave_id not in json.dumps(http.get_json(side.address, "/slaves")["slaves"]), what="the agent gone")
        leaving.close()

    def join(self, side, options):
        options = dict(options)
        lacking = LACKING[options.pop("lacking")]
        side.agent(f"h{self.number}", task_reply="TASK_RUNNING", ports=(), capabilities=[c for c in CAPABILITIES if c not in lacking], **options)

    def subscribe(self, side, framework):
        side.scheduler(f"f{self.number}", **framework).subscribe()

    def taken(self, side, key):
        offer = outstanding(side)[key]
        side.used.add(offer["id"]["value"])
        return side.schedulers[key.partition(";")[0]], offer

    def decline(self, side, key, refuse):
        scheduler, offer = self.taken(side, key)
        scheduler.decline([offer], refuse_seconds=refuse)

    def launch(self, side, key, refuse):
        """A small task on what is not reserved."""
        scheduler, offer = self.taken(side, key)
        parts = []
        for name, value in (("cpus", 0.5), ("mem", 32)):
            fit = [r for r in offer["resources"] if r["name"] == name and r["scalar"]["value"] >= value and not r.keys() & {"reservations", "reservation", "revocable"}]
            parts += [dict(r, scalar={"value": value}) for r in fit[:1]]
        if len(parts) < 2:
            scheduler.decline([offer], refuse_seconds=refuse)
            return None
        name = f"t{self.number}"
        scheduler.launch([offer], [{"name": name, "task_id": {"value": name}, "agent_id": offer["agent_id"], "resources": parts, "command": {"value": "x"}}],
                         filters={"refuse_seconds": refuse})
        status = scheduler.update(name)
        if "uuid" in status:
            scheduler.acknowledge(status)
        return status["state"]

    def reserve(self, side, key, refuse):
        scheduler, offer = self.taken(side, key)
        role = offer.get("allocation_info", {}).get("role", "*")
        free = [r for r in offer["resources"] if r["name"] == "mem" and not r.get("reservations")]
        wanted = [dict(r, scalar={"value": 1.0}, reservations=[{"type": "DYNAMIC", "role": role}]) for r in free[:1] if role != "*"]
        scheduler.accept([offer], [{"type": "RESERVE", "reserve": {"resources": wanted}}] if wanted else [], filters={"refuse_seconds": refuse})

    def unreserve(self, side, key, refuse):
        scheduler, offer = self.taken(side, key)
        reserved = [r for r in offer["resources"] if r.get("reservations", [{}])[-1].get("type") == "DYNAMIC"]
        scheduler.accept([offer], [{"type": "UNRESERVE", "unreserve": {"resources": reserved}}] if reserved else [], filters={"refuse_seconds": refuse})

    def finish(self, side, task):
        scheduler, name = side.schedulers[task[0]], task[1]
        side.agents[task[2]].status(scheduler.framework_id, name, "TASK_FINISHED")
        scheduler.acknowledge(scheduler.update(name, "TASK_FINISHED"))

    def suppress(self, side, framework, roles):
        side.schedulers[framework].call("SUPPRESS", suppress={"roles": roles})

    def revive(self, side, framework, roles):
        side.schedulers[framework].call("REVIVE", revive={"roles": roles})

    def teardown(self, side, framework):
        side.schedulers[framework].call("TEARDOWN")
        side.schedulers[framework].wait_end()

    def call(self, side, type, part):
        return side.ask("POST", "/api/v1", [("Content-Type", "application/json")], {"type": type, type.lower(): part})


@pytest.mark.parametrize("seed", SEEDS)
def test_the_same_frameworks_are_offered_the_same(both, seed):
    life, played, offers = Life(random.Random(seed)), [], {}
    for _ in range(40):
        event = life.event(offers, both.sides[0].free_agents())
        played.append(event)
        result, lines = both.compare(lambda side: life.play(side, event))
        both.each(share_out)
        lines = lines or both.settled(lambda side: sorted(outstanding(side)))
        assert not lines, "\n".join([json.dumps(e) for e in played[-6:]] + lines[:12])
        offers = outstanding(both.sides[0])
        life.note(event, result)
