"""What a master costs with many agents: its fail-over, its registry, its memory, its offers."""
import os
import re
import statistics
import time

from harness import http
from harness import messages as wire
from harness.peer import Peer
from harness.pid_scheduler import PidScheduler
from harness.sim_agent import CAPABILITIES
from harness.waiting import Timeout, eventually

from .fleet import Fleet
from .masters import AGENTS, MASTERS, ROUNDS, TASKS, all_back, cpu, settled


def reregister():
    """Masters die, and their successors read the registry and take all agents back."""
    fleet, took = Fleet(AGENTS, TASKS), {name: [] for name, _ in MASTERS}
    print(f"{AGENTS:,} agents with {TASKS} tasks, {fleet.size:,} bytes each")
    try:
        for _ in range(ROUNDS):
            for name, kind in MASTERS:
                took[name].append(fail_over(kind, fleet))
    finally:
        fleet.close()
    for at, what in enumerate(("first registration, until the registry has all", "after a fail-over")):
        print(f"\n{what}")
        for name, figures in took.items():
            print(f"  {name:22}" + "".join(f"{figure[at][0]:8.2f} s {figure[at][1]:6.2f} s CPU;" for figure in figures))
        (upstream, ours) = (min(figure[at] for figure in figures) for figures in took.values())
        print(f"  upstream/ours          {upstream[0] / ours[0]:8.1f}   {upstream[1] / ours[1]:6.1f}")
    return 0


def fail_over(kind, fleet):
    master = kind(flags={"registry": "replicated_log"}).start()
    try:
        first = all_back(master, fleet)
        fleet.disconnect()
        master.kill()
        master.start()
        return first, all_back(master, fleet)
    finally:
        fleet.disconnect()
        master.remove()


def memory():
    """What a master holds per agent."""
    fleet, held = Fleet(AGENTS, TASKS), {}
    try:
        for name, kind in MASTERS:
            master = kind(flags={"registry": "in_memory"}).start()
            try:
                before = master.rss_kib()
                all_back(master, fleet)
                held[name] = (settled(master) - before) / AGENTS
            finally:
                fleet.disconnect()
                master.remove()
    finally:
        fleet.close()
    print(f"\nresident memory per agent with {TASKS} tasks, {fleet.size:,} bytes on the wire ({AGENTS:,} agents)")
    for name, kib in held.items():
        print(f"  {name:22} {kib:8.1f} KB")
    upstream, ours = held.values()
    print(f"  upstream/ours          {upstream / ours:8.1f}")
    return 0


WRITES = 60


def registry():
    """One more agent is admitted, by the number of those in the registry."""
    sizes = [int(size) for size in os.environ.get("BENCH_REGISTRY", "1,1000,5000,20000").split(",")]
    times = {size: [] for size in sizes}
    fleet = Fleet(max(sizes), 0)
    for name, kind in MASTERS:
        master, peer, admitted = kind(flags={"registry": "replicated_log"}).start(), Peer(), 0

        def leads():
            try:
                return admit(master.address, peer, "first", 1)
            except Timeout:
                return None
        try:
            # Before it has read the registry it drops what agents say.
            eventually(leads, 60, f"{name}: the first agent is registered")
            fleet.connect(master.address)
            for size in sizes:
                fleet.reregister(admitted, size)
                admitted, before = size, cpu(master)
                times[size].append((name, [admit(master.address, peer, f"new-{size}-{number}") for number in range(WRITES)]))
                print(f"{name}: {(cpu(master) - before) * 1000 / WRITES:.2f} ms CPU for an agent beyond {size:,}")
            values = http.get_json(master.address, "/metrics/snapshot")
            print(f"{name}: a registry of {values['registrar/registry_size_bytes']:,.0f} bytes at the end")
        finally:
            peer.close()
            fleet.disconnect()
            master.remove()
    fleet.close()
    worst = 0
    for size, results in times.items():
        print(f"\nOne more agent is registered, {size:,} admitted before ({WRITES} times)")
        for name, took in results:
            took.sort()
            print(f"  {name:22} median {statistics.median(took):9.2f} ms   90 % {took[len(took) * 9 // 10]:9.2f} ms   worst {took[-1]:9.2f} ms")
        upstream, ours = (statistics.median(took) for _, took in results)
        worst = max(worst, ours / upstream)
        print(f"  ratio ours/upstream    {ours / upstream:16.3f}")
    return 0 if worst <= 1 else 1


