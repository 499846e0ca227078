"""HTTP authenticator plug-ins on master and agent: their answers, their combination with `basic` and executor tokens, and their outages."""

import concurrent.futures
import contextlib
import json
import signal
import subprocess

import pytest

from harness import auth_plugins as auth
from harness import cluster as clusters
from harness import http
from harness.auth_plugins import PASSWORD, login, stopping
from harness.long import long
from harness.plugins import modules
from harness.sim_agent import SimAgent
from harness.v1_scheduler import V1Scheduler
from harness.v1_tasks import MULTI, task
from harness.waiting import eventually, never

pytestmark = pytest.mark.ours_only("Apache Mesos has no plug-in programs")
EXECUTORS = pytest.mark.needs("mesos-executor", "mesos-default-executor", "mesos-containerizer")
LOCAL = login("local", "local-secret")


@pytest.fixture(autouse=True)
def logged_in(monkeypatch):
    monkeypatch.setattr(http, "CREDENTIALS", f"ops:{PASSWORD}")


@contextlib.contextmanager
def master_with(plugin):
    """A master that asks `basic`, then the plug-in. For frameworks it asks only the plug-in."""
    credentials = plugin.directory / "credentials"
    credentials.write_text(json.dumps({"credentials": [{"principal": "local", "secret": "local-secret"}]}))
    flags = dict.fromkeys(("authenticate_http_readonly", "authenticate_http_readwrite", "authenticate_http_frameworks"), "true")
    flags |= {"http_authenticators": f"basic,{plugin.name}", "http_framework_authenticators": plugin.name, "credentials": credentials}
    flags |= {"acls": json.dumps({"view_flags": [{"principals": {"values": ["guest"]}, "flags": {"type": "NONE"}}]})}
    master = clusters.OurMaster(flags | {"modules": modules(plugin), "audit_log": plugin.directory / "audit", "allocation_interval": "50ms"})
    with stopping(master):
        auth.launch_master(master)
        plugin.wait_ready(master)
        yield master


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    plugin = auth.authenticator(tmp_path_factory.mktemp("authenticator"))
    with master_with(plugin) as master:
        yield master, plugin


def flags_for(master, headers=()):
    return http.get(master.address, "/flags?ignored=1", headers)


def answering(master, answer):
    return flags_for(master, {"X-Answer": json.dumps(answer)})


def test_the_plugin_sees_the_request_and_acls_apply_to_its_principal(site):
    master, plugin = site
    assert flags_for(master, login("guest")).status == 403
    assert flags_for(master, [("Cookie", "a=1"), ("Cookie", "b=2"), ("X-Group", "eng")]).status == 200
    request = plugin.calls("Authenticate")[-1]
    assert (request["realm"], request["method"], request["path"]) == ("mesos-master-readonly", "GET", "/master/flags")
    assert request["headers"]["cookie"] == "a=1; b=2"


def test_authenticators_are_asked_in_order_and_their_refusals_are_combined(site):
    master, plugin = site
    before = len(plugin.calls("Authenticate"))
    assert flags_for(master, LOCAL).status == 200
    assert len(plugin.calls("Authenticate")) == before
    refused = flags_for(master, login("ops", "wrong"))
    assert refused.status == 401
    assert refused.header("WWW-Authenticate") == 'Basic realm="mesos-master-readonly",Example realm="mesos-master-readonly"'
    assert refused.text.endswith(f'"{plugin.name}" authenticator returned:\nwho are you?')
    banned = {"forbidden": {"body": "banned"}}
    assert answering(master, banned).status == 401
    alone = http.post_json(master.address, "/api/v1/scheduler", {}, {"X-Answer": json.dumps(banned)})
    assert (alone.status, alone.text) == (403, "banned")


@pytest.mark.parametrize(
    "answer",
    [
        {},
        {"principal": {"value": "ops"}, "forbidden": {}},
        {"principal": {"claims": {"cid": "a-container"}}},
        {"principal": {"value": ""}},
        {"principal": {"value": "two\nlines"}},
        {"principal": {"value": "ops", "claims": {"large": "x" * 17000}}},
        {"unauthorized": {}},
        {"unauthorized": {"challenges": ["Example\r\nSet-Cookie: a=1"]}},
    ],
    ids=["empty", "two-results", "claims-only", "empty-name", "newline", "too-large", "no-challenge", "header-in-challenge"],
)
def test_an_invalid_answer_gives_503(site, answer):
    assert answering(site[0], answer).status == 503


def test_a_kill_does_not_overtake_a_launch_that_is_slow_to_authenticate(site):
    master, plugin = site
    with contextlib.ExitStack() as ending:
        agent = ending.enter_context(contextlib.closing(SimAgent(master.address))).register()
        scheduler = ending.enter_context(contextlib.closing(V1Scheduler(master.address, roles=["dev"], capabilities=MULTI))).subscribe()
        offer = scheduler.offers(seconds=60)[0]
        pool, before = ending.enter_context(concurrent.futures.ThreadPoolExecutor()), len(plugin.calls("Authenticate"))
        ending.callback((plugin.directory / "release").touch)
        accept = {"offer_ids": [offer["id"]], "operations": [{"type": "LAUNCH", "launch": {"task_infos": [task("t", offer)]}}]}
        launch = pool.submit(scheduler.call, "ACCEPT", headers={"Mesos-Stream-Id": scheduler.stream_id, "X-Hold": "release"}, accept=accept)
        plugin.wait_called("Authenticate", before + 1)
        kill = pool.submit(scheduler.kill, "t")
        plugin.wait_called("Authenticate", before + 2)
        never(kill.done, 0.2, "an answer to KILL")
        (plugin.directory / "release").touch()
        launch.result(), kill.result()
        agent.wait("KillTaskMessage", seconds=60)
        assert agent.received("RunTaskMessage")


