"""Actions x routes x principals. The actions come from the schema of `--acls`, the calls from that of the APIs, the endpoints from `/help`:
one that harness/acl_routes.py lacks fails here.

Each route is asked without credentials, by each principal who may do all but one thing that it needs, and by one who may do nothing else."""

import base64
import contextlib
import json
import string
import urllib.parse

import pytest

from harness import acl_routes as table
from harness import auth_plugins
from harness import cluster as clusters
from harness import http, messages
from harness.acl_routes import Route
from harness.long import long
from harness.plugins import modules
from harness.sim_agent import ENDED, SimAgent
from harness.v1_scheduler import V1Scheduler
from harness.v1_tasks import MULTI, NO_FILTER, task, with_executor
from harness.waiting import eventually

pytestmark = pytest.mark.ours_only("ours asks more lists: see docs/differences.md")
LISTS = {field.name: field.message_type for field in messages.message_class("mesos.ACLs").DESCRIPTOR.fields if field.message_type}
ROUTES = {"master": table.MASTER, "agent": table.OF_AGENT}
OPERATIONS = [Route(one.name, f"register_frameworks {one.needs}", one.body) for one in table.OPERATIONS]
NEEDS = {route.needs for route in table.MASTER + table.OF_AGENT + OPERATIONS} | {"register_agents"}


def only(needs):
    return "-".join(["only", *needs.split()])


PRINCIPALS = {"all": set(LISTS)} | {f"without-{name}": set(LISTS) - {name} for name in LISTS} | {only(needs): set(needs.split()) for needs in NEEDS}


def rule(name):
    objects = next(field.name for field in LISTS[name].fields if field.name != "principals")
    return {"principals": {"values": [who for who, may in PRINCIPALS.items() if name in may]}, objects: {"type": "ANY"}}


def filled(value, ids):
    return json.loads(string.Template(json.dumps(value)).substitute(ids))


def begin(daemon, route, who, ids):
    """Sends a request; gives its connection."""
    name, body = filled([route.name, route.body], ids | {"PRINCIPAL": who})
    method, _, path = name.partition(" ")
    headers = {"Content-Type": "application/json", "Accept": "application/json"}
    if not path:
        method, path, body = "POST", "/api/v1", {"type": name} | ({} if body is None else {name.lower(): body})
    text = "" if body is None else json.dumps(body)
    if route.form:
        text = urllib.parse.urlencode({key: value if isinstance(value, str) else json.dumps(value) for key, value in body.items()})
    if name == "ATTACH_CONTAINER_INPUT":
        text, headers = f"{len(text)}\n{text}", {"Content-Type": "application/recordio", "Message-Content-Type": "application/json"}
    if who:
        headers["Authorization"] = "Basic " + base64.b64encode(f"{who}:secret".encode()).decode()
    connection = http.Connection(daemon.address)
    connection.send(method, path, list(headers.items()), text.encode())
    return connection


def ask(daemon, route, who="all", ids=None):
    with begin(daemon, route, who, ids or {}) as connection:
        if route.name == "SUBSCRIBE" and who:
            return connection.head().status, http.RecordStream(connection).next().decode()
        response = connection.receive()
        return response.status, response.text


def framework(master, who, **more):
    return contextlib.closing(V1Scheduler(master.address, **{"principal": who, "roles": ["dev"], "capabilities": MULTI} | more))


