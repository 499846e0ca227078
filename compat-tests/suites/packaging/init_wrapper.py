"""What `mesos-init-wrapper` gives a daemon, and the priorities of its log lines."""

import os
import re
import shutil
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import privileges
from harness.cluster import REPOSITORY, plain_environment

pytestmark = pytest.mark.ours_only("the package is ours")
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

    def start(self, role):
        """The arguments and the variables of the daemon."""
        script = "#!/bin/sh\nprintf '%s\\n' \"$*\"; cat /proc/$$/environ"
        self.write(f"usr/sbin/mesos-{role}", script)
        self.write(f"etc/mesos-{role}/?no-logger")
        arguments, variables = self.run("mesos-init-wrapper", role).split("\n", 1)
        return arguments, dict(one.split("=", 1) for one in variables.split("\0")[:-1])

    def store(self):
        return self.variables("agent", "docker_store_dir")


@pytest.fixture
def machine(tmp_path):
    return Machine(tmp_path)


@pytest.mark.parametrize("role, flag", [("master", "zk"), ("agent", "master")])
def test_a_url_with_a_password_replaces_stale_variables_and_is_no_argument(machine, role, flag):
    variable = flag.upper()
    stale = f"MESOS_{flag}=stale\nMESOS_{variable}=stale\nMESOS_{flag.title()}=stale\n"
    machine.write("etc/default/mesos", f"{stale}{variable}=zk://h:1/m")
    arguments, variables = machine.start(role)
    assert (arguments, variables[variable]) == (f"--{flag}=zk://h:1/m", "zk://h:1/m")

    url = "zk://mesos:hunter2@h:1/m"
    machine.write("etc/default/mesos", f"{stale}ZK={url}\nMASTER={url}")
    arguments, variables = machine.start(role)
    assert arguments == "" and "stale" not in variables.values()
    # Helpers that run as a task's user inherit variables without that prefix.
    assert [name for name, value in variables.items() if value == url] == [f"MESOS_{variable}"]


@pytest.mark.parametrize("role, flag, value", [
    ("master", "zk", "zk:/mesos:hunter2@mistyped"),
    ("master", "credentials", '{"credentials":\n [{"principal": "a", "secret": "hunter2"}]}'),
    ("agent", "credential", '{"principal": "a", "secret": "hunter2"}'),
    ("agent", "docker_config", '{"auths": {"h": {"auth": "hunter2"}}}'),
    ("agent", "docker_registry", "https://a:hunter2@h"),
    ("agent", "executor_environment_variables", '{"PASSWORD": "hunter2"}'),
])
def test_a_secret_in_a_flags_file_is_no_argument_but_a_path_is(machine, role, flag, value):
    machine.write(f"etc/mesos-{role}/{flag}", value)
    arguments, variables = machine.start(role)
    assert (arguments, variables[f"MESOS_{flag.upper()}"]) == ("", value)

    machine.write(f"etc/mesos-{role}/{flag}", "file:///srv/secret")
    assert machine.start(role)[0] == f"--{flag}=file:///srv/secret"


def test_a_stale_variable_does_not_change_the_work_directory(machine):
    used, stale = (machine.root / name for name in ("used", "stale"))
    machine.write("etc/mesos-slave/work_dir", str(used))
    machine.write("etc/default/mesos-slave", f"MESOS_WORK_DIR={stale}")
    assert machine.start("agent")[0] == f"--work_dir={used}"

    os.utime(machine.write("stale/meta/boot_id"), (1, 1))
    machine.write("used/meta/boot_id")
    assert machine.start("agent")[0] == f"--work_dir={used}"


@pytest.mark.parametrize("variable", ["MESOS_WORK_DIR", "MESOS_work_dir"])
def test_an_agent_does_not_start_if_the_packages_file_hides_its_state(machine, variable, capfd):
    setting = machine.write("etc/mesos-slave/work_dir", f"{machine.root}/empty")
    machine.write("etc/default/mesos-agent", f"{variable}={machine.root}/used")
    machine.write("used/meta/boot_id")

    with pytest.raises(subprocess.CalledProcessError):
        machine.start("agent")
    assert f"last ran in the work directory {machine.root}/used" in capfd.readouterr().err

    setting.unlink()
    arguments, variables = machine.start("agent")
    assert (arguments, variables[variable]) == ("", f"{machine.root}/used")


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
