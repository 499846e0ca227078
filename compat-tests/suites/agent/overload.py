"""Too much of anything costs the launch or request that asked for it. With COMPAT_FULL_SIZE=1 in the numbers of scripts/test --soak."""

import contextlib
import os
import pathlib
import re
import resource
import socket
import subprocess

import pytest
from harness import cluster as clusters, privileges
from harness import http
from harness.cgroups import hierarchy
from harness.cluster import under
from harness.neighbour import WithNeighbour
from harness.sim_agent import ENDED
from harness.tasks import custom_task

pytestmark = pytest.mark.ours_only("an agent of 1.11.0 ends, or starts everything at once")
as_root = privileges.needs(privileges.MOUNTS)
FULL_SIZE = bool(os.environ.get("COMPAT_FULL_SIZE"))
TASKS, CONNECTIONS, ROUNDS, SANDBOXES = (10_000, 3000, 10, 5000) if FULL_SIZE else (40, 1100, 2, 20)


def names(prefix, count):
    return [f"{prefix}{number}" for number in range(count)]


@pytest.fixture
def crowd():
    """crowd(DAEMON, N): connections that stay open; every other one has read something."""
    given = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (given[1], given[1]))
    with contextlib.ExitStack() as stack:

        def connect(daemon, count):
            for number in range(count):
                connection = stack.enter_context(socket.create_connection(("127.0.0.1", daemon.port)))
                with contextlib.suppress(ConnectionError):
                    connection.sendall(b"GET /health HTTP/1.1\r\n\r\n" * (number % 2))

        yield connect
    resource.setrlimit(resource.RLIMIT_NOFILE, given)


@pytest.fixture
def disk(tmp_path):
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=32m,nr_inodes=20000", "tmpfs", tmp_path], check=True)
    yield tmp_path
    subprocess.run(["umount", "-l", tmp_path], check=True)


def fill(disk):
    with open(disk / "ballast", "ab", buffering=0) as ballast, pytest.raises(OSError, match="No space"):
        while True:
            ballast.write(bytes(1 << 20))


def test_a_burst_of_tasks_among_idle_connections_runs_to_its_end(daemons, crowd):
    site = WithNeighbour(daemons, under("prlimit", "--nofile=1024:"))
    crowd(site.agent, CONNECTIONS)
    site.batch.launch(names("t", TASKS), "true")
    site.batch.finish(names("t", TASKS), meanwhile=site.answers)
    site.all_is_well()


def test_idle_connections_give_way_at_the_hard_limit(daemons, crowd):
    site = WithNeighbour(daemons)
    for daemon in (site.master, site.agent):
        resource.prlimit(daemon.process.pid, resource.RLIMIT_NOFILE, (300, 300))
        crowd(daemon, 500)
        assert http.get(daemon.address, "/health").status == 200
    site.all_is_well()


def test_tasks_beyond_the_hard_limit_fail_and_leave_the_agent_what_it_needs(daemons):
    site = WithNeighbour(daemons, under("prlimit", "--nofile=100:100"), max_concurrent_launches=1)
    site.batch.launch(names("t", 40), "sleep 1000")
    statuses = site.batch.wait(names("t", 40), ["TASK_RUNNING", *ENDED], meanwhile=site.answers)
    failed = [status for status in statuses if status["state"] != "TASK_RUNNING"]
    assert 0 < len(failed) < 40 and all("Too many open files" in status["message"] for status in failed), failed
    for name in names("t", 40):
        site.batch.scheduler.kill(name)
    site.batch.wait([status["task_id"]["value"] for status in statuses if status not in failed])
    site.agent.until(lambda: site.batch.pump() or len(http.get_json(site.agent.address, "/containers")) == 1, 30, "they are gone")
    site.all_is_well()


def test_a_launch_at_the_limit_of_processes_fails_alone(daemons):
    group = hierarchy("pids") / f"overload-{os.getpid()}"
    if not os.access(group.parent / "cgroup.procs", os.W_OK):
        pytest.skip("no writable cgroups of pids")
    site = WithNeighbour(daemons)
    group.mkdir()
    try:
        (group / "pids.max").write_text("1")
        (group / "cgroup.procs").write_text(str(site.agent.process.pid))
        site.batch.launch(["refused"], "true")
        (status,) = site.batch.wait(["refused"], meanwhile=site.answers)
        assert "the limit of processes is reached" in status["message"]
    finally:
        (group.parent / "cgroup.procs").write_text(str(site.agent.process.pid))
        group.rmdir()
    site.all_is_well()


@pytest.mark.timed
def test_a_waiting_task_can_be_killed_and_its_time_to_register_runs_from_its_turn(daemons):
    site = WithNeighbour(daemons, max_concurrent_launches=1, executor_registration_timeout="4secs")
    batch = site.batch

    def silent(offer):
        tasks = [custom_task(n, offer, batch.scheduler.framework_id, "", n, command={"value": "sleep 1000"}) for n in names("silent", 6)]
        return [{"type": "LAUNCH", "launch": {"task_infos": tasks}}]

    batch.accept(silent)
    batch.launch(["killed", "last"], "true")
    batch.scheduler.kill("killed")
    assert batch.wait(["killed"])[0]["reason"] == "REASON_TASK_KILLED_DURING_LAUNCH"
    batch.finish(["last"])
    assert batch.wait(["silent0"])[0]["reason"] == "REASON_EXECUTOR_REGISTRATION_TIMEOUT"
    assert not list(site.agent.work_dir.rglob("killed"))


