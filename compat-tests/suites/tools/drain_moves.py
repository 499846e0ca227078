"""`mesos agent drain --wait-healthy` waits for declared jobs, and moves declared replicas."""

import json
import signal
import time

import pytest

from harness.cluster import Cluster
from harness.long import long
from harness.waiting import eventually, takes
from suites.tools.support.run_site import site  # noqa: F401

# ruff: noqa: F811
pytestmark = [
    pytest.mark.needs("mesos", *Cluster.HELPERS),
    pytest.mark.ours_only("Apache Mesos cannot kill single tasks"),
]
PATIENT = "--wait-healthy=3m --min-healthy=0s"
BRIEF = "--wait-healthy=8s --min-healthy=0s"


def test_a_job_finishes_and_then_all_replicas_leave_one_at_a_time(site):
    site.start()
    site.serve("web", 2)
    job = site.start_job()
    before = site.settle("web", 2)
    since = time.time()
    site.add_agent()

    assert "would be killed before it finishes" in site.mesos("agent drain node1 --plan")
    assert "warnings" not in site.mesos.json("agent drain node1 --plan --wait-healthy")

    with site.mesos.running(f"agent drain node1 --yes {PATIENT}") as (process, sees):
        sees("Waiting for job backup")
        assert site.healthy("web") == before
        site.finish_job()
        assert (job.wait(120), process.wait(300)) == (0, 0), sees("")
    assert list(site.healthy("web").values()) == ["node2"] * 2
    assert site.fewest_healthy("web", since) == 1


def test_a_duration_without_its_equals_sign_gets_a_hint(site):
    site.start()
    for words, option, status in [
        ("drain node1", "--wait-healthy", 2),
        ("drain --attribute rack:r1", "--wait-healthy", 1),
        ("drain node1", "--wait", 2),
        ("undrain node1", "--wait", 2),
    ]:
        assert f"write {option}=5m" in site.mesos(f"agent {words} {option} 5m", status=status)


@long
def test_a_job_outlasts_the_time_limit(site):
    site.start()
    job = site.start_job()

    error = site.drain(f"node1 {BRIEF}", status=6).splitlines()[-1]
    assert "after waiting 8s: job backup" in error and "has not finished" in error
    site.finish_job()
    assert job.wait(120) == 0


@long
def test_the_old_replicas_of_a_failed_update_stay_until_it_is_rolled_back(site):
    site.start()
    scheduler, _ = site.serve("web", 2)
    before = site.settle("web", 2)
    site.add_agent()
    scheduler.terminate()
    scheduler.wait(60)
    scheduler, sees = site.serve("web", 2, "--update", ("false",))
    sees("Update failed")

    assert "has failed, and 2 old replicas" in site.mesos("agent drain node1 --plan --wait-healthy")
    assert "Roll it back" in site.drain(f"node1 {BRIEF}", status=6).splitlines()[-1]
    assert site.healthy("web") == before

    scheduler.terminate()
    scheduler.wait(60)
    site.serve("web", 2, "--update")
    assert site.drain(f"node1 {PATIENT}").count("Moving") == 2


@long
def test_an_update_completes_before_its_agent_is_deactivated(site):
    site.start()
    scheduler, _ = site.serve("web", 2)
    site.settle("web", 2)
    scheduler.terminate()
    scheduler.wait(60)

    gate = site.directory / "gate"
    script = f"until test -e {gate}; do sleep 0.5; done; touch ready; exec sleep 3600"
    site.serve("web", 2, "--update", ("sh", "-c", script))
    eventually(lambda: len(site.tasks("web")) == 3, 120, "a new replica is on node1", 0.3)
    site.add_agent()

    with site.mesos.running(f"agent drain node1 --yes {PATIENT}") as (process, sees):
        sees("Waiting for service web of framework web: its update")
        gate.touch()
        assert process.wait(400) == 0, sees("")
    assert list(site.healthy("web").values()) == ["node2"] * 2


