"""A replica's death keeps its cause, in a failed wait and after a failover."""
# ruff: noqa: F811

import pytest

from harness.cluster import Cluster
from harness.long import long
from harness.waiting import eventually
from suites.tools.support.service_files import SECONDS, team  # noqa: F401

pytestmark = pytest.mark.needs("mesos", *Cluster.HELPERS)
CAUSE = "Command exited with status 3"


def test_a_failed_wait_prints_the_failed_replica_and_its_message(team, target):
    team.start(target, allocation_interval="200ms")
    broken = {"command": ["sh", "-c", "exit 3"]}
    runner = team.runner("a", {"web": {}, "brief": {}, "new": broken}).start()
    eventually(lambda: team.processes("web") and team.processes("brief"), SECONDS)

    runner.write({"web": broken, "brief": {"command": ["true"]}, "new": broken}).reload()
    shown = team.mesos("service show web --wait", status=1)
    for output in runner.diff("web --wait", status=1), shown:
        line = output.splitlines()[-1]
        assert line.startswith("web: task web.") and CAUSE in line, output
    assert "exited with status 0" in runner.diff("brief --wait", status=1)

    # A first deployment has no update that could fail, so only the time limit ends its wait.
    eventually(lambda: CAUSE in team.mesos("service show new"), SECONDS, interval=0.5)
    assert CAUSE in runner.diff("new --wait=1s", status=6)
    assert CAUSE in team.mesos("service show new --wait=1s", status=6)


@long
@pytest.mark.ours_only("Apache's master from PyPI cannot be restarted with its registry")
def test_a_new_leader_forgets_an_ended_replica_and_its_agent_still_says_why(team):
    team.start(agent_ping_timeout="2secs")
    script = f"mkdir {team.directory}/first && exit 3; {team.command[2]}"
    team.runner("a", {"web": {"command": ["sh", "-c", script]}}).start()
    team.settle(1)
    before = team.mesos.json("service show web")
    (dead,) = before["ended_tasks"]
    assert (dead["message"], before["recent_failures"]) == (CAUSE, 1)

    team.master.kill()
    team.master.start()
    team.settle(1)
    assert dead["id"] not in team.mesos("task list --all")

    after = team.mesos.json("service show web")
    fields = ("id", "hostname", "ended", "reason", "message")
    assert [[one[key] for key in fields] for one in after["ended_tasks"]] == [
        [dead[key] for key in fields]
    ]
    assert after["recent_failures"] == 1
    assert CAUSE in team.mesos("service show web")
    assert team.mesos.json(f"task show {dead['id']}")["exit_status"] == 3


@long
@pytest.mark.ours_only("Apache's master from PyPI cannot be restarted with its registry")
def test_a_failed_wait_prints_a_replica_that_the_new_leader_has_forgotten(team):
    team.start(agent_ping_timeout="2secs")
    runner = team.runner("a", {"web": {}}).start()
    team.settle(1)
    runner.write({"web": {"command": ["sh", "-c", "exit 3"]}}).reload()
    runner.diff("--wait", status=1)
    team.settle(1)

    team.master.kill()
    team.master.start()
    team.settle(1)
    assert "TASK_FAILED" not in team.mesos("task list --all")
    assert CAUSE in runner.diff("--wait", status=1)
