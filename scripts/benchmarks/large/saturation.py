"""Tasks per second, in a closed loop that keeps the master busy.

v1 schedulers speak JSON and keep 200 tasks in flight for 20 s. A task has three updates, and lasts
from ACCEPT to the last acknowledgement. `--allocation_interval` is 500 ms.
"""
import os
from collections.abc import Callable

from .. import limits, sides
from ..comparison import compare
from ..masters import cpu
from ..working_day.workload import Json
from .cluster import descriptors, peak_megabytes, single_master, verify, wait_until_drained
from .figures import Figures, median
from .generator import IN_FLIGHT, UNLIMITED, Size, generator

# An ACCEPT uses the offer of one agent, so the default of 1 s would limit 6,000 agents to about 6,000 tasks a second.
ALLOCATION_INTERVAL = "500ms"
MOST_WITHOUT_OFFER = 5  # percent

RATE = "Tasks per second"
MASTER_CPU = "CPU time of the master per task, us"
MEMORY = "Peak memory of the master, MB"
WITHOUT_OFFER = "Time in which a launch waited for an offer, %"
ROWS = {"rate": RATE, "cpu": MASTER_CPU, "memory": MEMORY}  # by their names in `limits`
METHOD = f"""
Each ACCEPT launches one task, which reports three updates. {IN_FLIGHT} tasks are in flight: the next starts when an agent gets a last
acknowledgement. The frameworks use the v1 API in JSON, and each waits for the response to a call before it sends the next. They hold
all offers, and both masters have --allocation_interval={ALLOCATION_INTERVAL}. The CPU time includes the offers that replace the used ones.
The generator has one thread: it limits the result if it uses nearly 100 % of a CPU."""


def after(start: Json, seconds: float, tasks: int) -> Callable[[Json], bool]:
    """The tasks in flight tend to finish together, so a slow master needs more than a fixed time."""
    return lambda now: now["seconds"] >= start["seconds"] + seconds and now["agents"]["finished"] >= start["agents"]["finished"] + tasks


def measure(target: str, size: Size, seconds: float) -> Figures:
    with generator(size) as load, single_master(target, allocation_interval=ALLOCATION_INTERVAL) as master:
        # The frameworks come first, or the first of them would get all offers.
        load.subscribe(master)
        load.follow(master, retry=False)
        load.wait_for_agents(master)
        load.wait_for_offers(master)
        wait_until_drained(master)
        first = load.command("launch", tasks=UNLIMITED, in_flight=IN_FLIGHT)
        start, cpu_before = load.wait(master, "the loop is warm", after(first, seconds / 5, IN_FLIGHT)), cpu(master)
        end = load.wait(master, "the time is over", after(start, seconds, 5 * IN_FLIGHT))
        master_cpu, generator_cpu = cpu(master) - cpu_before, end["cpu_seconds"] - start["cpu_seconds"]
        launched = load.finish_launches(master)["schedulers"]["launched"]
        verify(master, slaves_active=size.agents, tasks_running=size.tasks, tasks_finished=launched)
        elapsed, tasks = end["seconds"] - start["seconds"], end["agents"]["finished"] - start["agents"]["finished"]
        offers, waited = (end["schedulers"][name] - start["schedulers"][name] for name in ("offers", "seconds_without_offer"))
        return {RATE: tasks / elapsed, "Measured time, s": elapsed,
                MASTER_CPU: master_cpu / tasks * 1e6, "CPU time of the generator per task, us": generator_cpu / tasks * 1e6,
                "CPU use of the master, %": master_cpu / elapsed * 100, "CPU use of the generator, %": generator_cpu / elapsed * 100,
                "Offers per task": offers / tasks, WITHOUT_OFFER: waited / elapsed * 100,
                MEMORY: peak_megabytes(master), "Descriptors of the master": descriptors(master)}


def saturation() -> int:
    size, seconds = Size.from_environment(default_frameworks=50), float(os.environ.get("BENCH_SECONDS", "20"))
    min_ratios = {ROWS[name]: limit for name, limit in limits.MIN_SATURATION_RATIOS.items()}
    compared = compare(f"Launches on {size}", lambda side: measure(side, size, seconds),
                       min_ratios, rates=(RATE,))
    print(METHOD)

    starved = [f"the supply of offers limited the rate of {sides.name(side)}: use more agents"
               for side, rounds in compared.results.items()
               if median(rounds, WITHOUT_OFFER) > MOST_WITHOUT_OFFER]
    return sides.verdict(compared.missed_ratios() + starved)
