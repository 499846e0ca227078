"""What a switch, an upgrade and a rollback keep of a machine's settings, with dpkg and rpm."""

import os
import subprocess

import pytest

from harness import apache_packages
from harness.apache_packages import PACKAGINGS
from harness.cluster import REPOSITORY
from suites.packaging.support.package_managers import APACHE, ONLY_UPGRADE, REQUIREMENTS
from suites.packaging.support.package_managers import packages, run  # noqa: F401

pytestmark = [pytest.mark.ours_only("the package is ours"), *REQUIREMENTS]
both_formats = pytest.mark.parametrize("kind", ["deb", "rpm"])

#: Release 0.10.0, the last whose packages have a quorum.
RELEASED = "a51d559f"
PRELUDE = """
rm -rf /etc/mesos* /etc/default/mesos* /var/lib/mesos
# Mesosphere's packages would enable their units.
ln -sf /bin/true /usr/local/sbin/systemctl
quorum=/etc/mesos-master/quorum
# Apache's wrapper would pass a renamed or a new file to the master as a flag.
quorum_is() { test "$(grep -s '' $quorum* || true)" = "$1"; }
# What our wrapper gives to an agent.
agent_has() { bash WRAPPER agent --print >printed; grep -zFx "$1" printed; }
""".replace("WRAPPER", str(REPOSITORY / "scripts/packaging/mesos-init-wrapper"))


def build_released(directory, programs):
    source = directory / "source"
    subprocess.run(["git", "clone", "-qsn", REPOSITORY, source], check=True)
    subprocess.run(["git", "-C", source, "checkout", "-q", RELEASED], check=True)
    # Until today's release has its number, only the date tells the two apart.
    version = "#!/bin/sh\necho 1.11.0+rustv0.10.0+20260101\n"
    (source / "scripts/packaging/version").write_text(version)

    settings = {
        "MESOS_BIN_DIR": str(programs),
        "PACKAGE_COMPRESSION": "none",
        "PACKAGE_FORMATS": "deb,rpm",
    }
    subprocess.run([source / "scripts/package", source], env=os.environ | settings, check=True)
    for kind in ("deb", "rpm"):
        next(source.glob(f"mesos*.{kind}")).rename(directory / f"released.{kind}")


@pytest.fixture(scope="module")
def others(packages, tmp_path_factory):  # noqa: F811
    """The packages of release 0.10.0, and those of Apache Mesos by the names of `PACKAGINGS`."""
    directory = tmp_path_factory.mktemp("others")
    build_released(directory, packages)

    for name, packaging in PACKAGINGS.items():
        files = {"usr/sbin/mesos-master": "", "usr/libexec/mesos/mesos-executor": ""}
        apache_packages.write_files(directory / name, files)
        package = directory / f"{name}.{packaging.suffix}"
        apache_packages.build(packaging, directory / name, "", package)
    return directory


@pytest.fixture
def on_machine(run, others):  # noqa: F811
    return lambda kind, script: run(kind, f"ln -s {others}/*.{kind} .\n{PRELUDE}{script}")


@pytest.mark.parametrize("edit, value", [(":", "1"), ("echo 2 >$quorum", "2"), ("rm $quorum", "")])
@pytest.mark.parametrize(
    "kind, other",
    [("deb", "debian"), ("rpm", "apache-rpm"), ("deb", "released"), ("rpm", "released")],
)
def test_the_quorum_stays_as_it_is_through_upgrades_and_rollbacks(
    on_machine, kind, other, edit, value
):
    script = f"""
add {other}
{edit}
for package in ours ours {other} ours; do add $package; quorum_is '{value}'; done
"""
    on_machine(kind, script)


