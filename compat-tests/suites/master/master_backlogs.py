"""What waits in the master for a rate limit, a plug-in, or a peer that has stopped reading or writing (docs/reference/requirements.md)."""

import concurrent.futures
import contextlib
import json
import pathlib

import pytest

from harness import http, messages
from harness.load import PATIENCE, payloads
from harness.load.clients import PROTOBUF, SCHEDULER_API, Driver, HttpScheduler, Subscriber, metrics, peak_mib
from harness.long import long
from harness.plugins import Plugin, modules
from harness.sim_agent import SimAgent
from harness.waiting import eventually, never

MIB = 1 << 20
#: 4 KB that take about 5 MB once they are decoded.
HEAVY = {"operations": [{}] * 2000}
CALLS = 100
#: Lets one message through while a test runs.
SLOW_LIMIT = json.dumps({"limits": [{"principal": "slow", "qps": 0.0001}]})


@pytest.fixture
def closing():
    with contextlib.ExitStack() as stack:
        yield lambda thing: stack.enter_context(contextlib.closing(thing))


def slow_driver(master):
    return Driver(master.address, payloads.framework("slow") | {"principal": "slow"})


def received(master):
    return metrics(master.address)["frameworks/slow/messages_received"]


def launch(agent, offer_id, agent_field):
    task = dict(name="task", task_id={"value": "task"}, resources=messages.resources(1, 128, role="web"), command={"value": "true"})
    task[agent_field] = {"value": agent.slave_id}
    return dict(offer_ids=[{"value": offer_id}], operations=[{"type": "LAUNCH", "launch": {"task_infos": [task]}}])


def first_offer(master):
    offers = eventually(lambda: [offer for each in http.get_json(master.address, "/frameworks")["frameworks"] for offer in each["offers"]], 60)
    return offers[0]["id"]


def is_kept_open(client):
    """Whether the server's end of a local connection is ESTABLISHED. A client that does not read cannot see its end."""
    ports = [f"{address[1]:04X}" for address in (client.getpeername(), client.getsockname())]
    rows = (line.split() for line in pathlib.Path("/proc/net/tcp").read_text().splitlines())
    return any([row[1][-4:], row[2][-4:]] == ports and row[3] == "01" for row in rows)


def test_calls_that_wait_for_a_rate_limit_stay_encoded(own_master, closing):
    master = own_master(rate_limits=SLOW_LIMIT)
    driver, before = closing(slow_driver(master)), peak_mib(master)
    driver.send(driver.encode("ACCEPT", accept=HEAVY), CALLS)
    eventually(lambda: received(master) == CALLS, PATIENCE, "all calls are queued", interval=0.5)
    assert peak_mib(master) - before < 150


@long
@pytest.mark.ours_only("Apache Mesos has no plug-in programs")
def test_calls_that_wait_for_a_plugin_stay_encoded(own_master, closing, tmp_path):
    plugin = Plugin(tmp_path, "hung", ["HOOK"], "def DecorateLaunchLabels(request, context): time.sleep(1000)")
    master = own_master(modules=modules(plugin), hooks="hung")
    plugin.wait_ready(master)
    agent, driver = closing(SimAgent(master.address)).register(), closing(slow_driver(master))
    driver.call("REVIVE")
    accept, before = launch(agent, first_offer(master), "slave_id"), peak_mib(master)
    driver.send(driver.encode("ACCEPT", accept=accept) + driver.encode("ACCEPT", accept=HEAVY) * CALLS)
    eventually(lambda: received(master) == CALLS + 2, PATIENCE, "all calls are queued", interval=0.5)
    plugin.wait_called("DecorateLaunchLabels")
    assert peak_mib(master) - before < 150


