"""What the registry costs with many agents, and schedulers that collect their offers."""
import contextlib
import itertools
import os
import re
import statistics
import time

from harness import http
from harness import messages as wire
from harness.peer import Peer
from harness.pid_scheduler import PidScheduler
from harness.sim_agent import CAPABILITIES

from . import limits, sides
from .large.small_tasks import register, small_tasks
from .masters import MASTERS, cpu, running


WRITES = 60


def registry():
    """One more agent is admitted, by the number of those in the registry."""
    sizes = [int(size) for size in os.environ.get("BENCH_REGISTRY", "1,1000,5000,20000").split(",")]
    times = {size: [] for size in sizes}
    for size, (name, kind) in itertools.product(sizes, MASTERS):
        with small_tasks(size) as fleet, running(kind(flags={"registry": "replicated_log"})) as master, contextlib.closing(Peer()) as peer:
            register(fleet, master, tasks=False)
            before = cpu(master)
            times[size].append((name, [admit(master.address, peer, f"new-{number}") for number in range(WRITES)]))
            print(f"{name}: {(cpu(master) - before) * 1000 / WRITES:.2f} ms CPU for an agent beyond {size:,}")
            print(f"{name}: a registry of {http.get_json(master.address, '/metrics/snapshot')['registrar/registry_size_bytes']:,.0f} bytes")
    misses = []
    for size, results in times.items():
        print(f"\nOne more agent is registered, {size:,} admitted before ({WRITES} times)")
        for name, took in results:
            took.sort()
            print(f"  {name:22} median {statistics.median(took):9.2f} ms   90 % {took[len(took) * 9 // 10]:9.2f} ms   worst {took[-1]:9.2f} ms")
        upstream, ours = (statistics.median(took) for _, took in results)
        limit = max(ratio for agents, ratio in limits.MIN_REGISTRY_RATIOS.items() if agents <= size)
        if upstream / ours < limit:
            misses.append(f"with {size:,} agents, ours is less than {limit} times as fast")
        print(f"  ratio ours/upstream    {ours / upstream:16.3f}")
    return sides.verdict(misses)


def admit(master, peer, name, seconds=60):
    """Registers a new agent; milliseconds until it is told so, which is when the registry is stored."""
    message = wire.encode(wire.internal(
        "RegisterSlaveMessage", slave=dict(hostname=name, port=peer.port, checkpoint=True, resources=wire.resources(16, 65536, 100000)),
        version="1.11.0", agent_capabilities=[{"type": c} for c in CAPABILITIES], resource_version_uuid={"value": bytes(16)}))
    since, before = peer.mark(), time.perf_counter()
    peer.send(f"master@{master}", "mesos.internal.RegisterSlaveMessage", message, sender=name)
    peer.wait("SlaveRegisteredMessage", lambda message: message.to == name, since, seconds)
    return (time.perf_counter() - before) * 1000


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
