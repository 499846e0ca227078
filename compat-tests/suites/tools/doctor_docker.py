"""Doctor reports a Docker daemon that stays down under running tasks, whose checks then pause."""

import contextlib
import signal

import pytest

from formats.machine import own_network
from harness import dockerd
from harness.docker_tasks import REASON, container
from harness.long import long
from harness.waiting import never, takes
from suites.tools.support.faulty_agent import FaultyAgent

pytestmark = [
    long,
    pytest.mark.skipif(bool(REASON), reason=str(REASON)),
    pytest.mark.ours_only("Apache Mesos has no doctor"),
]
CHECK = {"type": "COMMAND", "command": {"value": "true"}, "delay_seconds": 0, "interval_seconds": 2}


@pytest.fixture(scope="module")
def docker():
    with own_network():
        try:
            started = dockerd.Dockerd().start("--live-restore", separate_containerd=True)
        except dockerd.Unavailable as why:
            pytest.skip(str(why))
        yield started
        started.stop()


@contextlib.contextmanager
def stopped(docker):
    docker.suspend()
    try:
        yield
    finally:
        docker.resume()


@contextlib.contextmanager
def hung(docker):
    docker.process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        docker.process.send_signal(signal.SIGCONT)


def without_containerd(docker):
    return docker.containerd.stopped()


@pytest.mark.parametrize(
    ("outage", "causes"),
    [
        (stopped, ["cannot connect to"]),
        (hung, ["does not respond"]),
        (without_containerd, ["cannot reach containerd", "does not respond"]),
    ],
)
def test_an_outage_is_reported_after_a_minute_and_ends_no_task(docker, daemons, outage, causes):
    flags = {"containerizers": "docker,mesos", "docker_socket": dockerd.SOCKET}
    site, idle = FaultyAgent(daemons, **flags), FaultyAgent(daemons, **flags)
    site.batch.start("checked", "exec sleep 900", container=container(), health_check=CHECK)
    site.batch.start("unchecked", "exec sleep 900", container=container())
    idle.batch.start("plain", "exec sleep 900")

    with outage(docker):
        with takes(at_least=60):
            evidence = site.wait_finding("docker_down", 150)
        assert any(cause in evidence for cause in causes)
        assert "with 2 tasks" in evidence
        assert evidence.endswith("health checks are paused for checked")
        assert [finding for finding, _ in site.durations()] == ["docker_down"]
        never(idle.durations, 12, "a finding without Docker tasks", interval=1)

    site.wait_cleared("docker_down")
    for name in "checked", "unchecked":
        assert site.batch.statuses[name][-1]["state"] == "TASK_RUNNING"
        site.batch.scheduler.kill(name)
    site.batch.wait(["checked", "unchecked"])
