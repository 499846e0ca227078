"""A container with a GPU finds the driver in any image, in a pod and with either containerizer."""

import contextlib
import itertools
import shutil

import pytest

from formats.machine import own_network
from harness import cluster as clusters
from harness import dockerd
from harness.cgroups import why_not
from harness.gpu_machine import VERSION, gpu_machine
from harness.gpu_tasks import ISOLATION, gpu_agent, serve
from harness.long import long
from suites.containers.support.gpu_images import COMPATIBILITY, CUDA, GEFORCE, TESLA, Image

REASON = why_not() or dockerd.why_not()
pytestmark = [
    pytest.mark.skipif(bool(REASON), reason=str(REASON)),
    pytest.mark.skipif(not shutil.which("gcc"), reason="needs gcc"),
    pytest.mark.needs("mesos-master", "mesos-agent", *clusters.Cluster.HELPERS),
    pytest.mark.ours_only("1.11.0 gives the driver only to images that ask, by variables"),
]
EACH_KIND = pytest.mark.parametrize("kind", ["mesos", "pod", "docker"])
LOAD = "/bin/load libcuda.so.1"
NUMBERS = itertools.count()


@pytest.fixture(scope="module")
def programs():
    with gpu_machine() as directory, own_network():
        try:
            runtime = f"--add-runtime=nvidia={shutil.which('runc')}"
            daemon = dockerd.Dockerd().start(runtime)
        except dockerd.Unavailable as why:
            pytest.skip(str(why))
        yield directory
        daemon.stop()


class Site:
    def __init__(self, node, directory):
        self.node, self.directory = node, directory

    def image(self):
        return Image(self.directory, f"image{next(NUMBERS)}")

    @contextlib.contextmanager
    def task(self, kind, image, gpus=1, volumes=(), options=None, **command):
        """Yields a function that runs a line of shell in the task, and returns its words."""
        name = f"task{next(NUMBERS)}"
        if kind == "docker":
            parameters = [{"key": key, "value": value} for key, value in (options or {}).items()]
            container = {"type": "DOCKER", "docker": {"image": image, "parameters": parameters}}
        else:
            found = {"type": "DOCKER", "docker": {"name": image}}
            container = {"type": "MESOS", "mesos": {"image": found}}

        start = self.node.start_in_pod if kind == "pod" else self.node.start
        command = {"value": serve(name)} | command
        start(name, gpus, command, container=container | {"volumes": list(volumes)})
        try:
            yield lambda line: self.node.ask(name, line).split()
        finally:
            self.node.kill(name)


@contextlib.contextmanager
def started(programs, directory, brand=TESLA, **flags):
    flags |= {
        "containerizers": "docker,mesos",
        "docker_socket": dockerd.SOCKET,
        "isolation": f"{ISOLATION},docker/runtime",
        "image_providers": "docker",
        "docker_registry": directory,
        "docker_store_dir": directory / "store",
    }
    with gpu_agent("ours", programs, {"SIMULATED_NVML_BRAND": str(brand)}, **flags) as node:
        yield Site(node, directory)


@pytest.fixture(scope="module")
def site(programs, tmp_path_factory):
    with started(programs, tmp_path_factory.mktemp("images")) as site:
        yield site


def assert_finds_driver(ask):
    for prefix in "", "env -i", "env LD_LIBRARY_PATH=/app":
        assert ask(f"{prefix} {LOAD} libcuda.so libnvidia-ml.so.1") == ["host"] * 3
    assert ask("nvidia-smi; env -i /bin/sh -c nvidia-smi") == ["driver", VERSION] * 2


def volume(host_path, container_path, mode="RO"):
    return {"host_path": str(host_path), "container_path": container_path, "mode": mode}


@EACH_KIND
def test_a_plain_image_finds_the_driver_and_keeps_its_own_libraries(site, kind):
    image = site.image()
    image.add_library("opt/lib/libown.so.1.0", "own")
    image.add_library("opt/lib/glibc-hwcaps/x86-64-v2/libfast.so.1.0", "fast")
    image.cache("opt/lib")
    own = "/bin/load libown.so.1 libfast.so.1"
    with site.task(kind, image.publish(), gpus=0) as ask:
        before = ask(own)
        assert before[0] == "own"
        assert ask(f"{LOAD}; echo $LD_LIBRARY_PATH /usr/*") == ["missing", "/usr/*"]

    with site.task(kind, image.name) as ask:
        assert_finds_driver(ask)
        assert ask(own) == before
        if kind != "docker":
            assert "libcuda.so.1" in ask("ldconfig -p")

        # Package managers run it, and fail with it.
        assert ask("ldconfig && echo works") == ["works"]
        assert_finds_driver(ask)


