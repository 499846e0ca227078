"""What a round of allocation costs with many roles at their quota, and how long calls wait meanwhile."""

import contextlib
import multiprocessing
import os
import resource
import statistics
import time

from harness import http
from harness.cluster import Daemon
from harness.load import payloads
from harness.load.clients import HttpScheduler
from harness.load.fleet import Fleet

from .masters import AGENTS, MASTERS, ROUNDS, cpu

ROLES = int(os.environ.get("BENCH_ROLES", "1000"))
QUOTA = {"cpus": {"value": 1}, "mem": {"value": 1024}}
#: Pings would count as the cost of allocation.
FLAGS = {"registry": "in_memory", "agent_ping_timeout": "15mins"}
LEAST_RATIO, LONGEST_KILL_MS = 20, 50
ROWS = ["CPU time of a round", "KILL, 99th percentile", "The same while all agents are offered and declined"]


def allocation() -> int:
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    print(f"{ROLES:,} roles are at their quota on {AGENTS:,} agents with free resources")
    results = []
    for name, kind in MASTERS:
        with contextlib.ExitStack() as cleanup:
            master = kind(flags=FLAGS).start()
            cleanup.callback(master.remove)
            results.append(measure(master, cleanup))
        print(name)
        for row, milliseconds in zip(ROWS, results[-1], strict=True):
            print(f"  {row:55} {milliseconds:9.1f} ms", flush=True)
    upstream, ours = results
    print(f"CPU time of a round, upstream/ours: {upstream[0] / ours[0]:.0f}")
    return int(upstream[0] < LEAST_RATIO * ours[0] or max(ours[1:]) > LONGEST_KILL_MS)


def measure(master: Daemon, cleanup: contextlib.ExitStack) -> list[float]:
    """The ROWS, in milliseconds. Each team holds an offer of its whole quota, and one returns its offer before each round."""

    def subscribe(role: str, offers: bool = True) -> HttpScheduler:
        return cleanup.enter_context(contextlib.closing(HttpScheduler(master.address, payloads.framework(role, role), offers)))

    configs = [{"role": f"team{number}", "guarantees": QUOTA, "limits": QUOTA} for number in range(ROLES)]
    response = http.post_json(master.address, "/api/v1", {"type": "UPDATE_QUOTA", "update_quota": {"force": True, "quota_configs": configs}})
    assert response.status == 200, response
    killer, teams = subscribe("web", offers=False), [subscribe(f"team{number}") for number in range(ROLES)]
    cleanup.enter_context(contextlib.closing(Fleet(master.address))).join("agent", AGENTS, [killer.id])
    decline(teams[0], 2)
    costs = []
    for _ in range(ROUNDS):
        before = cpu(master)
        decline(teams[0], 1)
        costs.append(cpu(master) - before)
    at_quota = kill_latency(killer, teams[0], ROUNDS)
    offering = kill_latency(killer, subscribe("unlimited"), ROUNDS * AGENTS)
    return [1000 * seconds for seconds in (statistics.median(costs), at_quota, offering)]


def decline(scheduler: HttpScheduler, count: int) -> None:
    """Declines at least so many offers, without a filter."""
    while count > 0:
        if offers := scheduler.event().get("offers", {}).get("offers"):
            scheduler.call("DECLINE", decline={"offer_ids": [offer["id"] for offer in offers], "filters": {"refuse_seconds": 0}})
            count -= len(offers)


def kill_latency(killer: HttpScheduler, decliner: HttpScheduler, offers: int) -> float:
    """The 99th percentile of KILLs that follow each other after 5 ms, while another scheduler declines so many offers."""
    waits: list[float] = []
    # Parsing large offers in this process would delay the measurement.
    declining = multiprocessing.get_context("fork").Process(target=decline, args=(decliner, offers))
    declining.start()
    while declining.is_alive():
        call = killer.encode("KILL", kill={"task_id": {"value": payloads.task_id(payloads.agent_id("agent", len(waits) % AGENTS), 0)}})
        began = time.perf_counter()
        killer.send(call)
        waits.append(time.perf_counter() - began)
        time.sleep(0.005)
    assert declining.exitcode == 0, "the declining scheduler failed"
    return sorted(waits)[len(waits) * 99 // 100]
