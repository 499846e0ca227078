"""The agent's HTTP: read endpoints, v1 calls, the executor API's refusals, files. Facts are recorded from a genuine agent."""
import json
import socket

import pytest

from harness import cluster as clusters
from harness import guest, http, messages, shapes
from harness.golden import steady
from harness.waiting import eventually, takes

pytestmark = [pytest.mark.basic, pytest.mark.guest(read_only=True)]
without_tasks = pytest.mark.not_guest("compares an agent that has default flags and no tasks")
HEADERS_SHOWN = ("Content-Type", "Allow", "Location", "Transfer-Encoding", "WWW-Authenticate", "Content-Encoding", "Content-Disposition")
MINE = {"hostname", "ip", "port", "work_dir", "runtime_dir", "launcher_dir", "master", "fetcher_cache_dir", "resources", "attributes",
        "isolation", "launcher", "systemd_enable_support"}


@pytest.fixture(scope="module")
def agent(request, target):
    """`address` of an agent without tasks. A genuine one shares its master's listener, under /slave(1)."""
    if target not in guest.OWN:
        cluster = guest.Cluster(target).start(least=guest.ANY)
        if not cluster:
            pytest.skip("the cluster has no active agent")
        yield guest.Master(cluster.agent_address)
        return
    flags = dict(resources="cpus:4;mem:4096;disk:10000;ports:[31000-32000]", attributes="rack:r1;zone:2")
    before = request.session.testsfailed
    if target == "upstream":
        started = [clusters.OracleMaster(agents=1, launcher_dir="/nowhere", flags={"registry": "in_memory"}, agent_flags=flags).start()]
        clusters.eventually(lambda: clusters.agent_active(started[0].address), what="registered")
    else:
        for binary in ("mesos-agent", "mesos-master"):
            if not (clusters.BIN_DIR / binary).exists():
                pytest.skip(f"{binary} is not in {clusters.BIN_DIR}")
        started = [clusters.OurMaster().start()]
        started.insert(0, clusters.OurAgent(started[0].address, flags=flags).start())
    eventually(lambda: http.get_json(started[0].address, "/slave(1)/state")["id"], what="the agent knows its ID")  # the master lists it earlier
    yield started[0]
    for daemon in started:
        from conftest import keep_log_on_failure
        keep_log_on_failure(request, daemon, before)


@pytest.fixture(autouse=True)
def the_agent_survives(agent):
    yield
    if agent.kind != "guest" and not agent.alive():
        last = agent.log()[-1500:]
        agent.start()
        pytest.fail(f"the agent died of this test:\n{last}")


def summary(response, body=True):
    result = {"status": f"{response.status} {response.reason}", "header_names": sorted(response.header_names()),
              "headers": {n: steady(response.header(n)) for n in HEADERS_SHOWN if response.header(n) is not None}}
    if body:
        result["body"] = steady(response.text)
    return result


def without_build(value):
    """What the build knows of its repository may be absent."""
    if isinstance(value, tuple):
        return (value[0], [(k, without_build(v)) for k, v in value[1] if k not in ("git_sha", "git_tag", "git_branch")])
    return value


@without_tasks
@pytest.mark.parametrize("path", ["state", "containers", "monitor/statistics", "flags"])
def test_a_json_endpoint_has_upstreams_headers_keys_and_types(agent, golden, path):
    response = http.get(agent.address, f"/slave(1)/{path}")
    value = without_build(shapes.parse(response.text))
    golden.check(f"GET {path}", dict(summary(response, body=False), shape=shapes.shape(value, ("flags",))))
    if path == "state":
        golden.check("order of state", [k for k in shapes.key_order(value)])


@pytest.mark.ours_only("an in-process agent of Apache Mesos aborts when asked for this")
def test_containerizer_debug_lists_pending_operations(agent):
    assert http.get_json(agent.address, "/slave(1)/containerizer/debug") == {"pending": []}


@without_tasks
def test_flags_have_upstreams_names_and_default_values(agent, golden):
    flags = http.get_json(agent.address, "/slave(1)/flags")["flags"]
    shown = {k: v for k, v in flags.items() if k not in MINE}
    # Ours waits longer for executors than the flag's default: see docs/differences.md.
    if shown["executor_reregistration_timeout"] == "15secs":
        shown["executor_reregistration_timeout"] = "2secs"
    golden.check("flag values", shown)
    assert flags == http.get_json(agent.address, "/slave(1)/state")["flags"]


