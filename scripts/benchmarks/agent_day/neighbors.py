"""How a short task's cost grows with the number of other containers, and whose growth that is.

Every container needs a copy of the mount table, and a root file system whose mount reaches all
other containers. `kernel` measures both outside the agent. The rest is the agent's own part, which
includes all its other system calls, such as a further mount or a read of the mount table.
"""

import os
from typing import NamedTuple

from ..large.figures import Figures, Rounds
from ..masters import ROUNDS
from . import kernel
from .node import SMALL, Node

FEW, MANY = map(int, os.environ.get("BENCH_NEIGHBORS", "50,500").split(","))
OWN_GROWTH = "Growth of the agent's own part"


class Cost(NamedTuple):
    """Milliseconds of CPU time."""

    total: float
    copy: float
    propagation: float

    @property
    def own(self) -> float:
        return self.total - self.copy - self.propagation

    def figures(self, count: int) -> Figures:
        return {
            f"Beside {count}: short task, ms": self.total,
            f"Beside {count}: the kernel's copy of the mount table, ms": self.copy,
            f"Beside {count}: the kernel's propagation of a mount, ms": self.propagation,
            f"Beside {count}: the agent's own part, ms": self.own,
        }


def measure(node: Node) -> Cost:
    total = node.short(SMALL, 5)[0]
    cost = Cost(total, kernel.copy_of_mount_table(), kernel.propagation(node.agent.work_dir))

    # A negative growth would pass the limit.
    assert cost.own > 0, f"the kernel's part exceeds the total: {cost}"
    return cost


def compare(few: Cost, many: Cost) -> Figures:
    added = many.total - few.total
    growth = {
        "Added by the neighbors, ms": added,
        "The kernel's share of that, ms": added - (many.own - few.own),
        "Growth": many.total / few.total,
        OWN_GROWTH: many.own / few.own,
    }
    return few.figures(FEW) | many.figures(MANY) | growth


def neighbors(node: Node) -> Rounds:
    assert FEW < MANY, "BENCH_NEIGHBORS must name the smaller number first"
    names = node.start(FEW, container=SMALL)
    beside_few = [measure(node) for _ in range(ROUNDS)]

    while len(names) < MANY:
        names += node.start(min(50, MANY - len(names)), container=SMALL)
    rounds = [compare(few, measure(node)) for few in beside_few]

    node.running(names)
    return rounds
