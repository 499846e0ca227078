"""`mesos agent undrain --wait-healthy` ends a patch round for a reason, and for no other."""

import os
import shutil
import signal

import pytest

from harness import http, privileges
from harness.cli import Mesos
from harness.cluster import Cluster, OurMaster
from harness.long import long
from harness.takeover import RELEASED
from harness.waiting import eventually
from suites.tools.support.counted_services import Database
from suites.tools.support.faulty_agent import mounted
from suites.tools.support.patching import boot, patch_round, shut_down, start_machines
from suites.tools.support.run_site import site  # noqa: F401

# ruff: noqa: F811
pytestmark = [
    pytest.mark.needs("mesos", *Cluster.HELPERS),
    pytest.mark.ours_only("the command is ours"),
]
PATIENT = "--wait-healthy=3m --min-healthy=0s"
BRIEF = "--wait-healthy=10s --min-healthy=0s"
ROUND = "sh patch-round node1 node2"


def states(site):
    return {agent["hostname"]: agent["state"] for agent in site.mesos.json("agent list")}


def failed_round(site, start, status, limit="20s"):
    """Returns the error. The second machine must be untouched."""
    output = patch_round(site, ROUND, start, status, limit)
    assert states(site)["node2"] == "active", output
    return output.splitlines()[-1]


def test_an_agent_that_the_master_still_lists_is_awaited_and_so_is_its_replica(site):
    site.start(agents=2)
    site.serve("cache", 1, "--on node1")
    site.settle("cache", 1)
    site.drain(f"node1 {PATIENT}")

    agent = site.nodes["node1"].agent
    agent.signal(signal.SIGSTOP)
    try:
        assert "it is not back" in site.mesos(f"agent undrain node1 {BRIEF}", status=6)
        assert states(site)["node1"] == "drained"
    finally:
        agent.signal(signal.SIGCONT)

    (result,) = site.mesos.json(f"agent undrain node1 {PATIENT}")["agents"]
    assert result["result"] == "reactivated"
    assert list(site.healthy("cache").values()) == ["node1"]

    assert "is not drained" in site.mesos(f"agent undrain node1 {BRIEF}", status=1)
    assert "already active" in site.mesos(f"agent undrain {result['id']} {PATIENT}")
    assert "names" in site.mesos(f"agent undrain --attribute rack:r1 {BRIEF}", status=1)


@privileges.needs(privileges.USERS)
def test_a_failed_canary_deactivates_the_agent_and_an_untested_agent_is_no_success(site):
    site.start()
    site.drain(f"node1 {PATIENT}")
    undrain = f"agent undrain node1 {PATIENT} --canary"

    assert "could not subscribe" in site.mesos(f"{undrain} --canary-role=a//b", status=6)
    assert states(site) == {"node1": "drained"}

    assert "The canary failed on node1" in site.mesos(f"{undrain} --canary-command=false", status=1)
    assert states(site) == {"node1": "deactivated"}

    assert "is reactivated" in site.mesos(undrain)
    ends = sorted(task["state"] for task in site.tasks("mesos-undrain-canary"))
    assert ends == ["TASK_FAILED", "TASK_FINISHED"]

    site.add_agent(resources="cpus:1;mem:16")
    site.mesos("agent deactivate node2")
    error = site.mesos(f"agent undrain node2 {PATIENT} --canary", status=6)
    assert "node2 was not tested: The agent is full" in error
    assert states(site) == {"node1": "active", "node2": "active"}
    assert site.mesos.json("framework list") == []


@privileges.needs(privileges.MOUNTS)
def test_an_agent_whose_disk_is_full_stays_drained_but_one_that_is_filling_does_not(site):
    def fill(path, percent):
        with path.open("wb") as file:
            os.posix_fallocate(file.fileno(), 0, (percent << 20) - shutil.disk_usage(path).used)
        eventually(lambda: f"{percent} % of the space" in doctor(), 60, interval=0.5)

    def doctor():
        return http.get(site.master.address, "/doctor").text

    with mounted(site.directory / "disk", "-t", "tmpfs", "-o", "size=100m", "small") as disk:
        site.start(agents=0)
        site.add_agent(work_dir=disk / "work")
        site.drain(f"node1 {PATIENT}")

        fill(disk / "packages", 99)
        assert "disk_filling" in site.mesos(f"agent undrain node1 {PATIENT}", status=1)
        assert states(site) == {"node1": "drained"}

        fill(disk / "packages", 95)
        assert "is reactivated" in site.mesos(f"agent undrain node1 {PATIENT}")


@long
def test_the_round_stops_at_a_machine_that_does_not_return(site):
    site.start(agents=2)
    error = failed_round(site, lambda *_: None, 6)
    assert "agent node1" in error and "No agent was reactivated" in error


@long
def test_the_round_stops_at_a_new_id_also_if_the_master_has_forgotten_the_old_one(site):
    def boot_with_more_memory(site, host):
        site.nodes[host].agent.flags["resources"] = "cpus:3;mem:3000"
        boot(site, host)

    site.start(agents=2)
    assert "new ID" in failed_round(site, boot_with_more_memory, 1, "3m")

    eventually(lambda: states(site)["node1"] == "active", 60, interval=0.3)
    assert "new ID" in site.mesos(f"agent undrain node1 {PATIENT}", status=1)


