"""A switch from Apache's package closes the master's proxy, and nothing else does."""

import pytest

from suites.packaging.support.package_managers import AGENT_PROXY, BUILD, REQUIREMENTS
from suites.packaging.support.package_managers import packages, run  # noqa: F401

pytestmark = [pytest.mark.ours_only("the package is ours"), *REQUIREMENTS]
PRELUDE = BUILD + AGENT_PROXY + """
rm -rf /etc/mesos* /etc/default/mesos* /var/lib/mesos
build theirs 1.11.0 /usr/libexec/mesos/mesos-executor
proxy_is() { value=$(agent_proxy); test "${value:-default}" = $1; }
"""


@pytest.mark.parametrize("kind", ["deb", "rpm"])
def test_only_a_switch_closes_the_proxy_and_upgrades_keep_each_value(run, kind):  # noqa: F811
    run(kind, PRELUDE + """
# The stand-in for mesos-preflight refuses the option, which must not fail the installation.
add ours >said 2>&1
grep fstab said
proxy_is default
add ours
proxy_is default

add theirs
for round in switch upgrade; do add ours; proxy_is false; done

echo MESOS_AGENT_PROXY=true >>/etc/default/mesos-master
add ours
proxy_is true

if [ -e ours.deb ]; then dpkg --no-triggers --purge mesos; else remove; fi
test ! -e /usr/share/mesos-closed-agent-proxy
""")


def test_a_removed_package_counts_by_the_version_that_left_its_settings(run):  # noqa: F811
    run("deb", PRELUDE + """
add ours
remove
add ours
proxy_is default

add theirs
remove
for round in switch reinstallation; do add ours; proxy_is false; remove; done
""")
