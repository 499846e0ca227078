"""The defaults that `mesos-init-wrapper` gives a daemon, and the priorities of its log lines."""

import os
import re
import shutil
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import privileges
from harness.cluster import REPOSITORY, plain_environment
from harness.waiting import eventually

pytestmark = pytest.mark.ours_only("the package is ours")
MARK = "usr/share/mesos-closed-agent-proxy"
NEW_STORE = "var/cache/mesos/store/docker"
OLD_STORE = "tmp/mesos/store/docker"


class Machine:
    """The packaged scripts, with all their paths below `root`."""

    def __init__(self, root):
        self.root = root
        self.environment = plain_environment() | {"TMPDIR": f"{root}/tmp"}
        (root / "var/cache").mkdir(parents=True)

    def write(self, path, text=""):
        file = self.root / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
        file.chmod(0o755)
        return file

    def run(self, script, *arguments):
        text = (REPOSITORY / "scripts/packaging" / script).read_text()
        text = re.sub("/etc/|/usr/sbin/|/usr/share/|/var/cache", rf"{self.root}\g<0>", text)
        command = [self.write(script, text), *arguments]
        return subprocess.check_output(command, env=self.environment, text=True, timeout=60)

    def variables(self, role, flag):
        """The values of the daemon's variables for this flag."""
        printed = self.run("mesos-init-wrapper", role, "--print")
        return re.findall(f"(?i)\0variable MESOS_{flag}=([^\0]*)", "\0" + printed)

    def store(self):
        return self.variables("agent", "docker_store_dir")


@pytest.fixture
def machine(tmp_path):
    return Machine(tmp_path)


def test_the_proxy_is_closed_only_after_a_switch(machine):
    assert machine.variables("master", "agent_proxy") == []
    machine.write(MARK)
    assert machine.variables("master", "agent_proxy") == ["false"]


@pytest.mark.parametrize("path, text, values", [
    ("etc/default/mesos", "MESOS_AGENT_PROXY=true", ["true"]),
    ("etc/default/mesos-master", "export MESOS_agent_proxy=true\r\n", ["true"]),
    ("etc/default/mesos-master", "MESOS_AGENT_PROXY_CREDENTIALS=all", ["false"]),
    ("etc/mesos-master/?no-agent_proxy", "", []),
])
def test_the_operators_value_for_the_proxy_wins(machine, path, text, values):
    machine.write(MARK)
    machine.write(path, text)
    assert machine.variables("master", "agent_proxy") == values


@pytest.mark.parametrize("settings, arguments, value", [
    ("", [], "false"),
    ("export MESOS_agent_proxy=true", [], "true"),
    ("", ["--no-agent_proxy"], ""),
])
def test_the_deployment_script_closes_the_proxy_too(machine, settings, arguments, value):
    seen = machine.root / "seen"
    program = f"#!/bin/sh\nprintf %s $MESOS_AGENT_PROXY$MESOS_agent_proxy >{seen}~; mv {seen}~ {seen}"
    machine.write("usr/sbin/mesos-master", program)
    machine.write("etc/mesos/mesos-master-env.sh", settings)
    machine.write(MARK)

    machine.run("deploy/mesos-daemon.sh", "mesos-master", *arguments)
    eventually(seen.exists, 30, "the daemon has run")
    assert seen.read_text() == value


def test_an_image_store_in_use_stays_until_the_new_one_exists(machine):
    moved = [f"{machine.root}/{NEW_STORE}"]
    (machine.root / OLD_STORE).mkdir(parents=True)
    assert machine.store() == moved

    machine.write(f"{OLD_STORE}/storedImages")
    (machine.root / "tmp").chmod(0o1777)
    assert machine.store() == []
    cache = machine.variables("agent", "fetcher_cache_dir")
    assert cache == [f"{machine.root}/var/cache/mesos/fetch"]

    (machine.root / NEW_STORE).mkdir(parents=True)
    assert machine.store() == moved

    machine.write("etc/default/mesos-agent", "MESOS_docker_store_dir=/srv/images")
    assert machine.store() == ["/srv/images"]


@pytest.mark.parametrize("part", ["disk", "disk/mesos", "disk/mesos/store/docker", "tmp"])
def test_a_store_moves_if_everybody_can_write_to_a_part_of_its_path(machine, part):
    machine.write("disk/mesos/store/docker/storedImages")
    (machine.root / "tmp").mkdir()
    (machine.root / "tmp/mesos").symlink_to("../disk/mesos")
    assert machine.store() == []

    (machine.root / part).chmod(0o777)
    assert machine.store() == [f"{machine.root}/{NEW_STORE}"]


@privileges.needs(privileges.USERS)
def test_a_store_moves_if_another_user_owns_a_part_of_its_path(machine):
    machine.write(f"{OLD_STORE}/storedImages")
    os.chown(machine.root / "tmp/mesos", 65534, -1)
    assert machine.store() == [f"{machine.root}/{NEW_STORE}"]


@pytest.mark.skipif(not shutil.which("logger"), reason="not installed: logger")
@pytest.mark.parametrize("start, priority", [
    ("I0104 ", b"14"),
    ("W0104 ", b"12"),
    ("E0104 ", b"11"),
    ('{"time":1,"timestamp":"t","severity":"INFO"', b"14"),
    ("<0>", b"11"),
])
def test_every_piece_of_a_long_line_has_the_priority_of_that_line(machine, start, priority):
    # Wherever a line is cut, one of the three has a priority at that place.
    lines = [start + shift + "<0>" * 1000 for shift in ("", "a", "aa")] + ["last"]
    log = machine.write("log", "\n".join(lines) + "\n")
    machine.write("usr/sbin/mesos-master", f"#!/bin/sh\ncat {log} >&2")
    machine.write("bin/logger", f'#!/bin/sh\ncd {machine.root}\n{shutil.which("logger")} -u s "$@"')
    machine.environment["PATH"] = f"{machine.root}/bin:{machine.environment['PATH']}"

    directory = os.open(machine.root, os.O_PATH)
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as syslog, ThreadPoolExecutor() as pool:
        # The real path may be too long for a socket.
        syslog.bind(f"/proc/self/fd/{directory}/s")
        os.close(directory)
        syslog.settimeout(60)
        wrapper = pool.submit(machine.run, "mesos-init-wrapper", "master")
        pieces = []
        while not (message := syslog.recv(65536)).endswith(b": last"):
            pieces.append(re.fullmatch(rb"<(\d+)>.*? mesos-master\[\d+\]: (.*)", message).groups())
        wrapper.result()

    assert {found for found, _ in pieces} == {priority}
    assert b"".join(text for _, text in pieces).decode() == "".join(lines[:-1])
