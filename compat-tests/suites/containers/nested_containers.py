"""Containers that the agent launches for callers of its operator API: within an executor's container, or by themselves; their input and
output. Target upstream: a genuine agent with *our* helpers, among them the I/O switchboard."""
import base64
import json
import time
import types
import uuid

import pytest

from harness import cluster as clusters
from harness import http
from harness.attach import PATH, STREAM, TERMINAL, attach_input, post, send_record, stdin, talk
from harness.golden import steady
from harness.tasks import command_task
from harness.v1_scheduler import V1Scheduler
from harness.v1_tasks import dev
from harness.waiting import eventually

AGENT_FLAGS = dict(gc_non_executor_container_sandboxes="true", gc_delay="3secs")


@pytest.fixture
def parent(cluster, v1):
    """The id of a running command executor's container."""
    scheduler = dev(v1).subscribe()
    offers = scheduler.offers()
    scheduler.launch(offers, [command_task("t", offers[0], {"value": "sleep 1000", "environment": {"variables": [{"name": "OWN", "value": "1"}]}})])
    return scheduler.update_to("t", "TASK_RUNNING")["container_status"]["container_id"]


@pytest.fixture
def ask(cluster):
    """Calls of the agent: ask(TYPE, field=...) gives the response."""
    def ask(kind, expect=200, **fields):
        response = http.post_json(cluster.agent_address, PATH, dict({"type": kind}, **({kind.lower(): fields} if fields else {})))
        assert expect is None or response.status == expect, f"{kind}: {response}"
        return response
    return ask


def child(parent, name=None):
    return {"value": name or str(uuid.uuid4()), "parent": parent}


def wait(ask, container, kind="WAIT_CONTAINER"):
    return ask(kind, container_id=container).json().get(kind.lower(), {})


@pytest.mark.parametrize("kind", ["CONTAINER", "NESTED_CONTAINER"])
def test_a_container_within_a_container_runs_and_its_end_is_remembered_until_it_is_removed(parent, ask, kind):
    container = child(parent)
    ask(f"LAUNCH_{kind}", container_id=container, command={"value": "exit 7"})
    for _ in range(2):
        assert wait(ask, container, f"WAIT_{kind}") == {"exit_status": 7 << 8}
    ask(f"REMOVE_{kind}", container_id=container)
    ask(f"WAIT_{kind}", expect=404, container_id=container)


def sandbox(cluster, parent, container):
    """That of a container right within another one."""
    return next(cluster.agent_work_dir.glob(f"slaves/*/frameworks/*/executors/*/runs/{parent['value']}")) / "containers" / container["value"]


def has_written(cluster, parent, container):
    """Waits until a container has written to its standard output: then it gets signals."""
    stdout = sandbox(cluster, parent, container) / "stdout"
    eventually(lambda: stdout.read_text(), 10, "the container has written")


def test_the_sandbox_of_an_ended_container_goes_while_its_parent_lives(cluster, parent, ask):
    ended, alive = child(parent), child(parent)
    ask("LAUNCH_CONTAINER", container_id=alive, command={"value": "sleep 1000"})
    began = time.monotonic()
    ask("LAUNCH_CONTAINER", container_id=ended, command={"value": "true"})
    wait(ask, ended)
    assert sandbox(cluster, parent, ended).is_dir() or time.monotonic() - began > 2, "it stays for --gc_delay"
    eventually(lambda: not sandbox(cluster, parent, ended).exists(), 20, "the sandbox is removed")
    assert sandbox(cluster, parent, alive).is_dir()


def test_a_signal_reaches_the_container_and_its_parent_lives_on(cluster, parent, ask):
    # upstream: AgentContainerAPITest.NestedContainerIdempotentLaunch, AgentContainerAPITest.TwoLevelNestedContainerLaunch
    container = child(parent)
    ask("LAUNCH_CONTAINER", container_id=container, command={"value": "echo; exec sleep 1000"})
    assert ask("LAUNCH_CONTAINER", expect=202, container_id=container, command={"value": "sleep 1000"}).body == b""
    has_written(cluster, parent, container)
    ask("KILL_CONTAINER", container_id=container, signal=15)
    assert wait(ask, container) == {"exit_status": 15}
    deeper, deepest = child(parent), None
    ask("LAUNCH_CONTAINER", container_id=deeper, command={"value": "sleep 1000"})
    deepest = child(deeper)
    ask("LAUNCH_CONTAINER", container_id=deepest, command={"value": "sleep 1000"})
    ask("KILL_CONTAINER", container_id=deeper)
    assert wait(ask, deeper) == {"exit_status": 9}
    assert wait(ask, deepest) == {"exit_status": 9}


