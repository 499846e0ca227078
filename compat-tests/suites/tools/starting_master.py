"""`mesos-execute` that starts together with its master, as in the README."""

import re
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from harness.cluster import BIN_DIR, plain_environment

pytestmark = [
    pytest.mark.basic,
    pytest.mark.ours_only("1.11.0 warns of every refusal"),
    pytest.mark.needs("mesos-execute"),
]
NO_ROUTE, RECOVERING, END = (404, b"404 Not Found."), (503, b"Master has not finished recovery"), (400, b"end of the script")


def log_after(*responses):
    """What mesos-execute logs if its subscriptions get these responses."""
    script = iter([*responses, END])

    class Master(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_POST(self):
            self.rfile.read(int(self.headers["Content-Length"]))
            status, body = next(script, END)
            self.send_response(status)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    with ThreadingHTTPServer(("127.0.0.1", 0), Master) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        command = [BIN_DIR / "mesos-execute", f"--master=127.0.0.1:{server.server_port}", "--name=hello", "--command=true"]
        try:
            log = subprocess.run(command, capture_output=True, text=True, timeout=120, env=plain_environment()).stderr
        finally:
            server.shutdown()
    assert "end of the script" in log
    return log


def warnings(log):
    return [line.partition("] ")[2] for line in log.splitlines() if re.match(r"W\d{4} ", line)]


def test_a_master_that_is_starting_causes_no_warning():
    log = log_after(NO_ROUTE, RECOVERING)
    assert warnings(log) == []
    assert "Not Found" not in log
    assert "Master has not finished recovery" in log


def test_a_server_that_keeps_refusing_causes_a_warning():
    assert warnings(log_after(*[NO_ROUTE] * 4)) == ["Received '404 Not Found' (404 Not Found.) for SUBSCRIBE"]