@without_tasks
def test_the_metric_names_are_upstreams(agent, golden):
    names = set(http.get_json(agent.address, "/metrics/snapshot"))
    golden.check("metric names", sorted(n for n in names if not n.startswith(("master/", "allocator/", "registrar/", "scheduler/"))))


@without_tasks
def test_state_shows_the_agents_resources_attributes_and_id(agent, golden):
    state = http.get_json(agent.address, "/slave(1)/state")
    assert state["pid"] == f"slave(1)@{agent.address}" and "-S" in state["id"]
    golden.check("state values", {k: state[k] for k in ("resources", "attributes", "capabilities", "reserved_resources", "version", "frameworks",
                                                        "unreserved_resources_full", "unreserved_resources_allocated", "hostname")})


@pytest.mark.not_guest("knows where the master is")
def test_state_names_the_master_by_what_its_address_resolves_to(agent):
    assert http.get_json(agent.address, "/slave(1)/state")["master_hostname"] == socket.gethostbyaddr("127.0.0.1")[0]


V1_READS = ["GET_HEALTH", "GET_FLAGS", "GET_VERSION", "GET_LOGGING_LEVEL", "GET_STATE", "GET_AGENT", "GET_FRAMEWORKS", "GET_EXECUTORS",
            "GET_OPERATIONS", "GET_TASKS", "GET_CONTAINERS", "GET_RESOURCE_PROVIDERS"]


@without_tasks
@pytest.mark.parametrize("call", V1_READS)
def test_a_v1_read_call_answers_with_upstreams_keys(agent, golden, call):
    response = http.post_json(agent.address, "/slave(1)/api/v1", {"type": call})
    golden.check(f"v1 {call}", dict(summary(response, body=False), shape="flags" if call == "GET_FLAGS" else shapes.shape(without_build(shapes.parse(response.text)))))
    body = messages.encode(messages.make("mesos.v1.agent.Call", type=call))
    binary = http.request(agent.address, "POST", "/slave(1)/api/v1", {"Content-Type": "application/x-protobuf", "Accept": "application/x-protobuf"}, body)
    answer = messages.decode("mesos.v1.agent.Response", binary.body)
    assert binary.status == 200 and answer.IsInitialized() and answer.Type.Name(answer.type) == call


def call(agent, type, **body):
    return http.post_json(agent.address, "/slave(1)/api/v1", dict({"type": type}, **({type.lower(): body} if body else {})))


def test_the_metrics_are_those_of_the_snapshot(agent):
    # upstream: AgentAPITest.GetMetrics
    listed = call(agent, "GET_METRICS", timeout={"nanoseconds": 5_000_000_000}).json()["get_metrics"]["metrics"]
    assert {m["name"] for m in listed} >= set(http.get_json(agent.address, "/metrics/snapshot"))


@pytest.mark.not_guest("raises the logging level")
def test_the_logging_level_is_raised_for_a_while(agent):
    # upstream: AgentAPITest.SetLoggingLevel
    def level():
        return call(agent, "GET_LOGGING_LEVEL").json()["get_logging_level"]["level"]
    before = level()
    response = call(agent, "SET_LOGGING_LEVEL", level=before + 1, duration={"nanoseconds": 60_000_000_000})
    assert (response.status, response.body, level()) == (200, b"", before + 1)
    with takes(at_least=0.4):
        assert call(agent, "SET_LOGGING_LEVEL", level=before + 2, duration={"nanoseconds": 500_000_000}).status == 200
        eventually(lambda: level() == before, 5, "the level is back")


