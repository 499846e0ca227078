"""Authorizer plug-ins on master and agent: their rules, the lifetime of answers, and outages. `acl_matrix` covers every action and route."""

import contextlib
import json
import re
import subprocess

import pytest

from harness import auth_plugins as auth
from harness import cluster as clusters
from harness import http, messages
from harness.auth_plugins import EVERYTHING, PASSWORD, login, rule, set_policy, stopping
from harness.long import long
from harness.operator import Operator
from harness.pid_scheduler import PidScheduler
from harness.plugin_command import section
from harness.plugins import modules
from harness.sim_agent import SimAgent
from harness.v1_scheduler import V1Scheduler
from harness.v1_tasks import MULTI, NO_FILTER, task
from harness.waiting import eventually, never

pytestmark = pytest.mark.ours_only("Apache Mesos has no plug-in programs")
EXECUTORS = pytest.mark.needs("mesos-executor", "mesos-default-executor", "mesos-containerizer")
METHOD = "GetPermissions"


@pytest.fixture(autouse=True)
def logged_in(monkeypatch):
    monkeypatch.setattr(http, "CREDENTIALS", f"ops:{PASSWORD}")


@contextlib.contextmanager
def master_with(plugin, *others, **flags):
    master = clusters.OurMaster({"modules": modules(plugin, *others), "authorizers": plugin.name, "allocation_interval": "50ms"} | flags)
    with stopping(master):
        auth.launch_master(master)
        yield master


@pytest.fixture(scope="module")
def shared_site(tmp_path_factory):
    directory = tmp_path_factory.mktemp("authorizer")
    plugin, names = auth.authorizer(directory), auth.authenticator(directory)
    flags = {"http_authenticators": names.name, "authenticate_http_readonly": "true", "authenticate_http_readwrite": "true"}
    with master_with(plugin, names, acls='{"permissive": false}', **flags) as master:
        with contextlib.closing(SimAgent(master.address, task_reply="TASK_RUNNING")) as agent:
            for each in (plugin, names):
                each.wait_ready(master)
            yield master, plugin, agent.register()


@pytest.fixture
def site(shared_site):
    yield shared_site
    shared_site[1].behave(METHOD, "work")
    set_policy(shared_site[1])


def framework(master, **more):
    return contextlib.closing(V1Scheduler(master.address, **{"roles": ["dev"], "capabilities": MULTI} | more))


def as_user(name, offer, user):
    return task(name, offer, cpus=0.1, command={"value": "sleep 1000", "user": user})


def status_of_flags(daemon, headers=()):
    return http.get(daemon.address, "/flags", headers).status


def test_acls_have_no_effect_beside_a_plugin(site):
    assert status_of_flags(site[0]) == 200
    assert "Flag 'acls' has no effect" in site[0].log()


def test_rules_decide_about_subscriptions_launches_and_views(site):
    master, plugin, _ = site
    team = [rule(True, "register_frameworks", "dev"), rule(False, "run_tasks", "root"), rule(True, "run_tasks")]
    set_policy(plugin, {"team": team, "reader": [rule(True, "view_frameworks"), rule(True, "view_tasks", "www")]})
    with framework(master, principal="team", roles=["other"]) as refused:
        assert "Not authorized" in refused.subscribe(wait=False).wait("ERROR")["error"]["message"]
    with framework(master, principal="team") as scheduler:
        offer = scheduler.subscribe().offers(seconds=60)[0]
        scheduler.launch([offer], [as_user(user, offer, user) for user in ("root", "www", "batch")])
        assert scheduler.update("root", "TASK_ERROR")["reason"] == "REASON_TASK_UNAUTHORIZED"
        scheduler.update("batch", "TASK_RUNNING")
        (shown,) = http.get(master.address, "/state", login("reader")).json()["frameworks"]
        assert [one["id"] for one in shown["tasks"]] == ["www"]
        assert plugin.calls(METHOD).count({"principal": {"value": "reader"}}) == 1


def test_claims_decide_about_changes_and_are_part_of_the_cache_key(site):
    master, plugin, _ = site
    set_policy(plugin, {"admins": [rule(True, "update_weights", "eng/%")], "kim": []}, lifetime=3600)

    def update(role, **headers):
        call = {"type": "UPDATE_WEIGHTS", "update_weights": {"weight_infos": [{"role": role, "weight": 2}]}}
        return http.post_json(master.address, "/api/v1", call, login("kim") | headers).status

    admin = {"X-Group": "admins"}
    assert [update("eng/web", **admin), update("sales", **admin), update("eng/web")] == [200, 403, 403]
    asked = [call["principal"] for call in plugin.calls(METHOD) if call.get("principal", {}).get("value") == "kim"]
    assert asked == [{"value": "kim", "claims": {"group": "admins"}}, {"value": "kim"}]
    plugin.behave(METHOD, "reject")
    assert update("eng/web", **admin) == 200


