"""`mesos top` and the web UI's page show what tasks use, and what is not known about them."""
# ruff: noqa: F811

import itertools
import json
import re
import subprocess
import threading

import pytest

from harness import http, messages, task_groups
from harness.batch import Batch
from harness.browser import chromium, window  # noqa: F401
from harness.cli import Mesos
from harness.v1_tasks import dev
from harness.waiting import eventually
from suites.tools.support.pages import choose, expect, rows

ours = pytest.mark.ours_only("the page is ours")
MEGABYTE, GIGABYTE = 2**20, 2**30
SPIN = "while :; do :; done"
STATISTICS = "/slave(1)/monitor/statistics"
CARD = {"memory_used_bytes": GIGABYTE, "memory_total_bytes": 8 * GIGABYTE, "utilization": 0.75}


def cells(table):
    return [tuple(re.split(r" {2,}", line)) for line in table.splitlines()]


def is_busy(row):
    """The limit is low, because other tests share the machine."""
    return (row["cpus"]["used"] or 0) > 0.03


def launch_pod(batch, **commands):
    since = batch.scheduler.mark()
    batch.scheduler.call("REVIVE")
    tasks = [task_groups.task(name, command) for name, command in commands.items()]
    task_groups.launch(batch.scheduler, *tasks, offers=batch.scheduler.offers(since))
    batch.wait(commands, ["TASK_RUNNING"])


def test_a_busy_task_comes_before_an_idle_one(start_cluster, target, tmp_path):
    cluster = start_cluster(target)
    batch, mesos = Batch(cluster.master.address, "batch"), Mesos(tmp_path, cluster.master.address)
    batch.start("asleep", "exec sleep 600")
    batch.start("busy", SPIN)

    def measured():
        found = mesos.json("top")
        return [is_busy(row) for row in found] == [True, False] and found

    busy, asleep = eventually(measured, 60)
    assert (busy["name"], asleep["name"]) == ("busy", "asleep")
    assert (busy["cpus"]["reserved"], busy["memory_bytes"]["reserved"]) == (0.001, MEGABYTE)
    assert busy["cpus"]["used"] < 1.2
    assert asleep["memory_bytes"]["used"] > MEGABYTE
    assert "gpus" not in busy


@pytest.mark.ours_only("the POSIX isolators of 1.11.0 miss ended children and a pod's tasks")
@pytest.mark.open_cluster("the browser has no certificate")
def test_ended_children_and_the_tasks_of_a_pod_count(start_cluster, tmp_path, window):
    posix = {"launcher": "posix", "isolation": "posix/cpu,posix/mem"}
    cluster = start_cluster("ours", {"agent_proxy": "false"}, **posix)
    batch, mesos = Batch(cluster.master.address, "batch"), Mesos(tmp_path, cluster.master.address)

    # The kernel ends each child when it has used a second.
    done = tmp_path / "done"
    batch.start("parent", f"sh -c 'ulimit -t 1; {SPIN}'; touch {done}; exec sleep 600")
    eventually(done.exists, 120)
    (entry,) = http.get_json(cluster.agent_address, "/monitor/statistics")
    assert sum(entry["statistics"][f"cpus_{kind}_time_secs"] for kind in ("user", "system")) > 0.5

    hoard = "text=$(head -c 50000000 /dev/zero | tr '\\0' x); while sleep 1; do :; done"
    launch_pod(batch, worker=f"while test -e {done}; do :; done", cache=hoard)

    def measured():
        first = mesos.json("top")[0]
        return is_busy(first) and first["memory_bytes"]["used"] > 50e6 and first

    pod = eventually(measured, 60)
    assert (pod["name"], pod["tasks"]) == ("group", ["cache", "worker"])
    assert (pod["cpus"]["reserved"], pod["memory_bytes"]["reserved"]) == (0.3, 96 * MEGABYTE)

    # This master forwards nothing, so the browser asks the agent.
    window.open(f"http://{cluster.master.address}/#/usage")
    expected = [("group (2 tasks)", "0.3", "96 MB"), ("parent", "0.001", "1 MB")]
    expect(lambda: rows(window, "usage", [0, 2, 4]), expected)
    eventually(lambda: re.fullmatch(r"[01]\.\d\d", rows(window, "usage", [1])[0][0]), 60)

    def pod_seconds():
        entries = http.get_json(cluster.agent_address, "/monitor/statistics")
        (figures,) = (one["statistics"] for one in entries if one["executor_id"] != "parent")
        return figures["cpus_user_time_secs"] + figures["cpus_system_time_secs"]

    before = pod_seconds()
    done.unlink()
    batch.finish(["worker"])
    assert pod_seconds() >= before


