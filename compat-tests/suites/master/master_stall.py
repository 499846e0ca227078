"""What continues while the master's core is stuck in a call, and what ends it (docs/reference/requirements.md)."""

import contextlib
import select

import pytest

from harness import http, messages
from harness.election import elect, enter, path, zookeeper  # noqa: F401
from harness.frozen_thread import frozen
from harness.load import PATIENCE, payloads
from harness.load.clients import Driver, HttpScheduler, metrics
from harness.sim_agent import SimAgent
from harness.waiting import eventually, never

pytestmark = pytest.mark.ours_only("only this master has a thread for its core")


def stuck(master):
    return frozen(master.process.pid, "master-core")


def pings(agent):
    return len(agent.peer.matching("PingSlaveMessage"))


@pytest.mark.timed
def test_pings_heartbeats_and_reads_continue_and_no_agent_is_lost(own_master):
    master = own_master(agent_ping_timeout="2secs", max_agent_ping_timeouts=4)
    with contextlib.ExitStack() as stack:
        quiet, busy = (stack.enter_context(contextlib.closing(SimAgent(master.address))).register() for _ in range(2))
        scheduler = stack.enter_context(contextlib.closing(HttpScheduler(master.address, payloads.framework("waiting"))))
        assert scheduler.event()["type"] == "HEARTBEAT"
        with stuck(master):
            # More than one connection may have waiting, so this agent's pongs are not read.
            ids = dict(slave_id={"value": busy.slave_id}, framework_id={"value": "none"}, executor_id={"value": "e"})
            for _ in range(3):
                busy.send("ExecutorToFrameworkMessage", messages.internal("ExecutorToFrameworkMessage", data=bytes(400_000), **ids))
            before = pings(busy)
            assert scheduler.event()["type"] == "HEARTBEAT"
            eventually(lambda: min(pings(quiet), pings(busy)) > before + 5, PATIENCE, "six more pings", interval=0.2)
            assert http.get(master.address, "/health").status == 200
            assert len(http.get_json(master.address, "/state")["slaves"]) == 2
            assert metrics(master.address)["master/event_queue_messages"] > 2
        eventually(lambda: metrics(master.address)["master/messages_executor_to_framework"] == 3, PATIENCE, "the messages are handled", interval=0.5)
        counters = metrics(master.address)
        assert (counters["master/slave_unreachable_scheduled"], counters["master/slaves_active"]) == (0, 2)


def test_an_agent_that_died_meanwhile_is_detected_afterwards(own_master):
    master = own_master(agent_ping_timeout="1secs", max_agent_ping_timeouts=3)
    with contextlib.closing(SimAgent(master.address)) as agent:
        agent.register()
        with stuck(master):
            agent.answers_pings, before = False, pings(agent)
            eventually(lambda: pings(agent) > before + 4, PATIENCE, "five more pings", interval=0.2)
        eventually(lambda: metrics(master.address)["master/slaves_unreachable"] == 1, PATIENCE, "the agent is unreachable", interval=0.5)


@pytest.mark.timed
def test_a_stuck_leader_exits_and_another_takes_over(elect):  # noqa: F811
    leader, follower = elect(2, max_stall_time="5secs", on_lost_leadership="recontend")
    with stuck(leader):
        eventually(lambda: "has made no progress for 5secs" in leader.log(), PATIENCE, "the leader gives up", interval=0.2)
    assert leader.process.wait(PATIENCE) == 1
    eventually(lambda: metrics(follower.address)["master/elected"] == 1, PATIENCE, "the follower leads", interval=0.5)


def test_a_connection_that_has_carried_http_has_the_same_limit_and_loses_no_message(own_master):
    master = own_master()
    ids = dict(slave_id={"value": "none"}, framework_id={"value": "none"}, executor_id={"value": "e"})
    body = messages.encode(messages.internal("ExecutorToFrameworkMessage", data=bytes(400_000), **ids))
    with stuck(master), http.Connection(master.address, PATIENCE) as connection:
        connection.send("GET", "/health")
        assert connection.receive().status == 200
        for is_within_limit in (True, True, False):
            connection.send_raw(payloads.message("mixed@127.0.0.1:1", "master", "mesos.internal.ExecutorToFrameworkMessage", body))
            assert not is_within_limit or connection.receive().status == 202
        never(lambda: select.select([connection.socket], [], [], 0)[0], 0.5, "the third message is accepted")
    eventually(lambda: metrics(master.address)["master/messages_executor_to_framework"] == 3, PATIENCE, "the messages are handled", interval=0.5)


def test_the_exit_of_a_driver_does_not_overtake_its_unread_calls(own_master):
    master = own_master()
    driver = Driver(master.address, payloads.framework("leaving"))
    with contextlib.closing(driver), stuck(master):
        # More than one connection may have waiting, and few enough for the socket buffers.
        driver.send(driver.encode("KILL", kill={"task_id": {"value": "unknown"}}), 2000)
        driver.call("TEARDOWN")
        eventually(lambda: metrics(master.address)["master/event_queue_messages"] > 1800, 60, "the connection is paused", interval=0.5)
        driver.close()
        eventually(lambda: "link to" in master.log(), PATIENCE, "the link breaks")
    eventually(lambda: http.get_json(master.address, "/frameworks")["completed_frameworks"], 60, "the framework is torn down", interval=0.5)
