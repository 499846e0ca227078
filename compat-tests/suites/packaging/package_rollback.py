"""A switch and a rollback under systemd, from each packaging of Apache Mesos.

The daemons only sleep: these cases are about the units, the wrappers and the packages' scripts.
"""

import contextlib
import json
import os
import re
import shutil
import subprocess

import pytest

from formats.machine import own_network
from harness import apache_packages, cgroups, machines
from harness.apache_packages import PACKAGINGS
from harness.cluster import BIN_DIR, REPOSITORY
from harness.fleet import YUM
from harness.long import long
from harness.packages import PROGRAMS
from harness.shown_output import step
from harness.waiting import eventually

REASON = cgroups.why_not_v1()
pytestmark = [
    pytest.mark.ours_only("the package is ours"),
    pytest.mark.needs(*PROGRAMS),
    pytest.mark.skipif(bool(REASON), reason=str(REASON)),
    pytest.mark.skipif(not shutil.which("rpmbuild"), reason="not installed: rpm"),
]
MACHINE_SH = REPOSITORY / "scripts/packaging/ansible/roles/mesos_switch/files/machine.sh"
PREFLIGHT = BIN_DIR.resolve() / "mesos-preflight"
#: Every program. As mesos-preflight it finds no problem.
SLEEPER = """#include <string.h>
#include <unistd.h>
int main(int count, char **words) { return strstr(words[0], "preflight") ? 0 : pause(); }
"""
FILES = {
    "ours": {"deb": "mesos_1.11.0+rust.deb", "rpm": "mesos-1.11.0+rust.rpm"},
    "theirs": {"deb": "mesos_1.11.0-2.0.1.deb", "rpm": "mesos-1.11.0-2.0.1.rpm"},
}
UNITS = ["mesos-master", "mesos-slave"]


def build_ours(directory, sleeper):
    programs = directory / "programs"
    programs.mkdir()
    for name in PROGRAMS:
        (programs / name).symlink_to(sleeper)

    settings = {
        "MESOS_BIN_DIR": str(programs),
        "PACKAGE_RUNNABLE_DIR": str(BIN_DIR),
        "PACKAGE_COMPRESSION": "none",
        "PACKAGE_FORMATS": "deb,rpm",
    }
    command = [REPOSITORY / "scripts/package", directory]
    subprocess.run(command, env=os.environ | settings, check=True)
    for suffix in ("deb", "rpm"):
        next(directory.glob(f"mesos*.{suffix}")).rename(directory / f"ours.{suffix}")


@pytest.fixture(scope="module")
def packages(tmp_path_factory):
    directory = tmp_path_factory.mktemp("packages")
    sleeper = directory / "sleeper"
    subprocess.run(["gcc", "-xc", "-", "-o", sleeper], input=SLEEPER, text=True, check=True)
    build_ours(directory, sleeper)

    for name, packaging in PACKAGINGS.items():
        tree = directory / name
        for path in ("sbin/mesos-master", "sbin/mesos-slave", "libexec/mesos/mesos-executor"):
            (tree / "usr" / path).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(sleeper, tree / "usr" / path)

        package = directory / f"{name}.{packaging.suffix}"
        apache_packages.build(packaging, tree, "exec -a theirs /usr/sbin/mesos-$daemon\n", package)
    return directory


class Node:
    """A machine on which Apache's package is installed, and `units` are enabled and run."""

    def __init__(self, machine, packages, name, units):
        self.run = machine.run
        self.suffix = PACKAGINGS[name].suffix
        self.units = units

        machine.write({"/usr/local/sbin/yum": YUM, "/srv/machine.sh": MACHINE_SH.read_text()})
        install = "dpkg -i" if self.suffix == "deb" else "rpm -i --nodeps"
        self.run(f"""chmod +x /usr/local/sbin/yum
            rm -rf /etc/mesos* /etc/default/mesos* /var/lib/dpkg/triggers/File
            cp {packages}/ours.{self.suffix} {self.file("ours")}
            cp {packages}/{name}.{self.suffix} {self.file("theirs")}
            {install} {self.file("theirs")}
            systemctl disable {" ".join(UNITS)}
            systemctl enable --now {" ".join(units)}""")
        self.wait_for("theirs")

    def file(self, build):
        return FILES[build][self.suffix]

    def read(self, unit, name):
        """A file in /proc of the unit's process, or nothing."""
        pid = f"$(systemctl show --value --property=MainPID {unit})"
        return self.run(f"cat /proc/{pid}/{name} 2>/dev/null || true")

    def wait_for(self, build):
        start = "theirs" if build == "theirs" else "/usr/sbin/mesos-"

        def all_run():
            return all(self.read(unit, "cmdline").startswith(start) for unit in self.units)

        eventually(all_run, 60, f"the daemons of the package '{build}' run", 0.5)

    def state(self):
        """What neither a switch nor a rollback may change."""
        limits = [self.read(unit, "limits") for unit in self.units]
        return {
            "enabled": self.run(f"systemctl is-enabled {' '.join(UNITS)} || true").split(),
            "open files": [re.search(r"Max open files +(\d+)", text)[1] for text in limits],
        }

    def follow(self, page, label, yum):
        """Runs the manual's commands. `yum` replaces their `apt` on a machine with RPM."""
        script = step(page, label).script
        if self.suffix == "rpm":
            script = re.sub(r"apt install (.*\\\n)?.*", yum, script)
        for unit in self.units:
            self.run(script.replace("restart mesos-slave", f"restart {unit}"))

    def by_hand(self, build):
        if build == "ours":
            self.follow("migration.md", "agents", f"yum install -y {self.file(build)}")
        else:
            self.follow("guides/roll-back.md", "back", f"yum downgrade -y {self.file(build)}")

    def by_playbook(self, build):
        direction = "migrate" if build == "ours" else "rollback"
        for unit in self.units:
            daemon = "master" if unit == "mesos-master" else "agent"
            self.run(f"""export DIRECTION={direction} DAEMON={daemon} SERVICE={unit}
                STABLE_SECONDS=2 PACKAGE=$PWD/{self.file(build)} sh machine.sh switch""")


