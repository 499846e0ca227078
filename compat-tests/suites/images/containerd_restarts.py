"""containerd, as a service of its own, is stopped under running Docker tasks. The Docker daemon still responds to pings."""

import os
import re

import pytest

from formats.machine import own_network
from harness import dockerd
from harness.containerd import Containerd
from harness.docker_tasks import REASON, container
from harness.linux_agent import linux_agent
from harness.long import long
from harness.waiting import eventually

pytestmark = [pytest.mark.skipif(bool(REASON), reason=str(REASON)), pytest.mark.ours_only("1.11.0 counts every failed `docker exec`")]
HAS_PIDFD_STATUS = [int(number) for number in re.findall(r"\d+", os.uname().release)[:2]] >= [6, 15]


@pytest.fixture(scope="module")
def containerd():
    with own_network():
        try:
            daemon = dockerd.Dockerd().start("--live-restore", separate_containerd=True)
        except dockerd.Unavailable as why:
            pytest.skip(str(why))
        yield daemon.containerd
        # Only a restart tells the daemon of the exits that it has missed.
        daemon.process.kill()
        daemon.process.wait()
        daemon.resume()
        daemon.stop()


@pytest.fixture
def site(containerd):
    with linux_agent(containerizers="docker", docker_socket=dockerd.SOCKET, executor_shutdown_grace_period="60secs") as made:
        yield made


def start(site, name, **more):
    """Returns the task's sandbox."""
    script = "cd $MESOS_SANDBOX; trap 'sleep 3; touch saved; exit' TERM; touch ready; until [ -e go ]; do sleep 0.2; done; exit 3"
    site.batch.start(name, script, container=container(), **more)
    sandbox = next(site.agent.work_dir.glob(f"slaves/*/frameworks/*/executors/{name}/runs/latest"))
    eventually((sandbox / "ready").exists, 60)
    return sandbox


@pytest.mark.parametrize("outage", [Containerd.stopped, pytest.param(Containerd.hung, marks=long)])
def test_an_outage_fails_no_check_and_shortens_no_grace_period(containerd, site, outage):
    check = {"type": "COMMAND", "command": {"value": "cd $MESOS_SANDBOX; touch checked; sleep 1; test ! -e sick"}, "consecutive_failures": 1}
    check |= {"delay_seconds": 0, "interval_seconds": 0.2, "timeout_seconds": 15, "grace_period_seconds": 0}
    killed = start(site, "killed")
    checked = start(site, "checked", health_check=check)
    eventually((checked / "checked").exists, 60, "the check runs")
    with outage(containerd):
        site.batch.scheduler.kill("killed")
        eventually(lambda: (checked / "stderr").read_text().count("the Docker daemon") >= 2, 60, "two checks are excused")
        eventually((killed / "saved").exists, 60, "the killed task has shut down")
        site.reaches("killed", "TASK_KILLED")
        (checked / "checked").unlink()
    eventually((checked / "checked").exists, 60, "the check runs again")
    site.batch.pump()
    assert all(status.get("healthy", True) for status in site.batch.statuses["checked"])
    (checked / "sick").touch()
    assert site.reaches("checked", "TASK_KILLED")["healthy"] is False


@long
def test_a_task_that_exits_during_an_outage_is_reported(containerd, site):
    sandbox = start(site, "job")
    with containerd.stopped():
        (sandbox / "go").touch()
        eventually(lambda: site.batch.pump() or "TASK_FAILED" in site.batch.states("job"), 120, "the task has ended")
    expected = "Container exited with status 3" if HAS_PIDFD_STATUS else "Failed to get exit status of container"
    assert site.batch.statuses["job"][-1]["message"] == expected
