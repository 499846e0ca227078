"""The cluster on which the runbooks are followed: machines with systemd and the Debian package.

It has three masters, of which master1 leads, and agent1 with a `Ledger`. A case can add agent2. The
cases of a suite share the cluster. After each, all daemons are restarted, and the agents must keep
their IDs, the task and its volume. After a failed case, the next one gets a new cluster.
"""

import contextlib
import json
import os
import shlex
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from formats.machine import own_network
from harness import cgroups, http, machines, packages, zookeeper
from harness.cluster import BIN_DIR, REPOSITORY
from harness.hosts import ADDRESSES
from harness.shown_output import step
from harness.waiting import eventually
from suites.tools.support.runbook_frameworks import MASTER, MASTERS, Framework, Ledger, leader
from suites.tools.support.runbook_reader import Reader

USED_PROGRAMS = [
    *("mesos", "mesos-master", "mesos-agent", "mesos-executor", "mesos-default-executor"),
    *("mesos-containerizer", "mesos-fetcher", "mesos-io-switchboard", "mesos-strict-priority"),
]
REASON = cgroups.why_not_v1() or zookeeper.missing()
MARKS = [
    pytest.mark.ours_only("the manual is ours"),
    pytest.mark.needs(*packages.PROGRAMS),
    pytest.mark.skipif(bool(REASON), reason=str(REASON)),
    pytest.mark.skipif(not packages.can_copy(), reason="needs root, overlayfs and dpkg"),
    pytest.mark.skipif(not os.path.exists("/lib/systemd/systemd"), reason="not installed: systemd"),
]

ZK = "zk://zk1:2181,zk2:2181,zk3:2181/mesos"
CREDENTIALS = "/etc/mesos/private/credentials.json"
ACLS = "/etc/mesos/acls.json"
DOMAIN = json.dumps({"fault_domain": {"region": {"name": "eu"}, "zone": {"name": "a"}}})
PASSWORDS = [{"principal": name, "secret": "example"} for name in ("agent1", "agent2")]

#: The timeouts outlast the stalls of a busy machine.
MASTER_FLAGS = {
    "quorum": 2,
    "credentials": CREDENTIALS,
    "acls": f"file://{ACLS}",
    "authenticate_agents": "true",
    "domain": DOMAIN,
    "require_agent_domain": "true",
    "zk_session_timeout": "20secs",
    "registry_fetch_timeout": "10mins",
    "registry_store_timeout": "2mins",
}
#: The agents measure their disks, and have the default --reconfiguration_policy.
AGENT_FLAGS = {
    "resources": "cpus:4;mem:4096",
    "credential": "/etc/mesos/private/agent.json",
    "domain": DOMAIN,
    "zk_session_timeout": "20secs",
    "executor_registration_timeout": "15mins",
    "executor_reregistration_timeout": "15secs",
}
ISOLATION = "cgroups/cpu,cgroups/mem,filesystem/linux"

#: What a power failure does to an agent's machine. The kernel is shared, so its boot ID is covered.
POWER_FAILURE = """
systemctl stop mesos-agent
cat /sys/fs/cgroup/freezer/mesos/*/cgroup.procs | xargs -r kill -KILL
findmnt -rno TARGET | grep -E '^(/var/lib|/run)/mesos/' | tac | xargs -r umount --lazy
rm -rf /run/mesos
boot_id=$(mktemp)
cat /proc/sys/kernel/random/uuid >$boot_id
mount --bind $boot_id /proc/sys/kernel/random/boot_id
"""


