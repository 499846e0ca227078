"""Tasks with Docker or an image that bring TLS variables, on an agent that accepts only TLS."""

import shutil

import pytest

from harness import dockerd, guarded
from harness.cluster import BIN_DIR
from harness.docker_tasks import REASON, container, daemon  # noqa: F401
from harness.long import long
from harness.tls_cluster import settings, site  # noqa: F401

# ruff: noqa: F811
pytestmark = [
    pytest.mark.skipif(bool(REASON or guarded.REASON), reason=str(REASON or guarded.REASON)),
    pytest.mark.ours_only("Apache Mesos gives the task's variables to its executor"),
]
DOCKER = {"containerizers": "docker", "docker_socket": dockerd.SOCKET}
#: The executor must not read the files that a task names.
OWN = {"LIBPROCESS_SSL_ENABLED": "true", "LIBPROCESS_SSL_KEY_FILE": "/nowhere"}


def run_env(site, task_container, **flags):
    """The last status of a task that prints its variables."""
    site.start(**{"executor_environment_variables": "{}"} | flags)
    site.batch.launch(["task"], {"value": "env"} | guarded.variables(**OWN),
                      container=task_container)
    return site.batch.wait(["task"])[0]


def assert_finished_with_its_own_variables(site, status):
    assert status["state"] == "TASK_FINISHED", status

    [stdout] = site.agent.work_dir.glob("slaves/*/frameworks/*/executors/task/runs/latest/stdout")
    lines = [line for line in stdout.read_text().splitlines() if "SSL_" in line]
    assert dict(line.split("=", 1) for line in lines) == OWN


def assert_explained(status, cause):
    assert status["state"] == "TASK_FAILED", status
    assert cause in status["message"] and "--executor_environment_variables" in status["message"]


@pytest.fixture
def image_flags(tmp_path):
    dockerd.docker("tag", dockerd.IMAGE, "plain")
    dockerd.docker("save", "--output", tmp_path / "plain.tar", "plain")
    root = f"task-tls-{dockerd.BRIDGE}"
    yield {
        "launcher": "linux",
        "isolation": "filesystem/linux,docker/runtime",
        "cgroups_root": root,
        "image_providers": "docker",
        "docker_registry": tmp_path,
        "docker_store_dir": tmp_path / "store",
    }
    guarded.remove_cgroups(root)


def test_only_the_executor_of_an_image_gets_the_agents_settings(image_flags, site):
    assert_finished_with_its_own_variables(site, run_env(site, guarded.image(), **image_flags))


def test_only_the_docker_executor_gets_the_agents_settings(site):
    assert_finished_with_its_own_variables(site, run_env(site, container(), **DOCKER))


def test_another_program_in_the_executors_place_does_not_get_them(site):
    wrapper = f'#!/bin/sh\nexec {BIN_DIR}/mesos-docker-executor "$@"\n'
    (site.helpers / "mesos-docker-executor").write_text(wrapper)

    assert_explained(run_env(site, container(), **DOCKER), "older or custom")


def test_the_operators_settings_are_not_replaced(site):
    flags = DOCKER | {"executor_environment_variables": '{"LIBPROCESS_SSL_ENABLED": "false"}'}

    assert_explained(run_env(site, container(), **flags), "do not enable TLS")


@long
def test_an_executor_in_a_container_does_not_get_them(site):
    programs = [shutil.which("docker"), site.helpers / "mesos-docker-executor"]
    dockerd.make_image("compat/mesos:1", programs)

    status = run_env(site, container(), docker_mesos_image="compat/mesos:1", **DOCKER)

    assert_explained(status, "--docker_mesos_image")


@long
def test_an_executor_in_a_container_uses_the_settings_of_its_image(site):
    programs = [site.helpers / name for name in ("mesos-docker-executor", "mesos-tls-relay")]
    files = site.directory / "executor"
    changes = [f"ENV {name}={value}" for name, value in settings(files).items()]
    dockerd.make_image("compat/mesos:2", [shutil.which("docker"), *programs], [files], changes)

    status = run_env(site, container(), docker_mesos_image="compat/mesos:2", **DOCKER)

    assert_finished_with_its_own_variables(site, status)
