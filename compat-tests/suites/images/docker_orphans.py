"""An agent stops its orphaned Docker containers before it takes a new ID or starts executors."""

import json
import shutil
import uuid

import pytest

from harness import dockerd
from harness.cli import Mesos
from harness.docker_tasks import REASON, container, daemon  # noqa: F401
from harness.linux_agent import linux_agent
from harness.long import long
from harness.waiting import eventually

pytestmark = pytest.mark.skipif(bool(REASON), reason=str(REASON))
ours_only = pytest.mark.ours_only("1.11.0 registers only when its orphans are gone")
DOCKER = {"containerizers": "docker,mesos", "docker_socket": dockerd.SOCKET}
LABEL = "org.apache.mesos.agent"


def start_orphan(directory, on_sigterm, *options):
    """It has the directory at /data. Its name sorts after those of ended containers."""
    name = f"mesos-f{str(uuid.uuid4())[1:]}"
    script = f"trap '{on_sigterm}; exit' TERM; touch /data/{name}; while :; do sleep 0.2; done"
    dockerd.docker("run", "-d", "--net=host", *options, "--name", name, "-v", f"{directory}:/data", dockerd.IMAGE, "sh", "-c", script)
    eventually((directory / name).exists, 60, "the orphan runs")
    return name


def phase(site, task):
    tasks = Mesos(site.agent.directory, site.agent.master).json("task list --timeout 60")
    return next(((listed.get("launch_phase") or {}).get("phase") for listed in tasks if listed["id"] == task), None)


def test_an_agent_without_an_id_registers_only_after_the_orphan_has_ended(target, tmp_path):
    start_orphan(tmp_path, "sleep 5; echo ended >/data/state")
    with linux_agent(None, target, docker_stop_timeout="60secs", **DOCKER) as site:
        assert (tmp_path / "state").exists()
        assert site.run(f"cat {tmp_path}/state") == "ended\n"


@pytest.mark.ours_only("1.11.0 kills the containers of other agents")
def test_an_agent_ends_only_the_orphans_that_no_other_agent_has_labelled(tmp_path):
    def labels(agent_id, address):
        return [f"--label={LABEL}.id={agent_id}", f"--label={LABEL}.address={address}"]

    with linux_agent(None, **DOCKER) as site:
        agent_id, address = site.agent.registered_with_master(), site.agent.address
        task = site.launch("sleep 1000", container())
        status = site.reaches(task, "TASK_RUNNING")
        name = f"mesos-{status['container_status']['container_id']['value']}"
        found = json.loads(dockerd.docker("inspect", "--format={{json .Config.Labels}}", name))
        assert found == {f"{LABEL}.id": agent_id, f"{LABEL}.address": address}

        # Like those of an agent in another container, these have no visible sandbox or executor.
        neighbors = start_orphan(tmp_path, "true", *labels("other-S1", "10.0.0.1:5051"))
        own = {
            start_orphan(tmp_path, "true"),
            start_orphan(tmp_path, "true", *labels("emptied-S2", address)),
            start_orphan(tmp_path, "true", *labels(agent_id, "10.0.0.2:5051")),
        }
        try:
            site.restart()
            eventually(lambda: not own & set(dockerd.names()), 60, "its own end", interval=0.3)
            site.logs(f"docker rm -f {neighbors}")
            assert neighbors in dockerd.docker("ps", "--format={{.Names}}").split()
        finally:
            dockerd.docker("rm", "-f", neighbors)
        site.kill(task)


@ours_only
def test_running_orphans_stop_first_and_together_and_delay_only_new_executors(tmp_path):
    with linux_agent(None, docker=dockerd.COMMAND, docker_stop_timeout="5mins", executor_registration_timeout="5mins", **DOCKER) as site:
        kept = site.launch("sleep 1000")
        site.reaches(kept, "TASK_RUNNING")
        orphans = {start_orphan(tmp_path, "echo >>/data/stopping; until [ -e /data/go ]; do sleep 0.2; done") for _ in range(2)}
        ended = {f"mesos-{uuid.UUID(int=number)}" for number in range(3)}
        for name in ended:
            dockerd.docker("create", "--name", name, dockerd.IMAGE, "true")
        site.restart()
        eventually(lambda: (tmp_path / "stopping").read_text() == "\n\n", 60, "both orphans get SIGTERM")
        removed = [line.split()[-1] for line in site.agent.log().splitlines() if "Removing the orphaned" in line]
        assert set([name for name in removed if name in orphans | ended][:2]) == orphans

        waiting = site.launch("true", container())
        for info in (None, container()):
            killed = site.launch("echo started", info)
            eventually(lambda task=killed: phase(site, task) == "orphans", 60, "the launch waits", interval=0.2)
            site.kill(killed)
        site.kill(kept)
        assert phase(site, waiting) == "orphans"

        (tmp_path / "go").touch()
        site.reaches(waiting, "TASK_FINISHED")
        site.until_idle()
        assert site.output(killed) == ""
        eventually(lambda: not (orphans | ended) & set(dockerd.names()), 60, "all orphans are removed", interval=0.3)


@long
@ours_only
def test_the_wait_for_an_orphan_does_not_count_against_the_registration_timeout(tmp_path):
    with linux_agent(None, docker_stop_timeout="60secs", executor_registration_timeout="15secs", **DOCKER) as site:
        start_orphan(tmp_path, "sleep 30; echo ended >/data/state")
        site.restart()
        assert site.run(f"cat {tmp_path}/state") == "ended\n"


@long
@ours_only
@pytest.mark.parametrize("command", ["ps", "stop"])
def test_launches_wait_for_a_hung_docker_only_for_a_while(tmp_path, command):
    client = tmp_path / "docker"
    client.write_text(f"""#!/bin/sh
while [ "$3" = {command} ] && [ -e {tmp_path}/hang ]; do sleep 0.5; done
exec {shutil.which("docker")} "$@"
""")
    client.chmod(0o755)
    with linux_agent(None, docker=client, **DOCKER) as site:
        site.reaches(site.launch("sleep 1000"), "TASK_RUNNING")
        orphan = start_orphan(tmp_path, "true")
        (tmp_path / "hang").touch()
        try:
            site.restart()
            site.reaches(site.launch("sleep 1000", container()), "TASK_RUNNING")
        finally:
            (tmp_path / "hang").unlink()
        eventually(lambda: orphan not in dockerd.names(), 60, "the orphan is removed", interval=0.3)
