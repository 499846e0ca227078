"""The practice cluster of the guide to patching machines, typed into one shell without root."""

import subprocess

import pytest

from harness import privileges
from harness.cluster import BIN_DIR, Cluster
from harness.long import long
from harness.shown_output import step
from suites.tools.support.patching import GUIDE

pytestmark = [
    long,
    privileges.needs(privileges.USERS, privileges.MOUNTS, privileges.NETWORKS),
    pytest.mark.needs("mesos", "mesos-master", "mesos-agent", *Cluster.HELPERS),
    pytest.mark.ours_only("the manual is ours"),
]
#: The guide's ports are free there, and its processes and files end with the shell.
OWN_MACHINE = ["unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
#: Other users may be unable to reach the build directory.
AS_NOBODY = """
ip link set lo up
mount --bind "$1" /mnt
mount -t tmpfs none /tmp
cd /tmp
PATH=/mnt:$PATH exec setpriv --reuid=65534 --regid=65534 --clear-groups bash -ec "$2"
"""
#: The reader waits for the schedulers' output instead.
UNTIL_HEALTHY = """
until test "$(mesos service list | grep -c 'healthy *3/3')" = 2; do sleep 1; done
"""


def blocks(*labels):
    return "".join(step(GUIDE, label).script for label in labels)


def test_an_agent_is_drained_and_undrained_and_the_practice_ends():
    script = (
        blocks("practice", "db-volumes", "db", "web")
        + UNTIL_HEALTHY
        + blocks("services", "plan", "drain", "undrain", "verify", "practice-end")
        + "wait\n"
    )
    done = subprocess.run(
        [*OWN_MACHINE, "sh", "-ec", AS_NOBODY, "sh", BIN_DIR.resolve(), script],
        env={"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "HOME": "/tmp"},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=600,
        check=False,
    )
    print(done.stdout)
    assert done.returncode == 0
    assert "Drained 1 agent; no other replacement is outstanding" in done.stdout
    assert "The canary finished on 1 agent" in done.stdout
    assert "Undrained 1 agent; no replica is outstanding" in done.stdout