@long
@EACH_KIND
def test_any_user_finds_the_driver_with_its_own_variables_in_an_image_without_a_cache(site, kind):
    variables = {"variables": [{"name": "LD_LIBRARY_PATH", "value": "/app"}]}
    user = {"options": {"user": "65534"}} if kind == "docker" else {"user": "nobody"}
    with site.task(kind, site.image().publish(*CUDA), environment=variables, **user) as ask:
        assert ask("echo $LD_LIBRARY_PATH; busybox id -u") == ["/app", "65534"]
        assert_finds_driver(ask)


@long
@EACH_KIND
@pytest.mark.parametrize("layout", ["new", "compat"])
def test_the_driver_precedes_a_stub_in_the_images_cache(site, kind, layout):
    image = site.image()
    image.add_library("opt/stubs/libcuda.so.1.0", "stub")
    image.cache("opt/stubs", layout=layout)
    with site.task(kind, image.publish()) as ask:
        assert_finds_driver(ask)


@long
def test_a_read_only_root_gets_the_driver_and_stays_read_only(programs, tmp_path):
    with started(programs, tmp_path, image_provisioner_backend="bind") as site:
        image = site.image()
        image.cache()
        image.publish()
        for kind in "mesos", "pod", "docker":
            with site.task(kind, image.name, options={"read-only": "true"}) as ask:
                assert_finds_driver(ask)
                assert "Read-only" in ask("touch /etc/new")
        assert list(tmp_path.glob("store/**/libcuda*")) == []


@long
@EACH_KIND
def test_no_link_leads_out_of_the_image(site, kind, tmp_path):
    (tmp_path / "cache").write_text("the host's")
    image = site.image()
    image.cache()
    image.path("etc/ld.so.cache").move(image.path(f"{tmp_path}/cache"))
    image.path("etc/ld.so.cache").symlink_to(tmp_path / "cache")
    image.path("usr/bin").symlink_to(f"../../../../../../../../../../../../../..{tmp_path}")
    image.path("bin/nvidia-smi").symlink_to(tmp_path / "nvidia-smi")
    with site.task(kind, image.publish()) as ask:
        assert_finds_driver(ask)
    assert {file.name: file.read_text() for file in tmp_path.iterdir()} == {"cache": "the host's"}


@long
@EACH_KIND
def test_a_task_keeps_its_own_driver_and_its_volumes_get_no_file(site, kind, tmp_path):
    own = site.image()
    own.add_library("driver/lib64/libcuda.so.1.0", "own")
    image = site.image().publish(*CUDA)
    with site.task(kind, image, volumes=[volume(own.root / "driver", "/usr/local/nvidia")]) as ask:
        assert ask(f"{LOAD}; env -i {LOAD}") == ["own", "missing"]

    volumes = [volume(tmp_path, path, "RW") for path in ("/usr/bin", "/usr/local")]
    with site.task(kind, site.image().publish(), volumes=volumes) as ask:
        assert_finds_driver(ask)
    assert list(tmp_path.iterdir()) == []


@long
@EACH_KIND
def test_the_images_own_files_and_the_targets_of_its_links_stay(site, kind):
    image = site.image()
    image.path("usr/local/nvidia/own").touch()
    image.path("usr/bin/nvidia-smi").symlink_to("/bin/busybox")
    directory = next(image.root.rglob("libc.so.6")).parent
    (directory / "libcuda.so").symlink_to("/usr/local/nvidia/lib/libcuda.so")
    with site.task(kind, image.publish()) as ask:
        assert ask(f"env -i {LOAD}; ls /usr/local/nvidia") == ["host", "own"]

    linked = site.image()
    linked.add_compatibility([390])
    link = linked.root / directory.relative_to(image.root) / "libcuda.so"
    link.symlink_to(f"/{COMPATIBILITY}/libcuda.so.1")
    with site.task(kind, linked.publish(*CUDA)) as ask:
        assert ask(f"{LOAD} libcuda.so") == ["compat"] * 2


