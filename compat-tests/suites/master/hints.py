"""Common mistakes of frameworks: both masters answer alike, and the log of ours has the cure, once."""

import json
import uuid

import pytest
from harness import cluster as clusters
from harness import http
from harness.logs import logged
from harness.messages import internal, scalar
from harness.pid_scheduler import PidScheduler
from harness.v1_scheduler import capabilities
from harness.v1_tasks import dev, group, task


@pytest.fixture(scope="module")
def master(target):
    own = {"log_format": "json"} if target == "ours" else {}
    daemon = clusters.start_master(target, agent_ping_timeout="1secs", max_agent_ping_timeouts=60, allocation_interval="50ms", **own)
    yield daemon
    daemon.remove()


def hints(master, who):
    """(topic, sentence) of all that were made so far."""
    mark = uuid.uuid4().hex
    http.get(master.address, f"/master/flags?{mark}")
    logged(master, mark)
    lines = [json.loads(line) for line in master.log().split("\n")[:-1] if f"Hint for framework {who}" in line]
    return [(line["reason"], line["message"]) for line in lines]


def hinted_once(master, scheduler, topic, ending):
    if master.kind == "ours":
        (text,) = master.until(lambda: [text for said, text in hints(master, scheduler.framework_id) if said == topic], 20, topic)
        assert text.endswith(ending)


def launched(scheduler, agent, **more):
    offers = scheduler.subscribe().offers()
    scheduler.launch(offers, [task("t", offers[0], **more)], filters={"refuse_seconds": 3600})
    agent.wait("RunTaskMessage")
    return scheduler


def report(agent, scheduler, state, **more):
    since = scheduler.mark()
    agent.status(scheduler.framework_id, "t", state, **more)
    return scheduler.update("t", state, since)


def test_an_update_is_not_acknowledged(master, agents, schedulers):
    agent = agents()
    scheduler = launched(schedulers(), agent)
    for _ in range(20):
        report(agent, scheduler, "TASK_RUNNING", uuid=b"0123456789abcdef")
    hinted_once(master, scheduler, "unacknowledged_update", "Send ACKNOWLEDGE with the agent_id, task_id and uuid of each status that has a uuid")


@pytest.mark.ours_only("1.11.0 gives no hints")
def test_a_correct_framework_gets_no_hint_though_an_update_is_repeated_after_its_failover(master, agents, schedulers):
    agent = agents()
    first = launched(schedulers(failover_timeout=60), agent)
    first.acknowledge(report(agent, first, "TASK_STARTING"))
    report(agent, first, "TASK_RUNNING", uuid=b"0123456789abcdef")
    first.close()
    second = schedulers(**first.framework).subscribe()
    second.acknowledge(report(agent, second, "TASK_RUNNING", uuid=b"0123456789abcdef"))
    assert {topic for topic, _ in hints(master, first.framework_id)} <= {"held_offer"}  # on a slow machine


def test_the_status_of_an_operation_is_not_acknowledged(master, agents, schedulers):
    agent, scheduler = agents(), dev(schedulers).subscribe()
    wanted = [scalar("cpus", 1, reservations=[{"type": "DYNAMIC", "role": "dev"}])]
    scheduler.accept(scheduler.offers(), [{"type": "RESERVE", "id": {"value": "r"}, "reserve": {"resources": wanted}}])
    ids = dict(framework_id={"value": scheduler.framework_id}, slave_id={"value": agent.slave_id},
               operation_uuid={"value": agent.wait("ApplyOperationMessage").operation_uuid.value})
    status = dict(state="OPERATION_FINISHED", operation_id={"value": "r"}, uuid={"value": b"0123456789abcdef"})
    for _ in range(3):
        since = scheduler.mark()
        agent.send("UpdateOperationStatusMessage", internal("UpdateOperationStatusMessage", status=status, latest_status=status, **ids))
        scheduler.wait("UPDATE_OPERATION_STATUS", since=since)
    hinted_once(master, scheduler, "unacknowledged_operation", "Send ACKNOWLEDGE_OPERATION_STATUS for each status that has a uuid")


