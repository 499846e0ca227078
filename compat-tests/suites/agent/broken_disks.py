"""An agent's work directory or data disk fails, hangs, fills up or is slow.

Frameworks still learn of ended tasks and of launches, healthy tasks run on, and no launch starts
twice. The file systems are real ones, on loop devices.
"""

import base64
import contextlib
import json
import os
import pathlib
import signal
import subprocess
import time

import pytest

from harness import http, messages, privileges, task_groups
from harness.batch import Batch
from harness.cli import Mesos
from harness.cluster import OurAgent
from harness.long import long
from harness.own_cluster import OwnCluster
from harness.persistent_volumes import volume
from harness.sim_agent import ENDED
from harness.takeover import RELEASED
from harness.tasks import command_task
from harness.waiting import eventually, never, takes
from suites.agent.support.loop_disk import LoopDisk

pytestmark = [
    pytest.mark.ours_only("the agent of 1.11.0 exits or blocks"),
    privileges.needs(privileges.MOUNTS),
]

BOOT = 'mount --bind "$0" /proc/sys/kernel/random/boot_id && exec "$@"'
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


def is_alive(pid):
    try:
        return ") Z " not in pathlib.Path(f"/proc/{pid}/stat").read_text()
    except OSError:
        return False


class Machine(OwnCluster):
    """Its work directory is `disk`. Tasks record each of their starts elsewhere."""

    def __init__(self, daemons, directory, stack, file_system="ext4", kind="ours", **flags):
        def take(daemon):
            daemons(daemon)
            if isinstance(daemon, OurAgent):
                self.disk = LoopDisk(file_system, daemon.work_dir, directory, "400M")
                stack.callback(self.disk.thaw)

        self.record = directory / "starts"
        self.record.touch()
        self.command = f"echo $$ $TASK >>{self.record}; exec sleep 1000"
        super().__init__(take, kind, executor_reregistration_timeout="15secs", **flags)
        self.batch = Batch(self.master.address, "batch")
        stack.callback(self.batch.scheduler.close)

    def command_of(self, name):
        return self.command.replace("$TASK", name)

    def starts(self, name):
        """The process IDs."""
        lines = (line.split() for line in self.record.read_text().splitlines())
        return [int(pid) for pid, task in lines if task == name]

    def launch(self, name):
        self.batch.launch([name], self.command_of(name))

    def launch_group(self, name):
        def operations(offer):
            executor = {
                "type": "DEFAULT",
                "executor_id": {"value": "group"},
                "framework_id": {"value": self.batch.scheduler.framework_id},
                "resources": messages.resources(0.1, 32, 32, role="dev"),
            }
            tasks = [task_groups.task(name, self.command_of(name))(offer)]
            group = {"executor": executor, "task_group": {"tasks": tasks}}
            return [{"type": "LAUNCH_GROUP", "launch_group": group}]

        self.batch.accept(operations)

    def run(self, name, launch=None):
        """Returns the task's process ID, once the agent has stored its acknowledgements."""
        (launch or self.launch)(name)
        self.batch.wait([name], ["TASK_RUNNING"])
        uuid = base64.b64decode(self.batch.statuses[name][-1]["uuid"])
        pattern = f"meta/slaves/latest/frameworks/*/executors/*/runs/latest/tasks/{name}/*.updates"
        (updates,) = self.agent.work_dir.glob(pattern)
        eventually(lambda: updates.read_bytes().endswith(uuid), 30, "the acknowledgement is stored")
        return eventually(lambda: self.starts(name), 30, f"{name} has started")[0]

    def ends(self, name):
        self.batch.pump()
        return [state for state in self.batch.states(name) if state in ENDED]

    def await_end(self, name):
        eventually(lambda: self.ends(name), 120, f"{name} has ended")
        return next(one for one in self.batch.statuses[name] if one["state"] in ENDED)

    def await_executors(self, *names):
        """Until the agent has only these, and so has stored all acknowledgements of the others."""

        def has_only_those():
            self.batch.pump()
            frameworks = self.agent.state()["frameworks"]
            own = (one for one in frameworks if one["name"] == "batch")
            return {executor["id"] for one in own for executor in one["executors"]} == set(names)

        self.agent.until(has_only_those, 90, f"has only the executors {names}")

    def reboot(self):
        self.disk.cut_power()
        self.agent.signal(signal.SIGKILL)
        self.agent.reap()
        self.disk.thaw()
        self.stop_agent()
        self.disk.close()

        self.disk.mount()
        boot_id = self.agent.directory / "boot_id"
        boot_id.write_text(pathlib.Path("/proc/sys/kernel/random/uuid").read_text())
        self.agent.enter = ["unshare", "--mount", "sh", "-c", BOOT, str(boot_id)]
        self.agent.restart(runtime_dir=self.agent.directory / "run-after-reboot")


