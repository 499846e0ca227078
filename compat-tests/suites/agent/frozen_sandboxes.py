"""The built-in executors signal their tasks and send statuses while their sandboxes take no writes."""

import contextlib
import http.server
import json
import pathlib
import re
import socket
import threading

import pytest

from harness import docker_tasks, dockerd, messages, privileges, small_disks
from harness.batch import Batch
from harness.docker_tasks import docker_daemon  # noqa: F401
from harness.guarded import logrotate, mapped
from harness.long import long
from harness.tasks import command_task
from harness.waiting import eventually, never

pytestmark = pytest.mark.ours_only("the executors of 1.11.0 wait for their log")
NEEDS_MOUNTS = privileges.needs(privileges.MOUNTS)
NEEDS_DOCKER = pytest.mark.skipif(bool(docker_tasks.REASON), reason=str(docker_tasks.REASON))
CAPABILITIES = [{"type": "MULTI_ROLE"}, {"type": "TASK_KILLING_STATE"}]


class Site:
    """An agent whose sandboxes, but not its checkpoints, are on a disk of their own."""

    def __init__(self, cluster, signs):
        self.cluster = cluster
        self.disk = cluster.agent.work_dir / "slaves"
        self.batch = Batch(cluster.master.address, "frozen", capabilities=CAPABILITIES)
        #: A directory on a healthy disk, where tasks show what happened to them.
        self.signs = signs

    def launch(self, kind, name, command, **more):
        if kind == "docker":
            more["container"] = docker_tasks.container([mapped(self.signs, str(self.signs))], network="HOST")

        def operations(offer):
            task = command_task(name, offer, command, **more)
            if kind != "group":
                return [{"type": "LAUNCH", "launch": {"task_infos": [task]}}]

            executor = {"type": "DEFAULT", "executor_id": {"value": name}}
            executor["framework_id"] = offer["framework_id"]
            executor["resources"] = messages.resources(0.1, 32, 32, role="dev")
            group = {"executor": executor, "task_group": {"tasks": [task]}}
            return [{"type": "LAUNCH_GROUP", "launch_group": group}]

        self.batch.accept(operations)
        self.batch.wait([name], ["TASK_RUNNING"])

    def kill(self, name):
        self.batch.scheduler.kill(name, self.cluster.agent_id)

    def until(self, condition, what):
        eventually(lambda: self.batch.pump() or condition(), 60, what)

    def stderr(self, name):
        (file,) = self.disk.glob(f"*/frameworks/*/executors/{name}/runs/latest/stderr")
        return file.read_text()


@pytest.fixture
def site(request, start_cluster, tmp_path):
    flags = {}
    if request.node.callspec.params.get("kind") == "docker":
        request.getfixturevalue("docker_daemon")
        flags = {"containerizers": "docker,mesos", "docker_socket": dockerd.SOCKET}
    if request.node.callspec.params.get("kind") == "logger":
        # The executor's lines still fit into the logger's pipe.
        flags = logrotate(logrotate_path="true")

    made = Site(start_cluster(**flags), tmp_path)
    with small_disks.ext4(made.disk), contextlib.closing(made.batch.scheduler):
        yield made


@NEEDS_MOUNTS
@pytest.mark.parametrize("kind", ["command", "group", pytest.param("docker", marks=NEEDS_DOCKER)])
def test_a_task_is_killed_and_its_log_is_complete_after_the_thaw(site, kind):
    # The task itself writes nothing to its sandbox, or it could not react.
    trap = f"trap 'touch {site.signs}/terminated' TERM; touch {site.signs}/ready"
    command = f"exec 2>/dev/null; {trap}; while :; do sleep 0.1; done"
    site.launch(kind, "t", command, kill_policy={"grace_period": {"nanoseconds": 3600 * 10**9}})
    site.until((site.signs / "ready").exists, "the task handles its signal")

    with small_disks.frozen(site.disk):
        before = site.stderr("t")
        site.kill("t")
        site.until((site.signs / "terminated").exists, "the task has SIGTERM")
        site.batch.wait(["t"], ["TASK_KILLING"])
        assert site.stderr("t") == before

    site.until(lambda: re.search("Received kill(Task)? for task", site.stderr("t")), "the log")


