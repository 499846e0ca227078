"""What docker's clients of today expect, with each client on the PATH; and what a task cannot get from docker."""

import json
import os
import pathlib
import shutil
from collections.abc import Iterator

import pytest

from harness import dockerd, guarded
from harness.cni import addresses
from harness.docker_tasks import REASON, container, daemon, text_of  # noqa: F401
from harness.images import AUTH
from harness.linux_agent import LinuxAgent, linux_agent
from harness.scripted_registry import Registry

pytestmark = [pytest.mark.skipif(bool(REASON), reason=str(REASON)), pytest.mark.ours_only("deliberate differences: see docs/differences.md")]
CLIENTS = sorted({os.path.realpath(found) for directory in os.get_exec_path() if (found := shutil.which("docker", path=directory))})
DOCKER = {"containerizers": "docker", "docker_socket": dockerd.SOCKET}


@pytest.fixture(scope="module")
def registry() -> Iterator[Registry]:
    with Registry() as made:
        made.demand(AUTH)
        yield made


@pytest.fixture(scope="module", params=CLIENTS or ["docker"])
def site(request: pytest.FixtureRequest, registry: Registry) -> Iterator[LinuxAgent]:
    with linux_agent(None, docker=request.param, docker_config=json.dumps({registry.address: {"auth": AUTH}}), **DOCKER) as made:
        yield made


def test_a_parameter_names_the_network_and_the_address_is_found(site: LinuxAgent) -> None:
    task = site.launch("ip -o -4 address show eth0; sleep 1000", container(parameters=[{"key": "net", "value": "bridge"}]))
    [[address]] = addresses(site.reaches(task, "TASK_RUNNING"))
    assert f"inet {address}/" in site.agent.until(lambda: site.output(task), 20, "the task has looked")
    dockerd.docker("kill", *dockerd.docker("ps", "-q").split())


def test_credentials_in_the_old_format_are_used(site: LinuxAgent, registry: Registry, tmp_path: pathlib.Path) -> None:
    assert site.run("echo agent", container(image=registry.publish("old"), force_pull_image=True)) == "agent\n"
    with Registry() as other:
        other.demand("YTpi")
        (tmp_path / ".dockercfg").write_text(json.dumps({other.address: {"auth": "YTpi"}}))
        assert site.run("echo task", container(image=other.publish("old")), uris=[{"value": str(tmp_path / ".dockercfg")}]) == "task\n"


def test_variables_arrive_unchanged_and_are_in_no_list_of_arguments(site: LinuxAgent) -> None:
    values = {"PLAIN": ' "hush" #=\\ é ', "EMPTY": "", "TLS_KEY": "hush\nhush\r", "APP_YAML": "hush:\n", "LINES_OF_TEXT": "hush\nb"}
    variables = [{"name": name, "value": value} for name, value in values.items()]
    task = site.launch("sleep 1000", container(), environment={"variables": variables})
    name = f"mesos-{site.reaches(task, 'TASK_RUNNING')['container_status']['container_id']['value']}"
    (arguments,) = (text for text in map(text_of, pathlib.Path("/proc").glob("[0-9]*/cmdline")) if f"--name\0{name}".encode() in text)
    dockerd.docker("kill", name)
    assert b"hush" not in arguments
    assert {f"{key}={value}" for key, value in values.items()} < set(json.loads(dockerd.docker("inspect", name))[0]["Config"]["Env"])


@pytest.mark.parametrize("site", CLIENTS[:1], indirect=True)
@pytest.mark.parametrize("kind", ["HTTP", "TCP"])
def test_a_check_connects_as_the_user_of_its_task(site: LinuxAgent, kind: str) -> None:
    user = guarded.user_of_check(kind, lambda check: site.launch("sleep 1000", container(), check=check, user="nobody"))
    dockerd.docker("kill", *dockerd.docker("ps", "-q").split())
    assert user == guarded.NOBODY


