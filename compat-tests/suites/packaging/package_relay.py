"""A rollback leaves `mesos-tls-relay`, which running executors of 0.6.0 start to reconnect."""

import pytest

from suites.packaging.support.package_managers import REQUIREMENTS, packages, run  # noqa: F401

pytestmark = [pytest.mark.ours_only("the package is ours"), *REQUIREMENTS]
#: `theirs` has no relay. `older` has one, and no script that keeps it.
OTHER_PACKAGES = r"""
relay=/usr/libexec/mesos/mesos-tls-relay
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
build theirs 1.11.0 /usr/libexec/mesos/mesos-executor
build older 1.11.0+rustv0.6.0 $relay
has_our_relay() {
  test "$(echo $relay*)" = $relay
  LIBPROCESS_SSL_ENABLED=1 $relay accept 2>&1 | grep 'SSL requires key'
}
"""


@pytest.mark.parametrize("kind", ["deb", "rpm"])
def test_the_relay_stays_after_a_rollback_or_a_removal(run, kind):  # noqa: F811
    run(kind, OTHER_PACKAGES + """
add older
add ours
add theirs
has_our_relay

# A second migration replaces it, and so does a rollback to an older release.
echo stale >$relay
add ours
has_our_relay
add older
cmp $relay /bin/true

add ours
remove
has_our_relay
if [ -e ours.deb ]; then
  dpkg --no-triggers --purge mesos
  test ! -e /usr/libexec/mesos -a -z "$(dpkg-divert --list '*mesos*')"
fi
""")
