"""--rate_limits: how many messages a second the master takes from frameworks of the scheduler driver, by principal."""
import contextlib
import json

import pytest

from harness import http
from harness.long import long
from harness.pid_scheduler import PidScheduler
from harness.waiting import eventually, never, takes

# One message in 1000 s after the first: what exceeds that does not come through while a test runs.
SLOW = 0.001


@pytest.fixture
def limited(own_master):
    """Starts a master with these limits."""
    return lambda limits: own_master(rate_limits=json.dumps(limits))


@pytest.fixture
def pids():
    started = []

    def subscribe(master, **framework):
        started.append(PidScheduler(master.address, **framework))
        return started[-1].subscribe()
    yield subscribe
    for scheduler in started:
        scheduler.close()


def counts(master, principal):
    """Messages received and processed."""
    seen = http.get_json(master.address, "/metrics/snapshot")
    return [int(seen[f"frameworks/{principal}/messages_{what}"]) for what in ("received", "processed")]


def suppress(scheduler, times):
    for _ in range(times):
        scheduler.call("SUPPRESS")


def test_messages_wait_for_their_turn_and_what_exceeds_the_capacity_ends_the_framework(limited, pids, golden):
    # upstream: RateLimitingTest.RateLimitingEnabled, RateLimitingTest.CapacityReached
    master = limited({"limits": [{"principal": "slow", "qps": SLOW, "capacity": 2}, {"principal": "free"}]})
    slow, free = pids(master, principal="slow"), pids(master, principal="free")
    assert counts(master, "slow") == [0, 0], "a subscription is not yet a framework's message"
    suppress(slow, 1)
    eventually(lambda: counts(master, "slow") == [1, 1], 5, "the first is processed, and no longer counts against the capacity")
    suppress(slow, 2)
    eventually(lambda: counts(master, "slow") == [3, 1], 5, "one is processed, two wait")
    suppress(free, 10)
    eventually(lambda: counts(master, "free") == [10, 10], 5, "all are processed")
    assert not slow.received("FrameworkErrorMessage")
    suppress(slow, 1)
    golden.check("capacity", slow.error())
    eventually(lambda: counts(master, "slow") == [4, 1], 5, "what exceeds the capacity counts as received")


@long
def test_more_than_100000_queued_messages_without_a_capacity(limited, pids, target):
    master = limited({"limits": [{"principal": "slow", "qps": SLOW}]})
    slow = pids(master, principal="slow")
    suppress(slow, 1)
    eventually(lambda: counts(master, "slow") == [1, 1], 5, "the first is processed")
    suppress(slow, 100_000)
    eventually(lambda: counts(master, "slow") == [100_001, 1], 120, "100,000 are queued")
    assert not slow.received("FrameworkErrorMessage")
    suppress(slow, 1)
    eventually(lambda: counts(master, "slow") == [100_002, 1], 5, "one more has arrived")
    if target == "upstream":
        never(lambda: slow.received("FrameworkErrorMessage"), 1.0, "an error")
    else:
        assert "capacity(100000) exceeded" in slow.error()


def test_frameworks_without_a_limit_of_their_own_share_one(limited, pids, target):
    rate = 0.25 if target == "upstream" else SLOW  # The oracle's own framework takes the first turn.
    master = limited({"limits": [{"principal": "free"}], "aggregate_default_qps": rate, "aggregate_default_capacity": 1})
    free, one, other, unnamed = (pids(master, **f) for f in ({"principal": "free"}, {"principal": "one"}, {"principal": "other"}, {}))
    suppress(one, 1)
    eventually(lambda: counts(master, "one") == [1, 1], 10, "the first is processed")
    suppress(other, 1)
    eventually(lambda: counts(master, "other") == [1, 0], 5, "the second waits")
    suppress(unnamed, 1)
    assert "capacity(1) exceeded" in unnamed.error()
    suppress(free, 3)
    eventually(lambda: counts(master, "free") == [3, 3], 5, "all are processed")


def test_messages_come_through_at_the_stated_rate(limited, pids):
    master = limited({"limits": [{"principal": "p", "qps": 2.0}]})
    scheduler = pids(master, principal="p")
    with takes(at_least=1.4):  # Three of them wait half a second each.
        suppress(scheduler, 4)
        eventually(lambda: counts(master, "p") == [4, 4], 5, "all are processed")


def test_the_end_of_a_framework_waits_behind_its_messages(limited, pids):
    master = limited({"limits": [{"principal": "slow", "qps": SLOW}]})
    slow = pids(master, principal="slow", failover_timeout=1000.0)
    suppress(slow, 2)
    eventually(lambda: counts(master, "slow") == [2, 1], 5, "one waits")
    slow.peer.drop_connections()
    never(lambda: not http.get_json(master.address, "/frameworks")["frameworks"][-1]["connected"], 1.0, "a disconnection")


def test_a_successor_does_not_wait_for_the_backlog_of_another_framework(limited, pids):
    master = limited({"aggregate_default_qps": 2})
    noisy = pids(master, principal="noisy")
    old = pids(master, principal="service", failover_timeout=1000.0)
    suppress(noisy, 500)
    eventually(lambda: counts(master, "noisy")[0] == 500, what="the backlog has arrived")
    suppress(old, 2)
    eventually(lambda: counts(master, "service") == [2, 0], what="the calls wait behind it")
    successor = PidScheduler(master.address)
    successor.framework = old.framework
    with contextlib.closing(successor):
        successor.subscribe(force=True)
        assert counts(master, "noisy")[1] < 500