@pytest.fixture(scope="module", params=["acls", pytest.param("plugin", marks=long)])
def site(request, tmp_path_factory):
    directory = tmp_path_factory.mktemp("acls")
    (directory / "acls").write_text(json.dumps({"permissive": False} | {name: [rule(name)] for name in LISTS}))
    (directory / "all").write_text(json.dumps({"credentials": [{"principal": who, "secret": "secret"} for who in PRINCIPALS]}))
    (directory / "own").write_text(json.dumps({"principal": "all", "secret": "secret"}))
    both = {"acls": f"file://{directory}/acls", "authenticate_http_readonly": "true", "authenticate_http_readwrite": "true", "log_dir": directory}
    unhurried = {"LIBPROCESS_METRICS_SNAPSHOT_ENDPOINT_RATE_LIMIT": ""}
    master, of_master, of_agent = clusters.OurMaster(), {}, {}
    if request.param == "plugin":
        plugin = auth_plugins.authorizer(directory)
        rules = {who: [auth_plugins.rule(True, " ".join(may))] for who, may in PRINCIPALS.items()}
        auth_plugins.set_policy(plugin, rules, others=[], lifetime=600)
        del both["acls"]
        both["modules"], of_master, of_agent = modules(plugin), {"authorizers": plugin.name}, {"authorizer": plugin.name}
    flags = both | {"credentials": directory / "all", "registry": "in_memory", "ip": "127.0.0.1", "port": master.port, "allocation_interval": "10ms"}
    flags |= of_master
    own = {"http_credentials": directory / "all", "credential": directory / "own", "resources": "cpus:4;mem:4096;disk:100;disk(the-role):10"}
    own["executor_registration_timeout"] = "30mins"  # the executor never registers
    agent = clusters.OurAgent(master.address, both | of_agent | own | {"registration_backoff_factor": "10ms"}, environment=unhurried)
    with contextlib.ExitStack() as ending:
        for step in (master.remove, agent.remove, agent.reap):
            ending.callback(step)
        master.spawn([master.program, *(f"--{name}={value}" for name, value in flags.items())], clusters.plain_environment() | unhurried)
        master.until(lambda: ask(master, Route("GET_VERSION"))[0] == 200, 20, "leads")
        agent.start(wait=False)
        yield {"master": master, "agent": agent, "ids": populate(master, agent, ending)}


def populate(master, agent, ending):
    scheduler = ending.enter_context(framework(master, "all", name="the-framework")).subscribe()
    offer = scheduler.offers(seconds=60)[0]
    launched = with_executor(scheduler, offer, command={"value": "sleep 1000"}) | {"name": "the-task"}
    launched["executor"]["name"] = "the-executor"
    scheduler.call("SUPPRESS")
    failing = [task(f"the-failure.{n}", offer, cpus=0.1, command={"value": "the-command", "user": "no-such-user"}) for n in range(5)]
    target = task("the-target", offer, labels={"labels": [{"key": "mesos.metrics", "value": "true"}]})
    target["resources"] = messages.resources(0.1, 32, ports=[(31000, 31000)], role="dev")
    reserved = messages.scalar("cpus", 0.1, reservations=[{"type": "DYNAMIC", "role": "dev", "principal": "all"}])
    unacknowledged = {"type": "RESERVE", "id": {"value": "the-operation"}, "reserve": {"resources": [reserved]}}
    scheduler.accept([offer], [unacknowledged, {"type": "LAUNCH", "launch": {"task_infos": [launched, target, *failing]}}])
    scheduler.wait("UPDATE_OPERATION_STATUS", seconds=60)
    scheduler.update_to("the-target", "TASK_RUNNING", seconds=60)
    for one in failing:
        scheduler.update_to(one["name"], ENDED, seconds=60)
    sandbox = eventually(lambda: list(agent.work_dir.glob("slaves/*/frameworks/*/executors/exec/runs/latest/stdout")))[0].parent.resolve()
    ids = {"AGENT": offer["agent_id"]["value"], "SANDBOX": str(sandbox), "CONTAINER": sandbox.name, "FRAMEWORK": scheduler.framework_id}
    ids |= {name: ending.enter_context(framework(master, "all", roles=[])).subscribe().framework_id for name in ("FIRST", "SECOND")}
    alone = {"container_id": {"value": "the-container"}, "command": {"value": "sleep 1000"}, "resources": messages.resources(0.1)}
    for daemon, name, body in [
        (master, "UPDATE_WEIGHTS", {"weight_infos": table.WEIGHTS}),
        (master, "UPDATE_QUOTA", table.QUOTA),
        (master, "UPDATE_MAINTENANCE_SCHEDULE", {"schedule": table.SCHEDULE}),
        (master, "CREATE_VOLUMES", table.AGENT | {"volumes": [table.VOLUME, table.volume("w", 1.0), table.volume("x", 1.0)]}),
        (agent, "LAUNCH_CONTAINER", alone),
    ]:
        assert ask(daemon, Route(name, body=body), ids=ids)[0] in (200, 202), name
    subscribe = {"type": "SUBSCRIBE", "subscribe": {"resource_provider_info": {"type": "org.apache.mesos.rp.test", "name": "the_provider"}}}
    assert ending.enter_context(begin(agent, Route("POST /api/v1/resource_provider", body=subscribe), "all", {})).head().status == 200
    eventually(lambda: "the_provider" in ask(agent, Route("GET_RESOURCE_PROVIDERS"))[1] and "the-executor" in ask(agent, Route("GET_CONTAINERS"))[1])
    return ids


