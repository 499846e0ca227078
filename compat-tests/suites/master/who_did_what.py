"""Questions that the log alone answers, also after a change of leader and an agent's restart; the JSON log; the audit file."""

import base64
import datetime
import json
import os

import pytest

from harness import cluster as clusters
from harness import http
from harness.election import elect, enter, path, zookeeper  # noqa: F401
from harness.logs import logged
from harness.pid_scheduler import PidScheduler
from harness.v1_scheduler import V1Scheduler
from harness.v1_tasks import task, with_executor
from harness.waiting import eventually
from harness.zookeeper import SESSION, delete_nodes

pytestmark = pytest.mark.ours_only("1.11.0 has neither fields nor an audit file")

ANY, NONE = {"type": "ANY"}, {"type": "NONE"}
ACLS = {
    "update_quotas": [{"principals": {"values": ["guest"]}, "roles": NONE}],
    "get_endpoints": [{"principals": {"values": ["guest"]}, "paths": NONE}],
    "register_frameworks": [{"principals": NONE, "roles": {"values": ["closed"]}}],
    "run_tasks": [{"principals": NONE, "users": {"values": ["daemon"]}}],
}
QUOTA = {"force": True, "quota_configs": [{"role": "web", "limits": {"cpus": {"value": 3}}}]}


@pytest.fixture(scope="module")
def guarded(tmp_path_factory):
    """Flags of a master whose operators say who they are: `ops`, unless a test says otherwise."""
    file = tmp_path_factory.mktemp("secrets") / "credentials"
    file.write_text(json.dumps({"credentials": [{"principal": name, "secret": "hunter2"} for name in ("ops", "deploy", "guest")]}))
    file.chmod(0o600)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(http, "CREDENTIALS", "ops:hunter2")
        yield {"credentials": file, "authenticate_http_readwrite": "true", "acls": json.dumps(ACLS)}


@pytest.fixture(scope="module")
def master(guarded):
    flags = dict(guarded, audit_log="audit", log_format="json", authenticate_http_frameworks="true", http_framework_authenticators="basic")
    daemon = clusters.OurMaster(flags, environment={"TZ": "NST3:30"}).start()
    yield daemon
    daemon.remove()


def basic(who):
    return [("Authorization", "Basic " + base64.b64encode(f"{who}:hunter2".encode()).decode())]


def call(daemon, who, type, **part):
    return http.post_json(daemon.address, "/api/v1", {"type": type, type.lower(): part}, basic(who)).status


def lines(daemon, file="audit", **wanted):
    whole = (daemon.directory / file).read_text().split("\n")[:-1]
    return [line for line in map(json.loads, whole) if wanted.items() <= line.items()]


def last(daemon, *keys):
    return [lines(daemon)[-1][key] for key in keys]


def test_four_questions_are_answered_before_and_after_a_failover(elect, zookeeper, path, guarded, daemons, tmp_path):  # noqa: F811
    flags = dict(guarded, registry="replicated_log", quorum=1, work_dir=tmp_path, agent_ping_timeout="1secs", max_agent_ping_timeouts=60)
    flags["zk_session_timeout"] = SESSION
    (first,) = elect(**flags)
    agent = daemons(clusters.OurAgent(zookeeper.url(path), {"registration_backoff_factor": "50ms"})).start(wait=False)
    id = logged(agent, r"given agent ID (\S+)")[1]
    scheduler = V1Scheduler(first.address, checkpoint=True, failover_timeout=600.0).subscribe()
    offer, framework = scheduler.offers()[0], scheduler.framework_id
    # What holds this machine?
    logged(first, rf"Agent {id} .* is held by offer {offer['id']['value']} with .*cpus.*, which framework {framework} \(v1\) has not")
    commands = {"early": "exit 7", "late": f"until [ -e {tmp_path}/end ]; do sleep 0.1; done; kill -9 $$", "stays": "sleep 1000"}
    tasks = [task(name, offer, command={"value": command}) for name, command in commands.items()]
    scheduler.launch([offer], [*tasks, task("large", offer, cpus=64)])
    for name, state in (("early", "TASK_FAILED"), ("late", "TASK_RUNNING"), ("stays", "TASK_RUNNING")):
        scheduler.update_to(name, state)
    # Why did this task end?
    logged(first, r"Task large .* is TASK_ERROR \(SOURCE_MASTER, REASON_TASK_INVALID\): .* is more than available")
    for daemon in (first, agent):
        logged(daemon, rf"Task early of framework {framework} is TASK_FAILED .*'Command exited with status 7'")
    # Who asked for that quota? Who took this agent out?
    assert call(first, "deploy", "UPDATE_QUOTA", **QUOTA) == call(first, "ops", "DEACTIVATE_AGENT", agent_id={"value": id}) == 200
    logged(first, r"Call UPDATE_QUOTA by principal 'deploy' from 127.0.0.1:\d+ for role 'web' .*cpus.*3.*: 200 OK")
    logged(first, rf"Call DEACTIVATE_AGENT by principal 'ops' from 127.0.0.1:\d+ for agent {id}: 200 OK")
    for name in ("late", "stays"):
        logged(agent, rf"(?s)(acknowledgement \(UUID: \S+ for task {name} .*){{2}}")

    first.kill()
    agent.kill()
    scheduler.close()
    delete_nodes(zookeeper, path, first)
    agent.start(wait=False)
    (second,) = elect(**flags)
    logged(second, rf"Agent {id} .* is held by tasks \[ .*late, stays \] of framework {framework}")
    logged(second, "Updated quota for role 'web', .* limits: cpus:3")
    logged(second, f"Agent {id} is deactivated since a call to an earlier leader")
    (tmp_path / "end").touch()
    for daemon in (second, agent):
        logged(daemon, "Task late .* is TASK_FAILED .*'Command terminated with signal Killed'")
    assert call(second, "deploy", "MARK_AGENT_GONE", agent_id={"value": id}) == call(second, "ops", "REMOVE_QUOTA", role="web") == 200
    logged(second, f"Call MARK_AGENT_GONE by principal 'deploy' .* for agent {id}: 200 OK")
    logged(second, "Call REMOVE_QUOTA by principal 'ops' .* for role 'web': 200 OK")
    logged(second, "Task stays .* is TASK_LOST .*'Agent has been marked gone'")


