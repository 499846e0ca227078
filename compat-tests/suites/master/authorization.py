"""What `--acls` lets principals do: frameworks, their tasks and operations; operators, by both APIs; agents. Who may not see something
is shown the rest."""
import base64
import json
import re
import urllib.parse

import pytest

from harness import cluster as clusters, privileges
from harness import http
from harness.golden import steady
from harness.messages import scalar
from harness.operator import Operator
from harness.pid_scheduler import PidScheduler
from harness.sim_agent import SimAgent
from harness.v1_scheduler import V1Scheduler
from harness.v1_tasks import MULTI, dev, essence, group, sorted_resources, task
from harness.waiting import eventually

# `boss` may do everything, `guest` less: see ACLS. Others are principals of frameworks and agents.
NAMES = ("boss", "guest", "agent")


def only(*names):
    return {"values": list(names)}


ANY, NONE = {"type": "ANY"}, {"type": "NONE"}


def refuse(objects, *principals):
    return {"principals": only(*principals or ["guest"]), objects: NONE}


# The first rule that matches decides; where none does, all is allowed.
ACLS = {
    "register_frameworks": [
        {"principals": only("guest"), "roles": only("open", "team/%")}, refuse("roles")],
    "run_tasks": [{"principals": only("guest"), "users": only("nobody", "root")}, refuse("users")],
    "reserve_resources": [
        {"principals": only("guest"), "roles": only("open")}, {"principals": only("agent"), "roles": only("*", "open")}, refuse("roles", "guest", "agent")],
    "unreserve_resources": [{"principals": only("guest"), "reserver_principals": only("guest")}, refuse("reserver_principals")],
    "create_volumes": [{"principals": only("guest"), "roles": only("open")}, refuse("roles")],
    "destroy_volumes": [{"principals": only("guest"), "creator_principals": only("guest")}, refuse("creator_principals")],
    "resize_volumes": [refuse("roles")],
    "teardown_frameworks": [{"principals": only("guest"), "framework_principals": only("guest")}, refuse("framework_principals")],
    "update_weights": [{"principals": only("guest"), "roles": only("open")}, refuse("roles")],
    "get_quotas": [{"principals": only("guest"), "roles": only("open")}, refuse("roles")],
    "update_quotas": [{"principals": only("guest"), "roles": only("open")}, refuse("roles")],
    "view_roles": [{"principals": only("guest"), "roles": only("*", "open", "team/%")}, refuse("roles")],
    "view_frameworks": [{"principals": only("guest"), "users": only("root")}, refuse("users")],
    "view_tasks": [{"principals": only("guest"), "users": only("root")}, refuse("users")],
    "view_executors": [{"principals": only("guest"), "users": only("root")}, refuse("users")],
    "get_endpoints": [refuse("paths")],
    "access_mesos_logs": [refuse("logs")],
    "view_flags": [refuse("flags")],
    "set_log_level": [refuse("level")],
    "register_agents": [refuse("agents")],
    "update_maintenance_schedules": [refuse("machines")],
    "get_maintenance_schedules": [refuse("machines")],
    "start_maintenances": [refuse("machines")],
    "stop_maintenances": [refuse("machines")],
    "get_maintenance_statuses": [refuse("machines")],
    "drain_agents": [refuse("agents")],
    "deactivate_agents": [refuse("agents")],
    "reactivate_agents": [refuse("agents")],
    "mark_agents_gone": [refuse("agents")],
}


@pytest.fixture(scope="module")
def master(request, target, tmp_path_factory):
    """A master with ACLS, whose operators have to say who they are."""
    path = tmp_path_factory.mktemp("secrets") / "credentials"
    path.write_text(json.dumps({"credentials": [{"principal": name, "secret": name} for name in NAMES]}))
    path.chmod(0o600)
    log = path.with_name("log")
    log.write_text("secret")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(http, "CREDENTIALS", "boss:boss")  # who asks unless a test says otherwise
        daemon = clusters.start_master(target, credentials=path, authenticate_http_readwrite="true", authenticate_http_readonly="true",
                                       external_log_file=log, acls=json.dumps(ACLS))
        yield daemon
        daemon.remove()


def basic(name):
    return [("Authorization", "Basic " + base64.b64encode(f"{name}:{name}".encode()).decode())]


def call(master, who, type, **fields):
    return http.post_json(master.address, "/api/v1", dict(type=type, **fields), basic(who))


def told(response, **names):
    return [response.status, sorted_resources(steady(response.text, **names))]


