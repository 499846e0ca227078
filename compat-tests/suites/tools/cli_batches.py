"""`mesos agent drain`, `undrain`, `deactivate` and `reactivate` for several simulated agents."""

import json
import signal
import subprocess

import pytest

from harness.cli import Mesos
from harness.v1_tasks import dev, task
from harness.waiting import eventually

pytestmark = pytest.mark.needs("mesos")
MASTER_FLAGS = {"allocation_interval": "50ms"}


@pytest.fixture
def mesos(master, tmp_path):
    return Mesos(tmp_path, master.address)


def attributes(rack, row):
    return [{"name": "rack", "type": "TEXT", "text": {"value": rack}}, {"name": "row", "type": "SCALAR", "scalar": {"value": row}}]


class Rack:
    """The agents a, b and c in rack r1, each with a task of its name that ends only when told to, and z in rack r10."""

    def __init__(self, agents, schedulers):
        self.agents, self.scheduler = {}, dev(schedulers).subscribe()
        for row, name in enumerate("abc"):
            agent = self.agents[name] = agents(hostname=name, task_reply="TASK_RUNNING", attributes=attributes("r1", row))
            offer = eventually(lambda: self.offer_of(agent), 30)  # noqa: B023
            self.scheduler.launch([offer], [task(name, offer)], filters={"refuse_seconds": 3600})
            self.scheduler.update_to(name, "TASK_RUNNING")
        agents(hostname="z", attributes=attributes("r10", 1))

    def offer_of(self, agent):
        offers = [offer for event in self.scheduler.of_type("OFFERS") for offer in event["offers"]["offers"]]
        return next((offer for offer in offers if offer["agent_id"]["value"] == agent.slave_id), None)

    def end_task(self, name):
        self.agents[name].status(self.scheduler.framework_id, name, "TASK_KILLED")
        self.scheduler.update_to(name, "TASK_KILLED")


@pytest.fixture
def rack(agents, schedulers):
    return Rack(agents, schedulers)


def states(mesos):
    return [agent["state"] for agent in mesos.json("agent list")]


def results(output):
    return {agent["hostname"]: agent["result"] for agent in output["agents"]}


def test_nothing_changes_without_a_match_and_a_confirmation(mesos, rack):
    def matches(selector):
        return "".join(agent["hostname"] for agent in mesos.json("agent drain --plan", *selector.split())["agents"])

    selectors = ["--attribute rack:r1", "--attribute row=1", "--attribute rack:r1 --attribute row:1", "--attribute row:0 --attribute row:2", "c a c"]
    assert [matches(selector) for selector in selectors] == ["abc", "bz", "b", "ac", "ca"]
    plan = mesos("agent drain --attribute rack:r1 --plan")
    assert "Agents (3)" in plan and "Touches 3 tasks" in plan
    refusal = mesos("agent drain --attribute rack:r1", status=5)
    assert "Drain 3 agents, 1 at a time" in refusal and "The order is: a, b, c." in refusal
    for command in "drain", "undrain", "deactivate", "reactivate":
        assert "No agent matches rack:r" in mesos(f"agent {command} --attribute rack:r --yes", status=2)
        assert "No agent matches 'typo'" in mesos(f"agent {command} a typo --yes", status=2)
    for words in "", "a --attribute rack:r1", "--attribute rack", "--attribute rack:", "a b --max-parallel 0":
        mesos(f"agent drain --yes {words}", status=1)
    assert "agents" not in mesos.json("agent drain a --plan")
    assert states(mesos) == ["active"] * 4


def test_at_most_so_many_agents_drain_at_a_time_and_all_come_back(mesos, rack):
    with mesos.running("agent drain --attribute rack:r1 --max-parallel 2 --max-grace-period 2s --yes --wait") as (process, said):
        assert rack.agents["b"].wait("DrainSlaveMessage", seconds=60).config.max_grace_period.nanoseconds == 2 * 10**9
        assert states(mesos) == ["draining", "draining", "active", "active"]
        rack.end_task("b")
        rack.agents["c"].wait("DrainSlaveMessage", seconds=60)
        assert states(mesos) == ["draining", "drained", "draining", "active"]
        refusal = mesos("agent undrain a b c", status=1)
        assert "cannot be cancelled" in refusal and "Not started: a, c" in refusal
        rack.end_task("a")
        rack.end_task("c")
        assert process.wait(60) == 0
        assert said("is drained").count("is drained") == 3
    assert results(mesos.json("agent undrain --attribute rack:r1")) == {"a": "reactivated", "b": "already active", "c": "reactivated"}
    assert results(mesos.json("agent deactivate --attribute row:1")) == {"b": "deactivated", "z": "deactivated"}
    assert states(mesos) == ["active", "deactivated", "active", "deactivated"]
    assert mesos("agent reactivate b z").count("is reactivated") == 2
    assert states(mesos) == ["active"] * 4


def test_no_drain_starts_after_an_expired_wait_an_interrupt_or_a_refusal(mesos, rack):
    expired = mesos("agent drain a b c --yes --wait=200ms", status=6)
    assert "is not drained after 200ms. Still draining: a. Not started: b, c" in expired
    with mesos.running("agent drain b c a --yes") as (process, said):
        said(f"Agent a ({rack.agents['a'].slave_id}) is draining.")
        process.send_signal(signal.SIGINT)
        assert process.wait(60) == 1
        said("Interrupted. Still draining: a. Not started: b, c")
    rack.end_task("a")
    eventually(lambda: states(mesos)[0] == "drained", 30)
    mesos("maintenance schedule b --start 1h")
    try:
        done = subprocess.run("mesos agent drain a b c --yes -o json".split(), env=mesos.environment, capture_output=True, text=True, timeout=120)
    finally:
        mesos("maintenance cancel b")
    assert (done.returncode, results(json.loads(done.stdout))) == (1, {"a": "drained", "b": "failed", "c": "not started"})
    assert "maintenance schedule" in done.stderr
    assert states(mesos) == ["drained", "active", "active", "active"]
