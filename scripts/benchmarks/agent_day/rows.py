"""Measures one group of rows for one side, and prints its rounds as JSON. `command` runs this in namespaces of its own.

A cold start includes the verification of digests, but not the flush of the layers. Its largest cost
is the kernel's time for creating the files.
"""

import contextlib
import json
import os
import pathlib
import resource
import socket
import statistics
import subprocess
import sys
import threading
import time
from collections.abc import Iterator

from harness import dockerd, http, images
from harness.batch import Json
from harness.cluster import SCRATCH
from harness.waiting import eventually

from ..large.figures import Figures, Rounds
from . import image, pulls, volumes
from .idle import idle_tasks
from .neighbors import neighbors
from .node import LARGE, SMALL, Node
from .sandboxes import sandboxes

SERVICES = int(os.environ.get("BENCH_SERVICES", "100"))

COLD, WARM, WARM_SMALL = "Cold start, large image, wall ms", "Warm start, large image, wall ms", "Warm start, busybox, wall ms"
CHECK_RATIO = "HTTP check / TCP check"


class Service:
    """Responds to health checks, and counts them."""

    def __init__(self) -> None:
        self.listener, self.count = socket.create_server(("127.0.0.1", 0), backlog=1024), 0
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self) -> None:
        while True:
            with contextlib.suppress(OSError), self.listener.accept()[0] as peer:
                if peer.recv(4096):
                    peer.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")
            self.count += 1

    def check(self, kind: str, interval: float, **more: str) -> Json:
        return {"type": kind, kind.lower(): {"port": self.listener.getsockname()[1]} | more, "delay_seconds": 0, "interval_seconds": interval}

    def await_checks(self, count: int) -> int:
        first = self.count
        eventually(lambda: self.count >= first + count, 120, f"{count} checks")
        return self.count - first


def day(node: Node) -> Rounds:
    figures: Figures = {}

    @contextlib.contextmanager
    def cost(row: str, times: int) -> Iterator[None]:
        before = node.cpu()
        yield
        figures[f"{row}, ms"] = (node.cpu() - before) / times

    node.short(SMALL, 1)
    with cost("Launch, each", SERVICES):
        names = node.start(SERVICES, container=SMALL, health_check=Service().check("TCP", 10))
    figures["Short task beside them, ms"] = node.short(SMALL, 5)[0]
    with cost("Idle, per task and 15 s", SERVICES):
        time.sleep(15)
    sizes = {"Heap, MB": node.status("RssAnon") / 1024, "Threads, idle": node.status("Threads")}
    sizes["Descriptors"] = len(os.listdir(f"/proc/{node.agent.process.pid}/fd"))
    with cost("/monitor/statistics", 3):
        for _ in range(3):
            assert len(http.get_json(node.agent.address, "/monitor/statistics")) == SERVICES
    node.restart()
    figures["Restart, ms"] = node.cpu()
    node.running(names)
    with cost("Kill, each", SERVICES):
        node.kill(names)
    return [figures | sizes | {"Threads after killing all": node.status("Threads")}]


def starts(node: Node) -> Rounds:
    node.short(SMALL, 1)
    os.sync()
    cold = node.short(LARGE, 1)[1]
    os.sync()
    node.settle()
    (small_cpu, small), (large_cpu, large) = node.short(SMALL, 5), node.short(LARGE, 5)
    return [{COLD: cold, WARM: large, WARM_SMALL: small, "Warm start, large image, ms": large_cpu, "Warm start, busybox, ms": small_cpu}]


def docker_starts(registry: str, directory: pathlib.Path) -> Rounds:
    """As with Mesos, the container is on the host's network, and its removal is not timed."""
    daemon, client = dockerd.Dockerd().start(f"--cgroup-parent=/{directory.name}"), f"--config={directory}"
    dockerd.docker(client, "login", "-u", images.NAME, "-p", images.PASSWORD, registry)

    def run(name: str) -> float:
        started = time.monotonic()
        dockerd.docker(client, "run", "--network=host", f"{registry}/bench/{name}", "sh", "-c", "true")
        return (time.monotonic() - started) * 1000

    run("small")
    os.sync()
    cold = run("large")
    os.sync()
    small, large = (statistics.median(run(name) for _ in range(5)) for name in ("small", "large"))
    daemon.stop()
    return [{COLD: cold, WARM: large, WARM_SMALL: small}]


def checks(node: Node) -> Rounds:
    service, figures = Service(), {}
    # A path with a dot segment is left to curl.
    for row, kind, more in ("TCP check", "TCP", {}), ("HTTP check", "HTTP", {}), ("HTTP check by curl", "HTTP", {"path": "/./"}):
        (name,) = node.start(1, health_check=service.check(kind, 0.02, **more))
        before, count = node.containers_cpu(), service.await_checks(100)
        figures[f"{row}, ms"] = (node.containers_cpu() - before) / count
        helper = node.batch.statuses[name][-1]["container_status"]["executor_pid"]
        executor = subprocess.check_output(["ps", "-o", "pid=", "--ppid", str(helper)]).split()[0]
        figures[f"{row}: the executor's heap, KB"] = node.status("RssAnon", int(executor))
        node.kill([name])
    return [figures | {CHECK_RATIO: figures["HTTP check, ms"] / figures["TCP check, ms"]}]


def main(group: str, side: str, layers: str, scratch: str) -> Rounds:
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    if group == "sandboxes":
        SCRATCH.mkdir(exist_ok=True)
        subprocess.run(["mount", "-t", "tmpfs", "-o", "mode=755,nr_inodes=0", "none", SCRATCH], check=True)
    registry, directory = image.serve(pathlib.Path(layers)), pathlib.Path(scratch)
    if side == "docker":
        return docker_starts(registry, directory)
    if group == "slow_link":
        return pulls.slow_link(side, registry, directory)
    if group == "busy_disk":
        return pulls.busy_disk(side, registry, directory)
    if group == "databases":
        return volumes.databases(side, registry, directory)
    if group == "docker_volumes":
        return volumes.docker_volumes(side, registry, directory)
    groups = {"day": day, "starts": starts, "neighbors": neighbors, "checks": checks, "sandboxes": sandboxes}
    groups["idle_tasks"] = idle_tasks
    return groups[group](Node(side, registry, directory))


if __name__ == "__main__":
    print(json.dumps(main(*sys.argv[1:])), flush=True)
