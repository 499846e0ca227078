"""How costs grow in clusters of tens of thousands of agents."""
import os

from harness.cluster import OurMaster

from .fleet import Fleet
from .masters import TASKS, cpu, settled
from .readers import VIEWS, read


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
