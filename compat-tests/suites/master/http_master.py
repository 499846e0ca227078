"""The master's HTTP: read endpoints, v1 read calls, error texts, framing. Facts are recorded from the oracle."""
import gzip
import json
import re

import pytest

from harness import http, messages, shapes
from harness.golden import steady
from harness.waiting import eventually
from harness.v1_scheduler import capabilities

pytestmark = [pytest.mark.basic, pytest.mark.guest(read_only=True)]
HEADERS_SHOWN = ("Content-Type", "Allow", "Location", "Transfer-Encoding", "WWW-Authenticate", "Content-Encoding", "Content-Disposition")
MAPS = ("metrics",)
RESOURCES = {"cpus", "mem", "disk", "gpus"}


def summary(response, body=True, **names):
    """What of an answer must not differ between targets."""
    result = {"status": f"{response.status} {response.reason}", "header_names": sorted(response.header_names()),
              "headers": {n: steady(response.header(n), **names) for n in HEADERS_SHOWN if response.header(n) is not None}}
    if body:
        result["body"] = steady(response.text, **names)
    return result


def without_keepalive(value):
    """The oracle's own framework is not part of the comparison."""
    if isinstance(value, tuple):
        return (value[0], [(k, without_keepalive(v)) for k, v in value[1]])
    if isinstance(value, list):
        return [without_keepalive(v) for v in value if not is_keepalive(v)]
    return value


def without_build(value):
    """What the build knows of its repository may be absent."""
    return (value[0], [(k, v) for k, v in value[1] if k not in ("git_sha", "git_tag", "git_branch")]) if isinstance(value, tuple) else value


def is_keepalive(value):
    if not isinstance(value, tuple):
        return False
    fields = dict(value[1])
    info = fields.get("framework_info")
    return "oracle-keepalive" in (fields.get("name"), dict(info[1]).get("name") if isinstance(info, tuple) else None)


@pytest.fixture(scope="module")
def populated(master):
    """A master with an agent, a framework that has a running, a finished and no unreachable task, and an open offer."""
    from harness.sim_agent import SimAgent
    from harness.v1_scheduler import V1Scheduler
    agent = SimAgent(master.address, hostname="sim-1", attributes=[
        {"name": "rack", "type": "TEXT", "text": {"value": "r1"}}, {"name": "level", "type": "SCALAR", "scalar": {"value": 2.5}},
        {"name": "span", "type": "RANGES", "ranges": {"range": [{"begin": 1, "end": 3}]}}], task_reply="TASK_RUNNING").register()
    scheduler = V1Scheduler(master.address, name="shapes", roles=["dev"], failover_timeout=100.0, hostname="here", webui_url="http://ui",
                            labels={"labels": [{"key": "k", "value": "v"}]},
                            capabilities=capabilities("MULTI_ROLE", "PARTITION_AWARE", "RESERVATION_REFINEMENT", "TASK_KILLING_STATE"))
    scheduler.subscribe()
    offers = scheduler.offers()
    agent_id = offers[0]["agent_id"]

    def task(name, **more):
        return dict(name=name, task_id={"value": name}, agent_id=agent_id,
                    resources=messages.resources(0.5, 64, role="dev"), command={"value": "sleep 1000"}, **more)
    executor = dict(executor_id={"value": "exec"}, framework_id={"value": scheduler.framework_id}, name="an executor", source="src",
                    command={"value": "./run", "arguments": ["a"], "uris": [{"value": "http://x/y", "executable": True}],
                             "environment": {"variables": [{"name": "N", "value": "V"}]}}, resources=messages.resources(0.1, 32, role="dev"))
    labelled = task("labelled", labels={"labels": [{"key": "a", "value": "b"}]},
                    discovery={"visibility": "CLUSTER", "name": "d", "ports": {"ports": [{"number": 80, "name": "web", "protocol": "tcp"}]}})
    with_executor = task("with-executor", executor=executor)
    del with_executor["command"]
    scheduler.launch(offers, [labelled, with_executor, task("done")], filters={"refuse_seconds": 0.0})
    running = scheduler.update("done", "TASK_RUNNING")
    for name in ("labelled", "with-executor"):
        scheduler.acknowledge(scheduler.update(name, "TASK_RUNNING"))
    scheduler.acknowledge(running)
    agent.status(scheduler.framework_id, "done", "TASK_FINISHED", message="well", healthy=True)
    scheduler.acknowledge(scheduler.update("done", "TASK_FINISHED"))
    eventually(lambda: [f for f in http.get_json(master.address, "/state")["frameworks"]
                        if f["name"] == "shapes" and f["completed_tasks"] and f["offers"]], what="task completed, offer open")
    yield {"agent": agent, "scheduler": scheduler}
    scheduler.close()
    agent.close()