def outcome(scheduler):
    """Whether a v1 framework was let in, or why not."""
    scheduler.subscribe(wait=False)
    first = eventually(lambda: scheduler.events, 10, "an answer")[0]
    if first["type"] == "SUBSCRIBED":
        scheduler.framework_id = first["subscribed"]["framework_id"]["value"]
    return first["type"] if first["type"] == "SUBSCRIBED" else steady(first["error"]["message"])


ROLES = [("guest", ["open"]), ("guest", ["team/a", "open"]), ("guest", ["team"]), ("guest", ["open", "closed"]), ("guest", []),
         ("boss", ["closed"]), (None, ["closed"])]


def framework_of(principal, roles):
    return dict(dict(name="f", roles=roles, capabilities=MULTI), **({"principal": principal} if principal else {}))


def test_frameworks_subscribe_under_roles_that_they_may_use(master, schedulers, golden):
    # upstream: MasterAuthorizationTest.UnauthorizedRole, MasterAuthorizationTest.AuthorizedRole
    golden.check("roles", [[*who, outcome(schedulers(**framework_of(*who)))] for who in ROLES])
    old = schedulers(name="old", role="closed", principal="guest")
    golden.check("one role", outcome(old))


def test_drivers_subscribe_under_roles_that_they_may_use(master, golden):
    seen = []
    for principal, roles in ROLES:
        scheduler = PidScheduler(master.address, **framework_of(principal, roles))
        scheduler.subscribe(wait=False)
        answer = eventually(lambda: scheduler.received("FrameworkRegisteredMessage") or scheduler.received("FrameworkErrorMessage"), 10, "an answer")[0]
        seen.append([principal, roles, steady(getattr(answer, "message", ""))])
        if not seen[-1][-1]:
            scheduler.framework_id = answer.framework_id.value
            scheduler.call("TEARDOWN")
        scheduler.close()
    golden.check("roles of drivers", seen)


def test_a_framework_moves_to_roles_that_it_may_use(schedulers, golden):
    scheduler = schedulers(**framework_of("guest", ["open"])).subscribe()

    def update(*roles):
        call = {"framework_info": dict(scheduler.framework, roles=list(roles))}
        return told(scheduler.call("UPDATE_FRAMEWORK", expect=None, update_framework=call), FRAMEWORK=scheduler.framework_id)
    golden.check("other roles", [update("open", "closed"), update("team/a")])


def test_tasks_run_as_users_that_their_framework_may_use(agents, schedulers, golden):
    # upstream: MasterAuthorizationTest.AuthorizedTask, MasterAuthorizationTest.UnauthorizedTask, MasterAuthorizationTest.UnauthorizedTaskGroup
    agents(task_reply="TASK_RUNNING")
    scheduler = schedulers(user="root", **framework_of("guest", ["open"])).subscribe()
    offer = scheduler.offers()[0]
    tasks = [task("default", offer), task("nobody", offer, command={"value": "true", "user": "nobody"}),
             task("daemon", offer, command={"value": "true", "user": "daemon"}), task("invalid", offer, cpus=1000, command={"value": "true", "user": "daemon"})]
    together = group(scheduler, offer)
    together["task_group"]["tasks"][0]["command"]["user"] = "daemon"
    scheduler.accept([offer], [{"type": "LAUNCH", "launch": {"task_infos": tasks}}, {"type": "LAUNCH_GROUP", "launch_group": together}])
    seen = []
    for id in ("default", "nobody", "daemon", "invalid", "g1", "g2"):
        status = scheduler.update(id)
        seen.append([id, dict(essence(status), message=steady(status.get("message", ""), FRAMEWORK=scheduler.framework_id))])
    golden.check("users of tasks", seen)


def reserved(name, value, role, principal, volume=None):
    resource = scalar(name, value, reservations=[{"type": "DYNAMIC", "role": role, "principal": principal}])
    if volume:
        resource["disk"] = {"persistence": {"id": volume, "principal": principal}, "volume": {"mode": "RW", "container_path": "data"}}
    return resource


def on(agent, **fields):
    return dict(agent_id={"value": agent.slave_id}, **fields)


