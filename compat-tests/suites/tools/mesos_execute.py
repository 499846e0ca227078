"""Our mesos-execute as a scheduler of every kind of cluster; its output has upstream's lines."""
import re
import subprocess

import pytest

from harness import http, secured
from harness.cluster import BIN_DIR, plain_environment
from harness.identity import NAME, role
from harness.waiting import eventually

pytestmark = [
    pytest.mark.basic,
    pytest.mark.guest(credentials=False),
    pytest.mark.needs("mesos-execute"),
]


def execute(cluster, *arguments, timeout=40):
    if cluster.kind == "guest" and not any(argument.startswith("--role=") for argument in arguments):
        arguments = (f"--role={role('*')}", *arguments)
    arguments = (*secured.framework_arguments(), *arguments)
    return subprocess.run([str(BIN_DIR / "mesos-execute"), f"--master={cluster.master.address}", *arguments], capture_output=True,
                          text=True, timeout=timeout, env=plain_environment())


def test_a_command_is_run_and_its_updates_are_printed(cluster):
    name = NAME + "run"
    result = execute(cluster, f"--name={name}", "--command=echo hello > said")
    assert result.returncode == 0, result
    lines = result.stdout.splitlines()
    assert re.fullmatch(r"Subscribed with ID [0-9a-f-]{36}-\d{4}", lines[0]), lines
    assert lines[1] in [f"Submitted task '{name}' to agent '{a['id']}'" for a in http.get_json(cluster.master.address, "/slaves")["slaves"]]
    assert lines[2:] == [f"Received status update TASK_STARTING for task '{name}'", "  source: SOURCE_EXECUTOR",
                         f"Received status update TASK_RUNNING for task '{name}'", "  source: SOURCE_EXECUTOR",
                         f"Received status update TASK_FINISHED for task '{name}'", "  message: 'Command exited with status 0'",
                         "  source: SOURCE_EXECUTOR"]


def test_a_failing_command_is_told_and_the_program_succeeds(cluster):
    result = execute(cluster, f"--name={NAME}fails", "--command=exit 4")
    assert result.returncode == 0 and "  message: 'Command exited with status 4'" in result.stdout, result


def test_a_framework_is_torn_down_when_its_task_ended(cluster):
    result = execute(cluster, f"--name={NAME}ends", "--command=true", f"--role={role('other')}", "--env={\"A\":\"B\"}", "--resources=cpus:0.2;mem:32")
    assert result.returncode == 0, result
    id = re.search(r"Subscribed with ID (\S+)", result.stdout).group(1)
    done = eventually(lambda: next((f for f in http.get_json(cluster.master.address, "/frameworks")["completed_frameworks"] if f["id"] == id), None),
                      what="completed")
    assert [t["state"] for t in done["completed_tasks"]] == ["TASK_FINISHED"]


@pytest.mark.parametrize("arguments, text", [(["--command=true"], "Missing required option --name"), (["--name=x"], "Missing required option --command")])
def test_what_is_missing_is_named(cluster, arguments, text):
    result = execute(cluster, *arguments)
    assert result.returncode == 1 and text in result.stderr, result
