"""The agent's protocol against the master: registration, pings, unreachable agents, coming back, updates."""
import uuid

import pytest

from harness import http, messages
from harness.golden import steady
from harness.messages import internal
from harness.sim_agent import CAPABILITIES, SimAgent
from harness.v1_scheduler import capabilities
from harness.waiting import PATIENCE, Timeout, eventually, never, takes

MASTER_FLAGS = {"agent_ping_timeout": "1secs", "max_agent_ping_timeouts": "10"}
AWARE = capabilities("PARTITION_AWARE", "MULTI_ROLE", "RESERVATION_REFINEMENT")
QUICK = 1.0  # what is not answered within this many seconds is taken as dropped


def patience(golden, fact):
    """An answer that is expected may be late."""
    return QUICK if golden.facts.get(fact, "dropped") == "dropped" else PATIENCE


def slaves(master):
    return http.get_json(master.address, "/master/slaves")["slaves"]


def shown_slave(master, agent):
    return next((s for s in slaves(master) if s["id"] == agent.slave_id), None)


def framework(master, scheduler):
    shown = http.get_json(master.address, "/frameworks")
    return next((f for f in shown["frameworks"] + shown["completed_frameworks"] if f["id"] == scheduler.framework_id), None)


def essence(status, **names):
    return {k: status.get(k) for k in ("state", "source", "reason")} | {
        "message": steady(status.get("message", ""), **names), "keys": sorted(status)}


def running(agents, schedulers, aware=True, checkpoint=True, task_id="t", **agent_options):
    """An agent, a framework, and a running, acknowledged task."""
    agent = agents(task_reply="TASK_RUNNING", **agent_options)
    scheduler = schedulers(name="f", roles=["dev"], failover_timeout=1000.0, checkpoint=checkpoint,
                           capabilities=AWARE if aware else capabilities("MULTI_ROLE", "RESERVATION_REFINEMENT")).subscribe()
    offers = scheduler.offers()
    scheduler.launch(offers, [dict(name=task_id, task_id={"value": task_id}, agent_id=offers[0]["agent_id"],
                                   command={"value": "sleep 1000"}, resources=messages.resources(1, 128, role="dev"))])
    scheduler.acknowledge(scheduler.update(task_id))
    agent.wait("StatusUpdateAcknowledgementMessage")
    return agent, scheduler


def framework_info(scheduler):
    """The FrameworkInfo as an agent would report it (v0)."""
    v1 = {k: v for k, v in scheduler.framework.items()}
    return v1


# --- registration

def test_a_registered_agent_gets_an_id_and_the_ping_timeout(master, agents):
    agent = agents()
    master_id = http.get_json(master.address, "/state")["id"]
    assert agent.slave_id.startswith(f"{master_id}-S") and agent.slave_id.rpartition("-S")[2].isdigit()
    registered = agent.wait("SlaveRegisteredMessage")
    assert registered.connection.total_ping_timeout_seconds == 10.0


def test_the_masters_messages_have_upstreams_headers(agents, golden):
    agent = agents()
    message = agent.peer.wait("SlaveRegisteredMessage")
    golden.check("headers with a body", {k: steady(v, master=agent.master.partition("@")[2]) for k, v in message.headers.items()})
    ping = agent.peer.wait("PingSlaveMessage")
    assert ping.sender.startswith("slave-observer(") and message.sender.startswith("master@")


def test_an_agent_that_registers_again_keeps_its_id(agents):
    agent = agents()
    first = agent.slave_id
    agent.register()
    assert agent.slave_id == first


def test_two_agents_get_two_ids(master, agents):
    first, second = agents(), agents()
    assert first.slave_id != second.slave_id and {first.slave_id, second.slave_id} <= {s["id"] for s in slaves(master)}