def test_frameworks_change_resources_that_they_may_change(master, agents, schedulers, golden):
    # upstream: PersistentVolumeTest.BadACLDropCreateAndDestroy
    agent = agents()
    for type, fields in (("RESERVE_RESOURCES", dict(resources=[reserved("disk", 100, "team/a", "boss"), reserved("mem", 64, "team/a", "boss")])),
                         ("CREATE_VOLUMES", dict(volumes=[reserved("disk", 100, "team/a", "boss", "v")]))):
        assert call(master, "boss", type, **{type.lower(): on(agent, **fields)}).status == 202
    scheduler = schedulers(**framework_of("guest", ["team/a"])).subscribe()
    offer = scheduler.offers()[0]
    theirs, mine = reserved("disk", 100, "team/a", "boss", "v"), reserved("disk", 10, "team/a", "guest", "w")
    allocated = {"allocation_info": {"role": "team/a"}}
    operations = [("reserve", dict(resources=[dict(reserved("cpus", 1, "team/a", "guest"), **allocated)])),
                  ("unreserve", dict(resources=[dict(reserved("mem", 64, "team/a", "boss"), **allocated)])),
                  ("create", dict(volumes=[dict(mine, **allocated)])),
                  ("shrink_volume", dict(volume=dict(theirs, **allocated), subtract={"value": 1.0})),
                  ("destroy", dict(volumes=[dict(theirs, **allocated)]))]
    scheduler.accept([offer], [{"type": name.upper(), "id": {"value": name}, name: fields} for name, fields in operations])
    seen = []
    for name, _ in operations:
        event = scheduler.wait("UPDATE_OPERATION_STATUS", lambda e: e["update_operation_status"]["status"]["operation_id"]["value"] == name)
        status = event["update_operation_status"]["status"]
        seen.append([name, status["state"], steady(status["message"])])
    golden.check("operations", seen)


def form(master, who, path, **fields):
    body = urllib.parse.urlencode({k: v if isinstance(v, str) else json.dumps(v) for k, v in fields.items()}).encode()
    return http.request(master.address, "POST", path, [("Content-Type", "application/x-www-form-urlencoded"), *basic(who)], body)


WINDOW = {"start": {"nanoseconds": 1900000000000000000}, "duration": {"nanoseconds": 3600000000000}}
MACHINE = {"hostname": "away", "ip": "127.0.0.9"}


