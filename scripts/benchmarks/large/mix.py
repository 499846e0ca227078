"""The largest cluster goes through a failover and a mix of heavy loads, and must lose nothing."""
import contextlib
import functools
import http.client
import os
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

from harness.cluster import Daemon

from ..masters import cpu
from ..working_day.workload import IDLE_SECONDS, TASKS_PER_AGENT, Json
from .cluster import descriptors, metrics, peak_megabytes, quorum, verify
from .failover import fail_over, fill_registry
from .figures import Figures, print_figures, repeat
from .generator import IN_FLIGHT, PATIENCE, UNLIMITED, Generator, Size, generator

POLL_PAUSE = 5  # seconds
METHOD = f"""
Three masters with a replicated log. The frameworks subscribe to the successor while the agents return. In the mix, they launch tasks
without a pause ({IN_FLIGHT} in flight), while the reconciliation of all tasks alternates with the reregistration of all agents, and one framework
is torn down. Two clients poll /state and one the metrics, with pauses of {POLL_PAUSE} s; another reads /state at 0.6 MB/s.
No agent became unreachable, no framework was disconnected, no task was lost, and the leader stayed."""


def read_state(master: Daemon, stop: threading.Event, pause: float = 0) -> None:
    """Discards the body, and pauses after each 64 KB."""
    with contextlib.closing(http.client.HTTPConnection(master.address, timeout=PATIENCE)) as connection:
        connection.request("GET", "/state")
        response = connection.getresponse()
        assert response.status == 200, f"/state returned {response.status}"
        while response.read(1 << 16) and not stop.wait(pause):
            pass


def timed(figures: Figures, row: str, action: Callable[[], object]) -> None:
    """Keeps the longest time."""
    started = time.monotonic()
    action()
    figures[row] = max(figures.get(row, 0), time.monotonic() - started)


@contextlib.contextmanager
def readers(master: Daemon, figures: Figures) -> Iterator[None]:
    stop = threading.Event()

    def poll(row: str, action: Callable[[], object], results: Figures) -> None:
        timed(results, row, action)
        while not stop.wait(POLL_PAUSE):
            timed(results, row, action)

    jobs = [("Longest /state, s", functools.partial(read_state, master, stop), figures)] * 2 + [
        ("Longest /metrics/snapshot, s", functools.partial(metrics, master), figures),
        ("", functools.partial(read_state, master, stop, pause=0.1), {})]
    with ThreadPoolExecutor(len(jobs)) as pool:
        running = [pool.submit(poll, *job) for job in jobs]
        try:
            yield
        finally:
            stop.set()
    for job in running:
        assert not job.exception(), f"a reader failed: {job.exception()!r}"


class Mix:
    def __init__(self, master: Daemon, load: Generator) -> None:
        self.master, self.load, self.size = master, load, load.size
        self.running = self.size.tasks

    def reconcile(self) -> None:
        expected = self.load.command("reconcile", frameworks=list(range(self.size.frameworks)))["schedulers"]["reconciled"] + self.running
        self.load.wait(self.master, "all tasks are reconciled", lambda now: now["schedulers"]["reconciled"] >= expected)

    def reregister(self) -> None:
        self.load.follow(self.master)
        self.load.wait_for_agents(self.master)

    def tear_down(self) -> None:
        self.load.command("teardown", framework=0)
        self.running -= sum((agent + n) % self.size.frameworks == 0 for agent in range(self.size.agents) for n in range(TASKS_PER_AGENT))
        self.load.wait(self.master, "all agents have shut it down", lambda now: now["agents"]["framework_shutdowns"] >= self.size.agents)

    def run(self, seconds: float, figures: Figures) -> Json:
        """Returns the generator's last counters."""
        end = self.load.command("launch", tasks=UNLIMITED, in_flight=IN_FLIGHT)["seconds"] + seconds
        with readers(self.master, figures):
            while True:
                timed(figures, "Longest reconciliation of all tasks, s", self.reconcile)
                timed(figures, "Longest reregistration of all agents, s", self.reregister)
                if self.running == self.size.tasks:
                    timed(figures, "Teardown, s", self.tear_down)
                if self.load.command("status")["seconds"] >= end:
                    return self.load.finish_launches(self.master)


def measure(size: Size, seconds: float) -> Figures:
    with generator(size) as load, quorum("ours") as masters:
        fill_registry(masters.leader, load)
        figures = {f"Failover: {row[0].lower() if row[1].islower() else row[0]}{row[1:]}": value
                   for row, value in fail_over(masters, load, schedulers=True).items()}
        leader, mix, times = masters.leader, Mix(masters.leader, load), Figures()
        start, cpu_before = load.command("status"), cpu(leader)
        end = mix.run(seconds, times)
        verify(leader, slaves_active=size.agents, tasks_running=mix.running, frameworks_connected=size.frameworks - 1)
        assert end["schedulers"]["disconnections"] == start["schedulers"]["disconnections"], end["schedulers"]["last_disconnection"]
        masters.masters[1].check_alive()
        return figures | dict(sorted(times.items())) | {
            "Duration of the mix, s": end["seconds"] - start["seconds"],
            "CPU time of the leader, s": cpu(leader) - cpu_before,
            "CPU time of the generator, s": end["cpu_seconds"] - start["cpu_seconds"],
            "Finished tasks": end["agents"]["finished"],
            "Status updates that were repeated after 10 s": end["agents"]["repeated_updates"],
            "Agents that lost contact and reregistered": end["agents"]["redetections"] - start["agents"]["redetections"],
            "Latest ping since the election, s late": max(0, end["agents"]["longest_ping_interval"] - IDLE_SECONDS),
            "Peak memory of the leader, MB": peak_megabytes(leader),
            "Descriptors of the leader": descriptors(leader)}


def largest_mix() -> int:
    size, seconds = Size.from_environment(default_frameworks=50), float(os.environ.get("BENCH_SECONDS", "180"))
    assert size.frameworks > 1, "the mix needs two frameworks, since it tears one down"
    print_figures(f"Failover and mixed load with {size}", repeat({"ours": functools.partial(measure, size, seconds)}))
    print(METHOD)
    return 0
