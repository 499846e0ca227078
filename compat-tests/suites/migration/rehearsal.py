"""PostgreSQL servers keep running, and keep every acknowledged row, while their cluster is migrated and rolled back."""

import contextlib
import os
import pathlib
import shutil
import subprocess

import pytest

from formats.machine import GATEWAY, own_network
from harness import cgroups, cni, dockerd, machines, zookeeper
from harness.cluster import BIN_DIR, ORACLE, REPOSITORY, OurMaster, oracle_environment
from harness.cluster import with_openssl
from harness.long import long, long_with
from suites.migration.support import agent_hosts, postgres, rehearsal_files, secured_fleet, switches
from suites.migration.support.agent_hosts import LAYOUTS, WORK_DIR
from suites.migration.support.databases import Databases
from suites.migration.support.upgrade_guide import UpgradeGuide
from harness.fleet import ANSIBLE, HELPERS

REASON = cni.why_not() or dockerd.why_not() or (None if postgres.SERVER else "not installed: postgresql")
pytestmark = [
    pytest.mark.ours_only("it switches between both"),
    pytest.mark.needs("mesos-master", "mesos-agent", *HELPERS),
    pytest.mark.skipif(bool(REASON), reason=str(REASON)),
]
#: A directory that `rehearsal_files` has filled.
PREPARED = os.environ.get("COMPAT_REHEARSAL_FILES")
INSTALLED_HELPERS = pathlib.Path("/usr/libexec/mesos")
ANSIBLE_FAILED = 2
_, needs_ansible = long_with(ANSIBLE)
soak = pytest.mark.soak
#: For a single agent, which also runs in CI and in the slow guest. Clusters keep the defaults.
GENEROUS_TIMERS = {
    "executor_registration_timeout": "10mins",
    "executor_reregistration_timeout": "15secs",
}
#: For postinst. The servers keep writing to the moved volumes without an error, and their
#: successors get the copies.
REPLACE_VOLUMES_BY_COPIES = f"""
for volume in {WORK_DIR}/volumes/roles/*/*; do
  moved=$(mktemp -d /var/lib/mesos/moved-XXXXXX)/volume
  mv $volume $moved
  cp -a $moved $volume
  rm $volume/db/postmaster.pid
done
"""
#: For prerm. The next agent cannot reconnect to these executors, and ends their tasks.
FORGET_EXECUTORS = f"""
rm -f {WORK_DIR}/meta/slaves/latest/frameworks/*/executors/*/runs/latest/pids/libprocess.pid
"""


@pytest.fixture(scope="module")
def files(tmp_path_factory):
    if PREPARED:
        yield pathlib.Path(PREPARED)
        return
    directory = tmp_path_factory.mktemp("rehearsal")
    postgres.make_files(directory)
    yield directory
    shutil.rmtree(directory)


@pytest.fixture(scope="module")
def packages(files):
    if not PREPARED:
        rehearsal_files.make_packages(files)
    return files


@pytest.fixture(scope="module")
def previous_package(packages):
    if not PREPARED:
        rehearsal_files.add_previous(packages)


@pytest.fixture
def boot(files):
    """boot(name, *trees, systemd) returns a machine that can run Apache Mesos."""
    if reason := cgroups.why_not_v1():
        pytest.skip(reason)
    if int(subprocess.check_output(["dockerd", "--version"], text=True).split()[2].split(".")[0]) >= 26:
        pytest.skip("not installed: a Docker below 26, which Apache Mesos needs")
    python = subprocess.check_output([ORACLE / "bin/python", "-c", "import sys; print(sys.real_prefix)"], env=oracle_environment(), text=True)
    usual = [files, ORACLE, ORACLE / python.strip(), REPOSITORY / "compat-tests/oracle"]
    with own_network(), contextlib.ExitStack() as stack:

        def booted(name, *trees, systemd):
            machine = stack.enter_context(machines.boot(name, [*usual, *trees], systemd))
            stack.callback(lambda: print(agent_hosts.logs(machine)))
            return machine

        yield booted


@pytest.fixture
def fleet(packages, boot, daemons, tmp_path, monkeypatch):
    """fleet(layouts) returns a cluster with an agent for each layout, and its databases."""
    if reason := zookeeper.missing():
        pytest.skip(reason)

    def make(layouts, secured=False):
        trees = [pathlib.Path(with_openssl()["LD_LIBRARY_PATH"])] if secured else []
        daemons(zookeeper.ZooKeeper(port=2181, more="clientPortAddress=0.0.0.0\n")).start()
        agents = {boot(f"agent{number}", *trees, systemd=True): LAYOUTS[name]
                  for number, name in enumerate(layouts, 1)}
        flags = {machine: agent_hosts.prepare(machine, layout, packages, INSTALLED_HELPERS) for machine, layout in agents.items()}
        leader = boot("master1", *trees, systemd=True)
        cluster = switches.ByPlaybook(tmp_path, packages, f"zk://{GATEWAY}:2181/mesos", leader, flags)
        if secured:
            secured_fleet.secure(cluster, GATEWAY, monkeypatch)
        return cluster, Databases(cluster.fleet.leader, agents)

    return make


def start_master(daemons):
    master = daemons(OurMaster({"ip": GATEWAY, "hostname": GATEWAY, "allocation_interval": "200ms", "max_agent_ping_timeouts": 60}))
    master.address = f"{GATEWAY}:{master.port}"
    return master.start().address