@long
@EACH_KIND
def test_a_volume_for_the_drivers_programs_leaves_its_libraries(site, kind, tmp_path):
    volumes = [volume(tmp_path, "/usr/local/nvidia/bin")]
    with site.task(kind, site.image().publish(*CUDA), volumes=volumes) as ask:
        assert ask(f"{LOAD}; env -i {LOAD}") == ["host"] * 2


@long
def test_a_package_can_replace_the_drivers_library_in_a_mesos_container(site):
    image = site.image().publish(*CUDA)
    with site.task("mesos", image) as ask:
        replace = "for f in /lib*/libcuda.so.1 /lib*/*/libcuda.so.1; do touch new; mv new $f; done"
        assert "busy" not in ask(replace)
        assert ask(f"{LOAD}; env -i {LOAD}") == ["host", "missing"]
    with site.task("mesos", image, gpus=0) as ask:
        assert ask(f"{LOAD}; env -i {LOAD}") == ["host", "missing"]


@long
def test_a_docker_task_keeps_the_library_path_in_its_file_of_variables(site, tmp_path):
    (tmp_path / "variables").write_text("LD_LIBRARY_PATH=/app\n")
    options = {"env-file": str(tmp_path / "variables")}
    with site.task("docker", site.image().publish(), options=options) as ask:
        assert ask(f"echo $LD_LIBRARY_PATH; {LOAD}") == ["/app", "host"]


@long
@EACH_KIND
def test_only_the_images_variable_declines_the_driver(site, kind):
    with site.task(kind, site.image().publish("NVIDIA_VISIBLE_DEVICES=void")) as ask:
        assert ask(LOAD) == ["missing"]
    variables = {"variables": [{"name": "NVIDIA_VISIBLE_DEVICES", "value": "void"}]}
    with site.task(kind, site.image().publish(), environment=variables) as ask:
        assert_finds_driver(ask)


@long
def test_nvidias_runtime_gets_the_system_directories_if_it_will_mount_the_driver(site):
    options = {"runtime": "nvidia"}
    with site.task("docker", site.image().publish(*CUDA), options=options) as ask:
        assert ask(f"{LOAD}; env -i {LOAD}") == ["host", "missing"]
    with site.task("docker", site.image().publish(), options=options) as ask:
        assert_finds_driver(ask)


@long
@EACH_KIND
def test_a_library_for_forward_compatibility_comes_first_if_it_lists_the_branch(site, kind):
    listed, unlisted = site.image(), site.image()
    listed.add_compatibility([384, 390])
    with site.task(kind, listed.publish(*CUDA)) as ask:
        assert ask(f"{LOAD} libnvidia-ml.so.1") == ["compat", "host"]
        if kind != "docker":
            assert ask(f"env -i {LOAD}; ldconfig; env -i {LOAD}") == ["compat"] * 2

    unlisted.add_compatibility([384])
    unlisted.cache(COMPATIBILITY)
    with site.task(kind, unlisted.publish("NVIDIA_VISIBLE_DEVICES=all")) as ask:
        assert_finds_driver(ask)


@long
@pytest.mark.parametrize(("brand", "origins"), [(GEFORCE, "host host"), (0, "host compat")])
def test_on_another_card_it_comes_last_and_in_doubt_the_images_order_stays(
    programs, tmp_path, brand, origins
):
    with started(programs, tmp_path, brand) as site:
        for variables, origin in zip([CUDA, CUDA[:1]], origins.split(), strict=True):
            image = site.image()
            image.add_compatibility([390])
            image.publish(*variables)
            for kind in "mesos", "docker":
                with site.task(kind, image.name) as ask:
                    assert ask(LOAD) == [origin]


@long
def test_an_executor_keeps_the_library_path_that_the_agent_gives_it(programs, tmp_path):
    variables = '{"LD_LIBRARY_PATH": "/opt/mesos"}'
    with (
        started(programs, tmp_path, executor_environment_variables=variables) as site,
        site.task("mesos", site.image().publish(in_docker=False)) as ask,
    ):
        assert ask("echo $LD_LIBRARY_PATH") == ["/opt/mesos"]
        assert_finds_driver(ask)