def test_changes_and_refusals_are_in_the_file_when_they_are_answered(master):
    keys = ("call", "principal", "outcome", "status")
    for who, outcome, status in [("deploy", "accepted", 200), ("guest", "refused", 403)] * 20:
        assert call(master, who, "UPDATE_QUOTA", **QUOTA) == status
        assert last(master, *keys) == ["UPDATE_QUOTA", who, outcome, status]
    address, object = last(master, "address", "object")
    assert address.startswith("127.0.0.1:") and object.startswith("role 'web'")
    call(master, "stranger", "UPDATE_QUOTA", **QUOTA)
    assert last(master, *keys) == ["POST /master/api/v1", None, "refused", 401]
    http.request(master.address, "DELETE", "/quota/web")
    assert last(master, *keys) == ["REMOVE_QUOTA", "ops", "accepted", 200]
    call(master, "ops", "DRAIN_AGENT", agent_id={"value": "a\nb"})
    assert last(master, "agent", "outcome", "reason") == ["a\nb", "refused", "Unknown agent"]
    for who, outcome in (("ops", "accepted"), ("guest", "refused")):
        http.get(master.address, "/%6cogging/toggle?level=0&duration=1secs", basic(who))
        assert last(master, "principal", "outcome", "object") == [who, outcome, "level=0&duration=1secs"]
    logged(master, "Authorizing principal 'guest' to GET the '.*logging.*toggle' endpoint")


def test_reads_are_audited_only_when_asked_for(master, own_master):
    for daemon, expected in (master, []), (own_master(audit_log="audit", audit_reads="true"), ["GET /master/state", "GET_TASKS"]):
        before = len(lines(daemon))
        assert http.get(daemon.address, "/state").status == call(daemon, "ops", "GET_TASKS") == 200
        assert [line["call"] for line in lines(daemon)[before:]] == expected


def test_a_change_is_audited_although_its_client_leaves(master):
    for number in range(20):
        with http.Connection(master.address) as connection:
            connection.send("PUT", "/weights", [], json.dumps([{"role": f"r{number}", "weight": 2}]).encode())
    call(master, "ops", "UPDATE_WEIGHTS", weight_infos=[{"role": "last", "weight": 2}])
    made = {f"role '{weight['role']}' with weight 2" for weight in http.get_json(master.address, "/weights")}
    eventually(lambda: made <= {line["object"] for line in lines(master)})