def from_apache(cluster, databases):
    """Each build also inherits databases that the other has started."""
    with contextlib.closing(databases):
        cluster.start("theirs")
        databases.add()
        cluster.migrate("ours")
        databases.check("after the migration")
        databases.add()
        cluster.restart()
        databases.check("after the restart")
        cluster.roll_back("theirs")
        databases.check("after the rollback")
        cluster.migrate("ours")
        databases.check("after the second migration")
        databases.restart_and_count()


def from_previous(cluster, databases, build="ours"):
    with contextlib.closing(databases):
        cluster.start("previous")
        databases.add()
        cluster.migrate(build)
        databases.check("after the upgrade")
        databases.add()
        cluster.restart()
        databases.check("after the restart")
        cluster.roll_back("previous")
        databases.check("after the rollback")
        databases.restart_and_count()


def one_agent_by_package(machine, daemons, packages, build="ours"):
    master = start_master(daemons)
    layout = LAYOUTS["root-disk"]
    flags = agent_hosts.prepare(machine, layout, packages, INSTALLED_HELPERS) | GENEROUS_TIMERS
    # Only the genuine agent cannot use the default, which is on /run.
    del flags["runtime_dir"]
    databases = Databases(lambda: master, {machine: layout})
    from_previous(switches.ByPackage(machine, master, flags, packages), databases, build)


@pytest.mark.parametrize("name", ["root-disk", pytest.param("link", marks=[long, soak])])
def test_one_agent_is_migrated_and_rolled_back_by_hand(boot, daemons, files, name):
    programs, layout = BIN_DIR.resolve(), LAYOUTS[name]
    machine = boot("agent1", programs, systemd=False)
    master = start_master(daemons)
    flags = agent_hosts.prepare(machine, layout, files, programs) | {"master": master}
    cluster = switches.ByHand(machine, flags | GENEROUS_TIMERS, programs)
    from_apache(cluster, Databases(lambda: master, {machine: layout}))


@long
def test_a_planted_loss_of_rows_fails_the_rehearsal(previous_package, packages, boot, daemons):
    rehearsal_files.add_faulty(packages, "loses-rows", "postinst", REPLACE_VOLUMES_BY_COPIES)
    with pytest.raises(AssertionError, match=r"command0-run1 has \d+ of \d+ acknowledged rows"):
        one_agent_by_package(boot("agent1", systemd=True), daemons, packages, "loses-rows")


@needs_ansible
@long
def test_a_secured_cluster_migrates_from_apache_and_rolls_back(fleet):
    from_apache(*fleet(["root-disk"], secured=True))


@needs_ansible
@long
def test_a_secured_cluster_upgrades_and_rolls_back_by_manual_and_playbook(previous_package, fleet):
    cluster, databases = fleet(["root-disk"], secured=True)
    guide = UpgradeGuide(cluster)
    with contextlib.closing(databases):
        cluster.start("previous")
        databases.add()

        guide.prepare()
        guide.upgrade()
        databases.check("after the manual's upgrade")

        databases.add()
        guide.roll_back()
        databases.check("after the manual's rollback")

        # The executors of both releases run through all that follows.
        cluster.migrate("ours")
        databases.check("after the playbook's upgrade")
        cluster.roll_back("theirs")
        databases.check("after the rollback to Apache Mesos")

        cluster.migrate("ours")
        databases.check("after the migration")
        cluster.roll_back("previous")
        databases.check("after the playbook's rollback")
        databases.restart_and_count()


@needs_ansible
@long
@soak
def test_a_planted_loss_of_tasks_fails_the_secured_rehearsal(packages, fleet):
    rehearsal_files.add_faulty(packages, "loses-tasks", "prerm", FORGET_EXECUTORS)
    cluster, databases = fleet(["root-disk"], secured=True)
    with contextlib.closing(databases):
        cluster.start("loses-tasks")
        databases.add()

        cluster.play("rollback", "theirs", status=ANSIBLE_FAILED)
        with pytest.raises(AssertionError, match="databases failed after the rollback.*-command0-"):
            databases.check("after the rollback")


@needs_ansible
@long
@soak
def test_the_playbook_migrates_from_apache_and_rolls_back(fleet):
    cluster, databases = fleet(LAYOUTS)
    # The genuine agent derives its --work_dir, so the layout with a link cannot give it the real path.
    cluster.variables["mesos_ignore_linked_work_dir"] = True
    from_apache(cluster, databases)


@needs_ansible
@long
@soak
def test_the_playbook_upgrades_the_previous_release_and_returns_to_it(previous_package, fleet):
    from_previous(*fleet(LAYOUTS))


@long
@soak
def test_one_packaged_agent_upgrades_and_rolls_back(previous_package, packages, boot, daemons):
    one_agent_by_package(boot("agent1", systemd=True), daemons, packages)


@long
@soak
@cgroups.disposable
@cgroups.v2_only
def test_the_guest_upgrades_and_rolls_back_under_apparmor(previous_package, packages, daemons):
    machine = machines.guest("agent1")
    assert machine.run("cat /sys/module/apparmor/parameters/enabled") == "Y\n", "scripts/internal/guest/rehearsal enables AppArmor"
    machine.run("systemctl start apparmor")
    try:
        one_agent_by_package(machine, daemons, packages)
    finally:
        print(agent_hosts.logs(machine))
    profiles = machine.run("docker inspect --format '{{.AppArmorProfile}}' $(docker ps --all --quiet)")
    assert set(profiles.split()) == {"docker-default"}
    assert 'apparmor="DENIED"' not in machine.run("dmesg; journalctl --quiet")
