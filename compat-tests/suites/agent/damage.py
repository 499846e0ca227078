"""An agent starts on what a power cut, a bad disk, a move or another agent has left; it names damage and keeps its tasks."""

import contextlib
import os
import pathlib
import shlex
import shutil
import signal
import subprocess
import sys

import pytest
from harness import cluster as clusters
from harness.neighbour import WithNeighbour
from harness.tasks import custom_task
from harness.waiting import eventually

pytestmark = pytest.mark.ours_only("an agent of 1.11.0 does not start, or ends tasks")
DISK = {"name": "disk", "type": "SCALAR", "scalar": {"value": 64}, "reservations": [{"type": "DYNAMIC", "role": "dev"}]}
VOLUME = dict(DISK, disk={"persistence": {"id": "v"}, "volume": {"container_path": "data", "mode": "RW"}})
FIRST = ["boot_id", "slave.info", "resources_and_operations.state", "resources.info", "framework.info", "framework.pid", "executor.info",
         "executor_generated_for_command_task", "forked.pid", "task.info", "task.updates"]
SECOND = ["slave.info.copy", "resources.copy", "framework.info.copy", "config", "launch_info", "pid"]
WAYS = {
    "flipped": lambda data: data[: len(data) // 2] + bytes([data[len(data) // 2] ^ 0xFF]) + data[len(data) // 2 + 1 :],
    "empty": lambda data: b"",
    "cut": lambda data: data[: len(data) // 3],
    "zeros": lambda data: bytes(len(data)),
}


def runs(pid):
    with contextlib.suppress(OSError):
        return pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][0] != "Z"
    return False


def start_victim(site):
    """The process of the task `victim`."""
    file = site.agent.directory / "victim"
    site.batch.start("victim", f"echo $$ > {file}; exec sleep 1000")
    return int(eventually(file.read_text, 20, "it has started"))


def create_volume(site):
    create = {"type": "CREATE", "id": {"value": "unacknowledged"}, "create": {"volumes": [VOLUME]}}
    site.batch.accept(lambda _: [{"type": "RESERVE", "reserve": {"resources": [DISK]}}, create])
    return site.batch.scheduler.wait("UPDATE_OPERATION_STATUS")


@pytest.mark.parametrize("way", WAYS)
def test_damaged_checkpoints_are_named_and_restored_from_the_others(daemons, way):
    site = WithNeighbour(daemons)
    operation = create_volume(site)
    reserved = site.agent.state()["reserved_resources_full"]
    for kinds in (FIRST, SECOND):
        site.agent.kill()
        # Updates have no checksum; the agent's own tests flip each of their bytes.
        files = [next(site.agent.directory.rglob(kind)) for kind in kinds if (way, kind) != ("flipped", "task.updates")]
        for file in files:
            file.write_bytes(WAYS[way](file.read_bytes()))
        since = site.batch.scheduler.mark()
        site.restart_agent()
        assert [file for file in files if f"Checkpoint '{file}' is damaged" not in site.agent.log()] == []
        assert site.agent.state()["reserved_resources_full"] == reserved
        assert site.batch.scheduler.wait("UPDATE_OPERATION_STATUS", since=since) == operation
    site.all_is_well()


@pytest.mark.parametrize("kind", ["task.info", "executor.info", "libprocess.pid"])
def test_what_stands_nowhere_else_costs_its_own_task_which_does_not_run_on(daemons, kind):
    site = WithNeighbour(daemons)
    pid = start_victim(site)
    site.agent.kill()
    (file,) = site.agent.work_dir.glob(f"meta/slaves/{site.agent_id}/frameworks/*/executors/victim/**/{kind}")
    # As Apache Mesos writes it: without a checksum.
    content = file.read_bytes().replace(b"victim", b"vi\xfftim").replace(b"@", b"\xbf")
    file.unlink()
    file.write_bytes(content)
    for config in site.agent.directory.glob("run/containers/*/config"):
        config.unlink()
    site.restart_agent()
    assert f"Checkpoint '{file}' is damaged" in site.agent.log()
    site.batch.wait(["victim"])
    eventually(lambda: not runs(pid), 20, "its process is gone")
    site.all_is_well()


def test_an_agent_without_tasks_does_not_start_when_all_reservations_are_lost(daemons):
    site = WithNeighbour(daemons)
    create_volume(site)
    site.agent.kill()
    meta = site.agent.work_dir / "meta"
    (meta / "boot_id").write_text("another boot")
    for file in [*meta.glob("resources/*"), meta / "resources.copy"]:
        file.write_bytes(b"")
    assert site.agent.start(wait=False).process.wait(60) == 1 and "--no-strict" in site.agent.log()
    site.agent.flags["strict"] = "false"
    site.restart_agent()
    assert (site.agent.work_dir / "volumes/roles/dev/v").is_dir()


def test_a_moved_work_dir_and_an_interrupted_collection_keep_no_agent_from_starting(daemons):
    site = WithNeighbour(daemons)
    site.batch.launch(["collected", "kept"], "true")
    site.batch.finish(["collected", "kept"])
    eventually(lambda: len(list(site.agent.work_dir.rglob("executor.sentinel"))) == 2, 20, "both are over")
    site.agent.kill()
    shutil.rmtree(next(site.agent.work_dir.glob("meta/slaves/latest/frameworks/*/executors/collected/runs/latest")).resolve())
    moved = site.agent.flags["work_dir"] = site.agent.work_dir.rename(site.agent.directory / "moved")
    site.restart_agent()
    assert [executor["id"] for executor in site.agent.state()["completed_frameworks"][0]["completed_executors"]] == ["kept"]
    assert list(moved.glob("slaves/*/frameworks/*/executors/kept/runs/latest/stdout"))
    site.all_is_well()


def test_a_stranger_with_an_executors_pid_lives_and_a_clock_set_forward_makes_no_strangers(daemons):
    site = WithNeighbour(daemons)
    pid = start_victim(site)
    site.agent.kill()
    first = next(site.agent.work_dir.glob("meta/slaves/latest/frameworks/*/executors/victim/runs/latest/pids/forked.pid")).read_text()
    os.killpg(int(first), signal.SIGKILL)
    os.kill(pid, signal.SIGKILL)
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE, start_new_session=True) as stranger:
        for file in [*site.agent.directory.rglob("forked.pid"), *site.agent.directory.rglob("pid")]:
            if file.read_text() == first:
                file.write_text(str(stranger.pid))
            os.utime(file, (0, file.stat().st_mtime - 3600))
        site.restart_agent()
        site.batch.wait(["victim"])
        site.all_is_well()
        assert stranger.poll() is None


