"""The cost of one more labeled reservation on an agent that has many."""

import contextlib

from harness import http, messages
from harness.cluster import OurMaster
from harness.sim_agent import SimAgent

from .masters import cpu

CALLS, STEPS = 500, 4
MOST_GROWTH = 2


def reserve(address: str, agent: str, label: str) -> None:
    reservation = dict(type="DYNAMIC", role="r", labels={"labels": [{"key": label}]})
    call = dict(agent_id={"value": agent}, resources=[messages.scalar("mem", 1.0, reservations=[reservation])])
    response = http.post_json(address, "/api/v1", {"type": "RESERVE_RESOURCES", "reserve_resources": call})
    assert response.status == 202, response


def reservations() -> int:
    master, costs = OurMaster().start(), []
    try:
        with contextlib.closing(SimAgent(master.address).register()) as agent:
            for first in range(0, CALLS * STEPS, CALLS):
                before = cpu(master)
                for number in range(first, first + CALLS):
                    reserve(master.address, agent.slave_id, str(number))
                costs.append((cpu(master) - before) / CALLS)
                print(f"Calls {first + 1} to {first + CALLS}: {costs[-1] * 1e6:.0f} us of the master's CPU time each")
    finally:
        master.stop()
    return int(costs[-1] > MOST_GROWTH * costs[0])
