"""GPUs, on a machine with a simulated driver: which devices tasks can open, and what their images get."""

import json
import pathlib
import shutil
import subprocess
import tarfile

import pytest

from formats.machine import own_network
from harness import cluster as clusters
from harness import dockerd, images
from harness.cgroups import why_not, why_not_v1
from harness.docker_tasks import HOST_FILES
from harness.cli import Mesos
from harness.gpu_machine import MINORS, VERSION, gpu_machine, run
from harness.gpu_tasks import ISOLATION, RESOURCES, gpu_agent, serve, with_gpus
from harness.long import long
from harness.ports import free_port
from harness.preflight import preflight
from harness.tasks import custom_task

pytestmark = [
    pytest.mark.skipif(bool(why_not()), reason=str(why_not())),
    pytest.mark.skipif(not shutil.which("gcc"), reason="needs gcc"),
    pytest.mark.needs("mesos-master", "mesos-agent", *clusters.Cluster.HELPERS),
]
v1_only = pytest.mark.skipif(bool(why_not_v1()), reason=str(why_not_v1()))

#: Offers the minor numbers 1 and 4.
TWO_GPUS = {"resources": f"{RESOURCES};gpus:2", "nvidia_gpu_devices": "0,2"}
OWN_CGROUPS = {"type": "MESOS", "linux_info": {"share_cgroups": False}}
IMAGES = {
    "variable": {"Env": ["PATH=/bin", "NVIDIA_VISIBLE_DEVICES=all"]},
    "label": {"Env": ["PATH=/bin"], "Labels": {"com.nvidia.volumes.needed": "nvidia_driver"}},
    "void": {"Env": ["PATH=/bin", "NVIDIA_VISIBLE_DEVICES=void"], "Labels": {"com.nvidia.volumes.needed": "nvidia_driver"}},
}


@pytest.fixture(scope="module")
def programs():
    with gpu_machine() as directory:
        yield directory


def assert_has_driver(node, name, compat_first=False):
    """1.11.0 always puts an image's compatibility libraries first; this build only if they are newer than the driver."""
    assert node.ask(name, "nvidia-smi") == f"driver {VERSION}"
    driver, compat = "/usr/local/nvidia/lib:/usr/local/nvidia/lib64", "/usr/local/cuda/compat"
    assert node.ask(name, "echo $PATH $LD_LIBRARY_PATH").split() == [
        "/bin:/usr/local/nvidia/bin",
        f"{compat}:{driver}" if compat_first else f"{driver}:{compat}",
    ]
    libraries = [f"{library}.so.{version}" for library in ("libcuda", "libnvidia-ml") for version in ("1", VERSION)]
    assert node.ask(name, "cd /usr/local/nvidia/lib64; for f in *.so.*; do test -s $f && echo $f; done").split() == libraries
    assert "Read-only" in node.ask(name, "echo >/usr/local/nvidia/new")


# upstream: NvidiaGpuTest.ROOT_CGROUPS_NVIDIA_GPU_VerifyDeviceAccess
def test_two_tasks_cannot_open_each_others_gpu_also_after_a_restart(target, programs):
    with gpu_agent(target, programs, **TWO_GPUS) as node:
        node.start("a", 1)
        node.start("b", 1)
        node.start("none", 0)
        expected = {"a": {1}, "b": {4}, "none": set()}
        assert {name: node.gpus(name) for name in expected} == expected
        assert node.can_open("none", "nvidiactl", 255) and node.can_open("none", "nvidia-uvm", 0)
        node.restart()
        assert {name: node.gpus(name) for name in expected} == expected
        # An agent that had forgotten the allocations would hand out the first GPU.
        node.kill("b")
        node.start("c", 1)
        assert (node.gpus("a"), node.gpus("c")) == ({1}, {4})


@long
def test_mesos_run_gets_the_gpus_that_it_asks_for(target, programs, tmp_path):
    with gpu_agent(target, programs, **TWO_GPUS) as node:
        node.batch.scheduler.close()
        mesos = Mesos(tmp_path, node.agent.master)
        mesos("run --gpus 2 -- true")
        assert [task["resources"]["gpus"] for task in mesos.json("task list --all")] == [2]

        if target == "ours":
            with mesos.running("run -- true") as (_, wait):
                assert "FrameworkInfo" not in wait("Add --gpus")


