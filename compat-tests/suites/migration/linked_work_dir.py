"""A link in `--work_dir` stops a rollback to Apache Mesos while a volume is mounted."""

import shutil
import subprocess

import pytest

from harness import privileges
from harness.cluster import BIN_DIR, REPOSITORY, plain_environment
from suites.migration.support.switches import MACHINE_SH

pytestmark = [
    pytest.mark.ours_only("the check and the playbook are ours"),
    pytest.mark.needs("mesos-preflight"),
    privileges.needs(privileges.MOUNTS),
]
SANDBOX = "real/slaves/S1/frameworks/F1/executors/db/runs/1"
MOUNT_VOLUME = f"mount --bind real/volumes/db {SANDBOX}/data"
#: Our package on a machine whose daemons are stopped. Its agent also has a flag that Apache Mesos rejects.
STOPPED_MACHINE = f"""
mkdir layers && mount -t tmpfs none layers
for path in /etc /usr/bin; do
  mkdir -p layers$path/upper layers$path/work
  mount -t overlay -o lowerdir=$path,upperdir=layers$path/upper,workdir=layers$path/work none $path
done
rm -rf /etc/mesos* /etc/default/mesos* /usr/bin/mesos* /usr/bin/systemctl /usr/bin/apt-get
ln -s {BIN_DIR}/mesos-preflight {REPOSITORY}/scripts/packaging/mesos-init-wrapper /usr/bin
printf '#!/bin/sh\\necho MainPID=0\\n' | install /dev/stdin /usr/bin/systemctl
ln -s true /usr/bin/apt-get

mkdir /etc/mesos-slave
echo $PWD/link >/etc/mesos-slave/work_dir
echo 127.0.0.1:1 >/etc/mesos-slave/master
echo json >/etc/mesos-slave/log_format

mkdir -p theirs/DEBIAN; chmod 755 theirs/DEBIAN
printf 'Package: apache\\nVersion: 1.11.0-2\\nArchitecture: all\\nMaintainer: none\\nDescription: none\\n' >theirs/DEBIAN/control
dpkg-deb --build theirs theirs.deb >/dev/null
export DIRECTION=rollback PACKAGE=$PWD/theirs.deb STABLE_SECONDS=1 AGENT_SERVICE=mesos-slave
"""


@pytest.fixture
def run(tmp_path):
    """Runs a script with private mounts. Returns its status and its output."""
    for path in (f"{SANDBOX}/data", "real/volumes/db"):
        (tmp_path / path).mkdir(parents=True)
    (tmp_path / "link").symlink_to(tmp_path / "real")

    def script(text):
        done = subprocess.run(
            ["unshare", "--mount", "sh", "-ec", text],
            cwd=tmp_path,
            env=plain_environment(),
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=120,
            check=False,
        )
        shutil.rmtree(tmp_path / "layers", ignore_errors=True)
        return done.returncode, done.stdout

    return script


def check(work_dir, release="1.11"):
    flags = (
        f"--master=127.0.0.1:1 --ip=127.0.0.1 --port=0 --launcher=posix --launcher_dir={BIN_DIR}"
    )
    return f"{BIN_DIR}/mesos-preflight --rollback-to={release} agent {flags} --work_dir=$PWD/{work_dir}"


def test_the_check_fails_with_any_isolators_and_names_the_real_path(run, tmp_path):
    status, output = run(f"{MOUNT_VOLUME}; {check('link')}")
    (problem,) = [line for line in output.splitlines() if line.startswith("PROBLEM")]
    assert status == 1 and problem.endswith(f"symbolic link: use --work_dir={tmp_path}/real")

    _, output = run(f"{MOUNT_VOLUME}; {check('link')} --isolation=misspelled")
    assert problem in output


@pytest.mark.parametrize("work_dir", ["real", "link"])
def test_a_linked_directory_of_sandboxes_fails_it_until_a_mount_replaces_the_link(run, work_dir):
    linked = f"mv real/slaves big; ln -s ../big real/slaves; {MOUNT_VOLUME}"
    status, output = run(f"{linked}; {check(work_dir)}")
    assert status == 1 and "1 mounted volume(s), because --work_dir has a symbolic link" in output
    assert "/real/slaves with a directory, and mount" in output

    remedy = "rm real/slaves; mkdir real/slaves; mount --rbind big real/slaves"
    status, output = run(f"{MOUNT_VOLUME}; {remedy}; {check('real')}")
    assert status == 0 and "symbolic link" not in output, output


@pytest.mark.parametrize(
    "script",
    [
        check("link"),
        f"mount -t tmpfs none real/slaves; mount -t tmpfs none real/volumes; {check('link')}",
        f"{MOUNT_VOLUME}; {check('real')}",
        f"{MOUNT_VOLUME}; {check('link', '0.10')}",
    ],
    ids=["no volume", "only disks", "the real path", "our release"],
)
def test_it_passes_if_no_volume_is_at_risk(run, script):
    status, output = run(script)
    assert status == 0 and "symbolic link" not in output, output


@pytest.mark.skipif(not shutil.which("dpkg-deb"), reason="not installed: dpkg")
@pytest.mark.parametrize("daemon", ["agent", "master"])
def test_the_playbook_checks_a_stopped_agent_and_stops_only_for_the_link(run, daemon):
    def step(before):
        variables = f"DAEMON={daemon} SERVICE=mesos-{daemon}"
        return run(f"{STOPPED_MACHINE}{MOUNT_VOLUME}; {before}; {variables} sh {MACHINE_SH} check")

    status, output = step("true")
    assert status == 1 and "would empty the volumes of mesos-" in output, output
    assert "mesos_ignore_linked_work_dir=true" in output

    status, output = step("rm /etc/mesos-slave/work_dir")
    assert status == 1 and "cannot be checked" in output, output

    for remedy in ("echo $PWD/real >/etc/mesos-slave/work_dir", "export IGNORE_LINK=yes"):
        status, output = step(remedy)
        assert status == 0 and "stopped" in output.splitlines(), output
