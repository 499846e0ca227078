"""Every machine is patched, under up to eight services, an update, a job and a client."""

import concurrent.futures
import contextlib
import os
import random
import sys
import threading
import time

import pytest

from harness import http
from harness.cluster import Cluster, free_port
from harness.long import long
from harness.waiting import eventually
from suites.tools.support.run_site import is_healthy, site  # noqa: F401

pytestmark = [
    long,
    pytest.mark.needs("mesos", *Cluster.HELPERS),
    pytest.mark.ours_only("Apache Mesos cannot kill single tasks"),
]
SERVICES = {"web": 3} | dict.fromkeys("api auth cart feed mail pay search".split(), 2)
SERVER = r"""
import os, socket
server = socket.create_server(("127.0.0.1", int(os.environ["PORT"])))
open("ready", "w").close()
while True:
    with server.accept()[0] as peer:
        peer.recv(4096)
        peer.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\n" + os.environb[b"VERSION"])
"""
COMMAND = (sys.executable, "-S", "-c", SERVER)


def version_of(task):
    port = task["resources"]["ports"].strip("[]").split("-")[0]
    return http.get_plain(f"127.0.0.1:{port}", "/").text


def request(replicas):
    """Retries once, on another replica."""
    for task in random.sample(replicas, min(2, len(replicas))):
        with contextlib.suppress(OSError, EOFError):
            return version_of(task)
    return None


def send_requests(cluster, services, stop):
    frameworks = {name: cluster.tasks(name)[0]["framework_id"] for name in services}
    responses = []
    while True:
        for name, framework in frameworks.items():
            tasks = http.get_json(cluster.master.address, f"/tasks?framework_id={framework}")
            responses.append((name, request(list(filter(is_healthy, tasks["tasks"])))))
            if stop.wait(0.15):
                return responses


def assert_no_findings(cluster):
    with cluster.mesos.running("doctor") as (process, sees):
        assert process.wait(120) == 0, sees("")
    assert cluster.mesos.json("doctor")["findings"] == []


def patch(cluster, host, has_job):
    words = f"agent drain {host} --yes --wait-healthy --min-healthy=2s"
    with cluster.mesos.running(words) as (process, sees):
        if has_job:
            sees("Waiting for job backup")
            cluster.finish_job()
        assert process.wait(1200) == 0, sees("")
        output = sees("")

    assert "Warning" not in output and "Not moving" not in output, output
    assert max(map(len, output.splitlines())) < 200, output
    assert_no_findings(cluster)
    cluster.mesos(f"agent undrain {host}")
    assert_no_findings(cluster)


def update(cluster, scheduler):
    scheduler.terminate()
    assert scheduler.wait(60) == 0
    _, sees = cluster.serve("web", 3, "--port --env VERSION=2 --update", COMMAND)
    eventually(lambda: "Update complete" in sees(""), 600, interval=1)

    cluster.settle("web", 3)
    assert [version_of(task) for task in filter(is_healthy, cluster.tasks("web"))] == ["2"] * 3
    assert_no_findings(cluster)


# Replicas move one at a time, and with two agents each drain moves all of them.
@pytest.mark.parametrize(
    ("agents", "size"), [(2, 4), (3, 8), pytest.param(2, 8, marks=pytest.mark.soak)]
)
def test_no_request_is_lost_and_no_service_is_two_replicas_short(site, agents, size):  # noqa: F811
    services = dict(list(SERVICES.items())[:size])
    site.start(agents=0, allocation_interval="1secs")
    for _ in range(agents):
        ports = ",".join(f"{port}-{port}" for port in sorted(free_port() for _ in range(20)))
        site.add_agent(resources=f"cpus:4;mem:4096;ports:[{ports}]")

    schedulers = {}
    for name, count in services.items():
        schedulers[name], _ = site.serve(name, count, "--port --env VERSION=1", COMMAND)
    for name, count in services.items():
        site.settle(name, count)
    job = site.start_job()
    job_agent = site.tasks("backup")[0]["slave_id"]
    assert_no_findings(site)

    since = time.time()
    stop = threading.Event()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        client = pool.submit(send_requests, site, services, stop)
        try:
            for agent, host in site.hostnames.items():
                patch(site, host, has_job=agent == job_agent)
            update(site, schedulers["web"])

            # A later drain must not take the update's kills for its own.
            hosts = list(site.hostnames.values())
            for host in hosts * 2 if os.environ.get("COMPAT_SOAK") else hosts[:1]:
                patch(site, host, has_job=False)
        finally:
            stop.set()

    responses = client.result()
    print(f"{len(responses)} requests in {time.time() - since:.0f} s")
    assert set(responses) == {(name, "1") for name in services} | {("web", "2")}
    assert job.wait(60) == 0
    for name, count in services.items():
        assert site.fewest_healthy(name, since) == count - 1, name
        assert len(site.healthy(name)) == count
