"""Plug-in programs as the agent's hooks."""
import base64

import pytest

from harness import dockerd, http
from harness.cluster import OurAgent
from harness.docker_tasks import docker_daemon  # noqa: F401
from harness.long import long
from harness.module_agent import container_of, labels, library, with_variables
from harness.plugins import Plugin, modules
from harness.secret_tasks import environment, reference

pytestmark = pytest.mark.ours_only("Apache Mesos has no plug-in programs")
LABELS, ENVIRONMENT, STATUS = "DecorateRunTaskLabels", "DecorateExecutorEnvironment", "DecorateTaskStatus"
IN_A_LAUNCH = [LABELS, ENVIRONMENT, "PostFetch", STATUS, "RemoveExecutor"]
RESOLVER, SECRET = "mesos_FileSecretResolver", "hunter2-of-the-database"
HOOK = '''
    def plus(labels, context):
        return dict(labels=[*labels.labels, dict(key=module(context), value=VERSION)])

    def DecorateRunTaskLabels(request, context):
        return dict(labels=plus(request.task.labels, context))

    def DecorateExecutorEnvironment(request, context):
        added = [dict(name=name, value=VERSION) for name in (module(context), "OWN")]
        return dict(environment=dict(variables=[*request.executor.command.environment.variables, *added]))

    def DecorateDockerLaunch(request, context):
        return dict(task_environment=dict(variables=[dict(name="FOR_TASK", value=request.container_name)]))

    def PostFetch(request, context):
        open(request.sandbox + "/fetched", "w").write(request.container_id.value)

    def RemoveExecutor(request, context):
        pass

    def DecorateTaskStatus(request, context):
        address = dict(network_infos=[dict(ip_addresses=[dict(ip_address="10.9.8.7")])])
        return dict(labels=plus(request.status.labels, context), container_status=address)

    def DecorateAgentResources(request, context):
        added = dict(name=module(context), type="SCALAR", scalar=dict(value=3))
        return dict(replacement=dict(resources=[*request.agent.resources, added]))

    def DecorateAgentAttributes(request, context):
        added = dict(name=module(context), type="TEXT", text=dict(value=f"saw{len(request.agent.attributes)}"))
        return dict(replacement=dict(attributes=[*request.agent.attributes, added]))
'''


def source(version="one"):
    return f"\n    VERSION = {version!r}" + HOOK


def task_labels(node, name):
    frameworks = node.agent.state()["frameworks"]
    return labels(next(task for executor in frameworks[0]["executors"] for task in executor["tasks"] if task["id"] == name))


@pytest.fixture
def hook(tmp_path):
    return Plugin(tmp_path, "first", ["HOOK"], source())


def test_hooks_are_called_in_order_and_each_sees_the_changes_before_it(node_with, hook):
    # upstream: HookTest.VerifySlaveRunTaskHook, HookTest.VerifySlaveExecutorEnvironmentDecorator, HookTest.VerifySlaveTaskStatusDecorator
    # upstream: HookTest.VerifySlaveResourcesAndAttributesDecorator
    node = node_with([hook.library(), dict(hook.library(), modules=[dict(hook.library()["modules"][0], name="second")])], hooks="second,first")
    state = node.agent.state()
    assert (state["resources"]["first"], state["resources"]["second"], state["attributes"]) == (3, 3, {"second": "saw0", "first": "saw1"})

    command = with_variables("echo $first $second $OWN $(cat fetched) >seen.new; mv seen.new seen; exec sleep 1000", OWN="mine")
    running = node.run("t", command, labels={"labels": [{"key": "own"}]})
    assert list(task_labels(node, "t")) == ["own", "second", "first"]
    assert list(labels(running)) == ["second", "first"]
    assert running["container_status"]["network_infos"] == [{"ip_addresses": [{"ip_address": "10.9.8.7", "protocol": "IPv4"}]}]
    seen = node.sandbox("t") / "seen"
    node.agent.until(seen.exists, 60, "the task has run")
    assert seen.read_text().split() == ["one", "one", "mine", container_of(running)["value"]]

    assert not hook.calls("RemoveExecutor")
    node.kill("t")
    assert [call["executor"]["executor_id"]["value"] for call in hook.wait_called("RemoveExecutor", 2)] == ["t", "t"]


