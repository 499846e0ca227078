"""`/master/agent-proxy`: what the master passes on to an agent and back, and for whom."""

import base64
import contextlib
import json
import socket
import urllib.parse
from unittest import mock

import pytest

from harness import http
from harness.cli import Mesos
from harness.cluster import OurMaster
from harness.own_cluster import OwnCluster
from harness.tasks import command_task
from harness.v1_scheduler import V1Scheduler

pytestmark = [pytest.mark.ours_only("Apache Mesos has no such endpoint"), pytest.mark.needs("mesos")]
PRINCIPALS = ["all", "only-sandboxes", "barred-by-master", "barred-by-agent", "unknown-to-agent"]


def barred(principal, objects):
    return [{"principals": {"values": [principal]}, objects: {"type": "NONE"}}]


class Proxied(OwnCluster):
    """The master and the agent have different credentials and ACLs."""

    def __init__(self, directory, ending, authenticated=True, asks="true", **master_flags):
        for name, known in ("master", PRINCIPALS), ("agent", PRINCIPALS[:-1]):
            (directory / name).write_text(json.dumps({"credentials": [{"principal": who, "secret": "s"} for who in known]}))
        acls = {"access_sandboxes": barred("barred-by-master", "users"), "access_mesos_logs": barred("only-sandboxes", "logs")}
        master_flags |= dict(credentials=directory / "master", authenticate_http="true", acls=json.dumps(acls))
        flags = {"http_credentials": directory / "agent", "authenticate_http_readonly": asks, "log_dir": directory}
        if authenticated:
            (directory / "credential").write_text(json.dumps({"principal": "all", "secret": "s"}))
            flags["credential"] = directory / "credential"
        flags["acls"] = json.dumps({"access_sandboxes": barred("barred-by-agent", "users")})

        def take(daemon):
            ending.callback(daemon.remove)
            ending.callback(daemon.reap)

        with mock.patch.object(http, "CREDENTIALS", "all:s"):
            super().__init__(take, master_flags=master_flags, **flags)
        scheduler = ending.enter_context(contextlib.closing(V1Scheduler(self.master.address))).subscribe()
        offers = scheduler.offers(seconds=60)
        scheduler.launch(offers, [command_task("t", offers[0], "echo '<b>' > page.html; truncate -s 1G sparse")])
        scheduler.update_to("t", "TASK_FINISHED")
        self.sandbox = f"/frameworks/{scheduler.framework_id}/executors/t/runs/latest"

    def request(self, who="all", method="GET", **query):
        query = {"agent_id": self.agent_id, "endpoint": "/files/download", "path": f"{self.sandbox}/page.html"} | query
        headers = [("Authorization", "Basic " + base64.b64encode(f"{who}:s".encode()).decode())] if who else []
        return method, f"/master/agent-proxy?{urllib.parse.urlencode(query)}", headers

    def ask(self, who="all", **more):
        return http.request(self.master.address, *self.request(who, **more))


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with contextlib.ExitStack() as ending:
        yield Proxied(tmp_path_factory.mktemp("proxy"), ending)


def test_the_credentials_and_acls_of_both_daemons_apply(site):
    assert [site.ask(who).status for who in ["", *PRINCIPALS]] == [401, 200, 200, 403, 403, 403]
    assert "requires other credentials" in site.ask("unknown-to-agent").text


@pytest.mark.parametrize(
    "settings, status",
    [
        ({"authenticated": False}, 403),
        ({"authenticated": False, "asks": "false"}, 200),
        ({"authenticated": False, "agent_proxy_credentials": "all"}, 200),
        ({"agent_proxy_credentials": "none"}, 403),
    ],
)
def test_a_flag_says_which_agents_get_the_callers_credentials(tmp_path, settings, status):
    with contextlib.ExitStack() as ending:
        answer = Proxied(tmp_path, ending, **settings).ask(endpoint="/state")
    assert answer.status == status
    assert ("--agent_proxy_credentials" in answer.text) == (status == 403)


def test_an_agent_that_does_not_ask_gets_no_credentials(tmp_path):
    with contextlib.ExitStack() as ending:
        site = Proxied(tmp_path, ending, agent_proxy_credentials="all")
        site.agent.kill()
        listener = ending.enter_context(socket.create_server(("127.0.0.1", site.agent.port)))
        listener.settimeout(60)
        ending.enter_context(http.Connection(site.master.address)).send(*site.request(endpoint="/state"))
        request = b""
        while not request.startswith(b"GET"):
            request = ending.enter_context(listener.accept()[0]).recv(65536)
    assert request.endswith(b"\r\n\r\n")
    assert b"authorization" not in request.lower()


