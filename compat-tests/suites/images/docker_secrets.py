"""Without a resolver, a Docker container gets each of its secrets, or does not start."""

import base64
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from harness import dockerd
from harness.batch import Json
from harness.cluster import BIN_DIR, plain_environment
from harness.docker_tasks import REASON, container, daemon  # noqa: F401
from harness.linux_agent import LinuxAgent, linux_agent, secret
from harness.long import long
from harness.plugins import Plugin, modules
from harness.preflight import preflight
from harness.scripted_registry import Registry
from harness.secret_tasks import environment, reference
from harness.tasks import command_task
from harness.waiting import eventually

pytestmark = [
    pytest.mark.skipif(bool(REASON), reason=str(REASON)),
    pytest.mark.ours_only("Apache Mesos leaves these secrets out"),
]
DOCKER: dict[str, Any] = {
    "containerizers": "docker",
    "docker_socket": dockerd.SOCKET,
    "docker": dockerd.COMMAND,
}
HOOK = """
    def DecorateDockerLaunch(request, context):
        return dict(task_environment=dict(variables=[dict(name="HOOKED", value="supplied")]))
"""
#: It ignores the variable with the secrets, and refuses a flag that Apache Mesos lacks.
LIKE_APACHES_EXECUTOR = """#!/bin/sh
case "$*" in *--hide_variables*) exit 1 ;; esac
exec env -u MESOS_TASK_SECRETS {} "$@"
"""


@pytest.fixture(scope="module")
def site() -> Iterator[LinuxAgent]:
    with linux_agent(None, **DOCKER) as made:
        yield made


def launch_executor(site: LinuxAgent, name: str, variables: Json) -> None:
    """A custom executor that writes its variable A, and never registers."""
    command = {"value": 'echo "$A" > $MESOS_SANDBOX/out; sleep 1000', "environment": variables}
    executor = {"executor_id": {"value": name}, "command": command, "container": container()}

    def operations(offer: Json) -> list[Json]:
        task = command_task(name, offer, "unused", executor=executor)
        del task["command"]
        return [{"type": "LAUNCH", "launch": {"task_infos": [task]}}]

    site.batch.accept(operations)


def test_a_value_reaches_the_task_and_no_argument_log_or_status(site: LinuxAgent) -> None:
    variables = environment(A=secret("hunter2"), URL=secret("hunter2\n"))
    variables["variables"].append({"name": "ID_RSA", "value": "plain\nkey"})
    task = site.launch('echo "$A,$URL,$ID_RSA"; sleep 1000', container(), environment=variables)
    inspected = base64.b64decode(site.reaches(task, "TASK_RUNNING")["data"]).decode()
    expected = "hunter2,hunter2\n,plain\nkey\n"
    eventually(lambda: site.output(task) == expected, 60, "it has its variables")
    assert "ID_RSA=" not in str(dockerd.calls("run"))

    (stderr,) = site.agent.work_dir.glob(f"slaves/*/*/*/executors/{task}/runs/latest/stderr")
    texts = [inspected, stderr.read_text(), site.agent.log(), str(dockerd.calls("run"))]
    assert [text for text in texts if "hunter2" in text] == []
    site.kill(task)


def test_a_variable_that_a_wrapper_drops_fails_its_task(tmp_path: Path) -> None:
    wrapper = tmp_path / "docker"
    wrapper.write_text(f'#!/bin/sh\nexec env -u LOST {dockerd.COMMAND} "$@"\n')
    wrapper.chmod(0o755)

    with linux_agent(None, **DOCKER | {"docker": wrapper}) as site:
        kept = environment(KEPT=secret("a\nb"), LOST=secret("one line"))
        task = site.launch('echo "$KEPT,$LOST"', container(), environment=kept)
        site.reaches(task, "TASK_FINISHED")
        assert site.output(task) == "a\nb,one line\n"

        plain = {"variables": [{"name": "LOST", "value": "a\nb"}]}
        for lost in (plain, environment(LOST=secret("a\nb"))):
            task = site.launch("echo ran", container(), environment=lost)
            message = site.reaches(task, "TASK_FAILED")["message"]
            assert "would not get the variable 'LOST'" in message and not site.output(task)

        launch_executor(site, "custom", plain)
        assert "the variable 'LOST'" in site.reaches("custom", "TASK_FAILED")["message"]
        eventually(lambda: not dockerd.names("--filter=status=created"), 60, "no trial is left")


@long
def test_preflight_names_a_variable_that_an_unprivileged_container_cannot_get() -> None:
    key = {"variables": [{"name": "ID_RSA", "value": "a\nb"}]}
    with linux_agent(None, **DOCKER) as site:
        task = site.launch("sleep 1000", container(), environment=key, user="nobody")
        site.reaches(task, "TASK_RUNNING")

        def names_it(*flags: str) -> bool:
            return "'ID_RSA'" in str(preflight("agent", *site.agent.arguments(), *flags, status=0))

        assert not names_it() and names_it("--docker_unprivileged")
        warnings = str(preflight("agent", *site.agent.arguments(), status=0))
        assert f"if the script {dockerd.COMMAND} drops the variable ID_RSA" in warnings
        assert not names_it("--docker_unprivileged", "--disabled_guards=docker_environment")
        site.batch.scheduler.kill(task, kill_policy={"grace_period": {"nanoseconds": 0}})
        site.reaches(task, "TASK_KILLED")

    with linux_agent(None, **DOCKER, docker_unprivileged="true") as site:
        task = site.launch("echo ran", container(), environment=key, user="nobody")
        message = site.reaches(task, "TASK_FAILED")["message"]
        assert "'ID_RSA'" in message and "line break" in message and not site.output(task)


