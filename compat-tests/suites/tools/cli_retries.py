"""The command line's client against a scripted master: which requests it repeats, and what it tolerates."""

import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from harness.cli import Mesos

pytestmark = [pytest.mark.needs("mesos"), pytest.mark.ours_only("no daemon takes part")]
STATE = {"slaves": [], "frameworks": [], "tasks": [{"id": "web", "state": "TASK_PAUSED"}], "get_logging_level": {"level": 2}}


class Handler(BaseHTTPRequestHandler):
    """Answers the v1 API and `/tasks` with the server's next fault, if one is left."""

    def do_GET(self):
        is_scripted = self.rfile.read(int(self.headers.get("Content-Length", 0))) or "/tasks" in self.path
        fault = self.server.faults.pop(0) if is_scripted and self.server.faults else 200
        if fault == "closed":
            return
        body = json.dumps(STATE).encode()
        self.send_response(200 if fault == "cut" else fault)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body[:9] if fault == "cut" else body)

    do_POST = do_GET


@pytest.fixture
def scripted(tmp_path):
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.faults = []
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield Mesos(tmp_path, f"127.0.0.1:{server.server_port}"), server.faults
        server.shutdown()


@pytest.mark.parametrize("fault", ["closed", "cut", 429, 500, 502, 503])
def test_a_read_is_repeated_and_an_unknown_state_is_kept(scripted, fault):
    mesos, faults = scripted
    faults += [fault, fault]
    assert [task["state"] for task in mesos.json("task list --all")] == ["TASK_PAUSED"]
    faults += [fault]
    assert mesos("master log-level") == "2\n" and not faults


@pytest.mark.parametrize("fault", ["closed", 502, 503])
def test_a_write_is_sent_once(scripted, fault):
    mesos, faults = scripted
    faults += [fault, fault]
    assert "Check whether the change was made" in mesos("master log-level 1", status=3)
    assert faults == [fault]


@pytest.mark.parametrize(("fault", "status", "requests"), [(400, 1, 1), (403, 4, 1), ("closed", 3, 4)])
def test_a_lasting_failure_ends_a_read(scripted, fault, status, requests):
    mesos, faults = scripted
    faults += [fault] * 9
    mesos("master log-level", status=status)
    assert len(faults) == 9 - requests
