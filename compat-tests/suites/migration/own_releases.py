"""Preflight and the plan refuse a running daemon of ours that is older than 0.10.0, and no other."""

import contextlib
import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from harness.cluster import BIN_DIR, OurAgent, OurMaster, agent_active
from harness.ports import free_port
from harness.preflight import preflight
from harness.waiting import eventually
from suites.migration.support.migrate import Migrate, of_machines

pytestmark = [
    pytest.mark.ours_only("the checks are ours"),
    pytest.mark.open_cluster("the stand-ins speak plain HTTP"),
    pytest.mark.needs("mesos", "mesos-migrate", "mesos-preflight", "mesos-master", "mesos-agent"),
]
REMEDY = "upgrade the cluster to 0.10.0 first"
#: The exit status of a plan with problems.
FOUND = 7
both_daemons = pytest.mark.parametrize("daemon", ["master", "agent"])


def of_ours(labels):
    """The pages by which a release of ours identifies itself."""
    metrics = f'mesos_build_info{{version="1.11.0",{labels}revision=""}} 1\n'
    return {"/help/metrics/prometheus": "help", "/metrics/prometheus": metrics}


@contextlib.contextmanager
def stand_in(served, port=None):
    """The port of a daemon of version 1.11.0. A page is a text, or a status."""
    served = served | {"/version": json.dumps({"version": "1.11.0"})}

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            page = served.get(self.path, 404)
            if isinstance(page, int):
                return self.send_error(page)
            self.send_response(200)
            self.send_header("Content-Length", str(len(page)))
            self.end_headers()
            self.wfile.write(page.encode())

        do_POST = do_GET

    with ThreadingHTTPServer(("127.0.0.1", port or free_port()), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield server.server_port
        finally:
            server.shutdown()


def flags(daemon, port, work_dir):
    own = ["--master=127.0.0.1:1", f"--launcher_dir={BIN_DIR}", "--launcher=posix"]
    own = own if daemon == "agent" else ["--registry=in_memory"]
    return [daemon, "--ip=127.0.0.1", f"--port={port}", f"--work_dir={work_dir}", *own]


@both_daemons
@pytest.mark.parametrize(("labels", "name"), [('release="0.9.0",', "0.9.0"), ("", "0.3.0 or earlier")])
def test_an_older_release_is_refused_until_it_has_stopped(tmp_path, daemon, labels, name):
    with stand_in(of_ours(labels)) as port:
        (problem,) = preflight(*flags(daemon, port, tmp_path), status=1)["PROBLEM"]
    assert f"Mesos in Rust {name} is running" in problem and REMEDY in problem

    preflight(*flags(daemon, port, tmp_path), status=0)


@both_daemons
@pytest.mark.parametrize(
    "served",
    [
        of_ours('release="0.10.0",'),
        {},
        {"/metrics/prometheus": 'mesos_build_info{release="0.9.0"} 1\n'},
    ],
    ids=["0.10.0", "Apache Mesos", "a fork with its own numbers"],
)
def test_other_daemons_pass(tmp_path, daemon, served):
    with stand_in(served) as port:
        assert "0.10.0" not in str(preflight(*flags(daemon, port, tmp_path), status=0))


def test_this_release_passes(daemons):
    master = daemons(OurMaster()).start()
    for daemon in (master, daemons(OurAgent(master.address)).start()):
        assert "0.10.0" not in str(preflight(daemon.process.pid, status=0)["warning"])


@both_daemons
def test_a_release_behind_a_password_is_not_checked(tmp_path, daemon):
    with stand_in(of_ours("") | {"/metrics/prometheus": 401}) as port:
        found = preflight(*flags(daemon, port, tmp_path), status=0)
    assert f"not checked: whether 127.0.0.1:{port} runs release 0.10.0" in str(found["warning"])


@pytest.mark.parametrize(("release", "is_refused"), [("0.9.0", True), ("0.10.0", False)])
def test_the_plan_refuses_the_same(daemons, tmp_path, release, is_refused):
    master = daemons(OurMaster()).start()
    agent = daemons(OurAgent(master.address)).start()
    eventually(lambda: agent_active(master.address), 60, "the agent has registered")

    # The master still lists the agent, whose address the stand-in takes.
    agent.kill()
    with stand_in(of_ours(f'release="{release}",'), agent.port):
        plan = Migrate(tmp_path, master.address).report("plan", status=FOUND * is_refused)
    assert [REMEDY in text for text in of_machines(plan, "problem")] == [True] * is_refused
