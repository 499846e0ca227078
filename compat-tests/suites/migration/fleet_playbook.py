"""The Ansible playbook of the packages, on machines that run genuine daemons and have no Python."""

import collections
import contextlib
import re
import shutil

import pytest

from formats.machine import GATEWAY, own_network
from harness import http
from harness.cgroups import why_not
from harness.cluster import CACHE, REPOSITORY
from harness.fleet import ANSIBLE, Fleet, our_packages, their_packages
from harness.hosts import FLEET, Host
from harness.long import long_with
from harness.packages import PROGRAMS
from harness.tasks import command_task
from harness.waiting import eventually
from harness.zookeeper import ZooKeeper, missing
from suites.migration.support.busy_framework import BusyFramework

pytestmark = [pytest.mark.ours_only("the playbook is ours"), pytest.mark.needs(*PROGRAMS), *long_with(ANSIBLE),
              pytest.mark.skipif(bool(why_not() or missing()), reason=str(why_not() or missing())),
              pytest.mark.skipif(not shutil.which("rpmbuild"), reason="not installed: rpm")]
ANSIBLE_FAILED = 2


@pytest.fixture(scope="module")
def packages(tmp_path_factory):
    directory = tmp_path_factory.mktemp("packages")
    our_packages(directory)
    their_packages(directory)
    yield directory
    shutil.rmtree(directory)


@pytest.fixture
def start(packages, daemons, tmp_path):
    """start(suffix, masters, agents): a fleet of Apache Mesos, and a framework that has a service on each agent."""
    with own_network(), contextlib.ExitStack() as stack:
        def started(suffix, masters, agents, framework_class=BusyFramework):
            daemons(ZooKeeper(port=2181, more="clientPortAddress=0.0.0.0\n")).start()
            hosts = {}
            for name in dict.fromkeys(masters + agents):
                hosts[name] = Host(name, shared=[REPOSITORY / "compat-tests", CACHE])
                stack.callback(hosts[name].remove)
            fleet = Fleet(tmp_path, packages, suffix, [hosts[name] for name in masters], [hosts[name] for name in agents])
            fleet.start(f"zk://{GATEWAY}:2181/mesos")
            framework = framework_class(fleet.leader)
            stack.callback(framework.stop)
            eventually(lambda: all("TASK_RUNNING" in framework.states()[f"service-{name}"] for name in agents), 600, "the services run", 1)
            return fleet, framework
        yield started


def builds(fleet):
    return {name: build for name, (build, _) in fleet.processes().items()}


def switch(fleet, playbook, build):
    """Returns the daemons in the order of their restarts, and the leader's name before."""
    leader = next(host.name for host in fleet.masters if fleet.leader() == f"{host.address}:5050")
    output = fleet.play(playbook, mesos_batches=[1, 3], mesos_canary=True)
    assert output.count("PASSED") == 3 + 3
    masters = ["1"] * 3
    agents = ["1", "3", "2"]
    assert re.findall(r"The canary finished on (\d+) agent", output) == (masters + agents if playbook == "migrate" else agents + masters)
    processes = fleet.processes()
    assert set(builds(fleet).values()) == {build}
    fleet.play(playbook)
    assert fleet.processes() == processes, "a second run restarts nothing"
    return [name.split()[0] for name in sorted(processes, key=lambda name: processes[name][1])], leader


def test_nine_busy_machines_are_migrated_and_rolled_back(start):
    masters, agents = FLEET[:3], FLEET[3:]
    fleet, framework = start("deb", masters, agents)
    quota = {"role": "dev", "guarantee": [{"name": "cpus", "type": "SCALAR", "scalar": {"value": 1}}]}
    assert http.post_json(fleet.leader(), "/quota", quota).status == 200

    order, leader = switch(fleet, "migrate", "ours")
    assert sorted(order[:3]) == masters and order[2] == leader
    order, leader = switch(fleet, "rollback", "theirs")
    assert sorted(order[6:]) == masters and order[8] == leader

    # A launch that meets a restarting agent may be refused; a task that has started must not be lost.
    states = framework.states()
    ends = collections.Counter((history[-1], "TASK_RUNNING" in history) for history in states.values())
    print("last states, and whether the task had run:", ends)
    seen = {state for history in states.values() if "TASK_RUNNING" in history for state in history}
    assert seen == {"TASK_STARTING", "TASK_RUNNING", "TASK_FINISHED"}
    assert ends["TASK_FINISHED", True] > 20
    for host in fleet.agents:
        assert states[f"service-{host.name}"][-1] == "TASK_RUNNING"
        host.run("grep -qsa '^sleep.86400' /proc/[0-9]*/cmdline")


