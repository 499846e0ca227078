"""Ways to replace one build with another: by hand, with packages, and with the playbook.

The builds are `theirs`, `ours`, `previous`, and ours with a planted fault. Each package is BUILD.deb.
"""

import pathlib
import shlex
from typing import Any

from harness import http
from harness.cluster import ORACLE, REPOSITORY
from harness.waiting import eventually
from suites.migration.support.agent_hosts import LOCAL
from harness.fleet import Fleet
from harness.machines import Machine

MACHINE_SH = REPOSITORY / "scripts/packaging/ansible/roles/mesos_switch/files/machine.sh"


def wait_registered(machine: Machine) -> None:
    address = f"{machine.address}:5051"
    eventually(lambda: http.get_json(address, "/metrics/snapshot")["slave/registered"], 300, f"{machine.name} is registered", 0.3)


class ByHand:
    """One agent, without a package or systemd. `programs` is the directory of our build, whose helpers the genuine agent uses too."""

    def __init__(self, machine: Machine, flags: dict[str, str], programs: pathlib.Path) -> None:
        self.machine = machine
        self.flags = flags | {"launcher_dir": str(programs)}
        self.programs = programs

    def start(self, build: str) -> None:
        self.build = build
        variables = {f"MESOS_{name.upper()}": value for name, value in self.flags.items()}
        command = [f"{self.programs}/mesos-agent"]
        if build == "theirs":
            variables |= {"MESOS_WORK_DIR": LOCAL, "MESOS_REGISTRY": "in_memory", "LD_LIBRARY_PATH": f"{ORACLE.resolve()}/openssl-stub"}
            variables |= {"LIBPROCESS_IP": self.machine.address, "LIBPROCESS_PORT": "5051"}
            command = [f"{ORACLE.resolve()}/bin/python", f"{REPOSITORY}/compat-tests/oracle/master.py", "1", "slave(1)"]
        words = [f"{name}={value}" for name, value in variables.items()] + command
        # The genuine agent ends with its standard input.
        self.pid = int(self.machine.run(f"[ -p input ] || mkfifo input; setsid env {shlex.join(words)} <>input &>>/var/log/agent.log & echo $!"))
        wait_registered(self.machine)

    def migrate(self, build: str) -> None:
        self.machine.run(f"kill {self.pid}; while [ -e /proc/{self.pid} ]; do sleep 0.1; done")
        self.start(build)

    roll_back = migrate

    def restart(self) -> None:
        self.migrate(self.build)


def install(machine: Machine, package: pathlib.Path, daemon: str, master: str, flags: dict[str, str]) -> None:
    """Installs a machine's first package, and starts `master` or `slave`."""
    machine.run(f"dpkg --force-confold --skip-same-version --install {package}")
    machine.write({"/etc/mesos/zk": master} | {f"/etc/mesos-{daemon}/{name}": value for name, value in flags.items()})
    machine.run(f"systemctl daemon-reload; systemctl start mesos-{daemon}")


def assert_runs(machine: Machine, daemon: str, package: pathlib.Path) -> None:
    """Two builds may report the same release and commit, so this also compares the programs."""
    machine.run(f"""test "$(dpkg-query --show mesos)" = "$(dpkg-deb --show {package})"
        running=/proc/$(systemctl show --value --property=MainPID mesos-{daemon})/exe
        test $running -ef /usr/sbin/mesos-{daemon}
        dpkg-deb --fsys-tarfile {package} | tar -xO .$(readlink $running) | cmp - $running""")


class ByPackage:
    """One agent under systemd. The playbook's script switches it, without Ansible."""

    def __init__(self, machine: Machine, master: str, flags: dict[str, str], packages: pathlib.Path) -> None:
        self.machine = machine
        self.master = master
        self.flags = flags
        self.packages = packages
        machine.write({"/srv/machine.sh": MACHINE_SH.read_text()})

    def start(self, build: str) -> None:
        install(self.machine, self.packages / f"{build}.deb", "slave", self.master, self.flags)
        wait_registered(self.machine)

    def switch(self, direction: str, build: str) -> None:
        package = self.packages / f"{build}.deb"
        variables = f"DIRECTION={direction} DAEMON=agent SERVICE=mesos-slave STABLE_SECONDS=2 PACKAGE={package}"
        self.machine.run(f"for step in check switch confirm; do {variables} sh machine.sh $step; done")
        wait_registered(self.machine)
        assert_runs(self.machine, "slave", package)

    def migrate(self, build: str) -> None:
        self.switch("migrate", build)

    def roll_back(self, build: str) -> None:
        self.switch("rollback", build)

    def restart(self) -> None:
        self.machine.run("systemctl restart mesos-slave")
        wait_registered(self.machine)


class ByPlaybook:
    """A master, and agents with their flags, under systemd. `directory` is the workstation's."""

    def __init__(self, directory: pathlib.Path, packages: pathlib.Path, zk: str, master: Machine, agents: dict[Machine, dict[str, str]]) -> None:
        self.packages = packages
        self.zk = zk
        self.master = master
        self.agents = agents
        self.fleet = Fleet(directory, packages, "deb", [master], [*agents])
        self.variables: dict[str, Any] = {"mesos_batches": [1, "100%"], "mesos_canary": True, "mesos_stable_seconds": 3}

    def start(self, build: str) -> None:
        package = self.packages / f"{build}.deb"
        master = {"ip": self.master.address, "hostname": self.master.address, "work_dir": "/var/lib/mesos/master", "quorum": "1"}
        install(self.master, package, "master", self.zk, master)
        for machine, flags in self.agents.items():
            install(machine, package, "slave", self.zk, flags)
        for machine in self.agents:
            wait_registered(machine)

    def play(self, name: str, build: str, *options: str, status: int = 0) -> str:
        package = str(self.packages / f"{build}.deb")
        return self.fleet.play(name, *options, status=status, mesos_package=package, mesos_rollback_package=package, **self.variables)

    def switch(self, name: str, build: str) -> None:
        self.play(name, build)
        assert_runs(self.master, "master", self.packages / f"{build}.deb")
        for machine in self.agents:
            assert_runs(machine, "slave", self.packages / f"{build}.deb")

    def migrate(self, build: str) -> None:
        self.switch("migrate", build)

    def roll_back(self, build: str) -> None:
        self.switch("rollback", build)

    def restart(self) -> None:
        self.master.run("systemctl restart mesos-master")
        for machine in self.agents:
            machine.run("systemctl restart mesos-slave")
        for machine in self.agents:
            wait_registered(machine)
