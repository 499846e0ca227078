"""`mesos volume` and `mesos reservation` exit with 0 only after the agent has made the change."""

import json
import signal
import subprocess

import pytest

from harness import http
from harness.cli import Mesos
from harness.cluster import Cluster
from harness.waiting import eventually

pytestmark = pytest.mark.needs("mesos", *Cluster.HELPERS)

CREATE = "volume create pg --agent node1 --role db --size 10"
REMOVE = "volume remove pg --yes"
RELEASE = "reservation remove node1 db --yes"


def closed(path):
    return {"firewall_rules": json.dumps({"disabled_endpoints": {"paths": [path]}})}


#: Only the agent can then confirm a change.
NO_METRICS = closed("/metrics/snapshot")
#: Only the master can.
NO_STATE = closed("/slave(1)/state")
#: Doctor then does not say which volume could not be deleted.
NOBODY = {"principals": {"type": "ANY"}, "flags": {"type": "NONE"}}
NO_PATHS = {"acls": json.dumps({"view_flags": [NOBODY]})}


@pytest.fixture
def start(target, start_cluster, tmp_path):
    def cluster(master_flags=None, **flags):
        # A frozen agent misses no ping, however slow the test's machine is.
        master_flags = {"agent_ping_timeout": "10mins"} | (master_flags or {})
        node = start_cluster(target, master_flags, hostname="node1", **flags)
        volume = node.agent.work_dir / "volumes/roles/db/pg"
        return node, Mesos(tmp_path, node.master.address), volume

    return cluster


def pending(node):
    call = {"type": "GET_OPERATIONS"}
    answer = http.post_json(node.master.address, "/api/v1", call).json()
    return [one["info"]["type"] for one in answer["get_operations"].get("operations", [])]


@pytest.mark.parametrize("master_flags, flags", [({}, NO_STATE), (NO_METRICS, {})])
def test_the_master_or_the_agent_alone_confirms_a_change(start, master_flags, flags):
    node, mesos, volume = start(master_flags, **flags)
    mesos(CREATE)
    assert volume.exists()
    assert "is destroyed" in mesos(REMOVE)
    assert not volume.exists()
    assert "are released" in mesos(RELEASE)
    assert pending(node) == []
    if flags is NO_STATE:
        metrics = http.get_json(node.master.address, "/metrics/snapshot")
        kinds = ("create", "destroy", "unreserve")
        assert [metrics[f"master/operations/{kind}/finished"] for kind in kinds] == [1, 1, 1]


@pytest.mark.ours_only("the daemons from PyPI do not apply --firewall_rules")
def test_a_change_that_nobody_can_confirm_is_no_success(start):
    _, mesos, _ = start(NO_METRICS, **NO_STATE)
    assert "can confirm it" in mesos(CREATE, status=6)


@pytest.mark.parametrize("words, operation", [(CREATE, "CREATE"), (REMOVE, "DESTROY")])
def test_a_change_fails_if_its_agent_restarts_before_it_reads_the_request(start, words, operation):
    node, mesos, volume = start()
    if words == REMOVE:
        mesos(CREATE)

    node.agent.signal(signal.SIGSTOP)
    with mesos.running(words) as (process, sees):
        eventually(lambda: operation in pending(node), 60)
        node.restart_agent()
        assert process.wait(120) == 1, sees("")
        sees("has not made the change")
    assert volume.exists() == (words == REMOVE)

    mesos(words)
    assert volume.exists() == (words == CREATE)


def test_a_repeated_creation_waits_for_a_slow_agent_too(start):
    node, mesos, volume = start()
    node.agent.signal(signal.SIGSTOP)
    try:
        with mesos.running(CREATE):
            eventually(lambda: "CREATE" in pending(node), 60)
        with mesos.running(CREATE) as (process, sees):
            sees("Waiting for agent node1")
            node.agent.signal(signal.SIGCONT)
            assert process.wait(120) == 0, sees("")
    finally:
        node.agent.signal(signal.SIGCONT)
    assert volume.exists()


@pytest.mark.ours_only("Apache's master does not list its silent agents")
def test_a_change_is_not_awaited_from_an_agent_that_misses_pings(start):
    node, mesos, _ = start({"agent_ping_timeout": "1secs", "max_agent_ping_timeouts": 500})
    node.agent.signal(signal.SIGSTOP)
    try:
        assert "does not respond to the master" in mesos(CREATE, status=3)
    finally:
        node.agent.signal(signal.SIGCONT)


@pytest.mark.ours_only("Apache's agent exits if it cannot delete a volume")
@pytest.mark.parametrize(
    "master_flags, status, words", [({}, 1, "still has data"), (NO_PATHS, 6, "data may remain")]
)
def test_a_removal_fails_if_the_data_cannot_be_deleted(start, master_flags, status, words):
    node, mesos, volume = start(master_flags)
    mesos(CREATE)
    (volume / "rows").write_text("row")
    if subprocess.run(["chattr", "+i", volume / "rows"], check=False).returncode:
        pytest.skip("not allowed here: immutable files")

    try:
        # Doctor reuses this examination for a while.
        http.get_json(node.master.address, "/doctor")
        assert words in mesos(REMOVE, status=status)
    finally:
        subprocess.run(["chattr", "-i", volume / "rows"], check=True)
