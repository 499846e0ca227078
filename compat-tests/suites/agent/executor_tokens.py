"""Executors that have to prove who they are: the agent gives each one a signed token, and takes calls with it alone."""
import base64
import json
import re

import pytest

from harness import cluster as clusters
from harness import http, messages
from harness.golden import steady
from harness.tasks import command_task
from harness.v1_scheduler import V1Scheduler
from harness.v1_tasks import MULTI, task
from harness.waiting import eventually
from suites.agent.support.tokens import KEY, token

# Nobody may do anything to containers within executors' containers; executors need no permission.
NOBODY = {name: [{"principals": {"type": "ANY"}, "users": {"type": "NONE"}}] for name in (
    "launch_nested_containers_as_user", "launch_nested_containers_under_parent_with_user", "kill_nested_containers",
    "wait_nested_containers", "remove_nested_containers")}


@pytest.fixture(scope="module")
def guarded(request, target, tmp_path_factory):
    """(master, agent) whose command executors speak HTTP, with a token."""
    directory = tmp_path_factory.mktemp("secrets")
    (directory / "key").write_bytes(KEY)
    (directory / "credentials").write_text(json.dumps({"credentials": [{"principal": "ops", "secret": "ops-s"}]}))
    flags = dict(authenticate_http_executors="true", authenticate_http_readwrite="true", jwt_secret_key=directory / "key", http_command_executor="true",
                 http_credentials=directory / "credentials", resources=clusters.Cluster.RESOURCES, acls=json.dumps(NOBODY))
    before = request.session.testsfailed
    if target == "upstream":
        daemons = [clusters.OracleMaster(agents=1, environment=clusters.with_openssl(), flags=dict(
            registry="in_memory", credentials=directory / "credentials"), agent_flags=flags).start()]
        http_, http.CREDENTIALS = http.CREDENTIALS, "ops:ops-s"
        eventually(lambda: clusters.agent_active(daemons[0].address), 20, "the agent is registered")
        http.CREDENTIALS = http_
    else:
        master = clusters.OurMaster().start()
        daemons = [clusters.OurAgent(master.address, flags=flags).start(), master]
    yield daemons[-1], daemons[0]
    for daemon in daemons:
        from conftest import keep_log_on_failure
        keep_log_on_failure(request, daemon, before)


@pytest.mark.needs("mesos-executor", "mesos-containerizer")
def test_an_executor_is_known_by_its_token(guarded, golden):
    # upstream: ExecutorAuthorizationTest.FailedApiCalls
    master, agent = guarded
    scheduler = V1Scheduler(master.address, name="f", roles=["dev"], capabilities=MULTI).subscribe()
    offer = scheduler.offers()[0]
    scheduler.launch([offer], [task("t", offer, cpus=0.1)])
    status = scheduler.update_to("t", "TASK_RUNNING")
    container = status["container_status"]["container_id"]["value"]
    names = {"FRAMEWORK": scheduler.framework_id, "CONTAINER": container}
    own = {"fid": scheduler.framework_id, "eid": "t", "cid": container}
    call = {"type": "MESSAGE", "framework_id": {"value": scheduler.framework_id}, "executor_id": {"value": "t"}, "message": {"data": "aGk="}}

    def ask(authorization, path="/slave(1)/api/v1/executor", body=call):
        response = http.post_json(agent.address, path, body, {"Authorization": authorization} if authorization else {})
        # Upstream lists claims in the order of a hash map.
        text = re.sub(r'"claims":({.*?})', lambda m: json.dumps(json.loads(m.group(1)), sort_keys=True), steady(response.text, **names))
        return [response.status, text, response.header("WWW-Authenticate")]
    basic = "Basic " + base64.b64encode(b"ops:ops-s").decode()
    seen = {"right": ask(token(own)), "none": ask(None), "basic": ask(basic), "another key": ask(token(own, b"x")), "another algorithm": ask(token(own, algorithm="none")),
            "no claims": ask(token({})), "expired": ask(token(dict(own, exp=1)))[0], "malformed": ask("Bearer"), "scheme": ask("Digest x"),
            "framework": ask(token(dict(own, fid="x"))), "executor": ask(token(dict(own, eid="x"))), "container": ask(token(dict(own, cid="x")))}
    health = {"type": "GET_HEALTH"}
    seen["operator API"] = [ask(who, "/slave(1)/api/v1", health) for who in (None, basic, token(own))]
    scheduler.call("TEARDOWN")
    scheduler.close()
    golden.check("calls", seen)


@pytest.mark.needs("mesos-default-executor", "mesos-containerizer")
def test_an_executor_launches_containers_in_its_own_and_in_no_other(guarded):
    master, agent = guarded
    scheduler = V1Scheduler(master.address, name="f", roles=["dev"], capabilities=MULTI).subscribe()
    offers = scheduler.offers()
    executor = {"type": "DEFAULT", "executor_id": {"value": "group"}, "framework_id": {"value": scheduler.framework_id},
                "resources": messages.resources(0.1, 32, 32, role="dev")}
    group = {"executor": executor, "task_group": {"tasks": [command_task("t", offers[0], "sleep 1000")]}}
    scheduler.accept(offers, [{"type": "LAUNCH_GROUP", "launch_group": group}])
    container = scheduler.update_to("t", "TASK_RUNNING")["container_status"]["container_id"]

    def kill(authorization):
        call = {"type": "KILL_CONTAINER", "kill_container": {"container_id": container}}
        return http.post_json(agent.address, "/slave(1)/api/v1", call, {"Authorization": authorization}).status
    assert kill("Basic " + base64.b64encode(b"ops:ops-s").decode()) == 403
    assert kill(token({"fid": scheduler.framework_id, "eid": "group", "cid": "other"})) == 403
    assert kill(token({"fid": scheduler.framework_id, "eid": "group", "cid": container["parent"]["value"]})) == 200
    scheduler.update_to("t", "TASK_FAILED")
    scheduler.call("TEARDOWN")
    scheduler.close()