def test_a_new_registration_at_the_address_of_a_lost_agent_replaces_it(master, agents):
    agent = agents()
    first = agent.slave_id
    agent.disconnect()
    eventually(lambda: not shown_slave(master, agent)["active"], what="disconnected")
    agent.register()
    assert agent.slave_id != first
    eventually(lambda: [s["id"] for s in slaves(master)] == [agent.slave_id], what="only the new one is listed")


REGISTRATIONS = {
    "version 1.0.0": dict(version="1.0.0"), "version 0.28.2": dict(version="0.28.2"), "version garbage": dict(version="garbage"),
    "version empty": dict(version=""), "version 99.0.0": dict(version="99.0.0"), "version with label": dict(version="1.11.0-rc1"),
    "no version": dict(version=None), "no capabilities": dict(agent_capabilities=[]), "no resource version": dict(resource_version_uuid=None),
    "no resources": dict(slave=dict(hostname="h", port=1)),
    "no port": dict(slave=dict(hostname="h", resources=messages.resources(1, 64))),
    "negative cpus": dict(slave=dict(hostname="h", port=1, resources=messages.resources(-1, 64))),
    "an id of its own": dict(slave=dict(hostname="h", port=1, id={"value": "mine"}, resources=messages.resources(1, 64))),
    "an id with a slash": dict(slave=dict(hostname="h", port=1, id={"value": "a/b"}, resources=messages.resources(1, 64))),
    "a domain where the master has none": dict(slave=dict(hostname="h", port=1, domain={"fault_domain": {"region": {"name": "r"}, "zone": {"name": "z"}}})),
    "allocated resources": dict(slave=dict(hostname="h", port=1, resources=messages.resources(1, 64, role="x"))),
    "checkpointed resources without checkpoint": dict(slave=dict(hostname="h", port=1, checkpoint=False, resources=messages.resources(1, 64)),
                                                     checkpointed_resources=messages.resources(1)),
    "no hostname": dict(slave=dict(port=1, resources=messages.resources(1, 64))),
    "no slave at all": dict(slave=None),
    "duplicate attributes": dict(slave=dict(hostname="h", port=1, resources=messages.resources(1, 64), attributes=[
        {"name": "a", "type": "TEXT", "text": {"value": "1"}}, {"name": "a", "type": "TEXT", "text": {"value": "2"}}])),
}


@pytest.mark.parametrize("name", REGISTRATIONS)
def test_a_doubtful_registration_is_taken_or_dropped_as_upstream_does(agents, golden, name):
    # upstream: RegisterSlaveValidationTest.DropInvalidRegistration
    agent = agents(register=False)
    agent.register(wait=False, **REGISTRATIONS[name])
    try:
        agent.wait("SlaveRegisteredMessage", seconds=patience(golden, name))
        verdict = "registered"
    except Timeout:
        verdict = [m.name for m in agent.peer.inbox] or "dropped"
    golden.check(name, verdict)


def test_garbage_in_a_registration_is_dropped_and_the_agent_may_go_on(agents):
    agent = agents(register=False)
    agent.send("RegisterSlaveMessage", body=b"\xff\xfe\xfd")
    agent.send("RegisterSlaveMessage", body=b"")
    agent.register()


def test_what_an_agent_registered_with_is_shown(master, agents, golden):
    agent = agents(attributes=[{"name": "rack", "type": "TEXT", "text": {"value": "x"}}])
    shown = shown_slave(master, agent)
    golden.check("shown agent", {k: shown[k] for k in ("hostname", "attributes", "resources", "active", "deactivated", "version", "capabilities",
                                                       "reserved_resources", "unreserved_resources", "unreserved_resources_full",
                                                       "used_resources", "offered_resources")})
    assert shown["pid"] == agent.pid and shown["port"] == agent.peer.port and "reregistered_time" not in shown


def test_a_returning_agent_without_provider_capability_is_told_its_checkpointed_resources(agents):
    agent = agents(capabilities=[c for c in CAPABILITIES if c != "RESOURCE_PROVIDER"])
    agent.reregister()
    assert not agent.wait("CheckpointResourcesMessage").resources


# --- pings

