"""Runs all workloads at once against the leader of a cluster, each on its own thread with its own seeded random numbers."""

import contextlib
import random
import threading
import time
from collections.abc import Callable
from typing import NamedTuple

from ..chance import randomness
from ..cluster import Daemon
from . import clients
from .fleet import Fleet
from .outcome import Outcome
from .plan import Plan
from .workloads import Workloads


class Schedule(NamedTuple):
    round: Callable[[random.Random], None]
    #: The mean pause between rounds in seconds. Without one, there is a single round.
    pause: float | None
    #: The mix continues past its time until a probe has completed this many rounds. Other workloads complete at least one.
    least_rounds: int = 1
    #: A probe measures the master, so it continues until the last round of the other workloads is complete.
    probe: bool = False


def schedules(loads: Workloads, pause: float) -> dict[str, Schedule]:
    return {
        "v1 reconciliation": Schedule(lambda chance: loads.reconcile("v1", chance), pause),
        "v0 reconciliation": Schedule(lambda chance: loads.reconcile("v0", chance), pause),
        "slow reconciliation": Schedule(lambda _: loads.reconcile_implicitly("slow", 2), pause),
        "never reading": Schedule(lambda _: loads.reconcile_without_reading(), None),
        "teardown": Schedule(lambda chance: loads.tear_down(False, chance), 2 * pause),
        "stateful teardown": Schedule(lambda chance: loads.tear_down(True, chance), 2 * pause),
        "reregistration": Schedule(loads.reregister, 2 * pause),
        "many frameworks": Schedule(loads.run_many_frameworks, 3 * pause),
        "quota roles": Schedule(loads.quota_roles.free_quota, 0.5),
        "pipelined calls": Schedule(loads.pipeline_calls, pause),
        "new agents": Schedule(loads.add_agents, 0.5, least_rounds=2, probe=True),
        "state": Schedule(lambda _: loads.poll_state(), pause),
        "metrics": Schedule(lambda _: loads.poll_metrics(), 1, probe=True),
        "health": Schedule(lambda _: loads.poll_health(), 0.1, probe=True),
        "quiet launches": Schedule(lambda _: loads.launch_quietly(), 0.1, least_rounds=5, probe=True),
    }


def run(leader: Daemon, masters: list[Daemon], plan: Plan) -> Outcome:
    outcome = Outcome()
    with contextlib.ExitStack() as cleanup:
        fleet = cleanup.enter_context(contextlib.closing(Fleet(leader.address, plan.ping_seconds)))
        loads = Workloads(leader.address, fleet, plan, outcome, cleanup)
        _run_together(schedules(loads, plan.pause), leader, plan.seconds, outcome)
        _attempt("operator subscribers", loads.check_subscribers, outcome)
        _attempt("metrics", loads.poll_metrics, outcome)
        _attempt("metrics", lambda: outcome.metrics.update(clients.metrics(leader.address)), outcome)
        outcome.received = {name: updates.count for name, updates in loads.updates.items()}
        outcome.agents = fleet.report()
        outcome.measure("ping lateness", outcome.agents["ping_lateness"])
        outcome.measure("stall of the simulated agents (excluded from their measurements)", outcome.agents["longest_stall"])
        outcome.exited = [master.log()[-2000:] for master in masters if not master.alive()]
    return outcome


def _run_together(all_schedules: dict[str, Schedule], leader: Daemon, seconds: float, outcome: Outcome) -> None:
    time_is_over, loads_are_over = threading.Event(), threading.Event()

    def repeat(name: str, schedule: Schedule) -> None:
        chance, stop = randomness(name), loads_are_over if schedule.probe else time_is_over
        while _attempt(name, lambda: schedule.round(chance), outcome):
            if schedule.pause is None or stop.wait(chance.uniform(0, 2 * schedule.pause)):
                return

    def unfinished(name: str, schedule: Schedule) -> bool:
        return threads[name].is_alive() and (not schedule.probe or outcome.rounds[name] < schedule.least_rounds)

    threads = {name: threading.Thread(target=repeat, args=(name, schedule), daemon=True) for name, schedule in all_schedules.items()}
    end = time.monotonic() + seconds
    for thread in threads.values():
        thread.start()
    try:
        while leader.alive() and (time.monotonic() < end or any(unfinished(*item) for item in all_schedules.items())):
            with contextlib.suppress(OSError, StopIteration):  # The leader has just exited.
                outcome.rss.append(leader.rss_kib() >> 10)
            time.sleep(1)
            if time.monotonic() >= end:
                time_is_over.set()
    finally:
        time_is_over.set()
        loads_are_over.set()
    for thread in threads.values():
        # Some workloads would wait in vain for a leader that has exited.
        while thread.is_alive() and leader.alive():
            thread.join(1)


def _attempt(name: str, action: Callable[[], None], outcome: Outcome) -> bool:
    try:
        action()
    except Exception as error:
        outcome.errors.setdefault(name, repr(error))
        return False
    outcome.rounds[name] += 1
    return True