def types(message):
    return set(messages.message_class(message).Type.keys()) - {"UNKNOWN"}


def test_the_table_has_every_action_call_and_endpoint(site):
    assert {name for needs in NEEDS for name in needs.split()} == set(LISTS)
    assert {route.name for route in OPERATIONS} == types("mesos.v1.Offer.Operation")
    for name, routes in ROUTES.items():
        assert {route.name for route in routes if " " not in route.name} == types(f"mesos.v1.{name}.Call")
        processes = http.get_json(site[name].address, "/help?format=json")["processes"]
        paths = {f"/{process['id']}{endpoint['name']}".rstrip("/") for process in processes for endpoint in process["endpoints"]}
        known = {route.name.partition(" ")[2].partition("?")[0] for route in routes} | {"/api/v1", *table.PUBLIC}
        assert len(paths) > 10 and {path.removeprefix("/master").removeprefix("/slave(1)") for path in paths} - known == set()


@pytest.mark.parametrize("name", ROUTES)
def test_each_route_is_for_who_may_do_all_that_it_needs(site, name):
    wrong = []
    for route in ROUTES[name]:
        required = table.required(ROUTES[name], route.bare_name)
        lacking = {f"without-{need}": "refused" if need in required else "filtered" for need in route.needs.split()}
        expected = {"": "unknown"} | lacking | {only(route.needs): "allowed"}
        for who, verdict in expected.items():
            status, text = ask(site[name], route, who, site["ids"])
            seen = "unknown" if status == 401 else "refused" if status == 403 else "filtered" if route.shows not in text else "allowed"
            if seen != verdict:
                wrong.append(f"{route.name} by {who!r}: {seen}, {status} {text[:150]}")
    assert not wrong, "\n".join(wrong)


def outcome(master, route, who):
    """What a framework is told of an operation."""
    with framework(master, who, roles=["the-role"]) as scheduler:
        offer = scheduler.subscribe().offers()[0]
        large = [task("t", offer, cpus=1000)]
        executor = {"type": "DEFAULT", "executor_id": {"value": "e"}}
        launch = {"LAUNCH": {"task_infos": large}, "LAUNCH_GROUP": {"executor": executor, "task_group": {"tasks": large}}}.get(route.name)
        operation = {"type": route.name, route.name.lower(): launch or filled(route.body, {"PRINCIPAL": who})}
        scheduler.accept([offer], [operation | ({} if launch else {"id": {"value": "o"}})], filters=NO_FILTER)
        event = scheduler.wait("UPDATE" if launch else "UPDATE_OPERATION_STATUS")
        scheduler.call("TEARDOWN")
        return event[event["type"].lower()]["status"].get("message", "")


@pytest.mark.parametrize("route", OPERATIONS, ids=lambda route: f"{route.name}-{route.needs.split()[1]}")
def test_each_operation_is_for_frameworks_that_may(site, route):
    assert "authorized" in outcome(site["master"], route, f"without-{route.needs.split()[1]}")
    assert "authorized" not in outcome(site["master"], route, only(route.needs))


def test_frameworks_and_agents_register_if_they_may(site):
    with framework(site["master"], "without-register_frameworks") as scheduler:
        assert "Not authorized" in scheduler.subscribe(wait=False).wait("ERROR")["error"]["message"]
    with contextlib.closing(SimAgent(site["master"].address)) as refused, contextlib.closing(SimAgent(site["master"].address)) as allowed:
        for agent, who in ((refused, "without-register_agents"), (allowed, "only-register_agents")):
            assert agent.authenticate(who, "secret") == "AuthenticationCompletedMessage"
            agent.register(wait=agent is allowed)
        assert allowed.slave_id and not refused.slave_id
