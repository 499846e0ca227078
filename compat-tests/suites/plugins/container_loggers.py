"""The built-in replacements for the external container logger and for the journald logger of DC/OS."""

import contextlib
import json
import os
import shutil
import signal
import subprocess

import pytest

from harness.cgroups import why_not
from harness.fluent_bit import FluentBit
from harness.guarded import variables
from harness.linux_agent import linux_agent, secret
from harness.logger_modules import external, journald_logger
from harness.loggers import GATE, sandbox_of, start, write_while_the_agent_is_down
from harness.long import long
from harness.ports import free_port
from harness.secret_tasks import environment, launch_group
from harness.waiting import eventually
from suites.plugins.support import journald as journalds

pytestmark = [
    pytest.mark.skipif(bool(why_not()), reason=str(why_not())),
    pytest.mark.skipif(not shutil.which("logrotate"), reason="needs logrotate"),
    pytest.mark.ours_only("these modules are not part of Apache Mesos"),
]
needs_journald = pytest.mark.skipif(not journalds.PROGRAM.exists(), reason="not installed: systemd")


def test_an_external_program_gets_both_streams_and_survives_the_agent(tmp_path):
    with linux_agent(None, **external(tmp_path, first_line="")) as site:
        task, sandbox = start(site, f"{GATE}; echo printed; echo complained >&2", environment=environment(S=secret("hunter2")))
        write_while_the_agent_is_down(site, task, sandbox, lambda: "complained\n" in (tmp_path / "STDERR").read_text())
        eventually(lambda: "printed\n" in (tmp_path / "STDOUT").read_text(), 60, "the program has stdout")
    given = dict(entry.split("=", 1) for entry in (tmp_path / "STDOUT.env").read_text().split("\0")[:-1])
    assert set(given) == {f"MESOS_LOG_{name}" for name in ("STREAM", "SANDBOX_DIRECTORY", "EXECUTORINFO_JSON", "CONTAINER_CONFIG")}
    assert given["MESOS_LOG_SANDBOX_DIRECTORY"] == json.loads(given["MESOS_LOG_CONTAINER_CONFIG"])["directory"] == str(sandbox)
    assert json.loads(given["MESOS_LOG_EXECUTORINFO_JSON"])["executor_id"] == {"value": task}
    assert secret("hunter2")["value"]["data"] not in str(given)


@pytest.fixture(scope="module")
def journald(tmp_path_factory):
    with journalds.started(tmp_path_factory.mktemp("journal")) as made:
        yield made


@pytest.fixture(scope="module")
def port():
    return free_port()


@pytest.fixture(scope="module")
def site(journald, port):
    flags = journald_logger(logrotate_stdout_options="rotate 2", fluentbit_ip="127.0.0.1", fluentbit_port=port, extra_labels='{"zone": "a"}')
    with linux_agent() as made:
        # Only an agent that has stored its ID re-registers.
        made.run("true")
        made.agent.enter = journald.enter
        made.restart(**flags)
        yield made


@needs_journald
def test_each_line_is_an_entry_of_the_journal_with_the_fields_of_its_container(site, journald):
    labels = {"team": "two\nlines", "framework_id": "forged", "not.valid": "x", "large": "x" * 20000}
    executor = {"name": "shop", "labels": {"labels": [{"key": key, "value": value} for key, value in labels.items()]}}
    task = launch_group(site, {"value": "printf 'one\\n\\ntw'; sleep 0.1; printf 'o\\nlast'; echo complaint >&2"}, executor)
    container = site.reaches(task, "TASK_FINISHED")["container_status"]["container_id"]
    nested = f"{container['parent']['value']}.{container['value']}"
    eventually(lambda: journald.entries(CONTAINER_ID=nested, MESSAGE="last"), 60, "the last line")
    entries = journald.entries(CONTAINER_ID=nested, STREAM="STDOUT")
    assert [entry["MESSAGE"] for entry in entries] == ["one", "two", "last"]
    assert {name: value for name, value in entries[0].items() if not name.startswith("_")} == {
        "MESSAGE": "one", "STREAM": "STDOUT", "CONTAINER_ID": nested, "EXECUTOR_ID": task, "SYSLOG_IDENTIFIER": "shop", "TEAM": "two\nlines",
        "FRAMEWORK_ID": site.batch.scheduler.framework_id, "AGENT_ID": site.agent.registered_with_master(),
    }  # fmt: skip
    eventually(lambda: journald.entries(CONTAINER_ID=nested, STREAM="STDERR", MESSAGE="complaint"), 60, "the line of stderr")
    assert (sandbox_of(site, task) / "stdout").read_text() == ""


