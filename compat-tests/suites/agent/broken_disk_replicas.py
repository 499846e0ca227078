"""A service stays whole although the work directory of one of its agents fails or hangs.

Each case waits for about a minute, so these run beside the suite `broken_disks`.
"""

import os
import signal

import pytest

from harness import http, privileges
from harness.cli import Mesos
from harness.cluster import OurAgent
from harness.long import long
from harness.waiting import eventually
from suites.agent.support.disk_machine import is_alive, start  # noqa: F401

# ruff: noqa: F811
pytestmark = [
    long,
    pytest.mark.ours_only("the agent of 1.11.0 exits or blocks"),
    privileges.needs(privileges.MOUNTS),
]


def replicas(machine):
    """The IDs of the service's running tasks, each with its agent's."""
    tasks = http.get_json(machine.master.address, "/master/tasks")["tasks"]
    running = (one for one in tasks if one["state"] == "TASK_RUNNING")
    return {one["id"]: one["slave_id"] for one in running if one["name"].startswith("web")}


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
