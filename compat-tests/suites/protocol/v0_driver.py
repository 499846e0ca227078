"""The native 1.11.0 scheduler driver against the master, with simulated agents: registration, offers, updates, failover."""
import base64
import uuid

import pytest

from harness import http, identity, messages
from harness.cluster import ORACLE
from harness.driver import Driver
from harness.golden import steady
from harness.messages import internal
from harness.waiting import Timeout, eventually, never

pytestmark = [
    pytest.mark.basic,
    pytest.mark.guest(credentials=False),
    pytest.mark.skipif(not (ORACLE / "bin/python").exists(), reason="the native driver is not installed"),
]
AWARE = [{"type": "PARTITION_AWARE"}, {"type": "MULTI_ROLE"}, {"type": "RESERVATION_REFINEMENT"}]
NO_FILTER = {"refuse_seconds": 0}
RUNNING, STOPPED, ABORTED = 2, 4, 3


@pytest.fixture
def drivers(master):
    started = []

    def make(of=None, **options):
        started.append(Driver((of or master).address, **options))
        return started[-1]
    yield make
    for driver in started:
        if driver.framework_id and not driver.ended:
            try:
                driver.call("stop")
            except (Timeout, OSError):
                pass
        driver.close()


def task(name, offer, cpus=0.1, mem=8, **more):
    return dict(dict(name=name, task_id={"value": name}, slave_id=offer["slave_id"], command={"value": "true"},
                     resources=messages.resources(cpus, mem)), **more)


def essence(status):
    return {k: status.get(k) for k in ("state", "source", "reason")} | {
        "message": steady(status.get("message", "")), "keys": sorted(status)}


def frameworks(master, kind="frameworks"):
    return {f["id"]: f for f in http.get_json(master.address, "/frameworks")[kind]}


def test_a_driver_registers_and_is_shown(master, drivers, golden):
    driver = drivers(name="shown", hostname="h", webui_url="http://w").start()
    info = driver.wait("registered")["master"]
    golden.check("master info", sorted(set(info) - {"domain"}))
    shown = frameworks(master)[driver.framework_id]
    assert (shown["name"], shown["hostname"], shown["webui_url"], shown["active"], shown["connected"], shown["role"]) == (
        driver.framework["name"], "h", "http://w", True, True, identity.role("*"))
    assert shown["pid"].startswith("scheduler-")


WRONG = {
    "invalid role": dict(role="a b"), "role of a dot": dict(role="."), "roles without MULTI_ROLE": dict(roles=["a"]),
    "role with MULTI_ROLE": dict(role="a", capabilities=[{"type": "MULTI_ROLE"}]),
    "duplicate roles": dict(roles=["a", "a"], capabilities=[{"type": "MULTI_ROLE"}]),
    "timeout beyond all": dict(failover_timeout=1e30),
    "id with a slash": dict(id={"value": "a/b"}),
}


@pytest.mark.parametrize("name", WRONG)
def test_a_driver_that_subscribes_wrongly_is_refused_with_upstreams_message(drivers, golden, name):
    # upstream: MasterTest.RejectFrameworkWithInvalidRole, MasterTest.RejectFrameworkWithInvalidFailoverTimeout
    driver = drivers(**WRONG[name])
    driver.start(wait=False)
    golden.check(name, driver.wait("error")["message"])


def test_a_removed_framework_id_is_refused(master, drivers, golden):
    driver = drivers().start()
    used = driver.framework_id
    assert driver.call("stop") == STOPPED
    eventually(lambda: used not in frameworks(master), what="removed")
    again = drivers(id={"value": used})
    again.start(wait=False)
    golden.check("removed id", again.wait("error")["message"])


def test_a_hundred_tasks_run_and_finish_and_every_update_arrives_in_order(master, agents, drivers):
    agent = agents(cpus=20, mem=8000, task_reply="TASK_RUNNING")
    driver = drivers().start()
    offers = driver.offers()
    names = [f"t{n}" for n in range(100)]
    assert driver.launch(offers, [task(n, offers[0]) for n in names]) == RUNNING
    for name in names:
        driver.update(name, "TASK_RUNNING")
    for name in names:
        agent.status(driver.framework_id, name, "TASK_FINISHED")
    for name in names:
        driver.update(name, "TASK_FINISHED")
    assert all(driver.states(n) == ["TASK_RUNNING", "TASK_FINISHED"] for n in names)
    eventually(lambda: len(agent.received("StatusUpdateAcknowledgementMessage")) == 200, what="200 implicit acknowledgements")
    eventually(lambda: len(frameworks(master)[driver.framework_id]["completed_tasks"]) == 100, what="completed tasks")


def test_explicit_acknowledgements_are_sent_only_when_the_scheduler_says(agents, drivers):
    agent = agents(task_reply="TASK_RUNNING")
    driver = drivers(implicit=False).start()
    offers = driver.offers()
    driver.launch(offers, [task("t", offers[0])])
    status = driver.update("t")
    never(lambda: agent.received("StatusUpdateAcknowledgementMessage"), 0.5, "an acknowledgement")
    assert driver.call("acknowledgeStatusUpdate", status=status) == RUNNING
    acknowledged = agent.wait("StatusUpdateAcknowledgementMessage")
    assert acknowledged.uuid == base64.b64decode(status["uuid"])