@long
@pytest.mark.ours_only("Apache Mesos queues them without a limit")
def test_a_driver_is_paused_while_256_mib_wait_for_its_rate_limit(own_master, closing):
    master = own_master(rate_limits=SLOW_LIMIT)
    driver = closing(slow_driver(master))
    call = driver.encode("MESSAGE", message=dict(slave_id={"value": "none"}, executor_id={"value": "e"}, data=bytes(MIB)))
    with concurrent.futures.ThreadPoolExecutor(1) as pool, contextlib.closing(driver):
        sending = pool.submit(driver.send, call, 400)
        eventually(lambda: received(master) >= 256, PATIENCE, "256 MiB are queued", interval=0.5)
        never(lambda: received(master) > 260 or sending.done(), 3, "the master reads on", interval=0.5)


@long
@pytest.mark.ours_only("Apache Mesos queues events without a limit")
def test_the_connection_of_an_operator_that_never_reads_is_closed(own_master, closing):
    master = own_master()
    subscriber = closing(Subscriber(master.address))
    assert is_kept_open(subscriber.connection.socket)
    for number in range(150):
        # The URL is in two events.
        info = payloads.framework(f"large-{number}") | {"webui_url": "u" * MIB}
        with contextlib.closing(HttpScheduler(master.address, info)) as scheduler:
            scheduler.call("TEARDOWN")
    eventually(lambda: "Dropping the events that are queued for" in master.log(), PATIENCE, "the master gives up", interval=1)
    eventually(lambda: not is_kept_open(subscriber.connection.socket), PATIENCE, "the connection is closed", interval=0.5)


@long
@pytest.mark.ours_only("Apache Mesos has no budget for messages")
def test_a_stalled_message_is_closed_when_another_needs_its_memory(own_master, closing):
    master = own_master()
    head = payloads.message_head("stalled@127.0.0.1:1", "master", "mesos.scheduler.Call", f"Content-Length: {255 * MIB}")
    # The first uses most of the budget, and the second is the one message that may exceed it.
    for size in (250 * MIB, 100 * MIB):
        closing(http.Connection(master.address, PATIENCE)).send_raw(head + bytes(size))
    agent, driver = closing(SimAgent(master.address)).register(), closing(Driver(master.address, payloads.framework("large")))
    driver.call("MESSAGE", message=dict(slave_id={"value": agent.slave_id}, executor_id={"value": "e"}, data=bytes(10 * MIB)))
    assert len(agent.wait("FrameworkToExecutorMessage", seconds=PATIENCE).data) == 10 * MIB
    assert "a large message has stalled" in master.log()


@long
@pytest.mark.ours_only("Apache Mesos holds no calls")
def test_an_offer_waits_for_the_held_accept_of_a_scheduler_that_is_far_behind(own_master, closing):
    master = own_master(offer_timeout="5secs")
    first = closing(SimAgent(master.address, cpus=0, mem=0)).register()
    scheduler = closing(HttpScheduler(master.address, payloads.framework("behind"), offers=True))
    ids = dict(slave_id={"value": first.slave_id}, framework_id={"value": "behind"}, executor_id={"value": "e"})
    for _ in range(210):
        first.send("ExecutorToFrameworkMessage", messages.internal("ExecutorToFrameworkMessage", data=bytes(MIB), **ids))
    eventually(lambda: metrics(master.address)["master/valid_executor_to_framework_messages"] == 210, PATIENCE, "280 MiB are queued", interval=0.5)
    # Reading a little at a time keeps the stream open and the calls held.
    pieces, agent = scheduler.pieces(), closing(SimAgent(master.address)).register()
    call = scheduler.encode("ACCEPT", accept=launch(agent, first_offer(master), "agent_id"))
    closing(http.Connection(master.address)).send("POST", SCHEDULER_API, scheduler.stream_id | {"Content-Type": PROTOBUF}, call)
    never(lambda: next(pieces) and agent.received("RunTaskMessage"), 15, "the call is handled", interval=0.5)
    scheduler.tally()
    assert agent.wait("RunTaskMessage", seconds=60).task.task_id.value == "task"