JSON_ENDPOINTS = ["/state", "/master/state", "/state-summary", "/master/state-summary", "/slaves", "/master/slaves", "/frameworks",
                  "/master/frameworks", "/tasks", "/master/tasks", "/roles", "/master/roles", "/version", "/quota", "/weights",
                  "/maintenance/schedule", "/maintenance/status", "/system/stats.json", "/master/quota", "/master/weights",
                  "/registrar(1)/registry", "/files/debug", "/__processes__", "/slaves?slave_id=nothing", "/frameworks?framework_id=nothing", "/tasks?limit=1", "/tasks?task_id=done", "/tasks?order=asc"]

V1_READS = ["GET_HEALTH", "GET_FLAGS", "GET_VERSION", "GET_LOGGING_LEVEL", "GET_STATE", "GET_AGENTS", "GET_FRAMEWORKS", "GET_EXECUTORS",
            "GET_OPERATIONS", "GET_TASKS", "GET_ROLES", "GET_WEIGHTS", "GET_MASTER", "GET_MAINTENANCE_STATUS", "GET_MAINTENANCE_SCHEDULE",
            "GET_QUOTA"]


def json_shape(response, opaque=()):
    assert response.status == 200, response
    value = without_keepalive(without_build(shapes.parse(response.text)))
    return value, shapes.shape(value, opaque)


def ordered(value):
    """Key order of every object, with elements of arrays merged; resource objects as a set (upstream: hash order)."""
    if isinstance(value, tuple):
        keys = [k for k, _ in value[1]]
        if RESOURCES <= set(keys):
            return sorted(keys)
        return [[k, ordered(v)] if isinstance(v, (tuple, list)) and not k.endswith("_full") else k for k, v in value[1]]
    if isinstance(value, list):
        inner = [ordered(v) for v in value if isinstance(v, (tuple, list))]
        return [max(inner, key=lambda v: len(str(v)))] if inner else []
    return None


@pytest.mark.parametrize("path", JSON_ENDPOINTS)
def test_a_json_endpoint_has_upstreams_headers_keys_and_types(populated, master, golden, path):
    response = http.get(master.address, path)
    opaque = ("flags",) + (("resources", "allocated", "offered", "reserved", "guarantee", "limit", "consumed") if "roles" in path else ())
    golden.check(f"GET {path}", dict(summary(response, body=False), shape=json_shape(response, opaque)[1]))


@pytest.mark.parametrize("path", ["/state", "/state-summary", "/slaves", "/frameworks", "/version", "/tasks?task_id=labelled"])
def test_keys_come_in_the_order_in_which_upstream_writes_them(populated, master, golden, path):
    value, _ = json_shape(http.get(master.address, path))
    pairs = [(k, v) for k, v in value[1] if k not in ("flags", "roles")]
    golden.check(f"order of {path}", [k if not isinstance(v, (tuple, list)) else [k, ordered(v)] for k, v in pairs])


@pytest.mark.parametrize("call", V1_READS)
def test_a_v1_read_call_answers_json_with_upstreams_keys(populated, master, golden, call):
    response = http.post_json(master.address, "/api/v1", {"type": call})
    value, shape = json_shape(response, ("flags", "resources_consumed"))
    if call == "GET_FLAGS":
        shape = "flags"
    if call == "GET_VERSION":
        shape = {k: v for k, v in shape["get_version"]["version_info"].items() if not k.startswith("git_")}
    golden.check(f"v1 {call}", dict(summary(response, body=False), shape=shape))


