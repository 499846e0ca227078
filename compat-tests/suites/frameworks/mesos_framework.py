"""The npm package mesos-framework, unchanged: v1 JSON with explicit nulls, tasks it restarts, its state in ZooKeeper.
It reads one event per HTTP chunk."""
import json
import shutil

import pytest

from harness import http
from harness.cluster import scratch
from harness.election import kazoo, zookeeper  # noqa: F401  (fixtures)
from harness.mesos_framework import MesosFramework, installed, task
from harness.waiting import eventually

pytestmark = [pytest.mark.slow, installed]


@pytest.fixture
def start(cluster):
    started = []

    def run(name, tasks, **options):
        started.append(MesosFramework(cluster.master, name, tasks, **options))
        return started[-1]
    yield run
    for scheduler in started:
        scheduler.close()


def framework(cluster, id):
    shown = http.get_json(cluster.master.address, "/frameworks")
    return next((f for f in shown["frameworks"] + shown["completed_frameworks"] if f["id"] == id), None)


def test_tasks_run_with_ports_and_what_fails_is_started_again(cluster, start):
    mark = scratch("mesos-framework-mark") / "failed"
    scheduler = start("restarts", {
        "long": task("sleep 1000", instances=3, ports=2),
        "fails": task(f"test -e {mark} || {{ touch {mark}; exit 3; }}; sleep 1000"),
        "short": task("true")})
    id = scheduler.wait("subscribed")["frameworkId"]
    scheduler.wait_updates("long", "TASK_RUNNING", 3)
    scheduler.wait_updates("short", "TASK_FINISHED")
    assert scheduler.wait_updates("fails", "TASK_FAILED")[0]["message"] == "Command exited with status 3"
    scheduler.wait_updates("fails", "TASK_RUNNING", 2)
    ports = [t["resources"]["ports"] for t in framework(cluster, id)["tasks"] if t["name"].startswith("long")]
    assert len(set(ports)) == 3, ports
    victim = scheduler.updates("long", "TASK_RUNNING")[0]
    scheduler.call("kill", victim["task_id"]["value"], victim["agent_id"]["value"])
    scheduler.wait_updates("long", "TASK_KILLED")
    assert not scheduler.of("error"), scheduler.of("error")
    scheduler.call("teardown")
    # it subscribes again with its id, although it ended itself
    scheduler.wait("error", lambda e: e["message"] == "Error received from Mesos master: Framework has been removed")
    assert not framework(cluster, id)["active"]
    shutil.rmtree(mark.parent, ignore_errors=True)


def test_a_killed_scheduler_finds_its_id_and_its_tasks_in_zookeeper(cluster, start, zookeeper, kazoo):  # noqa: F811
    tasks = {"kept": task("sleep 1000", instances=2)}
    state = dict(useZk=True, zkUrl=zookeeper.address, zkPrefix="/service-")
    first = start("keeps", tasks, **state)
    id = first.wait("subscribed")["frameworkId"]
    running = {s["task_id"]["value"] for s in first.wait_updates("kept", "TASK_RUNNING", 2)}

    def stored():
        return {t: json.loads(kazoo.get(f"/service-keeps/tasks/{t}")[0])["runtimeInfo"]["state"] for t in kazoo.get_children("/service-keeps/tasks")}
    eventually(lambda: stored() == dict.fromkeys(running, "TASK_RUNNING"), what="both tasks in ZooKeeper")
    assert kazoo.get("/service-keeps/framework-id")[0].decode() == id
    first.kill()
    second = start("keeps", tasks, **state)
    assert second.wait("subscribed")["frameworkId"] == id

    # One task can have two updates before the other has its first.
    def reconciled():
        told = second.updates("kept", "TASK_RUNNING")
        return {s["task_id"]["value"] for s in told if s.get("reason") == "REASON_RECONCILIATION"}

    eventually(lambda: reconciled() == running, 30, "both tasks are reconciled")
    assert {t["id"] for t in framework(cluster, id)["tasks"]} == running
    second.call("teardown")
    eventually(lambda: not framework(cluster, id)["active"], what="torn down")
