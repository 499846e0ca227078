"""Changes and accidents that must cost a service neither its data nor a working replica."""

import fcntl
import os
import signal
import subprocess
import termios

import pytest

from harness.cluster import Cluster
from harness.long import long
from harness.own_cluster import OwnCluster
from harness.waiting import eventually, never
from suites.tools.support.service_files import SECONDS, team  # noqa: F401

pytestmark = pytest.mark.needs("mesos", *Cluster.HELPERS)
V2 = {"env.VERSION": "2"}


@pytest.fixture
def site(team, target):  # noqa: F811
    team.start(target, allocation_interval="200ms")
    return team


def database(*hosts):
    return {"db": {"role": "db", "replicas": len(hosts), "on": hosts, "volume": ["db:data"]}}


def test_a_database_moves_to_an_empty_volume_only_after_a_teardown(site):
    for host in "node1", "node2":
        OwnCluster(site.daemons, master=site.master, hostname=host, resources="cpus:1;mem:256;disk:99")
        site.mesos(f"volume create db --agent {host} --role db --size 10")
    runner = site.runner("a", database("node1")).start()
    first = site.settle(1)

    cause = "it uses volume 'db' on node1, and this change keeps none"
    assert cause in runner.write(database("node2")).reload(status=1)
    assert "would refuse" in runner.diff(status=1) and cause in runner.diff("--wait", status=1)
    runner.stop()
    runner.start().sees(cause)
    line = "run --name db --replicas 1 --role db --on node2 -v db:data --update -- true"
    assert cause in site.mesos(line, status=1)
    assert site.processes() == first

    runner.write(database("node1", "node2")).reload()
    assert first.items() < site.settle(2).items()
    action = runner.write(database("node2")).actions()["db"]
    assert action.endswith("leaves the data in volume 'db' on node1 behind")
    runner.reload()
    assert not site.settle(1).keys() & first.keys()

    runner.write(database("node1")).reload(status=1)
    site.mesos("framework teardown db --yes")
    runner.sees("It was torn down")
    runner.reload()
    eventually(lambda: len(site.launches()) == 3, SECONDS)


@pytest.fixture
def failed_update(site):
    runner = site.runner("a", {"web": {"replicas": 2}}).start()
    site.settle(2)
    runner.write({"web": {"replicas": 2, "command": ["false"]}}).reload()
    runner.sees("Update failed")
    return runner


def test_after_a_failed_update_a_lost_replica_returns_with_its_version(site, failed_update):
    lost = site.kill_replica("web")
    eventually(lambda: len(site.processes().keys() - {lost}) == 2, SECONDS, "the old version")
    failed_update.sees("has the old version")


@pytest.mark.ours_only("Apache's master cannot kill single tasks")
def test_after_a_failed_update_a_killed_replica_gets_the_new_version(site, failed_update):
    runner = failed_update
    failures = runner.sees("").count(" failed: ")
    site.mesos(f"task kill {next(iter(site.settle(2)))} --yes")
    eventually(lambda: runner.sees("").count(" failed: ") > failures, SECONDS, "the new version")
    assert len(site.launches()) == 2


def test_a_scale_down_kills_unhealthy_replicas(site):
    sick = {"health-cmd": "false", "health-start-period": "10m"}
    runner = site.runner("a", {"web": sick | {"replicas": 3}}).start()
    before = site.settle(3)
    runner.write({"web": sick}).reload()
    assert site.settle(1).items() < before.items()


@long
@pytest.mark.timed
def test_a_returned_replica_may_recover_while_its_replacement_does_not_work(team, target):  # noqa: F811
    team.start(target, agent_ping_timeout="3secs", max_agent_ping_timeouts=2)
    # Only the task that this file names passes its check.
    working = team.directory / "working"
    check = {"health-cmd": f"test $(cat {working}) = $MESOS_EXECUTOR_ID", "health-interval": "1s"}
    lenient = {"health-retries": 1000, "health-start-period": "10m"}
    runner = team.runner("a", {"web": check | lenient}).start()
    (first,) = team.settle(1)
    working.write_text(first)
    runner.sees(f"{first} is healthy")

    OwnCluster(team.daemons, master=team.master)
    team.node.agent.signal(signal.SIGSTOP)
    working.write_text("none")
    eventually(lambda: len(team.processes()) == 2, SECONDS, "a replacement")
    team.node.agent.signal(signal.SIGCONT)
    runner.sees(f"{first} is unhealthy")
    never(lambda: first not in team.processes(), 12, "the end of the returned replica")

    runner.stop()
    runner.start().sees(f"{first} is unhealthy")
    never(lambda: first not in team.processes(), 12, "its end after the scheduler's restart")

    working.write_text(first)
    assert list(team.settle(1)) == [first]


def test_a_closing_terminal_reloads_nothing_and_a_signal_from_a_user_does(site):
    runner, log = site.runner("a", {"web": {}}), site.directory / "log"
    outer, inner = os.openpty()
    with log.open("w") as output:
        process = subprocess.Popen(
            ["mesos", "run", "--file", runner.directory],
            stdin=inner,
            stderr=output,
            env=site.mesos.environment,
            start_new_session=True,
            preexec_fn=lambda: fcntl.ioctl(0, termios.TIOCSCTTY, 0),
        )
    site.stack.callback(process.wait)
    site.stack.callback(process.kill)
    os.close(inner)
    site.settle(1)

    runner.write({"web": {}, "api": {}})
    process.send_signal(signal.SIGHUP)
    before = site.settle(2)

    runner.write({"web": V2, "api": {}})
    os.close(outer)
    eventually(lambda: "reloads nothing" in log.read_text(), SECONDS)
    never(lambda: site.launches() != before.keys(), 3)
    assert log.read_text().count("Reloaded") == 1 and site.connected() == {"web", "api"}


def test_an_election_file_with_more_than_the_url_is_refused_with_the_cause(site):
    runner, file = site.runner("a", {"web": {}}), site.directory / "election"
    words = f"run --file {runner.directory} --election file://{file}"
    assert "No such file" in site.mesos(words, status=1)
    for more in " # the shop", "\n# the shop", "#shop", "\u200b":
        file.write_text(f"zk://127.0.0.1:2181/shop{more}\n")
        assert "Write only the URL" in site.mesos(words, status=1)
