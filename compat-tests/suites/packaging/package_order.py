"""Package managers rank our package above every one of Apache Mesos, and our releases by number."""

import itertools
import subprocess

import pytest

from harness.cluster import REPOSITORY
from suites.packaging.support.package_managers import BUILD, ONLY_UPGRADE, REQUIREMENTS
from suites.packaging.support.package_managers import packages, run  # noqa: F401

pytestmark = [pytest.mark.ours_only("the package is ours"), *REQUIREMENTS]
MACHINE_SH = REPOSITORY / "scripts/packaging/ansible/roles/mesos_switch/files/machine.sh"


@pytest.mark.parametrize("kind", ["deb", "rpm"])
def test_it_upgrades_a_build_of_apaches_main_branch_and_rolls_back(run, kind):  # noqa: F811
    run(kind, f"""{BUILD}
build theirs 1.12.0 /usr/libexec/mesos/mesos-executor
add theirs
{ONLY_UPGRADE[kind]}
test -x /usr/bin/mesos-preflight

add theirs
test ! -e /usr/bin/mesos-preflight
cmp /usr/libexec/mesos/mesos-executor /bin/true
""")


@pytest.mark.parametrize("kind", ["deb", "rpm"])
def test_the_playbook_refuses_only_our_packages_before_0_10(run, kind):  # noqa: F811
    run(kind, f"""{BUILD}
is_refused() {{
  rm -rf other other.{kind}
  build other $1 /usr/libexec/mesos/mesos-executor
  # No step is named, so nothing but the package is examined.
  DAEMON=agent PACKAGE=$PWD/other.{kind} sh {MACHINE_SH} none 2>said && return 1
  grep 'is older than 0.10.0' said || exit 1
}}
for version in 1.11.0+rust20261201 1.11.0+rustv0.5.0+20270101 1.11.0+rustv0.9.1+20280101; do
  is_refused $version
done
for version in 1.11.0 1.11.0_0.9.0.el9 1.11.0+rustv0.10.0+20270104; do
  [ {kind} = rpm ] || version=$(echo $version | tr _ -)
  if is_refused $version; then exit 1; fi
done
""")


def test_file_names_have_no_epoch(packages):  # noqa: F811
    assert len(list(packages.glob("mesos[-_]1.11.0+rustv*"))) == 2


def test_release_0_10_is_newer_than_0_9_whatever_the_dates():
    ascending = [
        "1:1.11.0+rustv0.9.0+20270103",
        "1:1.11.0+rustv0.9.1+20280101",
        "1:1.11.0+rustv0.10.0+20270104",
        "1:1.11.0+rustv0.10.0+20270105",
        "1:1.11.0+rustv0.10.1+20270104",
    ]
    for older, newer in itertools.pairwise(ascending):
        subprocess.run(["dpkg", "--compare-versions", older, "lt", newer], check=True)
        comparison = f"%{{lua:print(rpm.vercmp('{older}-1', '{newer}-1'))}}"
        assert subprocess.check_output(["rpm", "--eval", comparison], text=True) == "-1\n"
