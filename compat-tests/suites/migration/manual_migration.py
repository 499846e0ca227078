"""The guides to migration and rollback, followed as written on a cluster of Apache Mesos."""

import contextlib
import re
import shutil

import pytest

from formats.machine import own_network
from harness.cgroups import why_not
from harness.cluster import BIN_DIR, CACHE, REPOSITORY
from harness.fleet import Fleet, our_packages, their_packages
from harness.hosts import ADDRESSES, NAMES, Host
from harness.long import long
from harness.packages import PROGRAMS
from harness.shown_output import RELEASE, step
from harness.waiting import eventually
from harness.zookeeper import ZooKeeper, missing
from suites.migration.support.busy_framework import BusyFramework

pytestmark = [
    long,
    pytest.mark.ours_only("the manual is ours"),
    pytest.mark.needs(*PROGRAMS),
    pytest.mark.skipif(bool(why_not() or missing()), reason=str(why_not() or missing())),
]
MIGRATE, ROLL_BACK = "migration.md", "guides/roll-back.md"
#: The machines keep their files in memory, so this tarball only links to the programs.
DOWNLOAD = """
mkdir release; ln -s {programs} release/bin; tar -czf mesos-1.11.0+rust.tar.gz release
ln -s {packages}/ours.deb mesos_1.11.0+rust.deb
ln -s {packages}/theirs.deb mesos_1.11.0-2.0.1.deb
"""


class Service(BusyFramework):
    """Runs one task on each agent."""

    def tasks(self, offer):
        return [] if offer["hostname"] in self.served else super().tasks(offer)


class Shell:
    """Keeps the variables that earlier blocks have set."""

    def __init__(self, host):
        self.host = host
        self.variables = ""

    def run(self, script):
        printed = self.host.run(self.variables + script, 900)

        # An assignment that continues on the next line serves only its own block.
        self.variables += "".join(re.findall(r"^(?:export )?\w+=.*(?<!\|)\n", script, re.M))
        return printed

    def enter(self, page, label):
        return self.run(step(page, label).script)

    def compare(self, page, label):
        printed = self.enter(page, label)

        # An agent that is restarting misses doctor's survey, which adds a row to "Not tested".
        varying = [RELEASE, r"(?<=^Not tested )\(\d\)"]
        optional = ["^Waiting", "agent1 .*: no reply in time$"]
        step(page, label).check(printed, varying=varying, optional=optional, any_order=True)


@pytest.fixture
def fleet(daemons, tmp_path):
    packages = tmp_path / "packages"
    packages.mkdir()
    our_packages(packages, formats="deb")
    their_packages(packages, formats="deb")

    with own_network(), contextlib.ExitStack() as stack:
        stack.callback(shutil.rmtree, packages)
        daemons(ZooKeeper(port=2181, more="clientPortAddress=0.0.0.0\n")).start()
        hosts = []
        for name in [*NAMES, "agent3"]:
            host = Host(name, shared=[REPOSITORY / "compat-tests", CACHE, BIN_DIR, packages])
            stack.callback(host.remove)
            host.run(DOWNLOAD.format(programs=BIN_DIR.resolve(), packages=packages))
            hosts.append(host)

        fleet = Fleet(tmp_path, packages, "deb", hosts[:3], hosts[3:5])
        fleet.workstation = hosts[5]
        fleet.start("zk://zk1:2181,zk2:2181,zk3:2181/mesos", default_timers=True)
        yield fleet


def prepare(workstation, machines):
    for shell in workstation, *machines.values():
        shell.enter(MIGRATE, "all-unpack")

    workstation.compare(MIGRATE, "workstation-plan")
    machines["master1"].enter(MIGRATE, "all")
    machines["agent1"].compare(MIGRATE, "all")
    workstation.compare(MIGRATE, "workstation-status")
    workstation.compare(MIGRATE, "workstation-snapshot")


def migrate(workstation, machines):
    for _ in range(3):
        status = workstation.enter(MIGRATE, "workstation-status")
        address = re.search(r"^Next: .*?([\d.]+):5050", status, re.M)[1]
        (master,) = (name for name in machines if ADDRESSES[name] == address)
        workstation.enter(MIGRATE, "workstation-snapshot")
        machines[master].enter(MIGRATE, "masters")
        workstation.enter(MIGRATE, "workstation-verify")

    for agent, verify in ("agent1", workstation.compare), ("agent2", workstation.enter):
        workstation.enter(MIGRATE, "workstation-batch")
        machines[agent].enter(MIGRATE, "agents")
        verify(MIGRATE, "workstation-verify")

    workstation.compare(MIGRATE, "workstation-done")


def roll_back(workstation, agent):
    preflight = step(ROLL_BACK, "all-preflight")
    agent.run("cd /etc/mesos-slave; echo json >log_format; cp work_dir work_dir.dpkg-dist")
    preflight.check(agent.run(f"! {preflight.script}"))
    agent.run(f"rm /etc/mesos-slave/log_format\n{preflight.script}")
    agent.compare(ROLL_BACK, "agents-volumes")

    workstation.enter(ROLL_BACK, "workstation-snapshot")
    agent.enter(ROLL_BACK, "back")
    assert "dpkg-dist" not in agent.run("ls /etc/mesos-slave")
    workstation.compare(ROLL_BACK, "workstation-verify")
    workstation.compare(ROLL_BACK, "workstation-status")


def test_a_cluster_is_migrated_and_an_agent_rolled_back_while_tasks_run(fleet, request):
    service = Service(fleet.leader, "web")
    request.addfinalizer(service.stop)

    def both_run():
        return [states[-1] for states in service.states().values()] == ["TASK_RUNNING"] * 2

    eventually(both_run, 600, "both agents have a task", 1)
    workstation = Shell(fleet.workstation)
    machines = {host.name: Shell(host) for host in fleet.hosts}

    prepare(workstation, machines)
    migrate(workstation, machines)
    roll_back(workstation, machines["agent1"])

    theirs = [name for name, (build, _) in fleet.processes().items() if build == "theirs"]
    assert theirs == ["agent1 mesos-slave"]
    assert both_run()
    for host in fleet.agents:
        host.run("grep -qsa '^sleep.86400' /proc/[0-9]*/cmdline")
