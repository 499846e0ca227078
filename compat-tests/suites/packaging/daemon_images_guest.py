"""The guide to daemons in containers, as written, with AppArmor, systemd and cgroups v2."""

import json
import os
import pathlib
import re

import pytest

from harness import cgroups, compose, http, machines
from harness.batch import Batch
from harness.shown_output import step
from harness.waiting import eventually

FILES = os.environ.get("COMPAT_IMAGE_FILES")
pytestmark = [
    cgroups.disposable,
    cgroups.v2_only,
    pytest.mark.ours_only("the images are ours"),
]
DOCKER = {"live-restore": True, "bip": "10.78.0.1/24"}
DOCKER["default-address-pools"] = [{"base": "10.79.0.0/16", "size": 24}]
BOX = """
mkdir -p box/{bin,www}; touch box/www/index.html; cp /bin/busybox box/bin
for name in sh sleep httpd; do ln -s busybox box/bin/$name; done
tar -C box -c . | docker import - box
"""
COUNT = "httpd -p 8080 -h /www; n=0; while n=$((n + 1)); do echo line $n; sleep 1; done"
PATIENT = {"delay_seconds": 0, "interval_seconds": 5, "timeout_seconds": 60}
PATIENT |= {"grace_period_seconds": 120, "consecutive_failures": 1}


@pytest.fixture(scope="module")
def machine():
    """It runs the recipe, whose agent has only the Docker containerizer."""
    assert FILES, "scripts/internal/guest/images runs this suite"
    guest = machines.guest("agent1")
    assert guest.run("cat /sys/module/apparmor/parameters/enabled") == "Y\n"

    guest.write({"/etc/docker/daemon.json": json.dumps(DOCKER)})
    guest.run(f"systemctl start apparmor docker\n{BOX}")
    compose.equip(guest, next(pathlib.Path(FILES).glob("*.oci.tar")))
    compose.follow_guide(guest)
    yield guest

    print(guest.run("docker compose logs --tail=40"))
    guest.run(step(compose.GUIDE, "remove").script)


def await_healthy(batch, name):
    def is_healthy():
        batch.pump()
        statuses = batch.statuses[name]
        assert not any(status.get("healthy") is False for status in statuses), statuses
        return statuses and statuses[-1].get("healthy")

    eventually(is_healthy, 300, f"{name} is healthy", 1)


def test_a_privileged_task_on_a_bridge_is_checked_in_its_own_network(machine):
    batch = Batch(f"{machine.address}:5050", "privileged")
    info = {"type": "DOCKER", "docker": {"image": "box", "network": "BRIDGE", "privileged": True}}
    check = PATIENT | {"type": "HTTP", "http": {"port": 8080}}
    compose.launch(batch, "web", COUNT, container=info, health_check=check)
    await_healthy(batch, "web")
    batch.scheduler.call("TEARDOWN")


def test_launches_checks_and_logs_survive_an_upgrade_of_docker(machine):
    batch = Batch(f"{machine.address}:5050", "upgraded")
    info = {"type": "DOCKER", "docker": {"image": "box"}}
    check = PATIENT | {"type": "COMMAND", "command": {"value": "test ! -e $MESOS_SANDBOX/sick"}}
    compose.launch(batch, "db", COUNT, container=info, health_check=check)
    await_healthy(batch, "db")
    sandbox = next(pathlib.Path("/var/lib/mesos").glob("slaves/*/*/*/executors/db/runs/latest"))

    # As Docker's packages do it.
    before = os.stat("/run/docker.sock").st_ino
    machine.run("systemctl stop docker.socket docker; systemctl start docker.socket docker")
    assert os.stat("/run/docker.sock").st_ino != before

    def lines():
        return len(re.findall(r"^line \d+$", (sandbox / "stdout").read_text(), re.M))

    goal = lines() + 10
    eventually(lambda: lines() > goal, 300, "the log grows", 1)
    compose.launch(batch, "new", "exit 0", container=info)
    batch.finish(["new"])

    (sandbox / "sick").touch()
    (end,) = batch.wait(["db"])
    assert (end["state"], end["healthy"]) == ("TASK_KILLED", False)
    batch.scheduler.call("TEARDOWN")


def test_the_steps_of_a_switch_pass(machine):
    assert "the agent would recover" in compose.preflight(machine, "cluster-agent-1")

    address = f"export ADDRESS={machine.address}\n"
    machine.run(address + step(compose.GUIDE, "snapshot").script)
    machine.run("docker compose up -d --force-recreate agent")
    verified = machine.run(address + step(compose.GUIDE, "verify").script)
    assert "The canary finished on 1 agent" in verified and "PASSED" in verified


def test_preflight_warns_of_an_agent_on_a_bridge_with_its_work_directory_inside(machine):
    settings = {"MASTER": f"{machine.address}:5050", "WORK_DIR": "/var/lib/mesos"}
    settings |= {"CONTAINERIZERS": "docker", "SYSTEMD_ENABLE_SUPPORT": "false"}
    settings |= {"IP": "10.81.1.4", "HOSTNAME": "bridged", "DOCKER_KILL_ORPHANS": "false"}
    variables = " ".join(f"-e MESOS_{name}={value}" for name, value in settings.items())
    machine.run(f"""docker network create --subnet=10.81.1.0/24 own
        docker run -d --name=bridged --net=own --ip=10.81.1.4 {variables} \\
          --security-opt=apparmor=unconfined -v /sys/fs/cgroup:/sys/fs/cgroup \\
          -v /var/run/docker.sock:/var/run/docker.sock mesos-slave:1.11.0""")

    def is_registered():
        agents = http.get_json(f"{machine.address}:5050", "/slaves")["slaves"]
        return any(agent["hostname"] == "bridged" for agent in agents)

    eventually(is_registered, 300, "the agent registers", 1)
    said = compose.preflight(machine, "bridged")
    assert "PROBLEM" not in said and "executors of Docker tasks end with it" in said
    assert "an agent runs here, but --work_dir /var/lib/mesos holds no agent state" in said
