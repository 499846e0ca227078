"""What the Debian package and the RPM give to frameworks on a new machine, and what they keep of Apache's on an upgraded one."""

import os
import subprocess

import pytest

from harness.cluster import REPOSITORY
from harness.long import long
from suites.packaging.support.package_managers import REQUIREMENTS, TOOLS, packages, run  # noqa: F401

pytestmark = [pytest.mark.ours_only("the package is ours"), *REQUIREMENTS]
SITE = "/usr/lib/python2.7/site-packages"
#: Builds apache.deb and apache.rpm with the layout of Mesosphere's packages.
APACHE = f"""
for file in /usr/lib/libmesos-1.11.0.so {SITE}/mesos/__init__.py {SITE}/google/protobuf/__init__.py /usr/include/mesos/scheduler.hpp; do
  echo '# apache' | install -D -m 644 /dev/stdin tree$file
done
mkdir -p tree/usr/local/lib tree/DEBIAN
install -D /dev/null tree/usr/include/mesos/agent/agent.proto
ln -s agent tree/usr/include/mesos/slave
ln -s libmesos-1.11.0.so tree/usr/lib/libmesos.so
ln -s ../../lib/libmesos.so ../../lib/libmesos-1.11.0.so tree/usr/local/lib
control() {{ printf '%s\\n' 'Version: 1.11.0-2' 'Architecture: all' 'Maintainer: none <none@localhost>' 'Description: none' "$@"; }}
control 'Package: mesos' >tree/DEBIAN/control
dpkg-deb -Znone --build tree apache.deb
printf '%s\\n' 'Name: mesos' 'Version: 1.11.0' 'Release: 2' 'Summary: none' 'License: none' %description %install \\
  "cp -a $PWD/tree/usr %{{buildroot}}" %files $(cd tree; find usr ! -type d -printf '/%p ') >apache.spec
rpmbuild --quiet -bb -D "_rpmdir $PWD" -D '_rpmfilename apache.rpm' -D '__os_install_post %{{nil}}' apache.spec
"""
both_formats = pytest.mark.parametrize("kind", TOOLS)


@both_formats
def test_a_new_machine_gets_modules_headers_and_the_schema(run, kind):  # noqa: F811
    sites = [SITE, "/usr/lib/python3.9/site-packages"] if kind == "rpm" else [f"/usr/lib/python{version}/dist-packages" for version in ("2.7", "3")]
    run(kind, f"""
mkdir -p /usr/lib/python3.9/site-packages
add ours
for site in {" ".join(sites)}; do /usr/bin/python3 -ESc "import site; site.addsitedir('$site'); import mesos.interface"; done
export PKG_CONFIG_PATH=/usr/lib64/pkgconfig
test -f $(pkg-config --variable=libdir mesos)/libmesos.so
test -f $(pkg-config --variable=includedir mesos)/mesos/executor.hpp
test ! -e $(pkg-config --variable=includedir mesos)/mesos/resources.hpp
protoc -I/usr/include -o /dev/null mesos/scheduler/scheduler.proto mesos/v1/master/master.proto mesos/slave/containerizer.proto
protoc -I/usr/include -o /dev/null /usr/include/mesos/plugin/v1/*.proto
cmp /usr/lib/libmesos-1.11.0.so /usr/local/lib/libmesos.so
remove
test -z "$(find /usr/lib /usr/lib64 /usr/local/lib /usr/share /usr/include -maxdepth 3 -name mesos -o -name '*mesos.p*' -o -name 'libmesos*')"
""")


@both_formats
def test_an_upgrade_and_a_rollback_keep_apaches_files_and_library_paths(run, kind):  # noqa: F811
    run(kind, f"""{APACHE}
for package in apache ours ours apache; do
  add $package
  for file in /usr/lib*/libmesos-1.11.0.so /usr/local/lib/libmesos-1.11.0.so {SITE}/google/protobuf/__init__.py; do grep -qx '# apache' $file; done
  cmp /usr/lib/libmesos.so /usr/local/lib/libmesos.so
  grep -qx '# apache' $(/usr/bin/python3 -BSc "import site; site.addsitedir('{SITE}'); import mesos; print(mesos.__file__)")
done
grep -qx '# apache' /usr/include/mesos/scheduler.hpp
""")


@long
def test_autoremove_leaves_the_java_runtime_that_apaches_package_brought(run):  # noqa: F811
    run("deb", f"""{APACHE}
mkdir -p java/DEBIAN
control 'Package: some-jre' 'Provides: java-runtime-headless' >java/DEBIAN/control
dpkg-deb --build java java.deb
add java
apt-mark auto some-jre
apt-get --simulate autoremove | grep 'Remv some-jre'
add ours
apt-get --simulate autoremove >plan
test -z "$(grep some-jre plan)"
""")


@pytest.fixture(scope="module")
def packages_of_0_2(packages, tmp_path_factory):  # noqa: F811
    """Made by that release's own scripts. Its version is 1.11.0+rustYYYYMMDD, with today's date."""
    directory = tmp_path_factory.mktemp("released")
    files = ["scripts", "docs", "include", "src/libmesos", "README.md", "CHANGELOG.md", "LICENSE"]
    archive = subprocess.run(["git", "archive", "e1290c6", *files], cwd=REPOSITORY, capture_output=True, check=True).stdout
    subprocess.run(["tar", "-x"], input=archive, cwd=directory, check=True)
    subprocess.run([directory / "scripts/package", directory], check=True, capture_output=True,
                   env=dict(os.environ, MESOS_BIN_DIR=str(packages), PACKAGE_COMPRESSION="none", PACKAGE_FORMATS="deb,rpm"))
    return directory


@both_formats
def test_the_package_is_an_upgrade_of_the_previous_release_and_keeps_apaches_library(run, packages_of_0_2, kind):  # noqa: F811
    upgrade = {"deb": "dpkg --refuse-downgrade --force-depends --force-confold --force-unsafe-io --no-triggers -i", "rpm": "rpm -U --nodeps"}
    version = {"deb": "dpkg-query --show --showformat='${Version}' mesos", "rpm": "rpm -q --queryformat='%{VERSION}' mesos"}
    run(kind, f"""{APACHE}
add apache
{upgrade[kind]} {packages_of_0_2}/*.{kind}
{version[kind]} | grep -Ex '1.11.0[+]rust[0-9]{{8}}'
echo 3 >/etc/mesos-master/quorum
{upgrade[kind]} ours.{kind}
{version[kind]} | grep -Ex '(1:)?1.11.0[+]rustv{(REPOSITORY / "RELEASE").read_text().strip()}[+][0-9]{{8}}'
grep -qx 3 /etc/mesos-master/quorum
grep -qx '# apache' /usr/lib/libmesos-1.11.0.so
test -x /usr/sbin/mesos-agent -a -e /usr/lib/libmesos.so -a -e /usr/local/lib/libmesos.so
""")
