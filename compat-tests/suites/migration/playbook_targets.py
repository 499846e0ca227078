"""The playbook takes each rollback package for its release, and `mesos-preflight` accepts that."""

import re
import subprocess

import pytest

from harness import packages
from harness.cluster import REPOSITORY
from harness.ports import free_port
from harness.preflight import preflight
from suites.migration.support.switches import MACHINE_SH

pytestmark = [pytest.mark.ours_only("the playbook is ours"), pytest.mark.needs("mesos-preflight")]
#: `check VERSION` is the playbook's first step for a stopped agent and an empty package.
STOPPED_AGENT = f"""
cd $(mktemp -d)
rm -rf /etc/mesos* /etc/default/mesos*
printf '#!/bin/sh\\necho MainPID=0\\n' | install -D /dev/stdin bin/systemctl
for stub in bin/apt-get bin/hostname /usr/bin/mesos-preflight /usr/bin/mesos-init-wrapper; do
  install /bin/true $stub
done
check() {{
  printf '%s\\n' 'Package: mesos' "Version: 1:1.11.0+rustv$1+20270104" 'Architecture: all' \\
    'Maintainer: none' 'Description: none' | install -D -m 644 /dev/stdin tree/DEBIAN/control
  dpkg-deb -Znone --build tree earlier.deb
  PATH=$PWD/bin:$PATH DIRECTION=rollback DAEMON=agent SERVICE=mesos-slave STABLE_SECONDS=1 \\
    PACKAGE=$PWD/earlier.deb sh {MACHINE_SH} check
}}
"""


def release_of(version):
    function = re.search(r"(?ms)^release\(\) \{.*?^\}", MACHINE_SH.read_text())[0]
    script = f"version={version}\n{function}\nrelease"
    return subprocess.check_output(["sh", "-euc", script], text=True).strip()


@pytest.mark.parametrize(
    ("version", "release"),
    [
        ("1.7.3-2.0.1", "1.7"),
        ("1.11.0_0.9.0.el9-1", "1.11"),
        ("1.12.0-1", "1.11"),
        ("1:1.11.0+rustv0.10.0+20270104", "0.10"),
        ("1.11.0+rustv0.12.0+20280102-1", "0.12"),
    ],
)
def test_a_version_names_its_release(version, release):
    assert release_of(version) == release


@pytest.mark.parametrize(("release", "rules"), [("1.10", ["is_apache", "is_before_1_11"]), ("0.10", [])])
def test_release_0_10_does_not_get_the_rules_of_1_10(release, rules):
    script = f"release() {{ echo {release}; }}\n"
    for name in ("is_apache", "is_before_1_11"):
        function = re.search(rf"(?m)^{name}\(\).*", MACHINE_SH.read_text())[0]
        script += f"{function}\nif {name}; then echo {name}; fi\n"
    assert subprocess.check_output(["sh", "-euc", script], text=True).split() == rules


def test_every_release_from_0_10_to_this_one_is_a_target():
    current = int((REPOSITORY / "RELEASE").read_text().split(".")[1])
    flags = ["master", "--registry=in_memory", "--ip=127.0.0.1", f"--port={free_port()}"]

    for minor in range(10, current + 1):
        release = release_of(f"1:1.11.0+rustv0.{minor}.0+20270102")
        assert release == f"0.{minor}"
        preflight(f"--rollback-to={release}", *flags, status=0)
    preflight(f"--rollback-to=0.{current + 1}", *flags, status=2)


@pytest.mark.skipif(not packages.can_copy(), reason="needs root, overlayfs and dpkg")
def test_a_stopped_agent_is_not_rolled_back_into_the_settings_that_apaches_rpm_left(tmp_path):
    script = f"""set -x{STOPPED_AGENT}
echo /var/lib/mesos | install -D /dev/stdin /etc/mesos-slave/work_dir
check 0.10.0

touch /usr/share/mesos-replaced-apache-rpm
check 0.11.0
if check 0.10.0 2>said; then exit 1; fi
grep '^Release 0.10 would read /etc/mesos-slave/work_dir' said

rm /etc/mesos-slave/work_dir
check 0.10.0
"""
    process = packages.start(tmp_path, script)
    output = process.communicate(timeout=120)[0]
    assert process.returncode == 0, output
