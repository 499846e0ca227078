"""The guide's steps for the unit `mesos-proxy` work, under an account of its own."""

import re
import shutil

import pytest

from formats.machine import own_network
from harness import cgroups, machines
from harness.cluster import BIN_DIR, REPOSITORY
from harness.long import long
from harness.procedures import blocks
from harness.shown_output import step
from harness.waiting import eventually

REASON = cgroups.why_not_v1()
pytestmark = [
    long,
    pytest.mark.ours_only("the units are ours"),
    pytest.mark.needs("mesos", "mesos-master"),
    pytest.mark.skipif(bool(REASON), reason=str(REASON)),
    pytest.mark.skipif(not shutil.which("/usr/sbin/haproxy"), reason="not installed: haproxy"),
]
PACKAGING = REPOSITORY / "scripts/packaging"
GUIDE = "guides/proxy.md"
FILE = "/etc/mesos-proxy/routes.toml"


def install_package(machine):
    script = (PACKAGING / "maintainer-script").read_text()
    function = re.search(r"(?ms)^add_account.*?^}", script)[0]
    machine.run(f"""
        {function}
        add_account mesos-proxy
        rm -f /usr/bin/mesos; install {BIN_DIR.resolve()}/mesos /usr/bin
        install -m 644 {PACKAGING.resolve()}/mesos-proxy.service /etc/systemd/system
        mkdir -p /etc/mesos; echo 127.0.0.1:5050 >/etc/mesos/zk
        systemctl daemon-reload
        systemd-run {BIN_DIR.resolve()}/mesos-master --ip=127.0.0.1 --registry=in_memory""")


def test_a_reload_opens_a_low_port_and_fails_for_a_mistake():
    (routes,), (settings,) = blocks(GUIDE, "toml"), blocks(GUIDE, "toml settings")
    reload = step(GUIDE, "reload").script.strip()

    trees = [BIN_DIR.resolve(), PACKAGING]
    with own_network(), machines.boot("agent1", trees, systemd=True) as machine:

        def status(port):
            request = f"curl -sI -H 'Host: shop.example.com' 127.0.0.1:{port} || true"
            return machine.run(request).split()[1:2]

        install_package(machine)
        machine.write({"/srv/routes.toml": routes, "/srv/config.toml": settings})
        machine.run(f"cd /srv\n{step(GUIDE, 'install').script}")
        eventually(lambda: status(8080) == ["503"], 120, interval=1)
        pid = machine.run("systemctl show --property=MainPID --value mesos-proxy").strip()
        assert machine.run(f"stat -c %U /proc/{pid}").strip() == "mesos-proxy"

        machine.run(f"sed -i s/8080/80/ {FILE}; {reload}")
        assert status(80) == ["503"]
        eventually(lambda: status(8080) == [])

        machine.run(f"echo 'prot = 1' >>{FILE}")
        assert "failed" in machine.run(f"{reload} 2>&1 && exit 1 || true")
        assert status(80) == ["503"]
        eventually(lambda: "unknown key `prot`" in machine.run("journalctl -q"), 120, interval=1)

        preflight = f"{BIN_DIR.resolve()}/mesos-preflight --rollback-to=0.10 master"
        assert "lacks 'mesos proxy'" in machine.run(f"{preflight} --registry=in_memory || true")
