"""Small differences: instructions, which are the same on every machine, and what logging adds."""
import re
import shutil
import statistics
import subprocess
import time
from collections.abc import Callable
from typing import Any

from harness import messages as wire
from harness.cluster import Daemon, OurMaster
from harness.pid_scheduler import PidScheduler
from harness.waiting import eventually

from .agents import Offers
from .large.generator import Generator
from .large.small_tasks import register, small_tasks
from .masters import AGENTS, ROUNDS, TASKS, cpu, running
from .readers import VIEWS, read

LEVELS = ("INFO", "ERROR")


class CountedMaster(OurMaster):
    """Our master under callgrind."""
    dumps, total = 0, 0

    def spawn(self, command: list[Any], environment: dict[str, str], **popen: Any) -> Any:
        assert shutil.which("valgrind"), "valgrind is not installed"
        return super().spawn(["valgrind", "--tool=callgrind", "--callgrind-out-file=counts", *command], environment, **popen)

    def instructions(self) -> float:
        """Since its start, without those of the kernel."""
        assert self.process
        subprocess.run(["vgdb", f"--pid={self.process.pid}", "dump"], check=True, capture_output=True)
        self.dumps += 1
        self.total += int(re.findall(r"^totals: (\d+)", (self.directory / f"counts.{self.dumps}").read_text(), re.MULTILINE)[0])
        return self.total


def registration(master: Daemon, fleet: Generator, meter: Callable[[Any], float]) -> float:
    """What one agent adds to the meter."""
    before = meter(master)
    register(fleet, master)
    return (meter(master) - before) / AGENTS


def starting_tasks(scheduler: PidScheduler) -> set[str]:
    """The scheduler acknowledges nothing, so no task reports a later state."""
    starting = wire.make("mesos.TaskStatus", state="TASK_STARTING").state
    statuses = [message.update.status for message in scheduler.received("StatusUpdateMessage")]
    return {status.task_id.value for status in statuses if status.state == starting}


def allocation_and_launch(master: CountedMaster) -> None:
    """A framework subscribes and is offered every agent, then launches one task on each.

    Agents repeat an unacknowledged update after 10 s, so the last row is too high if the launches take longer."""
    offers = Offers(master)
    try:
        before = master.instructions()
        scheduler = offers.scheduler("counted", "counted")
        offers.wait(AGENTS, 0, seconds=600)
        print(f"  {'it is allocated and offered':34}{(master.instructions() - before) / AGENTS:12,.0f}")
        before = master.total
        for number, offer in enumerate(offer for message in scheduler.received("ResourceOffersMessage") for offer in message.offers):
            task = dict(name="t", task_id={"value": f"t{number}"}, slave_id=offer.slave_id, command={"value": "true"})
            launch = {"type": "LAUNCH", "launch": {"task_infos": [task | {"resources": wire.resources(1, 32, role="counted")}]}}
            scheduler.call("ACCEPT", accept={"offer_ids": [offer.id], "operations": [launch], "filters": {"refuse_seconds": 3600.0}})
        eventually(lambda: len(starting_tasks(scheduler)) == AGENTS, 600, "all tasks are starting", interval=0.5)
        print(f"  {'a task on it reports TASK_STARTING':34}{(master.instructions() - before) / AGENTS:12,.0f}")
    finally:
        offers.peer.close()


def instructions() -> int:
    print(f"\ninstructions per agent with {TASKS} tasks ({AGENTS:,} agents)")
    with small_tasks(AGENTS) as fleet, running(CountedMaster()) as master:
        print(f"  {'it registers':34}{registration(master, fleet, CountedMaster.instructions):12,.0f}")
        # The first pongs arrive after the registrations, and are no part of a read.
        time.sleep(3)
        master.instructions()
        for what, *view in VIEWS:
            for when in ("the first", "the next"):
                before = master.total
                read(master, *view)
                print(f"  {what + ', ' + when:34}{(master.instructions() - before) / AGENTS:12,.0f}")
        allocation_and_launch(master)
    return 0


def logging() -> int:
    """Agents register, at each level in turn."""
    meters: list[tuple[str, type[OurMaster], Callable[[Any], float], int]] = [
        ("us CPU", OurMaster, lambda master: cpu(master) * 1e6, ROUNDS),
        ("instructions", CountedMaster, CountedMaster.instructions, 1),
    ]
    print(f"\nan agent with {TASKS} tasks registers ({AGENTS:,} agents, medians)")
    with small_tasks(AGENTS) as fleet:
        for unit, kind, meter, rounds in meters:
            costs: dict[str, list[float]] = {level: [] for level in LEVELS}
            for level in LEVELS * rounds:
                with running(kind(flags={"logging_level": level})) as master:
                    costs[level].append(registration(master, fleet, meter))
            info, error = (statistics.median(costs[level]) for level in LEVELS)
            print(f"  {unit:14} INFO {info:12,.1f}   ERROR {error:12,.1f}   {info / error - 1:+.1%}", flush=True)
    return 0