def test_operators_change_what_they_may_change(master, agents, schedulers, golden):
    # upstream: ReservationEndpointsTest.GoodReserveAndUnreserveACL, DynamicWeightsTest.UnauthorizedWeightUpdateRequest
    # upstream: MasterQuotaTest.AuthorizeGetUpdateQuotaRequests
    agent = agents(hostname="busy")
    framework = schedulers(**framework_of("boss", ["closed"])).subscribe()
    names = {"AGENT": agent.slave_id, "PORT": str(agent.peer.port)}
    schedule = {"schedule": {"windows": [{"machine_ids": [MACHINE], "unavailability": WINDOW}]}}

    def quota(role):
        return {"quota_configs": [{"role": role, "limits": {"cpus": {"value": 100}}}]}
    steps = [
        ("guest", "RESERVE_RESOURCES", on(agent, resources=[reserved("disk", 64, "closed", "guest")])),
        ("guest", "RESERVE_RESOURCES", on(agent, resources=[reserved("disk", 6400000, "closed", "guest")])),
        ("guest", "RESERVE_RESOURCES", on(agent, resources=[reserved("disk", 64, "open", "guest")])),
        ("guest", "RESERVE_RESOURCES", on(agent, resources=[reserved("disk", 64, "closed", "boss")])),
        ("boss", "RESERVE_RESOURCES", on(agent, resources=[reserved("disk", 64, "closed", "boss")])),
        ("guest", "UNRESERVE_RESOURCES", on(agent, resources=[reserved("disk", 64, "closed", "boss")])),
        ("guest", "CREATE_VOLUMES", on(agent, volumes=[reserved("disk", 64, "closed", "boss", "v")])),
        ("guest", "CREATE_VOLUMES", on(agent, volumes=[])),
        ("boss", "CREATE_VOLUMES", on(agent, volumes=[reserved("disk", 64, "closed", "boss", "v")])),
        ("guest", "SHRINK_VOLUME", on(agent, volume=reserved("disk", 64, "closed", "boss", "v"), subtract={"value": 1})),
        ("guest", "DESTROY_VOLUMES", on(agent, volumes=[reserved("disk", 64, "closed", "boss", "v")])),
        ("boss", "DESTROY_VOLUMES", on(agent, volumes=[reserved("disk", 64, "closed", "boss", "v")])),
        ("boss", "UNRESERVE_RESOURCES", on(agent, resources=[reserved("disk", 64, "closed", "boss")])),
        ("guest", "TEARDOWN", {"framework_id": {"value": "nope"}}),
        ("guest", "TEARDOWN", {"framework_id": {"value": framework.framework_id}}),
        ("guest", "UPDATE_WEIGHTS", {"weight_infos": [{"role": "open", "weight": 2}, {"role": "closed", "weight": 2}]}),
        ("guest", "UPDATE_WEIGHTS", {"weight_infos": [{"role": "closed", "weight": -2}]}),
        ("guest", "UPDATE_WEIGHTS", {"weight_infos": []}),
        ("guest", "UPDATE_WEIGHTS", {"weight_infos": [{"role": "open", "weight": 2}]}),
        ("boss", "UPDATE_WEIGHTS", {"weight_infos": [{"role": "closed", "weight": 3}]}),
        ("guest", "UPDATE_QUOTA", quota("closed")), ("guest", "UPDATE_QUOTA", quota("open")), ("boss", "UPDATE_QUOTA", quota("closed")),
        ("guest", "REMOVE_QUOTA", {"role": "closed"}), ("boss", "REMOVE_QUOTA", {"role": "closed"}), ("boss", "REMOVE_QUOTA", {"role": "open"}),
        ("guest", "SET_QUOTA", {"quota_request": {"role": "closed", "guarantee": [scalar("cpus", 1000)]}}),
        ("guest", "SET_QUOTA", {"quota_request": {"role": "open", "guarantee": [scalar("cpus", 1000)]}}),
        ("guest", "UPDATE_MAINTENANCE_SCHEDULE", schedule), ("guest", "UPDATE_MAINTENANCE_SCHEDULE", {"schedule": {"windows": []}}),
        ("guest", "START_MAINTENANCE", {"machines": [MACHINE]}), ("boss", "UPDATE_MAINTENANCE_SCHEDULE", schedule),
        ("guest", "START_MAINTENANCE", {"machines": [MACHINE]}), ("guest", "START_MAINTENANCE", {"machines": [MACHINE, {"hostname": "x"}]}),
        ("boss", "START_MAINTENANCE", {"machines": [MACHINE]}),
        ("guest", "STOP_MAINTENANCE", {"machines": [MACHINE]}), ("boss", "STOP_MAINTENANCE", {"machines": [MACHINE]}),
        ("guest", "DRAIN_AGENT", {"agent_id": {"value": "nope"}}), ("guest", "DEACTIVATE_AGENT", {"agent_id": {"value": "nope"}}),
        ("guest", "REACTIVATE_AGENT", {"agent_id": {"value": "nope"}}), ("guest", "MARK_AGENT_GONE", {"agent_id": {"value": "nope"}}),
        ("guest", "SET_LOGGING_LEVEL", {"level": 1, "duration": {"nanoseconds": 1}}),
    ]
    seen = [[who, type, told(call(master, who, type, **{type.lower(): fields}), **names)] for who, type, fields in steps]
    golden.check("changes", seen)


def test_operators_change_what_they_may_change_by_the_old_endpoints(master, agents, schedulers, golden):
    agent = agents()
    framework = schedulers(**framework_of("boss", ["closed"])).subscribe()
    resources = [reserved("disk", 10, "closed", "guest")]

    def send(method, path, body):
        return http.request(master.address, method, path, basic("guest"), json.dumps(body).encode())
    seen = [told(form(master, "guest", "/reserve", slaveId=agent.slave_id, resources=resources)),
            told(form(master, "guest", "/teardown", frameworkId=framework.framework_id)),
            told(send("PUT", "/weights", [{"role": "closed", "weight": 1}])),
            told(send("POST", "/quota", {"role": "closed", "guarantee": [scalar("cpus", 1)]})),
            told(send("POST", "/maintenance/schedule", {"windows": [{"machine_ids": [MACHINE], "unavailability": WINDOW}]})),
            told(send("POST", "/machine/down", [{"hostname": "unknown"}])), told(send("POST", "/machine/up", [{"hostname": "unknown"}])),
            told(send("POST", "/flags", {})), told(http.get(master.address, "/flags", basic("guest")))]
    golden.check("old endpoints", seen)


@pytest.mark.ours_only("the master that the native driver starts within its process, unlike the daemon, lets everybody use these")
def test_log_metrics_and_the_like_are_for_who_may_see_them(master):
    # upstream: AuthorizationTest.LogAccess, MetricsTest.MasterAuthorizationEnabled
    paths = ["/files/debug", "/files/read?path=/master/log&offset=0", "/logging/toggle", "/metrics/snapshot", "/metrics/prometheus"]
    assert {who: [http.get(master.address, path, basic(who)).status for path in paths] for who in ("boss", "guest")} == {
        "boss": [200] * 5, "guest": [403] * 5}


