"""An agent's work directory or data disk fails, hangs, fills up or is slow.

Frameworks still learn of ended tasks and of launches, healthy tasks run on, and no launch starts
twice. The file systems are real ones, on loop devices.
"""

import contextlib
import json
import os
import signal
import subprocess
import time

import pytest

from harness import messages, privileges
from harness.long import long
from harness.persistent_volumes import volume
from harness.takeover import RELEASED
from harness.tasks import command_task
from harness.waiting import eventually, never, takes
from suites.agent.support.disk_machine import Machine, is_alive, start  # noqa: F401
from suites.agent.support.loop_disk import LoopDisk

# ruff: noqa: F811
pytestmark = [
    pytest.mark.ours_only("the agent of 1.11.0 exits or blocks"),
    privileges.needs(privileges.MOUNTS),
]

SLOW_RENAME = """
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

int rename(const char *from, const char *to) {
    if (strstr(to, "/executors/")) sleep(1);
    return renameat(AT_FDCWD, from, AT_FDCWD, to);
}
"""


def test_a_stall_of_five_seconds_only_delays_statuses_and_launches(start):
    machine = start()
    job = machine.run("job")

    machine.disk.freeze()
    os.kill(job, signal.SIGKILL)
    machine.launch("new")
    never(lambda: machine.ends("job") or machine.ends("new"), 5, "a status before its checkpoint")
    machine.disk.thaw()

    assert machine.await_end("job")["state"] == "TASK_FAILED"
    machine.batch.wait(["new"], ["TASK_RUNNING"])
    machine.await_executors("new")
    assert len(eventually(lambda: machine.starts("new"))) == 1 and not machine.ends("new")


@long
def test_tasks_outlive_a_disk_that_is_full_for_100_seconds(start):
    machine = start()
    healthy, job = machine.run("healthy"), machine.run("job")

    with machine.disk.full():
        until = time.monotonic() + 100
        os.kill(job, signal.SIGKILL)
        assert machine.await_end("job")["state"] == "TASK_FAILED"
        machine.launch("refused")
        assert "No space left on device" in machine.await_end("refused")["message"]
        never(lambda: machine.ends("healthy"), until - time.monotonic(), "the healthy task's end")

    machine.run("later")
    machine.restart_agent()
    machine.await_executors("healthy", "later")
    assert is_alive(healthy) and not machine.starts("refused")
    assert [len(machine.ends(name)) for name in ("healthy", "job", "refused")] == [0, 1, 1]


@long
def test_a_slow_disk_that_makes_progress_drops_no_launch(start, tmp_path):
    library = tmp_path / "slow.so"
    compiler = ["cc", "-shared", "-fPIC", "-xc", "-o", library, "-"]
    subprocess.run(compiler, input=SLOW_RENAME, text=True, check=True)
    machine = start(environment={"LD_PRELOAD": str(library)}, max_concurrent_launches=30)
    names = [f"t{number}" for number in range(25)]

    # The last launch waits longer than any would for a disk that hangs.
    with takes(at_least=75):
        machine.batch.launch(names, machine.command_of("slow").replace("sleep 1000", "true"))
        eventually(lambda: all(map(machine.ends, names)), 400, "all tasks have ended", 0.5)

    assert [machine.ends(name) for name in names] == [["TASK_FINISHED"]] * len(names)
    assert len(machine.starts("slow")) == len(names)


@long
def test_a_replaced_work_directory_gets_no_write_for_a_reported_end(start, tmp_path):
    machine = start()
    healthy, job = machine.run("healthy"), machine.run("job")
    other = tmp_path / "other"
    (other / "meta/slaves/S9").mkdir(parents=True)
    (other / "meta/slaves/latest").symlink_to("S9")
    before = sorted(other.rglob("*"))
    subprocess.run(["mount", "--bind", other, machine.agent.work_dir], check=True)

    os.kill(job, signal.SIGKILL)
    assert machine.await_end("job")["state"] == "TASK_FAILED"
    machine.launch("job")
    eventually(lambda: len(machine.ends("job")) == 2, 120, "the second launch is dropped")
    assert "was replaced while the agent ran" in machine.batch.statuses["job"][-1]["message"]
    assert sorted(other.rglob("*")) == before

    subprocess.run(["umount", "--lazy", machine.agent.work_dir], check=True)
    machine.await_executors("healthy")
    assert is_alive(healthy) and machine.starts("job") == [job]


