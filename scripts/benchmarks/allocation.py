"""What a round of allocation costs with many roles at their quota, and how long calls wait meanwhile.

While all agents are offered, a KILL waits for a slice of up to 1,000 offers. In 1.11.0, most KILLs
fall into the long rounds, during which no offer is sent, so its 99th percentile is lower.
"""

import contextlib
import multiprocessing
import os
import statistics
import time

from harness import http
from harness.cluster import Daemon
from harness.load import payloads
from harness.load.clients import HttpScheduler
from harness.load.fleet import Fleet

from . import limits, sides
from .comparison import compare
from .large.figures import Figures
from .masters import AGENTS, cpu, running
from .working_day.run import reserve_descriptors

ROLES = int(os.environ.get("BENCH_ROLES", "1000"))
QUOTA = {"cpus": {"value": 1}, "mem": {"value": 1024}}
#: Pings would count as the cost of allocation.
FLAGS = {"registry": "in_memory", "agent_ping_timeout": "15mins"}
#: Each measurement covers whole rounds, and lasts long enough for a 99th percentile.
MIN_SECONDS = 5

ROUND = "CPU time of a round, ms"
KILL = "KILL, 99th percentile, ms"
KILL_WHILE_OFFERING = "KILL while all agents are offered and declined, 99th percentile, ms"
MIN_RATIOS = {ROUND: limits.MIN_ROUND_RATIO, KILL: None, KILL_WHILE_OFFERING: None}


def allocation() -> int:
    reserve_descriptors(2 * AGENTS + ROLES)
    title = f"{ROLES:,} roles are at their quota on {AGENTS:,} agents with free resources"
    compared = compare(title, measure_side, MIN_RATIOS)

    misses = compared.missed_ratios()
    for row in (KILL, KILL_WHILE_OFFERING):
        misses += compared.missed_maximum(row, limits.MAX_KILL_MS)

    return sides.verdict(misses)


def measure_side(side: str) -> Figures:
    kind = sides.master_class(side)
    with running(kind(flags=FLAGS)) as master, contextlib.ExitStack() as cleanup:
        return measure(master, cleanup)


def measure(master: Daemon, cleanup: contextlib.ExitStack) -> Figures:
    """Each team holds an offer of its whole quota, and one returns its offer before each round."""

    def subscribe(role: str, offers: bool = True) -> HttpScheduler:
        return cleanup.enter_context(contextlib.closing(HttpScheduler(master.address, payloads.framework(role, role), offers)))

    configs = [{"role": f"team{number}", "guarantees": QUOTA, "limits": QUOTA} for number in range(ROLES)]
    response = http.post_json(master.address, "/api/v1", {"type": "UPDATE_QUOTA", "update_quota": {"force": True, "quota_configs": configs}})
    assert response.status == 200, response
    killer, teams = subscribe("web", offers=False), [subscribe(f"team{number}") for number in range(ROLES)]
    cleanup.enter_context(contextlib.closing(Fleet(master.address))).join("agent", AGENTS, [killer.id])
    decline(teams[0], 2)

    costs = decline_rounds(master, teams[0], 1)
    at_quota = kill_latencies(master, killer, teams[0], 1)
    offering = kill_latencies(master, killer, subscribe("unlimited"), AGENTS)

    return {
        ROUND: statistics.median(costs),
        KILL: percentile_99(at_quota),
        KILL_WHILE_OFFERING: percentile_99(offering),
        "The slowest of those KILLs, ms": max(offering),
        "Number of those KILLs": len(offering),
    }


def percentile_99(values: list[float]) -> float:
    return sorted(values)[len(values) * 99 // 100]


def decline_rounds(master: Daemon, scheduler: HttpScheduler, offers: int) -> list[float]:
    """Declines so many offers in each round. Returns the master's CPU milliseconds by round."""
    costs = []
    deadline = time.monotonic() + MIN_SECONDS

    while time.monotonic() < deadline:
        before = cpu(master)
        decline(scheduler, offers)
        costs.append((cpu(master) - before) * 1000)

    return costs


def decline(scheduler: HttpScheduler, count: int) -> None:
    """Declines at least so many offers, without a filter."""
    while count > 0:
        if offers := scheduler.event().get("offers", {}).get("offers"):
            scheduler.call("DECLINE", decline={"offer_ids": [offer["id"] for offer in offers], "filters": {"refuse_seconds": 0}})
            count -= len(offers)


def kill_latencies(master: Daemon, killer: HttpScheduler, decliner: HttpScheduler,
                   offers: int) -> list[float]:
    """Milliseconds of KILLs that are 5 ms apart, while `decliner` runs `decline_rounds`."""
    waits: list[float] = []
    # Parsing large offers in this process would delay the measurement.
    declining = multiprocessing.get_context("fork").Process(
        target=decline_rounds, args=(master, decliner, offers))
    declining.start()
    while declining.is_alive():
        call = killer.encode("KILL", kill={"task_id": {"value": payloads.task_id(payloads.agent_id("agent", len(waits) % AGENTS), 0)}})
        began = time.perf_counter()
        killer.send(call)
        waits.append((time.perf_counter() - began) * 1000)
        time.sleep(0.005)
    assert declining.exitcode == 0, "the declining scheduler failed"
    return waits