def test_nothing_overtakes_a_hook_that_is_slow(node_with, hook):
    node = node_with([hook.library()], hooks=hook.name)
    hook.behave(LABELS, "hang")
    node.launch("killed")
    hook.wait_called(LABELS)
    node.scheduler.kill("killed")
    killed = node.reaches("killed", "TASK_KILLED")
    assert (killed["reason"], labels(killed)) == ("REASON_TASK_KILLED_DURING_LAUNCH", {"first": "one"})
    hook.behave(LABELS, "work")

    hook.behave(STATUS, "hang")
    node.launch("short", "true")
    node.logs("Handling status update TASK_FINISHED")
    assert node.states("short") == []
    hook.behave(STATUS, "work")
    assert labels(node.reaches("short", "TASK_FINISHED")) == {"first": "one"}
    assert node.states("short") == ["TASK_STARTING", "TASK_RUNNING", "TASK_FINISHED"]
    assert [call["executor"]["executor_id"]["value"] for call in hook.calls(ENVIRONMENT)] == ["short"]


@long
@pytest.mark.parametrize("behavior, error", [("hang", "timeout"), ("crash", "down"), ("nonsense", "invalid"), ("reject", "rejected")])
def test_a_hook_that_fails_changes_nothing_until_it_is_replaced(node_with, hook, behavior, error):
    node = node_with([hook.library()], hooks=hook.name)
    node.run("old")
    for method in IN_A_LAUNCH:
        hook.behave(method, behavior)
    if behavior == "hang":
        hook.parameters["plugin_deadline"] = "300ms"
        node.restart_agent(modules=modules(hook))
        node.agent.until(lambda: hook.metric(node.agent, "up"), 60, "the plug-in is up")
    assert labels(node.run("new", labels={"labels": [{"key": "own"}]})) == {}
    assert list(task_labels(node, "new")) == ["own"]
    node.logs("Agent label decorator hook failed for module 'first'")
    assert hook.metric(node.agent, f"errors/{error}") > 0
    node.kill("new")

    for method in IN_A_LAUNCH:
        hook.behave(method, "work")
    if behavior == "hang":
        hook.parameters["plugin_deadline"] = "60secs"
        node.restart_agent(modules=modules(hook))
    hook.replace(source("two"), node.agent)
    assert labels(node.kill("old")) == {"first": "two"}


@long
def test_a_hook_that_is_down_at_a_restart_costs_neither_resources_nor_tasks(node_with, hook):
    node = node_with([hook.library()], hooks=hook.name)
    node.run("t")
    before = node.agent.state()
    hook.behave("Initialize", "crash")
    node.restart_agent()
    node.logs("Keeping the resources and attributes that the agent had")
    after = node.agent.state()
    assert [after[key] for key in ("id", "resources", "attributes")] == [before[key] for key in ("id", "resources", "attributes")]
    node.kill("t")


@long
@pytest.mark.parametrize("method, answer, error", [
    ("Resources", 'resources=[dict(name="cpus", type="SCALAR", scalar=dict(value=-1))]', "Resources decorator hook failed"),
    ("Resources", 'resources=[dict(name="cpus", type="SCALAR", scalar=dict(value=1), revocable={})]', "Revocable resources cannot"),
    ("Attributes", 'attributes=[dict(name="rack", type="TEXT")]', "needs a name and a value"),
])
def test_a_new_agent_does_not_start_with_invalid_resources_or_attributes(daemons, tmp_path, method, answer, error):
    hook = Plugin(tmp_path, "first", ["HOOK"], f"def DecorateAgent{method}(request, context): return dict(replacement=dict({answer}))")
    agent = daemons(OurAgent("127.0.0.1:1", dict(modules=modules(hook), hooks=hook.name))).start(wait=False)
    assert agent.process.wait(60) == 1
    assert error in agent.log()