def test_pings_come_every_timeout_and_say_connected(agents):
    with takes(at_least=4.8):
        agent = agents()
        # At the default interval of 15 s, they would take 75 s.
        eventually(lambda: len(agent.received("PingSlaveMessage")) >= 6, 60, "six pings")
    assert all(p.connected for p in agent.received("PingSlaveMessage"))


def test_a_disconnected_agent_is_pinged_with_connected_false_until_it_comes_back(master, agents):
    agent = agents()
    agent.disconnect()
    since = agent.peer.mark()
    agent.wait("PingSlaveMessage", lambda p: not p.connected, since)
    assert not shown_slave(master, agent)["active"]
    agent.reregister()
    since = agent.peer.mark()
    agent.wait("PingSlaveMessage", lambda p: p.connected, since)
    assert shown_slave(master, agent)["active"] and "reregistered_time" in shown_slave(master, agent)


def test_every_reregistration_sets_its_time(master, agents):
    agent, times = agents(), set()
    for _ in range(3):
        agent.reregister()
        times.add(shown_slave(master, agent)["reregistered_time"])
    assert len(times) == 3


def test_an_agent_that_answers_pings_stays(master, agents):
    agent = agents()
    never(lambda: shown_slave(master, agent) is None, 11.5, "removal")


def tasks_unreachable(master):
    return http.get_json(master.address, "/metrics/snapshot")["master/tasks_unreachable"]


@pytest.mark.parametrize("aware", [True, False])
def test_an_agent_that_stops_answering_becomes_unreachable_and_may_come_back(master, agents, schedulers, golden, aware):
    # upstream: PartitionTest.PartitionedSlave, PartitionTest.ReregisterSlavePartitionAware
    agent, scheduler = running(agents, schedulers, aware)
    names = dict(agent=agent.slave_id, framework=scheduler.framework_id)
    counted = tasks_unreachable(master)
    agent.answers_pings = False
    since = scheduler.mark()
    status = scheduler.update("t", since=since)
    golden.check(f"unreachable, aware {aware}", essence(status, **names))
    assert tasks_unreachable(master) - counted == (1.0 if aware else 0.0)
    assert scheduler.wait("FAILURE", since=since)["failure"] == {"agent_id": {"value": agent.slave_id}}
    assert shown_slave(master, agent) is None
    assert [t["state"] for t in framework(master, scheduler)["unreachable_tasks"]] == [status["state"]]
    assert http.get_json(master.address, "/state")["unreachable_slaves"] >= 1.0
    since = scheduler.mark()
    scheduler.call("RECONCILE", reconcile={"tasks": [{"task_id": {"value": "t"}, "agent_id": {"value": agent.slave_id}}]})
    golden.check(f"unreachable reconciled, aware {aware}", essence(scheduler.update("t", since=since), **names))
    since = scheduler.mark()
    agent.answers_pings = True
    agent.reregister(tasks=[agent.task(scheduler.framework_id, "t", role="dev")], frameworks=[framework_info(scheduler)])
    golden.check(f"back, aware {aware}", essence(scheduler.update("t", since=since), **names))
    back = framework(master, scheduler)
    assert ([t["state"] for t in back["tasks"]], back["unreachable_tasks"]) == (["TASK_RUNNING"], [])


def test_updates_from_an_unreachable_agent_are_dropped(master, agents, schedulers):
    # upstream: PartitionTest.PartitionedSlaveStatusUpdates
    agent, scheduler = running(agents, schedulers)
    agent.answers_pings = False
    scheduler.update("t", "TASK_UNREACHABLE")
    since = scheduler.mark()
    agent.status(scheduler.framework_id, "t", "TASK_FINISHED")
    never(lambda: scheduler.of_type("UPDATE", since), QUICK, "an update")


def test_pongs_after_some_missed_pings_save_the_agent(master, agents):
    agent = agents()
    agent.answers_pings = False
    since = agent.peer.mark()
    eventually(lambda: len(agent.received("PingSlaveMessage", since)) >= 2, 5, "two unanswered pings")
    agent.answers_pings = True
    never(lambda: shown_slave(master, agent) is None, 10, "removal")