def report(agent, framework, **executors):
    """Makes a simulated agent report (busy CPUs, megabytes, more keys) for each executor. Its clock
    advances by 10 s with each response."""
    clock = itertools.count(1000, 10)

    def statistics():
        now = next(clock)
        entries = []
        for name, (cpus, megabytes, more) in executors.items():
            figures = {"timestamp": now, "mem_rss_bytes": megabytes * MEGABYTE}
            if cpus is not None:
                figures |= {"cpus_user_time_secs": 1e6 + now * cpus, "cpus_system_time_secs": 5}
            identity = {"framework_id": framework, "executor_id": name}
            entries.append(identity | {"statistics": figures} | more)
        return json.dumps(entries).encode()

    agent.peer.pages[STATISTICS] = statistics


def node(agents, master, scheduler, name, tasks, user=None):
    """A simulated agent with these tasks and their numbers of GPUs."""
    gpus = [messages.scalar("gpus", 8.0)] * any(tasks.values())
    agent = agents(of=master, register=False, slave_id=name, hostname=name, reserved=gpus)
    listed = []
    for task, count in tasks.items():
        listed.append(agent.task(scheduler.framework_id, task, cpus=0.5, mem=256, role="dev"))
        cards = messages.scalar("gpus", float(count), allocation_info={"role": "dev"})
        listed[-1]["resources"] += [cards] * bool(count)
        listed[-1] |= {"user": user} if user else {}
    agent.reregister(tasks=listed, frameworks=[scheduler.framework])
    return agent


@pytest.fixture
def shop(own_master, target, agents, schedulers, tmp_path):
    """Its agent `mute` delivers nothing, the CPU time of `reset` falls, and `idle` has none."""
    master = own_master(**{"agent_proxy": "true"} if target == "ours" else {})
    web = dev(schedulers, of=master, name="shop").subscribe()
    tasks = {"web-1": 0, "db": 0, "idle": 0, "reset": 0}
    figures = {"db": (0.25, 200, {}), "idle": (None, 10, {}), "reset": (-1, 5, {})}
    first = node(agents, master, web, "node1", tasks)
    report(first, web.framework_id, **{"web-1": (1.5, 100, {})}, **figures)
    node(agents, master, web, "mute", {"web-2": 0})

    def add_gpu_tasks():
        lab = dev(schedulers, of=master, name="lab").subscribe()
        agent = node(agents, master, lab, "node2", {"train": 2, "half": 2, "apache": 1})
        cards = {"train": [CARD, CARD | {"utilization": 0.25}], "half": [CARD, {"index": 3}]}
        figures = {name: (2, 64, {"gpus": held}) for name, held in cards.items()}
        report(agent, lab.framework_id, apache=(3, 64, {}), **figures)

    return master, Mesos(tmp_path, master.address), add_gpu_tasks


def test_the_command_lists_tasks_and_services_and_marks_what_is_missing(shop):
    _, mesos, _ = shop
    assert cells(mesos("top")) == [
        ("Task", "CPU used", "Reserved", "Memory used", "Reserved", "Agent", "Framework"),
        ("web-1", "1.50", "0.5", "100.0 MB", "256.0 MB", "node1", "shop"),
        ("db", "0.25", "0.5", "200.0 MB", "256.0 MB", "node1", "shop"),
        ("idle", "-", "0.5", "10.0 MB", "256.0 MB", "node1", "shop"),
        ("reset", "-", "0.5", "5.0 MB", "256.0 MB", "node1", "shop"),
        ("web-2", "-", "0.5", "-", "256.0 MB", "mute", "shop"),
    ]
    assert cells(mesos("top --services --sort memory"))[1:3] == [
        ("db", "0.25", "0.5", "200.0 MB", "256.0 MB", "1", "shop"),
        ("web", ">=1.50", "1", ">=100.0 MB", "512.0 MB", "2", "shop"),
    ]
    assert mesos.json("top --services")[0]["cpus"] == {"used": 1.5, "reserved": 1, "missing": 1}

    (row,) = mesos.json("top --agent mute")
    assert row["memory_bytes"] == {"used": None, "reserved": 256 * MEGABYTE, "missing": 1}
    assert isinstance(row["memory_bytes"]["reserved"], int)
    with mesos.running("top --watch") as (_, wait_for):
        wait_for("Warning: no figures from mute: ")
        eventually(lambda: wait_for("1.50").count("from mute") > 1, 60, "it reads again")


