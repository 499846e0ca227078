"""The cluster that the guides and runbooks assume, on which their commands run unchanged.

Each machine has the package's wrapper, units and paths. The programs are links to the build, which
saves building a package.
"""

import contextlib
import json
import os
import shlex
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from formats.machine import own_network
from harness import cgroups, zookeeper
from harness.batch import Batch
from harness.cluster import BIN_DIR, REPOSITORY, Cluster
from harness.hosts import ADDRESSES, Host
from harness.shown_output import step, steps
from harness.waiting import eventually

MARKS = [
    pytest.mark.ours_only("the manual is ours"),
    pytest.mark.needs("mesos", "mesos-master", "mesos-agent", *Cluster.HELPERS),
]
MASTERS = ["master1", "master2", "master3"]
MASTER = f"{ADDRESSES['master1']}:5050"
PACKAGING = REPOSITORY / "scripts/packaging"
#: The build, the result of an election, and the date, thread and source line of a log line.
VARYING = [
    r"1\.11\.0\S*(, release \S+, build \S+)?",
    r"(?<=  )(leader|follower)(?=  )",
    r"\b[IWE]\d{4} \S+ +\d+ \S+\]",
]
INSTALL = f"""
programs={shlex.quote(str(BIN_DIR.resolve()))} packaging={shlex.quote(str(PACKAGING))}
rm -rf /etc/mesos* /etc/default/mesos* /var/{{lib,log,cache}}/mesos
mkdir -p /etc/mesos/private /etc/mesos-{{master,agent}} /var/{{lib,log}}/mesos ~/.mesos
for path in /usr/sbin/mesos-{{master,agent}} /usr/bin/mesos{{,-preflight}}; do
  program=$programs/${{path##*/}}
  [ "$program" -ef $path ] || ln -sf "$program" $path
done
install "$packaging/mesos-init-wrapper" /usr/bin
install -D -t /usr/share/mesos/monitoring "$packaging"/monitoring/*
install -D -t /lib/systemd/system "$packaging"/*.service
ln -sf mesos-slave.service /lib/systemd/system/mesos-agent.service
echo LOGS=/var/log/mesos >/etc/default/mesos
echo 'MASTER=$(cat /etc/mesos/zk)' >/etc/default/mesos-slave
echo /var/lib/mesos | tee /etc/mesos-{{master,agent}}/work_dir
touch /etc/mesos-{{master,agent}}/'?no-logger'
printf '[master]\\naddress = "file:///etc/mesos/zk"\\n' >~/.mesos/config.toml
"""


