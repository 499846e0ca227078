"""The workloads of the mix. Each public method is one round, which raises if the master does not complete it."""

import base64
import concurrent.futures
import contextlib
import itertools
import random
import time

from . import PATIENCE, clients, payloads
from .clients import Driver, HttpScheduler, Subscriber
from .fleet import Fleet
from .outcome import Outcome
from .payloads import QUIET, Json
from .plan import Plan
from .quota import QuotaRoles

#: The group of the agents that stay for the whole run.
STANDING = "standing"
#: The frameworks that own their tasks, in these proportions.
OWNERS = ["v1"] * 4 + ["v0"] * 4 + ["slow", "never-reads"]
SLOW_BYTES_PER_SECOND = 2 << 20
PIPELINING_SCHEDULERS = 3
LAST_TASK = "last-task"


class Workloads:
    def __init__(self, master: str, fleet: Fleet, plan: Plan, outcome: Outcome, cleanup: contextlib.ExitStack) -> None:
        self.master, self.fleet, self.plan, self.outcome = master, fleet, plan, outcome
        self.numbers = itertools.count()
        self.owners = list(itertools.islice(itertools.cycle(OWNERS), plan.tasks_per_agent))
        fleet.join(STANDING, plan.agents, self.owners)
        fleet.register(QUIET, 1)
        self.quota_roles = cleanup.enter_context(contextlib.closing(QuotaRoles(master, plan.quota_roles)))

        self.schedulers: dict[str, HttpScheduler | Driver] = {}
        self.updates: dict[str, clients.Tally] = {}
        for name, rate in (("v1", None), ("slow", SLOW_BYTES_PER_SECOND)):
            self.schedulers[name] = scheduler = HttpScheduler(master, payloads.framework(name))
            self.updates[name] = scheduler.tally(bytes_per_second=rate)
        self.schedulers["v0"] = driver = Driver(master, payloads.framework("v0"))
        self.updates["v0"] = driver.updates
        self.never_reads = HttpScheduler(master, payloads.framework("never-reads"))

        own_agent = {"attribute_constraints": [{"selector": {"attribute_name": QUIET}, "predicate": {"exists": {}}}]}
        constraints = {"role_constraints": {QUIET: {"groups": [own_agent]}}}
        self.quiet = HttpScheduler(master, payloads.framework(QUIET, QUIET), offers=True, offer_constraints=constraints)
        self.quiet_offers: list[Json] = []

        subscribers = [Subscriber(master), Subscriber(master)]
        self.subscribers = [subscribers[0].tally(LAST_TASK), subscribers[1].tally(LAST_TASK, SLOW_BYTES_PER_SECOND)]
        for client in (*self.schedulers.values(), self.never_reads, self.quiet, *subscribers):
            cleanup.callback(client.close)

    def reconcile_implicitly(self, name: str, calls: int) -> None:
        self._reconcile(name, {}, self.plan.agents * self.owners.count(name), calls)

    def reconcile(self, name: str, chance: random.Random) -> None:
        """A burst of implicit calls, then a burst of explicit calls about the tasks on a tenth of the agents."""
        self.reconcile_implicitly(name, chance.randint(1, self.plan.burst))
        agents = [payloads.agent_id(STANDING, number) for number in chance.sample(range(self.plan.agents), self._share(0.1))]
        indexes = [index for index, owner in enumerate(self.owners) if owner == name]
        tasks = [{"task_id": {"value": payloads.task_id(agent, index)}} for agent in agents for index in indexes]
        self._reconcile(name, {"tasks": tasks}, len(tasks), chance.randint(1, self.plan.burst))

    def reconcile_without_reading(self) -> None:
        """At full size the responses exceed 256 MiB. The master may disconnect this scheduler, and then refuses its calls."""
        call = self.never_reads.encode("RECONCILE", reconcile={})
        for _ in range(100):
            if (status := self.never_reads.post(call)) != 202:
                assert status == 403, f"RECONCILE got status {status}"
                return

    def tear_down(self, stateful: bool, chance: random.Random) -> None:
        """Agents return with the tasks of a new framework, which is then torn down. At full size: up to 20,000 tasks, or 6,000 stateful ones."""
        name = self._new_name("stateful" if stateful else "batch")
        agents = self._share(chance.uniform(0.5, 1) * (0.3 if stateful else 0.2))
        tasks = self.plan.tasks_per_agent // 5 if stateful else self.plan.tasks_per_agent
        self.fleet.join(name, agents, [name] * tasks, stateful)
        with contextlib.closing(HttpScheduler(self.master, payloads.framework(name))) as scheduler:
            updates = scheduler.tally()
            scheduler.call("RECONCILE", reconcile={})
            updates.wait(agents * tasks)
            self.outcome.torn_down.add(name)
            scheduler.call("TEARDOWN")
            self.fleet.wait_for_teardown(name)
        self.fleet.leave(name)

    def reregister(self, chance: random.Random) -> None:
        self.fleet.reregister(STANDING, chance.sample(range(self.plan.agents), self._share(chance.uniform(0.25, 1))))

    def add_agents(self, chance: random.Random) -> None:
        name = self._new_name("new")
        self.outcome.measure("registration of a new agent", self.fleet.register(name, chance.randint(1, 5)))
        self.fleet.leave(name)

    def run_many_frameworks(self, chance: random.Random) -> None:
        """Up to 100 frameworks at full size. They subscribe in ten roles, hold their offers for a time, and are torn down."""

        def live(info: Json, seconds: float) -> None:
            with contextlib.closing(HttpScheduler(self.master, info, offers=True)) as scheduler:
                scheduler.tally()
                time.sleep(seconds)
                self.outcome.torn_down.add(scheduler.id)
                scheduler.call("TEARDOWN")

        count = 4 + self._share(chance.uniform(0.01, 0.048))
        infos = [payloads.framework(self._new_name("many"), f"team-{chance.randrange(10)}") for _ in range(count)]
        with concurrent.futures.ThreadPoolExecutor(count) as pool:
            list(pool.map(live, infos, [chance.uniform(0, self.plan.pause) for _ in infos]))

    def pipeline_calls(self, chance: random.Random) -> None:
        """Schedulers write KILLs of unknown tasks without waiting. Each must get its response and its update, in order."""

        def kill(name: str, count: int) -> None:
            with contextlib.closing(HttpScheduler(self.master, payloads.framework(name))) as scheduler:
                tasks, began = [{"value": str(number)} for number in range(count)], time.monotonic()
                with scheduler.pipeline([scheduler.encode("KILL", kill={"task_id": task}) for task in tasks]) as connection:
                    assert {connection.receive().status for _ in tasks} == {202}
                self.outcome.measure("mean time for a pipelined call", (time.monotonic() - began) / count)
                self.outcome.torn_down.add(name)
                began = time.monotonic()
                while tasks:
                    assert time.monotonic() - began < PATIENCE, f"{len(tasks)} KILLs got no update"
                    if update := scheduler.event().get("update"):
                        assert update["status"]["task_id"] == tasks.pop(0), update
                scheduler.call("TEARDOWN")

        names = [self._new_name("pipelining") for _ in range(PIPELINING_SCHEDULERS)]
        with concurrent.futures.ThreadPoolExecutor(len(names)) as pool:
            list(pool.map(kill, names, [chance.randint(self.plan.pipeline // 2, self.plan.pipeline) for _ in names]))

    def poll_state(self) -> None:
        for path in ("/state", "/state-summary"):
            clients.download(self.master, path)

    def poll_metrics(self) -> None:
        self.outcome.measure("registry write", clients.metrics(self.master).get("registrar/state_store_ms/max", 0) / 1000)

    def poll_health(self) -> None:
        began = time.monotonic()
        clients.download(self.master, "/health")
        self.outcome.measure("/health wait", time.monotonic() - began)

    def launch_quietly(self, name: str | None = None) -> None:
        """Launches one task, which must finish."""
        name, began = name or self._new_name(QUIET), time.monotonic()
        while not self.quiet_offers:
            assert self._next_quiet_status(began) is None, "the quiet framework got an update without a task"
        self.outcome.measure("wait of the quiet framework for an offer", time.monotonic() - began)

        offer, began = self.quiet_offers.pop(), time.monotonic()
        task = dict(name=name, task_id={"value": name}, agent_id=offer["agent_id"], resources=offer["resources"], command={"value": "true"})
        launch = {"type": "LAUNCH", "launch": {"task_infos": [task]}}
        self.quiet.call("ACCEPT", accept=dict(offer_ids=[offer["id"]], operations=[launch], filters={"refuse_seconds": 0}))
        while (status := self._next_quiet_status(began)) is None:
            pass
        assert (status["task_id"]["value"], status["state"]) == (name, "TASK_FINISHED"), status
        self.outcome.measure("quiet launch", time.monotonic() - began)
        self.quiet.call("ACKNOWLEDGE", acknowledge=dict(agent_id=offer["agent_id"], task_id=task["task_id"], uuid=base64.b64decode(status["uuid"])))

    def check_subscribers(self) -> None:
        """After the other workloads: each operator's stream still delivers new events."""
        self.launch_quietly(LAST_TASK)
        for subscriber in self.subscribers:
            subscriber.wait(1)

    def _next_quiet_status(self, began: float) -> Json | None:
        """Reads one event, and returns its status if it is an update."""
        assert time.monotonic() - began < PATIENCE, "the quiet framework gets no offer or no update"
        event = self.quiet.event()
        self.quiet_offers += event.get("offers", {}).get("offers", [])
        return dict(event["update"]["status"]) if event["type"] == "UPDATE" else None

    def _reconcile(self, name: str, reconcile: Json, tasks: int, calls: int) -> None:
        scheduler = self.schedulers[name]
        self.outcome.requested[name] += tasks * calls
        scheduler.send(scheduler.encode("RECONCILE", reconcile=reconcile), calls)
        self.updates[name].wait(self.outcome.requested[name])

    def _share(self, fraction: float) -> int:
        """That fraction of the number of standing agents, at least 1."""
        return max(1, round(self.plan.agents * fraction))

    def _new_name(self, prefix: str) -> str:
        return f"{prefix}-{next(self.numbers):06}"