def test_the_command_has_gpu_columns_if_a_listed_task_has_gpus(shop):
    _, mesos, add_gpu_tasks = shop
    add_gpu_tasks()
    table = [(row[0], *row[5:-2]) for row in cells(mesos("top --sort gpu"))]
    assert table[:5] == [
        ("Task", "GPU used", "Reserved", "GPU memory", "Total"),
        ("train", "50%", "2", "2.0 GB", "16.0 GB"),
        ("half", ">=38%", "2", ">=1.0 GB", ">=8.0 GB"),
        ("db",),
        ("web-1",),
    ]
    assert ("apache", "-", "1", "-", "-") in table
    assert "GPU" not in mesos("top --framework shop")

    train = mesos.json("top --services --sort gpu-memory")[0]
    assert train["gpus"] == {"used": 1, "reserved": 2, "missing": 0}
    memory = {"used": 2 * GIGABYTE, "reserved": 16 * GIGABYTE, "missing": 0}
    assert train["gpu_memory_bytes"] == memory


@pytest.mark.ours_only("1.11.0 forwards no reads")
@pytest.mark.open_cluster("it needs an agent without TLS")
@pytest.mark.parametrize("forwards", [True, False])
def test_an_unreachable_agent_is_read_if_the_master_forwards(start_cluster, tmp_path, forwards):
    cluster = start_cluster("ours", {"agent_proxy": json.dumps(forwards)})
    Batch(cluster.master.address, "batch").start("far", "exec sleep 600")
    mesos = Mesos(tmp_path, cluster.master.address)
    # The agent has no TLS, so a direct connection fails.
    mesos.settings.write_text(mesos.settings.read_text() + "[agent]\nssl = true\n")

    assert (mesos.json("top")[0]["cpus"]["used"] is not None) == forwards
    assert ("MB/" in mesos("ps")) == forwards


@pytest.mark.long
@pytest.mark.open_cluster("it needs agents without TLS")
def test_the_rest_are_not_waited_for_if_no_agent_can_be_reached(
    own_master, agents, schedulers, tmp_path
):
    master = own_master()
    web = dev(schedulers, of=master, name="shop").subscribe()
    for number in range(140):
        node(agents, master, web, f"node{number}", {f"web-{number}": 0})
    mesos = Mesos(tmp_path, master.address)
    mesos.settings.write_text(mesos.settings.read_text() + "[agent]\nssl = true\n")

    with mesos.running("ps") as (_, wait_for):
        wait_for("not asked, because 64 other agents did not answer")


@ours
def test_the_page_shows_the_same_figures(shop, window):
    master, _, add_gpu_tasks = shop
    window.open(f"http://{master.address}/")
    window.click("Usage")
    expected = [
        ("web-1", "1.50", "0.5", "100 MB", "256 MB", "node1"),
        ("db", "0.25", "0.5", "200 MB", "256 MB", "node1"),
        ("idle", "–", "0.5", "10 MB", "256 MB", "node1"),
        ("reset", "–", "0.5", "5 MB", "256 MB", "node1"),
        ("web-2", "–", "0.5", "–", "256 MB", "mute"),
    ]
    expect(lambda: rows(window, "usage", [0, 1, 2, 3, 4, 5]), expected)
    window.see("No figures from mute: ")
    assert "GPU" not in window.text()

    choose(window, "rows", "services")
    web = ("web", "≥ 1.50", "1", "≥ 100 MB", "512 MB", "2")
    expect(lambda: rows(window, "usage", [0, 1, 2, 3, 4, 5])[0], web)

    add_gpu_tasks()
    window.see("GPU memory")
    expected = [
        ("apache", "–", "1", "–", "–"),
        ("half", "≥ 38%", "2", "≥ 1 GB", "≥ 8 GB"),
        ("train", "50%", "2", "2 GB", "16 GB"),
        ("web", "", "", "", ""),
    ]
    expect(lambda: rows(window, "usage", [0, 5, 6, 7, 8])[:4], expected)
    window.picture("usage")
    window.type("node1", into="agent")
    expect(lambda: "GPU" in window.text(), False)