# --- disconnection

@pytest.mark.parametrize("aware", [True, False])
def test_tasks_of_a_framework_without_checkpoints_are_lost_with_the_connection(master, agents, schedulers, golden, aware):
    agent, scheduler = running(agents, schedulers, aware, checkpoint=False)
    since = scheduler.mark()
    agent.disconnect()
    golden.check(f"disconnected, aware {aware}", essence(scheduler.update("t", since=since), agent=agent.slave_id, pid=agent.pid,
                                                           framework=scheduler.framework_id))


def test_tasks_of_a_checkpointing_framework_survive_the_connection(master, agents, schedulers):
    agent, scheduler = running(agents, schedulers)
    since = scheduler.mark()
    agent.disconnect()
    eventually(lambda: not shown_slave(master, agent)["active"], what="disconnected")
    agent.reregister(tasks=[agent.task(scheduler.framework_id, "t", role="dev")], frameworks=[framework_info(scheduler)])
    assert not scheduler.of_type("UPDATE", since)
    assert [t["state"] for t in framework(master, scheduler)["tasks"]] == ["TASK_RUNNING"]
    scheduler.offers(since)


def test_an_unregistering_agent_is_removed_and_its_tasks_are_lost(master, agents, schedulers, golden):
    agent, scheduler = running(agents, schedulers)
    since, unreachable = scheduler.mark(), http.get_json(master.address, "/metrics/snapshot")["master/slaves_unreachable"]
    agent.send("UnregisterSlaveMessage", internal("UnregisterSlaveMessage", slave_id={"value": agent.slave_id}))
    golden.check("unregistered", essence(scheduler.update("t", since=since), agent=agent.slave_id))
    eventually(lambda: shown_slave(master, agent) is None, what="removed")
    assert http.get_json(master.address, "/metrics/snapshot")["master/slaves_unreachable"] == unreachable


def test_agents_that_come_and_go_leave_no_processes_behind(master, agents):
    agent = agents(register=False)
    for _ in range(130):
        agent.register()
        agent.send("UnregisterSlaveMessage", internal("UnregisterSlaveMessage", slave_id={"value": agent.slave_id}))
        eventually(lambda: shown_slave(master, agent) is None, what="removed")
    observers = [p["id"] for p in http.get_json(master.address, "/__processes__") if p["id"].startswith("slave-observer")]
    assert len(observers) <= 110


def test_an_agent_cannot_unregister_another(master, agents):
    first, second = agents(), agents()
    second.send("UnregisterSlaveMessage", internal("UnregisterSlaveMessage", slave_id={"value": first.slave_id}))
    never(lambda: shown_slave(master, first) is None, QUICK, "removal")


# --- coming back

def test_tasks_that_a_returning_agent_does_not_know_are_reconciled(agents, schedulers, golden):
    # upstream: MasterSlaveReconciliationTest.ReconcileLostTask
    agent, scheduler = running(agents, schedulers)
    answer = agent.reregister()
    answer.reconciliations[0].statuses[0].timestamp = 0
    golden.check("reconciliations", steady(str(answer.reconciliations), framework=scheduler.framework_id, agent=agent.slave_id))


def test_a_task_the_agent_reports_is_not_reconciled(agents, schedulers):
    agent, scheduler = running(agents, schedulers)
    answer = agent.reregister(tasks=[agent.task(scheduler.framework_id, "t", role="dev")], frameworks=[framework_info(scheduler)])
    assert not answer.reconciliations


def test_a_returning_agent_learns_of_its_frameworks(agents, schedulers, golden):
    agent, scheduler = running(agents, schedulers)
    since = agent.peer.mark()
    agent.reregister(tasks=[agent.task(scheduler.framework_id, "t", role="dev")], frameworks=[framework_info(scheduler)])
    update = agent.wait("UpdateFrameworkMessage", since=since)
    golden.check("UpdateFrameworkMessage", steady(str(update), framework=scheduler.framework_id))