# upstream: NvidiaGpuTest.ROOT_CGROUPS_NVIDIA_GPU_DefaultExecutorVerifyDeviceAccess
@long
def test_all_gpus_are_discovered_and_the_tasks_of_a_pod_share_theirs(target, programs):
    with gpu_agent(target, programs) as node:
        assert node.agent.state()["resources"]["gpus"] == len(MINORS)
        node.start_in_pod("none", 0)
        assert node.gpus("none") == set()
        node.start_in_pod("a", 2)
        node.start("outside", 1)
        assert (node.gpus("none"), node.gpus("a"), node.gpus("outside")) == ({0, 1}, {0, 1}, {4})
        node.restart()
        node.kill("a")
        assert node.gpus("none") == set()
        node.start("next", 2)
        assert node.gpus("next") == {0, 1}


@long
@pytest.mark.ours_only("1.11.0 gives no GPU to a task with cgroups of its own")
def test_tasks_of_a_pod_with_their_own_cgroups_have_their_own_gpus(programs):
    with gpu_agent("ours", programs, **TWO_GPUS) as node:
        node.start_in_pod("a", 1, container=OWN_CGROUPS)
        node.start_in_pod("b", 1, container=OWN_CGROUPS)
        assert (node.gpus("a"), node.gpus("b")) == ({1}, {4})
        node.restart()
        node.kill("b")
        node.start("outside", 1)
        assert (node.gpus("a"), node.gpus("outside")) == ({1}, {4})
        node.kill("outside")
        node.start_in_pod("c", 1, container=OWN_CGROUPS)
        assert (node.gpus("a"), node.gpus("c")) == ({1}, {4})


@long
@pytest.mark.ours_only("1.11.0 forgets the first GPUs of a container that gets more")
def test_a_pod_that_has_grown_releases_all_its_gpus(programs):
    with gpu_agent("ours", programs, **TWO_GPUS) as node:
        for name, count in ("none", 0), ("a", 1), ("b", 1):
            node.start_in_pod(name, count)
        assert node.gpus("a") == {1, 4}
        node.kill("b")
        assert node.gpus("a") == {1}
        node.kill("a")
        node.start("outside", 2)
        assert (node.gpus("none"), node.gpus("outside")) == (set(), {1, 4})


# upstream: NvidiaGpuTest.ROOT_INTERNET_CURL_CGROUPS_NVIDIA_GPU_NvidiaDockerImage
@long
@pytest.mark.skipif(not pathlib.Path(dockerd.BUSYBOX).exists(), reason="not installed: busybox-static")
def test_images_get_the_device_nodes_and_on_request_the_driver(target, programs, tmp_path):
    files = [("bin/busybox", tarfile.REGTYPE, pathlib.Path(dockerd.BUSYBOX).read_bytes())]
    files += [(f"bin/{name}", tarfile.SYMTYPE, "busybox") for name in ("sh", "mkfifo", "mv", "mknod")]
    for name, config in IMAGES.items():
        library = f"libcuda.so.{'410.48' if name == 'label' else '384.81'}"
        compat = [(f"usr/local/cuda-10/compat/{library}", tarfile.REGTYPE, b""), ("usr/local/cuda-10/compat/libcuda.so.1", tarfile.SYMTYPE, library)]
        compat += [("usr/local/cuda", tarfile.SYMTYPE, "/usr/local/cuda-10")]
        images.forge(tmp_path, name, *files, *(compat if name != "void" else []), config=config)
    flags = {"image_providers": "docker", "docker_registry": tmp_path, "docker_store_dir": tmp_path / "store"}

    def image(name):
        return {"type": "MESOS", "mesos": {"image": {"type": "DOCKER", "docker": {"name": name}}}}

    with gpu_agent(target, programs, isolation=f"{ISOLATION},docker/runtime", **flags) as node:
        node.start("variable", 1, container=image("variable"))
        node.start_in_pod("label", 1, container=image("label"))
        node.start("void", 1, container=image("void"))
        assert [node.gpus(name) for name in IMAGES] == [{0}, {1}, {4}]
        assert_has_driver(node, "variable", compat_first=target == "upstream")
        assert_has_driver(node, "label", compat_first=True)
        nodes = ["/dev/nvidia-uvm", "/dev/nvidia0", "/dev/nvidia1", "/dev/nvidia4", "/dev/nvidiactl"]
        assert node.ask("void", "echo /dev/nvidia* /usr/local/* $PATH").split() == [*nodes, "/usr/local/*", "/bin"]