@pytest.fixture
def populated(master, agents, schedulers):
    """Frameworks of users that `guest` may see and may not see, each with a task of either kind; roles of both kinds."""
    agent = agents(task_reply="TASK_RUNNING", reserved=[scalar("cpus", 2, role="closed"), scalar("cpus", 1, role="team/a")])
    made = []
    for name, user, role in (("seen", "root", "open"), ("hidden", "daemon", "closed")):
        scheduler = schedulers(name=name, user=user, principal="boss", roles=[role], capabilities=MULTI).subscribe()
        offer = scheduler.wait("OFFERS", lambda e: any(r["name"] == "mem" for r in e["offers"]["offers"][0]["resources"]))["offers"]["offers"][0]
        tasks = [task(f"{name}-{kind}", offer, cpus=0.1, command={"value": "true", "user": owner}) for kind, owner in (("seen", "root"), ("hidden", "daemon"))]
        tasks[1] = {k: v for k, v in tasks[1].items() if k != "command"} | {"executor": {
            "executor_id": {"value": f"{name}-executor"}, "framework_id": {"value": scheduler.framework_id}, "command": {"value": "true", "user": "daemon"}}}
        scheduler.call("SUPPRESS")  # before the launch, or it could be offered the remainder and keep it from the next framework
        scheduler.launch([offer], tasks, filters={"refuse_seconds": 0.0})
        for t in tasks:
            scheduler.acknowledge(scheduler.update(t["name"], "TASK_RUNNING"))
        made.append(scheduler)
    assert call(master, "boss", "UPDATE_WEIGHTS", update_weights={"weight_infos": [{"role": "open", "weight": 2}, {"role": "closed", "weight": 3}]}).status == 200
    return agent, made


def test_readers_see_what_they_may_see(master, populated, golden):
    # upstream: MasterAuthorizerTest.FilterStateEndpoint, MasterAuthorizerTest.FilterFrameworksEndpoint
    # upstream: MasterAuthorizerTest.FilterTasksEndpoint, MasterAuthorizerTest.FilterRolesEndpoint
    agent, schedulers = populated
    names = dict({"AGENT": agent.slave_id}, **{s.framework["name"].upper(): s.framework_id for s in schedulers})

    def read(path):
        return json.loads(steady(http.get(master.address, path, basic("guest")).text, **names))

    def ask(type):
        return json.loads(steady(call(master, "guest", type).text, **names))[type.lower()]

    def pick(items, *keys):
        return sorted([[i.get(k) for k in keys] for i in items], key=json.dumps)

    def tasks(framework):
        return pick(framework["tasks"], "name"), pick(framework["executors"], "executor_id")
    def mine(frameworks):
        """Without the one that keeps a genuine master of the tests alive, and without the empty objects that it shows for hidden executors."""
        return [[f["name"], pick(f["tasks"], "name"), pick(filter(None, f["executors"]), "executor_id")] for f in frameworks if "keepalive" not in f["name"]]
    state = read("/state")
    golden.check("/state", {"frameworks": mine(state["frameworks"]), "flags": "flags" in state,
                            "reserved": [sorted(s["reserved_resources"]) for s in state["slaves"]]})
    summary = read("/state-summary")
    golden.check("/state-summary", {"frameworks": pick(summary["frameworks"], "name", "TASK_RUNNING")[-1:], "slaves": [
        [s["TASK_RUNNING"], sorted(s["framework_ids"]), sorted(s["reserved_resources"])] for s in summary["slaves"]]})
    golden.check("/frameworks", mine(read("/frameworks")["frameworks"]))
    golden.check("/tasks", [t for t in pick(read("/tasks")["tasks"], "name") if "-" in t[0]])
    golden.check("/roles", [r for r in pick(read("/roles")["roles"], "name") if r != ["*"]])
    golden.check("/slaves", [{k: s[k] for k in s if "resources" in k} for s in read("/slaves")["slaves"]])
    golden.check("/weights", read("/weights"))
    seen = ask("GET_STATE")
    golden.check("GET_STATE", {"tasks": pick(seen["get_tasks"]["tasks"], "name"),
                               "executors": pick([e["executor_info"] for e in seen["get_executors"]["executors"]], "executor_id"),
                               "frameworks": pick([f["framework_info"] for f in seen["get_frameworks"]["frameworks"]], "name")[-1:],
                               "agents": [{k: a[k] for k in a if "resources" in k} for a in seen["get_agents"]["agents"]],
                               "infos": [a["agent_info"]["resources"] for a in seen["get_agents"]["agents"]]})
    assert ask("GET_TASKS") == seen["get_tasks"] and ask("GET_EXECUTORS") == seen["get_executors"] and ask("GET_FRAMEWORKS") == seen["get_frameworks"]
    golden.check("GET_ROLES", [r for r in pick(ask("GET_ROLES")["roles"], "name") if r != ["*"]])
    golden.check("GET_WEIGHTS", ask("GET_WEIGHTS"))