def test_downloads_that_hang_stand_before_no_other_launch(daemons):
    site = WithNeighbour(daemons, max_concurrent_launches=1)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        site.batch.launch(names("t", 100), {"value": "true", "uris": [{"value": f"http://127.0.0.1:{silent.getsockname()[1]}/file"}]})
        site.all_is_well()
        assert not list(site.agent.work_dir.rglob("t99"))


@as_root
def test_a_disk_that_fills_up_again_and_again_loses_nothing(disk, daemons):
    site = WithNeighbour(daemons, work_dir=disk)
    batch = site.batch
    for number in range(ROUNDS):
        ends, load, refused = f"ends{number}", names(f"load{number}-", 20 if FULL_SIZE else 5), f"refused{number}"
        batch.start(ends, site.until_opened(ends))
        batch.launch(load, "true")
        fill(disk)
        site.open(ends)
        batch.finish([ends])
        for status in batch.wait(load, meanwhile=site.answers):
            assert status["state"] == "TASK_FINISHED" or "No space left on device" in status["message"], status
        if number == 0:
            site.agent.kill()
            fill(disk)
            site.restart_agent()
        fill(disk)
        batch.launch([refused], "true")
        assert "No space left on device" in batch.wait([refused])[0]["message"]
        (disk / "ballast").unlink()
    site.all_is_well()


@as_root
def test_updates_and_reservations_that_cannot_be_written_are_held_until_they_can(daemons):
    site = WithNeighbour(daemons)
    batch, meta = site.batch, site.agent.work_dir / "meta"
    batch.start("ends", site.until_opened("ends"))
    reserved = {"name": "mem", "type": "SCALAR", "scalar": {"value": 1}, "reservations": [{"type": "DYNAMIC", "role": "dev"}]}
    subprocess.run(["mount", "--bind", "-o", "ro", meta, meta], check=True)
    try:
        site.open("ends")
        batch.accept(lambda _: [{"type": "RESERVE", "id": {"value": "held"}, "reserve": {"resources": [reserved]}}])
        batch.launch(["refused"], "true")
        assert "Read-only file system" in batch.wait(["refused"])[0]["message"]
        site.agent.until(lambda: len(re.findall("Read-only file system; holding", site.agent.log())) == 2, 20, "holds both")
        assert batch.states("ends")[-1] == "TASK_RUNNING" and not batch.scheduler.of_type("UPDATE_OPERATION_STATUS")
    finally:
        subprocess.run(["umount", "-l", meta], check=True)
    batch.finish(["ends"])
    assert batch.scheduler.wait("UPDATE_OPERATION_STATUS")["update_operation_status"]["status"]["state"] == "OPERATION_FINISHED"
    site.all_is_well()


@as_root
def test_a_master_on_a_full_disk_goes_on_and_keeps_what_it_accepted(disk, daemons):
    master = daemons(clusters.OurMaster(flags={"registry": "replicated_log", "work_dir": disk})).start()
    for role in names("role", 60):
        fill(disk)
        call = {"type": "UPDATE_WEIGHTS", "update_weights": {"weight_infos": [{"role": role, "weight": 2}]}}
        assert http.post_json(master.address, "/api/v1", call).status == 200
    master.until(lambda: "writing into a reserve" in master.log(), 20, "says that the disk is full")
    master.kill()
    assert len(http.get_json(master.start().address, "/weights")) == 60


def test_no_launch_waits_for_the_collection_of_its_frameworks_sandboxes(daemons):
    site = WithNeighbour(daemons)
    site.batch.launch(names("t", SANDBOXES), "true")
    site.batch.finish(names("t", SANDBOXES))
    site.agent.until(lambda: len(site.agent.state()["frameworks"]) == 1, 60, "their executors have ended")
    sandboxes = list(site.agent.work_dir.glob("slaves/*/frameworks/*/executors/t*/runs/*-*"))
    for sandbox in sandboxes:
        for name in names("file", 100):
            os.link(sandbox / "stdout", sandbox / name)
    site.agent.kill()
    site.agent.flags.update(gc_disk_headroom=1, disk_watch_interval="3secs")
    site.restart_agent()
    site.agent.until(lambda: "Max allowed age: 0ns" in site.agent.log(), 20, "all are due")
    site.batch.start("meanwhile", "sleep 1000")
    left, threads = sum(sandbox.exists() for sandbox in sandboxes), len(os.listdir(f"/proc/{site.agent.process.pid}/task"))
    print(f"{left} of {SANDBOXES} sandboxes were left when the task ran; {threads} threads")
    # A few are gone before any task can start; the core's script `collection` holds the order for those.
    assert left or not FULL_SIZE
    site.agent.until(lambda: not any(sandbox.exists() for sandbox in sandboxes), 120, "all are collected")
    site.all_is_well()


@as_root
def test_an_agent_that_is_process_one_leaves_no_zombies_and_hears_signals(daemons):
    site = WithNeighbour(daemons, under("unshare", "--pid", "--fork", "--kill-child", "--mount-proc"))

    def children(pid):
        return [int(child) for file in pathlib.Path(f"/proc/{pid}/task").glob("*/children") for child in file.read_text().split()]

    (one,) = children(site.agent.process.pid)
    site.batch.launch(["t"], "setsid sleep 0.2 & setsid sleep 0.2 &")
    site.batch.finish(["t"])
    site.all_is_well()
    site.agent.until(lambda: len(children(one)) == 1 and not children(children(one)[0]), 20, "is alone")
    os.kill(one, 15)
    assert site.agent.process.wait(60) == 128 + 15