def test_with_docker_unprivileged_a_container_is_no_more_than_its_user(tmp_path: pathlib.Path) -> None:
    place = {"container_path": "/there", "mode": "RO"}
    refused = {
        "a privileged container": container(privileged=True),
        "the docker parameter 'user'": container(parameters=[{"key": "user", "value": "0"}]),
        "the host path 'link'": container([place | {"host_path": "link"}]),
        f"the host path '{tmp_path}'": container([{**place, "source": {"type": "DOCKER_VOLUME", "docker_volume": {"name": str(tmp_path)}}}]),
        "the option '--help' as an image": container(image="--help"),
    }
    with linux_agent(None, docker_unprivileged="true", docker_kill_orphans="false", **DOCKER) as site:
        for what, asked in refused.items():
            status = site.reaches(site.launch("true", asked, user="nobody"), "TASK_FAILED")
            assert f"may not use {what}: the agent runs with --docker_unprivileged" in status["message"]
        look, labelled = "id -u; grep NoNewPrivs /proc/self/status", container(parameters=[{"key": "label", "value": "a=b"}])
        assert site.run(look, labelled, user="nobody").split() == ["65534", "NoNewPrivs:", "1"]
        assert site.run(look, refused["the docker parameter 'user'"], user="root").split() == ["0", "NoNewPrivs:", "0"]


@pytest.mark.skipif(not shutil.which("logrotate"), reason="needs logrotate")
def test_the_user_of_a_container_and_the_logger_both_write_in_the_sandbox() -> None:
    with linux_agent(
        None, docker_kill_orphans="false", **guarded.logrotate(max_stderr_size="16KB", logrotate_stderr_options="rotate 9"), **DOCKER
    ) as site:
        assert site.run("seq 10000 >&2; id -u", container(parameters=[{"key": "user", "value": "1000"}]), user="nobody") == "1000\n"
        site.agent.until(lambda: list(site.agent.work_dir.glob("slaves/**/stderr.2")), 30, "the log is rotated")


def test_proxy_variables_of_a_task_override_the_docker_configuration(tmp_path: pathlib.Path) -> None:
    proxies = dict.fromkeys(["httpProxy", "httpsProxy", "ftpProxy", "noProxy"], "machine.invalid")
    (tmp_path / "config.json").write_text(json.dumps({"proxies": {"default": proxies}}))
    own = guarded.variables(no_proxy="own", HTTP_PROXY="", HTTPS_PROXY="http://me:hush@own.invalid")
    environment = json.dumps({"DOCKER_CONFIG": str(tmp_path)})
    with linux_agent(None, docker_kill_orphans="false", docker=dockerd.COMMAND, executor_environment_variables=environment, **DOCKER) as site:
        printed = site.run("echo $no_proxy,$HTTP_PROXY,$HTTPS_PROXY,$FTP_PROXY", container(), **own)
    assert printed == "own,,http://me:hush@own.invalid,machine.invalid\n"
    assert "hush" not in str(dockerd.calls("run"))


def test_a_failed_pull_with_fetched_settings_names_the_guard(site: LinuxAgent, registry: Registry, tmp_path: pathlib.Path) -> None:
    (tmp_path / ".dockercfg").write_text("{}")
    task = site.launch("true", container(image=f"{registry.address}/missing"), uris=[{"value": str(tmp_path / ".dockercfg")}])
    assert "--disabled_guards=docker_home" in site.reaches(task, "TASK_FAILED")["message"]


@pytest.mark.parametrize("force_pull", [False, True])
def test_an_image_that_looks_like_an_option_never_reaches_docker(force_pull: bool) -> None:
    image = "--format=option:1"
    flags = {"docker_kill_orphans": "false", "docker": dockerd.COMMAND}
    with linux_agent(None, **flags, **DOCKER) as site:
        task = site.launch("true", container(image=image, force_pull_image=force_pull))
        message = site.reaches(task, "TASK_FAILED")["message"]
        assert site.run("echo ran", container()) == "ran\n"

    assert f"Invalid image '{image}': Docker would read a name that starts with '-'" in message
    calls = [call for name in ("inspect", "pull", "create", "run") for call in dockerd.calls(name)]
    assert calls and [call for call in calls if image in call] == []


def test_neither_the_version_of_the_client_nor_container_config_is_needed(tmp_path: pathlib.Path) -> None:
    client = tmp_path / "docker"
    client.write_text(f"""#!/bin/bash
set -o pipefail
case "$*" in
  *--version) echo "Docker version 1.7.1, build 786b29d" ;;
  *--format*) exec {CLIENTS[0]} "$@" ;;
  *" inspect "*) {CLIENTS[0]} "$@" | jq 'map(del(.ContainerConfig))' ;;
  *) exec {CLIENTS[0]} "$@" ;;
esac
""")
    client.chmod(0o755)
    with linux_agent(None, docker_kill_orphans="false", docker=client, **DOCKER) as site:
        assert site.run("echo works", container()) == "works\n"