def test_a_framework_is_authorized_with_the_claims_of_its_subscription(tmp_path):
    plugin, names = auth.authorizer(tmp_path), auth.authenticator(tmp_path)
    names.replace(auth.AUTHENTICATOR.replace('dict(group=headers["x-group"]) if "x-group" in headers else dict()', 'dict(group="builders")'))
    set_policy(plugin, {"builders": [rule(False, "run_tasks", "root"), *EVERYTHING], "ops": []})
    with master_with(plugin, names, http_framework_authenticators=names.name, authenticate_http_frameworks="true") as master:
        with contextlib.closing(SimAgent(master.address, task_reply="TASK_RUNNING")) as agent, framework(master, principal="ops") as scheduler:
            # Unlike a real agent, the simulated one does not retry while a plug-in is starting.
            plugin.wait_ready(master)
            names.wait_ready(master)
            agent.register()
            offer = scheduler.subscribe().offers(seconds=60)[0]
            scheduler.launch([offer], [as_user(user, offer, user) for user in ("root", "www")])
            assert scheduler.update("root", "TASK_ERROR", seconds=60)["reason"] == "REASON_TASK_UNAUTHORIZED"
            scheduler.update("www", "TASK_RUNNING", seconds=60)


INVALID = {
    "unknown-action": ([rule(False, "run_task"), *EVERYTHING], 0),
    "objects-of-flags": ([rule(False, "view_flags", "a"), *EVERYTHING], 0),
    "empty-denial": ([{"allow": False, "actions": ["view_flags"]}, *EVERYTHING], 0),
    "both-kinds-of-objects": ([rule(True, "run_tasks", "www") | {"any_object": True}], 0),
    "no-effect": ([{"actions": ["*"], "any_object": True}], 0),
    "no-lifetime": (EVERYTHING, None),
    "negative-lifetime": (EVERYTHING, -1),
    "nan-lifetime": (EVERYTHING, float("nan")),
    "long-lifetime": (EVERYTHING, 3601),
    "too-many-rules": (EVERYTHING * 1001, 0),
}


@pytest.mark.parametrize("case", INVALID)
def test_an_invalid_answer_gives_503(site, case):
    rules, lifetime = INVALID[case]
    set_policy(site[1], others=rules, lifetime=lifetime)
    assert status_of_flags(site[0]) == 503


@pytest.mark.parametrize("behavior", ["nonsense", pytest.param("reject", marks=long), pytest.param("crash", marks=long)])
def test_a_failing_plugin_admits_nothing_and_ends_nothing(site, behavior):
    master, plugin, agent = site
    with framework(master, principal=behavior) as scheduler, framework(master, principal="new") as new:
        offer = scheduler.subscribe().offers(seconds=60)[0]
        scheduler.launch([offer], [task("old", offer)], filters=NO_FILTER)
        scheduler.update_to("old", "TASK_RUNNING")
        offer = scheduler.wait("OFFERS", lambda event: event["offers"]["offers"][0]["id"] != offer["id"], seconds=60)["offers"]["offers"][0]
        plugin.behave(METHOD, behavior)
        paths = ("/state", "/flags", "/metrics/snapshot", "/files/debug", "/registrar(1)/registry", "/weights")
        assert {http.get(master.address, path).status for path in paths} == {503}
        assert http.request(master.address, "POST", "/teardown", body=f"frameworkId={scheduler.framework_id}").status == 503
        assert http.get(master.address, "/health").status == 200
        assert auth.subscribe_status(new) == 503
        update = {"framework_info": scheduler.framework}
        eventually(lambda: scheduler.call("UPDATE_FRAMEWORK", expect=None, update_framework=update).status == 503, 60)
        scheduler.launch([offer], [task("new", offer)], expect=503)
        assert "authorizer plug-in is unavailable" in scheduler.update("new", "TASK_DROPPED")["message"]
        since = agent.peer.mark()
        scheduler.kill("old")
        agent.wait("KillTaskMessage", since=since)
        agent.status(scheduler.framework_id, "old", "TASK_KILLED")
        scheduler.update_to("old", "TASK_KILLED")
        plugin.behave(METHOD, "work")
        eventually(lambda: scheduler.call("UPDATE_FRAMEWORK", expect=None, update_framework=update).status == 200, 60)
        assert not agent.received("ShutdownMessage") and not scheduler.of_type("ERROR")


