"""A person at a terminal (tmux), with 5,000 tasks and odd names; help, completions, manual pages, and other programs as commands."""

import contextlib
import json
import shutil
import time

import pytest

from harness import http
from harness.cli import Mesos, Terminal
from harness.cluster import free_port
from harness.sim_agent import SimAgent

pytestmark = pytest.mark.needs("mesos")
ODD = ["<b>bold", 'it\'s-"quoted"', "שלום-עולם", "日本語", "x" * 200]
STEERING = "\x1b[2J\nforged\u202e"


def populate(address, ending):
    """Ten agents come back with 500 tasks each; the latest have the odd names."""
    frameworks = [{"id": {"value": f"f-{number}"}, "name": name, "user": "root"} for number, name in enumerate([*ODD, STEERING])]
    for number in range(10):
        agent = SimAgent(address, cpus=100, mem=100_000, hostname=f"node{number}.example", slave_id=f"a-S{number}")
        ending.callback(agent.close)
        tasks = []
        for index in range(500):
            name = ODD[index - 495] if number == 9 and index >= 495 else f"web-{number * 500 + index}"
            status = {"task_id": {"value": name}, "state": "TASK_RUNNING", "timestamp": time.time(), "healthy": index % 7 > 0}
            tasks.append(agent.task(f"f-{index % 6}", name, cpus=0.1, statuses=[status | {"message": STEERING}]))
        agent.reregister(tasks=tasks, frameworks=frameworks)


@pytest.fixture
def mesos(tmp_path):
    return Mesos(tmp_path, f"127.0.0.1:{free_port()}")


@pytest.fixture
def terminal(mesos):
    if not shutil.which("tmux"):
        pytest.skip("not installed: tmux")
    with contextlib.closing(Terminal(mesos, columns=100)) as opened:
        yield opened


def test_a_session_with_5000_tasks(monkeypatch, own_master, terminal, tmp_path):
    monkeypatch.setattr(http, "CREDENTIALS", "ops:hunter2")
    (tmp_path / "all").write_text(json.dumps({"credentials": [{"principal": "ops", "secret": "hunter2"}]}))
    master = own_master(credentials=tmp_path / "all", authenticate_http_readwrite="true")
    assert "does not answer" in terminal.run("mesos master status", status=3)
    mesos = Mesos(tmp_path, master.address)
    with contextlib.ExitStack() as ending:
        populate(master.address, ending)
        listed = terminal.run("mesos task list")
        assert all(name[:15] in listed for name in ODD) and "x…x" in listed
        assert max(len(line.rstrip()) for line in listed.splitlines()) <= 100
        assert "\x1b[32mTASK_RUNNING" in terminal.screen("-e")
        wide = mesos("task list -o wide")
        assert len(wide.splitlines()) == 5001 and ODD[-1] in wide and "\x1b" not in wide
        assert {one["name"] for one in mesos.json("framework list")} >= {*ODD, STEERING}
        assert "Error" not in terminal.run("set -o pipefail; mesos task list | head -1")
        assert "messages are left out" in terminal.run("NO_COLOR=1 mesos task show '<b>bold'")
        assert "\x1b[32m" not in terminal.screen("-e")
        shown = terminal.run("mesos task show שלום --principal ops", ("Secret of 'ops':", "hunteé\x7fr2\r"))
        assert r"healthy  \u{1b}[2J\nforged\u{202e}" in shown and "hunte" not in shown
        asked = terminal.run("mesos agent drain node3", ("[y/N]", "\r"), status=5)
        assert "Tasks (15 of 500" in asked and "Touches 500 tasks, 6 frameworks" in asked
        terminal.run("MESOS_CLI_SECRET=hunter2 mesos agent drain node4 --principal ops", ("[y/N]", "y\r"))
        assert [one["hostname"] for one in mesos.json("agent list") if one["state"] == "draining"] == ["node4.example"]


def test_the_shell_completes_commands_and_options(mesos, terminal):
    terminal.run("source <(mesos completions bash)")
    terminal.type("mesos ag\tdr\t--pl\t")
    terminal.wait("mesos agent drain --plan")
    assert all("max-grace-period" in mesos("completions", shell) for shell in ("zsh", "fish"))
    assert mesos("__autocomplete__ l task l") == "default\nlist logs\n"


def test_every_manual_page_has_an_example_and_none_has_a_daemons_name(mesos, tmp_path):
    mesos(f"man {tmp_path}/man1")
    pages = {page.name: page.read_text() for page in (tmp_path / "man1").iterdir()}
    assert {"mesos.1", "mesos-agent-drain.1"} <= pages.keys() and not {"mesos-agent.1", "mesos-master.1"} & pages.keys()
    assert all("Example: " in text for text in pages.values())


def test_daemons_and_programs_on_the_path_are_commands(mesos, tmp_path):
    assert mesos("--version") == "mesos 1.11.0\n"
    (tmp_path / "mesos-greet").write_text('#!/bin/sh\necho "$@"\n')
    (tmp_path / "mesos-greet").chmod(0o755)
    assert (mesos("greet -o --x=y"), mesos("help greet")) == ("-o --x=y\n", "--help\n")
    assert "greet" in mesos("help")
    assert all(word in mesos("agent --help") for word in ("--work_dir", "undrain"))
    assert "no_such_flag" in mesos(f"agent --work_dir={tmp_path} --no_such_flag", status=1)
    assert "drain" in mesos("agent drian", status=1)
    assert "task" in mesos("config plugins")
    port = free_port()
    with mesos.running(f"master --ip=127.0.0.1 --port={port} --registry=in_memory") as (_, said):
        said("Successfully recovered registrar")
        assert http.get(f"127.0.0.1:{port}", "/health").status == 200
        assert "not have any agents" in mesos(f"agent --master=127.0.0.1:{port} list")
