"""A count of 0, `unique` and `surge`, judged by the replicas' processes."""
# ruff: noqa: F811

import json
import signal

import pytest

from harness.cluster import Cluster
from harness.long import long
from harness.own_cluster import OwnCluster
from harness.waiting import eventually
from suites.tools.support.service_files import SECONDS, team  # noqa: F401

pytestmark = pytest.mark.needs("mesos", *Cluster.HELPERS)


def states(team):
    return {one["name"]: one["state"] for one in team.mesos.json("service list")}


def test_a_stopped_service_keeps_its_framework_and_its_volume(team, target):
    team.start(target, allocation_interval="200ms")
    OwnCluster(team.daemons, master=team.master, hostname="node1", resources="cpus:1;mem:99;disk:9")
    team.mesos("volume create pg --agent node1 --role db --size 5")
    db = {"role": "db", "on": ["node1"], "volume": ["pg:data"]}
    runner = team.runner("a", {"db": db, "new": {"replicas": 0}}).start()
    team.settle(1)
    job = f"run --from {runner.directory} --service db"
    assert "replicas = 0" in team.mesos(f"{job} -- touch data/row", status=1)
    assert team.mesos(f"{job} --no-persistent-volumes -- ls") == "stderr\nstdout\n"

    runner.write({"db": db | {"replicas": 0}, "new": {"replicas": 0}}).reload()
    runner.diff("--wait")
    assert team.processes() == {} and states(team) == {"db": "stopped", "new": "stopped"}
    before = team.framework_ids()

    # Only its own job gets the volume meanwhile.
    assert "service db names" in team.mesos("run --role db --on node1 -v pg:a -- true", status=1)
    team.mesos(f"{job} -- sh -c", "echo restored >data/row")

    command = ["sh", "-c", f"test -s data/row || exit; {team.command[-1]}"]
    runner.write({"db": db | {"command": command}, "new": {}}).reload()
    team.settle(2)
    assert team.framework_ids() == before and len(team.launches()) == 3


@long
def test_a_service_is_not_stopped_while_a_replica_is_unreachable(team, target):
    pings = {"agent_ping_timeout": "2secs", "max_agent_ping_timeouts": 3}
    team.start(target, registry="replicated_log", **pings)
    runner = team.runner("a", {"web": {}, "other": {"replicas": 0}}).start()
    team.settle(1)

    team.node.agent.process.send_signal(signal.SIGSTOP)
    try:
        eventually(lambda: any(one["unreachable_tasks"] for one in team.frameworks()), SECONDS)
        runner.write({"web": {"replicas": 0}, "other": {"replicas": 0}}).reload()
        assert "1 replica unreachable" in runner.diff("--wait=10s", status=6)
        team.mesos("service show web --wait=15s", status=6)
        assert len(team.processes()) == 1 and states(team)["web"] == "stopping"
        if target == "ours":
            runner.diff("other --wait")

        # A new leader knows only the agent's ID.
        team.master.kill()
        team.master.start()
        eventually(lambda: team.connected() == {"web", "other"}, SECONDS)
        assert "mesos agent gone" in runner.diff("--wait=10s", status=6)
        team.mesos("service show web --wait=15s", status=6)
    finally:
        team.node.agent.process.send_signal(signal.SIGCONT)

    team.mesos("service show web --wait=2m")
    assert team.processes() == {}


@long
@pytest.mark.open_cluster("the case has ACLs of its own")
def test_a_replica_that_acls_hide_does_not_count_as_stopped(team, target):
    hidden = {"view_tasks": [{"principals": {"type": "ANY"}, "users": {"type": "NONE"}}]}
    team.start(target, allocation_interval="200ms", acls=json.dumps(hidden))
    script = f"trap '' TERM; echo $$ >{team.pids}/$MESOS_EXECUTOR_ID; exec sleep 3600"
    web = {"command": ["sh", "-c", script], "grace-period": "10m"}
    runner = team.runner("a", {"web": web}).start()
    eventually(team.processes, SECONDS)

    runner.write({"web": web | {"replicas": 0}}).reload()
    runner.sees("Killing the extra replica")
    assert "view_tasks" in runner.diff("--wait=3s", status=6)
    team.mesos("service show web --wait=14s", status=6)

    team.kill_replica("web")
    runner.diff("--wait")
    team.mesos("service show web --wait=1m")


def slow_to_stop(team):
    """Each replica notes how many others run beside it, and needs 3 s to stop."""
    live = team.directory / "live"
    live.mkdir()
    script = (
        f"ls {live} | wc -l >>{team.directory}/others; touch {live}/$$; "
        f"echo $$ >{team.pids}/$MESOS_EXECUTOR_ID; "
        f"trap 'sleep 3; rm {live}/$$; exit' TERM; sleep 3600 & wait"
    )
    return {"command": ["sh", "-c", script], "grace-period": "1m"}


@long
@pytest.mark.parametrize(("keys", "most"), [({"surge": 0}, 2), ({"unique": "rack"}, 2), ({}, 3)])
def test_an_update_starts_no_replica_before_it_may(team, target, keys, most):
    team.start(target, allocation_interval="200ms")
    for rack in "aab":
        OwnCluster(team.daemons, master=team.master, attributes=f"rack:{rack}")
    web = slow_to_stop(team) | keys | {"replicas": 2}
    runner = team.runner("a", {"web": web}).start()
    team.settle(2)

    runner.write({"web": web | {"mem": 33}}).reload()
    runner.diff("--wait")
    others = (team.directory / "others").read_text().split()
    assert (len(others), max(map(int, others)) + 1) == (4, most)


def test_unique_leaves_a_replica_waiting_and_surge_replaces_none(team, target):
    team.start(target, allocation_interval="200ms")
    web = {"replicas": 2, "unique": "hostname"}
    runner = team.runner("a", {"web": web}).start()
    runner.sees("with a unique hostname")
    first = team.settle(1)

    runner.write({"web": web | {"surge": 2}})
    assert runner.actions() == {"web": "scale surge from 1 to 2"}
    runner.reload()
    OwnCluster(team.daemons, master=team.master, hostname="node2")
    assert team.settle(2).items() > first.items()

    tasks = team.frameworks()[0]["tasks"]
    assert len({task["slave_id"] for task in tasks}) == 2
    assert {"key": "mesos.service.unique", "value": "hostname"} in tasks[0]["labels"]