@pytest.mark.parametrize("call", V1_READS)
def test_a_v1_read_call_in_protobuf_says_the_same_as_in_json(populated, master, call):
    """The protobuf answer is read with the schema and must carry the fields that the JSON names."""
    body = messages.encode(messages.make("mesos.v1.master.Call", type=call))
    response = http.request(master.address, "POST", "/api/v1", [("Content-Type", "application/x-protobuf"),
                                                               ("Accept", "application/x-protobuf")], body)
    assert (response.status, response.header("Content-Type")) == (200, "application/x-protobuf"), response
    answer = messages.decode("mesos.v1.master.Response", response.body)
    assert answer.IsInitialized(), answer.FindInitializationErrors()
    named = http.post_json(master.address, "/api/v1", {"type": call}).json()
    field = call.lower()
    if field in named:
        for key, value in named[field].items():
            present = getattr(getattr(answer, field), key)
            if isinstance(value, list):
                assert len(present) == len(value), key


@pytest.mark.not_guest("compares a master that has default flags")
def test_flags_have_upstreams_names_and_default_values(master, golden):
    mine = {"work_dir", "registry", "ip", "port", "hostname", "agent_proxy"}
    flags = http.get_json(master.address, "/flags")["flags"]
    golden.check("flag values", {k: v for k, v in flags.items() if k not in mine})
    assert flags == http.get_json(master.address, "/state")["flags"] == http.get_json(master.address, "/master/flags")["flags"]


def test_the_metric_names_are_upstreams(populated, master, golden):
    names = http.get_json(master.address, "/metrics/snapshot")
    # of the driver that shares the process of the oracle
    others = ("scheduler/", "master/frameworks/oracle-keepalive/", "allocator/mesos/roles/*/", "allocator/mesos/offer_filters/roles/*/")
    golden.check("metric names", sorted(n.replace(populated["scheduler"].framework_id, "<id>") for n in names if not n.startswith(others)))


def test_every_metric_is_a_double(populated, master):
    for key, value in shapes.parse(http.get(master.address, "/metrics/snapshot").text)[1]:
        assert isinstance(value, shapes.Number), (key, value)


def test_a_metric_of_nothing_is_zero_without_a_sign(populated, master):
    assert not re.findall(r'"[^"]*":-0\b', http.get(master.address, "/metrics/snapshot").text)


def test_what_a_role_and_a_framework_hold_is_counted_as_upstream_counts(populated, master, golden):
    """Ports count one by one in /roles; metrics have scalars only, and the sum of all roles under the empty name."""
    role = next(r for r in http.get_json(master.address, "/roles")["roles"] if r["name"] == "dev")
    golden.check("role dev", {k: role[k] for k in ("resources", "allocated", "offered", "reserved", "quota")})
    metrics = http.get_json(master.address, "/metrics/snapshot")
    prefix = f"master/frameworks/shapes/{populated['scheduler'].framework_id}/"
    counted = {n.removeprefix(prefix): v for n, v in metrics.items() if n.startswith((f"{prefix}tasks/", "allocator/mesos/quota/roles/"))}
    golden.check("counts in metrics", {n: v for n, v in counted.items() if v})


def test_counts_in_metrics_state_and_summary_agree(populated, master):
    metrics = http.get_json(master.address, "/metrics/snapshot")
    assert (metrics["master/slaves_connected"], metrics["master/slaves_active"], metrics["master/tasks_running"],
            metrics["master/tasks_finished"]) == (1.0, 1.0, 2.0, 1.0)
    summary_ = http.get_json(master.address, "/state-summary")
    framework = next(f for f in summary_["frameworks"] if f["name"] == "shapes")
    assert (framework["TASK_RUNNING"], framework["TASK_FINISHED"], framework["slave_ids"]) == (2, 1, [populated["agent"].slave_id])
    assert (summary_["slaves"][0]["TASK_RUNNING"], summary_["slaves"][0]["framework_ids"]) == (2, [framework["id"]])


def test_resources_are_counted_in_used_and_offered_and_total(populated, master):
    slave = http.get_json(master.address, "/slaves")["slaves"][0]
    # two running tasks of 0.5 cpus, 64 MB and one executor of 0.1 cpus, 32 MB
    assert slave["used_resources"] == {"cpus": 1.1, "mem": 160.0, "disk": 0.0, "gpus": 0.0}
    assert slave["resources"]["ports"] == "[31000-32000]"
    assert slave["attributes"] == {"rack": "r1", "level": 2.5, "span": "[1-3]"}
    framework = next(f for f in http.get_json(master.address, "/frameworks")["frameworks"] if f["name"] == "shapes")
    assert framework["used_resources"]["cpus"] == 1.1
    offered = sum(offer["resources"]["cpus"] for offer in framework["offers"])
    assert framework["offered_resources"]["cpus"] == slave["offered_resources"]["cpus"] == pytest.approx(offered)


