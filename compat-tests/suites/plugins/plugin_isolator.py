"""Plug-in programs as isolators."""
import pytest

from harness import http
from harness.long import long
from harness.module_agent import container_of, with_variables
from harness.plugins import Plugin, modules, write_atomically

pytestmark = pytest.mark.ours_only("Apache Mesos has no plug-in programs")
METHODS = ["Prepare", "Isolate", "Watch", "Update", "Usage", "Status", "Cleanup"]
ISOLATOR = '''
    def Recover(request, context):
        pass

    def Prepare(request, context):
        return dict(launch_info=dict(environment=dict(variables=[dict(name="ISOLATED", value=request.container_id.value)])))

    def Watch(request, context):
        limitation = dict(message="too many widgets", reason="REASON_CONTAINER_LIMITATION")
        return dict(exceeded=[dict(container_id=dict(value=file.stem), limitation=limitation) for file in DIRECTORY.glob("*.exceeded")])

    def Usage(request, context):
        return dict(statistics=dict(timestamp=0, net_rx_bytes=VERSION))

    def Status(request, context):
        return dict(status=dict(network_infos=[dict(ip_addresses=[dict(ip_address=f"10.0.0.{VERSION}")])]))

    def Isolate(request, context):
        pass

    Update = Cleanup = Isolate
'''


def source(version=1):
    return f"\n    VERSION = {version}" + ISOLATOR


def address(container_status):
    return container_status["network_infos"][0]["ip_addresses"][0]["ip_address"]


def ids(calls):
    return [call["container_id"] for call in calls]


def called_for(node, plugin, method, container, since=0):
    node.agent.until(lambda: container in ids(plugin.calls(method)[since:]), 60, f"{method} of {container}")


@pytest.fixture
def isolator(tmp_path):
    return Plugin(tmp_path, "org_example_Isolator", ["ISOLATOR"], source())


@pytest.fixture
def node_of(node_with):
    return lambda plugin: node_with([plugin.library()], isolation=f"{plugin.name},posix/cpu")


def test_an_isolator_follows_a_container_from_its_launch_to_its_limit(node_of, isolator):
    node = node_of(isolator)
    running = node.run("t", "echo $ISOLATED >new; mv new seen; exec sleep 1000")
    container, pid = container_of(running), running["container_status"]["executor_pid"]
    assert isolator.calls("Recover") == [{}]
    assert [(call["container_id"], call["config"]["task_info"]["name"]) for call in isolator.calls("Prepare")] == [(container, "t")]
    assert isolator.calls("Isolate") == [{"container_id": container, "pid": pid}]
    seen = node.sandbox("t") / "seen"
    node.agent.until(seen.exists, 60, "the task has run")
    assert seen.read_text().strip() == container["value"]
    assert ids(isolator.calls("Update")) == [container]
    assert address(running["container_status"]) == "10.0.0.1"
    statistics = node.container("t")["statistics"]
    assert statistics["net_rx_bytes"] == 1 and "cpus_user_time_secs" in statistics

    (isolator.directory / f"{container['value']}.exceeded").touch()
    failed = node.reaches("t", "TASK_FAILED")
    assert (failed["reason"], failed["message"]) == ("REASON_CONTAINER_LIMITATION", "too many widgets")
    assert ids(isolator.calls("Cleanup")) == [container]


@long
def test_while_it_is_down_launches_fail_and_afterwards_it_learns_what_it_missed(node_of, isolator):
    node = node_of(isolator)
    stays, ends = node.run("stays"), node.run("ends")
    isolator.behave("Initialize", "crash")
    isolator.kill()
    failed = node.run("new", state="TASK_FAILED")
    assert failed["reason"] == "REASON_CONTAINER_LAUNCH_FAILED" and isolator.name in failed["message"]
    node.kill("ends")
    node.logs(f"The cleanup of container {container_of(ends)['value']} will be repeated")
    assert "net_rx_bytes" not in node.container("stays")["statistics"]

    isolator.behave("Initialize", "work")
    isolator.replace(source(2), node.agent)
    called_for(node, isolator, "Cleanup", container_of(ends))
    [told] = isolator.calls("Recover")[-1]["containers"]
    assert (told["container_id"], told["pid"]) == (container_of(stays), stays["container_status"]["executor_pid"])
    node.agent.until(lambda: address(node.container("stays")["status"]) == "10.0.0.2", 60, "the status of the new program")
    assert address(node.run("later")["container_status"]) == "10.0.0.2"
    node.kill("stays")


