"""Checks, commands and kills with unusual values. With COMPAT_UPSTREAM_PREFIX, Apache's own executors run them too."""

import errno
import socket

import pytest
from harness import task_groups
from harness.tasks import command_task
from harness.v1_tasks import dev
from harness.waiting import eventually


ANY_MASTER = True
TIMING = {"delay_seconds": 0, "interval_seconds": 0.1, "timeout_seconds": 60}
HEALTH = TIMING | {"grace_period_seconds": 0, "consecutive_failures": 1000}
IDLE = "exec sleep 1000"
both_executors = pytest.mark.parametrize("executor", ["command", "default"])


def launch(v1, command, executor="command", **more):
    scheduler = dev(v1).subscribe()
    if executor == "default":
        return task_groups.launch(scheduler, task_groups.task("t", command, **more))
    offers = scheduler.offers()
    scheduler.launch(offers, [command_task("t", offers[0], command, **more)])
    return scheduler


def first_with(scheduler, field):
    return next(status for status in scheduler.acknowledged("t") if field in status)


def tcp_health(v1, **tcp):
    return first_with(launch(v1, IDLE, health_check=HEALTH | {"type": "TCP", "tcp": tcp}), "healthy")["healthy"]


def test_an_ipv6_tcp_health_check_accepts_a_task_that_listens_on_ipv4(v1):
    with socket.create_server(("127.0.0.1", 0)) as server:
        assert tcp_health(v1, port=server.getsockname()[1], protocol="IPv6")


def test_an_ipv6_tcp_health_check_accepts_a_task_that_listens_on_ipv6(v1, our_executors):
    with socket.socket(socket.AF_INET6) as server:
        try:
            server.bind(("::1", 0))
        except OSError:
            pytest.skip("this machine has no IPv6")
        server.listen()
        assert tcp_health(v1, port=server.getsockname()[1], protocol="IPv6")


def test_an_ipv6_tcp_health_check_fails_if_nothing_listens(v1):
    assert not tcp_health(v1, port=0, protocol="IPv6")


def test_a_tcp_health_check_uses_the_low_16_bits_of_its_port(v1):
    with socket.create_server(("127.0.0.1", 0)) as server:
        assert tcp_health(v1, port=65536 + server.getsockname()[1])


@pytest.mark.parametrize(("program", "code"), [("/no/such", errno.ENOENT), ("/etc/passwd", errno.EACCES)])
def test_a_check_whose_program_cannot_start_has_the_errno_as_its_exit_code(v1, program, code):
    check = TIMING | {"type": "COMMAND", "command": {"command": {"shell": False, "value": program, "arguments": [program]}}}
    assert first_with(launch(v1, IDLE, check=check), "reason")["check_status"]["command"] == {"exit_code": code}


@both_executors
def test_a_health_check_that_dies_of_a_signal_has_failed(v1, our_executors, executor):
    scheduler = launch(v1, IDLE, executor, health_check=HEALTH | {"type": "COMMAND", "command": {"value": "kill -TERM $$"}})
    status = first_with(scheduler, "reason")
    assert (status["state"], status["healthy"]) == ("TASK_RUNNING", False)


def test_a_command_without_a_value_fails_with_that_reason(v1, our_executors):
    status = launch(v1, {"shell": True}).update_to("t", "TASK_FAILED")
    assert status["message"] == "Failed to launch task subprocess: Shell command of task 't' is not specified"


@pytest.mark.ours_only("in 1.11.0 tasks inherit the agent's standard input")
def test_a_task_has_no_standard_input(v1):
    status = launch(v1, "test $(readlink /proc/$$/fd/0) = /dev/null").update_to("t", ["TASK_FINISHED", "TASK_FAILED"])
    assert status["state"] == "TASK_FINISHED"


@both_executors
def test_a_negative_grace_period_in_a_kill_is_zero(cluster, v1, our_executors, executor):
    scheduler = launch(v1, f"trap '' TERM; touch deaf; {IDLE}", executor, kill_policy={"grace_period": {"nanoseconds": 10**12}})
    scheduler.update_to("t", "TASK_RUNNING")
    sandbox = cluster.sandbox(scheduler.framework_id, "group" if executor == "default" else "t")
    eventually(lambda: list(sandbox.rglob("deaf")), 30, "the task ignores SIGTERM")
    scheduler.kill("t", cluster.agent_id, kill_policy={"grace_period": {"nanoseconds": -(10**9)}})
    assert scheduler.update_to("t", "TASK_KILLED")["message"] == "Command terminated with signal Killed"