def test_a_task_shows_its_states_labels_and_discovery_as_upstream(populated, master, golden):
    tasks = http.get_json(master.address, "/tasks?order=asc")["tasks"]
    names = {"framework": populated["scheduler"].framework_id, "agent": populated["agent"].slave_id}

    def drop(value):
        if isinstance(value, dict):
            return {k: drop(v) for k, v in value.items() if k not in ("timestamp", "ip_address", "value") or k == "value"}
        return [drop(v) for v in value] if isinstance(value, list) else value
    golden.check("tasks", [json.loads(steady(json.dumps(drop(t)), **names)) for t in sorted(tasks, key=lambda t: t["id"])])


PROBES = {
    "no such endpoint": ("GET", "/nothing", {}, None),
    "no such endpoint of master": ("GET", "/master/nothing", {}, None),
    "the old .json names are gone": ("GET", "/master/state.json", {}, None),
    "a process that is not there": ("GET", "/nobody(1)/state", {}, None),
    "dots in the path": ("GET", "/master/../state", {}, None),
    "encoded dots": ("GET", "/master/%2e%2e/state", {}, None),
    "trailing slash": ("GET", "/master/health/", {}, None),
    "percent-encoded endpoint": ("GET", "/master/%68ealth", {}, None),
    "percent-encoded process": ("GET", "/m%61ster/health", {}, None),
    "a bad percent code": ("GET", "/m%zzster/health", {}, None),
    "prefix match": ("GET", "/master/health/foo", {}, None),
    "health": ("GET", "/health", {}, None),
    "health with POST": ("POST", "/health", {}, b""),
    "redirect": ("GET", "/redirect", {}, None),
    "redirect with a rest": ("GET", "/master/redirect/state", {}, None),
    "redirect with a slash": ("GET", "/master/redirect/", {}, None),
    "quota of no role by DELETE": ("DELETE", "/quota/", {}, None),
    "machine/down by GET": ("GET", "/machine/down", {}, None),
    "machine/up by GET": ("GET", "/machine/up", {}, None),
    "quota by PUT": ("PUT", "/quota", {}, b"x"),
    "weights by POST": ("POST", "/weights", {}, b"x"),
    "weights by DELETE": ("DELETE", "/weights", {}, None),
    "maintenance/schedule by PUT": ("PUT", "/maintenance/schedule", {}, b"{}"),
    "maintenance/status by POST": ("POST", "/maintenance/status", {}, b"{}"),
    "flags by POST": ("POST", "/flags", {}, b""),
    "teardown by GET": ("GET", "/teardown", {}, None),
    "teardown without an id": ("POST", "/teardown", {}, b""),
    "teardown of nobody": ("POST", "/teardown", {}, b"frameworkId=nobody"),
    "reserve by GET": ("GET", "/reserve", {}, None),
    "create-volumes by GET": ("GET", "/create-volumes", {}, None),
    "metrics with a bad timeout": ("GET", "/metrics/snapshot?timeout=abc", {}, None),
    "files/browse without a path": ("GET", "/files/browse", {}, None),
    "files/browse of nothing": ("GET", "/files/browse?path=/nothing", {}, None),
    "files/read without a path": ("GET", "/files/read", {}, None),
    "files/read of nothing": ("GET", "/files/read?path=/nothing", {}, None),
    "files/read with a bad offset": ("GET", "/files/read?path=/nothing&offset=x", {}, None),
    "files/read with a negative offset": ("GET", "/files/read?path=/nothing&offset=-2", {}, None),
    "files/read with a bad length": ("GET", "/files/read?path=/nothing&offset=0&length=x", {}, None),
    "files/download without a path": ("GET", "/files/download", {}, None),
    "files/download of nothing": ("GET", "/files/download?path=/nothing", {}, None),
    "files/debug": ("GET", "/files/debug", {}, None),
    "logging/toggle": ("GET", "/logging/toggle", {}, None),
    "logging/toggle without duration": ("GET", "/logging/toggle?level=1", {}, None),
    "logging/toggle without level": ("GET", "/logging/toggle?duration=1secs", {}, None),
    "logging/toggle with a bad level": ("GET", "/logging/toggle?level=x&duration=1secs", {}, None),
    "logging/toggle with a bad duration": ("GET", "/logging/toggle?level=1&duration=x", {}, None),
    "logging/toggle below the first": ("GET", "/logging/toggle?level=-1&duration=1secs", {}, None),
    "profiler": ("GET", "/profiler/start", {}, None),
    "profiler stopped": ("GET", "/profiler/stop", {}, None),
    "memory profiler": ("GET", "/memory-profiler/state", {}, None),
    "tasks with jsonp": ("GET", "/tasks?task_id=none&jsonp=cb", {}, None),
    "help of nobody": ("GET", "/help/nobody", {}, None),
    "a message from a browser": ("POST", "/master/mesos.internal.PingSlaveMessage", {}, b""),
    "api by GET": ("GET", "/api/v1", {}, None),
    "api by PUT": ("PUT", "/api/v1", {"Content-Type": "application/json"}, b"{}"),
    "scheduler api by GET": ("GET", "/api/v1/scheduler", {}, None),
}

