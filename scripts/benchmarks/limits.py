"""Every limit of speed or memory that makes a benchmark exit with 1.

A limit says "no regression": set it from the medians of a release, with room for noise. It is not
a goal, so a row in which we are slower than 1.11.0 gets a limit below 1. A RATIO is 1.11.0's cost
divided by ours, in the same run. `sharing` and `largest-mix` check behavior, and have none here.
Ratios depend on the size of the cluster, so a run below the default size can miss them. They also
depend on the machine, so start from the worst figure in docs/performance.md.
Most limits detect a factor of about two; those of `failover`'s duration and `storm`'s share, three.
"""
from .working_day import workload as day

# day and day-secure
LARGE_READS = ("`/state`", "`/state` with gzip", "`/frameworks`")
MIN_DAY_RATIOS: dict[str, float] = {
    day.REGISTER: 3.5,
    day.OFFERS: 3,
    day.RECONCILE: 4,
    day.TASKS: 3,
    **dict.fromkeys(day.READS, 5),
    **dict.fromkeys(LARGE_READS, 9),
    day.MEMORY: 2.5,
    day.IDLE: 2,
    day.HEALTHY_IDLE: 2,
    day.TEARDOWN: 4.5,
}
MIN_SECURED_DAY_RATIOS: dict[str, float] = {
    day.CONNECT: 0.4,
    day.REGISTER: 1.3,
    day.OFFERS: 3,
    day.RECONCILE: 4,
    day.TASKS: 2.5,
    **dict.fromkeys(day.READS, 3),
    **dict.fromkeys(LARGE_READS, 7),
    day.MEMORY: 1.5,
    day.IDLE: 2.5,
    day.TEARDOWN: 5,
}

# failover, failover-secure and saturation
MIN_FAILOVER_RATIOS: dict[str, float] = {"seconds": 5, "cpu": 7, "memory": 3}
MIN_SECURED_FAILOVER_RATIOS: dict[str, float] = {"seconds": 1.2, "cpu": 1.1, "memory": 2}
MIN_SATURATION_RATIOS: dict[str, float] = {"rate": 3.5, "cpu": 4, "memory": 2.5}

# storm
MIN_STORM_SHARE_PERCENT = 5
MAX_STORM_SLOWDOWN = 2

# largest: a cost in the large cluster, beyond that in the small one
MAX_GROWTH_PERCENT = {
    "registration": 100,
    "memory": 30,
    "idle": 50,
    "offer": 75,
    "reconciliation": 75,
    "launch": 75,
}

# delays. A new agent waits in line for the core, at worst behind the reregistration of all others,
# so its limit is one ping interval.
MAX_DELAY_SECONDS = {"ping lateness": 2, "registry write": 2, "registration of a new agent": 15}

# allocation. 1.11.0 answers most KILLs during its long rounds, so its percentile is no measure.
MIN_ROUND_RATIO = 1000
MAX_KILL_MS = 50

# teardown
MIN_TEARDOWN_RATIO = 1.3
MAX_TEARDOWN_GROWTH_PERCENT = 75

# registry: from this number of agents upwards.
MIN_REGISTRY_RATIOS = {0: 1.5, 1000: 5, 5000: 15, 20_000: 60}

# agent-day: our time as a multiple of another side's
MAX_WARM_START_TO_UPSTREAM = 0.6
MAX_WARM_START_TO_DOCKER = 0.35
MAX_COLD_START_TO_UPSTREAM = 1.2
MAX_BUSY_LARGE_START_TO_UPSTREAM = 1.0
MAX_BUSY_TINY_START_TO_UPSTREAM = 1.0
MAX_SANDBOXES_CPU_TO_UPSTREAM = 0.15

# agent-day: ours alone
MAX_TRANSFERRED_IMAGES = 1.1
MAX_NEIGHBORS_GROWTH = 1.5
MAX_HTTP_TO_TCP_CHECK = 3
MAX_SANDBOXES_HEAP_MB = 40
MAX_SYNCS_OF_DATABASES = 120
MAX_IMAGE_PROBES = 1

# executor-memory
MAX_EXECUTOR_ALONE_MB = 5.2
MAX_EXECUTOR_SHARED_MB = 1.0

# hook and agent-hook: as a multiple of an empty call from Python to the same program
MAX_MASTER_HOOK_TO_DIRECT_CALL = 2
MAX_AGENT_HOOK_TO_DIRECT_CALL = 2

# services
MAX_SERVICES_MB = 100
MAX_SERVICES_RETURN_SECONDS = 60

# tools: from the master, at any size of the cluster
MAX_TASK_SHOW_MB = 1
# tools: of `mesos top` and `mesos ps`, which ask 64 agents at a time
MAX_USAGE_SOCKETS = 140

# webui: as a multiple of the time in which the browser fetches and parses /state
MAX_PAGE_TO_STATE = 3.5