@long
def test_a_replacement_that_never_comes_costs_one_replica_in_all(site):
    site.start(registry="replicated_log", agent_ping_timeout="3secs")
    scheduler, _ = site.serve("web", 3)
    site.settle("web", 3)
    site.add_agent()
    # With a survivor on node2, only the declared count holds the drain back.
    site.mesos("agent deactivate node1")
    site.mesos("task kill --yes --wait", min(site.healthy("web")))
    site.settle("web", 3)
    scheduler.send_signal(signal.SIGSTOP)

    assert site.drain(f"node1 {BRIEF}", status=6).count("Moving") == 1
    left = site.settle("web", 2)
    assert "2 of 3" in site.drain(f"node1 {BRIEF}", status=6)
    site.mesos("agent undrain node1")
    assert "2 of 3" in site.drain(f"node1 {BRIEF}", status=6)

    site.master.kill()
    site.master.start()
    site.settle("web", 2)
    assert "2 of 3" in site.drain(f"node1 {BRIEF}", status=6)
    assert site.healthy("web") == left

    scheduler.send_signal(signal.SIGCONT)
    site.drain(f"node1 {PATIENT}")
    assert list(site.healthy("web").values()) == ["node2"] * 3


@long
@pytest.mark.parametrize(("options", "resources"), [
    ("", "cpus:0.05;mem:1024"),
    ("", "cpus(other):4;mem:1024"),
    ("--on node1", "cpus:4;mem:1024"),
])
def test_no_replica_is_killed_if_two_have_no_room(site, options, resources):
    site.start()
    site.serve("web", 2, options)
    before = site.settle("web", 2)
    site.add_agent(resources=resources)

    output = site.drain(f"node1 {BRIEF}", status=6)
    assert "have no room" in output and "would lose all its replicas" in output
    assert site.healthy("web") == before
    assert "Moving" not in site.drain(f"node1 {PATIENT} --ignore web")


@long
@pytest.mark.parametrize(("release", "reason"), [
    ("upstream", "this master cannot kill single tasks"),
    ("ours", "you may not kill its tasks"),
])
def test_without_a_way_to_kill_the_whole_agent_is_drained_or_kept(site, release, reason):
    nobody = {"principals": {"type": "ANY"}, "framework_principals": {"type": "NONE"}}
    site.start(release, acls=json.dumps({"teardown_frameworks": [nobody]}))
    site.add_agent()
    site.serve("web", 2)
    assert sorted(site.settle("web", 2).values()) == ["node1", "node2"]

    assert reason in site.mesos("agent drain node1 --plan --wait-healthy")
    assert site.drain(f"node1 {PATIENT}").count(reason) == 1
    site.mesos("agent undrain node1")
    before = site.settle("web", 2)

    output = site.drain(f"node2 {BRIEF}", status=6)
    assert reason in output and "last healthy replica" in output
    assert site.healthy("web") == before


@long
def test_a_move_has_the_maximum_grace_period(site):
    site.start()
    stubborn = ("sh", "-c", "trap '' TERM; touch ready; exec sleep 3600")
    site.serve("web", 1, "--grace-period 1h", stubborn)
    site.settle("web", 1)
    site.add_agent()

    with takes(at_least=6):
        assert "Moving" in site.drain(f"node1 {PATIENT} --max-grace-period 6s")


@long
def test_the_moves_continue_under_a_new_leader(site):
    site.start(registry="replicated_log", agent_ping_timeout="3secs")
    site.serve("web", 3)
    site.settle("web", 3)
    site.add_agent()

    with site.mesos.running("agent drain node1 --yes --wait-healthy") as (process, sees):
        eventually(lambda: "node2" in site.healthy("web").values(), 120, interval=0.3)
        site.master.kill()
        since = time.time()
        site.master.start()
        assert process.wait(600) == 0, sees("")
    assert list(site.settle("web", 3).values()) == ["node2"] * 3
    assert site.fewest_healthy("web", since) == 2
