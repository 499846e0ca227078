"""The `day` commands of scripts/bench. Each runs two sides in turn and compares their medians."""
import os
import statistics
import sys
import time
from dataclasses import replace
from typing import NamedTuple

from harness.cluster import ORACLE, OracleMaster, OurMaster

from ..masters import AGENTS, ROUNDS
from . import workload as rows
from .run import Master, run_day
from .tables import amount, figure, print_table
from .workload import Workload

FRAMEWORKS = 50
MAX_GROWTH = 0.3
# Row: (what its cost is divided by, how many of those each agent has)
UNITS = {rows.REGISTER: ("agent", 1), rows.OFFERS: ("offer", rows.OFFER_CYCLES), rows.TASKS: ("task", 1),
         rows.RECONCILE: ("task", rows.TASKS_PER_AGENT)}
LIMITED_ROWS = (rows.REGISTER, rows.OFFERS, rows.TASKS)
MEDIAN = f"median of {ROUNDS} runs" if ROUNDS > 1 else "one run"


class Side(NamedTuple):
    name: str
    master: type[Master]
    workload: Workload


def medians(*sides: Side) -> list[dict[str, float]]:
    """The costs of each side by row. The sides alternate, so that a change in the machine's load affects both."""
    runs: list[list[dict[str, float]]] = [[] for _ in sides]
    for number in range(1, ROUNDS + 1):
        for side, results in zip(sides, runs, strict=True):
            started, costs = time.monotonic(), run_day(side.master, side.workload).costs
            results.append({row: costs[row] for row in side.workload.rows})
            print(f"run {number} of {ROUNDS}, {side.name}, {time.monotonic() - started:.0f} s: {' '.join(map(figure, results[-1].values()))}",
                  file=sys.stderr, flush=True)
    return [{row: statistics.median(costs[row] for costs in results) for row in results[0]} for results in runs]


def compare(title: str, first: Side, second: Side) -> int:
    """The ratio is the first side's cost divided by the second's."""
    left, right = medians(first, second)
    ratios = {row: left[row] / right[row] for row in left}
    print_table(f"{title}: the master's CPU time with {AGENTS:,} agents, {MEDIAN}", ("Workload", first.name, second.name, "Ratio"),
                [(row, amount(row, left[row]), amount(row, right[row]), f"{ratio:.1f}") for row, ratio in ratios.items()])
    smallest, largest = min(ratios, key=ratios.__getitem__), max(ratios, key=ratios.__getitem__)
    print(f"\nSmallest ratio: {ratios[smallest]:.1f} ({smallest}). Largest: {ratios[largest]:.1f} ({largest}).")
    return 0


def compare_with_upstream(title: str, workload: Workload) -> int:
    assert (ORACLE / "bin/python").exists(), f"no Apache Mesos 1.11.0 in {ORACLE}"
    return compare(title, Side("1.11.0", OracleMaster, workload), Side("Mesos in Rust", OurMaster, workload))


def day() -> int:
    return compare_with_upstream("A v1 scheduler in JSON", Workload(AGENTS))


def day_protobuf() -> int:
    return compare_with_upstream("A v1 scheduler in protobuf, no readers", Workload(AGENTS, rows.SCHEDULER_ROWS, api="protobuf"))


def day_v0() -> int:
    return compare_with_upstream("A scheduler with the v0 driver's messages, no readers", Workload(AGENTS, rows.SCHEDULER_ROWS, api="v0"))


def day_frameworks() -> int:
    workload = Workload(AGENTS, rows.ROWS_WITHOUT_IDLE, frameworks=FRAMEWORKS)
    return compare_with_upstream(f"{FRAMEWORKS} v1 schedulers in JSON, in {rows.ROLES} roles", workload)


def day_secure() -> int:
    plain = Workload(AGENTS, (rows.CONNECT, *rows.ALL_ROWS))
    return compare("Mesos in Rust with and without TLS, authentication and ACLs",
                   Side("With", OurMaster, replace(plain, secure=True)), Side("Without", OurMaster, plain))


def day_scaling() -> int:
    """Pings are off: the steps of a larger cluster last longer, so more pings per agent would be charged to them."""
    sizes = [int(size) for size in os.environ.get("BENCH_SCALING", "800,8000").split(",")]
    assert len(sizes) == 2, "BENCH_SCALING must be two numbers of agents, such as 800,8000"
    sides = [Side(f"{size:,} agents", OurMaster, Workload(size, rows.ROWS_WITHOUT_IDLE, pings=False)) for size in sizes]
    costs, lines, exceeded = medians(*sides), [], []
    for row in rows.ROWS_WITHOUT_IDLE:
        per, count = UNITS.get(row, ("agent", 1))
        small, large = (cost[row] if row == rows.MEMORY else cost[row] * 1000 / size / count for cost, size in zip(costs, sizes, strict=True))
        growth, is_limited = large / small - 1, row in LIMITED_ROWS
        lines.append((row, f"{'KB' if row == rows.MEMORY else 'us'} per {per}", figure(small), figure(large), f"{growth * 100:+.0f} %",
                      f"{MAX_GROWTH * 100:.0f} %" if is_limited else ""))
        if is_limited and growth > MAX_GROWTH:
            exceeded.append(per)
    print_table(f"Our master's CPU time by cluster size, without pings, {MEDIAN}",
                ("Workload", "Unit", *(side.name for side in sides), "Growth", "Limit"), lines)
    if exceeded:
        print(f"\nThe cost per {' and per '.join(exceeded)} grows by more than the limit.")
    return 1 if exceeded else 0