@pytest.mark.ours_only("1.11.0 gives no hints")
def test_offers_are_held(master, agents, schedulers):
    held, scheduler = [agents(), agents()], schedulers().subscribe()
    for agent in held:
        logged(master, f"Agent {agent.slave_id} .* is held by offer")
    hinted_once(master, scheduler, "held_offer", "SUPPRESS while there is nothing to launch")
    assert scheduler.of_type("RESCIND") == []


@pytest.mark.parametrize(("name", "meant"), [("cpu", "cpus"), ("Memory", "mem"), ("gpus", None), ("licences", None)])
def test_a_task_asks_for_a_resource_that_its_agent_lacks(master, agents, schedulers, name, meant):
    agents()
    scheduler = schedulers().subscribe()
    offers = scheduler.offers()
    scheduler.launch(offers, [task(f"t{number}", offers[0], resources=[scalar(name, 1)]) for number in range(20)])
    assert scheduler.update("t19", "TASK_ERROR")["message"].startswith(f"Total resources {name}(allocated: *):1 required by task")
    question = f"; did you mean '{meant}'?" if meant else ""
    hinted_once(master, scheduler, "unknown_resource", f"'{name}', but its agent has only cpus, disk, mem, ports{question}")


def test_the_executor_of_a_group_asks_for_cpu(master, agents, schedulers):
    agents()
    scheduler = dev(schedulers).subscribe()
    offers = scheduler.offers()
    pod = group(scheduler, offers[0])
    pod["executor"]["resources"][0]["name"] = "cpu"
    scheduler.accept(offers, [{"type": "LAUNCH_GROUP", "launch_group": pod}])
    assert scheduler.update("g2")["reason"] == "REASON_TASK_GROUP_INVALID"
    hinted_once(master, scheduler, "unknown_resource", "did you mean 'cpus'?")


def test_a_task_leaves_out_the_reservation_and_tries_the_offer_again(master, agents, schedulers):
    agents(cpus=None, reserved=[scalar("cpus", 4, reservations=[{"type": "STATIC", "role": "dev"}])])
    scheduler = dev(schedulers).subscribe()
    offers = scheduler.offers()
    for name, reason in ("first", "REASON_TASK_INVALID"), ("second", "REASON_INVALID_OFFERS"):
        scheduler.launch(offers, [task(name, offers[0])])
        assert scheduler.update(name)["reason"] == reason
    hinted_once(master, scheduler, "reserved_resource", "and change the amount")
    hinted_once(master, scheduler, "invalid_offer", "one ACCEPT, with offers of one agent and one role")


def test_a_capability_is_unknown(master, schedulers):
    scheduler = schedulers(name="typo", capabilities=capabilities("GPU_RESOURCES", "PARTITON_AWARE")).subscribe()
    driver = PidScheduler(master.address, capabilities=[{}])
    driver.subscribe()
    driver.close()
    for framework in scheduler, driver:
        hinted_once(master, framework, "unknown_capability", "MULTI_ROLE, RESERVATION_REFINEMENT, REGION_AWARE")
    if master.kind == "ours":
        logged(master, r"Hint for framework '.*typo.*capabilities\[1\].type' is ignored; did you mean 'PARTITION_AWARE'\?")


def test_a_key_is_mistyped_and_the_connection_closes_under_a_task(master, agents, schedulers):
    agent = agents()
    scheduler = launched(schedulers(), agent, helth_check={"type": "TCP"})
    for _ in range(20):
        scheduler.accept([], [], filter={})
    hinted_once(master, scheduler, "unknown_name", "task_infos[0].helth_check' is ignored; did you mean 'health_check'?")
    scheduler.close()
    agent.wait("ShutdownFrameworkMessage", lambda message: message.framework_id.value == scheduler.framework_id)
    hinted_once(master, scheduler, "no_failover_timeout", "subscribe again with the same id")


def test_all_agents_have_gpus(master, agents, schedulers):
    agents(reserved=[scalar("gpus", 1)])
    without = schedulers().subscribe()
    schedulers(capabilities=capabilities("GPU_RESOURCES")).subscribe().offers()
    assert without.of_type("OFFERS") == []
    hinted_once(master, without, "gpu_agents", "Add the capability GPU_RESOURCES")
