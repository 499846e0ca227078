"""The longest delays of a leader under the mixed load of the suite `master_load`."""

import os

from harness.load import plan, three_masters
from harness.zookeeper import ZooKeeper, missing

from . import limits, sides


def delays() -> int:
    assert not missing(), missing()
    os.environ["COMPAT_LOAD_SECONDS"] = os.environ.get("BENCH_SECONDS", "600")
    os.environ["COMPAT_LOAD_AGENTS"] = os.environ["BENCH_AGENTS"]
    load = plan.from_environment()

    misses = []
    zookeeper = ZooKeeper().start()
    try:
        for policy in ("standard", "adaptive"):
            masters = three_masters.create("ours", zookeeper.url(), load, offer_policy=policy)
            try:
                outcome = three_masters.run(masters, load)
            finally:
                for master in masters:
                    master.remove()

            print(f"--offer_policy={policy}\n{outcome.summary()}\n")
            misses += [
                f"{policy}: {delay} was {outcome.longest[delay]:.1f} s; the limit is {limit} s"
                for delay, limit in limits.MAX_DELAY_SECONDS.items()
                if outcome.longest[delay] >= limit
            ]
    finally:
        zookeeper.remove()
    return sides.verdict(misses)
