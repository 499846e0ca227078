"""A Docker executor that cannot run a check pauses it, and says so in a status."""

import os
import socket

import pytest

from formats.machine import own_network
from harness import dockerd, messages
from harness.docker_tasks import REASON, container
from harness.linux_agent import linux_agent
from harness.long import long
from harness.waiting import eventually

pytestmark = [
    pytest.mark.skipif(bool(REASON), reason=str(REASON)),
    pytest.mark.ours_only("1.11.0 counts a check that cannot run as a failure"),
]
FLAGS = {"containerizers": "docker", "docker_socket": dockerd.SOCKET, "launcher": "posix"}
FLAGS |= {"isolation": "posix/cpu", "resources": "cpus:4;mem:1024;ports:[8080-8080]"}
#: How an agent's container can keep its executors out of the tasks' networks, and the remedy.
LACKS = {
    "--pid=host": ["unshare", "--pid", "--fork", "--kill-child", "--mount-proc"],
    "--cap-add=SYS_ADMIN": ["setpriv", "--bounding-set=-sys_admin"],
}
STRICT = {"delay_seconds": 0, "interval_seconds": 0.2, "consecutive_failures": 1}
SERVER = "mkdir /www; touch /www/index.html; httpd -f -p 8080 -h /www"


@pytest.fixture(scope="module", autouse=True)
def daemon():
    with own_network():
        try:
            started = dockerd.Dockerd().start("--live-restore")
        except dockerd.Unavailable as why:
            pytest.skip(str(why))
        yield started
        started.stop()


def await_status(site, task, is_wanted):
    def last():
        site.batch.pump()
        statuses = site.batch.statuses[task]
        return statuses and is_wanted(statuses[-1]) and statuses[-1]

    return eventually(last, 90, "the status arrives")


def says(text):
    return lambda status: text in status.get("message", "")


def is_healthy(status):
    return status.get("healthy")


def sandbox(site, task):
    return next(site.agent.work_dir.glob(f"slaves/*/frameworks/*/executors/{task}/runs/latest"))


def test_an_outage_of_docker_keeps_the_last_health_and_adds_no_failure(daemon):
    check = STRICT | {"type": "COMMAND", "command": {"value": "test ! -e $MESOS_SANDBOX/sick"}}
    with linux_agent(**FLAGS) as site:
        well = site.launch("sleep 1000", container(), check=check)
        sick = site.launch("sleep 1000", container(), check=check | {"consecutive_failures": 9999})
        for task in well, sick:
            await_status(site, task, is_healthy)
        (sandbox(site, sick) / "sick").touch()
        await_status(site, sick, lambda status: status["healthy"] is False)

        daemon.suspend()
        try:
            paused = await_status(site, well, says("command checks are paused"))
            assert (paused["state"], paused["healthy"]) == ("TASK_RUNNING", True)
            log = sandbox(site, sick) / "stderr"
            eventually(lambda: "command checks are paused" in log.read_text(), 60, "it pauses")
        finally:
            daemon.resume()
        assert await_status(site, well, says("checks run again"))["healthy"] is True

        # Marathon would count a further `healthy=false` as a failure.
        site.kill(sick)
        assert not any(map(says("checks"), site.batch.statuses[sick]))

        (sandbox(site, well) / "sick").touch()
        assert site.reaches(well, "TASK_KILLED")["healthy"] is False


@pytest.mark.parametrize("option", LACKS)
def test_only_a_task_on_the_hosts_network_is_checked_there(option):
    check = STRICT | {"type": "TCP", "tcp": {"port": 8081}, "grace_period_seconds": 0}
    with (
        linux_agent(prefix=LACKS[option], **FLAGS) as site,
        socket.create_server(("127.0.0.1", 8081), backlog=4096) as other,
    ):
        bridged = site.launch("sleep 1000", container(network="BRIDGE"), check=check)
        assert option in await_status(site, bridged, says("TCP checks are paused"))["message"]

        on_host = site.launch("sleep 1000", container(network="HOST"), check=check)
        await_status(site, on_host, is_healthy)
        other.close()
        assert site.reaches(on_host, "TASK_KILLED")["healthy"] is False

        # The other program has neither vouched for it nor got it killed.
        assert site.batch.states(bridged)[-1] == "TASK_RUNNING"
        site.kill(bridged)
        assert not any("healthy" in status for status in site.batch.statuses[bridged])


@long
def test_an_http_check_still_reaches_a_port_that_docker_publishes():
    check = STRICT | {"type": "HTTP", "http": {"port": 8080}, "grace_period_seconds": 600}
    info = container(network="BRIDGE", port_mappings=[{"host_port": 8080, "container_port": 8080}])
    port = messages.resources(0.1, 32, ports=((8080, 8080),), role="dev")[-1]
    with linux_agent(prefix=LACKS["--pid=host"], **FLAGS) as site:
        task = site.launch(SERVER, info, resources=(port,), check=check)
        assert "message" not in await_status(site, task, is_healthy)
        site.kill(task)


@pytest.mark.parametrize("option", LACKS)
def test_a_tcp_check_of_a_published_port_asks_the_task_and_not_dockers_proxy(option):
    check = STRICT | {"type": "TCP", "tcp": {"port": 8080}, "grace_period_seconds": 600}
    info = container(network="BRIDGE", port_mappings=[{"host_port": 8080, "container_port": 80}])
    port = messages.resources(0.1, 32, ports=((8080, 8080),), role="dev")[-1]
    server = "httpd -f -p 80 & until test -e $MESOS_SANDBOX/sick; do sleep 0.1; done; kill $!"
    with linux_agent(prefix=LACKS[option], **FLAGS) as site:
        task = site.launch(f"{server}; sleep 1000", info, resources=(port,), check=check)
        assert "message" not in await_status(site, task, is_healthy)

        (sandbox(site, task) / "sick").touch()
        assert site.reaches(task, "TASK_KILLED")["healthy"] is False


def test_with_a_daemon_of_another_user_a_tcp_check_asks_dockers_proxy_with_a_warning():
    check = STRICT | {"type": "TCP", "tcp": {"port": 8080}, "grace_period_seconds": 600}
    info = container(network="BRIDGE", port_mappings=[{"host_port": 8080, "container_port": 8080}])
    port = messages.resources(0.1, 32, ports=((8080, 8080),), role="dev")[-1]

    os.chown(dockerd.SOCKET, 1000, -1)
    try:
        with linux_agent(prefix=LACKS["--pid=host"], **FLAGS) as site:
            task = site.launch(SERVER, info, resources=(port,), check=check)
            assert "can pass while" in await_status(site, task, is_healthy)["message"]
            site.kill(task)
    finally:
        os.chown(dockerd.SOCKET, 0, -1)
