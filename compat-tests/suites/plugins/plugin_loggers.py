"""A container logger plug-in that works, hangs, crashes, answers nonsense and is replaced, and commands that fail. No task's output breaks."""

import os
import re
import signal
from pathlib import Path

import pytest

from harness.cgroups import why_not
from harness.linux_agent import secret
from harness.logger_modules import PLUGIN_SOURCE, agent_with_plugin
from harness.loggers import GATE, start, write_while_the_agent_is_down
from harness.long import long
from harness.plugins import is_running
from harness.secret_tasks import environment
from harness.waiting import eventually

pytestmark = [pytest.mark.skipif(bool(why_not()), reason=str(why_not())), pytest.mark.ours_only("Apache Mesos has no plug-ins")]
METHOD = "PrepareLogs"


def has_line(file, line):
    return eventually(lambda: line in file.read_text().splitlines(), 60, f"{line!r} in {file}")


def falls_back_to_the_sandbox(site, cause):
    task, sandbox = start(site, "echo kept; sleep 1000")
    has_line(sandbox / "stdout", "kept")
    (note,) = (line for line in (sandbox / "stderr").read_text().splitlines() if "logs only to its sandbox" in line)
    assert cause in note
    site.kill(task)


def test_output_goes_on_while_the_plugin_answers_nonsense_and_crashes_and_the_agent_is_down(tmp_path):
    with agent_with_plugin(tmp_path) as (site, plugin):
        task, sandbox = start(site, f"echo first; {GATE}; echo second; echo complaint >&2", environment=environment(S=secret("hunter2")))
        has_line(plugin.directory / task, "first")
        (asked,) = plugin.calls(METHOD)
        assert (asked["sandbox"], asked["task"]["name"]) == (str(sandbox), task) and secret("hunter2")["value"]["data"] not in str(asked)
        for behavior in ("nonsense", "crash"):
            plugin.behave(METHOD, behavior)
            falls_back_to_the_sandbox(site, plugin.name)
        write_while_the_agent_is_down(site, task, sandbox, lambda: has_line(plugin.directory / task, "second"))
        has_line(sandbox / "stdout", "second")
        has_line(sandbox / "stderr", "complaint")
        command = int((plugin.directory / f"{task}.pid").read_text())
        eventually(lambda: not is_running(command), 60, "the command ends after its container")


def test_a_burst_is_read_no_faster_than_a_command_is_written(tmp_path):
    """How much a command misses depends on the machine's load, so this counts the relay's reads."""
    size = 3 << 20

    def field(pid, file, name):
        return int(re.search(rf"^{name}:\s*(\d+)", Path(f"/proc/{pid}/{file}").read_text(), re.M)[1])

    with agent_with_plugin(tmp_path) as (site, plugin):
        task, _ = start(site, "dd if=/dev/zero bs=1M count=3 status=none; sleep 1000")
        log = plugin.directory / task
        eventually(lambda: log.stat().st_size >= size, 60, "the command has the burst")
        relay = field(int((plugin.directory / f"{task}.pid").read_text()), "status", "PPid")
        # Rust buffers two pages of its standard input.
        assert field(relay, "io", "syscr") >= size // 8192
        site.kill(task)


@long
def test_a_plugin_that_hangs_delays_a_launch_only_until_its_deadline(tmp_path):
    with agent_with_plugin(tmp_path, deadline="500ms") as (site, plugin):
        plugin.behave(METHOD, "hang")
        falls_back_to_the_sandbox(site, "did not answer PrepareLogs within 500ms")


@long
def test_a_replacement_decides_for_new_containers_only(tmp_path):
    with agent_with_plugin(tmp_path) as (site, plugin):
        old, old_sandbox = start(site, f"{GATE}; echo old")
        plugin.replace(PLUGIN_SOURCE.replace("command=", "sandbox_file=False, command=").replace("exec cat", "exec sed -u s/^/new:/"), site.agent)
        new, new_sandbox = start(site, "echo text; sleep 1000")
        has_line(plugin.directory / new, "new:text")
        assert (new_sandbox / "stdout").read_text() == ""
        plugin.replace(PLUGIN_SOURCE.replace("/bin/sh", "sh"), site.agent)
        falls_back_to_the_sandbox(site, "not the absolute path of a program")
        plugin.replace(PLUGIN_SOURCE.replace("command=", "max_file_bytes=8192, logrotate_options='rotate 1', command="), site.agent)
        _, rotated = start(site, "seq 9000; sleep 1000")
        eventually((rotated / "stdout.1").exists, 60, "the file is rotated")
        (old_sandbox / "go").touch()
        has_line(plugin.directory / old, "old")


@long
def test_a_command_that_dies_is_restarted_and_one_that_hangs_blocks_nothing(tmp_path):
    with agent_with_plugin(tmp_path) as (site, plugin):
        task, sandbox = start(site, f"echo first; {GATE}; rm go; echo second; {GATE}; seq 1000000; : > written; sleep 1000")
        log, pid_file = plugin.directory / task, plugin.directory / f"{task}.pid"
        has_line(log, "first")
        first = int(pid_file.read_text())
        os.kill(first, signal.SIGKILL)
        eventually(lambda: not is_running(first), 60, "the command is dead")
        (sandbox / "go").touch()
        has_line(log, "second")
        second = int(pid_file.read_text())
        os.kill(second, signal.SIGSTOP)
        try:
            (sandbox / "go").touch()
            eventually((sandbox / "written").exists, 60, "the task has written everything")
            eventually(lambda: (sandbox / "stdout").read_text().endswith("\n1000000\n"), 60, "the sandbox has it all")
        finally:
            os.kill(second, signal.SIGCONT)
        eventually(lambda: "bytes of output were dropped" in log.read_text(), 60, "a line says what is missing")
        site.kill(task)


@long
def test_a_command_that_ignores_the_end_of_its_input_is_killed(tmp_path):
    with agent_with_plugin(tmp_path) as (site, plugin):
        plugin.replace(PLUGIN_SOURCE.replace("exec cat", "cat").replace(">> $LOG'", ">> $LOG; exec sleep 1000'"), site.agent)
        task, _ = start(site, "echo text; sleep 1000")
        has_line(plugin.directory / task, "text")
        command = int((plugin.directory / f"{task}.pid").read_text())
        site.kill(task)
        eventually(lambda: not is_running(command), 120, "the command is killed", interval=0.5)