class Machines:
    def __init__(self, stack: contextlib.ExitStack, daemons: Callable[[Any], Any]) -> None:
        self.stack = stack
        self.daemons = daemons
        self.address = "master1:5050"
        self.hosts: dict[str, Host] = {}
        self.frameworks: list[Batch] = []

    def host(self, name: str) -> Host:
        """Boots the machine at its first use."""
        if name not in self.hosts:
            host = self.hosts[name] = Host(name, shared=[BIN_DIR, PACKAGING])
            self.stack.callback(host.remove)
            host.run(f"{INSTALL}echo {self.address} >/etc/mesos/zk")
        return self.hosts[name]

    def run(self, script: str, on: str = "master1") -> str:
        for framework in self.frameworks:
            framework.pump()
        return self.host(on).run(script, 300)

    def attempt(self, script: str, on: str = "master1") -> str:
        """Like `run`, for commands that may fail."""
        return self.run(f"set +e\n{script}\ntrue", on)

    def wait(self, condition: str, on: str = "master1") -> None:
        script = f"{condition} && echo HOLDS"
        eventually(lambda: "HOLDS" in self.attempt(script, on), 240, condition, interval=1)

    def listed(self, what: str) -> Any:
        return json.loads(self.run(f"mesos {what} list -o json"))

    def write(self, path: str, text: str, on: str = "master1") -> None:
        self.run(f"mkdir -p {os.path.dirname(path)}; echo {shlex.quote(text)} >{path}", on)

    def configure(self, name: str, **flags: object) -> None:
        for flag, value in flags.items():
            (self.host(name).root / f"etc/mesos-{name[:-1]}" / flag).write_text(f"{value}\n")

    def pid(self, name: str) -> int:
        """The daemon's process ID, as this process sees it."""
        init = self.host(name).pid
        children = Path(f"/proc/{init}/task/{init}/children").read_text().split()
        programs = {Path(f"/proc/{one}/comm").read_text().strip(): int(one) for one in children}
        return programs[f"mesos-{name[:-1]}"]

    def start_master(self, **flags: object) -> None:
        self.configure("master1", **flags)
        self.run("systemctl start mesos-master")
        self.wait("curl -si master1:5050/removed-agents | grep -E '^HTTP/1.1 (200|401)'")

    def start_zookeeper(self) -> None:
        if reason := zookeeper.missing():
            pytest.skip(reason)
        self.daemons(zookeeper.ZooKeeper(port=2181, more="clientPortAddress=0.0.0.0\n")).start()
        self.address = "zk://zk1:2181,zk2:2181,zk3:2181/mesos"

        for name in MASTERS:
            self.configure(name, zk=self.address, registry_fetch_timeout="10mins")

    def start_three_masters(self) -> None:
        self.start_zookeeper()
        for name in MASTERS:
            self.configure(name, quorum=2)
            self.run("systemctl start mesos-master", name)
            # The masters are elected in the order in which they join.
            self.wait("grep -q 'leading master\\|elected' /var/log/mesos/mesos-master.INFO", name)
        self.wait("mesos doctor")

    def install_agent(self, name: str, **flags: object) -> None:
        usual = {
            "resources": Cluster.RESOURCES,
            "launcher_dir": BIN_DIR.resolve(),
            "executor_reregistration_timeout": "15secs",
        }
        self.configure(name, **usual | flags)

    def start_agent(self, name: str = "agent1", **flags: object) -> None:
        self.install_agent(name, **flags)
        self.run("systemctl start mesos-agent", name)
        self.wait_registered(name)

    def wait_registered(self, name: str = "agent1") -> None:
        self.wait(f"curl -s {name}:5051/metrics/prometheus | grep -x 'mesos_slave_registered 1'")

    def start_shop(self) -> Batch:
        """A framework whose updates are acknowledged before each command."""
        shop = Batch(MASTER, "shop", failover_timeout=3600)
        self.frameworks.append(shop)
        self.stack.callback(shop.scheduler.close)
        return shop

    def start_service(self, replicas: int) -> None:
        options = f"--name web --replicas {replicas} --cpus 1 --mem 512 --health-cmd true"
        self.run(f"mesos run {options} -- sleep 900 &>web.log &")
        self.wait(f"grep '{replicas}/{replicas} healthy' web.log")

    @contextlib.contextmanager
    def reading(self, path: str, only: set[str] | None = None) -> Iterator["Page"]:
        """Fails if the test leaves out a block of the page, or of its part with these labels."""
        page = Page(self, path)
        yield page
        assert page.used == (only or {one.label for one in steps(path)})


class Page:
    """Runs the blocks of a page, and compares the output that it shows."""

    def __init__(self, machines: Machines, path: str) -> None:
        self.machines = machines
        self.path = path
        self.used: set[str] = set()

    def script(self, label: str) -> str:
        self.used.add(label)
        return step(self.path, label).script

    def compare(self, label: str, printed: str | Callable[[], str], **options: Any) -> str:
        options["varying"] = [*VARYING, *options.get("varying", [])]
        return step(self.path, label).check(printed, **options)

    def do(self, label: str, on: str = "master1", **options: Any) -> str:
        """Runs a block once. It must succeed."""
        return self.compare(label, self.machines.run(self.script(label), on), **options)

    def see(self, label: str, on: str = "master1", **options: Any) -> str:
        """Repeats a query until it prints what the page shows."""
        assert step(self.path, label).shown, f"{self.path} shows no output for {label}"
        script = self.script(label)
        return self.compare(label, lambda: self.machines.attempt(script, on), **options)


@pytest.fixture
def machines(daemons: Callable[[Any], Any]) -> Iterator[Machines]:
    if reason := cgroups.why_not():
        pytest.skip(reason)
    with own_network(), contextlib.ExitStack() as stack:
        yield Machines(stack, daemons)


@pytest.fixture
def site(machines: Machines) -> Machines:
    """A cluster of master1 and agent1."""
    machines.start_master()
    machines.start_agent()
    return machines
