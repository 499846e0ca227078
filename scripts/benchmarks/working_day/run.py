"""Takes one master through the working day, and measures its CPU time for each row.

That includes kernel time, at the default log level and with the registry in memory. A read is the
mean of five, the first of which fills the cache. Our memory includes that cache: about one response
for each format, until two minutes after the last read.
"""
import asyncio
import collections
import contextlib
import random
import resource
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field

from harness.cluster import OracleMaster, OurMaster

from ..masters import cpu
from . import security
from . import workload as rows
from .agents import FINISHED, Agent, create_agents
from .network import RESPONSE, Network, Traffic, read_http
from .schedulers import SCHEDULERS
from .workload import BATCHES, TASKS_PER_AGENT, Workload

Master = OracleMaster | OurMaster

STALL_SECONDS = 60  # without progress, after which a run fails
SETTLE_SECONDS = 0.3  # after each step, for work that the master does after its last message
SPARE_DESCRIPTORS = 2500  # our master starts to close connections 2,048 below its limit
AUTHENTICATING_AGENTS = 100  # at a time, so that none runs into the master's authentication timeout
PERIODIC = ("PingSlaveMessage", "PongSlaveMessage", "HEARTBEAT", RESPONSE)  # traffic that is no sign of progress


@dataclass
class Result:
    """By row: milliseconds of CPU time (KB for memory), and the messages that were exchanged."""
    costs: dict[str, float] = field(default_factory=lambda: collections.defaultdict(float))
    traffic: dict[str, Traffic] = field(default_factory=lambda: collections.defaultdict(Traffic))


