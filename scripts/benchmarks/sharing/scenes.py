"""What the teams do, and the goals. Each scene gets an empty cluster."""

import asyncio
import dataclasses
import math
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any

from ..masters import cpu
from .cluster import AGENT_CPUS, MEM_PER_CPU, Cluster, Task, until
from .teams import Blocking, Gang, Holder, Merger, Poller, Slow, Team

#: Seconds for which a scene is measured.
WINDOW = 40
#: Seconds after which a subscription no longer counts as demand.
QUIET = 70


@dataclasses.dataclass
class Result:
    text: str
    met: bool
    #: The length of its bar in the chart, from 0 to 1.
    fraction: float = 0


@dataclasses.dataclass
class Scene:
    run: Callable[[Cluster], Awaitable[Result]]
    goal: str
    chart_label: str = ""
    #: More than one if luck can meet the goal.
    runs: int = 1


async def teams(cluster: Cluster, count: int, kind: type[Team] = Team, **habits: Any) -> list[Team]:
    return await asyncio.gather(*(kind(cluster, f"team{number}", **habits).subscribe() for number in range(count)))


async def start_within(seconds: float, tasks: list[Task]) -> Result:
    """The goal is that all tasks start, and 95 % of them within this time of their submission."""
    all_started = await until(lambda: all(task.agent for task in tasks), max(seconds, 15))
    waits = sorted(task.started - task.submitted for task in tasks)
    usual = waits[math.ceil(len(waits) * 95 / 100) - 1]
    text = f"{sum(wait < math.inf for wait in waits)} of {len(tasks)} start" + (f", 95 % within {usual:.2f} s" if usual < math.inf else "")
    return Result(text, all_started and usual <= seconds, sum(wait <= seconds for wait in waits) / len(tasks))


async def trickle(team: Team) -> list[Task]:
    """Submits 20 small tasks during the window."""
    tasks = []
    for _ in range(20):
        await asyncio.sleep(team.cluster.about(WINDOW / 20))
        tasks += team.submit(cpus=0.25)
    return tasks


async def weights(cluster: Cluster) -> Result:
    cluster.call("UPDATE_WEIGHTS", weight_infos=[dict(role=f"team{number}", weight=number + 1) for number in range(3)])
    busy = await teams(cluster, 3, endless=10)
    await asyncio.sleep(20 + WINDOW)
    used = [team.average_cpus(WINDOW) for team in busy]
    error = max(100 * abs(cpus / (sum(used) or 1) - weight / 6) for weight, cpus in enumerate(used, 1))
    return Result(f"a share is off by {error:.1f} points", error <= 2)


async def quota(cluster: Cluster) -> Result:
    """A limited team wants everything, and another keeps what it gets. Only then does a third ask for its guarantee."""
    guarantee, limit = cluster.cpus // 4, cluster.cpus * 15 // 100
    cluster.set_quota("web", guarantees={"cpus": guarantee})
    cluster.set_quota("test", limits={"cpus": limit})
    web, test = await Team(cluster, "web").subscribe(), await Team(cluster, "test", endless=10).subscribe()
    await asyncio.sleep(WINDOW / 2)
    await Team(cluster, "batch", endless=math.inf).subscribe()
    await asyncio.sleep(WINDOW / 2)
    await start_within(15, web.submit(guarantee))
    text = f"{web.peak_cpus()} of {guarantee} guaranteed CPUs, {test.peak_cpus()} under a limit of {limit}"
    return Result(text, (web.peak_cpus(), test.peak_cpus()) == (guarantee, limit))


async def short_tasks(cluster: Cluster) -> Result:
    busy = await teams(cluster, 3, endless=2)
    await asyncio.sleep(15 + WINDOW)
    used = sum(team.average_cpus(WINDOW) for team in busy) / cluster.cpus
    offers = sum(team.offered for team in busy) / max(1, len(cluster.launches))
    return Result(f"{100 * used:.1f} % of the CPUs are busy, {offers:.1f} offers per task", used >= 0.95, used)


