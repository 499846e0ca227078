"""The guides to Docker, CNI and GPUs, followed as written on an agent of the install guide."""

# ruff: noqa: F811

import contextlib
import shutil

import pytest

from harness import cni, dockerd
from harness.gpu_machine import VERSION, gpu_machine
from harness.procedures import blocks
from harness.shown_output import step, steps
from suites.tools.support.machines import MARKS, machines  # noqa: F401
from suites.tools.support.terminal import terminal

pytestmark = [*MARKS, pytest.mark.needs("mesos-execute", "mesos-preflight")]
#: The blocks of each guide, by its name. Every guide ends with `undo`.
PARTS = {
    "docker": {"docker", "docker-task", "docker-check", "docker-kill", "docker-undo"},
    "cni": {"cni", "cni-task", "cni-check", "cni-kill", "cni-undo"},
    "gpus": {"gpus", "gpu-task", "gpus-undo"},
}
START_DOCKER = """
setsid containerd &>/var/log/containerd.log &
until [ -S /run/containerd/containerd.sock ]; do kill -0 $!; sleep 0.1; done
setsid dockerd --containerd=/run/containerd/containerd.sock --bip=10.78.0.1/24 &>docker.log &
until docker version &>/dev/null; do kill -0 $! || { cat docker.log; exit 1; }; sleep 0.3; done

mkdir -p image/bin
cp /bin/busybox image/bin
for name in sh mkdir httpd; do ln -s busybox image/bin/$name; done
tar -C image -c . | docker import - busybox
"""


@contextlib.contextmanager
def following(machines, part):
    """Enables a part before the body, and undoes it afterwards. The agent keeps its ID."""
    machines.start_master()
    machines.install_agent("agent1")
    machines.run(step("guides/install.md", "agents").script, "agent1")
    machines.wait_registered()
    (before,) = machines.listed("agent")

    with terminal(f"guides/{part}.md", machines.host("agent1")) as reader:
        restart_with(machines, reader, part)
        yield reader
        reader.do(f"{part}-undo")
        restart_with(machines, reader, "undo")
        assert reader.used == PARTS[part] | {"undo"}

    assert [agent["id"] for agent in machines.listed("agent")] == [before["id"]]
    flags = machines.run("curl -fsS agent1:5051/flags")
    assert [word for word in ("docker,mesos", "/etc/mesos/cni", "gpu/") if word in flags] == []


def restart_with(machines, reader, label):
    # A failed check skips the restart, but does not stop the shell.
    process = machines.pid("agent1")
    printed = reader.do(label)
    machines.wait_registered()
    assert machines.pid("agent1") != process, printed


def serve_and_kill(machines, reader, part, port):
    reader.do(f"{part}-task")
    reader.see(f"{part}-check")
    assert "hello from" in machines.run(f"curl -fsS agent1:{port}")

    reader.do(f"{part}-kill")
    reader.run("wait")
    machines.wait(f"! curl -sm 5 agent1:{port}")


def test_each_block_belongs_to_a_part():
    for part, labels in PARTS.items():
        assert {block.label for block in steps(f"guides/{part}.md")} == labels | {"undo"}


@pytest.mark.needs("mesos-docker-executor")
@pytest.mark.skipif(bool(dockerd.why_not()), reason=str(dockerd.why_not()))
@pytest.mark.skipif(bool(cni.why_not()), reason=str(cni.why_not()))
def test_another_machine_reaches_a_docker_tasks_port(machines):
    machines.write("/etc/docker/daemon.json", blocks("guides/docker.md", "json")[0], "agent1")
    machines.run(START_DOCKER, "agent1")

    with following(machines, "docker") as reader:
        serve_and_kill(machines, reader, "docker", 31080)


@pytest.mark.skipif(bool(cni.why_not()), reason=str(cni.why_not()))
def test_another_machine_reaches_a_task_on_a_cni_network(machines):
    with following(machines, "cni") as reader:
        serve_and_kill(machines, reader, "cni", 31081)


@pytest.mark.skipif(not shutil.which("gcc"), reason="needs gcc")
def test_both_programs_run_a_task_on_a_simulated_gpu(machines):
    with gpu_machine() as programs:
        # The machine has the simulated devices, but not this namespace's other mounts.
        root = machines.host("agent1").root
        libraries = programs.with_name("lib")
        machines.run(f"rm -rf {libraries}", "agent1")
        shutil.copytree(libraries, root / libraries.relative_to("/"), symlinks=True)
        shutil.copy("/etc/ld.so.cache", root / "etc")
        shutil.copy(programs / "nvidia-smi", root / "usr/bin")

        with following(machines, "gpus") as reader:
            printed = reader.do("gpu-task")
            assert f"driver {VERSION}" in printed and "TASK_FINISHED" in printed
            assert f"driver {VERSION}" in reader.run("mesos task logs gpu")