class Site:
    def __init__(self, stack: contextlib.ExitStack, package: Path) -> None:
        self.stack = stack
        self.package = package
        self.machines: dict[str, machines.Machine] = {}
        self.agents = ["agent1"]
        self.frameworks: list[Framework] = []
        #: What the current case has changed beside its outage.
        self.undo = contextlib.ExitStack()
        self.has_changed_settings = False

        stack.enter_context(own_network())
        self.zookeeper = zookeeper.ZooKeeper(port=2181, more="clientPortAddress=0.0.0.0\n")
        stack.callback(self.zookeeper.stop)
        self.zookeeper.start(wait=False)

    def start(self) -> None:
        for name in [*MASTERS, "agent1"]:
            self.machine(name)
        self.zookeeper.wait_ready()

        self.on_masters("systemctl start mesos-master")
        if eventually(leader, 240, "a master leads", interval=0.5) != MASTER:
            self.restart_masters()

        self.write("/etc/mesos-slave/isolation", ISOLATION, "agent1")
        self.run("systemctl start mesos-agent", "agent1")
        self.ledger = Ledger(self.agent_id("agent1"), self.machine("agent1").run)
        self.frameworks.append(self.ledger.framework)
        self.stack.callback(self.ledger.framework.scheduler.close)

    def machine(self, name: str) -> machines.Machine:
        """Boots the machine and installs the package at the first use."""
        if name in self.machines:
            return self.machines[name]

        machine = self.stack.enter_context(machines.boot(name, [self.package.parent], systemd=True))
        self.machines[name] = machine
        if name not in MASTERS:
            machine.run("mount -t tmpfs -o X-mount.mkdir,size=256m,mode=755 disk /var/lib/mesos")
        machine.run(f"dpkg -i {self.package}")

        machine.write(
            {f"/etc/mesos-master/{flag}": str(value) for flag, value in MASTER_FLAGS.items()}
            | {f"/etc/mesos-slave/{flag}": value for flag, value in AGENT_FLAGS.items()}
            | {
                "/etc/mesos/zk": ZK,
                "/srv/.mesos/config.toml": f'[master]\naddress = "{ZK}"',
                ACLS: "{}",
                CREDENTIALS: json.dumps({"credentials": PASSWORDS}),
                AGENT_FLAGS["credential"]: json.dumps({"principal": name, "secret": "example"}),
            }
        )
        machine.run("chmod -R go= /etc/mesos/private")
        return machine

    # Commands

    def tend_frameworks(self) -> None:
        for framework in self.frameworks:
            framework.follow_leader()
            framework.pump()

    def run(self, script: str, on: str = "master1") -> str:
        self.tend_frameworks()
        return self.machine(on).run(script, 300)

    def on_masters(self, script: str) -> None:
        for name in MASTERS:
            self.run(script, name)

    def attempt(self, script: str, on: str = "master1") -> str:
        """Like `run`, for commands that may fail."""
        return self.run(f"set +e\n{script}\ntrue", on)

    def wait(self, condition: str, on: str = "master1") -> None:
        script = f"{condition} && echo HOLDS"
        eventually(lambda: "HOLDS" in self.attempt(script, on), 180, condition, interval=1)

    def follow(self, guide: str, label: str, on: str = "master1") -> str:
        """Runs a block of a guide to which a runbook sends its reader."""
        return self.run(step(guide, label).script, on)

    def spawn(self, unit: str, script: str, on: str = "master1") -> None:
        """Runs a script as a service until the case ends. Its output goes to UNIT.log."""
        command = shlex.quote(f"cd; exec &>{unit}.log; {script}")
        self.run(f"rm -f {unit}.log; systemd-run -GE HOME -u {unit} bash -c {command}", on)
        self.undo.callback(self.attempt, f"systemctl stop {unit}", on)

    def process_id(self, name: str) -> int:
        """That of the master on a machine, as this process sees it."""
        init = self.machine(name).root.parent
        children = (init / "task" / init.name / "children").read_text().split()
        programs = {Path(f"/proc/{one}/comm").read_text().strip(): int(one) for one in children}
        return programs["mesos-master"]

    # Settings

    def write(self, path: str, text: str, on: str = "master1") -> None:
        self.machine(on).write({path: text})

    def change(self, path: str, text: str, on: str = "master1") -> None:
        """Writes a file of settings, and restores it after the case."""
        file = self.machine(on).root / path.lstrip("/")
        if file.exists():
            self.undo.callback(self.write, path, file.read_text().rstrip("\n"), on)
        else:
            self.undo.callback(self.run, f"rm -f {path}", on)

        self.write(path, text, on)
        self.has_changed_settings |= on != "agent2"

    def change_masters(self, **flags: object) -> None:
        for name in MASTERS:
            for flag, value in flags.items():
                self.change(f"/etc/mesos-master/{flag}", str(value), name)
        self.restart_masters()

    def reload_acls(self, acls: dict[str, Any]) -> None:
        for name in MASTERS:
            self.write(ACLS, json.dumps(acls), name)
            self.run("systemctl reload mesos-master", name)
        self.wait(f"curl -s {MASTER}/metrics/prometheus | grep -x '.*reload_successful 1'")

    # Daemons and frameworks

    def restart_masters(self) -> None:
        """The first master in ZooKeeper is elected, so master1 leads afterwards."""
        for name in reversed(MASTERS):
            self.machine(name).run("systemctl stop mesos-master")

        self.machine("master1").run("systemctl reset-failed; systemctl start mesos-master")
        eventually(lambda: http.get(MASTER, "/redirect").status == 307, 120, interval=0.3)
        for name in MASTERS[1:]:
            self.machine(name).run("systemctl reset-failed; systemctl start mesos-master")

        eventually(lambda: leader() == MASTER, 120, "master1 leads", interval=0.3)
        self.tend_frameworks()

    def agent_id(self, name: str) -> str:
        """Waits until the agent is registered."""
        address = f"{ADDRESSES[name]}:5051"

        def is_registered() -> bool:
            response = http.get(address, "/metrics/prometheus")
            return "\nmesos_slave_registered 1\n" in response.text

        eventually(is_registered, 180, f"{name} is registered", interval=0.5)
        return str(http.get_json(address, "/state")["id"])

    def add_agent(self) -> None:
        """Starts agent2, which has the default isolators. It is removed after the case."""
        self.run("systemctl reset-failed; systemctl start mesos-agent", "agent2")
        self.agents.append("agent2")
        self.undo.callback(self.remove_agent)

    def remove_agent(self) -> None:
        agent_id = self.agent_id("agent2")
        self.run("systemctl stop mesos-agent; rm -rf /var/{lib,log}/mesos/* /run/mesos", "agent2")
        self.run(f"mesos agent gone {agent_id} --yes")
        self.agents.remove("agent2")

    def start_shop(self, **settings: Any) -> Framework:
        shop = Framework("shop", **settings)
        self.frameworks.append(shop)
        self.stack.callback(shop.scheduler.close)
        return shop

    def disconnect(self, framework: Framework) -> None:
        self.frameworks.remove(framework)
        framework.scheduler.close()
        framework.scheduler.wait_end()

    # Checks

    def findings(self) -> dict[str, Any]:
        self.tend_frameworks()
        response = http.get(MASTER, "/master/doctor")
        found = json.loads(response.text)["findings"] if response.status == 200 else []
        return {finding["id"]: finding for finding in found}

    def wait_finding(self, name: str, evidence: str = "") -> Any:
        """Returns master1's finding, once it has that text."""

        def found() -> Any:
            finding = self.findings()[name]
            return evidence in "\n".join(finding["evidence"]) and finding

        return eventually(found, 180, f"{name} with '{evidence}'", interval=1)

    def check_recovery(self) -> None:
        report = ""

        def is_healthy() -> bool:
            nonlocal report
            report = self.attempt("mesos doctor; echo status $?")
            return report.endswith("status 0\n") and "Masters: 3 voting" in report

        try:
            eventually(is_healthy, 180, "doctor finds nothing", interval=1.5)
        finally:
            print(report)

        self.agent_id("agent1")
        self.ledger.check()

    @contextlib.contextmanager
    def runbook(self, name: str, *remedies: str) -> Iterator[Reader]:
        """The block follows these remedies, after which the cluster must be healthy.

        The suite `runbook_index` compares the arguments of all calls with the runbooks.
        """
        yield Reader(self.run, self.attempt, name, remedies)
        self.check_recovery()

    def restart_all(self) -> None:
        before = [self.agent_id(name) for name in self.agents]
        for name in self.agents:
            self.run("systemctl stop mesos-agent", name)

        self.restart_masters()
        for name in self.agents:
            self.run("systemctl reset-failed; systemctl start mesos-agent", name)

        assert [self.agent_id(name) for name in self.agents] == before
        self.check_recovery()

    def end_case(self) -> None:
        self.restart_all()

        for framework in self.frameworks[1:]:
            framework.scheduler.call("TEARDOWN")
            self.disconnect(framework)
        self.undo.close()

        if self.has_changed_settings:
            self.has_changed_settings = False
            self.restart_all()

    def print_logs(self) -> None:
        for name, machine in self.machines.items():
            print(name, machine.run("journalctl -q -n 30 -o cat | cut -c -300"))


