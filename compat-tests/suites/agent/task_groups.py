"""Task groups with the default executor. Target upstream: a genuine agent runs *our* executor."""
import os

import pytest

from harness import cluster as clusters
from harness.task_groups import executor_ended, launch, task
from harness.v1_scheduler import V1Scheduler
from harness.v1_tasks import MULTI, dev
from harness.waiting import eventually, takes

pytestmark = pytest.mark.basic

AGENT_FLAGS = {"isolation": "posix/cpu,posix/mem,volume/sandbox_path"}


def running(v1, **commands):
    """A scheduler whose group of these tasks runs."""
    scheduler = launch(dev(v1).subscribe(), *[task(name, command) for name, command in commands.items()])
    for name in commands:
        scheduler.update_to(name, "TASK_RUNNING")
    return scheduler


def states(scheduler, task):
    """Without what an agent repeats because it was not acknowledged in time."""
    updates = [e["update"]["status"] for e in scheduler.of_type("UPDATE") if e["update"]["status"]["task_id"]["value"] == task]
    return list({u["uuid"]: u["state"] for u in updates}.values())


def test_a_kill_of_one_task_ends_its_group(cluster, v1):
    # upstream: DefaultExecutorTest.KillTask
    scheduler = running(v1, one="echo up; sleep 1000", two="echo up; sleep 1000")
    # What ends a container before its command has begun is SIGKILL for Apache Mesos.
    sandbox = cluster.sandbox(scheduler.framework_id, "group")
    eventually(lambda: [p.read_text() for p in sandbox.glob("containers/*/stdout")] == ["up\n"] * 2, 20, "both commands run")
    scheduler.kill("one", cluster.agent_id)
    for name in ("one", "two"):
        status = scheduler.update_to(name, "TASK_KILLED")
        assert (status["message"], status["source"]) == ("Command terminated with signal Terminated", "SOURCE_EXECUTOR")
        assert states(scheduler, name) == ["TASK_STARTING", "TASK_RUNNING", "TASK_KILLING", "TASK_KILLED"]
    executor_ended(cluster, scheduler)


def test_a_task_that_fails_ends_its_group(cluster, v1):
    # upstream: DefaultExecutorTest.KillTaskGroupOnTaskFailure
    scheduler = launch(dev(v1).subscribe(), task("stays", "sleep 1000"), task("fails", "sleep 1; exit 3"))
    assert scheduler.update_to("fails", "TASK_FAILED")["message"] == "Command exited with status 3"
    scheduler.update_to("stays", "TASK_KILLED")


@pytest.mark.needs("mesos-containerizer")
@pytest.mark.parametrize("program", ["/no/such", "/tmp", "/etc/passwd"])
def test_a_program_that_cannot_start_has_the_status_that_frameworks_know(cluster, v1, program):
    scheduler = launch(dev(v1).subscribe(), task("one", {"shell": False, "value": program}))
    assert scheduler.update_to("one", "TASK_FAILED")["message"] == "Command exited with status 233"


def test_the_tasks_of_a_group_end_one_by_one(cluster, v1):
    # upstream: DefaultExecutorTest.TaskRunning
    scheduler = launch(dev(v1).subscribe(), task("one", "true"), task("two", "sleep 1"))
    for name in ("one", "two"):
        scheduler.update_to(name, "TASK_FINISHED")
        assert states(scheduler, name) == ["TASK_STARTING", "TASK_RUNNING", "TASK_FINISHED"]
    executor_ended(cluster, scheduler)


def test_an_executor_runs_more_than_one_group(cluster, v1):
    scheduler = running(v1, stays="sleep 1000")
    launch(scheduler, task("fails", "exit 1"), offers=scheduler.offers(since=scheduler.events.index(scheduler.wait("OFFERS")) + 1))
    scheduler.update_to("fails", "TASK_FAILED")
    assert states(scheduler, "stays") == ["TASK_STARTING", "TASK_RUNNING"]
    scheduler.kill("stays", cluster.agent_id)
    scheduler.update_to("stays", "TASK_KILLED")
    executor_ended(cluster, scheduler)


def test_a_task_has_a_sandbox_of_its_own_within_the_executors(cluster, v1, golden):
    # upstream: DefaultExecutorTest.AllocationRoleEnvironmentVariable
    scheduler = launch(dev(v1).subscribe(), task("one", "env > environment; pwd; echo oops >&2; sleep 1000"))
    status = scheduler.update_to("one", "TASK_RUNNING")
    container = status["container_status"]["container_id"]
    sandbox = cluster.sandbox(scheduler.framework_id, "group")
    own = sandbox / "containers" / container["value"]
    assert os.path.realpath(sandbox) == os.path.realpath(sandbox.parent / container["parent"]["value"])
    assert eventually(lambda: (own / "stderr").read_text().endswith("oops\n"), 10, "the task has written")
    assert (own / "stdout").read_text().splitlines()[-1] == os.path.realpath(own)
    assert os.path.realpath(sandbox / "tasks" / "one") == os.path.realpath(own)
    assert oct(own.stat().st_mode) == "0o40750"
    variables = dict(l.split("=", 1) for l in (own / "environment").read_text().splitlines() if "=" in l)
    golden.check("environment of a task", sorted(k for k in variables if k.startswith(("MESOS_", "LIBPROCESS_")) and "_NATIVE_" not in k))
    assert variables["MESOS_ALLOCATION_ROLE"] == "dev"


