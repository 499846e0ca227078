"""Rows of docs/differences.md that no larger suite reaches. Where both targets run a case, it checks the documented behavior of each."""

import contextlib
import json
import os
import re
import signal
import socket
import subprocess
import time

import pytest
from harness import cluster as clusters
from harness import http, messages
from harness.breakages import FAKETIME
from harness.cgroups import V2, hierarchy, why_not
from harness.linux_agent import linux_agent
from harness.long import long
from harness.plugins import is_running
from harness.sim_agent import SimAgent
from harness.task_groups import launch
from harness.tasks import custom_task
from harness.v1_scheduler import V1Scheduler
from harness.v1_tasks import MULTI, dev, task
from harness.waiting import eventually


MASTER_FLAGS = {"agent_ping_timeout": "1secs", "max_agent_ping_timeouts": 8, "allocation_interval": "50ms"}
MACHINES = [{"hostname": "spare"}]


def test_a_machine_that_left_the_schedule_cannot_go_down(target, master):
    window = {"machine_ids": MACHINES, "unavailability": {"start": {"nanoseconds": 1}}}
    for windows in ([window], []):
        assert http.post_json(master.address, "/maintenance/schedule", {"windows": windows}).status == 200
    response = http.post_json(master.address, "/machine/down", MACHINES)
    assert response.status == 400
    assert (b"is not in DRAINING mode" if target == "upstream" else b"is not part of a maintenance schedule") in response.body


def test_the_metric_of_unreachable_tasks_after_their_agent_returns(target, master, agents, schedulers):
    agent = agents()
    scheduler = dev(schedulers, capabilities=[*MULTI, {"type": "PARTITION_AWARE"}]).subscribe()
    offers = scheduler.offers()
    scheduler.launch(offers, [task("t", offers[0])])
    run = agent.wait("RunTaskMessage")

    def counted():
        return http.get_json(master.address, "/metrics/snapshot")[f"master/frameworks/dev/{scheduler.framework_id}/tasks/active/task_unreachable"]

    agent.answers_pings = False
    scheduler.update("t", "TASK_UNREACHABLE", seconds=60)
    assert counted() == 1
    agent.answers_pings = True
    agent.reregister(tasks=[agent.task(scheduler.framework_id, "t")], frameworks=[run.framework])
    assert counted() == (1 if target == "upstream" else 0)


def test_the_metrics_of_a_renamed_framework(target, master, schedulers):
    scheduler = dev(schedulers).subscribe()
    renamed = dict(scheduler.framework, name="renamed")
    scheduler.call("UPDATE_FRAMEWORK", 200, update_framework={"framework_info": renamed})

    metrics = http.get_json(master.address, "/metrics/snapshot")
    names = {key.split("/")[2] for key in metrics if f"/{scheduler.framework_id}/" in key}
    assert names == ({"dev"} if target == "upstream" else {"renamed"})


def test_inverse_offers_for_a_reactivated_agent(target, master, agents, schedulers):
    agent = agents(hostname="paused")
    scheduler = dev(schedulers).subscribe()
    offers = scheduler.offers()
    scheduler.launch(offers, [task("t", offers[0])])
    agent.wait("RunTaskMessage")

    def runs():
        return http.get_json(master.address, "/metrics/snapshot")["allocator/mesos/allocation_runs"]

    def call(kind, **fields):
        assert http.post_json(master.address, "/api/v1", {"type": kind, kind.lower(): fields}).status == 200
        before = runs()
        eventually(lambda: runs() >= before + 2, what="two allocations")

    window = {"machine_ids": [{"hostname": "paused", "ip": "127.0.0.1"}], "unavailability": {"start": {"nanoseconds": 1}}}
    call("DEACTIVATE_AGENT", agent_id={"value": agent.slave_id})
    call("UPDATE_MAINTENANCE_SCHEDULE", schedule={"windows": [window]})
    call("REACTIVATE_AGENT", agent_id={"value": agent.slave_id})
    if target == "upstream":
        assert not scheduler.of_type("INVERSE_OFFERS")
        call("UPDATE_MAINTENANCE_SCHEDULE", schedule={"windows": [window]})
    scheduler.wait("INVERSE_OFFERS")


def test_required_fields_in_two_occurrences_of_a_submessage(target, master):
    def field(number, content):
        return bytes([number << 3 | 2, len(content)]) + content

    # SET_LOGGING_LEVEL, whose `level` and `duration` are both required.
    kind = messages.message_class("mesos.v1.master.Call")(type="SET_LOGGING_LEVEL").SerializeToString()
    level, duration = b"\x08\x00", field(2, b"\x08\x01")

    def status(body):
        return http.request(master.address, "POST", "/api/v1", {"Content-Type": "application/x-protobuf"}, kind + body).status

    assert status(field(3, level + duration)) == 200
    assert status(field(3, level) + field(3, duration)) == (200 if target == "upstream" else 400)


