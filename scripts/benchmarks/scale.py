"""Clusters of tens of thousands of agents: a change of the leader, and how costs grow."""
import os
import time
from concurrent.futures import ThreadPoolExecutor

from harness.cluster import OracleMaster, OurMaster

from .agents import Offers
from .fleet import Fleet
from .masters import AGENTS, MASTERS, TASKS, all_back, cpu, settled
from .readers import VIEWS, read


def failover() -> int:
    """The successor starts on the registry of the dead leader; the time of an election is ZooKeeper's, and left out."""
    fleet, results = Fleet(AGENTS, TASKS), []
    print(f"\nfrom the death of the leader of {AGENTS:,} agents with {TASKS} tasks")
    print(f"  {'seconds':22}{'until it leads':>16}{'first offer':>16}{'last ping':>16}{'CPU':>16}")
    try:
        for name, kind in MASTERS:
            master = kind(flags={"registry": "replicated_log"}).start()
            try:
                all_back(master, fleet)
                results.append(succession(master, fleet))
            finally:
                fleet.disconnect()
                master.remove()
            print(f"  {name:22}" + "".join(f"{figure:16.2f}" for figure in results[-1]), flush=True)
    finally:
        fleet.close()
    print(f"  {'upstream/ours':22}" + "".join(f"{theirs / ours:16.1f}" for theirs, ours in zip(*results, strict=True)))
    return 0


def succession(master: OracleMaster | OurMaster, fleet: Fleet) -> tuple[float, float, float, float]:
    """Seconds until the successor leads, makes an offer, and has pinged all agents; its processor time until all are offered."""
    fleet.disconnect()
    master.kill()
    died = time.perf_counter()
    master.start()
    leads, offers = time.perf_counter() - died, Offers(master)

    def last_ping() -> float:
        # An agent's first ping is sent before the answer to its registration.
        all_back(master, fleet)
        return time.perf_counter() - died

    try:
        offers.scheduler("waiting", "waiting")
        with ThreadPoolExecutor(1) as pool:
            pinged = pool.submit(last_ping)
            offers.wait(1, 0, seconds=600)
            offered = time.perf_counter() - died
        offers.wait(fleet.agents, 0, seconds=600)
        return leads, offered, pinged.result(), cpu(master)
    finally:
        offers.peer.close()


def growth() -> int:
    """Masters take more and more agents. Figures that stay the same mean costs that grow in proportion."""
    sizes = [int(size) for size in os.environ.get("BENCH_GROWTH", "10000,20000,40000,80000,130000").split(",")]
    fleet = Fleet(max(sizes), TASKS)
    print(f"\nper agent with {TASKS} tasks\n{'agents':>10}{'registers, us CPU':>20}{'memory, KB':>14}{'first /state, us CPU':>24}")
    try:
        for size in sizes:
            master = OurMaster().start()
            try:
                fleet.connect(master.address)
                empty, before = master.rss_kib(), cpu(master)
                fleet.reregister(0, size)
                used, held = cpu(master) - before, settled(master) - empty
                state = read(master, *VIEWS[0][1:])[1]
                print(f"{size:10,}{used * 1e6 / size:20.1f}{held / size:14.1f}{state * 1e3 / size:24.1f}", flush=True)
            finally:
                fleet.disconnect()
                master.remove()
    finally:
        fleet.close()
    return 0
