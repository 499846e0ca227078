"""The size of the mix. COMPAT_LOAD_SECONDS selects the long form, whose size COMPAT_LOAD_AGENTS and COMPAT_LOAD_TASKS (per agent) change."""

import dataclasses
import os


@dataclasses.dataclass(frozen=True)
class Plan:
    long: bool
    seconds: float
    agents: int
    tasks_per_agent: int
    #: The mean pause between two rounds of a heavy workload, in seconds.
    pause: float
    #: The most reconciliation calls in one round.
    burst: int
    quota_roles: int
    #: The most calls that a scheduler writes before it reads a response.
    pipeline: int
    ping_seconds: float
    master_flags: dict[str, str]


# No timeout of the short form expires on an overloaded machine.
SHORT = Plan(
    long=False,
    seconds=4,
    agents=40,
    tasks_per_agent=20,
    pause=1,
    burst=4,
    quota_roles=200,
    pipeline=40,
    ping_seconds=1,
    master_flags=dict(
        agent_ping_timeout="1secs",
        max_agent_ping_timeouts="120",
        allocation_interval="200ms",
        registry_fetch_timeout="5mins",
        registry_store_timeout="2mins",
        zk_session_timeout="60secs",
    ),
)


def from_environment() -> Plan:
    if "COMPAT_LOAD_SECONDS" not in os.environ:
        return SHORT
    return Plan(
        long=True,
        seconds=float(os.environ["COMPAT_LOAD_SECONDS"]),
        agents=int(os.environ.get("COMPAT_LOAD_AGENTS", 2000)),
        tasks_per_agent=int(os.environ.get("COMPAT_LOAD_TASKS", 50)),
        pause=15,
        burst=10,
        quota_roles=500,
        pipeline=500,
        ping_seconds=15,
        # This is the default of Mesos, which the harness would shorten.
        master_flags=dict(zk_session_timeout="10secs"),
    )