def test_readers_see_the_registry_that_they_may_see(master, golden):
    def limit(role):
        return {"role": role, "limits": {"cpus": {"value": 100}}}
    schedule = {"schedule": {"windows": [{"machine_ids": [MACHINE], "unavailability": WINDOW}]}}
    assert call(master, "boss", "UPDATE_QUOTA", update_quota={"quota_configs": [limit("open"), limit("closed")]}).status == 200
    assert call(master, "boss", "UPDATE_MAINTENANCE_SCHEDULE", update_maintenance_schedule=schedule).status == 200
    seen = [told(call(master, "guest", type)) for type in ("GET_QUOTA", "GET_MAINTENANCE_SCHEDULE", "GET_MAINTENANCE_STATUS", "GET_FLAGS", "GET_LOGGING_LEVEL")]
    seen += [told(http.get(master.address, path, basic("guest"))) for path in ("/quota", "/maintenance/schedule", "/maintenance/status")]
    golden.check("registry", seen)
    assert call(master, "boss", "UPDATE_QUOTA", update_quota={"quota_configs": [{"role": "open"}, {"role": "closed"}]}).status == 200
    assert call(master, "boss", "UPDATE_MAINTENANCE_SCHEDULE", update_maintenance_schedule={"schedule": {}}).status == 200


def test_subscribers_are_told_what_they_may_see(master, agents, schedulers, golden):
    # upstream: MasterAPITest.EventAuthorizationFiltering
    agents(task_reply="TASK_RUNNING")
    operator = Operator(master, basic("guest"))
    agents(reserved=[scalar("cpus", 2, role="closed"), scalar("cpus", 1, role="team/a")], cpus=1, hostname="late")
    for name, user in (("hidden", "daemon"), ("seen", "root")):
        scheduler = schedulers(name=name, user=user, principal="boss", roles=["open"], capabilities=MULTI).subscribe()
        offer = next(o for o in scheduler.offers() if o["hostname"] == "sim")
        scheduler.launch([offer], [task(f"{name}-{owner}", offer, cpus=0.1, command={"value": "true", "user": owner}) for owner in ("daemon", "root")],
                         filters={"refuse_seconds": 0.0})
        for owner in ("daemon", "root"):
            scheduler.acknowledge(scheduler.update(f"{name}-{owner}", "TASK_RUNNING"))
        scheduler.call("TEARDOWN")
        scheduler.wait_end()
    operator.until("FRAMEWORK_REMOVED")
    seen = []
    for event in operator.events:
        body = event.get(event["type"].lower(), {})
        about = body.get("task", {}).get("name") or body.get("status", {}).get("task_id", {}).get("value")
        about = about or (body.get("framework", {}).get("framework_info") or body.get("framework_info", {})).get("name")
        seen.append([event["type"], about, *body.get("agent", {}).get("total_resources", [])])
    golden.check("events", [e for e in seen if e[0] != "HEARTBEAT"])


def test_agents_register_when_they_may(master, golden):
    # upstream: MasterAuthorizationTest.UnauthorizedToRegisterAgent, MasterAuthorizationTest.UnauthorizedToStaticallyReserveRole
    # upstream: MasterAuthorizationTest.AuthorizedToStaticallyReserveRole
    closed, open_ = scalar("cpus", 1, role="closed"), scalar("cpus", 1, role="open")
    wishes = [("guest", []), ("agent", []), ("agent", [open_]), ("agent", [open_, closed]), ("boss", [closed])]
    agents = [SimAgent(master.address, reserved=reserved) for _, reserved in wishes]
    try:
        for agent, (principal, _) in zip(agents, wishes):
            assert agent.authenticate(principal, principal) == "AuthenticationCompletedMessage"
            agent.register(wait=False)
        eventually(lambda: len([a for a in agents if a.slave_id]) == 3, 10, "three agents registered")
        SimAgent(master.address).register().close()  # Who may not would have heard by now.
        golden.check("agents", [bool(agent.slave_id) for agent in agents])
    finally:
        for agent in agents:
            agent.close()


