"""Processes that outlive a task's command get time to finish.

The command executor of 1.11.0 stays for one second after its command (src/launcher/executor.cpp). Genuine agents here run ours.
"""

import subprocess

import pytest

from harness import guarded, http, messages
from harness.guarded import REASON
from harness.linux_agent import linux_agent
from harness.tasks import command_task
from harness.waiting import eventually

pytestmark = pytest.mark.skipif(bool(REASON), reason=str(REASON))
executors = pytest.mark.parametrize("executor", ["command", pytest.param("default", marks=pytest.mark.ours_only("1.11.0 destroys the container"))])
SERVER = """sh -c 'trap "sleep 1.5; echo saved; exit" TERM; echo up; while :; do sleep 0.1; done'"""
HOUR = 3600


@pytest.fixture(scope="module", params=["posix", "linux"])
def site(request, target):
    with guarded.started(request.param, target=target) as site:
        yield site


def kill(site, executor, command, seconds):
    name = site.start(executor, command, kill_policy={"grace_period": {"nanoseconds": seconds * 10**9}})
    site.scheduler.update_to(name, "TASK_RUNNING", seconds=60)
    eventually(lambda: "up" in site.read(name), 60)
    site.scheduler.kill(name)
    assert site.end(name)["state"] == "TASK_KILLED"
    return name


@executors
@pytest.mark.parametrize("command", [f"{SERVER}; true", f"(setsid {SERVER} &); sleep 1000"], ids=["script", "daemon"])
def test_a_killed_task_ends_when_its_server_has_shut_down(site, executor, command):
    assert site.read(kill(site, executor, command, HOUR)).split() == ["up", "saved"]


@executors
def test_a_process_that_ignores_sigterm_is_killed_after_the_grace_period(site, executor):
    name = kill(site, executor, """setsid flock lock sh -c 'trap "" TERM; echo up; sleep 1000'; true""", 1)
    assert site.end(name)["message"] == "Command terminated with signal Terminated"
    assert subprocess.run(["flock", "--wait=30", next(site.sandbox(name).rglob("lock")), "true"]).returncode == 0


@executors
def test_an_output_filter_writes_its_last_line_and_a_daemon_does_not_keep_the_task(site, executor):
    name = site.start(executor, "sleep 1000 & mkfifo pipe; (read line; read end; sleep 0.1; echo $line) < pipe & exec > pipe; echo last; exit 3")
    assert site.end(name)["message"] == "Command exited with status 3"
    assert site.read(name) == "last\n"


@pytest.mark.ours_only("1.11.0 destroys the container")
@pytest.mark.parametrize(("isolation", "restart"), [("posix/cpu", False), ("posix/cpu", True), ("namespaces/pid", True)])
def test_only_the_agents_sigterm_starts_a_grace_period_in_a_group(isolation, restart):
    wait = "trap '' TERM; sleep 1000 & echo up; until [ -e go ]; do sleep 0.1; done"
    commands = {
        "group": f"{wait}; kill 0; sleep 1; exit 3",
        "session": f'{wait}; setsid sh -c "kill $PPID; sleep 1"; exit 3',
        "killed": f"{SERVER}; true",
    }
    with linux_agent(isolation=f"filesystem/linux,{isolation}") as site:
        sandboxes = {name: start_group(site, name, command) for name, command in commands.items()}
        if restart:
            site.restart()
        for name in "group", "session":
            (sandboxes[name] / "go").touch()
        site.kill("killed")
        assert "saved" in (sandboxes["killed"] / "stdout").read_text()
        assert [status["message"] for status in site.batch.wait(["group", "session"])] == ["Command exited with status 3"] * 2


@pytest.mark.ours_only("1.11.0 destroys the container")
@pytest.mark.parametrize("kill", ["KILL_CONTAINER", "KILL_NESTED_CONTAINER"])
def test_an_operators_sigterm_ends_a_task_in_a_group_after_its_grace_period(kill):
    stubborn = "(trap '' TERM; echo up; exec sleep 1000) & exec sleep 1000"
    slow = SERVER.replace("1.5", "4") + "; true"
    reloads = "trap 'echo reloaded' TERM; echo up; while :; do sleep 0.1; done"
    with linux_agent(executor_reregistration_timeout="15secs") as site:
        tasks = {"slow": (slow, HOUR), "reloads": (reloads, 1), "extended": (stubborn, 1), "stubborn": (stubborn, 1)}
        sandboxes = {name: start_group(site, name, *task) for name, task in tasks.items()}
        site.restart()
        policy = {"grace_period": {"nanoseconds": HOUR * 10**9}}
        site.batch.scheduler.call("KILL", kill={"task_id": {"value": "extended"}, "kill_policy": policy})
        executor_log = sandboxes["extended"].parents[1] / "stderr"
        eventually(lambda: "Scheduling escalation" in executor_log.read_text(), 60)

        for sandbox in sandboxes.values():
            container = {"value": sandbox.resolve().name, "parent": {"value": sandbox.parents[1].resolve().name}}
            call = {"type": kill, kill.lower(): {"container_id": container, "signal": 15}}
            assert http.post_json(site.agent.address, "/api/v1", call).status == 200

        assert site.reaches("stubborn", "TASK_FAILED")["message"] == "Command terminated with signal Terminated"
        site.reaches("slow", "TASK_FAILED")
        assert "saved" in (sandboxes["slow"] / "stdout").read_text()
        assert "reloaded" in (sandboxes["reloads"] / "stdout").read_text()
        assert [site.batch.states(name)[-1] for name in ("reloads", "extended")] == ["TASK_RUNNING", "TASK_KILLING"]


def start_group(site, name, command, seconds=HOUR):
    """Returns the task's sandbox."""

    def operations(offer):
        resources = messages.resources(0.1, 32, 32, role="dev")
        executor = {"type": "DEFAULT", "executor_id": {"value": name}, "framework_id": offer["framework_id"], "resources": resources}
        task = command_task(name, offer, command, kill_policy={"grace_period": {"nanoseconds": seconds * 10**9}})
        return [{"type": "LAUNCH_GROUP", "launch_group": {"executor": executor, "task_group": {"tasks": [task]}}}]

    site.batch.accept(operations)
    site.reaches(name, "TASK_RUNNING")
    sandbox = next(site.agent.work_dir.glob(f"slaves/*/frameworks/*/executors/{name}/runs/latest")) / "tasks" / name
    eventually(lambda: "up" in (sandbox / "stdout").read_text(), 60)
    return sandbox