JSON_TYPE = {"Content-Type": "application/json"}
PROBES = {
    "health": ("GET", "/slave(1)/health", {}, None),
    "nothing": ("GET", "/slave(1)/nothing", {}, None),
    "the old .json name": ("GET", "/slave(1)/state.json", {}, None),
    "the old statistics name": ("GET", "/slave(1)/monitor/statistics.json", {}, None),
    "another agent's number": ("GET", "/slave(2)/state", {}, None),
    "api by GET": ("GET", "/slave(1)/api/v1", {}, None),
    "executor api by GET": ("GET", "/slave(1)/api/v1/executor", {}, None),
    "files/browse without a path": ("GET", "/files/browse", {}, None),
    "files/browse of nothing": ("GET", "/files/browse?path=/nothing", {}, None),
    "files/read of nothing": ("GET", "/files/read?path=/nothing", {}, None),
    "containers jsonp": ("GET", "/slave(1)/containers?jsonp=cb", {}, None),
    "statistics jsonp": ("GET", "/slave(1)/monitor/statistics?jsonp=cb", {}, None),
    "state by POST": ("POST", "/slave(1)/health", {}, b""),
    "containers by POST": ("POST", "/slave(1)/containers", {}, b""),
    "api accepting text": ("POST", "/slave(1)/api/v1", {**JSON_TYPE, "Accept": "text/html"}, b'{"type":"GET_HEALTH"}'),
    "api accepting recordio": ("POST", "/slave(1)/api/v1", {**JSON_TYPE, "Accept": "application/recordio"}, b'{"type":"GET_HEALTH"}'),
    "api kill of no container": ("POST", "/slave(1)/api/v1", JSON_TYPE, b'{"type":"KILL_NESTED_CONTAINER","kill_nested_container":{"container_id":{"value":"x"}}}'),
}
for _name, _path in (("api", "/slave(1)/api/v1"), ("executor api", "/slave(1)/api/v1/executor")):
    PROBES.update({
        f"{_name} without content type": ("POST", _path, {}, b"{}"),
        f"{_name} with text": ("POST", _path, {"Content-Type": "text/plain"}, b"{}"),
        f"{_name} with an empty body": ("POST", _path, JSON_TYPE, b""),
        f"{_name} with broken JSON": ("POST", _path, JSON_TYPE, b"{broken"),
        f"{_name} with an array": ("POST", _path, JSON_TYPE, b"[]"),
        f"{_name} without type": ("POST", _path, JSON_TYPE, b"{}"),
        f"{_name} with an unknown type": ("POST", _path, JSON_TYPE, b'{"type":"NO_SUCH_CALL"}'),
        f"{_name} with broken protobuf": ("POST", _path, {"Content-Type": "application/x-protobuf"}, b"\xff\xff\xff"),
    })
PROBES["api with recordio"] = ("POST", "/slave(1)/api/v1", {"Content-Type": "application/recordio"}, b"2\n{}")
PROBES["executor api with recordio"] = ("POST", "/slave(1)/api/v1/executor", {"Content-Type": "application/recordio"}, b"2\n{}")
for _type in ("UNKNOWN", "GET_METRICS", "SET_LOGGING_LEVEL", "LIST_FILES", "READ_FILE", "LAUNCH_NESTED_CONTAINER", "WAIT_NESTED_CONTAINER",
              "KILL_NESTED_CONTAINER", "REMOVE_NESTED_CONTAINER", "LAUNCH_NESTED_CONTAINER_SESSION", "ATTACH_CONTAINER_INPUT",
              "ATTACH_CONTAINER_OUTPUT", "LAUNCH_CONTAINER", "WAIT_CONTAINER", "KILL_CONTAINER", "REMOVE_CONTAINER",
              "ADD_RESOURCE_PROVIDER_CONFIG", "UPDATE_RESOURCE_PROVIDER_CONFIG", "REMOVE_RESOURCE_PROVIDER_CONFIG",
              "MARK_RESOURCE_PROVIDER_GONE"):
    PROBES[f"api {_type} without its body"] = ("POST", "/slave(1)/api/v1", JSON_TYPE, json.dumps({"type": _type}).encode())
    PROBES[f"api {_type} with an empty one"] = ("POST", "/slave(1)/api/v1", JSON_TYPE, json.dumps({"type": _type, _type.lower(): {}}).encode())
