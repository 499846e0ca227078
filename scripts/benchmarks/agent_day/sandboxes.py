"""What old sandboxes add to a restart, with their checkpoints and without them."""

import os
import shutil
from typing import NamedTuple

from harness import history, http

from ..large.figures import Figures, Rounds
from ..masters import ROUNDS
from .node import Node

SANDBOXES = int(os.environ.get("BENCH_SANDBOXES", "20000"))
OLD = "Added by the old sandboxes"
STRAYS = "Added if no checkpoint names them"
MORE_CPU = f"{OLD}, ms"
MORE_HEAP = f"{OLD}, heap MB"


class Restart(NamedTuple):
    cpu: float
    heap: float
    wall: float

    def added_to(self, base: "Restart", row: str) -> Figures:
        return {
            f"{row}, ms": self.cpu - base.cpu,
            f"{row}, heap MB": self.heap - base.heap,
            f"{row}, wall ms until reregistration": self.wall - base.wall,
        }


def restart(node: Node, live: list[str], paths: int) -> Restart:
    """The agent must schedule at least this many paths for garbage collection."""
    wall = node.restart()

    # The work that continues after reregistration counts too.
    node.agent.until(node.settle, 300, "is idle")
    result = Restart(node.cpu(), node.status("RssAnon") / 1024, wall)

    node.running(live)
    metrics = http.get_json(node.agent.address, "/metrics/snapshot")
    assert not metrics["slave/recovery_errors"], "the recovery had errors"
    assert metrics["gc/path_removals_pending"] >= paths, "the copies were not recovered"
    return result


def sandboxes(node: Node) -> Rounds:
    live = node.start(1)
    node.launch([history.MODEL], "true")
    node.batch.finish([history.MODEL])
    checkpoints = history.ended_run(node.agent.work_dir, history.MODEL).parents[2]
    without = [restart(node, live, 0) for _ in range(ROUNDS)]

    node.agent.stop()
    copies = history.copy_model(node.agent.work_dir, SANDBOXES)
    rounds = []
    for base in without:
        cost = restart(node, live, 3 * SANDBOXES)
        rounds.append({"Restart, ms": cost.cpu, "Heap, MB": cost.heap} | cost.added_to(base, OLD))

    # 1.11.0 never collects a sandbox without a checkpoint.
    if node.agent.kind == "ours":
        node.agent.stop()
        for name in copies:
            shutil.rmtree(checkpoints / name)
        for figures, base in zip(rounds, without, strict=True):
            figures.update(restart(node, live, SANDBOXES).added_to(base, STRAYS))
    return rounds
