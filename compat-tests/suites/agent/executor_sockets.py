"""Executors that reach their agent through a socket in the file system, not through the network."""
import pathlib
import socket

import pytest

from harness import cluster as clusters
from harness import messages
from harness.tasks import command_task
from harness.v1_scheduler import V1Scheduler
from harness.v1_tasks import MULTI

pytestmark = [
    pytest.mark.basic,
    pytest.mark.needs("mesos-executor", "mesos-default-executor", "mesos-containerizer"),
]
pytestmark += [] if clusters.HAS_THEIR_DAEMONS else [
    pytest.mark.ours_only("an in-process agent of the oracle has no such socket: COMPAT_UPSTREAM_PREFIX")]


@pytest.fixture
def local(target, daemons):
    """(scheduler, agent) whose executors speak through the socket."""
    kind = clusters.agent_of(target)
    master = daemons((clusters.InstalledMaster if target == "upstream" else clusters.OurMaster)(dict(registry="in_memory"))).start()
    agent = daemons(kind(master.address, flags=dict(http_executor_domain_sockets="true", http_command_executor="true")))
    # Apache Mesos does not make it in time.
    (agent.directory / "run").mkdir()
    agent.start()
    scheduler = V1Scheduler(master.address, name="f", roles=["dev"], capabilities=MULTI).subscribe()
    yield scheduler, agent
    scheduler.call("TEARDOWN")
    scheduler.close()


def ask(path, request):
    """The status line of the answer to an HTTP request through the socket."""
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(10)
        connection.connect(str(path))
        connection.sendall(f"{request} HTTP/1.1\r\nHost: \r\nContent-Length: 0\r\n\r\n".encode())
        return connection.makefile().readline().strip()


def uses_the_network(pid):
    sockets = {link.readlink().name for link in pathlib.Path(f"/proc/{pid}/fd").iterdir() if link.readlink().name.startswith("socket:")}
    tcp = {f"socket:[{line.split()[9]}]" for line in pathlib.Path(f"/proc/{pid}/net/tcp").read_text().splitlines()[1:]}
    return bool(sockets & tcp)


def test_executors_need_no_network(local):
    # upstream: CommandExecutorTest.ExecutorDomainSockets, DefaultExecutorTest.DomainSockets
    scheduler, agent = local
    offer = scheduler.offers()[0]
    executor = {"type": "DEFAULT", "executor_id": {"value": "group"}, "framework_id": {"value": scheduler.framework_id},
                "resources": messages.resources(0.1, 32, 32, role="dev")}
    command = 'test "$MESOS_DOMAIN_SOCKET" = %s && test -S "$MESOS_DOMAIN_SOCKET" && sleep 1000' % (agent.directory / "run/agent.sock")
    group = {"executor": executor, "task_group": {"tasks": [command_task("grouped", offer, "sleep 1000")]}}
    scheduler.accept([offer], [{"type": "LAUNCH", "launch": {"task_infos": [command_task("alone", offer, command)]}},
                               {"type": "LAUNCH_GROUP", "launch_group": group}])
    running = {name: scheduler.update_to(name, "TASK_RUNNING") for name in ("alone", "grouped")}
    assert not uses_the_network(running["alone"]["container_status"]["executor_pid"])
    for name in running:
        scheduler.kill(name)
        scheduler.update_to(name, "TASK_KILLED")


def test_nothing_but_the_apis_for_executors_is_reached_through_the_socket(local):
    path = local[1].directory / "run/agent.sock"
    assert {request: ask(path, request) for request in ("GET /slave(1)/state", "GET /api/v1", "GET /slave(1)/api/v1")} == {
        "GET /slave(1)/state": "HTTP/1.1 403 Forbidden", "GET /api/v1": "HTTP/1.1 403 Forbidden",
        "GET /slave(1)/api/v1": "HTTP/1.1 405 Method Not Allowed"}