NOWHERE = {"value": "nowhere"}
REFUSED = {
    "launch in an unknown container": ("LAUNCH_CONTAINER", lambda p: dict(container_id=child(NOWHERE, "c"), command={"value": "true"})),
    "launch with docker": ("LAUNCH_CONTAINER", lambda p: dict(container_id=child(p, "c"), command={"value": "true"},
                                                              container={"type": "DOCKER", "docker": {"image": "x"}})),
    "wait for an unknown container": ("WAIT_CONTAINER", lambda p: dict(container_id=child(p, "c"))),
    "wait for an unknown nested container": ("WAIT_NESTED_CONTAINER", lambda p: dict(container_id=child(NOWHERE, "c"))),
    "kill an unknown container": ("KILL_CONTAINER", lambda p: dict(container_id=child(p, "c"))),
    "remove from an unknown container": ("REMOVE_CONTAINER", lambda p: dict(container_id=child(NOWHERE, "c"))),
    "remove what never was": ("REMOVE_CONTAINER", lambda p: dict(container_id=child(p, "c"))),
    "attach to an unknown container": ("ATTACH_CONTAINER_OUTPUT", lambda p: dict(container_id=child(NOWHERE, "c"))),
    "attach to a container that never was": ("ATTACH_CONTAINER_OUTPUT", lambda p: dict(container_id=child(p, "c"))),
    "attach to an executor without a switchboard": ("ATTACH_CONTAINER_OUTPUT", lambda p: dict(container_id=p)),
    "a signal that is none": ("KILL_CONTAINER", lambda p: dict(container_id=p, signal=1000)),
}


@pytest.mark.parametrize("name", REFUSED)
def test_a_call_that_makes_no_sense_is_answered_as_upstream_does(parent, ask, golden, name):
    kind, fields = REFUSED[name]
    response = ask(kind, expect=None, **fields(parent))
    golden.check(name, [response.status, steady(response.text)])


def test_a_container_that_runs_cannot_be_removed(parent, ask, golden):
    container = child(parent)
    ask("LAUNCH_CONTAINER", container_id=container, command={"value": "sleep 1000"})
    response = ask("REMOVE_CONTAINER", expect=None, container_id=container)
    golden.check("remove a running container", [response.status, steady(response.text)])


def test_containers_are_listed_with_those_within_them_if_asked(parent, ask, golden):
    # upstream: AgentAPITest.GetContainers
    container = child(parent)
    ask("LAUNCH_CONTAINER", container_id=container, command={"value": "sleep 1000"}, resources=[
        {"name": "cpus", "type": "SCALAR", "scalar": {"value": 0.1}}, {"name": "mem", "type": "SCALAR", "scalar": {"value": 32}}])

    def listed(**options):
        return {c["container_id"]["value"]: c for c in ask("GET_CONTAINERS", **options).json()["get_containers"]["containers"]}
    assert parent["value"] in listed(show_nested=False) and container["value"] not in listed(show_nested=False)
    nested = listed(show_nested=True)[container["value"]]
    assert nested["container_status"]["container_id"] == container
    golden.check("a nested container", {k: sorted(v) if isinstance(v, dict) else None for k, v in nested.items()})


def test_a_container_by_itself_runs_without_any_framework(cluster, ask):
    container = {"value": str(uuid.uuid4())}
    ask("LAUNCH_CONTAINER", container_id=container, command={"value": "pwd; sleep 1000"}, resources=[
        {"name": "cpus", "type": "SCALAR", "scalar": {"value": 0.1}}, {"name": "mem", "type": "SCALAR", "scalar": {"value": 32}}])
    containers = ask("GET_CONTAINERS", show_standalone=True).json()["get_containers"]["containers"]
    assert container in [c["container_id"] for c in containers]
    assert container not in [c["container_id"] for c in ask("GET_CONTAINERS").json().get("get_containers", {}).get("containers", [])]
    stdout = cluster.agent_work_dir / "containers" / container["value"] / "stdout"
    eventually(lambda: container["value"] in stdout.read_text(), 10, "the container has written")
    ask("KILL_CONTAINER", container_id=container)
    eventually(lambda: ask("WAIT_CONTAINER", expect=None, container_id=container).status == 404, 20, "nobody knows it any more")


