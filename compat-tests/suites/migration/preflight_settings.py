"""`mesos-preflight PID` checks the settings under /etc that a restart would use."""

import json
import os
import pathlib
import subprocess
import tempfile

import pytest

from harness import privileges
from harness.cluster import BIN_DIR, REPOSITORY, OurAgent, OurMaster, plain_environment

pytestmark = [pytest.mark.ours_only("needs no Mesos"), pytest.mark.needs("mesos-preflight"),
              privileges.needs(privileges.MOUNTS)]

PRIVATE_FILES = f"""
mkdir layers && mount -t tmpfs none layers
for path in /etc /usr/sbin; do
  mkdir -p layers$path/upper layers$path/work
  mount -t overlay -o lowerdir=$path,upperdir=layers$path/upper,workdir=layers$path/work none $path
done
rm -rf /etc/mesos* /etc/default/mesos*
cp -r etc/. /etc
ln -sf {BIN_DIR}/mesos-agent /usr/sbin
exec "$@"
"""
WRAPPER = [REPOSITORY / "scripts/packaging/mesos-init-wrapper", "agent"]


class PackagedAgent(OurAgent):
    """Has its own /etc, with its flags in /etc/mesos-slave."""

    def launch(self, command, defaults="", **environment):
        self.flags["docker_store_dir"] = self.directory / "store"
        files = {f"mesos-slave/{name[2:]}": value for name, value in (word.split("=", 1) for word in self.arguments())}
        for name, text in (files | {"mesos-slave/?no-logger": "", "default/mesos": defaults}).items():
            (self.directory / "etc" / name).parent.mkdir(parents=True, exist_ok=True)
            (self.directory / "etc" / name).write_text(text + "\n")
        command = command or ["/usr/sbin/mesos-agent", *self.arguments()]
        self.spawn(["unshare", "--mount", "sh", "-ec", PRIVATE_FILES, "sh", *command], plain_environment() | environment, cwd=self.directory)
        self.wait_registered()
        self.etc = pathlib.Path(f"/proc/{self.process.pid}/root") / "etc"
        self.unit()

    def unit(self, *properties):
        """What the stand-in for systemctl shows."""
        (self.directory / "unit").write_text("\n".join([f"MainPID={self.process.pid}", *properties]))
        (self.directory / "systemctl").write_text(f'#!/bin/sh\n[ "$1" = show ] && cat {self.directory}/unit\n')
        (self.directory / "systemctl").chmod(0o755)

    def check(self, *options):
        """Returns the problems and the warnings."""
        pid = str(self.process.pid)
        done = subprocess.run(["nsenter", "--mount", "--target", pid, BIN_DIR / "mesos-preflight", "-ojson", *options, pid], text=True,
                              capture_output=True, timeout=120, env={"PATH": f"{self.directory}:{os.environ['PATH']}"})
        found = json.loads(done.stdout)
        assert done.returncode == bool(found["problems"]) and "hunter2" not in done.stdout + done.stderr
        return "\n".join(found["problems"]), "\n".join(found["warnings"])


@pytest.fixture
def agent(daemons):
    return daemons(PackagedAgent(daemons(OurMaster()).start().address))


def test_edited_files_are_checked_and_the_differences_are_named(agent):
    agent.launch(WRAPPER, "echo noise; MESOS_ATTRIBUTES=zone:a", MESOS_GC_DELAY="1days")
    problems, warnings = agent.check()
    assert not problems and "the restart would" not in warnings

    (agent.etc / "mesos-slave/gc_delay").write_text("2days\n")
    problems, warnings = agent.check()
    assert not problems and "would change --gc_delay" in warnings

    (agent.etc / "default/mesos").write_text("MESOS_ATTRIBUTES=zone:a\r\nIP=127.0.0.1\r\n")
    (agent.etc / "mesos-agent").mkdir()
    for name in "mesos-slave/gc_delay~", "mesos-slave/gc_delay.rpmnew", "mesos-agent/gc_delay":
        (agent.etc / name).write_text("2days")
    returns, backup, duplicate = agent.check("--rollback-to=1.11")[0].splitlines()
    assert "carriage returns in '/etc/default/mesos'" in returns and "gc_delay~" in backup and "the variable IP" in duplicate

    (agent.etc / "default/mesos").write_text("")
    problems, warnings = agent.check()
    assert "Incompatible agent info" in problems and "would remove --attributes" in warnings

    (agent.etc / "default/mesos").write_text("PASSWORD=(hunter2))\n")
    assert "after reading /etc/default/mesos" in agent.check()[0]