def test_the_body_of_a_head_response(target, master):
    body = http.get(master.address, "/version").body
    with http.Connection(master.address) as connection:
        connection.send("HEAD", "/version")
        assert connection.head().header("Content-Length") == str(len(body))
        if target == "upstream":
            assert connection.exactly(len(body)) == body
        connection.send("GET", "/health")
        assert connection.line() == b"HTTP/1.1 200 OK"


def test_a_request_that_expects_100_continue(target, master):
    body = b'{"type": "GET_HEALTH"}'
    with http.Connection(master.address) as connection:
        connection.send("POST", "/api/v1", {"Content-Type": "application/json", "Content-Length": len(body), "Expect": "100-continue"})
        if target == "ours":
            assert connection.head().status == 100
        connection.send_raw(body)
        assert connection.receive().status == 200


def test_help_for_a_browser(target, master):
    page = http.get(master.address, "/help/master/state", {"User-Agent": "Mozilla/5.0"}).body
    assert b"<html" in page and (b"<script" in page) == (target == "upstream")
    assert http.get(master.address, "/help/master/state", {"User-Agent": "curl/8.0"}).body.startswith(b"### USAGE ###")


@pytest.mark.ours_only("1.11.0 lists them in the order of a hash map")
def test_agents_and_tasks_are_sorted_by_id(own_master):
    master = own_master()
    names = ["k", "b", "z", "a", "m"]
    with contextlib.ExitStack() as stack:
        for name in names:
            agent = stack.enter_context(contextlib.closing(SimAgent(master.address, slave_id=name)))
            frameworks = [{"id": {"value": one}, "name": one, "user": "nobody"} for one in names]
            agent.reregister(tasks=[agent.task(one, name, cpus=0.1) for one in names], frameworks=frameworks)
        state = http.get_json(master.address, "/state")
    for listed in (state["slaves"], state["frameworks"], state["frameworks"][0]["tasks"]):
        assert [one["id"] for one in listed] == sorted(names)


@pytest.mark.ours_only("it describes our build")
def test_the_version_is_that_of_apache_and_the_build_is_ours(master):
    version = json.loads(http.get(master.address, "/version").body)
    assert version["version"] == "1.11.0" and version["build_date"] >= "2026"
    assert re.fullmatch("[0-9a-f]{40}", version["git_sha"])


@pytest.mark.ours_only("1.11.0 may buffer the line for an hour")
def test_logbufsecs_delays_no_line(own_master, tmp_path):
    master = own_master(log_dir=tmp_path, logbufsecs=3600)
    with contextlib.closing(SimAgent(master.address, hostname="late-comer").register()):
        eventually(lambda: "late-comer" in (tmp_path / "mesos-master.INFO").read_text(), 60, "the line is in the file")


@pytest.mark.ours_only("1.11.0 uses the name unchanged")
def test_an_invalid_default_role_is_rejected(master, daemons):
    agent = daemons(clusters.OurAgent(master.address, {"default_role": "a b"})).start(wait=False)
    assert agent.process.wait(60) == 1 and "role" in agent.log().lower() and "a b" in agent.log()


@pytest.mark.ours_only("1.11.0 leaves the processes running")
@pytest.mark.skipif(bool(why_not()), reason=str(why_not()))
def test_a_container_of_the_posix_launcher_is_destroyed_by_the_linux_launcher():
    with linux_agent(launcher="posix", isolation="posix/cpu") as node:
        name = node.launch("echo $$ $PPID; exec sleep 1000")
        node.reaches(name, "TASK_RUNNING")
        task, executor = map(int, eventually(lambda: node.output(name).split(), 60, "the task has started"))
        node.restart(launcher="linux", executor_reregistration_timeout="8secs")
        assert is_running(task)
        os.kill(executor, signal.SIGKILL)
        node.reaches(name, "TASK_FAILED")
        eventually(lambda: not is_running(task), 60, "the task's process is killed")


@pytest.mark.ours_only("1.11.0 does not start")
@pytest.mark.skipif(bool(why_not()), reason=str(why_not()))
def test_the_default_launcher_is_posix_where_cgroups_are_read_only(master, daemons):
    agent = daemons(clusters.OurAgent(master.address))
    assert "(default: linux)" in subprocess.check_output([agent.program, "--help"], text=True)
    arguments = [word for word in agent.arguments() if not word.startswith("--launcher=")]
    agent.arguments = lambda: arguments
    script = 'for path in $(findmnt -rno TARGET -t cgroup,cgroup2); do mount -o remount,bind,ro $path; done; exec "$@"'
    agent.enter = ["unshare", "--mount", "sh", "-ec", script, "enter"]
    assert http.get_json(agent.start().address, "/flags")["flags"]["launcher"] == "posix"