@long
def test_a_module_with_only_hooks_of_the_master_is_asked_once_for_each_hook(node_with, tmp_path):
    hook = Plugin(tmp_path, "first", ["HOOK"])
    node = node_with([hook.library()], hooks=hook.name)
    node.run("a", "true", "TASK_FINISHED")
    node.run("b", "true", "TASK_FINISHED")
    assert [len(hook.calls(method)) for method in (LABELS, ENVIRONMENT, "PostFetch", STATUS)] == [1, 1, 1, 1]
    assert "hook failed" not in node.agent.log()


def test_a_mandatory_hook_fails_launches_and_no_running_task(node_with, hook):
    hook.parameters["plugin_mandatory"] = "true"
    node = node_with([hook.library()], hooks=hook.name)
    node.run("old")
    for method in (LABELS, ENVIRONMENT, "PostFetch"):
        hook.behave(method, "reject")
        node.launch_group("grouped") if method == LABELS else node.launch(method)
        failed = node.reaches("grouped" if method == LABELS else method, "TASK_FAILED")
        assert failed["reason"] == "REASON_CONTAINER_LAUNCH_FAILED"
        assert f"rejected {method}: rejected by the test" in failed["message"]
        hook.behave(method, "work")
    hook.behave(STATUS, "reject")
    node.launch_group("later")
    node.reaches("later", "TASK_RUNNING")
    node.kill("old")


def test_a_launch_fails_without_a_required_method(node_with, tmp_path):
    plugin = Plugin(tmp_path, "empty", ["HOOK"], "", {"plugin_mandatory": "true", "plugin_required_methods": "PostFetch"})
    node = node_with([plugin.library()], hooks=plugin.name)
    for name in ("first", "second"):
        node.launch(name)
        assert "does not implement PostFetch" in node.reaches(name, "TASK_FAILED")["message"]


def test_secret_variables_of_hooks_and_isolators_are_delivered_or_reported(node_with, tmp_path):
    plugin = Plugin(tmp_path, "both", ["HOOK", "ISOLATOR"], """
        def secrets(name):
            return [dict(name=name, type="SECRET", secret=dict(type="VALUE", value=dict(data=b"abc"))),
                    dict(name=name + "_REFERENCE", type="SECRET", secret=dict(type="REFERENCE", reference=dict(name="db")))]

        def DecorateExecutorEnvironment(request, context):
            return dict(environment=dict(variables=[*request.executor.command.environment.variables, *secrets("HOOK")]))

        def Prepare(request, context):
            return dict(launch_info=dict(environment=dict(variables=secrets("ISOLATOR"))))
    """)
    node = node_with([plugin.library()], hooks=plugin.name, isolation=f"posix/cpu,{plugin.name}")
    own = environment(OWN={"type": "VALUE", "value": {"data": base64.b64encode(b"own").decode()}})
    node.run("t", {"value": 'test "$HOOK $ISOLATOR $OWN" = "abc abc own"', "environment": own}, "TASK_FINISHED")
    node.logs('["HOOK_REFERENCE"] cannot be delivered')
    node.logs('["ISOLATOR_REFERENCE"] cannot be delivered')
    assert [plugin.metric(node.agent, f"errors/{error}") for error in ("invalid", "unimplemented")] == [2, 0]


def resolver(tmp_path):
    """A built-in resolver that knows the secret `db`."""
    (tmp_path / "secrets").mkdir()
    (tmp_path / "secrets/db").write_text(SECRET)
    return library(RESOLVER, directory=tmp_path / "secrets", per_role="false")


