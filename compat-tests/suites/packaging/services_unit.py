"""The unit `mesos-services` runs under its own account, and `systemctl reload` fails for a bad file."""

import contextlib
import re

import pytest

from formats.machine import GATEWAY, own_network
from harness import cgroups, machines, zookeeper
from harness.cluster import BIN_DIR, REPOSITORY
from harness.long import long
from harness.waiting import eventually

REASON = cgroups.why_not_v1() or zookeeper.missing()
pytestmark = [
    long,
    pytest.mark.ours_only("the units are ours"),
    pytest.mark.needs("mesos", "mesos-master"),
    pytest.mark.skipif(bool(REASON), reason=str(REASON)),
]
PACKAGING = REPOSITORY / "scripts/packaging"
FILE = "/etc/mesos-services/services/shop.toml"
SERVICE = '[web]\nuser = "nobody"\ncommand = ["./serve"]\n'


def install(machine, election):
    script = (PACKAGING / "maintainer-script").read_text()
    function = re.search(r"(?ms)^add_account.*?^}", script)[0]
    machine.run(f"""
        {function}
        add_account mesos-services
        rm -f /usr/bin/mesos; install {BIN_DIR.resolve()}/mesos /usr/bin
        install -m 644 {PACKAGING.resolve()}/mesos-services.service /etc/systemd/system
        install -d -m 750 -g mesos-services /etc/mesos-services
        systemctl daemon-reload
        systemd-run {BIN_DIR.resolve()}/mesos-master --ip=127.0.0.1 --registry=in_memory""")
    settings = '[master]\naddress = "127.0.0.1:5050"\n'
    files = {"config.toml": settings, "election": f"{election}\n"}
    machine.write({f"/etc/mesos-services/{name}": text for name, text in files.items()})
    machine.write({FILE: SERVICE})


def test_a_reload_applies_the_files_and_fails_for_a_mistake():
    with contextlib.ExitStack() as stack:
        stack.enter_context(own_network())
        server = zookeeper.ZooKeeper(more="clientPortAddress=0.0.0.0\n")
        stack.callback(server.remove)
        trees = [BIN_DIR.resolve(), PACKAGING]
        machine = stack.enter_context(machines.boot("agent1", trees, systemd=True))
        install(machine, f"zk://shop:secret@{GATEWAY}:{server.start().port}/shop")

        machine.run("systemctl start mesos-services; systemctl reload mesos-services")
        eventually(lambda: "web" in machine.run("mesos service list"), 120, interval=1)
        pid = machine.run("systemctl show --property=MainPID --value mesos-services").strip()
        assert machine.run(f"stat -c %U /proc/{pid}").strip() == "mesos-services"

        machine.write({FILE: f"{SERVICE}replica = 2\n"})
        assert "failed" in machine.run("systemctl reload mesos-services 2>&1 && exit 1 || true")
        machine.run(f"systemctl is-active mesos-services && test -d /proc/{pid}")
        eventually(lambda: "shop.toml:4: unknown key" in machine.run("journalctl -q"), 120, interval=1)
