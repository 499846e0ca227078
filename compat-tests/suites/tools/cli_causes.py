"""The commands lead to the cause: both output streams, failed health checks, watched lists, suggestions, and typed text that is misread."""

import contextlib
import json
import os
import pwd
import shutil
import subprocess

import pytest

from harness import deadline
from harness.batch import Batch
from harness.cli import Mesos, Terminal
from harness.cluster import BIN_DIR, free_port
from harness.waiting import eventually

pytestmark = [pytest.mark.needs("mesos", "mesos-execute"), pytest.mark.ours_only("the commands and the warnings are ours")]


@pytest.fixture
def mesos(cluster, tmp_path):
    return Mesos(tmp_path, cluster.master.address)


@pytest.fixture
def batch(cluster):
    framework = Batch(cluster.master.address, "shop")
    yield framework
    framework.scheduler.call("TEARDOWN")
    framework.scheduler.close()


@pytest.fixture
def terminal(mesos):
    if not shutil.which("tmux"):
        pytest.skip("not installed: tmux")
    with contextlib.closing(Terminal(mesos, columns=150)) as opened:
        yield opened


def printed(screen):
    """Without the prompts."""
    return [line.rstrip() for line in screen.splitlines()[1:-1]]


def test_a_terminal_gets_both_streams_without_the_executors_lines(mesos, batch, terminal):
    batch.launch(["both-1", "both-2"], "printf 'a\\nb'; printf 'c\\nd\\n' >&2; exit 1")
    batch.wait(["both-1", "both-2"])
    assert printed(terminal.run("mesos task logs both-1")) == ["a", "b", "c", "d"]
    assert printed(terminal.run("mesos task logs both-1 -n 1")) == ["b", "d"]
    last_lines = sorted(printed(terminal.run("mesos task logs --all both -n 1")))
    assert last_lines == ["[both-1] b", "[both-1] d", "[both-2] b", "[both-2] d"]
    assert sorted(printed(terminal.run("mesos task logs both-1 -f && echo")))[-4:] == ["a", "b", "c", "d"]
    assert mesos("task logs both-1") == "a\nb"
    assert "Add --all" in mesos("task logs both", status=2)


@pytest.mark.parametrize("name, command, is_hinted", [("noisy", "echo broken >&2", True), ("silent", "true", False)])
def test_a_pipe_gets_only_stdout_and_a_hint_where_stderr_has_more(mesos, batch, name, command, is_hinted):
    batch.launch([name], command)
    batch.finish([name])
    for more in [], ["--all"]:
        done = deadline.run(["mesos", "task", "logs", name, *more], 60, stdin=subprocess.DEVNULL, env=mesos.environment)
        assert (done.returncode, done.stdout, b"--stderr" in done.stderr) == (0, b"", is_hinted)


def test_the_log_of_many_health_checks_does_not_hide_the_tasks_stderr(mesos, batch, terminal):
    records = "for n in $(seq 3000); do echo 'I0131 12:34:56.123456  1234 checker_process.cpp:1] returned: 200'; done >&2"
    batch.launch(["buried"], f"echo early | tr a-z A-Z >&2; {records}; exit 1")
    batch.wait(["buried"])
    assert "EARLY" in mesos("task show buried")
    assert printed(terminal.run("mesos task logs buried -n 10")) == ["EARLY"]


def test_an_unhealthy_task_shows_its_check_and_the_checks_output(mesos, batch):
    command = "echo no index | tr a-z A-Z; false"
    check = {"type": "COMMAND", "command": {"value": command}, "delay_seconds": 0, "grace_period_seconds": 0, "consecutive_failures": 0}
    batch.start("sick", "sleep 1000", health_check=check)
    eventually(lambda: batch.pump() or batch.statuses["sick"][-1].get("healthy") is False, 60)
    shown = mesos("task show sick")
    assert f"Health check:  {command} (every 10 s)" in shown
    assert "Start period:  0 s; if the task needs longer to start, raise the check's" in shown
    assert "NO INDEX" in shown


def test_a_task_that_starts_too_slowly_names_the_start_period(mesos):
    check = "--health-cmd false --health-start-period 0s --health-retries 1"
    with mesos.running(f"run --name slow {check} -- sleep 1000") as (process, _):
        process.wait(120)
    assert "raise health-start-period" in mesos("task show slow")


