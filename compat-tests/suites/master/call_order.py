"""A call that has arrived whole is carried out in its framework's order, also if its client closes or is replaced.

See docs/reference/requirements.md.
"""

import concurrent.futures
import contextlib
import json

import pytest

from harness import http, messages
from harness.load import PATIENCE, payloads
from harness.load.clients import JSON, Driver, HttpScheduler, metrics, stopped
from harness.plugins import Plugin, modules
from harness.sim_agent import SimAgent
from harness.waiting import eventually

#: Their requests fit into a new connection's receive buffer, so all of them have arrived when they are written.
CALLS = 100
AUTHENTICATOR = """
    def Authenticate(request, context):
        while "mesos-stream-id" in request.headers and not (DIRECTORY / "go").exists():
            time.sleep(0.02)
        return dict(principal=dict(value="anybody"))
"""

loses_calls = pytest.mark.ours_only("Apache Mesos can drop the calls of a client that has closed or is replaced")


@pytest.fixture
def closing():
    with contextlib.ExitStack() as stack:
        yield lambda thing: stack.enter_context(contextlib.closing(thing))


def numbered(scheduler, agent, count):
    """MESSAGE calls, whose order the agent sees."""
    ids = {"slave_id" if isinstance(scheduler, Driver) else "agent_id": {"value": agent.slave_id}, "executor_id": {"value": "e"}}
    return [scheduler.encode("MESSAGE", message=dict(ids, data=b"%d" % number)) for number in range(count)]


def assert_received_in_order(agent, count):
    eventually(lambda: len(agent.peer.matching("FrameworkToExecutorMessage")) >= count, 60, f"{count} calls reach the agent")
    numbers = [int(messages.decode(each.name, each.body).data) for each in agent.peer.matching("FrameworkToExecutorMessage")]
    assert numbers == list(range(count))


def frameworks(master):
    return [each["id"] for each in http.get_json(master.address, "/frameworks")["frameworks"]]


def test_pipelined_calls_are_carried_out_in_order(own_master, closing):
    master = own_master()
    agent, scheduler = closing(SimAgent(master.address)).register(), closing(HttpScheduler(master.address, payloads.framework("f")))
    with scheduler.pipeline(numbered(scheduler, agent, CALLS)) as connection:
        assert {connection.receive().status for _ in range(CALLS)} == {202}
    assert_received_in_order(agent, CALLS)


@loses_calls
@pytest.mark.parametrize("count", [0, CALLS])
def test_a_scheduler_writes_its_last_calls_and_exits(own_master, closing, count):
    master = own_master()
    agent, scheduler = closing(SimAgent(master.address)).register(), HttpScheduler(master.address, payloads.framework("f"))
    with stopped(master):
        scheduler.pipeline([*numbered(scheduler, agent, count), scheduler.encode("TEARDOWN")]).close()
        scheduler.close()
    assert_received_in_order(agent, count)
    eventually(lambda: not frameworks(master), 60, "the teardown")


@loses_calls
def test_an_operator_writes_changes_between_reads_and_exits(own_master):
    master, roles = own_master(), ["a", "b", "c"]
    with stopped(master), http.Connection(master.address) as connection:
        for role in roles:
            change = {"type": "UPDATE_WEIGHTS", "update_weights": {"weight_infos": [{"role": role, "weight": 2}]}}
            connection.send("GET", "/state")
            for call in ({"type": "GET_STATE"}, change):
                connection.send("POST", "/api/v1", {"Content-Type": JSON}, json.dumps(call).encode())
    eventually(lambda: sorted(each["role"] for each in http.get_json(master.address, "/weights")) == roles, 60, "all weights are set")


@loses_calls
@pytest.mark.parametrize(("successor", "old_exits"), [(HttpScheduler, True), (Driver, False)])
def test_a_successor_waits_for_calls_that_are_being_authenticated_and_not_for_later_ones(own_master, closing, tmp_path, successor, old_exits):
    """If the old scheduler exits, the failover timeout must wait too."""
    plugin = Plugin(tmp_path, "slow", ["HTTP_AUTHENTICATOR"], AUTHENTICATOR)
    master = own_master(modules=modules(plugin), http_framework_authenticators=plugin.name, authenticate_http_frameworks="true")
    plugin.wait_ready(master)
    info = payloads.framework("f", failover_timeout=0) | {"principal": "anybody"}
    agent, old = closing(SimAgent(master.address)).register(), closing(HttpScheduler(master.address, info))
    old.pipeline(numbered(old, agent, 10)).close()
    if old_exits:
        old.close()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        new = pool.submit(successor, master.address, info)
        eventually(lambda: all(metrics(master.address)["master/event_queue_messages"] for _ in range(2)), 60, "the SUBSCRIBE waits")
        late = closing(old.pipeline([old.encode("TEARDOWN")]))
        (plugin.directory / "go").touch()
        closing(new.result(PATIENCE))
    assert_received_in_order(agent, 10)
    assert late.receive().status in (400, 403)
    assert frameworks(master) == ["f"]


@loses_calls
def test_a_successor_waits_for_a_driver_that_has_used_up_its_time_slice(own_master, closing):
    master, info = own_master(), payloads.framework("f")
    agent, old = closing(SimAgent(master.address)).register(), closing(Driver(master.address, info))
    slow = old.encode("RECONCILE", reconcile={"tasks": [{"task_id": {"value": str(number)}} for number in range(1000)]})
    old.send(slow * 10 + b"".join(numbered(old, agent, CALLS)))
    old.confirmed.wait(1 + 10 + CALLS)
    closing(Driver(master.address, info))
    assert_received_in_order(agent, CALLS)


@loses_calls
@pytest.mark.parametrize("successor", [HttpScheduler, Driver])
def test_a_successor_waits_for_rate_limited_calls(own_master, closing, successor):
    master = own_master(rate_limits=json.dumps({"aggregate_default_qps": 2 * CALLS}))
    info = payloads.framework("f", failover_timeout=0)
    agent, old = closing(SimAgent(master.address)).register(), closing(Driver(master.address, info))
    old.send(b"".join(numbered(old, agent, CALLS)))
    old.confirmed.wait(1 + CALLS)
    closing(successor(master.address, info))
    assert_received_in_order(agent, CALLS)
    assert frameworks(master) == ["f"]
