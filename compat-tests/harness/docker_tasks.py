"""The Docker daemon as a fixture, and the containers and flags of suites that use it."""

import os
import pathlib
import shutil
import sys
from collections.abc import Iterator
from typing import Any

import pytest

from formats.machine import own_network

from . import dockerd, messages, secured
from .batch import Json
from .cgroups import why_not
from .cluster import BIN_DIR, CACHE, REPOSITORY
from .dockerd import IMAGE

# What Python needs, and the program of the executor.
HOST_FILES = [{"host_path": path, "container_path": path, "mode": "RO"} for path in sorted(
    {"/usr", "/lib", "/lib64", "/bin", str(REPOSITORY), str(CACHE.resolve()),
     os.path.realpath(sys.prefix), sys.base_prefix})]
HOST_FILES += [{"host_path": str(file), "container_path": str(file), "mode": "RO"}
               for file in secured.executor_files()]
REASON = why_not() or dockerd.why_not()
IMAGES = {"isolation": "filesystem/linux,docker/runtime,disk/du", "image_providers": "docker"}


def running_daemon() -> Iterator[dockerd.Dockerd]:
    """Starts before the agents, which ask it for containers and share its network."""
    # Executors in containers cannot compile the schema, because their cache is read-only.
    messages.pool()

    with own_network():
        try:
            started = dockerd.Dockerd().start()
        except dockerd.Unavailable as why:
            pytest.skip(str(why))
        yield started
        started.stop()


#: For all cases of the suite that imports it.
daemon = pytest.fixture(running_daemon, name="daemon", scope="module", autouse=True)
#: For a single case.
docker_daemon = pytest.fixture(running_daemon, name="docker_daemon")


def container(volumes: Any = (), more: Any = None, **info: Any) -> Json:
    return dict({"type": "DOCKER", "docker": dict(dict(image=IMAGE), **info), "volumes": list(volumes)}, **(more or {}))


def make_mesos_image(name: str) -> None:
    """For `--docker_mesos_image`."""
    programs = [BIN_DIR / program for program in ("mesos-docker-executor", *secured.HELPERS)]
    dockerd.make_image(name, [shutil.which("docker"), *programs, *secured.executor_files()])


def text_of(path: pathlib.Path) -> bytes:
    try:
        return path.read_bytes()
    except OSError:
        return b""