def test_a_secret_that_cannot_be_delivered_fails_its_task(site: LinuxAgent) -> None:
    for given, cause in (reference("db"), "cannot resolve references"), (secret("a\nb"), "visible"):
        task = site.launch("echo ran", container(), environment=environment(HOME=given))
        message = site.reaches(task, "TASK_FAILED")["message"]
        assert "secret variable 'HOME'" in message and cause in message and not site.output(task)

    source = {"type": "SECRET", "secret": secret("hunter2")}
    volume = {"mode": "RO", "container_path": "key", "source": source}
    assert "cannot provide the secret volume 'key'" in site.refusal(container([volume]))


def health_check(variables: Json) -> Json:
    command = {"value": 'echo "$A,$B" > $MESOS_SANDBOX/out', "environment": variables}
    return {"type": "COMMAND", "delay_seconds": 0, "command": command}


def test_a_check_inherits_a_secret_and_one_of_its_own_fails_the_task(site: LinuxAgent) -> None:
    variables = environment(A=secret("hunter2"))
    task = site.launch("sleep 1000", container(), (), health_check(variables), environment=variables)
    site.reaches(task, "TASK_RUNNING")
    eventually(lambda: site.output(task) == "hunter2,\n", 60, "the check has the variable")
    site.kill(task)

    task = site.launch("sleep 1000", container(), check=health_check(variables))
    assert "secret variable 'A' of its own" in site.reaches(task, "TASK_FAILED")["message"]


def test_a_check_outside_docker_gets_its_own_value_and_the_tasks_for_a_reference() -> None:
    with linux_agent(None) as site:
        check = health_check(environment(A=reference("db"), B=secret("own")))
        task = site.launch("sleep 1000", check=check, environment=environment(A=secret("task")))
        site.reaches(task, "TASK_RUNNING")
        eventually(lambda: site.output(task) == "task,own\n", 60, "the check has both variables")
        site.kill(task)


def test_an_executor_that_knows_no_secrets_fails_only_tasks_with_one(tmp_path: Path) -> None:
    for program in BIN_DIR.glob("mesos-*"):
        (tmp_path / program.name).symlink_to(program)
    executor = tmp_path / "mesos-docker-executor"
    executor.unlink()
    executor.write_text(LIKE_APACHES_EXECUTOR.format(BIN_DIR / executor.name))
    executor.chmod(0o755)

    with linux_agent(None, **DOCKER, launcher_dir=tmp_path) as site:
        assert site.run("echo ran", container()) == "ran\n"
        task = site.launch("echo ran", container(), environment=environment(A=secret("hunter2")))
        site.reaches(task, "TASK_FAILED")
        assert not site.output(task)


def test_a_custom_executor_gets_a_value_and_fails_with_a_reference(site: LinuxAgent) -> None:
    launch_executor(site, "reference", environment(A=reference("db")))
    assert "secret variable 'A'" in site.reaches("reference", "TASK_FAILED")["message"]

    launch_executor(site, "value", environment(A=secret("hunter2")))
    eventually(lambda: site.output("value") == "hunter2\n", 60, "the executor has its variable")
    site.kill("value")


def test_a_hook_supplies_a_reference_and_preflight_names_its_task(tmp_path: Path) -> None:
    hook = Plugin(tmp_path, "secrets", ["HOOK"], HOOK)
    with linux_agent(None, **DOCKER, modules=modules(hook), hooks=hook.name) as site:
        other = site.launch("true", container(), environment=environment(A=reference("db")))
        site.reaches(other, "TASK_FAILED")

        variables = environment(HOOKED=reference("db"), A=secret("given"))
        task = site.launch('echo "$HOOKED,$A"; sleep 1000', container(), environment=variables)
        site.reaches(task, "TASK_RUNNING")
        eventually(lambda: site.output(task) == "supplied,given\n", 60, "it has its variables")

        check = health_check(environment(HOOKED=reference("db")))
        checked = site.launch("sleep 1000", container(), check=check)
        site.reaches(checked, "TASK_RUNNING")

        command = [BIN_DIR / "mesos-preflight", str(site.agent.process.pid)]
        done = subprocess.run(command, capture_output=True, text=True, env=plain_environment())
        warnings = [line for line in done.stdout.splitlines() if "unless a hook" in line]
        for name in task, checked:
            (warning,) = [line for line in warnings if f"'{name}'" in line]
            assert "'HOOKED'" in warning
            site.kill(name)


def test_preflight_names_the_tasks_whose_uris_an_earlier_agent_may_have_shown() -> None:
    flags = DOCKER | {"containerizers": "docker,mesos"}
    with Registry() as server, linux_agent(None, **flags) as site:
        server.content["/file"] = server.content["/file?key=hunter2"] = "text/plain", b"content"

        def launch(uri: str, info: Json | None) -> str:
            name = site.launch("sleep 1000", info, uris=[{"value": uri}])
            site.reaches(name, "TASK_RUNNING")
            return name

        def warnings() -> list[str]:
            found = preflight("agent", *site.agent.arguments(), status=0)
            assert "hunter2" not in str(found)
            return [line for line in found["warning"] if line.startswith("a URI of")]

        plain = launch(f"http://{server.address}/file", None)
        plain_in_docker = launch(f"http://{server.address}/file", container())
        in_docker = launch(f"http://me:hunter2@{server.address}/file", container())
        in_mesos = launch(f"http://{server.address}/file?key=hunter2", None)
        assert warnings() == []

        # Nothing then tells which release has started the tasks.
        site.agent.kill()
        (warning,) = warnings()
        assert warning.startswith(f"a URI of executor '{in_docker}', task '{in_mesos}' has a login")

        site.restart()
        for name in plain, plain_in_docker, in_docker, in_mesos:
            site.kill(name)
