"""Fixtures for scripts that add and remove our packages with dpkg or rpm."""

import os
import pathlib
import shutil
from collections.abc import Callable

import pytest

from harness.cluster import BIN_DIR
from harness.packages import PROGRAMS, can_copy, make, start

REQUIREMENTS = [pytest.mark.needs(*PROGRAMS),
                pytest.mark.skipif(not can_copy(), reason="needs root, overlayfs and dpkg"),
                pytest.mark.skipif(not shutil.which("rpmbuild"), reason="not installed: rpm")]
TOOLS = {
    "deb": "add() { dpkg --force-depends --force-confold --force-unsafe-io --no-triggers -i $1.deb; }; remove() { dpkg --no-triggers -r mesos; }",
    "rpm": "add() { rpm -U --nodeps --oldpackage --replacepkgs $1.rpm; }; remove() { rpm -e mesos; }",
}
ONLY_UPGRADE = {
    "deb": "dpkg --refuse-downgrade --force-depends --force-confold --force-unsafe-io --no-triggers -i ours.deb",
    "rpm": "rpm -U --nodeps ours.rpm",
}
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
#: A shell function that makes another package named mesos, with one file.
BUILD = r"""
build() { # name, version, file
  install -D /bin/true $1/$3
  if [ -e ours.deb ]; then
    printf '%s\n' 'Package: mesos' "Version: $2" 'Architecture: all' 'Maintainer: none' \
      'Description: none' | install -D -m 644 /dev/stdin $1/DEBIAN/control
    dpkg-deb -Znone --build $1 $1.deb
  else
    printf '%s\n' 'Name: mesos' "Version: $2" 'Release: 1' 'Summary: none' 'License: none' \
      %description %install "cp -a $PWD/$1/usr %{buildroot}" %files /usr/libexec/mesos >spec
    rpmbuild --quiet -bb -D "_rpmdir $PWD" -D "_rpmfilename $1.rpm" -D '_build_id_links none' \
      -D '__os_install_post %{nil}' spec
  fi
}
"""


@pytest.fixture(scope="module")
def packages(tmp_path_factory: pytest.TempPathFactory) -> pathlib.Path:
    """Only paths matter here, so a small program replaces all but those that write the man pages and bring the OpenSSL dependency."""
    directory = tmp_path_factory.mktemp("packages")
    for name in PROGRAMS:
        os.symlink(BIN_DIR / (name if name in ("mesos", "mesos-tls-relay") else "mesos-tcp-connect"), directory / name)
    make(directory, directory, "deb,rpm")
    return directory


@pytest.fixture
def run(packages: pathlib.Path, tmp_path: pathlib.Path) -> Callable[[str, str], None]:
    def on_a_copy_of_this_machine(kind: str, script: str) -> None:
        process = start(tmp_path, f"set -x; cd $(mktemp -d); ln -s {packages}/*.{kind} ours.{kind}\n{TOOLS[kind]}\n{script}")
        output = process.communicate(timeout=300)[0]
        assert process.returncode == 0, output[-3000:]

    return on_a_copy_of_this_machine