@NEEDS_MOUNTS
@pytest.mark.parametrize("kind", ["command", "group"])
def test_the_end_of_a_task_is_reported(site, kind):
    site.launch(kind, "t", f"until test -e {site.signs}/go; do sleep 0.1; done")

    with small_disks.frozen(site.disk):
        (site.signs / "go").touch()
        site.batch.finish(["t"])

    site.until(lambda: "exited with status 0" in site.stderr("t"), "the last line is written")


def is_blocked(pid_file):
    with contextlib.suppress(OSError):
        return ") D " in pathlib.Path(f"/proc/{pid_file.read_text().strip()}/stat").read_text()
    return False


@NEEDS_MOUNTS
@pytest.mark.parametrize("kind", ["command", "group"])
def test_no_end_is_reported_while_a_child_waits_for_the_disk(site, kind):
    child = f"echo $$ >{site.signs}/pid; while echo row; do sleep 0.1; done"
    policy = {"grace_period": {"nanoseconds": 10**9}}
    site.launch(kind, "t", f"sh -c '{child}'; true", kill_policy=policy)
    site.until((site.signs / "pid").exists, "the child has started")

    with small_disks.frozen(site.disk):
        site.until(lambda: is_blocked(site.signs / "pid"), "the child waits for the disk")
        site.kill("t")
        site.batch.wait(["t"], ["TASK_KILLING"])
        never(lambda: site.batch.pump() or "TASK_KILLED" in site.batch.states("t"), 4, "the end")

    site.batch.wait(["t"], ["TASK_KILLED"])


@NEEDS_MOUNTS
@pytest.mark.parametrize("kind", ["command"])
def test_a_check_that_waits_for_the_disk_holds_up_no_end(site, kind):
    check = {"type": "COMMAND", "command": {"value": f"echo $$ >{site.signs}/pid; echo >row"}}
    check.update(delay_seconds=0, interval_seconds=0.2)
    command = f"until test -e {site.signs}/go; do sleep 0.1; done"
    site.launch(kind, "t", command, health_check=check)

    with small_disks.frozen(site.disk):
        site.until(lambda: is_blocked(site.signs / "pid"), "the check waits for the disk")
        (site.signs / "go").touch()
        site.batch.finish(["t"])


@pytest.mark.timed
@NEEDS_MOUNTS
@pytest.mark.parametrize("kind", ["command", "group", pytest.param("docker", marks=NEEDS_DOCKER)])
def test_a_health_check_that_cannot_print_ends_no_task(site, kind):
    command = f"echo ok; test ! -e {site.signs}/slow || sleep 600"
    check = {"type": "COMMAND", "command": {"value": command}, "consecutive_failures": 2}
    check.update(delay_seconds=0, interval_seconds=0.2, timeout_seconds=2)
    site.launch(kind, "t", "sleep 600", health_check=check)
    site.until(lambda: site.batch.statuses["t"][-1].get("healthy"), "the task is healthy")

    with small_disks.frozen(site.disk):
        never(lambda: site.batch.pump() or "TASK_KILLING" in site.batch.states("t"), 8, "a kill")

    # On a disk that works, a timeout counts again.
    (site.signs / "slow").touch()
    site.batch.wait(["t"], ["TASK_KILLED"])


def healths(site):
    """What the checks of the task `t` have reported."""
    site.batch.pump()
    statuses = {one["uuid"]: one for one in site.batch.statuses["t"] if "uuid" in one}.values()
    reason = "REASON_TASK_HEALTH_CHECK_STATUS_UPDATED"
    return [one["healthy"] for one in statuses if one.get("reason") == reason]


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as unused:
        return unused.getsockname()[1]