def admit(master, peer, name, seconds=60):
    """Registers a new agent; milliseconds until it is told so, which is when the registry is stored."""
    message = wire.encode(wire.internal(
        "RegisterSlaveMessage", slave=dict(hostname=name, port=peer.port, checkpoint=True, resources=wire.resources(16, 65536, 100000)),
        version="1.11.0", agent_capabilities=[{"type": c} for c in CAPABILITIES], resource_version_uuid={"value": bytes(16)}))
    since, before = peer.mark(), time.perf_counter()
    peer.send(f"master@{master}", "mesos.internal.RegisterSlaveMessage", message, sender=name)
    peer.wait("SlaveRegisteredMessage", lambda message: message.to == name, since, seconds)
    return (time.perf_counter() - before) * 1000

def offers():
    """From resources that come free to the offers of all of them."""
    results = []
    frameworks, roles = int(os.environ.get("BENCH_FRAMEWORKS", "100")), int(os.environ.get("BENCH_ROLES", "20"))
    fleet = Fleet(AGENTS, 0)
    try:
        for name, kind in MASTERS:
            master = kind(flags={"registry": "in_memory"}).start()
            try:
                results.append((name, offered(master, fleet, frameworks, roles)))
            finally:
                fleet.disconnect()
                master.remove()
    finally:
        fleet.close()
    print(f"\n{AGENTS:,} agents come free at once and are offered anew to {frameworks} frameworks in {roles} roles")
    for name, took in results:
        print(f"  {name:22}" + "".join(f"{seconds:8.2f} s {processor:6.3f} s CPU;" for seconds, processor in took))
    upstream, ours = (min(took) for _, took in results)
    print(f"  upstream/ours          {upstream[0] / ours[0]:8.1f}   {upstream[1] / ours[1]:6.1f}")
    return 0


class Offers:
    """Schedulers behind one listener, and the offers that they hold."""

    def __init__(self, master):
        self.master, self.peer, self.schedulers = master, Peer(), {}
        self.named = re.compile(rb"slave\(\d+\)@")  # each offer names its agent's process once

    def scheduler(self, id, role):
        self.schedulers[id] = PidScheduler(self.master.address, self.peer, id=id, name=id, roles=[role],
                                           capabilities=[{"type": "MULTI_ROLE"}]).subscribe()
        return self.schedulers[id]

    def wait(self, count, since, seconds=120):
        """Waits for so many offers, and gives them by scheduler."""
        deadline, seen, found = time.monotonic() + seconds, since, 0
        with self.peer.condition:
            while found < count:
                left = deadline - time.monotonic()
                assert left > 0, f"{found} of {count} offers within {seconds} s"
                while seen < len(self.peer.inbox):
                    message = self.peer.inbox[seen]
                    found += len(self.named.findall(message.body)) if message.name.endswith("ResourceOffersMessage") else 0
                    seen += 1
                if found < count:
                    self.peer.condition.wait(left)

    def held(self, since):
        """The ids of the offers that came, by scheduler."""
        ids = {}
        for message in self.peer.matching("ResourceOffersMessage", since=since):
            ids.setdefault(message.to, []).extend({"value": offer.id.value} for offer in wire.decode(message.name, message.body).offers)
        return ids

    def decline(self, held, seconds=0.0):
        for id, offer_ids in held.items():
            self.schedulers[id].call("DECLINE", decline=dict(offer_ids=offer_ids, filters={"refuse_seconds": seconds}))


def offered(master, fleet, frameworks, roles):
    """(seconds, seconds of processor time) of each round: one framework gives everything back, the others get it."""
    offers, took = Offers(master), []
    try:
        holder, since = offers.scheduler("holder", "holder"), offers.peer.mark()
        all_back(master, fleet)
        offers.wait(fleet.agents, since)
        held = offers.held(since)
        others = [offers.scheduler(f"other-{number}", f"role-{number % roles}") for number in range(frameworks)]
        for _ in range(ROUNDS):
            since, started, before = offers.peer.mark(), time.perf_counter(), cpu(master)
            holder.call("SUPPRESS")
            offers.decline(held)
            others[0].call("REVIVE")
            offers.wait(fleet.agents, since)
            took.append((time.perf_counter() - started, cpu(master) - before))
            held = offers.held(since)
            since = offers.peer.mark()
            for other in others:
                other.call("SUPPRESS")
            offers.decline(held)
            holder.call("REVIVE")
            offers.wait(fleet.agents, since)
            held = offers.held(since)
            for other in others:
                other.call("REVIVE")
    finally:
        offers.peer.close()
    return took