def kill_container_but_the_victim(site):
    """While no agent runs. Returns the ID of the container's first process."""
    site.agent.kill()
    first = next(site.agent.work_dir.glob("meta/slaves/latest/frameworks/*/executors/victim/runs/latest/pids/forked.pid")).read_text()
    os.killpg(int(first), signal.SIGKILL)
    eventually(lambda: not runs(first), 20, "it has ended")
    return first


def test_a_daemon_whose_session_has_the_id_of_an_ended_executor_lives(daemons):
    site = WithNeighbour(daemons)
    pid = start_victim(site)
    first = kill_container_but_the_victim(site)
    os.kill(pid, signal.SIGKILL)
    forks = ["sh", "-c", "exec 3<&0; cat <&3 >/dev/null & echo $!"]
    with subprocess.Popen(forks, stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True) as leader:
        stranger = int(leader.stdout.readline())
        leader.wait()
        for file in [*site.agent.directory.rglob("forked.pid"), *site.agent.directory.rglob("pid")]:
            if file.read_text() == first:
                file.write_text(str(leader.pid))
        site.restart_agent()
        site.batch.wait(["victim"])
        site.all_is_well()
        assert runs(stranger) and f"Leaving processes [{stranger}] alone" in site.agent.log()


def test_what_is_left_in_the_session_of_an_ended_executor_is_killed_even_without_its_environment(daemons):
    site = WithNeighbour(daemons)
    file = site.agent.directory / "left"
    script = f"import os, time; os.setpgid(0, 0); open('{file}', 'w').write(str(os.getpid())); time.sleep(1000)"

    def operations(offer):
        command = {"value": f"env -i {sys.executable} -c {shlex.quote(script)} & wait"}
        task = custom_task("victim", offer, site.batch.scheduler.framework_id, "", executor_id="victim", command=command)
        return [{"type": "LAUNCH", "launch": {"task_infos": [task]}}]

    site.batch.accept(operations)
    left = int(eventually(file.read_text, 60, "it has started"))
    kill_container_but_the_victim(site)
    assert runs(left)
    site.restart_agent()
    site.batch.wait(["victim"])
    eventually(lambda: not runs(left), 20, "it is killed")
    site.all_is_well()


def test_a_second_agent_is_refused_the_same_work_dir_and_leaves_tasks_alone_with_another(daemons):
    site = WithNeighbour(daemons)
    same = daemons(clusters.OurAgent(site.master.address, flags={"work_dir": site.agent.work_dir})).start(wait=False)
    other = daemons(clusters.OurAgent("127.0.0.1:1", flags={"runtime_dir": site.agent.directory / "run"})).start(wait=False)
    assert same.process.wait(60) == 1 and "Another agent is running" in same.log() and "rm -f" not in same.log()
    other.until(lambda: "Finished recovery" in other.log(), 20, "has started")
    assert "Leaving container" in other.log()
    site.all_is_well()


def test_a_launcher_dir_may_be_relative_and_an_empty_one_is_refused_unless_tasks_run(daemons):
    site = WithNeighbour(daemons, launcher_dir=os.path.relpath(clusters.BIN_DIR, clusters.SCRATCH / "agent"))
    new = daemons(clusters.OurAgent(site.master.address, flags={"launcher_dir": "/nope"})).start(wait=False)
    assert new.process.wait(60) == 1 and "'/nope' has no mesos-containerizer" in new.log()
    site.agent.kill()
    site.agent.flags["launcher_dir"] = "/nope"
    site.restart_agent()
    site.batch.launch(["refused"], "true")
    assert "/nope" in site.batch.wait(["refused"])[0]["message"]
    site.open("neighbour")
    site.neighbour.finish(["neighbour"])