@pytest.mark.parametrize("list, rule", [("view_flags", {"principals": ANY, "flags": only("x")}), ("get_endpoints", {"principals": ANY, "paths": only("/state")})])
def test_a_list_with_names_that_it_cannot_have_ends_the_master(own_master, golden, list, rule):
    # upstream: AuthorizationTest.ValidateEndpoints
    with pytest.raises(AssertionError) as ended:
        own_master(acls=json.dumps({list: [rule]}))
    golden.check(f"wrong {list}", re.search(r"Could not create .*?(?=\n|$)", str(ended.value), re.M).group())


AGENT_ACLS = {k: v for k, v in ACLS.items() if k.startswith("view_") or k in ("get_endpoints", "set_log_level")} | {
    "run_tasks": [{"principals": ANY, "users": only("root", "daemon")}, {"principals": ANY, "users": NONE}],
    "view_containers": ACLS["view_executors"], "access_sandboxes": ACLS["view_executors"]}


@pytest.fixture(scope="module")
def own_agent(request, target, tmp_path_factory):
    """(master, agent) with AGENT_ACLS for the agent; a genuine agent shares the address and the lists of its master."""
    path = tmp_path_factory.mktemp("secrets") / "credentials"
    path.write_text(json.dumps({"credentials": [{"principal": name, "secret": name} for name in NAMES]}))
    path.chmod(0o600)
    acls = path.with_name("acls")
    acls.write_text(json.dumps(AGENT_ACLS))
    flags = dict(authenticate_http_readonly="true", authenticate_http_readwrite="true", http_credentials=path, acls=f"file://{acls}",
                 resources=clusters.Cluster.RESOURCES)
    before = request.session.testsfailed
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(http, "CREDENTIALS", "boss:boss")
        if target == "upstream":
            of_both = dict(flags, credentials=path, registry="in_memory")
            master = clusters.OracleMaster(agents=1, agent_flags=of_both).start()
            eventually(lambda: clusters.agent_active(master.address), 20, "the agent is registered")
            daemons = [master]
        else:
            master = clusters.OurMaster().start()
            daemons = [clusters.OurAgent(master.address, flags=flags).start(), master]
        yield master, daemons[0]
        for daemon in daemons:
            from conftest import keep_log_on_failure
            keep_log_on_failure(request, daemon, before)


@pytest.mark.needs("mesos-agent", "mesos-executor", "mesos-containerizer")
@privileges.needs(privileges.USERS)
def test_readers_of_an_agent_see_what_they_may_see(own_agent, golden):
    # upstream: SlaveAuthorizerTest.FilterStateEndpoint, SlaveAuthorizerTest.ViewFlags
    master, agent = own_agent
    schedulers, sandboxes = [], {}
    for name, user in (("seen", "root"), ("hidden", "daemon")):
        scheduler = V1Scheduler(master.address, name=name, user=user, principal="boss", roles=["open"], capabilities=MULTI).subscribe()
        schedulers.append(scheduler)
        offer = scheduler.offers()[0]
        scheduler.call("SUPPRESS")  # before the launch, as in `populated`
        scheduler.launch([offer], [task(name, offer, cpus=0.1)], filters={"refuse_seconds": 0.0})
        scheduler.update_to(name, "TASK_RUNNING")
        sandboxes[name] = f"/frameworks/{scheduler.framework_id}/executors/{name}/runs/latest"

    def get(path, who="guest"):
        return http.get(agent.address, path, basic(who))

    def ask(type):
        response = http.post_json(agent.address, "/slave(1)/api/v1", {"type": type}, basic("guest"))
        return response.json()[type.lower()] if response.status == 200 else response.status
    state = get("/slave(1)/state").json()
    found = ask("GET_STATE")
    seen = {
        "/state": [[f["name"], [[t["name"] for t in e["tasks"]] for e in f["executors"]]] for f in state["frameworks"]],
        "flags": ["flags" in state, get("/slave(1)/flags").status, ask("GET_FLAGS")],
        "GET_STATE": [[t["name"] for t in found["get_tasks"]["launched_tasks"]], [e["executor_info"]["executor_id"]["value"] for e in found["get_executors"]["executors"]],
                      [f["framework_info"]["name"] for f in found["get_frameworks"]["frameworks"]]],
        "GET_CONTAINERS": [c["executor_id"]["value"] for c in ask("GET_CONTAINERS")["containers"]],
        "endpoints": [[path, who, get(path, who).status] for path in ("/slave(1)/containers", "/slave(1)/monitor/statistics")
                      for who in ("boss", "guest")],
        "post": http.request(agent.address, "POST", "/slave(1)/containers", basic("boss"), b"").status,
        "SET_LOGGING_LEVEL": http.post_json(agent.address, "/slave(1)/api/v1", {"type": "SET_LOGGING_LEVEL", "set_logging_level": {
            "level": 1, "duration": {"nanoseconds": 1}}}, basic("guest")).status}
    for scheduler in schedulers:
        scheduler.call("TEARDOWN")
        scheduler.close()
    golden.check("an agent", seen)