def test_a_task_that_takes_too_long_fails_for_that_reason(cluster, v1):
    scheduler = launch(dev(v1).subscribe(), task("one", "sleep 1000", max_completion_time={"nanoseconds": 1000000000}))
    status = scheduler.update_to("one", "TASK_FAILED")
    assert (status["reason"], states(scheduler, "one")) == ("REASON_MAX_COMPLETION_TIME_REACHED", ["TASK_STARTING", "TASK_RUNNING", "TASK_FAILED"])


def test_a_task_that_ignores_the_signal_is_killed_after_its_grace(cluster, v1):
    command = "trap '' TERM; touch ready; while true; do sleep 0.1; done"
    scheduler = launch(dev(v1).subscribe(), task("one", command, kill_policy={"grace_period": {"nanoseconds": 5000000000}}))
    container = scheduler.update_to("one", "TASK_RUNNING")["container_status"]["container_id"]["value"]
    eventually((cluster.sandbox(scheduler.framework_id, "group") / "containers" / container / "ready").exists, 10, "the trap is set")
    with takes(at_least=4.8):  # Without a policy, the grace period is 3 s.
        scheduler.kill("one", cluster.agent_id)
        assert scheduler.update_to("one", "TASK_KILLED")["message"] == "Command terminated with signal Killed"


def test_tasks_share_files_through_the_sandbox_around_them(cluster, v1):
    # upstream: PersistentVolumeDefaultExecutor.ROOT_TasksSharingViaSandboxVolumes
    shared = {"type": "MESOS", "volumes": [{"mode": "RW", "container_path": "seen", "source": {
        "type": "SANDBOX_PATH", "sandbox_path": {"type": "PARENT", "path": "shared"}}}]}
    scheduler = launch(dev(v1).subscribe(), task("writes", "echo hello > seen/file", container=shared),
                       task("reads", "while ! grep hello seen/file; do sleep 0.1; done", container=shared))
    for name in ("writes", "reads"):
        scheduler.update_to(name, "TASK_FINISHED")


def check(kind, **more):
    return dict(dict(type=kind, interval_seconds=0.2, delay_seconds=0.0), **more)


def test_a_command_checks_a_task_from_within_its_container(cluster, v1):
    # upstream: DefaultExecutorCheckTest.CommandCheckSharesWorkDirWithTask
    command = {"command": {"command": {"value": "test -e made && test \"$OWN\" = yes && exit 7"}}}
    scheduler = launch(dev(v1).subscribe(), task("one", {"value": "touch made; sleep 1000", "environment": {
        "variables": [{"name": "OWN", "value": "yes"}]}}, check=check("COMMAND", **command)))

    def checked(event):
        status = event["update"]["status"]
        return status.get("check_status", {}).get("command", {}).get("exit_code") == 7 and status
    scheduler.update_to("one", "TASK_RUNNING")
    seen = set()
    while "done" not in seen:
        event = scheduler.wait("UPDATE", lambda e: e["update"]["status"]["uuid"] not in seen, seconds=20.0)
        status = event["update"]["status"]
        seen.add(status["uuid"])
        scheduler.acknowledge(status)
        if checked(event):
            assert (status["state"], status["reason"]) == ("TASK_RUNNING", "REASON_TASK_CHECK_STATUS_UPDATED")
            seen.add("done")


def test_an_unhealthy_task_is_killed_with_its_group(cluster, v1):
    ill = check("COMMAND", command={"value": "exit 1"}, grace_period_seconds=0.0, consecutive_failures=2)
    scheduler = launch(dev(v1).subscribe(), task("ill", "sleep 1000", health_check=ill), task("other", "sleep 1000"))
    status = scheduler.update_to("ill", "TASK_KILLED")
    assert status["healthy"] is False
    scheduler.update_to("other", "TASK_KILLED")


@pytest.mark.ours_only("an in-process agent cannot be restarted alone")
def test_a_group_survives_its_agent_and_what_ended_meanwhile_is_told(daemons):
    # upstream: DefaultExecutorTest.SlaveRecoveryWithMetadataCheckpointed, AgentContainerAPITest.RecoverNestedContainer
    master = daemons(clusters.OurMaster(dict(agent_ping_timeout="1secs", max_agent_ping_timeouts="60"))).start()
    # Executors take their retry interval from the first timeout, and then have the second to reconnect.
    agent = daemons(clusters.OurAgent(master.address, {"executor_reregistration_timeout": "200ms"})).start()
    del agent.flags["executor_reregistration_timeout"]
    scheduler = V1Scheduler(master.address, name="survives", roles=["dev"], capabilities=MULTI, checkpoint=True, failover_timeout=1000.0).subscribe()
    launch(scheduler, task("ends", "while ! test -e end; do sleep 0.1; done"), task("stays", "sleep 1000"))
    containers = {name: scheduler.update_to(name, "TASK_RUNNING")["container_status"]["container_id"] for name in ("ends", "stays")}
    agent_id = clusters.agent_active(master.address)["id"]
    group = agent.work_dir / "slaves" / agent_id / "frameworks" / scheduler.framework_id / "executors/group/runs/latest"
    agent.kill()
    (group / "containers" / containers["ends"]["value"] / "end").touch()
    status = agent.directory / "run/containers" / containers["ends"]["parent"]["value"] / "containers" / containers["ends"]["value"] / "status"
    eventually(lambda: status.read_text() == "0", 10, "the task has ended")
    agent.start()
    assert scheduler.update_to("ends", "TASK_FINISHED")["message"] == "Command exited with status 0"
    assert states(scheduler, "stays") == ["TASK_STARTING", "TASK_RUNNING"]
    scheduler.kill("stays", agent_id)
    assert scheduler.update_to("stays", "TASK_KILLED")["message"] == "Command terminated with signal Terminated"
    eventually(lambda: not list((agent.directory / "run/containers").iterdir()), 10, "nothing is left of the containers")
