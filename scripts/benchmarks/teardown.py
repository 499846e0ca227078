"""Whether the teardown of a small framework costs more while many agents are unreachable."""
import contextlib
import statistics
import time

from harness import messages
from harness.cluster import Daemon
from harness.load import payloads
from harness.load.clients import HttpScheduler
from harness.load.fleet import Fleet
from harness.peer import Peer
from harness.waiting import eventually

from . import limits, sides
from .comparison import compare
from .large.cluster import metrics
from .large.figures import Figures
from .large.generator import PATIENCE
from .masters import AGENTS, cpu, running

SIZES = (AGENTS // 10, AGENTS)
FLAGS = {"registry": "in_memory", "agent_ping_timeout": "1secs"}
TORN_DOWN = [f"small{number}" for number in range(50)]
OTHERS = ["other1", "other2"]
BATCH = 1000  # of agents that register at once
SETTLE_SECONDS = 0.05  # for work that the master does after its response

COSTS = [f"CPU time with {size:,} unreachable agents, ms" for size in SIZES]
GROWTH = "Growth, %"
METHOD = f"""
Each figure is the median of {len(TORN_DOWN)} frameworks, each with one task on a connected agent.
Each unreachable agent has a task and an executor of each of {len(OTHERS)} other frameworks."""


def wait_for_metric(master: Daemon, name: str, value: int) -> None:
    def reached() -> bool:
        master.check_alive()
        return metrics(master)[f"master/{name}"] == value

    eventually(reached, PATIENCE, f"{name} is {value}", interval=0.5)


def encoded_executors() -> bytes:
    """The master keeps a record of each, in case its agent returns."""
    executors = [
        dict(executor_id={"value": "e"}, framework_id={"value": owner}, command={"value": "./e"},
             resources=messages.resources(0.1, 32, role="web"))
        for owner in OTHERS
    ]
    return messages.encode(messages.internal("ReregisterSlaveMessage", executor_infos=executors))


def add_unreachable_agents(master: Daemon, count: int) -> None:
    """The agents register with their tasks, and respond to no ping."""
    template = payloads.reregistration("lost", OTHERS, stateful=False) + encoded_executors()

    with contextlib.closing(Peer()) as peer:
        for number in range(1, count + 1):
            digits = str(number).zfill(len(payloads.NUMBER))
            body = template.replace(payloads.NUMBER.encode(), digits.encode())
            peer.send(f"master@{master.address}", "mesos.internal.ReregisterSlaveMessage", body,
                      sender=f"slave({number})")
            if number % BATCH == 0:
                wait_for_metric(master, "slave_reregistrations", number)

        wait_for_metric(master, "slaves_unreachable", count)

    assert metrics(master)["master/tasks_unreachable"], "the unreachable agents have no tasks"


def tear_down(master: Daemon, framework: str) -> float:
    """Returns the master's CPU time in milliseconds."""
    scheduler = HttpScheduler(master.address, payloads.framework(framework))
    with contextlib.closing(scheduler):
        time.sleep(SETTLE_SECONDS)

        before = cpu(master)
        scheduler.call("TEARDOWN")
        time.sleep(SETTLE_SECONDS)
        return (cpu(master) - before) * 1000


def measure(side: str) -> Figures:
    with contextlib.ExitStack() as cleanup:
        kind = sides.master_class(side)
        masters = [cleanup.enter_context(running(kind(flags=FLAGS))) for _ in SIZES]
        for master, size in zip(masters, SIZES, strict=True):
            add_unreachable_agents(master, size)

        for master in masters:
            fleet = cleanup.enter_context(contextlib.closing(Fleet(master.address)))
            fleet.join("connected", 1, TORN_DOWN)

        # The sizes alternate, so that a change in the machine's load does not look like growth.
        costs = [[tear_down(master, framework) for master in masters] for framework in TORN_DOWN]

        for master, size in zip(masters, SIZES, strict=True):
            counted = metrics(master)
            assert counted["master/slaves_unreachable"] == size, "the unreachable agents changed"
            assert counted["master/tasks_running"] == 0, "a teardown left its task running"

    few, many = map(statistics.median, zip(*costs, strict=True))
    return {COSTS[0]: few, COSTS[1]: many, GROWTH: round((many / few - 1) * 100)}


def teardown() -> int:
    assert AGENTS >= 10, "BENCH_AGENTS must be at least 10"

    min_ratios = dict.fromkeys(COSTS, limits.MIN_TEARDOWN_RATIO)
    compared = compare("TEARDOWN of a small framework", measure, min_ratios)
    print(METHOD)

    growth = compared.missed_maximum(GROWTH, limits.MAX_TEARDOWN_GROWTH_PERCENT)
    return sides.verdict(compared.missed_ratios() + growth)
