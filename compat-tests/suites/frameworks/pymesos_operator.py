"""The operator calls of the PyPI package pymesos, unchanged. It sends them to /api/v1/operator, which is nobody's documented path."""
import pytest

from harness import http, messages
from harness.golden import steady
from harness.pymesos import Operator, installed
from harness.tasks import command_task
from harness.waiting import eventually

pytestmark = installed


@pytest.fixture(scope="module")
def operator(cluster):
    started = Operator("master", cluster.master.address)
    yield started
    started.close()


READS = {"getHealth": [], "getFlags": [], "getVersion": [], "getMetrics": [5 * 10**9], "getLoggingLevel": [], "getState": [], "getFrameworks": [],
         "getExecutors": [], "getTasks": [], "getAgents": [], "getRoles": [], "getWeights": [], "getMaster": [], "getMaintenanceStatus": [],
         "getMaintenanceSchedule": [], "getQuota": [], "setLoggingLevel": [1, 10**9], "listFiles": ["/master/"], "listFiles of nothing": ["/nothing"],
         "readFile": ["/nothing", 10, 0]}


def test_what_can_be_read_is_read(operator, v1, golden):
    scheduler = v1(name="read").subscribe()
    offers = scheduler.offers()
    scheduler.launch(offers, [command_task("ends", offers[0], "true"), command_task("stays", offers[0], "sleep 1000")])
    scheduler.update_to("ends", "TASK_FINISHED")
    scheduler.update_to("stays", "TASK_RUNNING")
    golden.check("reads", {name: operator.essence(name.partition(" ")[0], *arguments) for name, arguments in READS.items()})


def test_the_stream_tells_of_frameworks_and_tasks(cluster, operator, v1):
    eventually(lambda: http.get_json(cluster.master.address, "/metrics/snapshot")["master/operator_event_stream_subscribers"], what="it has subscribed")
    since = operator.mark()
    scheduler = v1(name="watched").subscribe()
    added = operator.wait("frameworkAdded", lambda e: e["told"]["framework_info"]["name"] == "watched", since)["told"]
    assert added["active"] and added["framework_info"]["id"]["value"] == scheduler.framework_id
    offers = scheduler.offers()
    scheduler.launch(offers, [command_task("seen", offers[0], "sleep 1000")])
    scheduler.update_to("seen", "TASK_RUNNING")
    scheduler.kill("seen")
    scheduler.update_to("seen", "TASK_KILLED")
    assert operator.wait("taskAdded", since=since)["told"]["task_id"]["value"] == "seen"

    def updates():
        return [e["told"] for e in operator.of("taskUpdated", since) if e["told"]["status"]["task_id"]["value"] == "seen"]
    eventually(lambda: updates()[-1]["status"]["state"] == "TASK_KILLED", what="the end of the task")
    # `state` is the agent's latest, which can be ahead of the status.
    assert [update["status"]["state"] for update in updates()] == ["TASK_STARTING", "TASK_RUNNING", "TASK_KILLED"]
    assert [update["state"] for update in updates()][1:] == ["TASK_RUNNING", "TASK_KILLED"]
    scheduler.call("TEARDOWN")
    operator.wait("frameworkRemoved", lambda e: e["told"]["name"] == "watched", since)


def changes(cluster):
    """Calls that change something, and back: name, method, arguments."""
    reserved = [dict(r, reservations=[{"type": "DYNAMIC", "role": "dev", "principal": "p"}]) for r in messages.resources(1, 128)]
    volume = dict(name="disk", type="SCALAR", scalar={"value": 64}, reservations=reserved[0]["reservations"], disk={
        "persistence": {"id": "kept", "principal": "p"}, "volume": {"mode": "RW", "container_path": "data"}})
    on_disk = [dict(volume, disk=None)]
    del on_disk[0]["disk"]
    machine = {"hostname": "elsewhere", "ip": "10.0.0.1"}
    window = {"machine_ids": [machine], "unavailability": {"start": {"nanoseconds": 10**18}, "duration": {"nanoseconds": 10**12}}}
    guarantee = {"role": "dev", "force": True, "guarantee": messages.resources(1, 64)}
    return [
        ("weights", "updateWeights", [{"role": "dev", "weight": 2.0}]), ("weights seen", "getWeights"),
        ("quota", "setQuota", guarantee), ("quota seen", "getQuota"), ("no quota", "removeQuota", "dev"),
        ("reserve", "reserveResources", cluster.agent_id, reserved + on_disk), ("volume", "createVolumes", cluster.agent_id, [volume]),
        ("reserved volume", "unreserveResources", cluster.agent_id, on_disk), ("no volume", "destroyVolumes", cluster.agent_id, [volume]),
        ("unreserve", "unreserveResources", cluster.agent_id, reserved + on_disk),
        ("maintenance", "updateMaintenanceSchedule", [window]), ("maintenance seen", "getMaintenanceSchedule"),
        ("down", "startMaintenance", [machine]), ("down seen", "getMaintenanceStatus"), ("up", "stopMaintenance", [machine]),
        ("gone", "markAgentGone", "nobody"),
    ]


def test_what_can_be_changed_is_changed(cluster, operator, golden):
    seen = {}
    for name, method, *arguments in changes(cluster):
        answer = operator.call(method, *arguments)
        seen[name] = steady(answer) if isinstance(answer, str) else answer
    golden.check("changes", seen)
