"""What quota costs while agents register."""
import json
import os
import time

from harness import http
from harness.cluster import Daemon

from .agents import Offers
from .fleet import Fleet
from .masters import AGENTS, MASTERS, cpu

CPUS = 16  # of each agent


def quota() -> int:
    """Agents register and are offered to a framework in each role with quota."""
    roles = [int(number) for number in os.environ.get("BENCH_QUOTA", "1,20").split(",")]
    fleet, is_slower = Fleet(AGENTS, 0), False
    try:
        for number in roles:
            print(f"\n{AGENTS:,} agents register and are offered, with quota on {number} {'role' if number == 1 else 'roles'}")
            processor = []
            for name, kind in MASTERS:
                master = kind(flags={"registry": "in_memory"}).start()
                try:
                    took, used = registered(master, fleet, number)
                finally:
                    fleet.disconnect()
                    master.remove()
                print(f"  {name:22} {took:8.2f} s {used:8.2f} s CPU", flush=True)
                processor.append(used)
            upstream, ours = processor
            is_slower |= ours > upstream
            print(f"  upstream/ours          {upstream / ours:21.1f}")
    finally:
        fleet.close()
    return 1 if is_slower else 0


def registered(master: Daemon, fleet: Fleet, roles: int) -> tuple[float, float]:
    """(seconds, seconds of processor time) until the last agent is offered."""
    # Half of the cluster is guaranteed, in whole agents: so each makes one offer.
    guaranteed = {"cpus": {"value": CPUS * (AGENTS // roles // 2)}}
    configs = [{"role": f"role-{number}", "guarantees": guaranteed, "limits": {"cpus": {"value": CPUS * AGENTS}}}
               for number in range(roles)]
    call = {"type": "UPDATE_QUOTA", "update_quota": {"force": True, "quota_configs": configs}}
    answer = http.request(master.address, "POST", "/api/v1", [("Content-Type", "application/json")], json.dumps(call).encode())
    assert answer.status == 200, answer
    offers = Offers(master)
    try:
        for number in range(roles):
            offers.scheduler(f"framework-{number}", f"role-{number}")
        since, started, before = offers.peer.mark(), time.perf_counter(), cpu(master)
        fleet.connect(master.address)
        fleet.reregister(seconds=600)
        offers.wait(fleet.agents, since, seconds=600)
        return time.perf_counter() - started, cpu(master) - before
    finally:
        offers.peer.close()