@ours
def test_acls_hide_tasks_and_figures(start_cluster, tmp_path, monkeypatch, window):
    users = [{"principal": name, "secret": "secret"} for name in ("boss", "team", "guest")]
    (tmp_path / "users").write_text(json.dumps({"credentials": users}))
    monkeypatch.setattr(http, "CREDENTIALS", "boss:secret")
    acls = {
        "view_tasks": [{"principals": {"values": ["guest"]}, "users": {"type": "NONE"}}],
        "get_endpoints": [{"principals": {"values": ["team"]}, "paths": {"type": "NONE"}}],
    }
    flags = {f"authenticate_http_{realm}": "true" for realm in ("readonly", "readwrite")}
    flags["acls"] = json.dumps(acls)
    forwarding = {"agent_proxy": "true", "agent_proxy_credentials": "all"}
    master_flags = flags | forwarding | {"credentials": tmp_path / "users"}
    cluster = start_cluster("ours", master_flags, http_credentials=tmp_path / "users", **flags)
    Batch(cluster.master.address, "batch").start("private", "exec sleep 600")

    mesos = Mesos(tmp_path, cluster.master.address)
    mesos.environment["MESOS_CLI_SECRET"] = "secret"
    assert mesos.json("top --principal boss")[0]["memory_bytes"]["used"] > 0
    assert mesos.json("top --principal guest") == []
    with mesos.running("top --principal team") as (_, wait_for):
        assert "get_endpoints" in wait_for("private  -")

    def open_as(user):
        window.new_tab(close=True)
        window.open(f"http://{user}:secret@{cluster.master.address}/#/usage")

    open_as("boss")
    eventually(lambda: any("MB" in used for (used,) in rows(window, "usage", [3])), 60)
    open_as("team")
    window.see("ACLs do not allow this read")
    assert rows(window, "usage", [0, 1, 3]) == [("private", "–", "–")]
    open_as("guest")
    window.see("No active task")


@pytest.fixture
def hanging(own_master, agents, schedulers):
    """Returns a function that makes a master with agents that do not respond until `resume` is
    set, and that records who was asked."""
    resume, asked = threading.Event(), []

    def start(count, **flags):
        master = own_master(**flags)
        scheduler = dev(schedulers, of=master).subscribe()
        for name in (f"node{number}" for number in range(count)):
            agent = node(agents, master, scheduler, name, {f"on-{name}": 0})
            agent.peer.pages[STATISTICS] = lambda name=name: hang(name)
        return master, resume, asked

    def hang(name):
        asked.append(name)
        resume.wait()
        return b"[]"

    yield start
    resume.set()


@ours
def test_the_page_asks_four_agents_at_a_time(hanging, window):
    master, resume, asked = hanging(10, agent_proxy="true")
    window.open(f"http://{master.address}/#/usage")
    window.see("Measuring 10 of 10 agents")
    eventually(lambda: len(asked) >= 4, 60)
    choose(window, "rows", "services")
    window.see("Service\tCPU used")
    assert len(asked) == 4

    resume.set()
    expect(lambda: (len(set(asked)), "Measuring" in window.text()), (10, False))


@pytest.mark.slow
@pytest.mark.parametrize("command", ["top", "ps"])
def test_agents_that_hang_do_not_exhaust_the_open_files(hanging, tmp_path, command):
    master, _, asked = hanging(190)
    environment = Mesos(tmp_path, master.address).environment
    limited = ["sh", "-c", f"ulimit -n 150; exec mesos {command}"]
    done = subprocess.run(limited, env=environment, capture_output=True, text=True, check=True)

    assert "open files" not in done.stderr
    assert len(set(asked)) == done.stdout.count("on-node") == 190
    assert "no answer within 5s" in done.stderr
