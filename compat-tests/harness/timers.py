"""The timer that the harness raises, so that a stall of the machine costs no task.

The daemons' other defaults are generous already: 75 s without pings, a minute for an executor to
register, and 20 s for a write to the registry. For ZooKeeper's sessions, see zookeeper.SESSION.
"""

import os
from collections.abc import Mapping

FLAG = "executor_reregistration_timeout"
#: Ours waits for 15 s by default, and stops when every executor is back or gone. Apache's agent
#: waits all of its time. An HTTP executor pauses for up to half of the value with which it was
#: launched, so a first start keeps the default of 2 s.
UPSTREAM_AFTER_RESTART = "6secs"


def for_restart(
    kind: str, flags: Mapping[str, object], environment: Mapping[str, str]
) -> dict[str, str]:
    """Further flags for an agent that may find executors, unless the test has set that timer."""
    # Benchmarks and other programs that use the harness measure the defaults.
    if "PYTEST_CURRENT_TEST" not in os.environ:
        return {}
    if FLAG in flags or f"MESOS_{FLAG.upper()}" in environment:
        return {}
    return {FLAG: UPSTREAM_AFTER_RESTART} if kind == "upstream" else {}
