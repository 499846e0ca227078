"""Whether an agent and a task cost more in the largest cluster than in one of a tenth of its size.

The registry is in memory, and seven agents share a pair of connections at both sizes. Agents
register with one attempt each. Offers, launches and reconciliation are measured without pings.
"""
import contextlib
import dataclasses
import functools
import statistics
import time
from collections.abc import Iterator

from harness.cluster import Daemon

from .. import limits, sides
from ..masters import cpu, settled
from ..working_day.workload import IDLE_SECONDS, OFFER_CYCLES
from .cluster import descriptors, single_master, verify, wait_until_drained
from .figures import Figures, median, print_figures, repeat
from .generator import IN_FLIGHT, Generator, Size, generator

SETTLE_SECONDS = 0.5  # after each step, for work that the master does after its last message
IDLE_PERIODS = 5

REGISTRATION = "Registration, us per agent"
MEMORY = "Memory, KB per agent"
IDLE = f"{IDLE_SECONDS} idle seconds (median of {IDLE_PERIODS}), us per agent"
OFFER = "Offer and decline, us per agent"
RECONCILIATION = "Reconciliation, us per task"
LAUNCH = "From ACCEPT to the last acknowledgement, us per task"
#: By their names in `limits`.
ROWS = {"registration": REGISTRATION, "memory": MEMORY, "idle": IDLE, "offer": OFFER,
        "reconciliation": RECONCILIATION, "launch": LAUNCH}
METHOD = """
The master's CPU time, with the registry in memory. Agents register all at once, with one attempt each. Offers, reconciliation and
launches are measured on a second master that sends no pings, since a longer step would contain more
of them. The idle median leaves out doctor's rare examinations of all tasks."""


@contextlib.contextmanager
def cost(master: Daemon, figures: Figures, row: str, units: int) -> Iterator[None]:
    before = cpu(master)
    yield
    time.sleep(SETTLE_SECONDS)
    figures[row] = (cpu(master) - before) / units * 1e6


def idle_cpu(master: Daemon) -> float:
    before = cpu(master)
    time.sleep(IDLE_SECONDS)
    return cpu(master) - before


def agent_costs(master: Daemon, load: Generator) -> Figures:
    figures: Figures = {}
    agents, empty = load.size.agents, master.rss_kib()
    with cost(master, figures, REGISTRATION, agents):
        load.follow(master, retry=False)
        load.wait_for_agents(master)
        wait_until_drained(master)
    figures[MEMORY] = (settled(master) - empty) / agents
    idle = statistics.median(idle_cpu(master) for _ in range(IDLE_PERIODS))
    figures[IDLE] = idle / agents * 1e6
    return figures | {"Descriptors of the master": descriptors(master)}


def scheduler_costs(master: Daemon, load: Generator) -> Figures:
    figures: Figures = {}
    size = load.size
    load.subscribe(master)
    load.follow(master, retry=False)
    load.wait_for_agents(master)
    load.wait_for_offers(master)
    wait_until_drained(master)
    with cost(master, figures, OFFER, size.agents * OFFER_CYCLES):
        for _ in range(OFFER_CYCLES):
            load.command("decline")
            load.wait_for_offers(master)
    load.command("suppress")
    with cost(master, figures, RECONCILIATION, size.tasks):
        load.command("reconcile", frameworks=list(range(size.frameworks)))
        load.wait(master, "all tasks are reconciled", lambda now: now["schedulers"]["reconciled"] >= size.tasks)
    with cost(master, figures, LAUNCH, size.agents):
        load.command("launch", tasks=size.agents, in_flight=IN_FLIGHT)
        load.wait(master, "all launched tasks have finished", lambda now: now["agents"]["finished"] == size.agents)
    verify(master, slaves_active=size.agents, tasks_running=size.tasks, tasks_finished=size.agents)
    return figures


def measure(size: Size) -> Figures:
    with generator(size) as load:
        start = load.command("status")
        with single_master("ours") as master:
            figures = agent_costs(master, load)
        with single_master("ours", agent_ping_timeout="15mins") as master:
            figures |= scheduler_costs(master, load)
        end = load.command("status")
    return figures | {"Elapsed time, s": end["seconds"] - start["seconds"], "CPU time of the generator, s": end["cpu_seconds"] - start["cpu_seconds"]}


def largest() -> int:
    large = Size.from_environment(default_frameworks=50)
    assert large.agents >= 10, "BENCH_AGENTS must be at least 10"
    sizes = (dataclasses.replace(large, agents=large.agents // 10), large)
    results = repeat({f"{size.agents:,} agents": functools.partial(measure, size) for size in sizes})
    few, many = results.values()
    growth = {row: (median(many, row) / median(few, row) - 1) * 100 for row in ROWS.values()}
    percentages = {row: f"{percent:+.0f} %" for row, percent in growth.items()}
    print_figures(f"Costs with {large}, as in the smaller cluster", results, "growth", percentages)
    print(METHOD, flush=True)
    return sides.verdict([f"{ROWS[name]}: grew by more than {limit} %"
                          for name, limit in limits.MAX_GROWTH_PERCENT.items()
                          if growth[ROWS[name]] > limit])