def test_a_driver_is_offered_what_it_declined_and_nothing_while_suppressed(agents, drivers):
    agents()
    driver = drivers().start()
    offer = driver.offers()[0]
    since = driver.mark()
    driver.call("declineOffer", offer=offer["id"]["value"], filters={"refuse_seconds": 1000})
    never(lambda: driver.of("offers", since), 1.5, "an offer")
    driver.call("suppressOffers")
    driver.call("reviveOffers")
    driver.offers(since)


def test_a_kill_reaches_the_agent_and_an_unknown_one_is_answered(agents, drivers, golden):
    # upstream: MasterTest.KillUnknownTask
    agent = agents(task_reply="TASK_RUNNING")
    driver = drivers().start()
    offers = driver.offers()
    driver.launch(offers, [task("t", offers[0])])
    driver.update("t")
    driver.call("killTask", task="t")
    assert agent.wait("KillTaskMessage").task_id.value == "t"
    agent.status(driver.framework_id, "t", "TASK_KILLED")
    driver.update("t", "TASK_KILLED")
    driver.call("killTask", task="unknown")
    golden.check("kill unknown", essence(driver.update("unknown")))


def test_reconciliation_answers_known_and_unknown_tasks(agents, drivers, golden):
    # upstream: ReconciliationTest.TaskStateMismatch
    agents(task_reply="TASK_RUNNING")
    driver = drivers().start()
    offers = driver.offers()
    driver.launch(offers, [task("t", offers[0])])
    driver.update("t")
    since = driver.mark()
    driver.call("reconcileTasks", statuses=[])
    golden.check("implicit", essence(driver.update("t", since=since)))
    since = driver.mark()
    driver.call("reconcileTasks", statuses=[
        {"task_id": {"value": "t"}, "state": "TASK_STAGING", "slave_id": offers[0]["slave_id"]},
        {"task_id": {"value": "u"}, "state": "TASK_STAGING", "slave_id": offers[0]["slave_id"]},
        {"task_id": {"value": "v"}, "state": "TASK_STAGING"}])
    golden.check("explicit", {n: essence(driver.update(n, since=since)) for n in "tuv"})


def test_an_invalid_task_is_an_error_in_the_drivers_words(agents, drivers, golden):
    # upstream: TaskValidationTest.TaskUsesNoResources
    agents()
    driver = drivers().start()
    offers = driver.offers()
    driver.launch(offers, [task("t", offers[0], resources=[])])
    golden.check("no resources", essence(driver.update("t")))


def test_an_unknown_offer_loses_its_tasks(agents, drivers, golden):
    agents()
    driver = drivers().start()
    offers = driver.offers()
    driver.call("launchTasks", offers=["unknown-O1"], tasks=[task("t", offers[0])])
    golden.check("unknown offer", essence(driver.update("t")))


def test_a_new_driver_with_the_id_takes_over(master, agents, drivers, golden):
    # upstream: FaultToleranceTest.SchedulerFailover
    agent = agents(task_reply="TASK_RUNNING")
    first = drivers(name="failover", failover_timeout=1000).start()
    offers = first.offers()
    first.launch(offers, [task("t", offers[0])])
    first.update("t")
    second = drivers(name="failover", failover_timeout=1000, id={"value": first.framework_id}).start()
    golden.check("failed over", first.wait("error")["message"])
    assert second.framework_id == first.framework_id
    since = second.mark()
    second.call("reconcileTasks", statuses=[])
    assert second.update("t", since=since)["state"] == "TASK_RUNNING"
    agent.status(second.framework_id, "t", "TASK_FINISHED")
    second.update("t", "TASK_FINISHED")
    first.framework_id = None


def test_a_killed_driver_is_replaced_within_its_failover_timeout(master, agents, drivers):
    agent = agents(task_reply="TASK_RUNNING")
    first = drivers(name="killed", failover_timeout=1000).start()
    offers = first.offers()
    first.launch(offers, [task("t", offers[0])])
    first.update("t")
    first.kill()
    eventually(lambda: not frameworks(master)[first.framework_id]["connected"], what="disconnected")
    agent.status(first.framework_id, "t", "TASK_FINISHED")
    second = drivers(name="killed", failover_timeout=1000, id={"value": first.framework_id}).start()
    second.offers()
    since = second.mark()
    agent.status(first.framework_id, "t", "TASK_FINISHED")
    second.update("t", "TASK_FINISHED", since=since)


def test_a_killed_driver_without_failover_timeout_is_removed_at_once(master, agents, drivers):
    agent = agents(task_reply="TASK_RUNNING")
    driver = drivers(name="gone").start()
    offers = driver.offers()
    driver.launch(offers, [task("t", offers[0])])
    driver.update("t")
    driver.kill()
    assert agent.wait("ShutdownFrameworkMessage").framework_id.value == driver.framework_id
    eventually(lambda: driver.framework_id in frameworks(master, "completed_frameworks"), what="completed")


