"""Our `mesos` beside clusters of every kind: what runs, files of sandboxes, commands in the containers of tasks."""
import os
import pty
import select
import socket
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import http, secured
from harness.cluster import BIN_DIR, plain_environment
from harness.deadline import run as run_with_deadline
from harness.tasks import command_task
from harness.v1_tasks import dev
from harness.waiting import eventually

pytestmark = [pytest.mark.basic, pytest.mark.needs("mesos")]


@pytest.fixture
def mesos(cluster):
    """Runs the program with the cluster in its settings file: what it wrote, and its exit status."""
    settings = cluster.agent_work_dir / "config.toml"
    settings.write_text(f'[master]\naddress = "{cluster.master.address}"\n{secured.cli_settings()}')
    environment = dict(plain_environment(), MESOS_CLI_CONFIG=str(settings))

    def run(*arguments, program="mesos", **options):
        return run_with_deadline([str(BIN_DIR / program), *arguments], 40, text=True, env=environment, **options)
    run.environment = environment
    return run


@pytest.fixture
def task(v1):
    """A running task that has written something."""
    scheduler = dev(v1).subscribe()
    offers = scheduler.offers()
    command = {"value": "echo written; exec sleep 1000", "environment": {"variables": [{"name": "OWN", "value": "1"}]}}
    scheduler.launch(offers, [command_task("of-cli", offers[0], command)])
    scheduler.update_to("of-cli", "TASK_RUNNING")
    return scheduler.framework_id


def rows(result):
    assert result.returncode == 0, result
    return [line.split("  ") for line in result.stdout.splitlines()]


def test_agents_and_tasks_are_listed(cluster, mesos, task):
    agent = http.get_json(cluster.master.address, "/slaves")["slaves"][0]
    assert [cell.strip() for cell in rows(mesos("agent", "list"))[1] if cell] == [agent["id"], agent["hostname"], "True"]
    listed = [[cell.strip() for cell in row if cell] for row in rows(mesos("task", "list"))]
    assert listed[0] == ["ID", "State", "Framework ID", "Executor ID"] and ["of-cli", "TASK_RUNNING", task] in listed
    used = eventually(lambda: next((row for row in mesos("ps").stdout.splitlines() if "of-cli" in row and "MB/" in row), None), 20, "what the task uses")
    assert agent["hostname"] in used


@pytest.mark.ours_only("tests the command line, not a target")
@pytest.mark.parametrize("sent", [0, 20, 39, 45], ids=["nothing", "half_the_head", "the_head", "half_the_body"])
def test_a_response_that_stalls_ends_the_command_at_its_time_limit(sent, tmp_path):
    response = b'HTTP/1.1 200 OK\r\nContent-Length: 12\r\n\r\n{"tasks":[]}'
    with socket.create_server(("127.0.0.1", 0)) as server, ThreadPoolExecutor() as pool:
        server.settimeout(40)
        command = [str(BIN_DIR / "mesos"), "task", "list", f"--master=127.0.0.1:{server.getsockname()[1]}", "--timeout=1s"]
        running = pool.submit(run_with_deadline, command, 40, text=True, env=plain_environment() | {"HOME": str(tmp_path)})
        with server.accept()[0] as client:
            client.recv(4096)
            client.sendall(response[:sent])
            done = running.result()
    assert done.returncode == 1 and "does not answer within 1s" in done.stderr, done


def test_files_of_a_sandbox_are_read_where_the_task_runs(mesos, task):
    of = [f"--framework={task}", "--task=of-cli"]
    eventually(lambda: mesos("cat", *of, "--file=stdout").stdout.endswith("written\n"), 10, "the task has written")
    missing = mesos("cat", *of, "--file=none")
    assert missing.returncode == 1 and "404" in missing.stderr, missing
    assert "No task found!" in mesos("cat", "--framework=other", "--task=of-cli", "--file=stdout").stderr
    with subprocess.Popen([str(BIN_DIR / "mesos"), "tail", *of, "--file=stdout"], stdout=subprocess.PIPE, env=mesos.environment) as tail:
        assert any(line == b"written\n" for line in tail.stdout)
        tail.terminate()


