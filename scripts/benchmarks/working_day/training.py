"""The workload whose profile guides the optimization of the packages' master."""
from harness.cluster import OurMaster

from ..masters import AGENTS
from . import workload as rows
from .run import run_day
from .workload import Workload

# The compiler optimizes for size what no variant runs.
VARIANTS = {
    "JSON": Workload(AGENTS, rows.ROWS_WITHOUT_IDLE, frameworks=10),
    "protobuf": Workload(AGENTS, rows.SCHEDULER_ROWS, api="protobuf"),
    "v0 driver": Workload(AGENTS, rows.SCHEDULER_ROWS, api="v0"),
    "secured": Workload(AGENTS, rows.ROWS_WITHOUT_IDLE, secure=True),
}


def training() -> int:
    for name, workload in VARIANTS.items():
        print(f"Training on a working day: {name}", flush=True)
        run_day(OurMaster, workload)
    return 0