@pytest.fixture
def boot(packages):
    with own_network(), contextlib.ExitStack() as stack:

        def booted(name, units=("mesos-slave",)):
            trees = [packages, BIN_DIR]
            machine = stack.enter_context(machines.boot("agent1", trees, systemd=True))
            return Node(machine, packages, name, units)

        yield booted


@pytest.mark.parametrize(
    "name, switch, units",
    [
        ("ubuntu", Node.by_hand, ["mesos-slave"]),
        ("debian", Node.by_hand, ["mesos-slave"]),
        ("apache-rpm", Node.by_hand, ["mesos-slave"]),
        ("centos", Node.by_playbook, ["mesos-slave"]),
        pytest.param("centos", Node.by_hand, ["mesos-master"], marks=long),
        pytest.param("debian", Node.by_hand, UNITS, marks=long),
        pytest.param("debian", Node.by_playbook, ["mesos-slave"], marks=long),
        pytest.param("debian", Node.by_playbook, UNITS, marks=long),
        pytest.param("ubuntu", Node.by_playbook, ["mesos-master"], marks=long),
        pytest.param("apache-rpm", Node.by_playbook, UNITS, marks=long),
    ],
    ids=lambda value: "+".join(value) if isinstance(value, list) else None,
)
def test_the_daemons_run_with_the_same_limits_and_enabled_units(boot, name, switch, units):
    node = boot(name, units)
    before = node.state()

    switch(node, "ours")
    node.wait_for("ours")
    assert node.state() == before

    node.run("touch /etc/mesos-master/quorum.rpmnew /etc/mesos-slave/work_dir.dpkg-dist")
    switch(node, "theirs")
    node.wait_for("theirs")
    assert node.state() == before


def test_the_old_agent_starts_although_the_operator_does_not_reload_systemd(boot):
    node = boot("ubuntu")
    node.by_hand("ours")
    node.wait_for("ours")

    node.run(f"dpkg --force-confold -i {node.file('theirs')}; systemctl restart mesos-slave")
    node.wait_for("theirs")


def test_the_rpm_keeps_the_limit_and_the_owner_of_its_directories_through_an_upgrade(boot):
    node = boot("apache-rpm")
    directories = "/var/lib/mesos /var/log/mesos"
    node.run(f"chown nobody {directories}; chmod 750 {directories}")

    for _ in ("switch", "upgrade"):
        node.run(f"rpm -U --nodeps --replacepkgs {node.file('ours')}")
        assert node.run(f"stat -c %U:%a {directories}").split() == ["nobody:750"] * 2
        assert 'ULIMIT="-n 16384"' in node.run("cat /etc/default/mesos")

    node.run(f"rpm -e mesos; rm -rf {directories}; rpm -i --nodeps {node.file('ours')}")
    assert node.run(f"stat -c %U:%a {directories}").split() == ["root:755"] * 2


@pytest.mark.parametrize("name", ["centos", pytest.param("debian", marks=long)])
def test_a_deleted_setting_does_not_return_to_override_its_variable(boot, name):
    node = boot(name)
    node.run("""rm /etc/mesos-slave/work_dir /etc/mesos-master/quorum
        echo MESOS_WORK_DIR=/srv/mesos >>/etc/default/mesos-slave
        echo MESOS_QUORUM=2 >>/etc/default/mesos-master""")
    unused = "--exclude=*.dpkg-dist --exclude=*.rpmnew"
    settings = f"grep -r {unused} '' /etc/mesos-* /etc/default/mesos-* | sort"
    before = node.run(settings)

    for build in ("ours", "theirs", "ours"):
        node.by_hand(build)
        node.wait_for(build)
        assert node.run(settings) == before


def test_a_rollback_removes_the_services_unit_after_the_warning_of_preflight(boot):
    node = boot("ubuntu")
    node.by_hand("ours")

    def warnings(option="--rollback-to=1.11"):
        flags = "master --registry=in_memory --ip=127.0.0.1"
        found = json.loads(node.run(f"{PREFLIGHT} -o json {option} {flags}"))
        return [text for text in found["warnings"] if "mesos-services" in text]

    assert warnings() == []

    node.run("systemctl enable mesos-services")
    (warning,) = warnings()
    assert "1.11 has neither" in warning and "nothing replaces them" in warning
    assert warnings("") == []
    assert warnings("--rollback-to=0.10") == []

    node.run("systemctl disable mesos-services; systemctl start mesos-services")
    assert warnings() == [warning]

    # The machine's other daemon is checked after the package has been replaced.
    node.run("systemctl enable mesos-services")
    node.by_hand("theirs")
    assert node.read("mesos-services", "cmdline").startswith("/usr/bin/mesos\0run")
    assert warnings() == [warning]
    node.run("! systemctl reload mesos-services")

    node.run("systemctl stop mesos-services; ! systemctl start mesos-services")
    assert warnings() == []
