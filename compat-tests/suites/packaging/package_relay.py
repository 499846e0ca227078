"""A rollback leaves `mesos-tls-relay`, which running executors of 0.6.0 start to reconnect."""

import pytest

from suites.packaging.support.package_managers import BUILD, REQUIREMENTS
from suites.packaging.support.package_managers import packages, run  # noqa: F401

pytestmark = [pytest.mark.ours_only("the package is ours"), *REQUIREMENTS]
#: `theirs` has no relay. `older` has one, and no script that keeps it.
OTHER_PACKAGES = BUILD + """
relay=/usr/libexec/mesos/mesos-tls-relay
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