def test_a_restricted_caller_gets_only_paths_whose_owner_is_known(site):
    real = next(site.agent.work_dir.glob("slaves/*/frameworks/*/executors/t/runs/latest")).resolve()
    for path in "/slave/log", f"{real}/page.html":
        assert [site.ask(who, path=path).status for who in PRINCIPALS[:2]] == [200, 403], path
    assert site.ask("only-sandboxes", path=f"{site.sandbox}/../latest/page.html").status == 403


def test_only_the_listed_reads_of_registered_agents_pass(site):
    assert site.ask(endpoint="/state", jsonp="f").json()["id"] == site.agent_id
    assert [site.ask(endpoint=name).status for name in ("/containers", "/monitor/statistics", "/metrics/snapshot")] == [200] * 3
    assert [site.ask(endpoint=name).status for name in ("/logging/toggle", "/state/../flags", "")] == [400] * 3
    assert site.ask(method="POST").status == 405
    unknown = site.ask(agent_id=site.agent.address)
    assert (unknown.status, unknown.header("Mesos-Agent-Proxy")) == (404, "1")


def test_a_page_of_a_sandbox_is_a_download(site):
    page = site.ask()
    assert (page.text, page.header("Content-Type")) == ("<b>\n", "application/octet-stream")
    assert page.header("Content-Disposition") == "attachment; filename*=UTF-8''page.html"


def test_a_firewall_rule_closes_the_route(own_master):
    master = own_master(firewall_rules=json.dumps({"disabled_endpoints": {"paths": ["/master/agent-proxy"]}}))
    assert [http.get(master.address, path).status for path in ("/master/agent-proxy", "/agent-proxy", "/master/agent-proxy/x")] == [403] * 3


def test_by_default_there_is_no_route_and_commands_are_hidden(site, tmp_path, monkeypatch):
    monkeypatch.setattr(OurMaster, "usual_variables", {})

    def command(cluster):
        query = f"framework_id={cluster.sandbox.split('/')[2]}&task_id=t"
        with mock.patch.object(http, "CREDENTIALS", "all:s"):
            return http.get_json(cluster.master.address, f"/task-command?{query}")["command"]

    with contextlib.ExitStack() as ending:
        closed = Proxied(tmp_path, ending)
        assert closed.ask().status == 404
        assert command(closed) is None
    assert "page.html" in command(site)


@pytest.mark.parametrize("flags, cause, status", [
    ({"agent_proxy": "false"}, "without --agent_proxy", 1),
    ({"firewall_rules": '{"disabled_endpoints": {"paths": ["/master/agent-proxy"]}}'},
     "'/master/agent-proxy' is disabled by its --firewall_rules", 4),
], ids=["flag", "rule"])
def test_with_a_closed_route_logs_are_read_directly(tmp_path, flags, cause, status):
    with contextlib.ExitStack() as ending:
        site = Proxied(tmp_path, ending, asks="false", **flags)
        mesos = Mesos(tmp_path, site.master.address)
        mesos.environment["MESOS_CLI_SECRET"] = "s"
        logs = "task logs t page.html --principal all"
        assert mesos(logs) == "<b>\n"

        refused = mesos(logs, "--via=master", status=status)
        assert cause in refused and "--acls" not in refused

        site.agent.kill()
        unreachable = mesos(logs, status=3)
        assert cause in unreachable and f"{site.agent.address} does not answer" in unreachable


def test_an_agent_that_dies_is_noticed_and_named(tmp_path):
    with contextlib.ExitStack() as ending:
        site = Proxied(tmp_path, ending)
        connection = ending.enter_context(http.Connection(site.master.address))
        connection.send(*site.request(path=f"{site.sandbox}/sparse"))
        assert connection.head().header("Content-Length") == str(1 << 30)
        site.agent.kill()
        assert sum(map(len, iter(lambda: connection.socket.recv(1 << 20), b""))) < 100 << 20
        mesos = Mesos(tmp_path, site.master.address)
        mesos.environment["MESOS_CLI_SECRET"] = "s"
        assert f"The agent at {site.agent.address} does not answer the master" in mesos("task logs t --principal all", status=3)