@long
@needs_journald
def test_a_task_chooses_rotation_and_its_size_but_no_logrotate_script(site, journald):
    own = {"DESTINATION_TYPE": "journald+logrotate", "LOGROTATE_MAX_STDOUT_SIZE": "8KB", "LOGROTATE_STDOUT_OPTIONS": "rotate 9"}
    task, sandbox = start(site, f"{GATE}; seq 9000", **variables(**{f"CONTAINER_LOGGER_{name}": value for name, value in own.items()}))
    write_while_the_agent_is_down(site, task, sandbox, lambda: journald.entries(EXECUTOR_ID=task, MESSAGE="9000", ZONE="a"))
    lines = [entry["MESSAGE"] for entry in journald.entries(EXECUTOR_ID=task, STREAM="STDOUT")]
    assert [int(line) for line in lines if line.isdigit()] == list(range(1, 9001))
    logs = sorted(sandbox.glob("stdout*"))
    assert [log.name for log in logs] == ["stdout", "stdout.1", "stdout.2", "stdout.logrotate.state"]
    assert all(log.stat().st_size <= 8192 for log in logs) and "\n9000\n" in logs[1].read_text() + logs[0].read_text()
    for name, value in (("DESTINATION_TYPE", "printer"), ("FLUENTBIT_PORT", "1")):
        failed = site.reaches(site.launch("true", **variables(**{f"CONTAINER_LOGGER_{name}": value})), "TASK_FAILED")
        assert "Failed to load container logger settings" in failed["message"]


@long
@needs_journald
def test_lines_wait_for_fluent_bit_to_start_and_to_restart(site, port):
    own = variables(CONTAINER_LOGGER_DESTINATION_TYPE="fluentbit+logrotate", CONTAINER_LOGGER_EXTRA_LABELS='{"app.name": "shop"}')
    task, sandbox = start(site, f"echo 'early \"é\"'; {GATE}; echo late; sleep 1000", **own)
    eventually(lambda: "early" in (sandbox / "stdout").read_text(), 60, "the file is written meanwhile")
    with contextlib.closing(FluentBit(port)) as first:
        (record,) = eventually(lambda: first.records(line='early "é"'), 60, "the early line")
    assert (record["EXECUTOR_ID"], record["STREAM"], record["APP.NAME"], "ZONE" in record) == (task, "STDOUT", "shop", False)
    with contextlib.closing(FluentBit(port)) as second:
        (sandbox / "go").touch()
        eventually(lambda: second.records(line="late"), 60, "the late line")
        site.kill(task)


@long
@needs_journald
def test_a_journal_that_hangs_blocks_no_task(site, journald):
    os.kill(journald.process.pid, signal.SIGSTOP)
    try:
        task, _ = start(site, "head -c 9000000 /dev/zero | tr '\\0' x; : > written; sleep 1000")
        eventually((sandbox_of(site, task) / "written").exists, 60, "the task has written everything")
    finally:
        os.kill(journald.process.pid, signal.SIGCONT)
    notices = ["journalctl", f"--directory={journald.directory}", "--output=cat", "--lines=3", f"EXECUTOR_ID={task}", "STREAM=STDOUT"]
    eventually(lambda: b"bytes of output were dropped" in subprocess.run(notices, capture_output=True).stdout, 60, "a line says what is missing")
    site.kill(task)


@long
def test_files_of_a_nested_container_are_rotated_as_its_own_user():
    flags = journald_logger(destination_type="logrotate", logrotate_max_stdout_size="8KB", logrotate_stdout_options="rotate 1")
    with linux_agent(None, **flags) as site:
        task = launch_group(site, {"value": "seq 9000", "user": "nobody"})
        site.reaches(task, "TASK_FINISHED")
        assert eventually(lambda: (sandbox_of(site, task) / "tasks" / task / "stdout.1").owner(), 60, "a rotated file") == "nobody"
