"""The master at its limits: floods of calls, the largest documented requests, and its own delays. `master_load` mixes such loads."""

import concurrent.futures
import contextlib
import json
import threading

import pytest

from harness import http, messages
from harness.load import PATIENCE, payloads
from harness.load.clients import JSON, PROTOBUF, SCHEDULER_API, Driver, HttpScheduler, metrics, peak_mib, stopped
from harness.load.encodings import Sender
from harness.load.fleet import Fleet
from harness.long import long
from harness.pid_scheduler import PidScheduler
from harness.sim_agent import SimAgent
from harness.waiting import eventually

MIB = 1 << 20
LARGEST_BODY = 64 * MIB
LARGEST_MESSAGE = 256 * MIB
TASKS_PER_AGENT = 100
#: The timeout that a stopped master exceeds, in seconds. A test must stop the master within this time.
TIMEOUT = 5

timers_first = pytest.mark.ours_only("Apache Mesos runs an expired timer before it reads what has arrived")


def only_long(*values):
    return [pytest.param(*value, marks=long) if isinstance(value, tuple) else pytest.param(value, marks=long) for value in values]


@pytest.fixture
def closing():
    """Closes its argument when the test ends."""
    with contextlib.ExitStack() as stack:
        yield lambda thing: stack.enter_context(contextlib.closing(thing))


@pytest.fixture
def leader(own_master):
    """A master that does not remove agents while a test keeps the machine busy."""
    return own_master(max_agent_ping_timeouts=100, allocation_interval="100ms")