@long
@v1_only
@pytest.mark.ours_only("both builds take part")
def test_allocations_survive_a_takeover_and_a_rollback(programs):
    with gpu_agent("upstream", programs) as node:
        for name in "a", "b", "c":
            node.start(name, 1)
        preflight("agent", *node.successor("ours").arguments(), status=0)
        fewer = node.successor("ours")
        fewer.flags.update(TWO_GPUS)
        assert "Incompatible agent info" in str(preflight("agent", *fewer.arguments(), status=1)["PROBLEM"])
        node.restart("ours")
        node.kill("c")
        node.start("d", 1)
        assert [node.gpus(name) for name in "abd"] == [{0}, {1}, {4}]
        node.restart("upstream")
        node.kill("b")
        node.start("e", 1)
        assert [node.gpus(name) for name in "aed"] == [{0}, {1}, {4}]


@pytest.fixture
def docker_flags(programs):
    if dockerd.why_not():
        pytest.skip(dockerd.why_not())
    with own_network():
        try:
            daemon = dockerd.Dockerd().start()
        except dockerd.Unavailable as why:
            pytest.skip(str(why))
        yield {"containerizers": "docker,mesos", "docker_socket": dockerd.SOCKET}
        daemon.stop()


def in_docker(image=dockerd.IMAGE, volumes=(), **more):
    return {"type": "DOCKER", "docker": {"image": image, **more}, "volumes": list(volumes)}


@long
@pytest.mark.ours_only("1.11.0 passes no GPU to Docker")
def test_docker_tasks_share_the_allocator_and_keep_their_gpus(programs, docker_flags):
    dockerd.make_image("compat/cuda:1", changes=[f"ENV {entry}" for entry in IMAGES["variable"]["Env"]])
    with gpu_agent("ours", programs, **docker_flags) as node:
        node.start("a", 1, container=in_docker("compat/cuda:1"))
        node.start("b", 1)
        own_driver = [{"host_path": str(programs), "container_path": "/usr/local/nvidia", "mode": "RO"}]
        node.start("c", 1, container=in_docker("compat/cuda:1", own_driver))
        misleading = {"key": "label", "value": "org.apache.mesos.gpus=|/dev/nvidia7"}
        node.start("none", 0, container=in_docker(parameters=[misleading]))
        assert [node.gpus(name) for name in ("a", "b", "c", "none")] == [{0}, {1}, {4}, set()]
        assert node.can_open("a", "nvidiactl", 255)
        assert pathlib.Path("/dev/char/195:255").samefile("/dev/nvidiactl")
        assert_has_driver(node, "a")
        assert node.ask("c", "ls /usr/local/nvidia") == "nvidia-smi"
        node.restart()
        assert "minor numbers {7}" not in node.agent.log()
        node.kill("c")
        node.start("d", 1)
        node.kill("b")
        node.start("e", 1, container=in_docker())
        assert [node.gpus(name) for name in "aed"] == [{0}, {1}, {4}]
        links = "mkdir -p /usr/local/10/compat; cd /usr/local; ln -s /usr/local/10 cuda; cd cuda/compat; ln -s libcuda.so.410.48 libcuda.so.1"
        dockerd.docker("run", "--name=newer", "--network=none", "compat/cuda:1", "sh", "-ec", f"{links}; touch libcuda.so.410.48")
        dockerd.docker("commit", "newer", "compat/cuda:2")
        node.kill("e")
        node.start("newer", 1, container=in_docker("compat/cuda:2"))
        assert_has_driver(node, "newer", compat_first=True)


