"""On cgroups v1, systemd leaves the containers' cgroups alone when the agent's unit stops or changes."""

import pytest

from formats.machine import own_network
from harness import cgroups, machines
from harness.cluster import REPOSITORY

REASON = cgroups.why_not_v1()
pytestmark = [
    pytest.mark.ours_only("the units are ours"),
    pytest.mark.skipif(bool(REASON), reason=str(REASON)),
]
UNITS = ["mesos-slave.service", "mesos_controllers.slice"]
#: Starts one container, as the agent's Linux launcher does.
AGENT = """#!/bin/bash
if [ ! -e /run/task ]; then
  sleep 1000 &
  for group in /sys/fs/cgroup/{cpu*,memory,blkio,devices,pids,freezer,systemd}; do
    mkdir -p $group/mesos/task && echo $! >$group/mesos/task/cgroup.procs
  done
  echo $! >/run/task
fi
exec sleep 1000
"""


def groups_of_the_task(machine):
    return machine.run("grep /mesos/task /proc/$(</run/task)/cgroup")


def packaged_units():
    packaging = REPOSITORY / "scripts/packaging"
    return {f"/lib/systemd/system/{name}": (packaging / name).read_text() for name in UNITS}


def start_task(machine, units):
    """Returns the task's cgroups."""
    machine.write(units | {"/usr/bin/mesos-init-wrapper": AGENT})
    machine.run("chmod +x /usr/bin/mesos-init-wrapper; systemctl daemon-reload")
    machine.run("systemctl start mesos-slave; until test -s /run/task; do sleep 0.2; done", 120)

    groups = groups_of_the_task(machine)
    assert "cpu" in groups and "blkio" in groups
    return groups


@pytest.mark.parametrize("meanwhile", ["systemctl daemon-reload", "systemctl mask mesos-slave"])
def test_a_task_keeps_its_cgroups_although_the_unit_is_not_enabled(meanwhile):
    with own_network(), machines.boot("agent1", [], systemd=True) as machine:
        before = start_task(machine, packaged_units())

        # systemd adjusts the controllers when it starts any unit.
        machine.run(f"systemctl stop mesos-slave; {meanwhile}; systemd-run --wait true")
        assert groups_of_the_task(machine) == before


def test_a_task_keeps_its_cgroups_when_a_package_adds_or_removes_the_slice():
    earlier = "[Service]\nExecStart=/usr/bin/mesos-init-wrapper\nKillMode=process\nDelegate=true"
    without_slice = {"/lib/systemd/system/mesos-slave.service": earlier}

    with own_network(), machines.boot("agent1", [], systemd=True) as machine:
        before = start_task(machine, without_slice)

        for units in (packaged_units(), without_slice):
            machine.run("rm /lib/systemd/system/mesos*")
            machine.write(units)
            machine.run("systemctl daemon-reload; systemctl restart mesos-slave")
            assert groups_of_the_task(machine) == before