@pytest.mark.ours_only("an agent that the native driver starts within its process has the lists of its master, which decides before, and shows files to everybody")
@pytest.mark.needs("mesos-agent", "mesos-executor", "mesos-containerizer")
@privileges.needs(privileges.USERS)
def test_an_agent_has_the_last_word_on_users_and_sandboxes(own_agent):
    # upstream: SlaveAuthorizerTest.AuthorizeRunTaskOnAgent, AuthorizationTest.SandBoxAccess
    master, agent = own_agent
    scheduler = V1Scheduler(master.address, name="f", user="daemon", roles=["open"], capabilities=MULTI).subscribe()
    offer = scheduler.offers()[0]
    scheduler.launch([offer], [task("good", offer, cpus=0.1), task("bad", offer, cpus=0.1, command={"value": "true", "user": "nobody"})])
    status = scheduler.update("bad")
    assert (status["state"], status["source"], status["reason"]) == ("TASK_ERROR", "SOURCE_AGENT", "REASON_TASK_UNAUTHORIZED")
    scheduler.update_to("good", "TASK_RUNNING")
    path = f"/files/browse?path=/frameworks/{scheduler.framework_id}/executors/good/runs/latest"
    assert {who: http.get(agent.address, path, basic(who)).status for who in ("boss", "guest")} == {"boss": 200, "guest": 403}
    scheduler.call("TEARDOWN")
    scheduler.close()


@pytest.mark.ours_only("1.11.0 asks only about the machines of the new schedule")
def test_who_may_plan_no_maintenance_cannot_erase_the_plan(master):
    def plan(who, *windows):
        return call(master, who, "UPDATE_MAINTENANCE_SCHEDULE", update_maintenance_schedule={"schedule": {"windows": windows}}).status
    assert plan("boss", {"machine_ids": [MACHINE], "unavailability": WINDOW}) == 200
    assert [plan("guest"), http.post_json(master.address, "/maintenance/schedule", {}, basic("guest")).status] == [403, 403]
    assert len(http.get_json(master.address, "/maintenance/schedule")["windows"]) == 1
    assert plan("boss") == 200


@pytest.mark.ours_only("1.11.0 answers GET_METRICS to everybody")
def test_get_metrics_is_for_who_may_read_the_snapshot(master, own_agent):
    for daemon in (master, own_agent[1]):
        assert [call(daemon, who, "GET_METRICS", get_metrics={}).status for who in ("boss", "guest")] == [200, 403]


@pytest.mark.ours_only("1.11.0 has no guards")
def test_refusals_beyond_those_of_apache_mesos_name_the_guards_that_switch_them_off(master, own_master):
    def answers(master):
        windows = [{"machine_ids": [MACHINE], "unavailability": WINDOW}]
        assert http.post_json(master.address, "/maintenance/schedule", {"windows": windows}, basic("boss")).status == 200
        erased = http.post_json(master.address, "/maintenance/schedule", {}, basic("guest"))
        http.post_json(master.address, "/maintenance/schedule", {}, basic("boss"))
        return {"maintenance_acl": erased, "metrics_acl": call(master, "guest", "GET_METRICS", get_metrics={}),
                "registry_acl": http.get(master.address, "/registrar(1)/registry", basic("guest"))}
    refused = answers(master)
    assert all(answer.status == 403 and f"--disabled_guards={guard} " in answer.text for guard, answer in refused.items())
    same = {name: master.flags[name] for name in ("credentials", "acls", "authenticate_http_readwrite", "authenticate_http_readonly")}
    assert [answer.status for answer in answers(own_master(disabled_guards=",".join(refused), **same)).values()] == [200] * 3