def output(connection):
    """What the container wrote, by stream, once the answer has ended."""
    written, stream = {}, http.RecordStream(connection)
    while (record := stream.next()) is not None:
        io = json.loads(record)
        if io["type"] == "DATA":
            written[io["data"]["type"]] = written.get(io["data"]["type"], b"") + base64.b64decode(io["data"]["data"])
    return written


def session(container_id, command, **more):
    launch = dict(container_id=container_id, command={"value": command}, **more)
    return {"type": "LAUNCH_NESTED_CONTAINER_SESSION", "launch_nested_container_session": launch}


def test_a_session_answers_with_what_its_command_writes(cluster, parent, ask, golden):
    # upstream: AgentAPITest.LaunchNestedContainerSession
    container = child(parent)
    connection = post(cluster, session(container, "echo out; echo err >&2; echo own $OWN; exit 3"), STREAM)
    head = connection.head()
    golden.check("head of a session", [head.status] + sorted(f"{n}: {v}" for n, v in head.headers if n != "Date"))
    assert output(connection) == {"STDOUT": b"out\nown 1\n", "STDERR": b"err\n"}
    assert wait(ask, container) == {"exit_status": 3 << 8}


def test_a_session_ends_with_its_connection(cluster, parent, ask):
    # upstream: AgentAPITest.LaunchNestedContainerSessionDisconnected
    container = child(parent)
    connection = post(cluster, session(container, "echo started; sleep 1000"), STREAM)
    assert connection.head().status == 200
    assert http.RecordStream(connection).next()
    connection.close()
    assert wait(ask, container) == {"exit_status": 9}


@pytest.mark.parametrize("tty", [False, True], ids=["a pipe", "a terminal"])
def test_what_a_client_writes_is_what_the_command_reads(cluster, parent, ask, tty):
    # upstream: AgentAPIStreamingTest.AttachInputToNestedContainerSession, AgentAPITest.LaunchNestedContainerSessionWithTTY
    container = child(parent)
    converse(cluster, container, tty)
    assert wait(ask, container) == {"exit_status": 0}


def converse(cluster, container, tty, gate=None):
    """A session whose command gets a line and answers. With the path `gate`, it runs until the input call has been answered."""
    more = {"container": {"type": "MESOS", "tty_info": {"window_size": {"rows": 24, "columns": 80}}}} if tty else {}
    command = "read line; tty; stty size; echo got $line" if tty else "cat; echo end"
    connection = post(cluster, session(container, command + (f"; until [ -e {gate} ]; do sleep 0.05; done" if gate else ""), **more), STREAM)
    assert connection.head().status == 200
    writer = attach_input(cluster, container)
    if tty:
        size = {"type": "CONTROL", "control": {"type": "TTY_INFO", "tty_info": {"window_size": {"rows": 11, "columns": 22}}}}
        send_record(writer, {"type": "ATTACH_CONTAINER_INPUT", "attach_container_input": {"type": "PROCESS_IO", "process_io": size}})
    send_record(writer, stdin(b"hello\n"))
    if not tty:
        send_record(writer, stdin(b""))
    writer.send_raw(b"0\r\n\r\n")
    assert writer.receive().status == 200
    if gate:
        gate.touch()
    written = output(connection)
    if tty:
        lines = written["STDOUT"].decode().split("\r\n")
        assert lines[0] == "hello" and lines[1].startswith("/dev/pts/") and lines[2:4] == ["11 22", "got hello"]
    else:
        assert written == {"STDOUT": b"hello\nend\n"}


def test_a_container_with_a_terminal_can_be_attached_to_again_and_again(cluster, parent, ask):
    # upstream: AgentAPITest.AttachContainerInputRepeat
    container = child(parent)
    ask("LAUNCH_CONTAINER", container_id=container, command={"value": "while read line; do echo got $line; done"},
        container=TERMINAL)
    for word in (b"one", b"two"):
        talk(cluster, container, word)
    ask("KILL_CONTAINER", container_id=container)
    # A genuine switchboard may fail over the terminal that is gone, and the agent says so, too.
    assert wait(ask, container)["exit_status"] == 9