def test_a_watched_list_is_replaced_on_a_terminal(batch, terminal):
    terminal.type("mesos task list --watch\r")
    terminal.wait("Framework")
    batch.start("watched", "sleep 1000")
    assert terminal.wait("TASK_RUNNING").count("Framework") == 1
    terminal.type("\x03")
    terminal.wait("130>")


def test_a_watch_in_a_pipe_prints_each_change_once_and_outlasts_the_master(own_master, tmp_path):
    master = own_master()
    mesos = Mesos(tmp_path, master.address)
    with mesos.running("weight list -w") as (_, said):
        said("Weight")
        mesos("weight set first 2")
        assert said("first").count("Weight") == 2
        master.kill()
        said("Looking for the leader")
        master.start()
        mesos("weight set second 3")
        said("second")


@pytest.mark.parametrize("group", ["task", "service", "agent", "framework", "role", "reservation", "volume", "quota", "maintenance"])
def test_every_list_can_be_watched(master, tmp_path, group):
    with Mesos(tmp_path, master.address).running(f"{group} list --watch -o json") as (process, said):
        assert said("]\n") == "[]\n"
        assert process.poll() is None


@pytest.mark.parametrize(
    "words, expected",
    [
        (["logs"], "did you mean 'mesos task logs' or 'mesos agent logs'"),
        (["version"], "'mesos --version'"),
        (["tasks"], "did you mean 'mesos task'?"),
        (["drian"], "did you mean 'mesos agent drain'?"),
        (["stop", "web"], "'mesos framework teardown'"),
        (["run", "-p", "8080:80", "--image", "nginx"], "listen on $PORT"),
        (["run", "-it", "--image", "busybox"], "mesos task exec"),
        (["service", "scale", "web=5"], "another --replicas"),
        (["service", "stop", "db"], "replicas = 0"),
        (["service", "rm", "db"], "framework teardown"),
        (["service", "restart", "db"], "change a label"),
        (["service", "apply", "db.toml"], "'mesos service reload'"),
        (["zebra"], "'mesos --help' lists"),
        (["maintenance", "schedule", "node1", "--start", "18446744073709551615s 1000000000ns"], "up to 100 years"),
        (["execute", "--master=127.0.0.1:1", '--task={"name": "a",}'], "Failed to load flag 'task'"),
        (["execute", "--master=127.0.0.1:1", "--name=a", "--command=true", "--resources=mem:1GB"], "such as mem:1024"),
    ],
)
def test_a_mistake_gets_a_short_and_useful_error(tmp_path, words, expected):
    error = Mesos(tmp_path, f"127.0.0.1:{free_port()}")(*words, status=1)
    assert expected in error
    assert len([line for line in error.splitlines() if line]) <= 5


def test_misread_flags_keep_their_meaning_and_cause_warnings(start_cluster):
    acls = {"run_tasks": [{"principals": {"type": "ANY", "values": ["ops"]}, "users": {"type": "ANY"}}]}
    own = start_cluster("ours", {"acls": json.dumps(acls)}, resources="ports:[22,443];memory:2048", attributes="version:1.10")
    state = own.agent.state()
    assert (state["resources"]["ports"], state["resources"]["memory"], state["attributes"]) == ("[22-443]", 2048, {"version": 1.1})
    for daemon, text in [
        (own.agent, "is read as [22-443]"),
        (own.agent, "'memory' is a custom resource"),
        (own.agent, "as the number 1.1"),
        (own.master, "'run_tasks[0].principals' has the type ANY"),
    ]:
        assert any(line.startswith("W") and text in line for line in daemon.log().splitlines()), text


def test_without_home_as_under_systemd_paths_start_at_the_users_home_directory(tmp_path):
    settings = tmp_path / "config.toml"
    settings.write_text('[master]\nca = "~/no-such-ca.pem"\n')
    command = [BIN_DIR / "mesos", "agent", "list", f"--master=127.0.0.1:{free_port()}"]

    done = deadline.run(command, 60, text=True, env={"MESOS_CLI_CONFIG": str(settings)})
    assert os.path.join(pwd.getpwuid(os.getuid()).pw_dir, "no-such-ca.pem") in done.stderr, done
