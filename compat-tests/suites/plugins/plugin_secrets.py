"""A secret resolver plug-in that works, hangs, crashes, answers nonsense and is replaced. Running tasks notice none of it."""

import contextlib

import pytest

from harness.cgroups import why_not
from harness.linux_agent import linux_agent
from harness.long import long
from harness.plugins import Plugin, modules
from harness.secret_tasks import environment, failure, launch_group, leaks, read, reference
from harness.waiting import eventually

pytestmark = [pytest.mark.skipif(bool(why_not()), reason=str(why_not())), pytest.mark.ours_only("Apache Mesos has no plug-ins")]
METHOD = "ResolveSecret"
SOURCE = """
    def ResolveSecret(request, context):
        if request.reference.name == "forbidden":
            context.abort(grpc.StatusCode.PERMISSION_DENIED, "not for " + request.role)
        return dict(value=b"hunter2-" + request.reference.name.encode())
"""


@contextlib.contextmanager
def started(directory, **more):
    plugin = Plugin(directory, "org_example_secrets", ["SECRET_RESOLVER"], SOURCE, **more)
    with linux_agent(None, modules=modules(plugin), secret_resolver=plugin.name) as site:
        plugin.wait_ready(site.agent)
        yield site, plugin


def checked_task(site, log, timeout=60, **own):
    """A task in a group. Its first failed health check ends it; each one that sees the task's secret adds a line to `log`."""
    command = {"value": f'test "${{S#*-}}" = db && echo "${{OWN#*-}}" >> {log}', "environment": environment(**own)}
    check = {"type": "COMMAND", "command": command, "delay_seconds": 0, "interval_seconds": 0.2, "timeout_seconds": timeout}
    check |= {"grace_period_seconds": 0, "consecutive_failures": 1}
    return launch_group(site, {"value": "sleep 1000", "environment": environment(S=reference("db"))}, health_check=check)


def passes_more_checks(site, task, log):
    before = log.read_text().count("\n") if log.exists() else 0
    eventually(lambda: site.batch.pump() or log.read_text().count("\n") >= before + 2, 60, "two more health checks")
    assert site.batch.states(task)[-1] == "TASK_RUNNING" and all(status.get("healthy", True) for status in site.batch.statuses[task])


def test_a_resolver_that_works_refuses_answers_nonsense_and_crashes(tmp_path):
    with started(tmp_path) as (site, plugin):
        task = checked_task(site, tmp_path / "checks")
        passes_more_checks(site, task, tmp_path / "checks")
        (asked,) = plugin.calls(METHOD)
        assert (asked["reference"], asked["role"], asked["executor_id"]) == ({"name": "db"}, "dev", {"value": task})
        assert asked["framework_id"]["value"] == site.batch.scheduler.framework_id and "parent" in asked["container_id"]
        assert "not for dev" in failure(site, "forbidden")
        for behavior in ("nonsense", "crash"):
            plugin.behave(METHOD, behavior)
            assert f"Failed to resolve secret 'db': Plug-in '{plugin.name}'" in failure(site, "db")
        assert site.run("echo no secrets") == "no secrets\n"
        passes_more_checks(site, task, tmp_path / "checks")
        assert leaks(site, "hunter2") == []


@long
def test_checks_keep_their_secrets_through_a_restart_without_the_resolver_and_its_replacement(tmp_path):
    with started(tmp_path) as (site, plugin):
        task = checked_task(site, tmp_path / "checks")
        passes_more_checks(site, task, tmp_path / "checks")
        plugin.behave("Initialize", "crash")
        site.restart(executor_reregistration_timeout="8secs")
        passes_more_checks(site, task, tmp_path / "checks")
        assert plugin.name in failure(site, "db")
        plugin.behave("Initialize", "work")
        plugin.replace(SOURCE.replace("hunter2-", "rotated-new-"), site.agent)
        assert read(site, "db") == "rotated-new-db"
        passes_more_checks(site, task, tmp_path / "checks")
        assert leaks(site, "hunter2") == []


@long
def test_a_resolver_that_hangs_fails_the_launch(tmp_path):
    with started(tmp_path, deadline="500ms") as (site, plugin):
        plugin.behave(METHOD, "hang")
        assert "did not answer ResolveSecret within 500ms" in failure(site, "db")
        assert site.run("echo no secrets") == "no secrets\n"


@long
def test_a_check_that_times_out_waiting_for_its_own_secret_is_not_a_failure(tmp_path):
    with started(tmp_path, deadline="25secs") as (site, plugin):
        task = checked_task(site, tmp_path / "checks", timeout=15, OWN=reference("check"))
        passes_more_checks(site, task, tmp_path / "checks")
        assert set((tmp_path / "checks").read_text().split()) == {"check"}
        plugin.behave(METHOD, "hang")
        (stderr,) = site.agent.work_dir.glob(f"slaves/*/frameworks/*/executors/{task}/runs/latest/stderr")
        waiting = site.launch("true", environment=environment(S=reference("pending")))
        eventually(lambda: any(call["reference"]["name"] == "pending" for call in plugin.calls(METHOD)), 60, "a launch waits")
        site.kill(waiting)
        eventually(lambda: "before its secrets were resolved" in stderr.read_text(), 120, "the check has timed out")
        plugin.behave(METHOD, "work")
        passes_more_checks(site, task, tmp_path / "checks")
