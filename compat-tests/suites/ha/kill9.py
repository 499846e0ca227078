"""SIGKILL of the parts: the states that upstream gives, and what comes back afterwards."""
import os
import pathlib
import signal

import pytest

from harness import cluster as clusters
from harness import http
from harness.driver import Driver
from harness.golden import steady
from harness.tasks import command_task, custom_task
from harness.v1_scheduler import V1Scheduler, capabilities
from harness.waiting import eventually, never

pytestmark = pytest.mark.basic
AWARE = capabilities("MULTI_ROLE", "PARTITION_AWARE", "RESERVATION_REFINEMENT")


def framework(scheduler_class=V1Scheduler, **more):
    return dict(dict(name="kill9", roles=["dev"], capabilities=AWARE, failover_timeout=1000.0, checkpoint=True), **more)


def essence(status, **names):
    return {k: status.get(k) for k in ("state", "source", "reason")} | {"message": steady(status.get("message", ""), **names)}


def launch(scheduler, *tasks):
    for task in tasks:
        scheduler.acknowledge(scheduler.update(task["name"], "TASK_RUNNING") if "executor" in task else follow_to_running(scheduler, task["name"]))


def follow_to_running(scheduler, name):
    scheduler.acknowledge(scheduler.update(name, "TASK_STARTING"))
    return scheduler.update(name, "TASK_RUNNING")


def executor_pid(cluster, executor_id):
    def found():
        containers = http.get_json(cluster.agent_address, "/slave(1)/containers")
        return next((c["status"]["executor_pid"] for c in containers if c["executor_id"] == executor_id and "status" in c), None)
    return eventually(found, what="the executor's pid")


def children(pid):
    return [int(p) for p in pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]


def descendants(pid):
    return [d for c in children(pid) for d in [c] + descendants(c)]


# --- executors and tasks, on every kind of cluster

@pytest.mark.parametrize("kind", ["command", "custom"])
def test_a_killed_executor_fails_its_task(cluster, v1, golden, kind):
    scheduler = v1(**framework()).subscribe()
    offers = scheduler.offers()
    task = (command_task("t", offers[0], "sleep 1000") if kind == "command"
            else custom_task("t", offers[0], scheduler.framework_id, "v1_executor.py"))
    scheduler.launch(offers, [task])
    launch(scheduler, task)
    pid = executor_pid(cluster, "t" if kind == "command" else "custom")
    rest = descendants(pid)
    os.kill(pid, signal.SIGKILL)
    status = scheduler.update("t", "TASK_FAILED")
    golden.check(f"killed {kind} executor", essence(status))
    if kind == "custom":
        golden.check("FAILURE of a killed executor", scheduler.wait("FAILURE")["failure"]["status"])
    eventually(lambda: not [p for p in rest if pathlib.Path(f"/proc/{p}").exists()], 10, "the container's processes are gone")


def test_a_killed_command_fails_its_task(cluster, v1):
    scheduler = v1(**framework()).subscribe()
    offers = scheduler.offers()
    task = command_task("t", offers[0], "echo $$ > pid; exec sleep 1000")
    scheduler.launch(offers, [task])
    launch(scheduler, task)
    pid = int(eventually(lambda: (cluster.sandbox(scheduler.framework_id, "t") / "pid").read_text(), what="pid"))
    os.kill(pid, signal.SIGKILL)
    assert scheduler.update("t", "TASK_FAILED")["message"] == "Command terminated with signal Killed"


def test_a_killed_scheduler_leaves_its_tasks_to_its_successor(cluster):
    driver = Driver(cluster.master.address, failover_timeout=1000, checkpoint=True).start()
    offers = driver.offers()
    driver.launch(offers, [command_task("t", offers[0], "sleep 1000")])
    driver.update("t", "TASK_RUNNING")
    driver.kill()
    second = Driver(cluster.master.address, failover_timeout=1000, checkpoint=True, id={"value": driver.framework_id}).start()
    try:
        since = second.mark()
        second.call("reconcileTasks", statuses=[])
        assert second.update("t", since=since)["state"] == "TASK_RUNNING"
        second.call("killTask", task="t")
        second.update("t", "TASK_KILLED")
        second.call("stop")
    finally:
        driver.close()
        second.close()


# --- daemons; a cluster of its own for each test

@pytest.fixture
def quick_pings():
    """The agent of `own_cluster` notices a silent master within 10 seconds. A restart of the agent can take longer than that."""
    return dict(agent_ping_timeout="1secs", max_agent_ping_timeouts="10")


@pytest.fixture
def own_cluster(request, daemons):
    """A cluster whose daemons a test may kill."""
    if request.param == "genuine":
        pytest.skip("master and agent of the oracle share a process: neither can be killed alone")
    missing = clusters.Cluster.missing(request.param)
    if missing:
        pytest.skip(f"missing: {', '.join(missing)}")
    cluster = clusters.Cluster(request.param)
    if "quick_pings" in request.fixturenames:
        cluster.master.flags.update(request.getfixturevalue("quick_pings"))
    for daemon in reversed(cluster.daemons()):
        daemons(daemon)
    return cluster.start()


def running(cluster, program=None, **more):
    scheduler = V1Scheduler(cluster.master.address, **framework(**more)).subscribe()
    offers = scheduler.offers()
    task = (command_task("t", offers[0], "while ! test -e end; do sleep 0.1; done") if program is None
            else custom_task("t", offers[0], scheduler.framework_id, program))
    scheduler.launch(offers, [task])
    launch(scheduler, task)
    return scheduler