def test_an_unknown_agent_id_is_admitted_with_its_id(master, agents):
    agent = agents(register=False, slave_id=f"old-{uuid.uuid4()}-S0")
    answer = agent.reregister()
    assert answer.slave_id.value == agent.slave_id == shown_slave(master, agent)["id"]


def test_a_framework_known_from_agents_alone_is_recovered_until_it_subscribes(master, agents, schedulers, golden):
    # upstream: MasterTest.RecoveredFramework
    agent = agents(register=False, slave_id=f"old-{uuid.uuid4()}-S0")
    given = f"old-{uuid.uuid4()}-0000"
    scheduler = schedulers(id={"value": given}, name="recovered", roles=["dev"], failover_timeout=1000.0, checkpoint=True, capabilities=AWARE)
    scheduler.framework_id = None
    agent.reregister(tasks=[agent.task(given, "t", role="dev")], frameworks=[scheduler.framework])
    scheduler.framework_id = given
    shown = framework(master, scheduler)
    golden.check("recovered framework", {k: shown[k] for k in ("active", "connected", "recovered", "registered_time", "name", "roles")} | {
        "tasks": [t["state"] for t in shown["tasks"]]})
    response = scheduler.call("REVIVE", expect=None, headers={"Mesos-Stream-Id": "x"})
    golden.check("call of a recovered framework", [response.status, response.text])
    scheduler.subscribe()
    assert scheduler.framework_id == given
    shown = framework(master, scheduler)
    assert (shown["active"], shown["connected"], shown["recovered"]) == (True, True, False)
    since = scheduler.mark()
    scheduler.call("RECONCILE", reconcile={"tasks": []})
    assert scheduler.update("t", since=since)["state"] == "TASK_RUNNING"


def test_an_agent_that_reports_a_removed_framework_is_told_to_shut_it_down(master, agents, schedulers):
    agent, scheduler = running(agents, schedulers)
    agent.disconnect()
    eventually(lambda: not shown_slave(master, agent)["active"], what="disconnected")
    scheduler.call("TEARDOWN")
    scheduler.wait_end()
    since = agent.peer.mark()
    agent.reregister(tasks=[agent.task(scheduler.framework_id, "t", role="dev")], frameworks=[framework_info(scheduler)])
    assert agent.wait("ShutdownFrameworkMessage", since=since).framework_id.value == scheduler.framework_id


def test_a_kill_during_the_agents_absence_is_sent_when_it_is_back(master, agents, schedulers):
    agent, scheduler = running(agents, schedulers)
    agent.disconnect()
    eventually(lambda: not shown_slave(master, agent)["active"], what="disconnected")
    scheduler.kill("t", agent.slave_id)
    since = agent.peer.mark()
    agent.reregister(tasks=[agent.task(scheduler.framework_id, "t", role="dev")], frameworks=[framework_info(scheduler)])
    assert agent.wait("KillTaskMessage", since=since).task_id.value == "t"