@long
@pytest.mark.ours_only("1.11.0 passes no GPU to Docker")
def test_an_executor_in_docker_loses_the_gpu_of_a_task_that_ended_but_not_a_device_that_it_named(programs, docker_flags):
    def start(name, gpus, **more):
        def launch(offer):
            container = in_docker(volumes=HOST_FILES, **more)
            task = custom_task(name, offer, node.batch.scheduler.framework_id, "v0_executor.py", name, container=container)
            task["executor"]["command"]["value"] = f"({serve(name)}) & cd $MESOS_SANDBOX; {task['executor']['command']['value']}"
            return {"type": "LAUNCH", "launch": {"task_infos": [with_gpus(task, gpus)]}}

        node.run(name, launch)

    with gpu_agent("ours", programs, **TWO_GPUS, **docker_flags) as node:
        start("allocated", 1)
        start("named", 0, parameters=[{"key": "device", "value": "/dev/nvidia0"}])
        node.restart()
        assert (node.gpus("allocated"), node.gpus("named")) == ({1}, {0})
        node.kill("allocated")
        node.kill("named")
        node.start("next", 2)
        assert [node.gpus(name) for name in ("allocated", "named", "next")] == [set(), {0}, {1, 4}]


@long
@pytest.mark.ours_only("1.11.0 counts GPUs for Docker without the isolator")
def test_without_the_isolator_gpus_are_only_a_number(programs, docker_flags):
    with gpu_agent("ours", programs, isolation="filesystem/linux", resources=f"{RESOURCES};gpus:8", **docker_flags) as node:
        node.start("docker", 4, container=in_docker())
        node.start("mesos", 1)
        assert (node.gpus("docker"), node.gpus("mesos")) == (set(), set(MINORS))
        assert "offered but not isolated" in node.agent.log()


def arguments(directory, **flags):
    usual = {"launcher": "linux", "isolation": ISOLATION, "resources": RESOURCES}
    return clusters.OurAgent(f"127.0.0.1:{free_port()}", usual | flags, directory=directory).arguments()


def assert_refused(arguments, text, **environment):
    """By the agent and by mesos-preflight."""
    command = [clusters.OurAgent.program, *arguments]
    agent = subprocess.run(command, capture_output=True, text=True, timeout=60, env=clusters.plain_environment() | environment)
    assert agent.returncode == 1 and text in agent.stderr, agent
    problems = preflight("agent", *arguments, status=1, **environment)["PROBLEM"]
    assert sum(text in problem for problem in problems) == 1, problems


REFUSED = {
    "cannot be set without also setting `--nvidia_gpu_devices`": {"resources": "gpus:1"},
    "specifies 0 GPUs": {"resources": json.dumps([{"name": "gpus", "type": "SCALAR", "scalar": {"value": 0}}]), "nvidia_gpu_devices": "0"},
    "names GPU 3, but this machine has 3": {"resources": "gpus:1", "nvidia_gpu_devices": "3"},
    "can only be specified if the `--isolation` flag contains": TWO_GPUS | {"isolation": "posix/cpu"},
    "'cgroups/devices' or 'cgroups/all' isolator must be enabled": {"isolation": "filesystem/linux,gpu/nvidia"},
    "'filesystem/linux' isolator must be enabled": {"isolation": "cgroups/devices,gpu/nvidia"},
}


@pytest.mark.ours_only("mesos-preflight is ours")
@pytest.mark.needs("mesos-preflight")
def test_the_agent_and_preflight_refuse_the_same_flags_and_machines(programs, tmp_path):
    for text, flags in REFUSED.items():
        assert_refused(arguments(tmp_path, **flags), text)
    usual = arguments(tmp_path, **TWO_GPUS)
    assert_refused(usual, "NVML failed", SIMULATED_NVML_UNLOADED="1")
    for path, text in (programs.parent / "lib", "NVML is not available"), ("/dev/nvidiactl", "load the Nvidia kernel module"):
        run("mv", path, f"{path}.away")
        try:
            assert_refused(usual, text)
        finally:
            run("mv", f"{path}.away", path)


@long
def test_a_missing_device_for_unified_memory_is_created_by_nvidia_modprobe(target, programs):
    run("mv", "/dev/nvidia-uvm", "/dev/unloaded")
    (programs / "nvidia-modprobe").write_text('#!/bin/sh\ntest "$*" = "-u -c 0" && mv /dev/unloaded /dev/nvidia-uvm\n')
    (programs / "nvidia-modprobe").chmod(0o755)
    with gpu_agent(target, programs) as node:
        node.start("t", 1)
        assert node.ask("t", "test -c /dev/nvidia-uvm && echo created") == "created"
        assert node.can_open("t", "nvidia-uvm", 0)
