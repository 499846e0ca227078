"""Model schedulers, each in its own role. They send the messages of the v0 driver."""

import asyncio
import collections
import itertools
import math
import time
from typing import Any

from harness import messages
from harness.load import payloads
from harness.load.endpoint import Endpoint

from .cluster import MEM_PER_CPU, Cluster, Task, until


def usable_cpus(offers: list[Any]) -> float:
    cpus, mem = (sum(each.scalar.value for offer in offers for each in offer.resources if each.name == name) for name in ("cpus", "mem"))
    return min(cpus, mem / MEM_PER_CPU)


class Team(Endpoint):
    """Puts each task on the first offer that fits, and declines the rest. Revives for new work, and suppresses without any.

    With `endless`, it always has another task of one CPU, which takes about so many seconds.
    """

    def __init__(self, cluster: Cluster, role: str, endless: float = 0, suppresses: bool = True, refuse_seconds: float = 5) -> None:
        super().__init__(f"scheduler-{role}", cluster.master.port)
        self.cluster, self.role, self.endless, self.suppresses = cluster, role, endless, suppresses
        self.filters = {"refuse_seconds": refuse_seconds}
        self.tasks: list[Task] = []
        self.queue: collections.deque[Task] = collections.deque()
        self.held: dict[str, Any] = {}
        self.subscribed, self.suppressed = False, suppresses and not endless
        self.offered = self.rescinded = 0

    async def subscribe(self) -> "Team":
        await self.connect()
        info = payloads.framework(self.role, self.role)
        self.call("SUBSCRIBE", subscribe=dict(framework_info=info, force=True, suppressed_roles=[self.role] * self.suppressed))
        assert await until(lambda: self.subscribed, 60), f"{self.role} could not subscribe"
        return self

    def call(self, kind: str, **fields: Any) -> None:
        self.link.write(payloads.message(self.pid, "master", "mesos.scheduler.Call", payloads.v0_call(self.role, kind, **fields)))

    def submit(self, count: int = 1, **fields: Any) -> list[Task]:
        tasks = [Task(**fields) for _ in range(count)]
        self.tasks += tasks
        self.queue += tasks
        self.on_work()
        return tasks

    def receive(self, name: bytes, head: bytes, body: bytes) -> None:
        message = messages.decode(f"mesos.internal.{name.decode()}", body)
        if name in (b"FrameworkRegisteredMessage", b"FrameworkReregisteredMessage"):
            self.subscribed = True
        elif name == b"ResourceOffersMessage":
            self.offered += len(message.offers)
            self.held |= {offer.id.value: offer for offer in message.offers}
            self.on_offers(list(message.offers))
        elif name == b"RescindResourceOfferMessage":
            self.rescinded += 1
            self.held.pop(message.offer_id.value, None)
        elif name == b"StatusUpdateMessage":
            self.on_update(message.update)

    def on_work(self) -> None:
        self.suppressed = False
        self.call("REVIVE")

    def on_offers(self, offers: list[Any]) -> None:
        self.decline([offer for offer in offers if not self.launch([offer])])

    def on_update(self, update: Any) -> None:
        status = update.status
        if status.source == status.SOURCE_MASTER:
            assert status.reason == status.REASON_INVALID_OFFERS, f"the master refused a task of {self.role}: {status.message}"
            self.cluster.dropped += 1
            self.queue.append(self.cluster.launches[status.task_id.value])
            self.on_work()
        else:
            self.call("ACKNOWLEDGE", acknowledge=dict(slave_id=update.slave_id, task_id=status.task_id, uuid=update.uuid))

    def next_task(self) -> Task | None:
        if self.endless and not self.queue:
            self.tasks.append(Task(seconds=self.cluster.about(self.endless)))
            self.queue.append(self.tasks[-1])
        return self.queue[0] if self.queue else None

    def launch(self, offers: list[Any], most: float = math.inf) -> bool:
        """Accepts these offers of one agent if any queued task fits."""
        room = usable_cpus(offers)
        spans = (span for offer in offers for each in offer.resources for span in each.ranges.range)
        ports = ((port, port) for span in spans for port in range(span.begin, span.end + 1))
        infos: list[payloads.Json] = []
        while len(infos) < most and (task := self.next_task()) and task.cpus <= room:
            taken = list(itertools.islice(ports, task.needs_port))
            if task.needs_port and not taken:
                break
            room, name = room - task.cpus, f"task{len(self.cluster.launches)}"
            self.cluster.launches[name] = self.queue.popleft()
            resources = messages.resources(task.cpus, task.cpus * MEM_PER_CPU, ports=taken, role=self.role)
            infos.append(dict(name=name, task_id={"value": name}, slave_id=offers[0].slave_id, command={"value": "work"}, resources=resources))
        if infos:
            self.respond("ACCEPT", offers, operations=[dict(type="LAUNCH", launch={"task_infos": infos})])
        return bool(infos)

    def decline(self, offers: list[Any]) -> None:
        if offers:
            self.respond("DECLINE", offers)
        if self.suppresses and not self.suppressed and not self.next_task():
            self.suppressed = True
            self.call("SUPPRESS")

    def respond(self, kind: str, offers: list[Any], **fields: Any) -> None:
        for offer in offers:
            self.held.pop(offer.id.value, None)
        self.call(kind, **{kind.lower(): dict(fields, offer_ids=[offer.id for offer in offers], filters=self.filters)})

    def peak_cpus(self) -> float:
        changes = sorted(change for task in self.tasks for change in ((task.started, task.cpus), (task.ended, -task.cpus)))
        return max(itertools.accumulate(cpus for moment, cpus in changes if moment < math.inf), default=0)

    def average_cpus(self, last_seconds: float) -> float:
        now = time.monotonic()
        return sum(task.cpus * max(0, min(task.ended, now) - max(task.started, now - last_seconds)) for task in self.tasks) / last_seconds