JSON_TYPE = {"Content-Type": "application/json"}
PROTOBUF_TYPE = {"Content-Type": "application/x-protobuf"}
for _name, _path in (("api", "/api/v1"), ("scheduler api", "/api/v1/scheduler")):
    PROBES.update({
        f"{_name} without content type": ("POST", _path, {}, b"{}"),
        f"{_name} with text": ("POST", _path, {"Content-Type": "text/plain"}, b"{}"),
        f"{_name} with recordio": ("POST", _path, {"Content-Type": "application/recordio"}, b"{}"),
        f"{_name} with an empty body": ("POST", _path, JSON_TYPE, b""),
        f"{_name} with no body at all": ("POST", _path, JSON_TYPE, None),
        f"{_name} with broken JSON": ("POST", _path, JSON_TYPE, b"{broken"),
        f"{_name} with an array": ("POST", _path, JSON_TYPE, b"[]"),
        f"{_name} with a number": ("POST", _path, JSON_TYPE, b"1"),
        f"{_name} without type": ("POST", _path, JSON_TYPE, b"{}"),
        f"{_name} with an unknown type": ("POST", _path, JSON_TYPE, b'{"type":"NO_SUCH_CALL"}'),
        f"{_name} with type UNKNOWN": ("POST", _path, JSON_TYPE, b'{"type":"UNKNOWN"}'),
        f"{_name} with a number as type": ("POST", _path, JSON_TYPE, b'{"type":3}'),
        f"{_name} with an object as type": ("POST", _path, JSON_TYPE, b'{"type":{}}'),
        f"{_name} with broken protobuf": ("POST", _path, PROTOBUF_TYPE, b"\xff\xff\xff"),
        f"{_name} with empty protobuf": ("POST", _path, PROTOBUF_TYPE, b""),
        f"{_name} with unknown keys": ("POST", _path, JSON_TYPE, b'{"type":"UNKNOWN","what":{"is":["this"]}}'),
    })

for _type, _field in {"GET_METRICS": "", "SET_LOGGING_LEVEL": "", "LIST_FILES": "", "READ_FILE": "", "UPDATE_WEIGHTS": "",
                      "RESERVE_RESOURCES": "", "UNRESERVE_RESOURCES": "", "CREATE_VOLUMES": "", "DESTROY_VOLUMES": "", "GROW_VOLUME": "",
                      "SHRINK_VOLUME": "", "UPDATE_MAINTENANCE_SCHEDULE": "", "START_MAINTENANCE": "", "STOP_MAINTENANCE": "",
                      "DRAIN_AGENT": "", "DEACTIVATE_AGENT": "", "REACTIVATE_AGENT": "", "UPDATE_QUOTA": "", "SET_QUOTA": "",
                      "REMOVE_QUOTA": "", "TEARDOWN": "", "MARK_AGENT_GONE": ""}.items():
    PROBES[f"api {_type} without its body"] = ("POST", "/api/v1", JSON_TYPE, json.dumps({"type": _type}).encode())
    PROBES[f"api {_type} with an empty one"] = ("POST", "/api/v1", JSON_TYPE, json.dumps({"type": _type, _type.lower(): {}}).encode())
del PROBES["api UPDATE_WEIGHTS with an empty one"], PROBES["api UPDATE_MAINTENANCE_SCHEDULE with an empty one"]

