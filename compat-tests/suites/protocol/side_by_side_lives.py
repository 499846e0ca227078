"""A longer life of a cluster under a genuine master and under ours: agents that come, go silent and return with their tasks, frameworks
of both APIs that go and come back as somebody else, operators in between. Everybody must be told the same, and both masters must show
the same after each event. See side_by_side.py."""
import json
import random
import re
import threading

import pytest

from harness import http
from harness.messages import internal, resources, scalar
from harness.pid_scheduler import Driver
from harness.sim_agent import CAPABILITIES, ENDED
from harness.v1_scheduler import V1Scheduler, capabilities
from harness.waiting import eventually
from suites.protocol.support.twins import JSON, SEEDS, Twins

FLAGS = dict(allocation_interval="50ms", agent_ping_timeout="1secs", max_agent_ping_timeouts="3", max_completed_frameworks="2")
LONG = 100000.0
STATES = ["TASK_STARTING", "TASK_RUNNING", "TASK_RUNNING", "TASK_KILLING", *ENDED]
QUIET = ("OFFERS", "RESCIND", "HEARTBEAT", "ResourceOffersMessage", "RescindResourceOfferMessage", "SUBSCRIBED")


class Watcher:
    """The event stream for operators."""

    def __init__(self, address):
        connection = http.Connection(address, timeout=600)
        connection.send("POST", "/api/v1", JSON, b'{"type":"SUBSCRIBE"}')
        assert connection.head().status == 200
        self.events, self.connection = [], connection
        threading.Thread(target=self._read, args=(http.RecordStream(connection),), daemon=True).start()
        eventually(lambda: self.events, what="SUBSCRIBED")

    def _read(self, stream):
        try:
            while record := stream.next():
                self.events.append(json.loads(record))
        except (OSError, EOFError, ValueError):
            pass


@pytest.fixture
def both(target):
    made = Twins(target, **FLAGS)
    made.each(lambda side: (setattr(side, "watcher", Watcher(side.address)), setattr(side, "read", {}), setattr(side, "reading", {})))
    yield made
    made.close()


def told(side):
    """What everybody heard since the last time that both sides had heard the same."""
    heard = {"operator": side.watcher.events, **{name: s.events for name, s in side.schedulers.items()}}
    side.reading = {name: len(events) for name, events in heard.items()}
    result = {}
    for name, events in heard.items():
        new = [e for e in events[side.read.get(name, 0):side.reading[name]] if e["type"] not in QUIET]
        result[name] = sorted(json.dumps(side.essence(json.dumps(e, separators=(",", ":"))), sort_keys=True) for e in new)
    for name, agent in side.agents.items():
        since = side.read.get(name, 0)
        side.reading[name] = agent.peer.mark()
        # What the genuine master sends over a connection that breaks may get lost.
        result[name] = side.received(name, since) if agent.linked else []
    return result