class SharedSite:
    """Keeps a cluster for as long as its cases pass."""

    def __init__(self, package: Path) -> None:
        self.package = package
        self.stack = contextlib.ExitStack()
        self.site: Site | None = None

    def discard(self) -> None:
        self.site = None
        self.stack.close()

    def lend(self, session: pytest.Session) -> Iterator[Site]:
        failures, is_clean = session.testsfailed, False
        try:
            if not self.site:
                self.site = Site(self.stack, self.package)
                self.site.start()

            yield self.site
            if session.testsfailed == failures:
                self.site.end_case()
                is_clean = True
        finally:
            if self.site and not is_clean:
                self.stack.callback(self.site.print_logs)
                self.discard()


@pytest.fixture(scope="module")
def shared_site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SharedSite]:
    """The machines keep their files in memory, so /bin/true replaces each unused program."""
    programs, output = tmp_path_factory.mktemp("programs"), tmp_path_factory.mktemp("package")
    for name in packages.PROGRAMS:
        (programs / name).symlink_to(BIN_DIR / name if name in USED_PROGRAMS else "/bin/true")

    settings = {
        "MESOS_BIN_DIR": str(programs),
        "PACKAGE_RUNNABLE_DIR": str(BIN_DIR),
        "PACKAGE_COMPRESSION": "none",
        "PACKAGE_FORMATS": "deb",
    }
    subprocess.run([REPOSITORY / "scripts/package", output], env=os.environ | settings, check=True)

    (package,) = output.glob("*.deb")
    shared = SharedSite(package)
    yield shared
    shared.discard()
    package.unlink()


@pytest.fixture
def site(request: pytest.FixtureRequest, shared_site: SharedSite) -> Iterator[Site]:
    yield from shared_site.lend(request.session)