def assert_sees_only_references(plugin, methods):
    for method in methods:
        assert "'reference': {'name': 'db'}" in repr(plugin.wait_called(method)), method
    seen = repr(plugin.records("calls"))
    assert SECRET not in seen and base64.b64encode(SECRET.encode()).decode() not in seen


@long
def test_hooks_and_isolators_never_see_the_values_of_secret_references(node_with, tmp_path):
    plugin = Plugin(tmp_path, "org_example_Both", ["HOOK", "ISOLATOR"], source())
    node = node_with([plugin.library(), resolver(tmp_path)], hooks=plugin.name, isolation=f"posix/cpu,{plugin.name}", secret_resolver=RESOLVER)
    node.run("t", {"value": 'echo "$S" >new; mv new seen; exec sleep 1000', "environment": environment(S=reference("db"))})
    seen = node.sandbox("t") / "seen"
    node.agent.until(seen.exists, 60, "the task has run")
    assert seen.read_text().strip() == SECRET
    node.restart_agent()
    plugin.wait_called("Recover", 2)
    node.kill("t")
    assert_sees_only_references(plugin, [LABELS, ENVIRONMENT, "RemoveExecutor", "Prepare", "Recover"])


@long
@pytest.mark.skipif(bool(dockerd.why_not()), reason=str(dockerd.why_not()))
def test_docker_tasks_get_variables_and_fail_if_their_hook_does(docker_daemon, node_with, hook, tmp_path):  # noqa: F811
    # upstream: HookTest.ROOT_DOCKER_VerifySlavePreLaunchDockerTaskExecutorDecorator, HookTest.ROOT_DOCKER_VerifySlavePreLaunchDockerValidator
    # upstream: HookTest.ROOT_DOCKER_VerifySlavePostFetchHook
    remover = "com_mesosphere_dcos_RemoverHook"
    node = node_with([hook.library(), library(remover)], hooks=f"first,{remover}", containerizers="docker", docker=dockerd.COMMAND,
                     docker_socket=dockerd.SOCKET)
    container = {"type": "DOCKER", "docker": {"image": dockerd.IMAGE}}
    (tmp_path / ".dockercfg").write_text("{}")
    command = {"value": 'cd $MESOS_SANDBOX && test "$FOR_TASK" = "mesos-$(cat fetched)" && test ! -e .dockercfg',
               "uris": [{"value": str(tmp_path / ".dockercfg")}]}
    node.run("works", command, "TASK_FINISHED", container=container)
    [call] = hook.calls("DecorateDockerLaunch")
    assert (call["task"]["name"], call["mapped_sandbox"], call["environment"]["first"]) == ("works", "/mnt/mesos/sandbox", "one")

    hook.behave("DecorateDockerLaunch", "reject")
    failed = node.run("refused", "true", "TASK_FAILED", container=container)
    assert failed["reason"] == "REASON_CONTAINER_LAUNCH_FAILED" and "rejected by the test" in failed["message"]
    assert http.get_json(node.agent.address, "/metrics/snapshot")["slave/container_launch_errors"] == 1


@long
@pytest.mark.skipif(bool(dockerd.why_not()), reason=str(dockerd.why_not()))
def test_hooks_never_see_the_values_of_a_docker_task_s_secret_references(docker_daemon, node_with, hook, tmp_path):  # noqa: F811
    node = node_with([hook.library(), resolver(tmp_path)], hooks=hook.name, secret_resolver=RESOLVER, containerizers="docker",
                     docker=dockerd.COMMAND, docker_socket=dockerd.SOCKET)
    command = {"value": f'test "${{#S}}" = {len(SECRET)}', "environment": environment(S=reference("db"))}
    node.run("t", command, "TASK_FINISHED", container={"type": "DOCKER", "docker": {"image": dockerd.IMAGE}})
    assert_sees_only_references(hook, [LABELS, ENVIRONMENT, "DecorateDockerLaunch", "RemoveExecutor"])