@long
@pytest.mark.skipif(not shutil.which("docker"), reason="not installed: docker")
def test_the_round_stops_at_a_machine_whose_docker_is_dead(site):
    def boot_without_docker(site, host):
        socket = site.directory / "docker.sock"
        site.nodes[host].agent.flags |= {"containerizers": "docker,mesos", "docker_socket": socket}
        boot(site, host)

    site.start(agents=2)
    assert "Docker" in failed_round(site, boot_without_docker, 6)
    site.nodes["node1"].agent.wait_logged("Waiting for the Docker daemon")
    assert states(site)["node1"] != "active"


@long
@privileges.needs(privileges.MOUNTS)
def test_an_agent_whose_disk_has_failed_stays_drained(site):
    site.start()
    site.drain(f"node1 {PATIENT}")

    with mounted(site.nodes["node1"].agent.work_dir, "-t", "tmpfs", "-o", "ro", "failed"):
        eventually(lambda: "disk_read_only" in site.mesos("master status"), 60, interval=0.5)
        assert "disk_read_only" in site.mesos(f"agent undrain node1 {PATIENT}", status=1)
    assert states(site) == {"node1": "drained"}


@long
@privileges.needs(privileges.USERS)
@pytest.mark.open_cluster("the volumes have no principal")
@pytest.mark.parametrize("is_declared", [True, False])
def test_an_undrain_fails_while_the_single_database_stays_down(site, is_declared):
    start_machines(site)
    database = Database(site, ["node1"], is_declared)
    database.avoided.add("node1")
    if is_declared:
        error = failed_round(site, boot, 6, "60s")
    else:
        site.mesos("agent drain node1 --yes --wait=3m")
        error = site.mesos("agent undrain node1 --wait-healthy=30s", status=6)
    assert "service db of framework shop: on the undrained agent, 0 of 1" in error

    again = error.partition("To wait again, run 'mesos ")[2].partition("'")[0]
    assert "already active" in site.mesos(f"{again} --ignore db")
    database.avoided.clear()
    site.mesos(f"{again} --min-healthy=0s")
    assert list(site.healthy("db").values()) == ["node1"] and database.has_all_rows(site)


@long
def test_a_replica_is_awaited_although_the_new_leader_has_never_heard_of_it(site):
    site.start(agents=2, registry="replicated_log", quorum=1)
    scheduler, _ = site.serve("cache", 1, "--on node1")
    site.settle("cache", 1)
    site.drain(f"node1 {PATIENT}")

    # Neither the scheduler nor the other agent returns in time.
    scheduler.send_signal(signal.SIGSTOP)
    site.nodes["node2"].agent.kill()
    shut_down(site, "node1")
    site.master.kill()
    site.master.start()
    boot(site, "node1")

    with site.mesos.running("agent undrain node1 --wait-healthy=5m") as (process, sees):
        sees("is reactivated")
        sees("Waiting for service cache")
        assert site.tasks("cache") == []

        site.master.kill()
        site.master.start()
        scheduler.send_signal(signal.SIGCONT)
        assert process.wait(400) == 0, sees("")
    assert list(site.healthy("cache").values()) == ["node1"]


@long
def test_a_replica_is_awaited_although_a_busy_leader_has_forgotten_it(site):
    site.start(max_completed_tasks_per_framework=0)
    scheduler, _ = site.serve("cache", 1, "--on node1")
    site.settle("cache", 1)
    site.drain(f"node1 {PATIENT}")
    assert site.tasks("cache") == []

    scheduler.send_signal(signal.SIGSTOP)
    assert "service cache" in site.mesos(f"agent undrain node1 {BRIEF}", status=6)


@long
def test_under_apaches_master_the_command_says_what_it_could_not_check(site):
    site.start("upstream")
    site.mesos("agent drain node1 --yes --wait=3m")
    shut_down(site, "node1")

    with site.mesos.running(f"agent undrain node1 {PATIENT}") as (process, sees):
        sees("Waiting for agent")
        boot(site, "node1")
        assert process.wait(400) == 0, sees("")
        sees("Not checked: the disks and Docker of node1")
    assert states(site) == {"node1": "active"}


@long
@pytest.mark.skipif(
    not RELEASED.exists(), reason="COMPAT_RELEASED is not set: scripts/test --release sets it"
)
def test_a_master_of_the_last_release_confirms_the_disks(site):
    master = OurMaster()
    master.program = RELEASED / "mesos-master"
    site.master = site.daemons(master.start())
    site.mesos = Mesos(site.directory, master.address)
    site.add_agent()
    site.drain(f"node1 {PATIENT}")

    with site.mesos.running(f"agent undrain node1 {PATIENT}") as (process, sees):
        assert process.wait(400) == 0, sees("")
        assert "Not checked" not in sees("")