class Life:
    """Draws events, and plays them on a side. What is there is read from the genuine master."""

    def __init__(self, random):
        self.random, self.number, self.agents, self.frameworks = random, 0, {}, []
        self.killed, self.shut_down = set(), set()

    def event(self, state):
        r, choose = self.random, self.random.choice
        self.number += 1
        here = [a for a, where in self.agents.items() if where == "here"]
        left = [a for a, where in self.agents.items() if where in ("away", "lost")]
        there = {f["name"] for f in state["frameworks"] if f["connected"]}
        connected = [f for f in self.frameworks if f in there]
        if len(here) < 1 or len(self.agents) < 4 and r.random() < 0.08:
            return "join", choose([None, "TASK_RUNNING", "TASK_RUNNING"]), choose([[], [], ["AGENT_DRAINING"], ["RESOURCE_PROVIDER", "AGENT_OPERATION_FEEDBACK"]])
        if not connected or len(self.frameworks) < 4 and r.random() < 0.1:
            return "subscribe", choose(["v1", "v0"]), self.info(), choose([0.0, LONG, LONG])
        draining = any("drain_info" in s for s in state["slaves"])
        active = {s["hostname"] for s in state["slaves"] if s["active"]} & set(here)
        tasks = [(f["name"], t) for f in state["frameworks"] for t in f["tasks"]]
        if active and r.random() < 0.3:
            return "launch", choose(connected), choose(sorted(active)), choose([None, None, f"e{self.number % 3}"]), r.randint(1, 2)
        agent, framework = choose(here), choose(connected)
        name, task = choose(tasks) if tasks else (framework, {"id": "nope", "slave_id": ""})
        place = next((a for a, id in state["ids"].items() if id == task["slave_id"]), agent)
        events = [("acknowledge", framework)] * 3 + [
            ("break_link", agent), ("silence", agent), ("unregister", agent), ("leave", framework), ("failover", framework, self.info(), r.random() < 0.7),
            ("call", framework, "RECONCILE", {"tasks": []}), ("call", framework, "REQUEST", {"requests": []}),
            ("call", framework, "RECONCILE", {"tasks": [{"task_id": {"value": choose([task["id"], "nope"])}, "agent_id": {"value": f"${a}"}} for a in self.agents]}),
            ("call", framework, "RECONCILE", {"tasks": [{"task_id": {"value": "nope"}}]}),
            ("call", name, "KILL", {"task_id": {"value": task["id"]}}), ("call", framework, "KILL", {"task_id": {"value": task["id"]}, "agent_id": {"value": f"${agent}"}}),
            ("call", framework, "MESSAGE", {"agent_id": {"value": f"${choose(list(self.agents))}"}, "executor_id": {"value": "e0"}, "data": "YWJj"}),
            ("call", framework, "SHUTDOWN", {"agent_id": {"value": f"${choose(list(self.agents))}"}, "executor_id": {"value": "e0"}}),
            ("call", framework, "TEARDOWN", None), ("exited_executor", agent, framework, f"e{r.randint(0, 2)}"), ("executor_message", agent, framework),
            ("operate", choose(["DRAIN_AGENT", "DEACTIVATE_AGENT", "REACTIVATE_AGENT", "REACTIVATE_AGENT", "MARK_AGENT_GONE"]), choose(list(self.agents))),
            ("status", agent, framework, "nope", "TASK_RUNNING", {}), ("return_of", agent, [])]
        if draining:
            # A framework that ends lets an agent be drained here, see docs/differences.md.
            events = [e for e in events if e[0] != "leave" and "TEARDOWN" not in e]
        if place in here and tasks:
            more = choose([{}, {"healthy": r.random() < 0.5}, {"message": "m", "reason": "REASON_TASK_HEALTH_CHECK_STATUS_UPDATED"}, {"data": b"x", "labels": {
                "labels": [{"key": "k"}]}}, {"container_status": {"network_infos": [{"ip_addresses": [{"ip_address": "10.0.0.1"}]}]}}, {
                    "check_status": {"type": "TCP", "tcp": {"succeeded": True}}, "reason": "REASON_TASK_CHECK_STATUS_UPDATED"}])
            events += [("status", place, name, task["id"], choose(STATES), more)] * 8
        events += [("return_of", a, [t["id"] for _, t in tasks if r.random() < 0.2]) for a in left] * 5
        events += [("failover", f, self.info(), True) for f in self.frameworks if f not in there] * 3
        return choose(events)

    def info(self):
        choose = self.random.choice
        return dict(roles=choose([["dev"], ["dev", "ops"], ["ops"]]), user=choose(["root", "root", "other"]), checkpoint=choose([True, True, False]), capabilities=capabilities(
            "MULTI_ROLE", *choose([[], ["PARTITION_AWARE"], ["PARTITION_AWARE", "RESERVATION_REFINEMENT"]])), webui_url=choose(["", "http://x"]))

    def note(self, event):
        kind, subject = event[0], event[1]
        if kind == "join":
            self.agents[f"h{self.number:02}"] = "here"
        elif kind == "subscribe":
            self.frameworks.append(f"f{self.number:02}")
        elif kind in ("break_link", "silence", "unregister"):
            self.agents[subject] = {"break_link": "away", "silence": "lost", "unregister": "lost"}[kind]
        elif kind == "return_of":
            self.agents[subject] = "here"
        elif kind == "operate" and subject == "MARK_AGENT_GONE":
            del self.agents[event[2]]
        elif kind == "call" and event[2] == "TEARDOWN":
            self.frameworks.remove(subject)
        elif kind == "call" and event[2] == "KILL":
            self.killed.add(event[3]["task_id"]["value"])
        elif kind == "call" and event[2] == "SHUTDOWN":
            self.shut_down.add((subject, event[3]["agent_id"]["value"].lstrip("$")))

    def play(self, side, event):
        result = getattr(self, event[0])(side, *event[1:])
        for name in [a for a, where in self.agents.items() if where == "here"]:
            side.agents[name].fence()
        return result

    def join(self, side, reply, lacking):
        side.agent(f"h{self.number:02}", cpus=8, mem=4096, disk=100, task_reply=reply, capabilities=[c for c in CAPABILITIES if c not in lacking])

    def subscribe(self, side, kind, info, failover_timeout):
        name, kind = f"f{self.number:02}", {"v1": V1Scheduler, "v0": Driver}[kind]
        scheduler = side.schedulers[name] = kind(side.address, name=name, failover_timeout=failover_timeout, **info)
        scheduler.subscribe(suppressed_roles=info["roles"])

    def failover(self, side, name, info, force):
        """Another scheduler with the same id."""
        old = side.schedulers[name]
        more = {"force": force} if isinstance(old, Driver) else {}
        side.schedulers[f"{name}, before {self.number}"] = old
        scheduler = side.schedulers[name] = type(old)(side.address, name=name, failover_timeout=LONG, **info)
        scheduler.framework_id, scheduler.framework["id"] = old.framework_id, {"value": old.framework_id}
        scheduler.subscribe(wait=False, suppressed_roles=info["roles"], **more)
        eventually(lambda: scheduler.events, what="an answer")
        if scheduler.events[0]["type"] in ("ERROR", "FrameworkErrorMessage"):
            side.schedulers.update({name: old, f"{name}, refused {self.number}": scheduler})

    def leave(self, side, name):
        scheduler = side.schedulers[name]
        scheduler.left = True
        scheduler.peer.drop_connections() if isinstance(scheduler, Driver) else scheduler.close()

    def call(self, side, name, type, part):
        response = side.schedulers[name].call(type, expect=None, **({type.lower(): side.given(part)} if part is not None else {}))
        if isinstance(side.schedulers[name], Driver):
            # Masters answer one that left with an error only.
            return None if side.schedulers[name].left else side.schedulers[name].fence()
        return side.shown(response)

    def launch(self, side, name, agent, executor, count):
        scheduler, agent = side.schedulers[name], side.agents[agent]
        since = len(scheduler.events)
        scheduler.call("REVIVE", revive={"roles": scheduler.framework["roles"][:1]})

        def offers():
            found = [o for e in scheduler.events[since:] for o in (e.get("offers") or {}).get("offers", []) or []] if isinstance(scheduler, V1Scheduler) else [
                o for e in scheduler.events[since:] if e["type"] == "ResourceOffersMessage" for o in e["offers"]]
            return found if any(agent.slave_id in json.dumps(o) for o in found) else None
        found = eventually(offers, what=f"an offer of {agent.info['hostname']}")
        scheduler.call("SUPPRESS")
        mine = next(o for o in found if agent.slave_id in json.dumps(o))
        role = mine["allocation_info"]["role"]
        how = {"command": {"value": "x"}} if not executor else {"executor": {"executor_id": {"value": executor}, "command": {"value": "x"}, "resources": [
            scalar("cpus", 0.1, allocation_info={"role": role})]}}
        tasks = [dict(how, name="n", task_id={"value": f"t{self.number}.{n}"}, agent_id={"value": agent.slave_id}, resources=resources(0.1, 32, role=role)) for n in range(count)]
        scheduler.call("DECLINE", decline={"offer_ids": [o["id"] for o in found if o is not mine], "filters": {"refuse_seconds": LONG}})
        scheduler.call("ACCEPT", accept={"offer_ids": [mine["id"]], "operations": [{"type": "LAUNCH", "launch": {"task_infos": tasks}}], "filters": {"refuse_seconds": LONG}})

    def status(self, side, agent, name, task, state, more):
        side.agents[agent].status(side.schedulers[name].framework_id, task, state, **more)

    def acknowledge(self, side, name):
        """All that it has not yet."""
        scheduler = side.schedulers[name]
        for event in scheduler.events[side.read.get(f"{name} acknowledged", 0):]:
            status = event["update"]["status"] if event["type"] in ("UPDATE", "StatusUpdateMessage") else {}
            if "uuid" in status and event.get("pid") != "@0.0.0.0:0":
                scheduler.acknowledge(dict(status, agent_id=status.get("agent_id") or status["slave_id"]))
        side.read[f"{name} acknowledged"] = len(scheduler.events)

    def count(self, side, metric):
        return http.get_json(side.address, "/metrics/snapshot")[f"master/{metric}"]

    def break_link(self, side, name):
        before = self.count(side, "slaves_disconnected")
        side.agents[name].disconnect()
        side.agents[name].linked = False
        eventually(lambda: self.count(side, "slaves_disconnected") == before + 1, what="a lost agent")

    def silence(self, side, name):
        agent = side.agents[name]
        agent.answers_pings = False
        self.leaves(side, agent)

    def leaves(self, side, agent):
        eventually(lambda: agent.slave_id not in json.dumps(http.get_json(side.address, "/slaves")["slaves"]), 30, "the agent gone")

    def unregister(self, side, name):
        agent = side.agents[name]
        agent.send("UnregisterSlaveMessage", internal("UnregisterSlaveMessage", slave_id={"value": agent.slave_id}))
        self.leaves(side, agent)

    def return_of(self, side, name, forget):
        side.agents[name].answers_pings = side.agents[name].linked = True
        # Ours kills what a registered agent has and the master has given up, see docs/differences.md.
        state = http.get_json(side.address, "/state")
        self.obey(side, name, state)
        side.agents[name].drop_strays(state, forget)
        side.agents[name].come_back(forget)

    def obey(self, side, name, state):
        """The agent carries out the calls that only ours would repeat, see docs/differences.md."""
        agent = side.agents[name]
        known = {framework["id"] for framework in state["frameworks"] + state["completed_frameworks"]}
        exited = {(side.schedulers[framework].framework_id, "e0") for framework, place in self.shut_down if place == name}
        killed = () if any(listed["id"] == agent.slave_id for listed in state["slaves"]) else self.killed
        agent.frameworks = {id: info for id, info in agent.frameworks.items() if id in known}
        agent.executors = {key: info for key, info in agent.executors.items() if key[0] in known and key not in exited}
        agent.tasks = {key: task for key, task in agent.tasks.items()
                       if key[0] in known and key[1] not in killed and (key[0], task.executor_id.value) not in exited}

    def exited_executor(self, side, agent, name, executor):
        agent, id = side.agents[agent], side.schedulers[name].framework_id
        if not any(key[0] == id and task.executor_id.value == executor for key, task in agent.tasks.items()):
            agent.executors.pop((id, executor), None)
        agent.send("ExitedExecutorMessage", internal("ExitedExecutorMessage", slave_id={"value": agent.slave_id}, framework_id={"value": id}, executor_id={
            "value": executor}, status=9))

    def executor_message(self, side, agent, name):
        agent, id = side.agents[agent], side.schedulers[name].framework_id
        agent.send("ExecutorToFrameworkMessage", internal("ExecutorToFrameworkMessage", slave_id={"value": agent.slave_id}, framework_id={"value": id}, executor_id={
            "value": "e0"}, data=b"hello"))

    def operate(self, side, type, agent):
        return side.ask("POST", "/api/v1", JSON, {"type": type, type.lower(): {"agent_id": {"value": f"${agent}"}}})


