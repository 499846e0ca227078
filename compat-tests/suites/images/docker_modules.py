"""Secret resolvers and container loggers with the Docker containerizer."""

import contextlib

import pytest

from harness import dockerd
from harness.docker_tasks import REASON, container, daemon  # noqa: F401
from harness.fluent_bit import FluentBit
from harness.linux_agent import linux_agent, secret
from harness.logger_modules import agent_with_plugin, external, journald_logger
from harness.loggers import GATE, start, write_while_the_agent_is_down
from harness.long import long
from harness.ports import free_port
from harness.secret_tasks import environment, file_resolver, leaks, reference
from harness.tasks import command_task
from harness.waiting import eventually

pytestmark = [long, pytest.mark.skipif(bool(REASON), reason=str(REASON)), pytest.mark.ours_only("Apache Mesos has none of these modules")]
DOCKER = {"containerizers": "docker", "docker_socket": dockerd.SOCKET, "docker": dockerd.COMMAND}


def test_a_task_gets_its_secret_variables_and_no_status_or_argument_shows_them(tmp_path):
    (tmp_path / "word").write_text("hunter2")
    (tmp_path / "lines").write_text("hunter2\nagain")
    with linux_agent(None, **DOCKER, **file_resolver(tmp_path)) as site:
        variables = environment(A=reference("word"), TLS_KEY=reference("lines"), B=secret("given"))
        task = site.launch('echo "$A,$TLS_KEY,$B,$MESOS_TASK_SECRETS"; sleep 1000', container(), environment=variables)
        assert site.reaches(task, "TASK_RUNNING")["data"]
        eventually(lambda: site.output(task) == "hunter2,hunter2\nagain,given,\n", 60, "the task has its variables")
        for name, cause in (("lines", "would be visible in the arguments"), ("missing", "there is no such secret")):
            assert cause in site.reaches(site.launch("true", container(), environment=environment(HOME=reference(name))), "TASK_FAILED")["message"]
        assert leaks(site, "hunter2") == [] and "hunter2" not in str(dockerd.calls("run"))
        dockerd.docker("kill", *dockerd.docker("ps", "-q").split())


def test_a_custom_executor_gets_its_secret_variables(tmp_path):
    (tmp_path / "word").write_text("hunter2")
    with linux_agent(None, **DOCKER, **file_resolver(tmp_path)) as site:
        command = {"value": 'echo "$A" > $MESOS_SANDBOX/out; sleep 1000', "environment": environment(A=reference("word"))}
        executor = {"executor_id": {"value": "custom"}, "command": command, "container": container()}

        def operations(offer):
            task = command_task("custom", offer, "unused", executor=executor)
            del task["command"]
            return [{"type": "LAUNCH", "launch": {"task_infos": [task]}}]

        site.batch.accept(operations)
        eventually(lambda: site.output("custom") == "hunter2\n", 60, "the executor has its variable")
        assert leaks(site, "hunter2") == [] and "hunter2" not in str(dockerd.calls("run"))
        dockerd.docker("kill", *dockerd.docker("ps", "-q").split())


def survives_the_agent(site, has_arrived):
    task, sandbox = start(site, f"{GATE}; echo printed", container())
    write_while_the_agent_is_down(site, task, sandbox, lambda: has_arrived(task))


def test_the_external_logger_survives_the_agent(tmp_path):
    with linux_agent(None, **DOCKER, **external(tmp_path)) as site:
        survives_the_agent(site, lambda _: "printed\n" in (tmp_path / "STDOUT").read_text())


def test_the_journald_logger_survives_the_agent():
    port = free_port()
    flags = journald_logger(destination_type="fluentbit", fluentbit_ip="127.0.0.1", fluentbit_port=port)
    with contextlib.closing(FluentBit(port)) as listener, linux_agent(None, **DOCKER, **flags) as site:
        survives_the_agent(site, lambda task: listener.records(EXECUTOR_ID=task, line="printed"))


def test_the_command_of_a_plugin_survives_the_agent(tmp_path):
    with agent_with_plugin(tmp_path, DOCKER) as (site, plugin):
        survives_the_agent(site, lambda task: "printed\n" in (plugin.directory / task).read_text())
