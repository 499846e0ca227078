"""The limits of a framework's executor in Docker follow its tasks, with either of Docker's cgroup drivers."""

import contextlib
import os
import pathlib
import subprocess

import pytest

from formats.machine import own_network
from harness import cgroups, dockerd, http
from harness.cgroups import V2, disposable
from harness.cluster import BIN_DIR
from harness.docker_tasks import HOST_FILES, container
from harness.linux_agent import linux_agent
from harness.long import long
from harness.tasks import custom_task
from harness.waiting import eventually

REASON = cgroups.why_not() or dockerd.why_not()
pytestmark = [
    pytest.mark.skipif(bool(REASON), reason=str(REASON)),
    pytest.mark.ours_only("1.11.0 cannot raise a memory limit above Docker's swap limit, and does not tell systemd"),
]
DROP_INS = pathlib.Path("/run/systemd/system")
RELEASED = pathlib.Path(os.environ.get("COMPAT_RELEASED", "/nowhere"))
BUILDS = [pytest.param(BIN_DIR, id="this build")]
BUILDS += [pytest.param(RELEASED, id="released", marks=long)] * RELEASED.exists()


@pytest.fixture(params=["cgroupfs", pytest.param("systemd", marks=disposable)])
def driver(request):
    with own_network():
        try:
            daemon = dockerd.Dockerd().start("--exec-opt", f"native.cgroupdriver={request.param}")
        except dockerd.Unavailable as why:
            pytest.skip(str(why))
        yield request.param
        daemon.stop()


def launch(node, name, cpus, mem):
    def operations(offer):
        info = container(volumes=HOST_FILES)
        task = custom_task(name, offer, node.batch.scheduler.framework_id, "v0_executor.py", cpus=cpus, mem=mem, container=info)
        task["executor"]["command"]["value"] = "cd $MESOS_SANDBOX; " + task["executor"]["command"]["value"]
        return [{"type": "LAUNCH", "launch": {"task_infos": [task]}}]

    node.batch.accept(operations)


def running_container(node, name):
    """Returns the name of the executor's Docker container."""
    return "mesos-" + node.reaches(name, "TASK_RUNNING")["container_status"]["container_id"]["value"]


def add_task(node, name, cpus, mem):
    launch(node, name, cpus, mem)
    return running_container(node, name)


def limits(name):
    """A container's CPU weight or shares, CPU quota and memory limit."""
    pid = dockerd.docker("inspect", "--format", "{{.State.Pid}}", name)
    lines = [line.split(":", 2) for line in pathlib.Path(f"/proc/{pid}/cgroup").read_text().splitlines()]

    def read(file):
        controller = file.partition(".")[0]
        path = next(path for _, names, path in lines if (not names if V2 else controller in names.split(",")))
        return int(cgroups.read(cgroups.hierarchy(controller) / path.lstrip("/"), file))

    return [read(file) for file in ("cpu.shares", "cpu.cfs_quota_us", "memory.limit_in_bytes")]


@pytest.mark.parametrize("first", BUILDS)
def test_an_executor_grows_with_its_tasks_across_a_restart_of_the_agent_and_a_reload_of_systemd(driver, first):
    flags = {"containerizers": "docker,mesos", "docker_socket": dockerd.SOCKET, "docker_kill_orphans": "false", "cgroups_enable_cfs": "true"}
    with linux_agent(**flags, systemd_enable_support=str(driver == "systemd").lower(), executor_reregistration_timeout="10secs") as node:
        if first != BIN_DIR:
            node.agent.program = first / "mesos-agent"
            node.restart(launcher_dir=first)
        name = add_task(node, "first", 0.4, 96)
        add_task(node, "ends", 1, 32)
        assert driver != "systemd" or list(DROP_INS.glob("docker-*.scope.d"))
        node.agent.program = BIN_DIR / "mesos-agent"
        node.restart(launcher_dir=BIN_DIR)
        node.kill("ends")
        add_task(node, "second", 0.5, 512)
        dockerd.docker("run", "--detach", "--name=model", "--cpu-shares=1024", "--cpu-quota=100000", "--memory=640m", dockerd.IMAGE, "sleep", "1000")
        assert limits(name) == limits("model")
        if driver == "systemd":
            assert list(DROP_INS.glob("docker-*.scope.d"))
            subprocess.run(["systemctl", "daemon-reload"], check=True)
            # Comes back after systemd has applied what it loaded.
            subprocess.run(["systemd-run", "--quiet", "--scope", "true"], check=True)
            assert limits(name) == limits("model")
        node.batch.scheduler.call("TEARDOWN")
        node.agent.until(lambda: not node.agent.state()["frameworks"], 60, "the executor has ended")
        eventually(lambda: driver != "systemd" or not list(DROP_INS.glob("docker-*.scope.d")), 60, "nothing is left for systemd")


@contextlib.contextmanager
def agent_with_slow_docker(directory, command):
    """Docker's `command` creates the file `waiting`, and then waits for the file `proceed`. It fails when the test ends."""
    client = directory / "docker"
    client.write_text(f"""#!/bin/sh
case "$*" in *" {command} "*)
  touch {directory}/waiting
  until [ -e {directory}/proceed ]; do
    [ ! -e {directory}/ended ] || exit 1
    sleep 0.05
  done
esac
exec docker "$@"
""")
    client.chmod(0o755)
    flags = {"containerizers": "docker", "docker": client, "docker_socket": dockerd.SOCKET, "cgroups_enable_cfs": "true"}
    with linux_agent(None, **flags, executor_registration_timeout="10mins") as node:
        try:
            yield node
        finally:
            (directory / "ended").touch()


def test_an_executor_that_registers_before_docker_reports_its_start_gets_the_limits_of_all_its_tasks(driver, tmp_path):
    with agent_with_slow_docker(tmp_path, "inspect --type=container") as node:
        launch(node, "small", 0.4, 96)
        node.logs("Got registration for executor")
        launch(node, "large", 0.5, 512)
        node.logs("Queued task 'large'")
        (tmp_path / "proceed").touch()
        name = running_container(node, "large")
        assert limits(name)[1:] == [100000, 640 << 20]
        (found,) = http.get_json(node.agent.address, "/containers")
        assert found["statistics"]["mem_limit_bytes"] == 640 << 20


def test_a_task_can_be_killed_while_docker_hangs_at_the_start_of_its_executor(driver, tmp_path):
    with agent_with_slow_docker(tmp_path, "run") as node:
        launch(node, "killed", 0.4, 96)
        eventually((tmp_path / "waiting").exists, 30, "the agent calls `docker run`")
        node.kill("killed")


@long
def test_a_task_can_be_killed_while_its_registered_executor_waits_for_docker(driver, tmp_path):
    with agent_with_slow_docker(tmp_path, "inspect --type=container") as node:
        launch(node, "kept", 0.4, 96)
        node.logs("Got registration for executor")
        launch(node, "killed", 0.5, 512)
        node.logs("Queued task 'killed'")
        node.kill("killed")
        (tmp_path / "proceed").touch()
        assert limits(running_container(node, "kept"))[1:] == [50000, 128 << 20]
