"""The `day` commands of scripts/bench."""
from .. import limits, sides
from ..comparison import compare
from ..large.figures import Figures
from ..masters import AGENTS
from . import workload as rows
from .run import run_day
from .tables import unit
from .workload import Workload


def label(row: str) -> str:
    return f"{row}, {unit(row)}"


def measure(side: str, workload: Workload) -> Figures:
    costs = run_day(sides.master_class(side), workload).costs
    return {label(row): costs[row] for row in workload.rows}


def compare_with_upstream(title: str, workload: Workload) -> int:
    by_row = limits.MIN_SECURED_DAY_RATIOS if workload.secure else limits.MIN_DAY_RATIOS
    min_ratios = {label(row): by_row[row] for row in workload.rows}

    compared = compare(f"{title}: the master's CPU time with {workload.agents:,} agents",
                       lambda side: measure(side, workload), min_ratios)
    return sides.verdict(compared.missed_ratios())


def day() -> int:
    return compare_with_upstream("A v1 scheduler in JSON", Workload(AGENTS))


def day_secure() -> int:
    workload = Workload(AGENTS, (rows.CONNECT, *rows.ALL_ROWS), secure=True)
    return compare_with_upstream("With mutual TLS, authentication and ACLs", workload)
