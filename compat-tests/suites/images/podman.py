"""The Docker containerizer with `--docker=podman` and Podman's API service."""

import urllib.request

import pytest

from formats.machine import GATEWAY
from harness import dockerd, http, podman
from harness.cli import Mesos
from harness.linux_agent import linux_agent
from harness.long import current_system
from harness.persistent_volumes import agent_with_volumes, directory_of, volume
from harness.waiting import eventually

pytestmark = [pytest.mark.ours_only("runs only in the part current-system"), current_system]
CONTAINER = {"type": "DOCKER", "docker": {"image": dockerd.IMAGE}}


@pytest.fixture(scope="module")
def agent(tmp_path_factory):
    directory = tmp_path_factory.mktemp("podman")
    socket = directory / "socket"
    flags = {"containerizers": "docker,mesos", "docker": "podman", "docker_socket": socket}
    with podman.service(directory, socket), linux_agent(**flags, agent_subsystems="container_exec") as made:
        yield made


def test_a_task_has_its_variables_sandbox_and_exit_status(agent):
    assert agent.run("echo $GREETING", CONTAINER, environment={"variables": [{"name": "GREETING", "value": "hello"}]}) == "hello\n"
    assert "exited with status 3" in agent.reaches(agent.launch("exit 3", CONTAINER), "TASK_FAILED")["message"]


def test_a_task_is_checked_survives_an_agent_restart_and_is_killed(agent, tmp_path):
    check = {"type": "COMMAND", "command": {"value": "test -e /bin/busybox"}, "delay_seconds": 0, "interval_seconds": 2}
    name = agent.launch("sleep 600", CONTAINER, check=check)
    eventually(lambda: agent.reaches(name, "TASK_RUNNING").get("healthy"), 60, "the task is healthy")
    agent.restart()
    assert Mesos(tmp_path, agent.agent.master)(f"task exec {name} echo inside") == "inside\n"
    (container,) = (one for one in http.get_json(agent.agent.address, "/containers") if one["executor_id"] == name)
    assert container["statistics"]["mem_rss_bytes"] > 0
    agent.kill(name)


def test_a_task_on_the_bridge_is_reachable_at_its_address_and_its_mapped_port(agent):
    docker = CONTAINER["docker"] | {"network": "BRIDGE", "port_mappings": [{"host_port": 31000, "container_port": 80}]}
    ports = {"name": "ports", "type": "RANGES", "ranges": {"range": [{"begin": 31000, "end": 31000}]}, "allocation_info": {"role": "dev"}}
    name = agent.launch("echo served >/tmp/index.html; httpd -f -h /tmp", CONTAINER | {"docker": docker}, resources=(ports,))
    address = agent.reaches(name, "TASK_RUNNING")["container_status"]["network_infos"][0]["ip_addresses"][0]["ip_address"]
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    eventually(
        lambda: all(direct.open(f"http://{one}/", timeout=5).read() == b"served\n" for one in (address, f"{GATEWAY}:31000")), 30, "the task responds"
    )
    agent.kill(name)


@pytest.mark.parametrize("client", ["podman", "docker"])
def test_rows_are_kept_at_a_volume_of_the_image_also_behind_a_link(agent, client):
    socket = agent.agent.flags["docker_socket"]
    changes = ['VOLUME ["/db/data", "/var/lib/link"]']
    dockerd.make_image("declares", changes=changes, socket=socket, empty=["db/data/", "db/other/"], links=[("var/lib/link", "/db/other")])
    info = {"type": "DOCKER", "docker": {"image": "declares"}, "volumes": [{"host_path": "data", "container_path": "/db", "mode": "RW"}]}

    flags = {"containerizers": "docker", "docker": client, "docker_socket": socket, "docker_kill_orphans": "false"}
    with agent_with_volumes("a", **flags) as own:
        own.run("touch /db/data/1 /var/lib/link/2", info, resources=(volume(),))
        top = directory_of(own)
        assert {str(path.relative_to(top)) for path in top.glob("*/*")} == {"data/1", "other/2"}

        dockerd.make_image("declares", changes=changes, socket=socket, empty=["db/data/seed"])
        task = own.launch("true", info, resources=(volume(),))
        assert "has files in it" in own.reaches(task, "TASK_FAILED")["message"]