def test_after_a_killed_master_nothing_is_lost(own_cluster, quick_pings):
    # upstream: FaultToleranceTest.MasterFailover
    cluster = own_cluster
    scheduler = running(cluster)
    cluster.master.kill()
    scheduler.wait_end()
    cluster.master.start()
    eventually(lambda: clusters.agent_active(cluster.master.address), 30, "the agent is back")
    assert clusters.agent_active(cluster.master.address)["id"] == cluster.agent_id
    shown = next(f for f in http.get_json(cluster.master.address, "/frameworks")["frameworks"] if f["id"] == scheduler.framework_id)
    assert (shown["recovered"], [t["state"] for t in shown["tasks"]]) == (True, ["TASK_RUNNING"])
    frameworks = http.post_json(cluster.master.address, "/api/v1", {"type": "GET_FRAMEWORKS"}).json()["get_frameworks"]["frameworks"]
    recovered = next(f for f in frameworks if f["framework_info"]["id"]["value"] == scheduler.framework_id)
    assert recovered["recovered"] and not [k for k in recovered if k.endswith("registered_time")]
    since = scheduler.mark()
    scheduler.subscribe(wait=False)
    scheduler.wait("SUBSCRIBED", since=since)
    scheduler.call("RECONCILE", reconcile={"tasks": []})
    assert scheduler.update("t", since=since)["state"] == "TASK_RUNNING"
    (cluster.sandbox(scheduler.framework_id, "t") / "end").touch()
    scheduler.update_to("t", "TASK_FINISHED", since)  # The acknowledgement of TASK_RUNNING may have died with the master.
    scheduler.offers(since)
    scheduler.call("TEARDOWN")
    scheduler.close()


def test_an_update_made_while_the_master_was_away_is_delivered(own_cluster, quick_pings):
    cluster = own_cluster
    scheduler = running(cluster)
    cluster.master.kill()
    scheduler.wait_end()
    (cluster.sandbox(scheduler.framework_id, "t") / "end").touch()
    cluster.master.start()
    since = scheduler.mark()
    scheduler.subscribe(wait=False)
    scheduler.wait("SUBSCRIBED", since=since)
    scheduler.update_to("t", "TASK_FINISHED", since, 40)
    scheduler.close()


@pytest.mark.parametrize("program", [None, "v1_executor.py", "v0_executor.py"])
def test_after_a_killed_agent_the_tasks_of_a_checkpointing_framework_go_on(own_cluster, program):
    cluster = own_cluster
    scheduler = running(cluster, program)
    since = scheduler.mark()
    cluster.agent.kill()
    eventually(lambda: not clusters.agent_active(cluster.master.address), what="the master noticed")
    assert not scheduler.of_type("UPDATE", since)
    cluster.agent.start()
    assert clusters.agent_active(cluster.master.address)["id"] == cluster.agent_id
    if program == "v1_executor.py":
        # this executor does not subscribe again, and ends with its agent
        scheduler.update_to("t", ("TASK_GONE", "TASK_FAILED"), since)
    else:
        never(lambda: [e for e in scheduler.of_type("UPDATE", since) if e["update"]["status"]["state"] != "TASK_RUNNING"], 3, "another state")
        if program is None:
            (cluster.sandbox(scheduler.framework_id, "t") / "end").touch()
            scheduler.update_to("t", "TASK_FINISHED", since)
        else:
            scheduler.kill("t", cluster.agent_id)
            scheduler.update_to("t", "TASK_KILLED", since)
    scheduler.call("TEARDOWN")
    scheduler.close()


def test_after_a_killed_agent_the_tasks_without_checkpoints_are_lost(own_cluster):
    # upstream: SlaveRecoveryTest.NonCheckpointingFramework
    cluster = own_cluster
    scheduler = running(cluster, checkpoint=False)
    pid = executor_pid(cluster, "t")
    cluster.agent.kill()
    status = scheduler.update("t", "TASK_LOST")
    assert (status["reason"], status["message"]) == ("REASON_AGENT_DISCONNECTED", "Agent localhost disconnected")
    eventually(lambda: not pathlib.Path(f"/proc/{pid}").exists(), 15, "its executor ended by itself")
    cluster.agent.start()
    scheduler.call("TEARDOWN")
    scheduler.close()


def test_a_scheduler_that_was_disconnected_learns_of_a_lost_task_only_by_reconciling(own_cluster):
    def shown():
        (only,) = http.get_json(own_cluster.master.address, f"/master/frameworks?framework_id={first.framework_id}")["frameworks"]
        return only

    first = running(own_cluster, checkpoint=False)
    first.close()
    eventually(lambda: not shown()["connected"], what="the scheduler is disconnected")
    own_cluster.agent.kill()
    eventually(lambda: [task["state"] for task in shown()["completed_tasks"]] == ["TASK_LOST"], what="the task is lost")
    second = V1Scheduler(own_cluster.master.address, **first.framework).subscribe()
    second.call("RECONCILE", reconcile={"tasks": [{"task_id": {"value": "t"}}]})
    status = second.update("t")
    assert (status["state"], status["reason"]) == ("TASK_UNKNOWN", "REASON_RECONCILIATION")
    own_cluster.agent.start()
    second.call("TEARDOWN")
    second.close()


def test_an_agent_terminated_gently_keeps_its_executors(own_cluster):
    # upstream: SIGTERM is a plain exit, executors survive
    cluster = own_cluster
    scheduler = running(cluster)
    pid = executor_pid(cluster, "t")
    since = scheduler.mark()
    cluster.agent.stop()
    assert pathlib.Path(f"/proc/{pid}").exists()
    cluster.agent.start()
    (cluster.sandbox(scheduler.framework_id, "t") / "end").touch()
    scheduler.update_to("t", "TASK_FINISHED", since)
    scheduler.call("TEARDOWN")
    scheduler.close()