@long
@pytest.mark.parametrize("behavior", ["hang", "crash", "nonsense", "reject"])
def test_an_isolator_that_fails_harms_no_running_task(node_of, isolator, behavior):
    node = node_of(isolator)
    node.launch_group("stays")
    node.reaches("stays", "TASK_RUNNING")
    node.launch_group("ends")
    node.reaches("ends", "TASK_RUNNING")
    for method in METHODS:
        isolator.behave(method, behavior)
    if behavior == "hang":
        isolator.parameters["plugin_deadline"] = "300ms"
        node.restart_agent(modules=modules(isolator))
    assert node.run("new", state="TASK_FAILED")["reason"] == "REASON_CONTAINER_LAUNCH_FAILED"
    node.kill("ends")
    node.logs("Failed to update container")
    assert "net_rx_bytes" not in node.container("group")["statistics"]

    updates = len(isolator.calls("Update"))
    for method in METHODS:
        isolator.behave(method, "work")
    if behavior == "nonsense":
        cpus = [one["scalar"]["value"] for one in isolator.wait_called("Update", updates + 1)[-1]["resources"] if one["name"] == "cpus"]
        assert cpus == [0.2], "the update is repeated"
    node.kill("stays")


@long
def test_a_failure_during_recovery_destroys_nothing(node_of, isolator):
    node = node_of(isolator)
    running = node.run("t")
    isolator.behave("Recover", "reject")
    node.restart_agent()
    assert "rejected by the test" in node.run("new", state="TASK_FAILED")["message"]
    assert isolator.metric(node.agent, "up") == 0
    isolator.behave("Recover", "work")
    node.run("later", "true", "TASK_FINISHED")
    [told] = isolator.calls("Recover")[-1]["containers"]
    assert (told["container_id"], told["config"]["task_info"]["name"]) == (container_of(running), "t")
    assert told["pid"] == running["container_status"]["executor_pid"]
    node.kill("t")
    called_for(node, isolator, "Cleanup", container_of(running))


@long
def test_updates_keep_the_address_while_the_isolator_is_down_after_an_agent_restart(node_of, isolator):
    node = node_of(isolator)
    running = node.run("t")
    isolator.behave("Initialize", "crash")
    node.restart_agent()
    assert address(running["container_status"]) == "10.0.0.1"
    assert node.kill("t")["container_status"]["network_infos"] == running["container_status"]["network_infos"]


@long
@pytest.mark.parametrize("nested, standalone", [(True, False), (False, True)])
def test_nested_and_standalone_containers_are_shown_on_request_and_health_checks_never(node_of, isolator, nested, standalone):
    isolator.parameters.update(nested_containers=str(nested), standalone_containers=str(standalone))
    node = node_of(isolator)
    check = dict(type="COMMAND", command=with_variables("true"), delay_seconds=0, interval_seconds=0.2, timeout_seconds=60)
    node.launch_group("t", health_check=check)
    task = container_of(next(status for status in node.scheduler.acknowledged("t", seconds=60) if status.get("healthy")))
    alone = {"container_id": {"value": "alone"}}
    resources = [{"name": name, "type": "SCALAR", "scalar": {"value": amount}} for name, amount in (("cpus", 0.1), ("mem", 32))]
    call = {"type": "LAUNCH_CONTAINER", "launch_container": dict(alone, command={"value": "true"}, resources=resources)}
    assert http.post_json(node.agent.address, "/api/v1", call).status == 200
    assert ids(isolator.calls("Prepare")) == [task["parent"], task if nested else alone["container_id"]]


@long
def test_numbers_that_json_cannot_hold_reach_neither_clients_nor_frameworks(node_of, tmp_path):
    isolator = Plugin(tmp_path, "org_example_Isolator", ["ISOLATOR"], """
        def Usage(request, context):
            return dict(statistics=dict(timestamp=0, net_rx_bytes=1, cpus_user_time_secs=float("nan")))

        def Watch(request, context):
            return dict(exceeded=[dict(container_id=dict(value=file.stem), limitation=dict(resources=[
                dict(name="mem", type="SCALAR", scalar=dict(value=float(file.read_text())))])) for file in DIRECTORY.glob("*.exceeded")])
    """)
    node = node_of(isolator)
    exceeded = isolator.directory / f"{container_of(node.run('t'))['value']}.exceeded"
    statistics = node.container("t")["statistics"]
    assert "net_rx_bytes" not in statistics and statistics["cpus_user_time_secs"] < 1000
    assert isolator.metric(node.agent, "errors/invalid") > 0
    write_atomically(exceeded, "nan")
    node.logs("failed, and its containers keep running")
    write_atomically(exceeded, "64")
    assert node.reaches("t", "TASK_FAILED")["limitation"]["resources"][0]["scalar"] == {"value": 64}


def test_a_launch_whose_cleanup_fails_too_reports_the_launch_error(node_of, isolator):
    for method in ("Isolate", "Cleanup"):
        isolator.behave(method, "reject")
    node = node_of(isolator)
    message = node.run("t", state="TASK_FAILED")["message"]
    assert "Isolate" in message and "Cleanup" not in message
    node.logs("Failed to clean up an isolator when destroying container")