def test_a_command_runs_in_the_container_of_a_task(mesos, task):
    ended = mesos("task", "exec", "of-cli", "sh", "-c", "echo out; echo err >&2; exit 3")
    assert (ended.returncode, ended.stdout, ended.stderr) == (3, "out\n", "err\n")
    assert mesos("task", "exec", "-i", "of-cli", "cat", input="typed\n").stdout == "typed\n"
    absent = mesos("task", "exec", "none", "true")
    assert absent.returncode == 1 and "Unable to find running task 'none'" in absent.stderr
    attach = mesos("task", "attach", "of-cli")
    assert attach.returncode == 1 and "tty" in attach.stderr


def read_until(terminal, text, seconds=20):
    seen, deadline = b"", time.monotonic() + seconds
    while text not in seen:
        assert select.select([terminal], [], [], max(0, deadline - time.monotonic()))[0], f"not seen: {text}, but {seen}"
        seen += os.read(terminal, 4096)
    return seen


def test_a_shell_in_the_container_has_a_terminal_of_this_size(mesos, task):
    ours, theirs = pty.openpty()
    subprocess.run(["stty", "rows", "33", "columns", "77"], stdin=theirs, check=True)
    with subprocess.Popen([str(BIN_DIR / "mesos"), "task", "exec", "-it", "of-cli", "sh"], stdin=theirs, stdout=theirs, stderr=theirs,
                          env=mesos.environment) as shell:
        os.write(ours, b"stty size; echo $((40+2)).\n")
        assert b"33 77" in read_until(ours, b"42.")
        os.write(ours, b"exit 5\n")
        assert shell.wait(60) == 5
    os.close(theirs)
    os.close(ours)


def test_a_terminal_is_connected_with_that_of_a_task_and_leaves_it_running(v1, mesos):
    scheduler = dev(v1).subscribe()
    offers = scheduler.offers()
    scheduler.launch(offers, [command_task("talks", offers[0], "while read line; do echo got $line.; done", container={"type": "MESOS", "tty_info": {}})])
    scheduler.update_to("talks", "TASK_RUNNING")
    ours, theirs = pty.openpty()
    with subprocess.Popen([str(BIN_DIR / "mesos"), "task", "attach", f"--framework={scheduler.framework_id}", "talks"],
                          stdin=theirs, stdout=theirs, stderr=theirs, env=mesos.environment) as attached:
        os.write(ours, b"one\n")
        read_until(ours, b"got one.")
        os.write(ours, b"\x10\x11")  # Ctrl-p Ctrl-q
        assert attached.wait(60) == 0
    os.close(theirs)
    os.close(ours)
    assert "talks" in mesos("task", "list").stdout
    other = mesos("task", "exec", "--framework=other", "talks", "true")
    assert other.returncode == 1 and "Unable to find running task 'talks'" in other.stderr


def test_files_are_copied_to_every_agent_by_scp(cluster, mesos, tmp_path):
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin/scp").write_text('#!/bin/sh\necho "$@" >> $CALLS\n[ "$3" != fails ]\n')
    (tmp_path / "bin/scp").chmod(0o755)
    mesos.environment.update(PATH=f"{tmp_path}/bin:{os.environ['PATH']}", CALLS=str(tmp_path / "calls"))
    hostname = http.get_json(cluster.master.address, "/slaves")["slaves"][0]["hostname"]
    copied = mesos("scp", "one", "two", "/there")
    assert copied.returncode == 0 and "1 uploaded, 0 failed of total 1 agents" in copied.stdout, copied
    assert (tmp_path / "calls").read_text() == f"-pr -- one two {hostname}:/there\n"
    failed = mesos("scp", "fails", "/there")
    assert failed.returncode == 1 and "0 uploaded, 1 failed" in failed.stdout


def test_the_leader_is_found_and_other_programs_are_run(cluster, mesos):
    resolved = mesos("resolve", cluster.master.address)
    assert resolved.stdout.strip() == cluster.master.address, resolved
    assert "mesos-execute" in mesos("execute", "--help").stdout
    unknown = mesos("nonsense")
    assert unknown.returncode == 1 and "'nonsense' is not a valid command" in unknown.stderr
    assert mesos("config", "show").stdout.startswith("[master]")
    late = mesos("resolve", "--timeout=100ms", "zk://127.0.0.1:1/mesos")
    assert late.returncode == 1 and "Failed to detect master from 'zk://127.0.0.1:1/mesos'" in late.stderr


@pytest.mark.needs("mesos-resolve")
def test_mesos_resolve_is_a_program_of_its_own_for_cargo_install(cluster, mesos):
    assert mesos(cluster.master.address, program="mesos-resolve").stdout == f"{cluster.master.address}\n"