def test_stop_with_failover_leaves_the_tasks_and_stop_without_ends_them(master, agents, drivers):
    agent = agents(task_reply="TASK_RUNNING")
    driver = drivers(name="stops", failover_timeout=1000).start()
    offers = driver.offers()
    driver.launch(offers, [task("t", offers[0])])
    driver.update("t")
    driver.call("stop", failover=True)
    # SIGKILL could overtake a TEARDOWN that the driver wrongly sends.
    driver.process.stdin.close()
    driver.process.wait(60)
    eventually(lambda: not frameworks(master)[driver.framework_id]["connected"], what="disconnected")
    assert [t["id"] for t in frameworks(master)[driver.framework_id]["tasks"]] == ["t"]
    second = drivers(name="stops", failover_timeout=1000, id={"value": driver.framework_id}).start()
    second.call("stop", failover=False)
    assert agent.wait("ShutdownFrameworkMessage").framework_id.value == driver.framework_id
    eventually(lambda: driver.framework_id in frameworks(master, "completed_frameworks"), what="completed")
    driver.framework_id = second.framework_id = None


def test_messages_pass_between_driver_and_executor(agents, drivers):
    # upstream: MasterTest.FrameworkMessage
    agent = agents(task_reply="TASK_RUNNING")
    driver = drivers().start()
    offers = driver.offers()
    executor = {"executor_id": {"value": "e"}, "framework_id": {"value": driver.framework_id}, "command": {"value": "x"}}
    with_executor = task("t", offers[0], executor=executor)
    del with_executor["command"]
    driver.launch(offers, [with_executor])
    driver.update("t")
    driver.call("sendFrameworkMessage", executor="e", slave=agent.slave_id, data="aGVsbG8=")
    # the driver knows the agent's address from the offer and sends directly
    sent = agent.wait("FrameworkToExecutorMessage")
    assert (sent.data, sent.executor_id.value, sent.framework_id.value) == (b"hello", "e", driver.framework_id)
    agent.send("ExecutorToFrameworkMessage", internal(
        "ExecutorToFrameworkMessage", slave_id={"value": agent.slave_id}, framework_id={"value": driver.framework_id},
        executor_id={"value": "e"}, data=b"back"))
    got = driver.wait("message")
    assert (got["data"], got["executor_id"], got["slave_id"]) == ("YmFjaw==", "e", agent.slave_id)
    agent.send("ExitedExecutorMessage", internal(
        "ExitedExecutorMessage", slave_id={"value": agent.slave_id}, framework_id={"value": driver.framework_id},
        executor_id={"value": "e"}, status=9))
    lost = driver.wait("executor_lost")
    assert (lost["executor_id"], lost["status"]) == ("e", 9)


def test_offers_of_a_lost_agent_are_rescinded_and_its_tasks_lost(agents, drivers):
    agent = agents(task_reply="TASK_RUNNING")
    driver = drivers().start()
    offers = driver.offers()
    since = driver.mark()
    driver.launch(offers, [task("t", offers[0])], filters=NO_FILTER)
    driver.update("t")
    rest = driver.offers(since)[0]
    agent.send("UnregisterSlaveMessage", internal("UnregisterSlaveMessage", slave_id={"value": agent.slave_id}))
    assert driver.wait("rescinded")["offer_id"] == rest["id"]["value"]
    assert driver.update("t", "TASK_LOST")
    assert driver.wait("slave_lost")["slave_id"] == agent.slave_id


def test_a_run_task_message_carries_the_drivers_pid(agents, drivers, golden):
    agent = agents()
    driver = drivers(name="pid").start()
    offers = driver.offers()
    driver.launch(offers, [task("t", offers[0])])
    run = agent.wait("RunTaskMessage")
    assert run.pid.startswith("scheduler-") and "@127.0.0.1:" in run.pid
    golden.check("RunTaskMessage", sorted(f.name for f, _ in run.ListFields()))


def test_a_multi_role_partition_aware_driver_gets_upstreams_offers(agents, drivers, golden):
    agents()
    driver = drivers(roles=["dev"], capabilities=AWARE).start()
    offer = driver.offers()[0]
    golden.check("offer keys", sorted(offer))
    golden.check("offer resources", sorted(offer["resources"], key=lambda r: r["name"]))
    driver2 = drivers(name="unaware").start()
    driver.call("declineOffer", offer=offer["id"]["value"], filters={"refuse_seconds": 1000})
    golden.check("offer resources of one role", sorted(driver2.offers()[0]["resources"], key=lambda r: r["name"]))


def test_a_driver_is_told_of_a_framework_id_it_brought(drivers):
    given = f"brought-{uuid.uuid4()}"
    driver = drivers(id={"value": given}).start()
    assert driver.framework_id == given
