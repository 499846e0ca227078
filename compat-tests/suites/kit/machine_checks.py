"""scripts/run and scripts/test on machines that lack something, and which cases they select."""

import os
import pathlib
import shutil
import subprocess
import sys

import pytest

from harness import packages, privileges, program_copies
from harness.cluster import REPOSITORY
from report import skips
from report.outcomes import Case

pytestmark = pytest.mark.ours_only("tests the repository's scripts")
COMMANDS = ["scripts/run", "scripts/test", "scripts/test --ci"]


class Machine:
    """A copy of the scripts, with stand-ins for programs. Its user may not install packages."""

    def __init__(self, directory):
        self.directory = directory
        shutil.copytree(REPOSITORY / "scripts", directory / "scripts")
        shutil.copy(REPOSITORY / "Cargo.toml", directory)

        (directory / "bin").mkdir()
        self.replace("cargo", '[ "$1" = --version ] && echo cargo 1.100.0')
        self.replace("python3", "case $2 in *version_info*) echo 3.15; esac")
        self.replace("apt-get", "exit 100")

    def replace(self, program, script):
        path = self.directory / "bin" / program
        path.write_text(f"#!/bin/sh\n{script}\n")
        path.chmod(0o755)

    def run(self, *command, **variables):
        # Bash takes EUID from the environment.
        environment = {"PATH": f"{self.directory}/bin:/usr/bin:/bin", "EUID": "1000"} | variables
        return subprocess.run(
            command, cwd=self.directory, env=environment, capture_output=True, text=True
        )


@pytest.fixture
def machine(tmp_path):
    return Machine(tmp_path)


@pytest.mark.parametrize("command", COMMANDS)
@pytest.mark.parametrize(
    "program, script, message",
    [
        ("uname", "echo Darwin", "Mesos needs Linux, and this is Darwin"),
        ("cargo", "echo cargo 1.63.0", "or newer is needed (found: 1.63.0). Install it with"),
        ("python3", "echo 3.5", "or newer is needed as python3 (found: 3.5)"),
        ("cc", "exit 1", "apt-get install --no-install-recommends gcc libc6-dev"),
    ],
    ids=["linux", "rust", "python", "compiler"],
)
def test_a_missing_essential_stops_the_command_first(machine, command, program, script, message):
    machine.replace(program, script)
    done = machine.run(*command.split())
    assert done.returncode == 1 and message in done.stderr
    assert done.stdout == "" and not (machine.directory / ".cache").exists()


@pytest.mark.parametrize("ci, status", [("", 0), ("true", 1)])
def test_a_missing_optional_package_is_named_and_fails_only_ci(machine, ci, status):
    machine.replace("ldconfig", "true")
    done = machine.run("scripts/internal/install-test-dependencies", "--basic", CI=ci)
    assert done.returncode == status
    assert done.stdout.startswith("SKIPPED: ") and "libsvn1" in done.stdout


def test_the_top_of_scripts_has_at_most_ten_programs_and_each_has_a_help():
    programs = [path for path in (REPOSITORY / "scripts").iterdir() if path.is_file()]
    assert len(programs) <= 10

    options = ("--changed", "--ci", "--release", "--soak")
    modes = [[REPOSITORY / "scripts/test", mode] for mode in options]
    for command in [[program] for program in programs] + modes:
        done = subprocess.run([*command, "--help"], capture_output=True, text=True, timeout=60)
        assert done.returncode == 0 and len(done.stdout.split()) > 20, command


def test_the_quick_check_names_a_commit_that_does_not_exist():
    done = subprocess.run([REPOSITORY / "scripts/test", "--changed", "--since=typo"], capture_output=True, text=True)
    assert done.returncode == 1 and done.stderr.startswith("git cannot list the changes: ")


@pytest.mark.parametrize(
    "reason, status",
    [
        ("no cgroup of version 2 can be made here", 0),
        ("security advisories of dependencies: RustSec's database cannot be fetched", 0),
        ("mounting is not allowed here", 1),
        ("the guest with cgroups v2 needs root", 1),
        ("the guest with cgroups v2 needs cpio (scripts/test --ci installs it)", 1),
    ],
)
def test_ci_tolerates_only_the_listed_skips_of_other_steps(tmp_path, reason, status):
    log = tmp_path / "step.log"
    log.write_text(f"test a ... ok\nSKIPPED: {reason}\n")

    command = [sys.executable, REPOSITORY / "scripts/internal/check-skips", log]
    done = subprocess.run(command, capture_output=True, text=True)
    assert done.returncode == status
    assert (reason in done.stdout) == bool(status)