@pytest.mark.parametrize("is_inherited", [False, True])
def test_an_address_with_a_login_stays_out_of_the_arguments_and_is_checked(agent, is_inherited):
    # A PID has the `@` of a login, and needs no ZooKeeper.
    address = f"master@{agent.master}"
    start = ["sh", "-ec", 'rm /etc/mesos-slave/master; exec "$@"', "-", *WRAPPER]
    if is_inherited:
        agent.launch(start, MASTER=address)
    else:
        agent.launch(start, f"MASTER={address}")
    assert "--master" not in pathlib.Path(f"/proc/{agent.process.pid}/cmdline").read_text()

    problems, warnings = agent.check()
    assert not problems and "the restart would" not in warnings


@pytest.mark.parametrize("command", [None, WRAPPER], ids=["earlier", "today"])
def test_a_password_in_the_running_daemons_arguments_gets_a_warning(agent, command):
    agent.flags["docker_config"] = '{"auths": {"h": {"auth": "hunter2"}}}'
    agent.launch(command, INIT_WRAPPER_INHERITED="")
    problems, warnings = agent.check()
    assert not problems and "--docker_config" not in warnings
    assert ("can read a password" in warnings) == (command is None)


def test_a_file_that_hides_the_work_directory_is_a_problem(agent):
    start = ["sh", "-ec", 'rm /etc/mesos-slave/work_dir; exec "$@"', "-", *WRAPPER]
    agent.launch(start, f"MESOS_WORK_DIR={agent.work_dir}")
    assert not agent.check()[0]

    (agent.etc / "mesos-slave/work_dir").write_text(f"{agent.directory}/empty")
    assert f"last ran in the work directory {agent.work_dir}" in agent.check()[0]


def test_after_apaches_rpm_an_unread_file_stops_only_a_rollback_that_would_read_it(agent):
    script = """mv /etc/mesos-slave /etc/mesos-agent
        echo /stale | install -D /dev/stdin /etc/mesos-slave/work_dir
        mount -t tmpfs none /usr/share
        touch /usr/share/mesos-replaced-apache-rpm
        exec "$@"
    """
    agent.launch(["sh", "-ec", script, "-", *WRAPPER])
    for options in [], ["--rollback-to=1.11"]:
        problems, warnings = agent.check(*options)
        assert not problems and "/etc/mesos-slave" not in warnings
    assert "reads /etc/mesos-slave/work_dir" in agent.check("--rollback-to=0.10")[0]


def test_for_another_package_the_unit_says_whether_the_files_count(agent):
    agent.launch(None, MESOS_GC_DELAY="1days", MESOS_STRICT="true")
    (agent.etc / "mesos-slave/nonsense").write_text("1")
    agent.unit("ExecStart={ path=/usr/sbin/mesos-agent ; argv[]=/usr/sbin/mesos-agent }")
    problems, warnings = agent.check()
    assert not problems and "its running flags are checked" in warnings

    (variables := agent.directory / "variables").write_text("MESOS_STRICT=true\n")
    os.utime(variables, (2**32, 2**32))
    agent.unit("ExecStart={ path=/usr/bin/mesos-init-wrapper ; argv[]=/usr/bin/mesos-init-wrapper slave }",
               "Environment=MESOS_GC_DELAY=1days", f"EnvironmentFiles={variables} (ignore_errors=no)")
    problems, warnings = agent.check()
    assert "unknown flag 'nonsense'" in problems and "would remove" not in warnings and f"{variables} has changed" in warnings


@pytest.mark.parametrize("owner, advice", [(0, "a cleaner of temporary files"), (65534, "would pull its images again")])
def test_an_image_store_below_tmp_gets_a_warning_whether_it_stays_or_moves(agent, owner, advice):
    privileges.require(privileges.USERS)
    with tempfile.TemporaryDirectory(dir="/tmp") as temporary:
        agent.launch(["sh", "-ec", 'rm /etc/mesos-slave/docker_store_dir; mount -t tmpfs none /var/cache; exec /usr/sbin/mesos-agent "$@"', "-",
                      *agent.arguments()], TMPDIR=temporary, INIT_WRAPPER_INHERITED="TMPDIR")
        assert "image store" not in agent.check()[1]

        store = pathlib.Path(temporary, "mesos/store/docker")
        store.mkdir(parents=True, exist_ok=True)
        (store / "storedImages").touch()
        os.chown(store.parent, owner, 0)
        (warning,) = [line for line in agent.check()[1].splitlines() if "image store" in line]
        assert advice in warning
