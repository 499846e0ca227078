"""What operators' tools do with the master's v1 API beyond single reads: they follow its event stream, set the logging level, read
its log and its metrics."""
import json
import re
import time

import pytest

from harness import http, messages, shapes
from harness.operator import Operator
from harness.v1_tasks import dev, task
from harness.waiting import eventually, takes

pytestmark = [pytest.mark.basic, pytest.mark.guest(read_only=True)]


@pytest.fixture
def operator(master):
    operator = Operator(master)
    yield operator
    operator.connection.close()


def shape(event):
    return shapes.shape(shapes.parse(json.dumps(event)))


def test_the_stream_tells_the_life_of_a_framework_and_its_task(agents, schedulers, operator, golden):
    # upstream: MasterAPITest.Subscribe, MasterAPITest.FrameworksEvent
    agent = agents(task_reply="TASK_RUNNING")
    added = operator.wait("AGENT_ADDED")
    assert added["agent_added"]["agent"]["agent_info"]["id"]["value"] == agent.slave_id
    golden.check("AGENT_ADDED", shape(added))
    scheduler = dev(schedulers, failover_timeout=100.0).subscribe()

    def mine(event):
        return scheduler.framework_id in json.dumps(event)
    golden.check("FRAMEWORK_ADDED", shape(operator.wait("FRAMEWORK_ADDED", mine)))
    offers = scheduler.offers()
    scheduler.launch(offers, [task("t", offers[0])])
    scheduler.acknowledge(scheduler.update("t", "TASK_RUNNING"))
    golden.check("TASK_ADDED", shape(operator.wait("TASK_ADDED", mine)))
    running = operator.wait("TASK_UPDATED", mine)["task_updated"]
    assert (running["state"], running["status"]["task_id"]) == ("TASK_RUNNING", {"value": "t"})
    golden.check("TASK_UPDATED", shape(running))
    agent.status(scheduler.framework_id, "t", "TASK_FINISHED")
    scheduler.acknowledge(scheduler.update("t", "TASK_FINISHED"))
    assert operator.wait("TASK_UPDATED", mine)["task_updated"]["state"] == "TASK_FINISHED"
    scheduler.call("UPDATE_FRAMEWORK", expect=200, update_framework={"framework_info": dict(scheduler.framework, name="renamed")})
    updated = operator.wait("FRAMEWORK_UPDATED", mine)
    assert updated["framework_updated"]["framework"]["framework_info"]["name"] == "renamed"
    golden.check("FRAMEWORK_UPDATED", shape(updated))
    scheduler.call("TEARDOWN")
    golden.check("FRAMEWORK_REMOVED", shape(operator.wait("FRAMEWORK_REMOVED", mine)))


def test_the_stream_tells_that_an_agent_left(agents, operator):
    # upstream: MasterAPITest.SubscribeAgentEvents
    agent = agents()
    operator.wait("AGENT_ADDED")
    agent.send("UnregisterSlaveMessage", messages.internal("UnregisterSlaveMessage", slave_id={"value": agent.slave_id}))
    assert operator.wait("AGENT_REMOVED") == {"type": "AGENT_REMOVED", "agent_removed": {"agent_id": {"value": agent.slave_id}}}


def test_heartbeats_come_every_15_seconds_to_schedulers_and_operators(schedulers, operator):
    began, scheduler = time.monotonic(), schedulers().subscribe()
    since = scheduler.events.index(scheduler.wait("HEARTBEAT")) + 1
    scheduler.wait("HEARTBEAT", since=since, seconds=25)
    assert time.monotonic() - began > 14
    operator.wait("HEARTBEAT")


def call(master, type, **body):
    return http.post_json(master.address, "/api/v1", dict({"type": type}, **({type.lower(): body} if body else {})))


@pytest.mark.not_guest("raises the logging level")
def test_the_logging_level_is_raised_for_a_while(master):
    # upstream: MasterAPITest.SetLoggingLevel
    def level():
        return call(master, "GET_LOGGING_LEVEL").json()["get_logging_level"]["level"]
    before = level()
    response = call(master, "SET_LOGGING_LEVEL", level=before + 1, duration={"nanoseconds": 60 * 10**9})
    assert (response.status, response.body, level()) == (200, b"", before + 1)
    assert http.get(master.address, "/logging/toggle").text == f"{before + 1}\n"
    with takes(at_least=0.4):
        call(master, "SET_LOGGING_LEVEL", level=before + 2, duration={"nanoseconds": 500_000_000})
        eventually(lambda: level() == before, 5, "the level is back")


def test_the_metrics_are_those_of_the_snapshot(master):
    # upstream: MasterAPITest.GetMetrics
    listed = call(master, "GET_METRICS", timeout={"nanoseconds": 5_000_000_000}).json()["get_metrics"]["metrics"]
    assert {m["name"] for m in listed} >= set(http.get_json(master.address, "/metrics/snapshot")) - {"scheduler/event_queue_messages"}
    assert all(isinstance(m["value"], float) for m in listed)


@pytest.mark.ours_only("an addition of ours")
def test_prometheus_reads_the_same_metrics(master):
    response = http.get(master.address, "/metrics/prometheus")
    assert (response.status, response.header("Content-Type")) == (200, "text/plain; version=0.0.4; charset=utf-8")
    samples = [re.fullmatch(r'([a-z_][a-z0-9_]*)(\{[^{}]*\})? (\S+)', line).groups() for line in response.text.splitlines() if line[0] != "#"]
    assert len(samples) >= len(http.get_json(master.address, "/metrics/snapshot"))
    assert ("mesos_master_elected", None, "1") in samples
    assert all(isinstance(float(value), float) for _, _, value in samples)


def test_the_masters_log_is_listed_and_read(own_master, tmp_path, golden):
    # upstream: MasterAPITest.ReadFile
    master = own_master(log_dir=tmp_path)
    listed = call(master, "LIST_FILES", path="/master/log")
    golden.check("LIST_FILES of the log", [listed.status, shape(listed.json())])
    read = call(master, "READ_FILE", path="/master/log", offset=0, length=20)
    golden.check("READ_FILE of the log", [read.status, shape(read.json())])
    assert http.get_json(master.address, "/files/read?path=/master/log&offset=0&length=20")["data"]