def test_frameworks_of_both_apis_and_agents_are_audited(master, agents, schedulers):
    agent, scheduler = agents(), schedulers(principal="ops").subscribe()
    eventually(lambda: lines(master, call="REGISTER_AGENT", agent=agent.slave_id, outcome="accepted"))
    offer = scheduler.offers()[0]
    scheduler.launch([offer], [task("good", offer), task("bad", offer, command={"value": "true", "user": "daemon"})])
    assert last(master, "task", "reason") == ["bad", "REASON_TASK_UNAUTHORIZED"]
    scheduler.kill("good")
    scheduler.call("TEARDOWN", expect=400, headers={})
    scheduler.call("TEARDOWN")
    seen = [f"{line['call']} {line['outcome']}" for line in lines(master, framework=scheduler.framework_id, principal="ops")]
    assert seen == ["SUBSCRIBE accepted", "LAUNCH accepted", "LAUNCH refused", "KILL accepted", "TEARDOWN refused", "TEARDOWN accepted"]
    driver = PidScheduler(master.address, role="closed").subscribe(wait=False)
    eventually(lambda: lines(master, call="SUBSCRIBE", outcome="refused", address=f"127.0.0.1:{driver.peer.port}", reason=driver.error()))
    driver.close()
    agents(register=False).authenticate("ops", "wrong")
    eventually(lambda: lines(master, call="AUTHENTICATE", outcome="refused"))


def test_refusals_quote_no_secrets(master, agents, schedulers):
    agents()
    scheduler = schedulers(principal="ops").subscribe()
    offer = scheduler.offers()[0]
    command = {"value": "true", "environment": {"variables": [{"name": "PASSWORD", "value": "hunter2"}]}}
    other = dict(with_executor(scheduler, offer, command=command), task_id={"value": "other"})
    scheduler.launch([offer], [with_executor(scheduler, offer), other, task("bad", offer, command=dict(command, user="daemon"))])
    assert "hunter2" in scheduler.update("other", "TASK_ERROR")["message"]
    http.request(master.address, "POST", "/api/v1", [("Content-Type", "application/json")], b'{"a" "b": "hunter2"}')
    logged(master, "Failed to parse body")
    assert "hunter2" not in master.log() + json.dumps(lines(master))


def test_json_lines_of_master_and_agent_have_fields(master, daemons, schedulers):
    agent = daemons(clusters.OurAgent(master.address, {"log_format": "json", "audit_log": "audit"})).start()
    scheduler = schedulers(principal="ops").subscribe()
    offer = scheduler.offers()[0]
    scheduler.launch([offer], [task("t", offer, command={"value": "false"})])
    container = scheduler.update_to("t", "TASK_FAILED")["container_status"]["container_id"]["value"]
    ids = {"agent": offer["agent_id"]["value"], "framework": scheduler.framework_id, "executor": "t"}
    eventually(lambda: all(lines(daemon, "stderr", task="t", state="TASK_FAILED", **ids) for daemon in (master, agent)))
    assert lines(agent, "stderr", container=container, **ids)
    assert lines(agent, "stderr", container=container, message=f"Starting container {container}")
    line = lines(master, "stderr", status=200, principal="ops")[0]
    assert line["duration"] > 0 and line["timestamp"].endswith("-03:30")
    stamp = datetime.datetime.strptime(line["timestamp"], "%Y-%m-%dT%H:%M:%S.%f%z")
    assert stamp.timestamp() == pytest.approx(line["time"], abs=0.001)
    call(agent, "ops", "KILL_CONTAINER", container_id={"value": "absent"})
    assert [[line["call"], line["container"], line["status"]] for line in lines(agent)] == [["KILL_CONTAINER", "absent", 404]]


def test_a_file_that_is_full_or_stands_still_is_reported_and_one_that_is_moved_is_made_anew(own_master):
    master = own_master(audit_log="audit", logging_level="ERROR")
    file = master.directory / "audit"

    def errors_after_a_call():
        assert call(master, "ops", "UPDATE_QUOTA", **QUOTA) == 200
        return http.get_json(master.address, "/metrics/snapshot")["logging/audit_errors"]

    file.rename(master.directory / "audit.1")
    assert (errors_after_a_call(), len(lines(master)), file.stat().st_mode & 0o777) == (0, 1, 0o600)
    file.unlink()
    file.symlink_to("/dev/full")
    assert errors_after_a_call() == 1
    logged(master, "Failed to write to the audit log: .*No space left on device; lost: .*UPDATE_QUOTA")
    file.unlink()
    os.mkfifo(file)
    assert errors_after_a_call() == 2
    with file.open() as late:
        assert json.loads(late.readline())["call"] == "UPDATE_QUOTA"


def test_a_master_does_not_start_without_its_audit_file(daemons):
    with pytest.raises(AssertionError, match="Failed to open --audit_log 'absent/audit': No such file"):
        daemons(clusters.OurMaster({"audit_log": "absent/audit"})).start()
