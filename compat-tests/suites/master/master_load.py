"""Three masters under a seeded mix of heavy ordinary loads (harness/load).

The mix runs once under each offer policy, and each test checks one property of that run.

COMPAT_LOAD_SECONDS=600 selects the long form: 2,000 agents of 50 tasks and 500 quota roles with default timeouts, and a limit on memory.
`scripts/bench delays` has the limits on time.
"""

import pytest

from harness.election import zookeeper  # noqa: F401
from harness.load import plan, three_masters

PLAN = plan.from_environment()
RECONCILIATIONS = ["v1 reconciliation", "v0 reconciliation", "slow reconciliation"]
ADAPTIVE = pytest.param({"offer_policy": "adaptive"}, marks=pytest.mark.ours_only("Apache Mesos has one offer policy"))

long_form = pytest.mark.skipif(not PLAN.long, reason="needs COMPAT_LOAD_SECONDS: scripts/test --soak sets it")


def show(request, text):
    """Prints even if the tests pass."""
    with request.config.pluginmanager.getplugin("capturemanager").global_and_fixture_disabled():
        print(f"\n{text}")


@pytest.fixture(scope="module", params=[{}, ADAPTIVE], ids=["standard", "adaptive"])
def outcome(request, target, zookeeper):  # noqa: F811
    masters = three_masters.create(target, zookeeper.url(), PLAN, **request.param)
    failures = request.session.testsfailed
    observed = three_masters.run(masters, PLAN)
    show(request, observed.summary())
    yield observed
    for master in masters:
        if request.session.testsfailed > failures:
            show(request, f"kept: {master.directory}")
        else:
            master.remove()


def errors_of(outcome, names):
    return {name: outcome.errors.get(name, "no round completed") for name in names if name in outcome.errors or not outcome.rounds[name]}


def test_the_leader_stays(outcome):
    assert outcome.exited == []
    assert outcome.metrics["master/elected"] == 1


def test_no_agent_becomes_unreachable(outcome):
    assert outcome.agents["pings"] >= PLAN.agents
    assert outcome.metrics["master/slave_unreachable_scheduled"] == 0
    assert outcome.metrics["master/slaves_active"] == PLAN.agents + 1


def test_nothing_is_lost_except_by_teardown(outcome):
    assert outcome.agents["harm"] == {}
    assert set(outcome.agents["shut_down"]) <= outcome.torn_down
    assert outcome.metrics["master/tasks_running"] == PLAN.agents * PLAN.tasks_per_agent
    for state in ("lost", "dropped", "gone", "unreachable", "error", "failed"):
        assert outcome.metrics[f"master/tasks_{state}"] == 0, state


def test_every_reconciliation_completes(outcome):
    assert errors_of(outcome, RECONCILIATIONS) == {}
    assert outcome.received == outcome.requested


def test_the_quiet_framework_keeps_launching(outcome):
    assert errors_of(outcome, ["quiet launches"]) == {}
    assert outcome.metrics["master/tasks_finished"] == outcome.rounds["quiet launches"] + outcome.rounds["operator subscribers"]


def test_operators_that_read_keep_their_streams(outcome):
    assert errors_of(outcome, ["operator subscribers"]) == {}


def test_roles_get_offers_up_to_their_quota_limits(outcome):
    assert errors_of(outcome, ["quota roles"]) == {}


def test_pipelined_calls_are_all_carried_out_in_order(outcome):
    assert errors_of(outcome, ["pipelined calls"]) == {}


def test_every_registration_teardown_and_poll_completes(outcome):
    checked = {*RECONCILIATIONS, "quiet launches", "operator subscribers", "quota roles", "pipelined calls"}
    others = (set(outcome.rounds) | set(outcome.errors)) - checked
    assert errors_of(outcome, others) == {}


@long_form
@pytest.mark.ours_only("Apache Mesos queues events without a limit")
def test_memory_levels_off(outcome):
    _, middle, last = outcome.median_rss_by_third()
    assert last <= 1.1 * middle + 64