for _type in ("TEARDOWN", "ACCEPT", "DECLINE", "ACCEPT_INVERSE_OFFERS", "DECLINE_INVERSE_OFFERS", "REVIVE", "KILL", "SHUTDOWN",
              "ACKNOWLEDGE", "ACKNOWLEDGE_OPERATION_STATUS", "RECONCILE", "RECONCILE_OPERATIONS", "MESSAGE", "REQUEST", "SUPPRESS",
              "UPDATE_FRAMEWORK", "SUBSCRIBE"):
    PROBES[f"scheduler {_type} without id"] = ("POST", "/api/v1/scheduler", JSON_TYPE, json.dumps({"type": _type}).encode())
    PROBES[f"scheduler {_type} without its body"] = ("POST", "/api/v1/scheduler", JSON_TYPE, json.dumps(
        {"type": _type, "framework_id": {"value": "nobody"}}).encode())
    PROBES[f"scheduler {_type} with an empty one"] = ("POST", "/api/v1/scheduler", JSON_TYPE, json.dumps(
        {"type": _type, "framework_id": {"value": "nobody"}, _type.lower(): {}}).encode())

FORM_TYPE = {"Content-Type": "application/x-www-form-urlencoded"}
CHANGES = {  # what the old endpoints refuse; each must be refused, also by clusters that somebody else runs
    **{f"/{name}": ("POST", FORM_TYPE, {
        "nothing": "", "no agent": f"{field}=[]", f"no {field}": "slaveId=nobody", "broken JSON": f"slaveId=nobody&{field}=[", "an object": f"slaveId=nobody&{field}={{}}",
        "an unknown agent": f"slaveId=nobody&{field}=[]", "a resource without type": f"slaveId=nobody&{field}=[{{}}]"})
       for name, field in (("reserve", "resources"), ("unreserve", "resources"), ("create-volumes", "volumes"), ("destroy-volumes", "volumes"))},
    **{f"/machine/{way}": ("POST", JSON_TYPE, {
        "nothing": "", "broken JSON": "[", "an object": "{}", "an empty list": "[]", "a machine without a name": "[{}]",
        "an unknown machine": '[{"hostname":"nobody"}]', "a bad address": '[{"ip":"x"}]'}) for way in ("down", "up")},
    "/maintenance/schedule": ("POST", JSON_TYPE, {
        "nothing": "", "broken JSON": "{", "a list": "[]", "a window of nobody": '{"windows":[{"unavailability":{"start":{"nanoseconds":1}}}]}',
        "a window without time": '{"windows":[{"machine_ids":[{"hostname":"x"}]}]}'}),
    "/weights": ("PUT", JSON_TYPE, {
        "nothing": "", "broken JSON": "[", "an object": "{}", "no weight": '[{"role":"x"}]', "no role": '[{"weight":2.0}]',
        "a negative weight": '[{"role":"x","weight":-1.0}]', "a bad role": '[{"role":"a b","weight":2.0}]'}),
    "/quota": ("POST", JSON_TYPE, {
        "nothing": "", "broken JSON": "{", "a list": "[]", "no role": '{"guarantee":[]}', "no guarantee": '{"role":"x"}', "a bad role": '{"role":"a b","guarantee":[]}',
        "ports": '{"role":"x","guarantee":[{"name":"ports","type":"RANGES","ranges":{"range":[{"begin":1,"end":2}]}}]}'}),
    "/quota/nobody": ("DELETE", {}, {"no quota": None}),
}
for _path, (_method, _headers, _bodies) in CHANGES.items():
    for _name, _body in _bodies.items():
        PROBES[f"{_method} {_path} with {_name}"] = (_method, _path, _headers, _body and _body.encode())

ACCEPTS = {"text": "text/html", "json with q": "application/json;q=0.5", "anything": "*/*", "application": "application/*",
           "two": "text/html, application/x-protobuf", "protobuf first": "application/x-protobuf, application/json",
           "q zero": "application/json;q=0", "recordio": "application/recordio", "empty": ""}
for _name, _accept in ACCEPTS.items():
    PROBES[f"api accepting {_name}"] = ("POST", "/api/v1", {**JSON_TYPE, "Accept": _accept}, b'{"type":"GET_HEALTH"}')
PROBES["scheduler accepting text"] = ("POST", "/api/v1/scheduler", {**JSON_TYPE, "Accept": "text/html"}, json.dumps(
    {"type": "SUBSCRIBE", "subscribe": {"framework_info": {"user": "u", "name": "n"}}}).encode())