@long
def test_a_driver_gets_no_error_during_an_outage(site):
    master, plugin, _ = site
    with contextlib.closing(PidScheduler(master.address, principal="driver")) as driver:
        plugin.behave(METHOD, "nonsense")
        driver.subscribe(wait=False)
        eventually(lambda: f"Ignoring the registration of {driver.upid}" in master.log())
        plugin.behave(METHOD, "work")
        offer = driver.subscribe().offers(seconds=60)[0]
        plugin.behave(METHOD, "nonsense")

        def update_is_dropped():
            driver.call("UPDATE_FRAMEWORK", update_framework={"framework_info": driver.framework})
            return f"Dropping UPDATE_FRAMEWORK call from framework {driver.framework_id}" in master.log()

        eventually(update_is_dropped, 60, interval=0.2)
        launched = {"name": "t", "task_id": {"value": "t"}, "slave_id": {"value": offer.slave_id.value}, "command": {"value": "true"}}
        tasks = [launched | {"resources": messages.resources(0.1, 32)}]
        driver.send("LaunchTasksMessage", framework_id=driver.framework["id"], offer_ids=[{"value": offer.id.value}], tasks=tasks, filters={})
        status = driver.wait("StatusUpdateMessage").update.status
        assert status.state == status.DESCRIPTOR.fields_by_name["state"].enum_type.values_by_name["TASK_LOST"].number
        assert not driver.received("FrameworkErrorMessage")


@long
def test_an_event_stream_ends_when_its_permissions_change(site):
    master, plugin, _ = site
    operator = Operator(master, login("watcher").items())
    set_policy(plugin, {"watcher": []})
    eventually(lambda: operator.stream.next() is None, 60, "the end of the stream")
    operator.connection.close()


@long
def test_a_replaced_program_takes_over(tmp_path):
    plugin = auth.authorizer(tmp_path)
    with master_with(plugin) as master, framework(master) as scheduler:
        plugin.wait_ready(master)
        assert status_of_flags(master) == 200
        assert plugin.calls(METHOD) == [{}]
        update = {"framework_info": scheduler.subscribe().framework}
        plugin.replace("def GetPermissions(request, context): return dict(lifetime_seconds=0)", master)
        master.until(lambda: status_of_flags(master) == 403, 60, "denies everything")
        eventually(lambda: scheduler.call("UPDATE_FRAMEWORK", expect=None, update_framework=update).status == 403, 60)
        scheduler.call("REVIVE")


@long
def test_a_hanging_plugin_gives_503(tmp_path):
    plugin = auth.authorizer(tmp_path, deadline="300ms")
    plugin.behave(METHOD, "hang")
    with master_with(plugin) as master, framework(master) as scheduler:
        plugin.wait_ready(master)
        assert (status_of_flags(master), auth.subscribe_status(scheduler)) == (503, 503)
        assert http.get(master.address, "/health").status == 200


@long
def test_a_framework_that_cannot_subscribe_outlives_its_failover_timeout(tmp_path):
    plugin = auth.authorizer(tmp_path)
    with master_with(plugin) as master, framework(master, failover_timeout=0.5) as scheduler, framework(master, principal="new") as new:
        plugin.wait_ready(master)
        scheduler.subscribe()
        plugin.behave(METHOD, "nonsense")
        assert auth.subscribe_status(new) == 503
        scheduler.close()
        eventually(lambda: "to failover" in master.log())
        never(lambda: "removing framework" in master.log(), 1.5, "a removal")
        plugin.behave(METHOD, "work")
        scheduler.events.clear()
        scheduler.subscribe()


@long
@EXECUTORS
def test_tasks_survive_an_agent_restart_and_a_master_failover_during_an_outage(tmp_path):
    plugin = auth.authorizer(tmp_path)
    with master_with(plugin, registry="replicated_log") as master:
        agent = clusters.OurAgent(master.address, auth.AGENT_FLAGS)
        with stopping(agent):
            plugin.wait_ready(master)
            agent_id = agent.start().wait_registered()
            workload = auth.Workload(master, tmp_path)
            plugin.behave("Initialize", "crash")
            plugin.kill()
            update = {"framework_info": workload.scheduler.framework}
            eventually(lambda: workload.scheduler.call("UPDATE_FRAMEWORK", expect=None, update_framework=update).status == 503, 60)
            ignored = f"Ignoring the registration of slave(1)@{agent.address}"
            agent.kill()
            agent.start(wait=False)
            master.until(lambda: ignored in master.log(), 60, "turns the restarted agent away")
            master.kill()
            auth.launch_master(master)
            master.until(lambda: ignored in master.log(), 120, "turns the agent away after the failover")
            assert auth.subscribe_status(workload.scheduler) == 503
            workload.wait_for_checks(*workload.NAMES)
            plugin.behave("Initialize", "work")
            plugin.wait_ready(master)
            master.until(lambda: status_of_flags(master) == 200, 60, "serves requests again")
            assert agent.wait_registered(120) == agent_id
            workload.scheduler.wait_end()
            workload.scheduler.events.clear()
            workload.scheduler.subscribe()
            workload.assert_unharmed()


