"""A rollback to Apache Mesos leaves `mesos-tls-relay`, which old executors start to reconnect."""

import pytest

from suites.packaging.support.package_managers import BUILD, REQUIREMENTS
from suites.packaging.support.package_managers import packages, run  # noqa: F401

pytestmark = [pytest.mark.ours_only("the package is ours"), *REQUIREMENTS]
#: `theirs` has no relay.
OTHER_PACKAGES = BUILD + """
relay=/usr/libexec/mesos/mesos-tls-relay
build theirs 1.11.0 /usr/libexec/mesos/mesos-executor
has_our_relay() {
  test "$(echo $relay*)" = $relay
  LIBPROCESS_SSL_ENABLED=1 $relay accept 2>&1 | grep 'SSL requires key'
}
"""


@pytest.mark.parametrize("kind", ["deb", "rpm"])
def test_the_relay_stays_after_a_rollback_or_a_removal(run, kind):  # noqa: F811
    run(kind, OTHER_PACKAGES + """
add ours
add theirs
has_our_relay

# A second migration replaces it.
echo stale >$relay
add ours
has_our_relay

remove
has_our_relay
if [ -e ours.deb ]; then
  dpkg --no-triggers --purge mesos
  test ! -e /usr/libexec/mesos -a -z "$(dpkg-divert --list '*mesos*')"
fi
""")