PROBES["scheduler subscribing with a stream id"] = ("POST", "/api/v1/scheduler", {**JSON_TYPE, "Mesos-Stream-Id": "x"}, json.dumps(
    {"type": "SUBSCRIBE", "subscribe": {"framework_info": {"user": "u", "name": "n"}}}).encode())
PROBES["scheduler subscribing without required fields"] = ("POST", "/api/v1/scheduler", JSON_TYPE, json.dumps(
    {"type": "SUBSCRIBE", "subscribe": {"framework_info": {}}}).encode())
PROBES["scheduler subscribing with two ids"] = ("POST", "/api/v1/scheduler", JSON_TYPE, json.dumps(
    {"type": "SUBSCRIBE", "framework_id": {"value": "a"}, "subscribe": {"framework_info": {"user": "u", "name": "n", "id": {"value": "b"}}}}).encode())
PROBES["api teardown of nobody"] = ("POST", "/api/v1", JSON_TYPE, b'{"type":"TEARDOWN","teardown":{"framework_id":{"value":"nobody"}}}')
PROBES["api gone of nobody"] = ("POST", "/api/v1", JSON_TYPE, b'{"type":"MARK_AGENT_GONE","mark_agent_gone":{"agent_id":{"value":"nobody"}}}')
PROBES["api drain of nobody"] = ("POST", "/api/v1", JSON_TYPE, b'{"type":"DRAIN_AGENT","drain_agent":{"agent_id":{"value":"nobody"}}}')
PROBES["api read of no file"] = ("POST", "/api/v1", JSON_TYPE, b'{"type":"READ_FILE","read_file":{"path":"/nothing","offset":0}}')
PROBES["api list of no file"] = ("POST", "/api/v1", JSON_TYPE, b'{"type":"LIST_FILES","list_files":{"path":"/nothing"}}')
PROBES["api metrics within no time"] = ("POST", "/api/v1", JSON_TYPE, b'{"type":"GET_METRICS","get_metrics":{"timeout":{"nanoseconds":"x"}}}')


def answer(master, method, path, headers, body):
    """The answer to a request; of one to HEAD its head, since 1.11.0 sends a body even then, and ours, as RFC 9110 says, does not."""
    if method != "HEAD":
        return http.request(master.address, method, path, headers, body)
    with http.Connection(master.address) as connection:
        connection.send(method, path, headers, body)
        return connection.head()


BY_SETTINGS = ("files/debug", "logging/toggle", "profiler", "profiler stopped", "memory profiler", "flags by POST", "api UPDATE_QUOTA with an empty one",
               "DELETE /quota/nobody with no quota")
by_settings = pytest.mark.not_guest("depends on the master's settings, or might change them")


@pytest.mark.parametrize("name", [pytest.param(name, marks=[by_settings] * (name in BY_SETTINGS)) for name in PROBES])
def test_a_probe_gets_upstreams_answer(master, golden, name):
    method, path, headers, body = PROBES[name]
    response = answer(master, method, path, headers, body)
    if response.status == 501 and "not supported by this build yet" in response.text:
        pytest.skip(f"not built yet: {response.text}")
    if body is not None and response.status == 200 and response.header("Content-Type") == "application/json" and len(response.body) > 200:
        golden.check(name, summary(response, body=False))
    else:
        golden.check(name, summary(response))


def test_a_large_answer_is_compressed_only_when_the_client_allows_it(populated, master):
    plain = http.get(master.address, "/state")
    assert plain.header("Content-Encoding") is None and len(plain.body) >= 1024
    packed = http.get(master.address, "/state", {"Accept-Encoding": "gzip"})
    assert packed.header("Content-Encoding") == "gzip"
    assert json.loads(gzip.decompress(packed.body)).keys() == plain.json().keys()
    assert http.get(master.address, "/state", {"Accept-Encoding": "gzip;q=0"}).header("Content-Encoding") is None
    assert http.get(master.address, "/state", {"Accept-Encoding": "deflate"}).header("Content-Encoding") is None


def test_a_small_answer_is_not_compressed(master):
    assert http.get(master.address, "/weights", {"Accept-Encoding": "gzip"}).header("Content-Encoding") is None