@contextlib.contextmanager
def agent_with(plugin, **flags):
    master = clusters.OurMaster({"allocation_interval": "50ms"})
    agent = clusters.OurAgent(master.address, auth.AGENT_FLAGS | {"modules": modules(plugin), "authorizer": plugin.name} | flags)
    with stopping(agent, master):
        yield master.start(), agent.start()


@EXECUTORS
def test_an_agent_holds_a_launch_until_the_plugin_has_decided(tmp_path):
    plugin = auth.authorizer(tmp_path)
    set_policy(plugin, {"team": [rule(False, "run_tasks", "nobody"), rule(True, "run_tasks")]})
    with agent_with(plugin) as (master, agent), framework(master, principal="team") as scheduler:
        used = []

        def launch(name, user="root"):
            event = scheduler.wait("OFFERS", lambda event: event not in used, seconds=60)
            used.append(event)
            offer = event["offers"]["offers"][0]
            scheduler.launch([offer], [as_user(name, offer, user)], filters=NO_FILTER)

        scheduler.subscribe()
        plugin.behave(METHOD, "hang")
        launch("killed")
        plugin.wait_called(METHOD)
        scheduler.kill("killed")
        scheduler.update_to("killed", "TASK_KILLED")
        plugin.behave(METHOD, "work")
        launch("refused", "nobody")
        assert scheduler.update_to("refused", "TASK_ERROR")["reason"] == "REASON_TASK_UNAUTHORIZED"
        plugin.behave(METHOD, "nonsense")
        launch("dropped")
        assert "authorizer plug-in is unavailable" in scheduler.update_to("dropped", "TASK_DROPPED")["message"]
        assert not list(agent.work_dir.glob("slaves/*/frameworks/*/executors/*"))


def log_of_pod(agent):
    return next(agent.work_dir.glob("slaves/*/frameworks/*/executors/pod/runs/latest/stderr")).read_text()


@long
@EXECUTORS
@pytest.mark.parametrize("behavior, tokens", [("nonsense", False), ("hang", False), ("crash", False), ("nonsense", True)])
def test_tasks_survive_an_outage_on_their_agent_and_its_restart(tmp_path, behavior, tokens):
    plugin = auth.authorizer(tmp_path)
    with agent_with(plugin, **(auth.token_flags(tmp_path) | {"http_authenticators": "jwt"} if tokens else {})) as (master, agent):
        workload = auth.Workload(master, tmp_path)
        plugin.behave(METHOD, behavior)
        if behavior == "hang":
            plugin.parameters["plugin_deadline"] = "500ms"
            agent.flags["modules"] = modules(plugin)
        auth.restart_agent(agent, master)
        assert (status_of_flags(agent), http.get(agent.address, "/health").status) == (503, 200)
        if tokens:
            workload.wait_for_checks(*workload.NAMES)
        else:
            refused = re.compile(r"Received '503 [^']*' \(The authorizer plug-in is unavailable\) waiting on child container")
            eventually(lambda: refused.search(log_of_pod(agent)), 60, "the executor's WAIT_NESTED_CONTAINER gets 503")
            workload.wait_for_checks("command")
            plugin.behave(METHOD, "work")
            workload.wait_for_checks("pod")
        workload.assert_unharmed()


@pytest.mark.parametrize(
    "program, flag, text",
    [
        ("mesos-master", "--authorizers=org_missing", "Could not create 'org_missing' authorizer"),
        ("mesos-master", "--authorizers=local,org_missing", "Multiple authorizers not supported"),
        ("mesos-agent", "--authorizer=org_missing", "Could not create 'org_missing' authorizer"),
    ],
)
def test_an_unknown_authorizer_is_refused_at_startup(tmp_path, program, flag, text):
    own = ["--registry=in_memory"] if program == "mesos-master" else ["--master=127.0.0.1:1", "--launcher=posix"]
    command = [clusters.BIN_DIR / program, *own, f"--work_dir={tmp_path}", "--ip=127.0.0.1", "--port=0", flag]
    ended = subprocess.run(command, capture_output=True, text=True, timeout=60, env=clusters.plain_environment())
    assert ended.returncode == 1
    assert text in ended.stderr


def test_the_documented_answer_is_valid(site):
    master, plugin, _ = site
    page = section("plugins/kinds.md#Authorizers")
    answer = json.loads(page.split("```json")[1].split("```")[0])
    set_policy(plugin, {"documented": answer["rules"]}, lifetime=answer["lifetime_seconds"])
    with framework(master, principal="documented", roles=["eng/web"]) as scheduler:
        scheduler.subscribe()
    assert status_of_flags(master, login("documented")) == 403
