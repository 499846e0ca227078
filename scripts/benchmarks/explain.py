"""How long `mesos explain offers` takes in a large cluster."""

import contextlib
import json
import os
import subprocess
import time

from harness import http
from harness.cluster import BIN_DIR, Daemon, OurMaster, plain_environment

from .agents import Offers
from .large.small_tasks import register, small_tasks
from .masters import AGENTS, ROUNDS, TASKS, running

LIMIT_SECONDS = 1.0
FRAMEWORKS, ROLES = int(os.environ.get("BENCH_FRAMEWORKS", "100")), int(os.environ.get("BENCH_ROLES", "20"))


def timed(master: Daemon, situation: str, reason: str, framework: str, *options: str) -> float:
    """Runs the command and prints a row. Returns the seconds of the slowest round."""
    command = [str(BIN_DIR / "mesos"), f"--master={master.address}", "explain", "offers", framework, "-o", "json", *options]
    took = []
    for _ in range(ROUNDS):
        started = time.perf_counter()
        output = subprocess.run(command, env=plain_environment(), check=True, capture_output=True).stdout
        took.append(time.perf_counter() - started)
        groups = [(group["reason"], group["agent_count"]) for group in json.loads(output)["groups"]]
        assert groups[0][0] == reason and sum(count for _, count in groups) == AGENTS, groups
    print(f"  {situation:46}" + "".join(f"{seconds:8.3f} s" for seconds in took), flush=True)
    return max(took)


def limit_roles(master: Daemon) -> None:
    configs = [{"role": f"role-{number}", "limits": {"cpus": {"value": 1}}} for number in range(ROLES)]
    call = {"type": "UPDATE_QUOTA", "update_quota": {"force": True, "quota_configs": configs}}
    response = http.post_json(master.address, "/api/v1", call)
    assert response.status == 200, response


def explain() -> int:
    # Without periodic allocations, what is declined stays free, so a dry run has every agent to allocate.
    master = OurMaster(flags={"allocation_interval": "1hrs"})
    offers = Offers(master)
    print(f"\nmesos explain offers, {AGENTS:,} agents with {TASKS} tasks, {FRAMEWORKS} frameworks in {ROLES} roles")
    with small_tasks(AGENTS) as fleet, running(master), contextlib.closing(offers.peer):
        register(fleet, master)
        holder = offers.scheduler("holder", "holder")
        offers.wait(AGENTS, 0, seconds=600)
        for number in range(FRAMEWORKS):
            offers.scheduler(f"other-{number}", f"role-{number % ROLES}")
        took = [timed(master, "another framework holds all offers", "offered_elsewhere", "other-0")]
        offers.decline(offers.held(0), 3600.0)
        # Its calls are handled in order, so this is answered after the decline.
        holder.call("RECONCILE", reconcile={"tasks": [{"task_id": {"value": "none"}}]})
        holder.wait("StatusUpdateMessage", seconds=600)
        took.append(timed(master, "all agents are free, and filtered", "filtered", "holder"))
        took.append(timed(master, "a dry run allocates all agents", "fair_share", "other-0"))
        limit_roles(master)
        took.append(timed(master, "a quota limit rules out 4 CPUs", "quota_limit", "other-0", "--resources=cpus:4"))
        took.append(timed(master, "a dry run with a quota limit on every role", "quota_limit", "other-0", "--resources=cpus:1"))
    print(f"  slowest: {max(took):.3f} s (limit {LIMIT_SECONDS:.0f} s)")
    return 0 if max(took) <= LIMIT_SECONDS else 1