@pytest.mark.ours_only("our agent with the switchboard of Apache Mesos, as after an upgrade")
def test_our_agent_and_the_switchboard_of_apache_mesos_understand_each_other(daemons, tmp_path):
    for program in clusters.Cluster.HELPERS:
        (tmp_path / program).symlink_to(clusters.BIN_DIR / program)
    theirs = tmp_path / "mesos-io-switchboard"
    theirs.unlink()
    python, oracle = clusters.ORACLE / "bin/python", clusters.REPOSITORY / "compat-tests/oracle/switchboard.py"
    theirs.write_text(f'#!/bin/sh\nLD_LIBRARY_PATH={clusters.ORACLE}/openssl-stub exec {python} {oracle} "$@"\n')
    theirs.chmod(0o755)
    master = daemons(clusters.OurMaster()).start()
    agent = daemons(clusters.OurAgent(master.address, flags=dict(launcher_dir=tmp_path))).start()
    scheduler = dev(lambda **more: V1Scheduler(master.address, **more)).subscribe()
    offers = scheduler.offers()
    scheduler.launch(offers, [command_task("t", offers[0], "sleep 1000")])
    parent = scheduler.update_to("t", "TASK_RUNNING")["container_status"]["container_id"]
    for tty in (False, True):
        # A genuine switchboard can exit with its terminal before it has answered.
        converse(types.SimpleNamespace(agent_address=agent.address), child(parent), tty, tmp_path / f"answered-{tty}")


@pytest.mark.ours_only("an in-process agent cannot be restarted alone")
def test_a_terminal_outlives_the_agent_and_a_session_does_not(daemons):
    # upstream: IOSwitchboardTest.ContainerAttachAfterSlaveRestart
    master = daemons(clusters.OurMaster(dict(agent_ping_timeout="1secs", max_agent_ping_timeouts="60"))).start()
    agent = daemons(clusters.OurAgent(master.address)).start()
    scheduler = dev(lambda **more: V1Scheduler(master.address, checkpoint=True, failover_timeout=1000.0, **more)).subscribe()
    offers = scheduler.offers()
    scheduler.launch(offers, [command_task("t", offers[0], "sleep 1000")])
    parent = scheduler.update_to("t", "TASK_RUNNING")["container_status"]["container_id"]
    cluster = types.SimpleNamespace(agent_address=agent.address)

    def ask(kind, **fields):
        return http.post_json(agent.address, PATH, {"type": kind, kind.lower(): fields})
    kept, ended = child(parent), child(parent)
    loop = {"value": "while read line; do echo got $line; done"}
    assert ask("LAUNCH_CONTAINER", container_id=kept, command=loop, container=TERMINAL).status == 200
    opened = post(cluster, session(ended, "echo; sleep 1000"), STREAM)
    assert opened.head().status == 200 and http.RecordStream(opened).next()
    agent.kill()
    agent.start()
    assert ask("WAIT_CONTAINER", container_id=ended).json()["wait_container"] == {"exit_status": 9}
    talk(cluster, kept, b"word")


@pytest.mark.ours_only("in 1.11.0 the signal can terminate the container")
def test_a_terminal_can_be_resized_while_its_container_starts(cluster, parent, ask):
    container = child(parent)
    connection = post(cluster, session(container, "read line; stty size", container=TERMINAL), STREAM)
    assert connection.head().status == 200
    writer = attach_input(cluster, container)
    for rows in range(1, 1001):
        size = {"type": "CONTROL", "control": {"type": "TTY_INFO", "tty_info": {"window_size": {"rows": rows, "columns": 80}}}}
        send_record(writer, {"type": "ATTACH_CONTAINER_INPUT", "attach_container_input": {"type": "PROCESS_IO", "process_io": size}})
    send_record(writer, stdin(b"\n"))
    writer.send_raw(b"0\r\n\r\n")
    assert output(connection)["STDOUT"].split() == [b"1000", b"80"]
    assert wait(ask, container) == {"exit_status": 0}