REREGISTRATIONS = {
    "another hostname": lambda a, f: dict(slave=dict(a.info, hostname="elsewhere", id={"value": a.slave_id})),
    "other resources": lambda a, f: dict(slave=dict(a.info, resources=messages.resources(8, 8192), id={"value": a.slave_id})),
    "other attributes": lambda a, f: dict(slave=dict(a.info, attributes=[{"name": "n", "type": "TEXT", "text": {"value": "v"}}], id={"value": a.slave_id})),
    "an old version": lambda a, f: dict(version="0.28.0"),
    "a task of no framework": lambda a, f: dict(tasks=[a.task("nobody", "x")]),
    "a task of another agent": lambda a, f: dict(tasks=[dict(a.task(f, "x"), slave_id={"value": "other"})]),
    "a task with an invalid id": lambda a, f: dict(tasks=[a.task(f, "a/b")]),
    "an executor of no framework": lambda a, f: dict(executors=[{"executor_id": {"value": "e"}, "framework_id": {"value": "nobody"}, "command": {"value": "x"}}]),
    "two frameworks of one id": lambda a, f: dict(frameworks=[{"user": "u", "name": "n", "id": {"value": "twice"}}] * 2),
    "two executors of one id": lambda a, f: dict(frameworks=[{"user": "u", "name": "n", "id": {"value": "one"}}], executors=[
        {"executor_id": {"value": "e"}, "framework_id": {"value": "one"}, "command": {"value": "x"}}] * 2),
    "a task with an unknown executor": lambda a, f: dict(frameworks=[{"user": "u", "name": "n", "id": {"value": "two"}}], tasks=[
        a.task("two", "x", executor_id={"value": "nobody"})]),
    "nothing odd": lambda a, f: {},
}


@pytest.mark.parametrize("name", REREGISTRATIONS)
def test_a_doubtful_reregistration_is_taken_or_refused_as_upstream_does(agents, golden, name):
    # upstream: RegisterSlaveValidationTest.DropInvalidReregistration, RegisterSlaveValidationTest.DuplicateExecutorID
    agent = agents()
    since = agent.peer.mark()
    agent.reregister(wait=False, **REREGISTRATIONS[name](agent, "f"))
    try:
        found = agent.peer.wait("", lambda m: m.name.endswith(("SlaveReregisteredMessage", "ShutdownMessage")), since,
                                patience(golden, f"again with {name}"))
        decoded = messages.decode(found.name, found.body)
        verdict = [found.name, steady(getattr(decoded, "message", ""), agent=agent.slave_id)]
    except Timeout:
        verdict = "dropped"
    golden.check(f"again with {name}", verdict)


@pytest.mark.ours_only("this message aborts a 1.11.0 master (failed check in MarkSlaveReachable)")
def test_a_reregistration_without_an_agent_id_is_dropped(master, agents):
    agent = agents()
    since = agent.peer.mark()
    agent.reregister(wait=False, slave=agent.info)
    never(lambda: agent.peer.matching("SlaveReregisteredMessage", since=since), QUICK, "an answer")
    assert shown_slave(master, agent)["active"]


def test_completed_frameworks_of_a_returning_agent_are_taken_without_harm(master, agents):
    agent = agents(register=False, slave_id=f"old-{uuid.uuid4()}-S0")
    given = f"done-{uuid.uuid4()}"
    agent.reregister(completed=[{"framework_info": {"user": "u", "name": "done", "id": {"value": given}},
                                 "tasks": [agent.task(given, "t", "TASK_FINISHED")]}])
    assert shown_slave(master, agent)["active"]


# --- status updates

def test_an_update_of_an_unknown_framework_is_dropped(master, agents, schedulers):
    agent, scheduler = running(agents, schedulers)
    since, invalid = scheduler.mark(), lambda: http.get_json(master.address, "/metrics/snapshot")["master/invalid_status_updates"]
    before = invalid()
    agent.status("nobody", "t", "TASK_FAILED")
    agent.status(scheduler.framework_id, "t", "TASK_FINISHED")
    scheduler.update("t", "TASK_FINISHED")
    assert "TASK_FAILED" not in [event["update"]["status"]["state"] for event in scheduler.of_type("UPDATE", since)]
    shown = framework(master, scheduler)
    assert [task["state"] for task in shown["tasks"] + shown["completed_tasks"]] == ["TASK_FINISHED"]
    assert invalid() == before + 1


def test_an_update_with_an_unknown_agent_id_is_dropped(agents, schedulers):
    agent, scheduler = running(agents, schedulers)
    since = scheduler.mark()
    uuid_, message = agent.status_message(scheduler.framework_id, "t", "TASK_FINISHED")
    message.update.slave_id.value = "unknown"
    agent.send("StatusUpdateMessage", message)
    never(lambda: scheduler.of_type("UPDATE", since), QUICK, "an update")