@pytest.fixture
def start(daemons, tmp_path):
    """Thaws the disk before `daemons` ends the agent."""
    with contextlib.ExitStack() as stack:
        yield lambda *how, **flags: Machine(daemons, tmp_path, stack, *how, **flags)


def replicas(machine):
    """The IDs of the service's running tasks, each with its agent's."""
    tasks = http.get_json(machine.master.address, "/master/tasks")["tasks"]
    running = (one for one in tasks if one["state"] == "TASK_RUNNING")
    return {one["id"]: one["slave_id"] for one in running if one["name"].startswith("web")}


@long
@pytest.mark.parametrize("kind", ["ours", "mixed"])
@pytest.mark.parametrize("fault", ["fail", "freeze"])
@pytest.mark.parametrize("file_system", ["ext4", "xfs"])
def test_a_dead_replica_is_replaced_elsewhere(start, daemons, tmp_path, file_system, fault, kind):
    machine = start(file_system, kind)
    healthy, job = machine.run("healthy"), machine.run("job")
    member = machine.run("member", machine.launch_group)
    mesos = Mesos(tmp_path, machine.master.address)
    with mesos.running("run --name web --replicas 2 -- sh -c", machine.command_of("web")):
        eventually(lambda: len(replicas(machine)) == len(machine.starts("web")) == 2, 60, "2 run")
        dead, survivor = machine.starts("web")

        getattr(machine.disk, fault)()
        for pid in (dead, job):
            os.kill(pid, signal.SIGKILL)
        machine.batch.scheduler.kill("member", machine.agent_id)
        machine.launch("new")
        other = daemons(OurAgent(machine.master.address)).start().wait_registered()

        assert machine.await_end("job")["state"] == "TASK_FAILED"
        assert machine.await_end("member")["state"] == "TASK_KILLED" and not is_alive(member)
        dropped = machine.await_end("new")
        assert dropped["state"] == "TASK_DROPPED"
        assert str(machine.agent.work_dir) in dropped["message"]
        eventually(lambda: other in replicas(machine).values(), 180, "the replica is replaced", 1)
        assert is_alive(healthy) and is_alive(survivor) and not machine.ends("healthy")
        assert machine.agent.registered_with_master() == machine.agent_id

        # A failed file system needs a reboot. A frozen one gets each remedy under one master.
        if fault == "freeze" and kind == "ours":
            machine.disk.thaw()
            machine.await_executors("healthy")
            machine.restart_agent()
            machine.await_executors("healthy")
            assert is_alive(healthy) and is_alive(survivor)
            assert [len(machine.ends(name)) for name in ("job", "member", "new")] == [1, 1, 1]
        else:
            machine.reboot()
            machine.await_end("healthy")
            machine.await_executors()

        # The reboot has ended the other replica too.
        expected = 3 if is_alive(survivor) else 4

        def is_whole():
            pids = machine.starts("web")
            return len(pids) >= expected and sum(map(is_alive, pids)) == len(replicas(machine)) == 2

        eventually(is_whole, 180, "the service is whole", 1)
        assert len(machine.starts("web")) == expected
        names = ("healthy", "job", "member", "new")
        assert [len(machine.starts(name)) for name in names] == [1, 1, 1, 0]
        assert machine.master.alive() and machine.agent.registered_with_master() == machine.agent_id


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
    not RELEASED.exists(), reason="COMPAT_RELEASED is not set: scripts/test --long sets it"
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