# What depends on time, on how often an allocation ran, and on who looked.
CHANCE = re.compile(r"^system/|^registrar|uptime|elected_time|dropped_messages|event_queue|http_cache|allocat|/events/|offers|processes/|keepalive|active/task_unreachable")


def counted(side):
    metrics = http.get_json(side.address, "/metrics/snapshot")
    return side.essence(json.dumps({name: round(value, 9) for name, value in metrics.items() if not CHANCE.search(name)}, separators=(",", ":")))


def facts(side):
    state = http.get_json(side.address, "/state")
    return dict(state, ids={name: agent.slave_id for name, agent in side.agents.items()})


@pytest.mark.timed
@pytest.mark.parametrize("seed", SEEDS)
def test_a_life_of_a_cluster_is_the_same_for_everybody(both, seed):
    life, played = Life(random.Random(seed)), []
    for _ in range(40):
        event = life.event(facts(both.sides[0]))
        played.append(event)
        print(json.dumps(event, default=str))
        _, lines = both.compare(lambda side: life.play(side, event))
        life.note(event)
        lines = lines or both.settled(told)
        both.each(lambda side: side.read.update(side.reading))
        lines = lines or both.state_differs() or both.settled(counted)
        assert not lines, "\n".join([json.dumps(e, default=str) for e in played[-8:]] + lines[:12])