async def beside(cluster: Cluster, seconds: float, **others: Any) -> Result:
    """A team uses a third of the cluster. Frameworks without work join, and the team adds tasks."""
    web = await Team(cluster, "web").subscribe()
    assert (await start_within(30, web.submit(cluster.cpus // 3))).met, "tasks did not start on an empty cluster"
    await teams(cluster, **others)
    await asyncio.sleep(10)
    return await start_within(seconds, await trickle(web))


async def whole_machines(cluster: Cluster) -> Result:
    cluster.set_quota("large", guarantees={"cpus": 4 * AGENT_CPUS})
    large = await Team(cluster, "large").subscribe()
    await Team(cluster, "batch", endless=10).subscribe()
    await asyncio.sleep(25)
    return await start_within(WINDOW, large.submit(4, cpus=AGENT_CPUS))


async def first_fit(cluster: Cluster) -> Result:
    web, size = await Team(cluster, "web").subscribe(), len(cluster.agents)
    for _ in range(2 * size):
        assert (await start_within(30, web.submit(cpus=AGENT_CPUS / 4))).met, "a task did not start on a half-empty cluster"
        await asyncio.sleep(WINDOW / 2 / size)
    empty, possible = size - len({task.agent for task in web.tasks}), size // 2
    return Result(f"{empty} of {possible} agents stay empty", empty / possible >= 0.9, empty / possible)


async def quota_ports(cluster: Cluster) -> Result:
    """100 teams have small quotas on at least 100 agents. Every 10 s, a third of them each submit a task with a port."""
    await cluster.grow_to(100)
    roles = [f"team{number}" for number in range(100)]
    cluster.set_quota(*roles, guarantees=dict(cpus=1, mem=MEM_PER_CPU), limits=dict(cpus=2, mem=2 * MEM_PER_CPU))
    small, tasks = await teams(cluster, len(roles)), []
    for _ in range(WINDOW // 10):
        await asyncio.sleep(9 + cluster.about(1))
        tasks += [task for team in cluster.random.sample(small, 33) for task in team.submit(seconds=5, needs_port=True)]
    return await start_within(3, tasks)


async def when_full(cluster: Cluster, kind: type[Team]) -> Result:
    """A team submits tasks while another keeps the cluster full."""
    await Team(cluster, "batch", endless=10).subscribe()
    team = await kind(cluster, "late").subscribe()
    await asyncio.sleep(15)
    return await start_within(WINDOW, team.submit(20))


async def gang(cluster: Cluster) -> Result:
    """In a full cluster, an agent becomes free every 5 s. The team that used it wants it back."""
    batch, job = await Team(cluster, "batch").subscribe(), await Gang(cluster, "gang").subscribe()
    for number in range(1, len(cluster.agents) + 1):
        batch.submit(cpus=AGENT_CPUS, seconds=5 * number)
    assert (await start_within(30, batch.tasks)).met, "tasks did not start on an empty cluster"
    tasks = job.submit(5, cpus=AGENT_CPUS)
    batch.submit(cluster.cpus)
    return await start_within(WINDOW, tasks)


async def holder(cluster: Cluster) -> Result:
    await teams(cluster, 20, suppresses=False)
    await asyncio.sleep(10)
    team = await Holder(cluster, "holder", suppresses=False).subscribe()
    await asyncio.sleep(10)
    result = await start_within(WINDOW, await trickle(team))
    return Result(f"{result.text}; {team.rescinded} offers rescinded", result.met and not team.rescinded)


async def no_filters(cluster: Cluster) -> Result:
    decliners, before = await teams(cluster, 40, suppresses=False, refuse_seconds=0), cpu(cluster.master)
    await asyncio.sleep(WINDOW)
    rate, load = sum(team.offered for team in decliners) / WINDOW, (cpu(cluster.master) - before) / WINDOW
    return Result(f"{rate:.0f} offers/s, the master uses {100 * load:.1f} % of a core", 0 < rate <= 600 + len(cluster.agents))


async def larger_tasks(cluster: Cluster, kind: type[Team], cpus: int, seconds: float = WINDOW, guarantee: int = 0, **habits: Any) -> Result:
    """A team keeps the cluster full of tasks of one CPU. Another has been idle for long, and then gets larger ones."""
    if guarantee:
        cluster.set_quota("jobs", guarantees={"cpus": guarantee})
    await Team(cluster, "batch", endless=10).subscribe()
    team = await kind(cluster, "jobs", **habits).subscribe()
    await asyncio.sleep(QUIET)
    for _ in range(8):
        await asyncio.sleep(cluster.about(4))
        team.submit(cpus=cpus, seconds=5)
    return await start_within(seconds, team.tasks)


async def idle_poller(cluster: Cluster) -> Result:
    batch = await Team(cluster, "batch", endless=10).subscribe()
    await Poller(cluster, "idle", suppresses=False).subscribe()
    await asyncio.sleep(QUIET + WINDOW)
    used = batch.average_cpus(WINDOW) / cluster.cpus
    return Result(f"{100 * used:.1f} % of the CPUs are busy", used >= 0.93, used)


SCENES = {
    "weights": Scene(weights, "three busy teams are within 2 points of their weights 1:2:3"),
    "quota": Scene(quota, "a guarantee and a limit are reached exactly"),
    "beside_suppressors": Scene(partial(beside, seconds=2, count=20), "tasks start within 2 s beside 20 idle frameworks that suppress"),
    "beside_decliners": Scene(
        partial(beside, seconds=2, count=20, suppresses=False),
        "tasks start within 2 s beside 20 idle frameworks that never suppress",
        "Tasks started in 2 s beside 20 decliners",
    ),
    "beside_hoarder": Scene(
        partial(beside, seconds=10, count=1, kind=Holder, suppresses=False),
        "tasks start within 10 s beside a framework that holds all offers",
        "Tasks started in 10 s beside a hoarder",
    ),
    "quota_ports": Scene(quota_ports, "tasks with ports start within 3 s under small quotas", "Quota tasks with ports started in 3 s"),
    "whole_machines": Scene(whole_machines, "guaranteed tasks that fill an agent start within 40 s", "Guaranteed whole agents obtained in 40 s", 3),
    "first_fit": Scene(first_fit, "90 % of the spare agents of a half-full cluster stay empty", "Spare agents left empty"),
    "short_tasks": Scene(short_tasks, "tasks of 2 s keep 95 % of the CPUs busy", "CPUs busy with tasks of 2 s"),
    "slow": Scene(partial(when_full, kind=Slow), "a scheduler that needs 5 s for each offer launches within 40 s"),
    "blocking": Scene(
        partial(when_full, kind=Blocking),
        "a scheduler that blocks for 5 s on each message of offers launches within 40 s",
        "Tasks started in 40 s by a slow scheduler",
    ),
    "gang": Scene(gang, "a job that needs five agents at once starts within 40 s"),
    "holder": Scene(holder, "a framework that launches on held offers loses none beside 20 idle decliners"),
    "no_filters": Scene(no_filters, "40 decliners with refuse_seconds 0 get at most 600 offers/s, plus one for each agent"),
    "poller_2": Scene(partial(larger_tasks, kind=Poller, cpus=2, suppresses=False), "tasks of 2 CPUs start within 40 s without a revive"),
    "poller_4": Scene(partial(larger_tasks, kind=Poller, cpus=4, suppresses=False), "tasks of 4 CPUs start within 40 s without a revive"),
    "merger": Scene(partial(larger_tasks, kind=Merger, cpus=2, suppresses=False), "a framework that holds offers starts tasks of 2 CPUs within 40 s"),
    "guaranteed_merger": Scene(
        partial(larger_tasks, kind=Merger, cpus=4, guarantee=16, suppresses=False),
        "a framework that holds its guarantee in offers starts tasks of 4 CPUs within 40 s",
    ),
    "long_filters": Scene(
        partial(larger_tasks, kind=Team, cpus=4, seconds=8, refuse_seconds=120),
        "a framework that revives, and declines for 120 s, starts tasks of 4 CPUs within 8 s",
    ),
    "idle_poller": Scene(idle_poller, "93 % of the CPUs stay busy beside an idle framework that never suppresses"),
}