def add_tasks(closing, master, owner, count):
    closing(Fleet(master.address)).join("agent", count // TASKS_PER_AGENT, [owner] * TASKS_PER_AGENT)


def about(*task_ids):
    return {"tasks": [{"task_id": {"value": task_id}} for task_id in task_ids]}


def message_to(agent, data):
    """The fields of a v0 MESSAGE call."""
    return dict(slave_id={"value": agent.slave_id}, executor_id={"value": "e"}, data=data)


def received(agent, name, count):
    """The first `count` messages of that name, not decoded."""
    eventually(lambda: len(agent.peer.matching(name)) >= count, PATIENCE, f"{count} of {name}", interval=0.1)
    return agent.peer.matching(name)[:count]


def data_for_executors(agent, count):
    return [messages.decode(message.name, message.body).data for message in received(agent, "FrameworkToExecutorMessage", count)]


def subscribing(master, info):
    """A v0 scheduler that has sent SUBSCRIBE. Unlike `Driver`, it decodes what it receives."""
    scheduler = PidScheduler(master.address)
    scheduler.framework, scheduler.framework_id = info, info["id"]["value"]
    return scheduler.subscribe(wait=False, force=True)


def wait_for_metric(master, name, value):
    eventually(lambda: metrics(master.address)[name] == value, PATIENCE, f"{name} is {value}", interval=0.1)


# Floods of calls


@pytest.mark.parametrize("api", [HttpScheduler, Driver])
@pytest.mark.parametrize(("tasks", "calls"), [(500, 20), *only_long((20_000, 100))])
def test_a_scheduler_that_repeats_reconciliation_and_reads_promptly_gets_every_update(leader, closing, api, tasks, calls):
    add_tasks(closing, leader, "prompt", tasks)
    scheduler = closing(api(leader.address, payloads.framework("prompt", failover_timeout=0)))
    updates = scheduler.updates if api is Driver else scheduler.tally()
    scheduler.send(scheduler.encode("RECONCILE", reconcile={}), calls)
    updates.wait(tasks * calls)
    assert metrics(leader.address)["master/tasks_running"] == tasks
    assert (updates.count, updates.ended) == (tasks * calls, False)


@pytest.mark.parametrize(("tasks", "calls", "least_bytes"), [(1000, 20, 6 * MIB), *only_long((20_000, 50, 256 * MIB))])
def test_a_scheduler_that_reads_only_after_its_calls_gets_every_update_in_order(leader, closing, tasks, calls, least_bytes):
    add_tasks(closing, leader, "late", tasks)
    agent = closing(SimAgent(leader.address)).register()
    scheduler = closing(HttpScheduler(leader.address, payloads.framework("late", failover_timeout=0)))

    def send_from_executor(name):
        fields = dict(message_to(agent, b"data"), framework_id={"value": "late"}, executor_id={"value": name})
        agent.send("ExecutorToFrameworkMessage", messages.internal("ExecutorToFrameworkMessage", **fields))

    # Each event contains one of four characters: "(" comes before the calls, "^" after each call, and ")" at the end.
    send_from_executor("(")
    wait_for_metric(leader, "master/valid_executor_to_framework_messages", 1)
    for _ in range(calls):
        scheduler.call("RECONCILE", reconcile={})
        scheduler.call("RECONCILE", reconcile=about("^"))
    send_from_executor(")")

    others = bytes(set(range(256)) - set(f"(^){payloads.TASK_MARK}".encode()))
    marks, size = bytearray(), 0
    for piece in scheduler.pieces():
        marks, size = marks + piece.translate(None, others), size + len(piece)
        if b")" in piece:
            break
    runs = [(len(run), run.strip(payloads.TASK_MARK)) for run in marks.decode().split("^")]
    assert runs == [(tasks + 1, "(")] + [(tasks, "")] * (calls - 1) + [(1, ")")]
    assert size > least_bytes


@pytest.mark.ours_only("Apache Mesos handles all calls in the order of their arrival")
@pytest.mark.parametrize(("tasks", "calls"), [(1000, 100), *only_long((20_000, 100))])
def test_a_call_of_another_framework_overtakes_a_flood_of_pipelined_calls(leader, closing, tasks, calls):
    add_tasks(closing, leader, "flood", tasks)
    agent = closing(SimAgent(leader.address)).register()
    flood, other = (closing(Driver(leader.address, payloads.framework(name))) for name in ("flood", "other"))
    with stopped(leader):
        flood.send(flood.encode("RECONCILE", reconcile={}) * calls + flood.encode("MESSAGE", message=message_to(agent, b"end of the flood")))
        other.call("MESSAGE", message=message_to(agent, b"other"))
    assert data_for_executors(agent, 2) == [b"other", b"end of the flood"]
    flood.updates.wait(tasks * calls)


@pytest.mark.parametrize("transport", ["messages", "http"])
@pytest.mark.parametrize("count", [8, *only_long(16)])
def test_small_calls_that_are_large_once_decoded_stay_within_the_memory_budget(leader, closing, transport, count):
    body = payloads.v0_call("unknown", "ACCEPT", accept={"operations": [{}] * 130_000})
    assert 250 << 10 < len(body) < 256 << 10
    if transport == "http":

        def post(number):
            headers = {"Content-Type": PROTOBUF, "Mesos-Stream-Id": str(number)}
            return http.request(leader.address, "POST", SCHEDULER_API, headers, body, PATIENCE).status

        with concurrent.futures.ThreadPoolExecutor(count) as pool:
            # The framework is unknown (400), unless a limit refuses the call first.
            assert set(pool.map(post, range(count))) <= {400, 413, 503}
    else:
        driver = closing(Driver(leader.address, payloads.framework("sender")))
        driver.send(payloads.message(driver.pid, "master", "mesos.scheduler.Call", body), count)
        # The master handles the messages of one connection in order.
        driver.call("RECONCILE", reconcile=about("last"))
        driver.updates.wait(1)
    assert peak_mib(leader) < 1536


# The limits of docs/reference/configuration.md. `saved_input` exceeds them, and `ordinary_clients` tests the time limit.


@pytest.mark.parametrize("encoding", ["protobuf", *only_long("protobuf-gzip", "protobuf-chunked", "json", "json-gzip", "json-chunked")])
def test_a_call_just_below_64_mib_is_carried_out(leader, closing, encoding):
    agent, sender = closing(SimAgent(leader.address)).register(), closing(Sender(leader.address, "large", encoding))
    body, size = sender.message_below(LARGEST_BODY, agent.slave_id)
    sender.send(body)
    assert [len(data) for data in data_for_executors(agent, 1)] == [size]


@long
@pytest.mark.parametrize("encoding", ["v0", "v0-gzip", "v0-chunked"])
def test_a_message_just_below_256_mib_is_handled(leader, closing, encoding):
    agent, sender = closing(SimAgent(leader.address)).register(), closing(Sender(leader.address, "large", encoding))
    body, size = sender.message_below(LARGEST_MESSAGE, agent.slave_id)
    sender.send(body)
    assert [len(data) for data in data_for_executors(agent, 1)] == [size]


@long
@pytest.mark.parametrize(("encoding", "count", "limit"), [("protobuf", 4, LARGEST_BODY), ("v0", 3, 200 * MIB)])
def test_large_calls_that_arrive_together_are_all_carried_out(leader, closing, encoding, count, limit):
    agents = [closing(SimAgent(leader.address)).register() for _ in range(count)]
    senders = [closing(Sender(leader.address, f"large-{number}", encoding)) for number in range(count)]
    bodies, sizes = zip(*(sender.message_below(limit, agent.slave_id) for sender, agent in zip(senders, agents, strict=True)), strict=True)
    with concurrent.futures.ThreadPoolExecutor(count) as pool:
        list(pool.map(Sender.send, senders, bodies))
    assert tuple(len(data_for_executors(agent, 1)[0]) for agent in agents) == sizes


@long
@pytest.mark.parametrize("encoding", ["json", "json-gzip", "json-chunked", "protobuf", "protobuf-gzip", "protobuf-chunked", "v0", "v0-chunked"])
def test_one_call_launches_20000_tasks(leader, closing, encoding):
    agent = closing(SimAgent(leader.address, cpus=2001, mem=1_000_000, disk=100_000, ports=((1, 20_000),))).register()
    sender = closing(Sender(leader.address, "launcher", encoding))
    sender.send(sender.encode("REVIVE"))
    (offer,) = eventually(lambda: [offer for each in http.get_json(leader.address, "/frameworks")["frameworks"] for offer in each["offers"]])

    def launch(number):
        task = dict(name="task", task_id={"value": str(number)}, agent_id={"value": agent.slave_id}, command={"value": "true"})
        task["labels"] = {"labels": [{"key": f"LABEL_{n}", "value": "value"} for n in range(8)]}
        task["command"]["environment"] = {"variables": [{"name": f"SETTING_{n}", "value": "value"} for n in range(25)]}
        return {"type": "LAUNCH", "launch": {"task_infos": [task | {"resources": messages.resources(0.1, 32, 1, ((number, number),), role="web")}]}}

    sender.send(sender.encode("ACCEPT", accept=dict(offer_ids=[{"value": offer["id"]}], operations=[launch(1 + n) for n in range(20_000)])))
    assert len({message.body for message in received(agent, "RunTaskMessage", 20_000)}) == 20_000


def test_connections_that_announce_large_messages_and_stall_do_not_block_small_ones(leader, closing):
    head = payloads.message_head("stalled@127.0.0.1:1", "master", "mesos.scheduler.Call", f"Content-Length: {LARGEST_MESSAGE - 1}")
    for _ in range(8):
        closing(http.Connection(leader.address, PATIENCE)).send_raw(head + bytes(300_000))
    agent, driver = closing(SimAgent(leader.address)).register(), closing(Driver(leader.address, payloads.framework("small")))
    driver.call("MESSAGE", message=message_to(agent, b"small"))
    assert agent.wait("FrameworkToExecutorMessage", seconds=60).data == b"small"
    assert http.get(leader.address, "/health").status == 200


# The master's own delays


@pytest.mark.timed
@timers_first
def test_a_pong_that_was_sent_in_time_counts_although_the_master_was_stopped(own_master, closing):
    master = own_master(agent_ping_timeout=f"{TIMEOUT}secs", max_agent_ping_timeouts=1)
    agent = closing(SimAgent(master.address, pings=False)).register()
    ping = agent.peer.wait("PingSlaveMessage")
    with stopped(master, TIMEOUT + 1):
        agent.peer.send(ping.sender, "mesos.internal.PongSlaveMessage")
        agent.answers_pings = True

    def decided():
        """The third ping shows that the master still watches the agent after it has handled the expired timer."""
        return len(agent.peer.matching("PingSlaveMessage")) >= 3 or metrics(master.address)["master/slave_unreachable_scheduled"]

    eventually(decided, 60, "pings continue", interval=0.5)
    counters = metrics(master.address)
    assert (counters["master/slave_unreachable_scheduled"], counters["master/slaves_active"]) == (0, 1)


@timers_first
@pytest.mark.parametrize("api", ["v0", "v1"])
def test_a_resubscription_that_was_sent_in_time_counts_although_the_master_was_stopped(leader, closing, api):
    info = payloads.framework("returning", failover_timeout=TIMEOUT)
    add_tasks(closing, leader, "returning", TASKS_PER_AGENT)
    (Driver if api == "v0" else HttpScheduler)(leader.address, info).close()
    eventually(lambda: "to failover" in leader.log(), what="the failover timeout starts")
    with stopped(leader, TIMEOUT + 1):
        if api == "v0":
            scheduler = closing(subscribing(leader, info))
        else:
            connection = closing(http.Connection(leader.address, PATIENCE))
            call = dict(type="SUBSCRIBE", framework_id=info["id"], subscribe={"framework_info": info})
            connection.send("POST", SCHEDULER_API, {"Content-Type": JSON}, json.dumps(call).encode())
    if api == "v0":
        assert scheduler.peer.wait("Message", seconds=60).name == "mesos.internal.FrameworkRegisteredMessage"
    else:
        assert connection.head().status == 200
        assert json.loads(http.RecordStream(connection).next())["type"] == "SUBSCRIBED"
    assert metrics(leader.address)["master/tasks_running"] == TASKS_PER_AGENT


@timers_first
@pytest.mark.parametrize("api", ["v0", "v1"])
def test_an_accept_that_was_sent_in_time_counts_although_the_master_was_stopped(own_master, closing, api):
    master, info = own_master(offer_timeout=f"{TIMEOUT}secs"), payloads.framework("accepting")
    agent = closing(SimAgent(master.address)).register()
    if api == "v0":
        scheduler = closing(subscribing(master, info))
        offer_id = scheduler.offers(seconds=60)[0].id.value
    else:
        scheduler = closing(HttpScheduler(master.address, info, offers=True))
        offer_id = next(event for event in iter(scheduler.event, None) if event["type"] == "OFFERS")["offers"]["offers"][0]["id"]["value"]
    task = dict(name="task", task_id={"value": "task"}, resources=messages.resources(1, 128), command={"value": "true"})
    task["slave_id" if api == "v0" else "agent_id"] = {"value": agent.slave_id}
    accept = dict(offer_ids=[{"value": offer_id}], operations=[{"type": "LAUNCH", "launch": {"task_infos": [task]}}])
    with stopped(master, TIMEOUT + 1):
        if api == "v0":
            scheduler.call("ACCEPT", accept=accept)
        else:
            headers = scheduler.stream_id | {"Content-Type": PROTOBUF}
            closing(http.Connection(master.address)).send("POST", SCHEDULER_API, headers, scheduler.encode("ACCEPT", accept=accept))
    assert agent.wait("RunTaskMessage", seconds=60).task.task_id.value == "task"


@pytest.mark.timed
@pytest.mark.parametrize("socket_is_full", [False, True], ids=["silent", "full-socket"])
def test_a_dead_agent_is_detected_under_a_constant_flood(own_master, closing, socket_is_full):
    master = own_master(agent_ping_timeout="1secs", max_agent_ping_timeouts=2)
    driver, done = closing(Driver(master.address, payloads.framework("flood"))), threading.Event()
    tasks, calls_ahead = 100, 30
    call = driver.encode("RECONCILE", reconcile=about(*map(str, range(tasks))))

    def flood():
        """Keeps `calls_ahead` calls waiting for the master."""
        answered = 0
        driver.send(call, calls_ahead)
        while not done.is_set():
            answered += tasks
            driver.updates.wait(answered)
            driver.send(call)

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        flooding = pool.submit(flood)
        try:
            agent = closing(SimAgent(master.address, pings=False)).register()
            if socket_is_full:
                agent.peer.handlers.append(lambda _: done.wait())
                other = closing(Driver(master.address, payloads.framework("other")))
                for data in (b"blocks the reader", bytes(16 * MIB)):
                    other.call("MESSAGE", message=message_to(agent, data))
            wait_for_metric(master, "master/slave_unreachable_completed", 1)
            assert not flooding.done()
        finally:
            done.set()
        flooding.result()
