"""HTTP checks have the results that `curl` gives, but ordinary ones do not start it."""

import contextlib
import itertools
import pathlib
import socketserver
import subprocess
import threading
from collections.abc import Iterator
from typing import Any

import pytest

from harness import guarded
from harness.batch import Batch
from harness.cluster import OurAgent, OurMaster
from harness.waiting import eventually

pytestmark = pytest.mark.ours_only("the executors of 1.11.0 always run curl")

OK, CHUNKED = b"HTTP/1.1 200 OK\r\n", b"Transfer-Encoding: chunked\r\n\r\n2\r\nok\r\n"
ORDINARY = {
    "length": OK + b"Content-Length: 2\r\n\r\nok",
    "chunked": OK + CHUNKED + b"0\r\n\r\n",
    "until-closed": b"HTTP/1.0 503 Busy\n\nlater",
    "no-content": b"HTTP/1.1 204\r\n\r\n",
    "short-body": OK + b"Content-Length: 9\r\n\r\nok",
    "short-chunks": OK + CHUNKED,
    "nothing": b"",
    "stalled": OK + b"Content-Length: 9\r\n\r\nok",
}
UNUSUAL = {
    "redirect": b"HTTP/1.1 302 Found\r\nLocation: /no-content\r\nConnection: close\r\nContent-Length: 0\r\n\r\n",
    "interim": b"HTTP/1.1 103 Early Hints\r\n\r\n" + ORDINARY["length"],
    "folded": OK + b"X: a\r\n b\r\n\r\n",
    "two-lengths": OK + b"Content-Length: 2\r\nContent-Length: 9\r\n\r\nok",
    "short-head": OK,
    "large": OK + b"\r\n" + bytes(2 << 20),
    "not-http": b"SSH-2.0\r\n",
}
NAMES = (f"t{number}" for number in itertools.count())


class Handler(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        head = b"".join(itertools.takewhile(bytes.strip, self.rfile)).decode()
        self.server.requests.append(head)
        name = head.split()[1][1:]
        with contextlib.suppress(OSError):
            self.wfile.write((ORDINARY | UNUSUAL)[name])
            if name in ("length", "chunked", "no-content", "stalled"):
                self.rfile.read()


@pytest.fixture
def server() -> Iterator[Any]:
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as made:
        made.requests, made.daemon_threads = [], True
        threading.Thread(target=made.serve_forever, args=(0.01,)).start()
        yield made
        made.shutdown()


@pytest.fixture(scope="module")
def batch() -> Iterator[Batch]:
    with contextlib.ExitStack() as ending:
        master = OurMaster({"allocation_interval": "20ms"})
        for daemon in master, OurAgent(master.address, {"registration_backoff_factor": "10ms"}):
            ending.callback(daemon.reap)
            ending.callback(daemon.remove)
            daemon.start()
        yield Batch(master.address, "checks")


def check(batch: Batch, server: Any, path: str, **command: Any) -> int | None:
    """The status code that a task reports after several checks."""
    name, target = next(NAMES), {"port": server.server_address[1], "path": f"/{path}"}
    info = {"type": "HTTP", "http": target, "delay_seconds": 0, "interval_seconds": 0.02, "timeout_seconds": 0.2 if path == "stalled" else 20}
    batch.launch([name], {"value": "exec sleep 1000"} | command, check=info)
    eventually(lambda: len(server.requests) >= 4)
    batch.scheduler.kill(name)
    batch.wait([name])
    codes = {status.get("check_status", {}).get("http", {}).get("status_code") for status in batch.statuses[name]} - {None}
    assert len(codes) <= 1
    return next(iter(codes), None)


@pytest.mark.parametrize("path", ORDINARY | UNUSUAL)
def test_a_check_has_the_result_of_curl_and_starts_it_only_for_unusual_responses(batch: Batch, server: Any, path: str) -> None:
    code = check(batch, server, path)
    assert ["(Mesos)" in head for head in server.requests[:4]] == [True] + [path in ORDINARY] * 3
    url, seconds = f"http://127.0.0.1:{server.server_address[1]}/{path}", "0.2" if path == "stalled" else "20"
    curl = subprocess.run(["curl", "-sL", "-m", seconds, "--noproxy", "*", "-w", "%{http_code}", "-o", "/dev/null", url], capture_output=True)
    assert code == (None if curl.returncode else int(curl.stdout))


def test_a_curlrc_of_the_task_applies(batch: Batch, server: Any, tmp_path: pathlib.Path) -> None:
    (tmp_path / ".curlrc").write_text('header = "X-Token: 1"\n')
    assert check(batch, server, "length", **guarded.variables(HOME=str(tmp_path))) == 200
    assert "X-Token: 1" in server.requests[0]


@pytest.mark.parametrize("path", ["no-content", "redirect"], ids=["built-in", "curl"])
def test_a_check_ignores_the_http_proxy_of_its_task(batch: Batch, server: Any, path: str) -> None:
    """The server is also the proxy, which would be asked for whole URLs."""
    proxy = guarded.variables(http_proxy=f"http://127.0.0.1:{server.server_address[1]}", no_proxy="", NO_PROXY="")
    assert check(batch, server, path, **proxy) == 204
    assert not [head for head in server.requests if head.startswith("GET http://")]