class FillingFramework(BusyFramework):
    """Its service takes all CPUs of an agent."""

    def tasks(self, offer):
        cpus = sum(resource["scalar"]["value"] for resource in offer["resources"] if resource["name"] == "cpus")
        return [command_task(f"service-{offer['hostname']}", offer, "sleep 86400", cpus)] if cpus else []


def test_a_full_cluster_is_migrated_although_no_canary_fits(start):
    fleet, framework = start("deb", ["master1"], ["master1"], FillingFramework)
    output = fleet.play("migrate", mesos_canary=True)
    assert output.count("PASSED") == 2
    assert "The canary finished on 1" not in output
    assert set(builds(fleet).values()) == {"ours"}
    assert set(framework.states()["service-master1"]) == {"TASK_STARTING", "TASK_RUNNING"}


def test_a_held_package_and_a_daemon_that_exits_stop_the_playbook_with_their_cause(start):
    fleet, _ = start("deb", ["master1"], ["master1"])
    (host,) = fleet.hosts
    host.run("apt-mark hold mesos")
    assert "Held packages" in fleet.play("migrate", "--check", status=ANSIBLE_FAILED)
    host.run("apt-mark unhold mesos")
    fleet.play("migrate", "--limit=mesos_masters")
    assert builds(fleet) == {"master1 mesos-master": "ours", "master1 mesos-slave": "theirs"}

    host.run("sed -i '1a if [[ $1 == restart ]]; then touch /etc/mesos-slave/{misspelled,?no-logger}; fi' /usr/local/sbin/systemctl")
    output = fleet.play("migrate", status=ANSIBLE_FAILED, mesos_stable_seconds=20)
    assert "mesos-slave has exited after its start" in output and "misspelled" in output
    assert "Snapshot of" not in output, "it does not wait for the gate"


def test_with_rpms_the_playbook_stops_at_a_problem_and_at_a_failed_gate(start, tmp_path):
    fleet, _ = start("rpm", ["master1"], ["agent1", "master1"])
    first = fleet.agents[0]
    gates = tmp_path / "it's $HOME; $(touch made) `touch made`"
    gates.mkdir()
    package = tmp_path / "a $(touch made); b/ours.rpm"
    package.parent.mkdir()
    shutil.copy(fleet.ours, package)
    settings = {"mesos_gate_directory": str(gates), "mesos_package": str(package), "mesos_batches": 1}
    before = fleet.processes()

    odd = package.with_name("$(touch made).rpm")
    odd.touch()
    assert "whose name has only" in fleet.play("migrate", status=ANSIBLE_FAILED, mesos_package=str(odd))
    assert "It would start here" in fleet.play("migrate", "--check", **settings)
    output = fleet.play("migrate", status=ANSIBLE_FAILED, mesos_agent_service="x; touch /srv/made", **settings)
    assert "x; touch /srv/made is not running" in output
    first.run("mv /usr/libexec/mesos/mesos-fetcher .")
    assert "has no mesos-fetcher" in fleet.play("migrate", status=ANSIBLE_FAILED, **settings)
    first.run("mv mesos-fetcher /usr/libexec/mesos; test ! -e /srv/made")
    assert fleet.processes() == before

    # The agent loses its ID after the last check that could notice.
    first.run("sed -i '1a if [[ $1 == restart ]]; then rm /var/lib/mesos/local/agents/0/work/meta/slaves/latest; fi' /usr/local/sbin/systemctl")
    for _ in range(2):
        output = fleet.play("migrate", status=ANSIBLE_FAILED, **settings)
        assert "The gate failed" in output and "service-agent1" in output
        assert builds(fleet) == {"master1 mesos-master": "ours", "agent1 mesos-slave": "ours", "master1 mesos-slave": "theirs"}

    (gates / "mesos-migrate-gate.json").unlink()
    fleet.play("migrate", **settings)
    assert set(builds(fleet).values()) == {"ours"}
    first.run("sed -i 2d /usr/local/sbin/systemctl; systemctl stop mesos-slave")
    assert "only a link in its --work_dir can stop" in fleet.play("rollback", "-v", **settings)
    assert set(builds(fleet).values()) == {"theirs"}
    assert not list(tmp_path.rglob("made"))