@pytest.fixture
def loop_device(tmp_path):
    (tmp_path / "disk").write_bytes(bytes(1 << 20))
    attached = subprocess.run(["losetup", "--find", "--show", tmp_path / "disk"], capture_output=True, text=True, check=False)
    if attached.returncode:
        pytest.skip("no loop devices")
    yield attached.stdout.strip()
    subprocess.run(["losetup", "--detach", attached.stdout.strip()], check=True)


@pytest.mark.skipif(bool(why_not()), reason=str(why_not()))
def test_blkio_throttling_statistics(target, loop_device):
    number = os.stat(loop_device).st_rdev
    major, minor = os.major(number), os.minor(number)
    with linux_agent(target=target, isolation="cgroups/blkio,cgroups/mem") as node:
        root = hierarchy("blkio") / node.agent.flags["cgroups_root"]
        if not V2:  # Recent kernels count a device's I/O only after some cgroup has limited it.
            (root / "blkio.throttle.write_bps_device").write_text(f"{major}:{minor} {1 << 30}")
        name = node.launch(f"dd if=/dev/zero of={loop_device} bs=4096 count=3 oflag=direct && echo written; sleep 1000")
        node.reaches(name, "TASK_RUNNING")
        eventually(lambda: node.output(name), 60, "the task has written")
        (container,) = http.get_json(node.agent.address, "/slave(1)/containers")
        has_cfq = (root / "blkio.time").exists()  # Linux 5.0 removed this I/O scheduler.
    statistics = container["statistics"]
    if target == "upstream" and not has_cfq:
        assert "mem_rss_bytes" in statistics and "blkio_statistics" not in statistics
    else:
        device = {"major_number": major, "minor_number": minor}
        (counted,) = (one for one in statistics["blkio_statistics"]["throttling"] if one.get("device") == device)
        assert {"op": "WRITE", "value": 3} in counted["io_serviced"]
        assert {"op": "WRITE", "value": 3 * 4096} in counted["io_service_bytes"]


@pytest.mark.ours_only("the oracle has no mesos-log")
@pytest.mark.needs("mesos-log")
def test_mesos_log_has_no_benchmark():
    done = subprocess.run([clusters.BIN_DIR / "mesos-log", "benchmark"], capture_output=True, text=True, check=False)
    assert done.returncode == 1 and "Cannot find command 'benchmark'" in done.stderr


def test_agent_features_reach_the_master(target, master, daemons):
    names = ["MULTI_ROLE", "HIERARCHICAL_ROLE", "RESERVATION_REFINEMENT", "RESOURCE_PROVIDER", "AGENT_OPERATION_FEEDBACK", "AGENT_DRAINING",
             "TASK_RESOURCE_LIMITS"]
    kind = clusters.OracleAgent if target == "upstream" else clusters.OurAgent
    features = json.dumps({"capabilities": [{"type": name} for name in names]})
    agent_id = daemons(kind(master.address, {"agent_features": features})).start().registered_with_master()
    (listed,) = http.get_json(master.address, f"/slaves?slave_id={agent_id}")["slaves"]
    assert sorted(listed["capabilities"]) == sorted(names)


@pytest.mark.parametrize("kind", ["ANY", "NONE"])
def test_a_role_acl_with_both_a_type_and_values(target, own_master, kind):
    rule = {"principals": {"type": "ANY"}, "roles": {"type": kind, "values": ["a/%"]}}
    opposite = {"principals": {"type": "ANY"}, "roles": {"type": "NONE" if kind == "ANY" else "ANY"}}
    master = own_master(acls=json.dumps({"update_weights": [rule, opposite]}))

    def status(role):
        return http.request(master.address, "PUT", "/weights", {}, json.dumps([{"role": role, "weight": 2}]).encode()).status

    expected = {"upstream": {"ANY": (200, 403), "NONE": (200, 200)}, "ours": {"ANY": (200, 200), "NONE": (403, 403)}}
    assert (status("a/b"), status("other")) == expected[target][kind]


