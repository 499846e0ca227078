"""A fetcher's cache that is too small: its agent asks for the size of a file first, and what does not fit goes past the cache."""
import os
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from harness.updates import run, start


AGENT_FLAGS = {"fetcher_cache_size": "1MB"}
SIZE = 2 * 1024 * 1024
pytestmark = [
    pytest.mark.basic,
    pytest.mark.needs("mesos-executor", "mesos-containerizer", "mesos-fetcher"),
]


@pytest.fixture(scope="module", autouse=True)
def hadoop(tmp_path_factory):
    """A `hadoop` for the agents, which start after it: every file is large. Gives where it writes down its calls."""
    directory = tmp_path_factory.mktemp("hadoop")
    calls = directory / "calls"
    (directory / "hadoop").write_text(
        f'#!/bin/sh\necho "$*" >> {calls}\ncase "$2" in\n-du) echo "{SIZE}  $3";;\n-copyToLocal) echo copied > "$4";;\nesac\n')
    (directory / "hadoop").chmod(0o755)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("PATH", f"{directory}:{os.environ['PATH']}")
        yield calls


@pytest.fixture
def server():
    """Gives its address, and the methods that it was asked with."""
    methods = []

    class Large(BaseHTTPRequestHandler):
        def do_HEAD(self):
            methods.append(self.command)
            self.send_response(200)
            self.send_header("Content-Length", str(SIZE))
            self.end_headers()

        def do_GET(self):
            self.do_HEAD()
            self.wfile.write(bytes(SIZE))

        def log_message(self, *args):
            pass
    started = ThreadingHTTPServer(("127.0.0.1", 0), Large)
    threading.Thread(target=started.serve_forever, daemon=True).start()
    yield f"http://127.0.0.1:{started.server_port}", methods
    started.shutdown()


def fetched_past_the_cache(cluster, v1, uri, command):
    scheduler = start(v1)
    run(scheduler, {"value": command, "uris": [{"value": uri, "cache": True}]}, "TASK_STARTING", "TASK_RUNNING", "TASK_FINISHED")
    return f"Fetching '{uri}' directly into the sandbox directory" in cluster.read(scheduler.framework_id, "t", "stderr")


def test_a_download_that_does_not_fit_the_cache_goes_past_it(cluster, v1, server):
    address, methods = server
    assert fetched_past_the_cache(cluster, v1, f"{address}/large", f"test $(wc -c < large) = {SIZE}")
    assert methods == ["HEAD", "GET"]


def test_hadoop_is_asked_for_the_size_of_a_file_that_may_be_cached(cluster, v1, hadoop):
    hadoop.write_text("")
    assert fetched_past_the_cache(cluster, v1, "hdfs://names/large", "grep copied large")
    calls = [line.split()[:3] for line in hadoop.read_text().splitlines() if line.startswith("fs ")]
    assert calls == [["fs", "-du", "hdfs://names/large"], ["fs", "-copyToLocal", "hdfs://names/large"]]