class Holder(Team):
    """Never declines or revives, and launches on the offers that it holds."""

    def on_work(self) -> None:
        self.on_offers(list(self.held.values()))

    def on_offers(self, offers: list[Any]) -> None:
        for offer in offers:
            self.launch([offer])


class Poller(Team):
    """Never revives, and looks at its queue when an offer arrives."""

    def on_work(self) -> None:
        pass


class Merger(Holder):
    """Returns two offers of one agent, so that the master merges them."""

    def on_offers(self, offers: list[Any]) -> None:
        counts = collections.Counter(offer.slave_id.value for offer in self.held.values())
        self.decline([offer for offer in self.held.values() if counts[offer.slave_id.value] > 1])
        super().on_offers([offer for offer in offers if offer.id.value in self.held])


class Slow(Team):
    """Responds to each offer after 5 s, even if it was rescinded meanwhile."""

    def delay(self) -> float:
        return 5

    def on_offers(self, offers: list[Any]) -> None:
        asyncio.get_running_loop().call_later(self.delay(), super().on_offers, offers)


class Blocking(Slow):
    """Works on one message of offers at a time, like a callback that blocks the driver's thread."""

    busy_until = 0.0

    def delay(self) -> float:
        self.busy_until = max(self.busy_until, time.monotonic()) + super().delay()
        return self.busy_until - time.monotonic()


class Gang(Team):
    """Holds offers with CPUs until all queued tasks can start at once, each on its own agent."""

    def on_offers(self, offers: list[Any]) -> None:
        self.decline([offer for offer in offers if not usable_cpus([offer])])
        by_agent = collections.defaultdict(list)
        for offer in self.held.values():
            by_agent[offer.slave_id.value].append(offer)
        fitting = [group for group in by_agent.values() if all(task.cpus <= usable_cpus(group) for task in self.queue)]
        if len(fitting) >= len(self.queue):
            for group in fitting:
                self.launch(group, most=1)
            self.decline(list(self.held.values()))
