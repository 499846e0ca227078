"""An agent's restart harms no task, and a stuck container stops no other. suites/containers/support/chaos/scenario.py has the invariants.

COMPAT_CHAOS_RESTARTS enables the long form, which takes its steps from COMPAT_SEED. To narrow down a failure, set COMPAT_CHAOS_BYSTANDERS,
or COMPAT_CHAOS_HOLDS to comma-separated names from suites/containers/support/chaos/holds.py.
"""

import dataclasses
import json
import os

import pytest

from harness import chance, namespaces
from suites.containers.support.chaos.holds import HOLDS
from suites.containers.support.chaos.node import why_not
from suites.containers.support.chaos.plan import Settings

RESTARTS = int(os.environ.get("COMPAT_CHAOS_RESTARTS", 0))
pytestmark = [
    pytest.mark.skipif(bool(why_not()), reason=str(why_not())),
    pytest.mark.ours_only("1.11.0 kills tasks when it is paused during recovery, or restarted while it launches a task group"),
]


def play(settings):
    passed, steps = namespaces.run("suites.containers.support.chaos", json.dumps(dataclasses.asdict(settings)), seconds=700 + 20 * settings.restarts)
    if not passed:
        pytest.fail(f"{steps}\n{settings}", pytrace=False)
    print(f"seed {settings.seed}: {steps.splitlines()[-1]}")


def test_a_restart_in_each_phase_harms_no_task_and_leaves_nothing():
    """The two rounds of this seed use every hold, and send each signal during recovery."""
    play(Settings(seed="803", restarts=4, bystanders=8, holds_per_round=8, reregistration_seconds=8))


@pytest.mark.skipif(not RESTARTS, reason="COMPAT_CHAOS_RESTARTS is not set: scripts/test --soak sets it")
def test_many_random_restarts_harm_no_task_and_leave_nothing():
    bystanders = int(os.environ.get("COMPAT_CHAOS_BYSTANDERS", 50))
    holds = os.environ.get("COMPAT_CHAOS_HOLDS", ",".join(HOLDS)).split(",")
    play(Settings(chance.SEED, RESTARTS, bystanders, holds_per_round=5, reregistration_seconds=3, holds=holds))