@contextlib.contextmanager
def service(port):
    """Answers the checks of a task that shares the host's network."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(200)
            self.end_headers()

    with http.server.HTTPServer(("127.0.0.1", port), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield
        finally:
            server.shutdown()


@NEEDS_MOUNTS
@pytest.mark.parametrize(
    ("kind", "check"),
    [
        ("command", "HTTP"),
        ("command", "COMMAND"),
        ("group", "TCP"),
        ("logger", "HTTP"),
        pytest.param("docker", "HTTP", marks=NEEDS_DOCKER),
        pytest.param("docker", "COMMAND", marks=NEEDS_DOCKER),
    ],
)
def test_each_relapse_during_a_freeze_is_reported_once_and_does_not_count(site, kind, check):
    port, up = free_port(), site.signs / "up"
    target = {"value": f"test -e {up}"} if check == "COMMAND" else {"port": port}
    check = {"type": check, check.lower(): target, "consecutive_failures": 1}
    check.update(delay_seconds=0, interval_seconds=0.2, grace_period_seconds=3600)

    @contextlib.contextmanager
    def healthy():
        up.touch()
        with service(port):
            yield
        up.unlink()

    with contextlib.ExitStack() as first, contextlib.ExitStack() as freeze:
        first.enter_context(healthy())
        site.launch(kind, "t", "sleep 600", health_check=check)
        site.until(lambda: healths(site) == [True], "the task is healthy")

        freeze.enter_context(small_disks.frozen(site.disk))
        first.close()
        site.until(lambda: False in healths(site), "the failure is reported")
        never(lambda: healths(site) != [True, False], 2, "a second report")

        with healthy():
            site.until(lambda: healths(site) == [True, False, True], "the task has recovered")
        site.until(lambda: healths(site) == [True, False, True, False], "the relapse is reported")
        never(lambda: len(healths(site)) > 4, 1, "a second report")
        assert "TASK_KILLING" not in site.batch.states("t")

    # The task is still sick after the thaw.
    site.batch.wait(["t"], ["TASK_KILLED"])


@NEEDS_MOUNTS
@pytest.mark.parametrize("kind", ["command"])
def test_a_blocked_command_check_runs_on_and_no_second_one_starts(site, kind):
    started = site.signs / "started"
    command = f"echo $$ >>{started}; echo $$ >{site.signs}/pid; echo >row"
    check = {"type": "COMMAND", "command": {"value": command}, "consecutive_failures": 1000}
    check.update(delay_seconds=0, interval_seconds=0.2, timeout_seconds=1)
    site.launch(kind, "t", "sleep 600", health_check=check)
    site.until(lambda: True in healths(site), "the task is healthy")

    with small_disks.frozen(site.disk):
        site.until(lambda: is_blocked(site.signs / "pid"), "the check waits for the disk")
        before = started.read_text()
        site.until(lambda: healths(site)[-1] is False, "the timeout is reported")
        reported = healths(site)
        never(lambda: started.read_text() != before or healths(site) != reported, 3, "a second one")

    site.until(lambda: healths(site)[-1], "the task is healthy again")


@long
@NEEDS_MOUNTS
@pytest.mark.parametrize("kind", ["group"])
def test_a_status_says_that_the_agent_cannot_start_the_checks_of_a_group(site, kind):
    def says(text):
        return lambda: any(text in one.get("message", "") for one in site.batch.statuses["t"])

    check = always_failing(f"test ! -e {site.signs}/sick") | {"timeout_seconds": 10}
    site.launch(kind, "t", "sleep 600", health_check=check)
    site.until(lambda: healths(site) == [True], "the task is healthy")

    with small_disks.frozen(site.disk):
        site.until(says("command checks are paused"), "the pause is reported")
        (site.signs / "sick").touch()

    site.batch.wait(["t"], ["TASK_KILLED"])
    assert says("checks run again")()


def always_failing(command="false"):
    check = {"type": "COMMAND", "command": {"value": command}, "consecutive_failures": 3}
    timing = {"delay_seconds": 0, "interval_seconds": 0.2, "timeout_seconds": 1}
    return check | timing | {"grace_period_seconds": 0}


@NEEDS_MOUNTS
@pytest.mark.parametrize("kind", ["command", pytest.param("docker", marks=NEEDS_DOCKER)])
def test_a_sick_task_on_a_full_disk_is_killed(site, kind):
    check = always_failing(f"test ! -e {site.signs}/sick") | {"timeout_seconds": 3600}
    site.launch(kind, "t", "sleep 600", health_check=check)
    small_disks.fill(site.disk)
    (site.signs / "sick").touch()
    site.batch.wait(["t"], ["TASK_KILLED"])


@NEEDS_MOUNTS
@pytest.mark.parametrize("kind", ["command", pytest.param("docker", marks=NEEDS_DOCKER)])
def test_a_check_can_print_on_a_full_disk(site, kind):
    passed = site.signs / "passed"
    check = always_failing(f"seq 30000 && seq 9 >&2 && echo >>{passed}")
    site.launch(kind, "t", "sleep 600", health_check=check | {"timeout_seconds": 3600})
    site.until(lambda: "\n30000\n" in site.stderr("t"), "the output is in the log")

    small_disks.fill(site.disk)
    passed.write_text("")
    site.until(lambda: len(passed.read_text()) >= 3, "three more checks have passed")
    assert healths(site) == [True]


def test_the_background_child_of_a_check_delays_nothing_and_can_print(start_cluster, tmp_path):
    child = f"(until test -e {tmp_path}/go; do sleep 0.1; done; echo last words; sleep 600) &"
    check = always_failing(child) | {"interval_seconds": 3600, "timeout_seconds": 3600}

    site = Site(start_cluster(), tmp_path)
    with contextlib.closing(site.batch.scheduler):
        site.launch("command", "t", "sleep 600", health_check=check)
        site.until(lambda: healths(site) == [True], "the check has passed")
        (tmp_path / "go").touch()
        site.until(lambda: "last words\n" in site.stderr("t"), "the child's line is in the log")


@pytest.mark.parametrize("kind", ["command", "group", pytest.param("docker", marks=NEEDS_DOCKER)])
def test_a_sick_task_behind_a_stuck_logger_is_killed(request, start_cluster, tmp_path, kind):
    logger = tmp_path / "logger"
    logger.write_text(f"#!/bin/sh\nwhile test -e {tmp_path}/stuck; do sleep 0.2; done; exec cat\n")
    logger.chmod(0o755)
    name = "org_apache_mesos_ExternalContainerLogger"
    module = {"name": name, "parameters": [{"key": "external_logger_binary", "value": str(logger)}]}
    library = {"file": "libexternal_container_logger.so", "modules": [module]}
    flags = {"container_logger": name, "modules": json.dumps({"libraries": [library]})}
    if kind == "docker":
        request.getfixturevalue("docker_daemon")
        flags |= {"containerizers": "docker,mesos", "docker_socket": dockerd.SOCKET}

    site = Site(start_cluster(**flags), tmp_path)
    with contextlib.closing(site.batch.scheduler), contextlib.ExitStack() as cleanup:
        (tmp_path / "stuck").touch()
        cleanup.callback((tmp_path / "stuck").unlink)
        check = always_failing("seq 100000; false") | {"timeout_seconds": 3600}
        site.launch(kind, "t", "exec yes >&2", health_check=check)
        site.batch.wait(["t"], ["TASK_KILLED"])


@pytest.mark.parametrize("command", ["false", pytest.param("exec sleep 600", marks=long)])
def test_a_sick_task_that_prints_faster_than_its_logger_reads_is_killed(
    start_cluster, tmp_path, command
):
    slow = tmp_path / "slow-logrotate"
    slow.write_text('#!/bin/sh\ntest "$1" = --help || sleep 0.4\n')
    slow.chmod(0o755)
    flags = logrotate(logrotate_path=slow, max_stderr_size="16KB")

    batch = Batch(start_cluster(**flags).master.address, "chatty")
    with contextlib.closing(batch.scheduler):
        batch.accept(lambda offer: [launch_chatty(offer, always_failing(command))])
        eventually(lambda: batch.pump() or "TASK_KILLED" in batch.states("t"), 180, "the kill")


def launch_chatty(offer, check):
    task = command_task("t", offer, "exec yes >&2", health_check=check)
    return {"type": "LAUNCH", "launch": {"task_infos": [task]}}


def test_lines_keep_their_order_with_the_output_of_the_task(start_cluster):
    cluster = start_cluster()
    command = "trap 'echo stopping >&2; exit' TERM; echo started >&2; sleep 600 & wait"
    batch = Batch(cluster.master.address, "order")
    with contextlib.closing(batch.scheduler):
        batch.start("ordered", command)
        (file,) = cluster.agent.work_dir.glob("slaves/*/*/*/executors/ordered/runs/latest/stderr")
        eventually(lambda: "started" in file.read_text(), 60, "the task handles its signal")
        batch.scheduler.kill("ordered", cluster.agent_id)
        batch.wait(["ordered"], ["TASK_KILLED"])

    lines = "Starting task|^started|Sending SIGTERM|^stopping|Command exited"
    assert re.findall(lines, file.read_text(), re.M) == lines.replace("^", "").split("|")
