"""What the agent reports about its GPUs: their use, and why one cannot work."""

import contextlib
import functools
import re
import shutil
from pathlib import Path

import pytest

from harness import cluster as clusters
from harness import http
from harness.cgroups import why_not
from harness.cli import Mesos
from harness.gpu_machine import gpu_machine, own_mounts, run
from harness.gpu_tasks import ISOLATION, NotRunning, gpu_agent, with_gpus
from harness.long import long
from harness.preflight import preflight
from harness.tasks import custom_task
from harness.waiting import eventually
from suites.containers.support.gpu_images import Image

pytestmark = [
    pytest.mark.skipif(bool(why_not()), reason=str(why_not())),
    pytest.mark.skipif(not shutil.which("gcc"), reason="needs gcc"),
    pytest.mark.needs("mesos-master", "mesos-agent", "mesos", *clusters.Cluster.HELPERS),
    pytest.mark.needs("mesos-preflight"),
    pytest.mark.ours_only("1.11.0 only counts GPUs"),
]
#: Of the GPU with the minor number 0, which the first task gets.
FIGURES = {"index": 1, "memory_used_bytes": 2**33, "memory_total_bytes": 2**37, "utilization": 0.87}


@pytest.fixture(scope="module")
def programs():
    with gpu_machine() as directory:
        yield directory


def gpus(node, route="/monitor/statistics"):
    entries = http.get(node.agent.address, route).json()
    return {entry["executor_id"]: entry.get("gpus") for entry in entries}


def series(node):
    text = http.get(node.agent.address, "/metrics/prometheus").text
    found = re.findall(r'^mesos_agent_gpu_(\w+)\{.*\bgpu="(\d)".*\} (\S+)', text, re.M)
    return {(name, int(index)): float(value) for name, index, value in found}


def users_of_nvml(node):
    """How many of the agent and its children have the library loaded."""
    pids = [node.agent.process.pid]
    for file in Path(f"/proc/{pids[0]}/task").glob("*/children"):
        with contextlib.suppress(OSError):
            pids += file.read_text().split()

    count = 0
    for pid in pids:
        with contextlib.suppress(OSError):
            count += "libnvidia-ml" in Path(f"/proc/{pid}/maps").read_text()
    return count


@contextlib.contextmanager
def measured(programs, directory):
    (directory / "1").write_text(f"{2**33} {2**37} 87")
    with gpu_agent("ours", programs, {"SIMULATED_NVML_USAGE": str(directory)}) as node:
        yield node


def test_the_use_of_a_gpu_is_sampled_only_while_a_task_holds_it(programs, tmp_path):
    with measured(programs, tmp_path) as node:
        node.start("none", 0)
        assert users_of_nvml(node) == 0

        node.start("measured", 1)
        node.start_in_pod("silent", 1)
        expected = {"none": None, "measured": [FIGURES], "pod": [{"index": 0}]}
        eventually(lambda: gpus(node) == expected, 60, "the agent has a sample")
        assert gpus(node, "/containers") == expected
        assert series(node) == {
            ("memory_used_bytes", 1): 2**33,
            ("memory_total_bytes", 1): 2**37,
            ("utilization_ratio", 1): 0.87,
        }
        assert users_of_nvml(node) == 1

        node.kill("measured")
        node.kill("silent")
        eventually(lambda: users_of_nvml(node) == 0, 60, "NVML is closed")
        assert series(node) == {}


@long
def test_a_hung_driver_blocks_nothing_and_its_figures_go_missing(programs, tmp_path):
    with measured(programs, tmp_path) as node:
        node.start("first", 1)
        eventually(lambda: gpus(node)["first"] == [FIGURES], 60, "the agent has a sample")

        (tmp_path / "hang").touch()
        eventually(lambda: gpus(node)["first"] == [{"index": 1}], 60, "the sample is too old")
        node.start("second", 1)
        node.kill("second")
        node.restart()
        assert (gpus(node)["first"], node.gpus("first")) == ([{"index": 1}], {0})

        (tmp_path / "hang").unlink()
        eventually(lambda: gpus(node)["first"] == [FIGURES], 60, "the driver answers again")


def assert_doctor_names(node, directory, cause):
    with Mesos(directory, node.agent.master).running("doctor") as (process, wait):
        assert process.wait() == 1
        assert re.search(f"gpus_unusable.*{cause}", " ".join(wait("gpus_unusable").split()))