@pytest.mark.parametrize("kind, other", [("deb", "ubuntu"), ("rpm", "centos")])
def test_a_new_machine_has_no_quorum_until_its_operator_sets_one(on_machine, kind, other):
    script = f"""
# The stand-in for mesos-preflight refuses the option, which must not fail the installation.
add ours >said 2>&1
grep fstab said
quorum_is ''
add released
quorum_is ''

add ours
echo 3 >$quorum
for package in ours released ours {other} ours; do add $package; quorum_is 3; done
remove
quorum_is 3
add ours
quorum_is 3
"""
    on_machine(kind, script)


@both_formats
def test_an_upgrade_from_the_previous_release_keeps_apaches_library(on_machine, kind):
    script = f"""{APACHE}
add apache
add released
{ONLY_UPGRADE[kind]}
grep -qx '# apache' /usr/lib/libmesos-1.11.0.so
test -x /usr/sbin/mesos-agent -a -e /usr/lib/libmesos.so -a -e /usr/local/lib/libmesos.so
"""
    on_machine(kind, script)


@pytest.mark.parametrize("kind, other", [("deb", "debian"), ("rpm", "centos")])
def test_we_take_back_the_relay_that_a_release_has_left_and_leave_none(on_machine, kind, other):
    script = f"""
relay=/usr/libexec/mesos/mesos-tls-relay
has_no_diversion() {{ test -z "$(dpkg-divert --list '*mesos-tls-relay*')"; }}
owns_relay() {{
  test "$(echo $relay*)" = $relay
  has_no_diversion
  $relay 2>&1 | grep usage:
}}
for package in released ours released; do add $package; owns_relay; done
add {other}
test -x $relay
echo stale >$relay
add ours
owns_relay

add {other}
test ! -e $relay
has_no_diversion
"""
    on_machine(kind, script)


def test_a_switch_from_apaches_rpm_keeps_the_settings_that_its_agent_had(on_machine):
    script = """
has_its_settings() {
  agent_has 'variable MESOS_WORK_DIR=/srv/mesos'
  test -z "$(grep -zE '^(argument --(work_dir|master)=|refusal )' printed)"
}
add apache-rpm
printf '%s\\n' MESOS_WORK_DIR=/srv/mesos MESOS_MASTER=master1:5050 >/etc/default/mesos-agent
install -D /dev/null /srv/mesos/meta/boot_id
# As mesos-preflight does, before the switch.
has_its_settings
for round in switch upgrade; do add ours; has_its_settings; done

add apache-rpm
test ! -e /usr/share/mesos-replaced-apache-rpm
"""
    on_machine("rpm", script)


@pytest.mark.parametrize("other", ["centos", "released"])
def test_after_another_rpm_a_stale_variable_stays_without_effect(on_machine, other):
    script = f"""
add {other}
echo MESOS_WORK_DIR=/srv/stale >>/etc/default/mesos-slave
agent_has 'argument --work_dir=/var/lib/mesos'
# Release 0.10.0 does not remove this file when another package replaces it.
[ {other} = released ] || touch /usr/share/mesos-replaced-apache-rpm
add ours
agent_has 'argument --work_dir=/var/lib/mesos'
"""
    on_machine("rpm", script)


@pytest.mark.parametrize("kind, other", [("deb", "ubuntu"), ("rpm", "centos")])
def test_the_proxy_that_the_previous_release_closed_is_closed_after_a_rollback(
    on_machine, kind, other
):
    script = f"""
for package in {other} released ours released; do add $package; done
mesos-init-wrapper master --print >printed
grep -zx 'variable MESOS_AGENT_PROXY=false' printed
"""
    on_machine(kind, script)


@both_formats
@pytest.mark.parametrize("before", [":", "groupadd mesos-services; groupadd mesos-proxy"])
def test_the_account_of_the_services_is_created_with_or_without_its_group(on_machine, kind, before):
    script = f"""
sed -i -e /^mesos-services:/d -e /^mesos-proxy:/d /etc/passwd /etc/shadow /etc/group /etc/gshadow
{before}
add ours
test "$(id -gn mesos-services)" = mesos-services
test "$(id -gn mesos-proxy)" = mesos-proxy
"""
    on_machine(kind, script)
