"""From the election of a successor until the last agent is back.

There are three masters with a replicated log on disk. The time starts when the killed leader's
ZooKeeper session expires, and includes the registry's recovery and the agents' default backoff. It
keeps two cores busy.
"""
import contextlib
import shutil
from collections.abc import Iterator

from harness import http
from harness.cluster import Daemon, scratch

from .. import limits, sides
from ..comparison import compare
from ..masters import cpu
from ..working_day.security import ECDSA_CIPHER, Security
from .cluster import Quorum, descriptors, metrics, peak_megabytes, quorum, verify
from .figures import Figures
from .generator import Generator, Size, generator

SECONDS = "Until the last agent is reregistered, s"
MASTER_CPU = "CPU time of the successor, s"
MEMORY = "Peak memory of the successor, MB"
ROWS = {"seconds": SECONDS, "cpu": MASTER_CPU, "memory": MEMORY}  # by their names in `limits`
METHOD = """
Three masters with a replicated log on disk; the leader is killed. The clock starts when ZooKeeper expires its session. The time includes
the recovery of the log and the registry, new connections, and the agents' default backoff: the first attempt comes after up to 1 s, and
one that arrives during the recovery is lost. The generator has one thread: it limits the result if its CPU time is near the elapsed time."""


def fail_over(masters: Quorum, load: Generator, schedulers: bool = False) -> Figures:
    """With `schedulers`, the frameworks subscribe as soon as the first agent is back."""
    successor, size = masters.kill_leader(), load.size
    start, cpu_before = load.follow(successor), cpu(successor)
    first = load.wait(successor, "an agent is registered", lambda now: now["agents"]["registered"] > 0)
    if schedulers:
        load.subscribe(successor)
    end = load.wait_for_agents(successor)
    agents = end["agents"]
    figures = {"Until the first agent is reregistered, s": first["seconds"] - start["seconds"], SECONDS: agents["last_registered"],
               MASTER_CPU: cpu(successor) - cpu_before, "CPU time of the generator, s": end["cpu_seconds"] - start["cpu_seconds"]}
    for kind in ("authentication", "registration"):
        if (attempts := agents[f"{kind}s"])["total"]:
            figures |= {f"Attempts at {kind} per agent": attempts["total"] / size.agents, f"Most attempts at {kind} of one agent": attempts["most"]}
    counted = metrics(successor)
    figures["Handled reregistrations per agent"] = counted["master/messages_reregister_slave"] / size.agents
    figures["Agents marked unreachable"] = counted["master/slave_unreachable_completed"]
    verify(successor, slaves_active=size.agents, tasks_running=size.tasks)
    return figures | {MEMORY: peak_megabytes(successor), "Descriptors of the successor": descriptors(successor)}


def fill_registry(leader: Daemon, load: Generator) -> None:
    """The registry holds no tasks, so the first leader need not hear of them."""
    load.follow(leader, tasks=False, retry=False)
    load.wait_for_agents(leader)


def measure(target: str, size: Size, secured: Security | None = None) -> Figures:
    with generator(size, secured) as load, quorum(target, secured) as masters:
        fill_registry(masters.leader, load)
        return fail_over(masters, load)


@contextlib.contextmanager
def tls() -> Iterator[Security]:
    """Meanwhile the harness uses TLS too."""
    directory, previous = scratch("tls"), http.TLS
    try:
        secured = Security(directory)
        http.TLS = secured.client
        yield secured
    finally:
        http.TLS = previous
        shutil.rmtree(directory)


def failover() -> int:
    size = Size.from_environment(default_frameworks=1)
    min_ratios = {ROWS[name]: limit for name, limit in limits.MIN_FAILOVER_RATIOS.items()}
    compared = compare(f"Failover of {size}", lambda side: measure(side, size), min_ratios)

    print(METHOD)
    return sides.verdict(compared.missed_ratios())


def failover_secure() -> int:
    size = Size.from_environment(default_frameworks=1)
    min_ratios = {ROWS[name]: limit for name, limit in limits.MIN_SECURED_FAILOVER_RATIOS.items()}
    with tls() as secured:
        compared = compare(f"Failover with TLS, CRAM-MD5 and ACLs of {size}",
                           lambda side: measure(side, size, secured), min_ratios)

    print(METHOD)
    print("Certificates are verified in both directions. The agents have a P-256 key, so the")
    print(f"masters can connect to them only with {ECDSA_CIPHER}.")
    return sides.verdict(compared.missed_ratios())