def test_an_update_of_a_task_unknown_to_the_master_is_forwarded(agents, schedulers):
    agent, scheduler = running(agents, schedulers)
    agent.status(scheduler.framework_id, "surprise", "TASK_RUNNING")
    assert scheduler.update("surprise")["state"] == "TASK_RUNNING"


def test_the_first_terminal_state_wins(master, agents, schedulers, golden):
    agent, scheduler = running(agents, schedulers)
    agent.status(scheduler.framework_id, "t", "TASK_FAILED")
    scheduler.update("t", "TASK_FAILED")
    agent.status(scheduler.framework_id, "t", "TASK_FINISHED")
    scheduler.update("t", "TASK_FINISHED")
    golden.check("terminal twice", [t["state"] for t in framework(master, scheduler)["tasks"]])


def test_the_latest_state_frees_resources_ahead_of_the_update(master, agents, schedulers):
    agent, scheduler = running(agents, schedulers)
    _, message = agent.status_message(scheduler.framework_id, "t", "TASK_RUNNING")
    message.update.latest_state = 2  # TASK_FINISHED
    agent.send("StatusUpdateMessage", message)
    eventually(lambda: shown_slave(master, agent)["used_resources"]["cpus"] == 0.0, what="resources are free")


@pytest.mark.ours_only("this update aborts a 1.11.0 master (wire reference, section 11)")
@pytest.mark.parametrize("what", ["no uuid", "no pid", "neither", "a short uuid"])
def test_an_update_that_aborts_upstream_is_survived(master, agents, schedulers, what):
    agent, scheduler = running(agents, schedulers)
    _, message = agent.status_message(scheduler.framework_id, "t", "TASK_FINISHED", with_uuid="uuid" not in what and what != "neither")
    if what == "a short uuid":
        message.update.uuid = message.update.status.uuid = b"abc"
    if what in ("no pid", "neither"):
        message.ClearField("pid")
    agent.send("StatusUpdateMessage", message)
    agent.status(scheduler.framework_id, "marker", "TASK_RUNNING")
    scheduler.update("marker")
    assert http.get(master.address, "/health").status == 200


@pytest.mark.parametrize("name", ["StatusUpdateMessage", "ReregisterSlaveMessage", "UnregisterSlaveMessage", "UpdateSlaveMessage",
                                  "ExitedExecutorMessage", "ExecutorToFrameworkMessage", "UpdateOperationStatusMessage",
                                  "ReconcileTasksMessage", "AuthenticateMessage", "NoSuchMessage"])
def test_a_message_without_its_required_fields_or_from_nobody_is_survived(master, agents, name):
    agent = agents()
    for body in (b"", b"\x00", b"\x0a\xff\xff\xff\xff\x0f", b"\x0a\x00"):
        agent.peer.send(agent.master, f"mesos.internal.{name}", body)
    stranger = SimAgent(master.address)
    stranger.send(name, body=b"\x0a\x00")
    stranger.close()
    assert shown_slave(master, agent)["active"] and http.get(master.address, "/health").status == 200


# --- operator calls on agents

def operate(master, type, **body):
    return http.post_json(master.address, "/api/v1", {"type": type, type.lower(): body})


def test_a_gone_agent_is_shut_down_and_stays_away(master, agents, schedulers, golden):
    agent, scheduler = running(agents, schedulers)
    since, mine = scheduler.mark(), agent.peer.mark()
    response = operate(master, "MARK_AGENT_GONE", agent_id={"value": agent.slave_id})
    assert (response.status, response.body) == (200, b"")
    golden.check("gone", essence(scheduler.update("t", since=since), agent=agent.slave_id))
    golden.check("gone: to the agent", agent.wait("ShutdownMessage", since=mine).message)
    mine = agent.peer.mark()
    agent.reregister(wait=False)
    golden.check("gone: again", agent.wait("ShutdownMessage", since=mine).message)