@long
@pytest.mark.skipif(
    not RELEASED.exists(), reason="COMPAT_RELEASED is not set: scripts/test --release sets it"
)
@pytest.mark.parametrize("is_written", [True, False], ids=["after the writes", "before the writes"])
def test_the_last_release_takes_over_after_a_hang(start, is_written):
    machine = start()
    healthy, job = machine.run("healthy"), machine.run("job")
    machine.disk.freeze()
    os.kill(job, signal.SIGKILL)
    machine.launch("new")
    machine.await_end("job")
    machine.await_end("new")

    if not is_written:
        machine.agent.signal(signal.SIGKILL)
    machine.disk.thaw()
    if is_written:
        machine.await_executors("healthy")
    machine.agent.program = RELEASED / "mesos-agent"
    machine.restart_agent(launcher_dir=RELEASED)

    machine.run("later")
    machine.await_executors("healthy", "later")
    assert is_alive(healthy) and machine.starts("job") == [job] and not machine.starts("new")
    assert [machine.ends(name) for name in ("job", "new")] == [["TASK_FAILED"], ["TASK_DROPPED"]]


class DataDisk(Machine):
    """Has the volume `good` in its work directory, and a PATH disk for the volume `bad`."""

    def __init__(self, daemons, directory, stack):
        self.data = LoopDisk("ext4", directory / "data", directory, "40M")
        stack.callback(self.data.close)
        source = {"type": "PATH", "path": {"root": str(self.data.path)}}
        self.good, self.bad = volume("good"), volume("bad", source=source)

        role = {"reservations": self.good["reservations"]}
        resources = messages.resources(4, 1024) + [
            messages.scalar("disk", 100.0, **role),
            messages.scalar("disk", 30.0, disk={"source": source}, **role),
        ]
        super().__init__(daemons, directory, stack, resources=json.dumps(resources))
        self.launch_on("first", self.good, create=self.good)
        self.batch.finish(["first"])

    def launch_on(self, name, used, create=None):
        def operations(offer):
            task = command_task(name, offer, f"echo {name} >>data/rows")
            task["resources"].append(used)
            launch = {"type": "LAUNCH", "launch": {"task_infos": [task]}}
            return [{"type": "CREATE", "create": {"volumes": [create]}}] * bool(create) + [launch]

        self.await_executors()
        self.batch.accept(operations)


@pytest.fixture
def with_data_disk(daemons, tmp_path):
    with contextlib.ExitStack() as stack:
        yield DataDisk(daemons, tmp_path, stack)


@pytest.mark.parametrize("fault", ["full", "fail", "freeze"])
def test_a_create_on_a_bad_disk_holds_up_no_task_on_another(with_data_disk, fault):
    machine = with_data_disk
    with getattr(machine.data, fault)() or contextlib.nullcontext():
        machine.launch_on("second", machine.good, create=machine.bad)
        machine.batch.finish(["second"])

        rows = machine.agent.work_dir / "volumes/roles/dev/good/rows"
        assert rows.read_text().split() == ["first", "second"]
        assert not (machine.data.path / "volumes/roles/dev/bad").exists()


def test_a_create_on_a_full_disk_stays_pending_over_a_restart(with_data_disk):
    machine = with_data_disk
    target = machine.agent.work_dir / "meta/resources/resources_and_operations.target"
    with machine.data.full():
        machine.batch.accept(lambda _: [{"type": "CREATE", "create": {"volumes": [machine.bad]}}])
        eventually(lambda: target.exists() and b"bad" in target.read_bytes(), 60, "it has begun")
        machine.restart_agent()
        machine.launch_on("waiting", machine.bad)
        eventually(lambda: "Got assigned task 'waiting'" in machine.agent.log(), 60, "it arrives")

    machine.batch.finish(["waiting"])
    assert (machine.data.path / "volumes/roles/dev/bad/rows").read_text() == "waiting\n"


@long
def test_a_launch_on_a_volume_that_cannot_be_created_is_dropped_with_the_cause(with_data_disk):
    machine = with_data_disk
    with machine.data.full(), takes(at_least=60):
        machine.launch_on("dropped", machine.bad, create=machine.bad)
        status = machine.await_end("dropped")

    assert status["state"] == "TASK_DROPPED"
    assert f"{machine.data.path}/volumes/roles/dev/bad': No space left" in status["message"]

    # The CREATE has stayed pending.
    machine.launch_on("later", machine.bad)
    machine.batch.finish(["later"])
    assert (machine.data.path / "volumes/roles/dev/bad/rows").read_text() == "later\n"