@pytest.mark.parametrize("behavior", ["nonsense", "reject", pytest.param("crash", marks=long), pytest.param("unimplemented", marks=long)])
def test_a_failing_plugin_gives_503_and_other_ways_in_stay_open(site, behavior):
    master, plugin = site
    plugin.behave("Authenticate", behavior)
    try:
        assert [flags_for(master, who).status for who in (login("ops"), login("ops", "wrong"), LOCAL)] == [503, 503, 200]
        assert http.get(master.address, "/health").status == 200
    finally:
        plugin.behave("Authenticate", "work")
    master.until(lambda: flags_for(master).status == 200, 60, "accepts the plug-in's principals again")


@long
def test_an_error_that_quotes_credentials_is_not_logged(tmp_path):
    plugin = auth.authenticator(tmp_path)
    with master_with(plugin) as master:
        response = flags_for(master, login("quoted"))
        assert response.status == 503
        assert flags_for(master, login("guest")).status == 403
        eventually(lambda: "failed to authenticate a request" in master.log() and "guest" in (plugin.directory / "audit").read_text())
        written = master.log() + (plugin.directory / "audit").read_text() + response.text
        for secret in (PASSWORD, *(login(name)["Authorization"].split()[1] for name in ("quoted", "guest"))):
            assert secret not in written


@long
def test_a_replaced_program_takes_over_and_a_reload_keeps_it(tmp_path):
    plugin = auth.authenticator(tmp_path)
    with master_with(plugin) as master:
        assert flags_for(master).status == 200
        plugin.replace('def Authenticate(request, context): return dict(principal=dict(value="guest"))', master)
        master.until(lambda: flags_for(master).status == 403, 60, "takes everybody for the guest")
        (plugin.directory / "credentials").write_text(json.dumps({"credentials": [{"principal": "local", "secret": "new"}]}))
        master.signal(signal.SIGHUP)
        master.until(lambda: flags_for(master, login("local", "new")).status == 200, 60, "has the new password")
        assert flags_for(master, LOCAL).status == 403


@long
def test_a_hanging_plugin_gives_503(tmp_path):
    plugin = auth.authenticator(tmp_path, deadline="300ms")
    plugin.behave("Authenticate", "hang")
    with master_with(plugin) as master:
        assert flags_for(master).status == 503
        assert http.get(master.address, "/health").status == 200
        assert flags_for(master, LOCAL).status == 200


@long
def test_a_framework_that_cannot_authenticate_outlives_its_failover_timeout(tmp_path):
    plugin = auth.authenticator(tmp_path)
    with master_with(plugin) as master:
        scheduler = V1Scheduler(master.address, failover_timeout=0.5).subscribe()
        plugin.behave("Authenticate", "nonsense")
        assert auth.subscribe_status(scheduler) == 503
        scheduler.call("REVIVE", expect=503)
        scheduler.close()
        eventually(lambda: "to failover" in master.log())
        never(lambda: http.get(master.address, "/frameworks", LOCAL).json()["completed_frameworks"], 1.5, "a removed framework")
        plugin.behave("Authenticate", "work")
        scheduler.events.clear()
        scheduler.subscribe().close()


@EXECUTORS
@pytest.mark.parametrize("behavior, restart", [("nonsense", False), pytest.param("hang", True, marks=long), pytest.param("crash", True, marks=long)])
def test_tasks_and_their_checks_go_on_through_an_outage(tmp_path, behavior, restart):
    plugin = auth.authenticator(tmp_path, deadline="300ms" if behavior == "hang" else "60secs")
    plugin.behave("Authenticate", behavior)
    master = clusters.OurMaster({"allocation_interval": "50ms"})
    flags = {"modules": modules(plugin), "http_authenticators": plugin.name} | auth.AGENT_FLAGS
    agent = clusters.OurAgent(master.address, auth.token_flags(tmp_path) | flags)
    with stopping(agent, master):
        master.start(), agent.start()
        workload = auth.Workload(master, tmp_path)
        if restart:
            auth.restart_agent(agent, master)
        workload.wait_for_checks(*workload.NAMES)
        assert plugin.calls("Authenticate") == []
        wait = {"type": "WAIT_NESTED_CONTAINER", "wait_nested_container": {"container_id": workload.containers["pod"]}}
        assert http.post_json(agent.address, "/api/v1", wait).status == 503
        assert http.get(agent.address, "/health").status == 200
        assert http.post_json(agent.address, "/api/v1/executor", {}).status == 401
        workload.assert_unharmed()


@pytest.mark.parametrize("program", ["mesos-master", "mesos-agent"])
def test_an_unknown_authenticator_is_refused_at_startup(tmp_path, program):
    own = ["--registry=in_memory"] if program == "mesos-master" else ["--master=127.0.0.1:1", "--launcher=posix"]
    flags = [f"--work_dir={tmp_path}", "--ip=127.0.0.1", "--port=0", "--authenticate_http_readonly", "--http_authenticators=org_missing"]
    ended = subprocess.run([clusters.BIN_DIR / program, *own, *flags], capture_output=True, text=True, timeout=60, env=clusters.plain_environment())
    assert ended.returncode == 1
    assert "HTTP authenticator 'org_missing' not found" in ended.stderr
