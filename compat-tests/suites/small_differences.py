"""Rows of docs/differences.md that no larger suite reaches. Where both targets run a case, it checks the documented behavior of each."""

import contextlib
import json
import os
import re
import signal

import pytest
from harness import cluster as clusters
from harness import http, messages
from harness.linux_agent import linux_agent
from harness.plugins import is_running
from harness.sim_agent import SimAgent
from harness.v1_tasks import MULTI, dev, task
from harness.waiting import eventually

from suites.cgroups import why_not

MASTER_FLAGS = {"agent_ping_timeout": "1secs", "max_agent_ping_timeouts": 8, "allocation_interval": "50ms"}
MACHINES = [{"hostname": "spare"}]


def test_a_machine_that_left_the_schedule_cannot_go_down(target, master):
    window = {"machine_ids": MACHINES, "unavailability": {"start": {"nanoseconds": 1}}}
    for windows in ([window], []):
        assert http.post_json(master.address, "/maintenance/schedule", {"windows": windows}).status == 200
    response = http.post_json(master.address, "/machine/down", MACHINES)
    assert response.status == 400
    assert (b"is not in DRAINING mode" if target == "upstream" else b"is not part of a maintenance schedule") in response.body


def test_the_metric_of_unreachable_tasks_after_their_agent_returns(target, master, agents, schedulers):
    agent = agents()
    scheduler = dev(schedulers, capabilities=[*MULTI, {"type": "PARTITION_AWARE"}]).subscribe()
    offers = scheduler.offers()
    scheduler.launch(offers, [task("t", offers[0])])
    run = agent.wait("RunTaskMessage")

    def counted():
        return http.get_json(master.address, "/metrics/snapshot")[f"master/frameworks/dev/{scheduler.framework_id}/tasks/active/task_unreachable"]

    agent.answers_pings = False
    scheduler.update("t", "TASK_UNREACHABLE", seconds=60)
    assert counted() == 1
    agent.answers_pings = True
    agent.reregister(tasks=[agent.task(scheduler.framework_id, "t")], frameworks=[run.framework])
    assert counted() == (1 if target == "upstream" else 0)


def test_inverse_offers_for_a_reactivated_agent(target, master, agents, schedulers):
    agent = agents(hostname="paused")
    scheduler = dev(schedulers).subscribe()
    offers = scheduler.offers()
    scheduler.launch(offers, [task("t", offers[0])])
    agent.wait("RunTaskMessage")

    def runs():
        return http.get_json(master.address, "/metrics/snapshot")["allocator/mesos/allocation_runs"]

    def call(kind, **fields):
        assert http.post_json(master.address, "/api/v1", {"type": kind, kind.lower(): fields}).status == 200
        before = runs()
        eventually(lambda: runs() >= before + 2, what="two allocations")

    window = {"machine_ids": [{"hostname": "paused", "ip": "127.0.0.1"}], "unavailability": {"start": {"nanoseconds": 1}}}
    call("DEACTIVATE_AGENT", agent_id={"value": agent.slave_id})
    call("UPDATE_MAINTENANCE_SCHEDULE", schedule={"windows": [window]})
    call("REACTIVATE_AGENT", agent_id={"value": agent.slave_id})
    if target == "upstream":
        assert not scheduler.of_type("INVERSE_OFFERS")
        call("UPDATE_MAINTENANCE_SCHEDULE", schedule={"windows": [window]})
    scheduler.wait("INVERSE_OFFERS")


def test_required_fields_in_two_occurrences_of_a_submessage(target, master):
    def field(number, content):
        return bytes([number << 3 | 2, len(content)]) + content

    # SET_LOGGING_LEVEL, whose `level` and `duration` are both required.
    kind = messages.message_class("mesos.v1.master.Call")(type="SET_LOGGING_LEVEL").SerializeToString()
    level, duration = b"\x08\x00", field(2, b"\x08\x01")

    def status(body):
        return http.request(master.address, "POST", "/api/v1", {"Content-Type": "application/x-protobuf"}, kind + body).status

    assert status(field(3, level + duration)) == 200
    assert status(field(3, level) + field(3, duration)) == (200 if target == "upstream" else 400)


def test_help_for_a_browser(target, master):
    page = http.get(master.address, "/help/master/state", {"User-Agent": "Mozilla/5.0"}).body
    assert b"<html" in page and (b"<script" in page) == (target == "upstream")
    assert http.get(master.address, "/help/master/state", {"User-Agent": "curl/8.0"}).body.startswith(b"### USAGE ###")


@pytest.mark.ours_only("1.11.0 lists them in the order of a hash map")
def test_agents_and_tasks_are_sorted_by_id(own_master):
    master = own_master()
    names = ["k", "b", "z", "a", "m"]
    with contextlib.ExitStack() as stack:
        for name in names:
            agent = stack.enter_context(contextlib.closing(SimAgent(master.address, slave_id=name)))
            frameworks = [{"id": {"value": one}, "name": one, "user": "nobody"} for one in names]
            agent.reregister(tasks=[agent.task(one, name, cpus=0.1) for one in names], frameworks=frameworks)
        state = http.get_json(master.address, "/state")
    for listed in (state["slaves"], state["frameworks"], state["frameworks"][0]["tasks"]):
        assert [one["id"] for one in listed] == sorted(names)


@pytest.mark.ours_only("it describes our build")
def test_the_version_is_that_of_apache_and_the_build_is_ours(master):
    version = json.loads(http.get(master.address, "/version").body)
    assert version["version"] == "1.11.0" and version["build_date"] >= "2026"
    assert re.fullmatch("[0-9a-f]{40}", version["git_sha"])


@pytest.mark.ours_only("1.11.0 may buffer the line for an hour")
def test_logbufsecs_delays_no_line(own_master, tmp_path):
    master = own_master(log_dir=tmp_path, logbufsecs=3600)
    with contextlib.closing(SimAgent(master.address, hostname="late-comer").register()):
        eventually(lambda: "late-comer" in (tmp_path / "mesos-master.INFO").read_text(), 60, "the line is in the file")


@pytest.mark.ours_only("1.11.0 uses the name unchanged")
def test_an_invalid_default_role_is_rejected(master, daemons):
    agent = daemons(clusters.OurAgent(master.address, {"default_role": "a b"})).start(wait=False)
    assert agent.process.wait(60) == 1 and "role" in agent.log().lower() and "a b" in agent.log()


@pytest.mark.ours_only("1.11.0 leaves the processes running")
@pytest.mark.skipif(bool(why_not()), reason=str(why_not()))
def test_a_container_of_the_posix_launcher_is_destroyed_by_the_linux_launcher():
    with linux_agent(launcher="posix", isolation="posix/cpu") as node:
        name = node.launch("echo $$ $PPID; exec sleep 1000")
        node.reaches(name, "TASK_RUNNING")
        task, executor = map(int, eventually(lambda: node.output(name).split(), 60, "the task has started"))
        node.restart(launcher="linux", executor_reregistration_timeout="8secs")
        assert is_running(task)
        os.kill(executor, signal.SIGKILL)
        node.reaches(name, "TASK_FAILED")
        eventually(lambda: not is_running(task), 60, "the task's process is killed")
