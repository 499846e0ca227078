"""The native 1.11.0 driver with tasks that really run: command tasks and a custom v0 executor. On every kind of cluster."""
import base64

import pytest

from harness import http
from harness.cluster import ORACLE
from harness.driver import Driver
from harness.tasks import command_task, custom_task
from harness.waiting import Timeout, eventually

pytestmark = [
    pytest.mark.basic,
    pytest.mark.guest(credentials=False),
    pytest.mark.skipif(not (ORACLE / "bin/python").exists(), reason="the native driver is not installed"),
]
NO_FILTER = {"refuse_seconds": 0}


@pytest.fixture
def drivers(cluster):
    started = []

    def make(**options):
        started.append(Driver(cluster.master.address, agent_id=cluster.agent_id, **options))
        return started[-1]
    yield make
    for driver in started:
        if driver.framework_id and not driver.ended:
            try:
                driver.call("stop")
            except (Timeout, OSError):
                pass
        driver.close()


def framework(cluster, driver):
    shown = http.get_json(cluster.master.address, "/frameworks")
    return next((f for f in shown["frameworks"] + shown["completed_frameworks"] if f["id"] == driver.framework_id), None)


def test_a_hundred_command_tasks_run_to_their_end_in_order(cluster, drivers):
    driver = drivers().start()
    names, answered = [f"t{n}" for n in range(100)], set()
    waiting = list(names)

    def unanswered():
        offers = [offer for event in driver.of("offers") for offer in event["offers"]]
        return [offer for offer in offers if offer["id"]["value"] not in answered and driver.agent_id in (None, offer["slave_id"]["value"])]

    while waiting:
        assert len(answered) < 300, f"no room for {len(waiting)} tasks"
        offer = eventually(unanswered, 60, "an offer")[0]
        answered.add(offer["id"]["value"])
        room = {r["name"]: r["scalar"]["value"] for r in offer["resources"] if r["type"] == "SCALAR"}
        fit = min(int(room.get("cpus", 0) / 0.05), int(room.get("mem", 0) / 16), 50)
        batch, waiting = waiting[:fit], waiting[fit:]
        driver.launch([offer], [command_task(n, offer, "true", cpus=0.05, mem=16) for n in batch], filters=NO_FILTER)
        for name in batch:
            driver.update(name, "TASK_FINISHED", seconds=90)
    for name in names:
        assert driver.states(name) == ["TASK_STARTING", "TASK_RUNNING", "TASK_FINISHED"], (name, driver.states(name))
    eventually(lambda: len(framework(cluster, driver)["completed_tasks"]) == 100, what="all completed on the master")


def test_a_custom_v0_executor_runs_tasks_and_messages(cluster, own_executors, drivers):
    driver = drivers().start()
    offers = driver.offers()
    driver.launch(offers, [custom_task(f"c{n}", offers[0], driver.framework_id, "v0_executor.py") for n in range(5)], filters=NO_FILTER)
    for n in range(5):
        driver.update(f"c{n}", "TASK_RUNNING")
    driver.call("sendFrameworkMessage", executor="custom", slave=offers[0]["slave_id"]["value"], data=base64.b64encode(b"hi").decode())
    assert base64.b64decode(driver.wait("message")["data"]) == b"echo hi"
    driver.call("killTask", task="c0")
    driver.update("c0", "TASK_KILLED")
    for n in range(1, 5):
        driver.call("sendFrameworkMessage", executor="custom", slave=offers[0]["slave_id"]["value"], data=base64.b64encode(f"finish c{n}".encode()).decode())
        driver.update(f"c{n}", "TASK_FINISHED")
    driver.call("sendFrameworkMessage", executor="custom", slave=offers[0]["slave_id"]["value"], data=base64.b64encode(b"exit").decode())
    lost = driver.wait("executor_lost")
    assert (lost["executor_id"], lost["status"]) == ("custom", 7 << 8)


def test_a_task_is_killed_with_its_message(cluster, drivers):
    driver = drivers().start()
    offers = driver.offers()
    driver.launch(offers, [command_task("t", offers[0], "sleep 1000")])
    driver.update("t", "TASK_RUNNING")
    driver.call("killTask", task="t")
    status = driver.update("t", "TASK_KILLED")
    assert status["message"] == "Command terminated with signal Terminated"


def test_explicit_acknowledgements_release_the_next_update(cluster, drivers):
    driver = drivers(implicit=False).start()
    offers = driver.offers()
    driver.launch(offers, [command_task("t", offers[0], "true")])
    for state in ("TASK_STARTING", "TASK_RUNNING", "TASK_FINISHED"):
        status = driver.update("t", state)
        assert driver.states("t")[-1] == state
        driver.call("acknowledgeStatusUpdate", status=status)
    eventually(lambda: [t["id"] for t in framework(cluster, driver)["completed_tasks"]] == ["t"], what="completed")


def test_a_new_driver_takes_the_tasks_over(cluster, here, drivers):
    # upstream: FaultToleranceTest.SchedulerFailover
    first = drivers(failover_timeout=1000).start()
    offers = first.offers()
    first.launch(offers, [command_task("t", offers[0], "while ! test -e end; do sleep 0.1; done")])
    first.update("t", "TASK_RUNNING")
    eventually(lambda: (cluster.sandbox(first.framework_id, "t")).exists(), what="sandbox")
    second = drivers(failover_timeout=1000, id={"value": first.framework_id}).start()
    assert first.wait("error")["message"] == "Framework failed over"
    since = second.mark()
    second.call("reconcileTasks", statuses=[])
    assert second.update("t", since=since)["state"] == "TASK_RUNNING"
    (cluster.sandbox(first.framework_id, "t") / "end").touch()
    second.update("t", "TASK_FINISHED")
    first.framework_id = None