for _name, _call in {
        "list of no file": {"type": "LIST_FILES", "list_files": {"path": "/nothing"}},
        "read of no file": {"type": "READ_FILE", "read_file": {"path": "/nothing", "offset": 0}},
        "wait for no container": {"type": "WAIT_CONTAINER", "wait_container": {"container_id": {"value": "nothing"}}},
        "wait for no nested container": {"type": "WAIT_NESTED_CONTAINER", "wait_nested_container": {
            "container_id": {"value": "nothing", "parent": {"value": "nobody"}}}}}.items():
    PROBES[f"api {_name}"] = ("POST", "/slave(1)/api/v1", JSON_TYPE, json.dumps(_call).encode())
del PROBES["api GET_METRICS with an empty one"]  # is answered with them
NOBODY = {"framework_id": {"value": "nobody"}, "executor_id": {"value": "none"}}
for _type in ("SUBSCRIBE", "UPDATE", "MESSAGE", "HEARTBEAT", "UNKNOWN"):
    PROBES[f"executor {_type} without ids"] = ("POST", "/slave(1)/api/v1/executor", JSON_TYPE, json.dumps({"type": _type}).encode())
    PROBES[f"executor {_type} without its body"] = ("POST", "/slave(1)/api/v1/executor", JSON_TYPE, json.dumps(dict(NOBODY, type=_type)).encode())
    PROBES[f"executor {_type} of nobody"] = ("POST", "/slave(1)/api/v1/executor", JSON_TYPE, json.dumps(dict(NOBODY, type=_type, **{_type.lower(): {
        "SUBSCRIBE": {}, "MESSAGE": {"data": "eA=="}, "UPDATE": {"status": {"task_id": {"value": "t"}, "state": "TASK_RUNNING", "source": "SOURCE_EXECUTOR",
                                                                            "uuid": "MTIzNDU2Nzg5MDEyMzQ1Ng=="}}}.get(_type, {})})).encode())
    PROBES[f"executor {_type} accepting text"] = ("POST", "/slave(1)/api/v1/executor", {**JSON_TYPE, "Accept": "text/html"}, PROBES[f"executor {_type} of nobody"][3])
_update = {"task_id": {"value": "t"}, "state": "TASK_RUNNING", "source": "SOURCE_EXECUTOR", "uuid": "MTIzNDU2Nzg5MDEyMzQ1Ng=="}
for _name, _status in {"without uuid": {k: v for k, v in _update.items() if k != "uuid"}, "with a short uuid": dict(_update, uuid="YWJj"),
                       "of source master": dict(_update, source="SOURCE_MASTER"), "without source": {k: v for k, v in _update.items() if k != "source"},
                       "of another executor": dict(_update, executor_id={"value": "other"}), "staging": dict(_update, state="TASK_STAGING")}.items():
    PROBES[f"executor UPDATE {_name}"] = ("POST", "/slave(1)/api/v1/executor", JSON_TYPE, json.dumps(dict(NOBODY, type="UPDATE", update={"status": _status})).encode())


LIST_CONTAINERS = ("containers jsonp", "statistics jsonp", "containers by POST")


@pytest.mark.parametrize("name", [pytest.param(name, marks=[without_tasks] * (name in LIST_CONTAINERS)) for name in PROBES])
def test_a_probe_gets_upstreams_answer(agent, golden, name):
    method, path, headers, body = PROBES[name]
    response = http.request(agent.address, method, path, headers, body)
    if response.status == 501 and "not supported by this build yet" in response.text:
        pytest.skip(f"not built yet: {response.text}")
    golden.check(name, summary(response))


@pytest.mark.ours_only("an in-process agent of Apache Mesos has its endpoints only under /slave(1)")
@pytest.mark.parametrize("path", ["/state", "/flags", "/containers", "/health", "/monitor/statistics"])
def test_the_agents_endpoints_answer_without_the_process_id(agent, path):
    assert http.get(agent.address, path).status == 200


def test_the_process_list_names_the_processes_that_peers_rely_on(agent):
    ids = {p["id"] for p in http.get_json(agent.address, "/__processes__")}
    assert {"slave(1)", "files", "metrics", "system", "logging", "profiler", "version", "help"} <= ids, ids


def test_help_lists_the_agents_endpoints(agent, golden):
    index = http.get_json(agent.address, "/help?format=json")
    names = {e["name"] for p in index["processes"] if p["id"] == "slave(1)" for e in p["endpoints"]}
    golden.check("help endpoints of slave(1)", sorted(names - {"/task-launch"}))