@pytest.mark.parametrize("strict, outcome", [(False, "skipped"), (True, "failed")])
def test_a_strict_run_fails_a_case_that_lacks_a_program_or_a_privilege(strict, outcome):
    reasons = ["not installed: tmux", *(privilege.value for privilege in privileges.Privilege)]
    cases = [Case("suites/example.py::test", "skipped", 0, reason) for reason in reasons]
    skips.judge(cases, strict)
    assert {case.outcome for case in cases} == {outcome}


def listed(*options):
    suites = "--suite=mesos_local,operators,preflight_agreement,wire_types"
    command = [sys.executable, REPOSITORY / "compat-tests/run", "--list", suites, *options]
    return subprocess.check_output(command, text=True).splitlines()


def test_a_suite_can_have_basic_and_extra_cases():
    suites = "--suite=mesos_local,preflight_agreement"
    basic, extra = listed("--tier=basic", suites), listed("--tier=extra", suites)
    assert not set(basic) & set(extra)
    assert "mesos_local::test_images_names_everything_that_is_missing" in extra
    assert "preflight_agreement::test_every_flag_has_values_to_draw_from[agent]" in basic


def test_a_suite_that_would_only_skip_is_not_runnable(monkeypatch):
    monkeypatch.delenv("COMPAT_DISPOSABLE_MACHINE", raising=False)
    cases = listed("--suite=operators,systemd_units", "--runnable")
    assert {case.partition("::")[0] for case in cases} == {"operators"}


@privileges.needs(*privileges.Privilege)
@pytest.mark.parametrize(
    "dropped, left",
    [("sys_admin", "USERS"), ("net_admin", "USERS MOUNTS"), ("setuid", "MOUNTS NETWORKS")],
)
def test_root_without_a_capability_is_not_taken_for_full_root(dropped, left):
    probe = "from harness.privileges import *; print(*(p.name for p in Privilege if allowed(p)))"
    without = ["setpriv", "--inh-caps=-all", f"--bounding-set=-{dropped}"]
    command = [*without, sys.executable, "-c", probe]
    assert subprocess.check_output(command, text=True).strip() == left


@privileges.needs(privileges.USERS)
def test_programs_are_out_of_reach_below_a_mount_point_or_a_private_directory(tmp_path):
    os.chmod(tmp_path, 0o700)
    assert not program_copies.is_reachable(tmp_path)
    assert not program_copies.is_reachable(pathlib.Path("/var/tmp"))
    assert program_copies.is_reachable(pathlib.Path("/usr/bin"))


#: Installs a package with the calls that debhelper generates for a service, and upgrades it.
INSTALL_A_SERVICE = r"""
cd /var/lib/apt
rm -rf /usr/sbin/policy-rc.d /etc/apt/sources.list*
mkdir -p example/DEBIAN example/lib/systemd/system example/etc/init.d
printf '%s\n' 'Package: example' 'Version: 1' 'Architecture: all' 'Maintainer: none' \
  'Description: none' >example/DEBIAN/control
printf '[Service]\nExecStart=/bin/true\n[Install]\nWantedBy=multi-user.target\n' \
  >example/lib/systemd/system/example.service
cat >example/etc/init.d/example <<END
#!/bin/sh
### BEGIN INIT INFO
# Provides: example
# Default-Start: 2 3 4 5
### END INIT INFO
touch /started
END
cat >example/DEBIAN/postinst <<END
#!/bin/sh
deb-systemd-helper --quiet was-enabled example.service && deb-systemd-helper enable example.service
update-rc.d example defaults
[ -n "\$2" ] || invoke-rc.d --force example start
END
chmod 755 example/DEBIAN/postinst example/etc/init.d/example
dpkg-deb --build example

cat >installer
bash installer ./example.deb
dpkg --install example.deb
echo found: $(ls /started /etc/systemd/system/*/example.service /etc/rc2.d/S*example 2>/dev/null)
"""


def traces_of_a_service(directory, installer):
    directory.mkdir()
    process = packages.start(directory, INSTALL_A_SERVICE)
    output, _ = process.communicate(installer, timeout=300)
    assert process.returncode == 0, output
    return output.rpartition("found:")[2].split()


@pytest.mark.skipif(not packages.can_copy(), reason="needs root, overlayfs and dpkg")
def test_an_installed_service_is_neither_started_nor_enabled_even_by_an_upgrade(tmp_path):
    installer = (REPOSITORY / "compat-tests/install-packages").read_text()
    assert traces_of_a_service(tmp_path / "ours", installer) == []
    assert len(traces_of_a_service(tmp_path / "plain", 'dpkg --install "$1"')) == 3
