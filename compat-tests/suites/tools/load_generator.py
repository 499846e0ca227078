"""The load generator of scripts/bench keeps working against both masters. Nothing here is timed."""
import pytest

from harness import http
from harness.cluster import REPOSITORY

pytestmark = pytest.mark.needs("examples/load-generator")


def test_simulated_agents_and_frameworks_keep_the_masters_state_right(target, monkeypatch):
    # The conformance kit loads every suite, but lacks scripts/.
    monkeypatch.syspath_prepend(REPOSITORY / "scripts")
    from benchmarks.large.cluster import single_master, verify
    from benchmarks.large.generator import Size, generator

    size = Size(agents=20, frameworks=2, agents_per_address=3)
    with generator(size) as load, single_master(target, allocation_interval="50ms") as master:
        load.subscribe(master)
        load.follow(master, retry=False)
        load.wait_for_agents(master)
        load.command("launch", tasks=40, in_flight=5)
        load.wait(master, "all tasks have finished", lambda now: now["agents"]["finished"] == 40)

        running = next(task for task in http.get_json(master.address, "/tasks?framework_id=day-0000")["tasks"] if task["state"] == "TASK_RUNNING")
        load.command("kill", framework=0, task=running["id"])
        load.wait(master, "the task is killed", lambda now: "TASK_KILLED" in now["schedulers"]["updates"])
        load.command("reconcile", frameworks=[1])
        load.wait(master, "its tasks are reconciled", lambda now: now["schedulers"]["reconciled"] == 100)
        load.command("teardown", framework=1)
        load.wait(master, "all agents have shut it down", lambda now: now["agents"]["framework_shutdowns"] >= 20)

        load.follow(master, retry=False)
        load.wait_for_agents(master)
        verify(master, slaves_active=20, tasks_running=99, tasks_finished=40)


def test_absent_agents_register_only_when_they_are_told_to_return(target, monkeypatch):
    monkeypatch.syspath_prepend(REPOSITORY / "scripts")
    from benchmarks.large.cluster import single_master, verify
    from benchmarks.large.generator import Size, generator

    size = Size(agents=10, frameworks=1, agents_per_address=1)
    with generator(size) as load, single_master(target) as master:
        load.follow(master, absent=6)
        load.wait(master, "the others are registered", lambda now: now["agents"]["registered"] == 4)
        verify(master, slaves_active=4)

        load.command("return")
        load.wait_for_agents(master)
        verify(master, slaves_active=10, tasks_running=100)