class Day:
    def __init__(self, master: Master, workload: Workload, network: Network) -> None:
        self.master, self.workload, self.network, self.result = master, workload, network, Result()
        self.agents: list[Agent] = []
        self.schedulers = [SCHEDULERS[workload.api](network, number, workload.secure) for number in range(workload.frameworks)]

    async def run(self) -> Result:
        empty = self.master.rss_kib()
        try:
            await self._register()
            await self._subscribe()
            if self.workload.is_healthy:
                await self._idle_while_healthy()
                return self.result

            await self._decline_offers()
            await self._reconcile()
            await self._launch_and_read()
            if rows.IDLE in self.workload.rows:
                # This starts at once, so that doctor's next round cannot come before it.
                with self._measure(rows.IDLE, weight=1 / rows.IDLE_PERIODS):
                    idle = asyncio.sleep(rows.IDLE_SECONDS * rows.IDLE_PERIODS)
                    await asyncio.gather(idle, self._measure_memory(empty))
            elif rows.MEMORY in self.workload.rows:
                await self._measure_memory(empty)
            await self._tear_down()
        finally:
            self.network.close()
        return self.result

    async def _idle_while_healthy(self) -> None:
        for scheduler in self.schedulers:
            scheduler.call("SUPPRESS")
            scheduler.decline_all()

        # Doctor's first round after the registrations reads all tasks. It belongs to no row.
        await asyncio.sleep(2 * rows.IDLE_SECONDS)
        with self._measure(rows.HEALTHY_IDLE, weight=1 / rows.IDLE_PERIODS):
            await asyncio.sleep(rows.IDLE_SECONDS * rows.IDLE_PERIODS)

    async def _measure_memory(self, empty_kib: int) -> None:
        await asyncio.sleep(3)
        self.result.costs[rows.MEMORY] = (self.master.rss_kib() - empty_kib) / self.workload.agents

    async def _register(self) -> None:
        self.agents = await create_agents(self.network, self.workload)
        with self._measure(rows.CONNECT):
            for agent in self.agents:
                await asyncio.wait_for(agent.connect(), STALL_SECONDS)
        with self._measure(rows.REGISTER):
            for number, agent in enumerate(self.agents):
                if self.workload.secure:
                    await self._wait_for_registrations(number - AUTHENTICATING_AGENTS, settle=0)
                agent.register("ReregisterSlaveMessage")
            await self._wait_for_registrations(self.workload.agents)

        if self.workload.secure:
            found = self.network.tls_parameters()
            assert found == {(security.PROTOCOL, security.CIPHER)}, f"the agents negotiated {found}"

    async def _subscribe(self) -> None:
        for scheduler in self.schedulers:
            await asyncio.wait_for(scheduler.subscribe(), STALL_SECONDS)
        await self._wait_for_offers()
        # Every agent is told about every framework, which belongs to no row.
        await self._wait_until_idle()

    async def _decline_offers(self) -> None:
        for _ in range(rows.OFFER_CYCLES):
            with self._measure(rows.OFFERS):
                for scheduler in self.schedulers:
                    scheduler.decline_all()
                await self._wait_for_offers()

    async def _reconcile(self) -> None:
        with self._measure(rows.RECONCILE):
            for scheduler in self.schedulers:
                scheduler.call("RECONCILE", reconcile={})
            await self._wait("reconciled tasks", lambda: sum(s.updates for s in self.schedulers), self.workload.agents * TASKS_PER_AGENT)

    async def _launch_and_read(self) -> None:
        for scheduler in self.schedulers:
            scheduler.call("SUPPRESS")
        rng, size = random.Random("launches"), self.workload.agents // BATCHES
        holders = [scheduler for scheduler in self.schedulers for _ in scheduler.offers]
        reader, writer = await self.network.connect()
        for batch in range(BATCHES):
            with self._measure(rows.TASKS):
                for scheduler in holders[batch::BATCHES][:size]:
                    scheduler.launch(rng)
                await self._wait("finished tasks", lambda: self.network.traffic.count[FINISHED], size * (batch + 1))
            for row in rows.READS:
                if row in self.workload.rows:
                    await self._read(row, reader, writer)

    async def _read(self, row: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        path, headers = rows.READS[row]
        headers += security.authorization(security.VIEWER) if self.workload.secure else ""
        request = f"GET {path} HTTP/1.1\r\nHost: m\r\n{headers}\r\n".encode()
        with self._measure(row, weight=1 / BATCHES):
            writer.write(request)
            head, body = await asyncio.wait_for(read_http(reader), STALL_SECONDS)
            self.network.traffic.note("GET", len(request))
            self.network.traffic.note("page", len(head) + len(body))
        assert b" 200 " in head, f"GET {path} failed: {head + body[:200]!r}"
        # ACLs that hide the tasks would make the reads cheap.
        assert path != "/tasks?limit=100" or b'"TASK_' in body, f"GET {path} shows no tasks"

    async def _tear_down(self) -> None:
        with self._measure(rows.TEARDOWN):
            for scheduler in self.schedulers:
                scheduler.tear_down()
            await self._wait("framework shutdowns", lambda: self.network.traffic.count["ShutdownFrameworkMessage"],
                             self.workload.agents * self.workload.frameworks)
            await self._wait_until_idle()

    @contextlib.contextmanager
    def _measure(self, row: str, weight: float = 1) -> Iterator[None]:
        traffic, total = self.network.traffic, self.result.traffic[row]
        count, size, before = traffic.count.copy(), traffic.bytes.copy(), cpu(self.master)
        yield
        self.result.costs[row] += (cpu(self.master) - before) * 1000 * weight
        total.count += traffic.count - count
        total.bytes += traffic.bytes - size

    async def _wait_for_registrations(self, expected: int, settle: float = SETTLE_SECONDS) -> None:
        await self._wait("registered agents", lambda: self.network.traffic.count["SlaveReregisteredMessage"], expected, settle)

    async def _wait_for_offers(self) -> None:
        await self._wait("offers", lambda: sum(len(scheduler.offers) for scheduler in self.schedulers), self.workload.agents)

    async def _wait(self, what: str, count: Callable[[], int], expected: int, settle: float = SETTLE_SECONDS) -> None:
        """Waits until `count` reaches `expected`, for as long as messages keep coming."""
        progress, deadline = -1, 0.0
        while count() < expected:
            self.master.check_alive()
            if self.network.failure:
                raise self.network.failure
            messages = sum(number for kind, number in self.network.traffic.count.items() if kind not in PERIODIC)
            if messages != progress:
                progress, deadline = messages, time.monotonic() + STALL_SECONDS
            assert time.monotonic() < deadline, f"{self.master.name}: {count()} of {expected} {what}, and no progress for {STALL_SECONDS} s"
            await asyncio.sleep(0.02)
        await asyncio.sleep(settle)

    async def _wait_until_idle(self) -> None:
        """Waits for half a second in which the master uses less than 20 ms."""
        for _ in range(2 * STALL_SECONDS):
            before = cpu(self.master)
            await asyncio.sleep(0.5)
            if cpu(self.master) - before < 0.02:
                return
        raise AssertionError(f"{self.master.name} is still busy after {STALL_SECONDS} s")


def reserve_descriptors(needed: int) -> None:
    """Raises the limit of this process, which masters inherit."""
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    needed += SPARE_DESCRIPTORS
    assert needed <= hard, f"{needed:,} file descriptors are needed, but the hard limit (ulimit -Hn) is {hard:,}"
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))


def run_day(kind: type[Master], workload: Workload) -> Result:
    assert workload.agents > 0 and workload.agents % BATCHES == 0, f"the number of agents must be a positive multiple of {BATCHES}"
    # Each agent has two connections.
    reserve_descriptors(workload.agents * 2)
    master = kind(flags={"registry": "in_memory"})
    try:
        if workload.secure:
            secured = security.Security(master.directory)
            secured.start(master)
            network = Network(master.port, secured.client, security.server_context)
        else:
            master.start()
            network = Network(master.port, None, None)
        return asyncio.run(Day(master, workload, network).run())
    except TimeoutError:
        raise AssertionError(f"{master.name} did not respond within {STALL_SECONDS} s") from None
    except (OSError, EOFError) as error:
        raise AssertionError(f"a connection to {master.name} failed: {error!r}\n{master.log()[-1000:]}") from error
    finally:
        master.kill()
        master.remove()