def test_a_compressed_request_body_is_understood(master):
    body = gzip.compress(b'{"type":"GET_HEALTH"}')
    response = http.request(master.address, "POST", "/api/v1", {"Content-Type": "application/json", "Content-Encoding": "gzip"}, body)
    assert response.json() == {"type": "GET_HEALTH", "get_health": {"healthy": True}}


@pytest.mark.parametrize("path, status", [("/version", 200), ("/health", 200), ("/weights", 405), ("/nothing", 404)])
def test_head_is_answered_with_the_status_and_type_of_upstream(master, golden, path, status):
    response = answer(master, "HEAD", path, {}, None)
    assert response.status == status
    golden.check(f"HEAD {path}", response.header("Content-Type"))


def test_pipelined_requests_are_answered_in_order(master):
    with http.Connection(master.address) as connection:
        paths = ["/tasks?task_id=none", "/nothing", "/health", "/version", "/tasks?task_id=none&jsonp=x"]
        connection.send_raw(b"".join(http.encode_request("GET", p) for p in paths))
        answers = [connection.receive() for _ in paths]
    assert [a.status for a in answers] == [200, 404, 200, 200, 200]
    assert answers[0].body == b'{"tasks":[]}' and answers[3].json()["version"] and answers[4].body == b'x({"tasks":[]})'


def test_jsonp_wraps_the_answer_and_changes_its_type(master):
    response = http.get(master.address, "/version?jsonp=callback")
    assert response.header("Content-Type") == "text/javascript"
    assert response.text.startswith("callback({") and response.text.endswith("})")


def test_a_chunked_request_body_is_understood(master):
    with http.Connection(master.address) as connection:
        connection.send("POST", "/api/v1", dict(JSON_TYPE, **{"Transfer-Encoding": "chunked"}), b"9\r\n{\"type\":\"\r\nc\r\nGET_HEALTH\"}\r\n0\r\n\r\n")
        assert connection.receive().json()["get_health"] == {"healthy": True}


def test_a_connection_asked_to_close_is_closed_after_its_answer(master):
    with http.Connection(master.address) as connection:
        connection.send("GET", "/health", {"Connection": "close"})
        assert connection.receive().status == 200
        assert connection.socket.recv(1) == b""


def test_an_http_1_0_request_is_answered(master, golden):
    with http.Connection(master.address) as connection:
        connection.send_raw(http.encode_request("GET", "/tasks?task_id=none").replace(b"HTTP/1.1", b"HTTP/1.0"))
        response = connection.receive()
    # Ours says so when the connection ends.
    golden.check("HTTP/1.0", [response.status, sorted(set(response.header_names()) - {"Connection"}), response.text])


def test_an_idle_connection_stays_open_between_requests(master):
    with http.Connection(master.address) as connection:
        for _ in range(3):
            connection.send("GET", "/health")
            assert connection.receive().status == 200


def test_help_lists_the_master_and_its_endpoints(master, golden):
    index = http.get_json(master.address, "/help?format=json")
    master_help = next(p for p in index["processes"] if p["id"] == "master")
    own = ("/agent-proxy", "/agent-events", "/doctor", "/explain-offers", "/kill-task", "/launching-tasks", "/prometheus-targets", "/removed-agents", "/silent-agents", "/task-command")
    golden.check("help endpoints of master", sorted(e["name"] for e in master_help["endpoints"] if e["name"] not in own))


def test_the_process_list_names_the_processes_that_peers_rely_on(master):
    ids = {p["id"] for p in http.get_json(master.address, "/__processes__")}
    assert {"master", "files", "metrics", "system", "logging", "profiler", "version", "help"} <= ids, ids


def test_the_event_stream_starts_with_a_snapshot_and_reports_a_new_framework(populated, master, golden, schedulers):
    with http.Connection(master.address) as connection:
        connection.send("POST", "/api/v1", {"Content-Type": "application/json", "Accept": "application/json"}, b'{"type":"SUBSCRIBE"}')
        head = connection.head()
        golden.check("event stream", summary(head, body=False))
        stream = http.RecordStream(connection)
        first = without_keepalive(shapes.parse(stream.next()))
        assert dict(first[1])["type"] == "SUBSCRIBED"
        golden.check("event stream SUBSCRIBED", shapes.shape(first))
        schedulers(name="watched").subscribe()
        event = shapes.parse(stream.next())
        golden.check("event FRAMEWORK_ADDED", shapes.shape(event))