def assert_is_named(node, directory, cause):
    """By doctor and by preflight, while the agent offers all GPUs."""
    assert node.agent.state()["resources"]["gpus"] == 3
    assert_doctor_names(node, directory, cause)
    lines = preflight("agent", *node.agent.arguments(), status=0, **node.agent.extra)
    assert sum(cause in line for line in lines["warning"]) == 1


def start_in_executor(node, name, count):
    def launch(offer):
        task = custom_task(name, offer, node.batch.scheduler.framework_id, "v0_executor.py")
        return {"type": "LAUNCH", "launch": {"task_infos": [with_gpus(task, count)]}}

    node.run(name, launch)


@long
def test_a_card_in_mig_mode_is_allocated_last_and_fails_only_its_task(programs, tmp_path):
    cause = "GPU 1 is in MIG mode"
    with gpu_agent("ours", programs, {"SIMULATED_NVML_MIG": "1"}) as node:
        assert_is_named(node, tmp_path, cause)
        node.start("alone", 1)
        node.start_in_pod("in-pod", 1)

        start_in_executor(node, "without", 0)

        starts = node.start, node.start_in_pod, functools.partial(start_in_executor, node)
        for number, start in enumerate(starts):
            with pytest.raises(NotRunning, match=cause):
                start(f"refused{number}", 1)
        assert node.batch.states("without")[-1] == "TASK_RUNNING"
        assert node.gpus("alone") == {1}
        eventually(lambda: node.gpus("in-pod") == {4}, 60, "the pod keeps the card that works")


@contextlib.contextmanager
def unlisted_driver(programs, directory, *libraries):
    """An agent that finds only those libraries, and only by its `LD_LIBRARY_PATH`."""
    driver = directory / "driver"
    shutil.copytree(programs, driver / "bin")
    (driver / "lib64").mkdir()
    for library in libraries:
        for file in programs.with_name("lib").glob(f"{library}.so.*"):
            shutil.copy(file, driver / "lib64", follow_symlinks=False)

    (driver / "lib64/libnvidia-empty.so.1").touch()

    Image(directory, "plain").publish(in_docker=False)
    flags = {
        "isolation": f"{ISOLATION},docker/runtime",
        "image_providers": "docker",
        "docker_registry": directory,
        "docker_store_dir": directory / "store",
    }
    environment = {"LD_LIBRARY_PATH": str(driver / "lib64"), "PATH": "/usr/bin:/bin"}
    with own_mounts():
        run("umount", "/etc/ld.so.cache")
        run("mount", "--make-rshared", "/")
        with gpu_agent("ours", programs, environment, **flags) as node:
            yield node


PLAIN = {"type": "MESOS", "mesos": {"image": {"type": "DOCKER", "docker": {"name": "plain"}}}}


@long
def test_the_driver_is_found_beside_the_loaded_nvml(programs, tmp_path):
    with unlisted_driver(programs, tmp_path, "libnvidia-ml", "libcuda") as node:
        node.start("image", 1, container=PLAIN)
        assert node.ask("image", "load libcuda.so.1; nvidia-smi").split()[:2] == ["host", "driver"]
        node.start("host", 1)
        found = node.ask("host", f"{tmp_path}/plain/bin/load libcuda.so.1; nvidia-smi")
        assert found.split()[:2] == ["host", "driver"]


@long
def test_without_libcuda_a_task_with_a_gpu_and_an_image_fails_with_the_cause(programs, tmp_path):
    cause = "has no libcuda.so.1"
    with unlisted_driver(programs, tmp_path, "libnvidia-ml") as node:
        assert_is_named(node, tmp_path, cause)
        with pytest.raises(NotRunning, match=cause):
            node.start("with-gpu", 1, container=PLAIN)
        node.start("without", 0, container=PLAIN)


@long
def test_doctor_names_a_copy_of_the_driver_that_has_failed(programs, tmp_path):
    with gpu_agent("ours", programs) as node:
        (copy,) = node.agent.directory.glob("**/isolators/gpu/nvidia_*")
        shutil.rmtree(copy / "bin")
        (copy / "bin").touch()
        node.restart()
        assert_doctor_names(node, tmp_path, "Failed to copy the Nvidia driver's files")
