"""Whether launches go on while many agents reregister, and what that costs those agents."""
import contextlib
import math
import os
from collections.abc import Iterator

from harness import http
from harness.cluster import Daemon

from .. import limits, sides
from ..comparison import compare
from ..masters import AGENTS, cpu
from ..working_day.workload import Json
from .cluster import quorum, verify, wait_until_drained
from .failover import fill_registry
from .figures import Figures, median
from .generator import IN_FLIGHT, MAX_ADDRESSES, PATIENCE, UNLIMITED, Generator, Size, generator
from .saturation import ALLOCATION_INTERVAL, MOST_WITHOUT_OFFER, after

#: These agents are back first, and supply enough offers for the rate before the storm.
EARLY_AGENTS = max(AGENTS // 5, 2 * IN_FLIGHT)

QUIET = "Storm without schedulers, s"
BUSY = "Storm beside busy schedulers, s"
SLOWDOWN = "Storm beside them / storm without them"
RATE = "Tasks per second before the storm"
SHARE = "Tasks per second during the storm, % of that"
WITHOUT_OFFER = "Time before the storm in which a launch waited for an offer, %"
METHOD = f"""
Two failovers of three masters with a replicated log. {EARLY_AGENTS:,} agents return first. Then the
other {AGENTS:,} detect the successor together, with the default backoff, and the storm lasts until
the last has reregistered. In the second failover, the frameworks launch tasks as in `saturation`,
with {IN_FLIGHT} in flight. The generator has one thread: it limits the result if it uses nearly
100 % of a CPU."""


def takes_calls(master: Daemon) -> bool:
    """The generator does not repeat a SUBSCRIBE that is refused during the recovery."""
    return bool(http.post_json(master.address, "/api/v1", {"type": "GET_VERSION"}).status == 200)


@contextlib.contextmanager
def before_storm(side: str, size: Size, schedulers: bool) -> Iterator[tuple[Daemon, Generator]]:
    """A new leader that has only the early agents."""
    with generator(size) as load, quorum(side, allocation_interval=ALLOCATION_INTERVAL) as masters:
        fill_registry(masters.leader, load)
        leader = masters.kill_leader()
        leader.until(lambda: takes_calls(leader), PATIENCE, "takes calls")

        # The frameworks come first, or the first of them would get all offers.
        if schedulers:
            load.subscribe(leader)

        load.follow(leader, absent=AGENTS)
        load.wait(leader, "the early agents are registered",
                  lambda now: now["agents"]["registered"] == EARLY_AGENTS)
        wait_until_drained(leader)
        yield leader, load


def finished(start: Json, end: Json) -> int:
    return int(end["agents"]["finished"] - start["agents"]["finished"])


def rate(start: Json, end: Json) -> float:
    return finished(start, end) / float(end["seconds"] - start["seconds"])


def measure_quiet(side: str, size: Size) -> Figures:
    with before_storm(side, size, schedulers=False) as (leader, load):
        load.command("return")
        end = load.wait_for_agents(leader)

        verify(leader, slaves_active=size.agents, tasks_running=size.tasks)
        return {QUIET: end["agents"]["last_registered"]}


def measure_usual_rate(leader: Daemon, load: Generator, seconds: float) -> Figures:
    """The launches go on afterwards."""
    first = load.command("launch", tasks=UNLIMITED, in_flight=IN_FLIGHT)
    start = load.wait(leader, "the loop is warm", after(first, seconds / 5, IN_FLIGHT))
    end = load.wait(leader, "the time is over", after(start, seconds, 2 * IN_FLIGHT))

    before, now = (counters["schedulers"]["seconds_without_offer"] for counters in (start, end))
    elapsed = end["seconds"] - start["seconds"]
    return {RATE: rate(start, end), WITHOUT_OFFER: (now - before) / elapsed * 100}


def measure_busy(side: str, size: Size, seconds: float) -> Figures:
    with before_storm(side, size, schedulers=True) as (leader, load):
        figures = measure_usual_rate(leader, load, seconds)

        start, cpu_before = load.command("return"), cpu(leader)
        end = load.wait_for_agents(leader)
        master_cpu, elapsed = cpu(leader) - cpu_before, end["seconds"] - start["seconds"]

        launched = load.finish_launches(leader)["schedulers"]["launched"]
        verify(leader, slaves_active=size.agents, tasks_running=size.tasks, tasks_finished=launched)

    generator_cpu = end["cpu_seconds"] - start["cpu_seconds"]
    return figures | {
        SHARE: rate(start, end) / figures[RATE] * 100,
        "Tasks that finished during the storm": finished(start, end),
        BUSY: end["agents"]["last_registered"],
        "CPU use of the master during it, %": master_cpu / elapsed * 100,
        "CPU use of the generator during it, %": generator_cpu / elapsed * 100,
    }


def measure(side: str, size: Size, seconds: float) -> Figures:
    figures = measure_busy(side, size, seconds) | measure_quiet(side, size)
    return figures | {SLOWDOWN: figures[BUSY] / figures[QUIET]}


def storm() -> int:
    frameworks = Size.from_environment(default_frameworks=50).frameworks
    agents = AGENTS + EARLY_AGENTS
    size = Size(agents, frameworks, math.ceil(agents / MAX_ADDRESSES))
    seconds = float(os.environ.get("BENCH_SECONDS", "10"))

    compared = compare(f"A storm of {AGENTS:,} among {size}",
                       lambda side: measure(side, size, seconds),
                       dict.fromkeys((RATE, SHARE, QUIET, BUSY)), rates=(RATE, SHARE))
    print(METHOD)

    # That would make the usual rate too low, and the share too high.
    starved = [f"the supply of offers limited the rate of {sides.name(side)}: use more agents"
               for side, rounds in compared.results.items()
               if median(rounds, WITHOUT_OFFER) > MOST_WITHOUT_OFFER]
    return sides.verdict(compared.missed_minimum(SHARE, limits.MIN_STORM_SHARE_PERCENT)
                         + compared.missed_maximum(SLOWDOWN, limits.MAX_STORM_SLOWDOWN) + starved)