def test_the_message_of_a_task_whose_user_the_agent_denies(target, start_cluster, schedulers):
    rule = {"principals": {"type": "ANY"}, "users": {"type": "NONE"}}
    cluster = start_cluster(target, acls=json.dumps({"run_tasks": [rule]}))
    scheduler = dev(schedulers, of=cluster.master).subscribe()
    offers = scheduler.offers()
    scheduler.launch(offers, [task("t", offers[0], command={"value": "echo private"})])
    status = scheduler.update("t")
    assert (status["state"], status["source"], status["reason"]) == ("TASK_ERROR", "SOURCE_AGENT", "REASON_TASK_UNAUTHORIZED")
    start = f"Framework {scheduler.framework_id} is not authorized to launch task "
    if target == "upstream":
        assert start in status["message"] and "echo private" in status["message"]
    else:
        assert status["message"] == f"{start}'t'"


def test_a_task_group_for_a_v0_executor(target, start_cluster, schedulers):
    cluster = start_cluster(target)
    scheduler = dev(schedulers, of=cluster.master).subscribe()
    offers = scheduler.offers()
    executor = custom_task("t", offers[0], scheduler.framework_id, "v0_executor.py")["executor"]
    launch(scheduler, lambda offer: task("t", offer), offers=offers, type="CUSTOM", command=executor["command"])
    (running,) = eventually(
        lambda: [one for framework in cluster.agent.state()["frameworks"] for one in framework["executors"] if one["tasks"]],
        60, "the task has left the agent's queue")

    # This message follows whatever the agent has sent for the group.
    scheduler.call("MESSAGE", message={"agent_id": offers[0]["agent_id"], "executor_id": {"value": running["id"]}, "data": "aGk="})
    scheduler.wait("MESSAGE")
    with open(f"{running['directory']}/events") as events:
        received = [json.loads(line)["type"] for line in events]
    assert received == ["ExecutorRegisteredMessage", *(["Event"] if target == "upstream" else []), "FrameworkToExecutorMessage"]
    assert ("speaks the v0 API, which has no task groups" in cluster.agent.log()) == (target == "ours")
    assert [one["state"] for one in running["tasks"]] == ["TASK_STAGING"]


@long
@pytest.mark.ours_only("1.11.0 keeps them all")
def test_the_metrics_of_at_most_10000_former_principals_are_kept(own_master):
    master = own_master()
    for number in range(10_005):
        with contextlib.closing(V1Scheduler(master.address, principal=f"p{number}").subscribe()) as scheduler:
            scheduler.call("TEARDOWN")
            scheduler.wait_end()
    metrics = http.get_json(master.address, "/metrics/snapshot")
    kept = {name.split("/")[1] for name in metrics if re.fullmatch(r"frameworks/p\d+/messages_received", name)}
    assert kept == {f"p{number}" for number in range(10_000)}


@long
@pytest.mark.ours_only("1.11.0 runs forever")
@pytest.mark.skipif(not FAKETIME, reason="not installed: libfaketime")
def test_a_switchboard_without_an_acknowledgement_exits_after_15_minutes(tmp_path):
    speed, path = 200, str(tmp_path / "socket")
    (stdin, to_stdin), (from_stdout, stdout), (from_stderr, stderr) = os.pipe(), os.pipe(), os.pipe()
    flags = {"stdin_to_fd": to_stdin, "stdout_from_fd": from_stdout, "stderr_from_fd": from_stderr, "stdout_to_fd": 1, "stderr_to_fd": 2}
    command = [clusters.BIN_DIR / "mesos-io-switchboard", f"--socket_address={path}", *(f"--{name}={fd}" for name, fd in flags.items())]
    record = json.dumps({"type": "ATTACH_CONTAINER_INPUT", "attach_container_input": {"type": "CONTAINER_ID", "container_id": {"value": "c"}}})
    body = f"{len(record)}\n{record}"
    head = "POST / HTTP/1.1\r\nContent-Type: application/recordio\r\nMessage-Content-Type: application/json\r\nAccept: application/json"
    with contextlib.ExitStack() as stack:
        fast = {"LD_PRELOAD": str(FAKETIME), "FAKETIME": f"+0 x{speed}"}
        switchboard = stack.enter_context(subprocess.Popen(command, env=fast, pass_fds=(to_stdin, from_stdout, from_stderr)))
        stack.callback(switchboard.kill)
        for fd in (stdin, to_stdin, from_stdout, from_stderr):
            stack.callback(os.close, fd)
        client = stack.enter_context(socket.socket(socket.AF_UNIX))
        eventually(lambda: client.connect_ex(path) == 0, 60, "the switchboard listens")
        client.sendall(f"{head}\r\nTransfer-Encoding: chunked\r\n\r\n{len(body):x}\r\n{body}\r\n0\r\n\r\n".encode())
        assert client.recv(100).startswith(b"HTTP/1.1 200")
        ended = time.monotonic()
        os.close(stdout)
        os.close(stderr)
        assert switchboard.wait(120) == 0
        assert (time.monotonic() - ended) * speed >= 15 * 60
