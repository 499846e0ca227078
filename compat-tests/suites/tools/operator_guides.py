"""The guides on requirements, sharing a cluster and maintenance, run as written. Only the master's address and directory differ."""

import re
import resource
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import http
from harness.batch import Batch
from harness.cli import Mesos
from harness.cluster import OurAgent
from harness.ensemble import run
from harness.procedures import agent, blocks, master, printed  # noqa: F401
from harness.shown_output import step
from harness.v1_tasks import MULTI
from harness.waiting import eventually

pytestmark = [pytest.mark.ours_only("the manual is ours"), pytest.mark.needs("mesos", "mesos-master", "mesos-agent")]


@pytest.fixture
def mesos(master, tmp_path):  # noqa: F811
    return Mesos(tmp_path, master.address)


@pytest.fixture
def follow(master, mesos, tmp_path):  # noqa: F811
    def run_blocks(page, *labels):
        script = "".join(block for label in labels for block in blocks(f"{page}.md", f"sh {label}"))
        done = run(mesos, re.sub(r"(127\.0\.0\.1|master1):5050", master.address, script).replace("/var/lib/mesos", str(tmp_path)))
        assert done.returncode == 0, done.stderr
        return done.stdout

    return run_blocks


def test_the_checks_of_the_requirements_show_ports_descriptors_and_disk(agent, follow):  # noqa: F811
    assert follow("reference/requirements", "ports") == f"{agent.address} is reachable\n"
    found = dict(line.split() for line in follow("reference/requirements", "descriptors").splitlines())
    assert 0 < float(found["process_open_fds"]) < float(found["process_max_fds"]) == min(resource.getrlimit(resource.RLIMIT_NOFILE)[1], 1 << 20)
    assert "100+0 records out" in follow("reference/requirements", "disk")


def offered_cpus(scheduler):
    return sum(one["scalar"]["value"] for offer in scheduler.offers() for one in offer["resources"] if one["name"] == "cpus")


def test_two_teams_are_offered_what_their_quota_allows(master, agents, schedulers, follow, mesos):  # noqa: F811
    agents(cpus=8, mem=8192)
    for label in "weights", "quota", "check":
        block = step("guides/share.md", label)
        block.check(printed(mesos, block.script))
    assert [(one["role"], one["weight"]) for one in http.get_json(master.address, "/weights")] == [("web", 3)]
    assert offered_cpus(schedulers(name="web", roles=["web"], capabilities=MULTI).subscribe()) == 4

    follow("guides/share", "undo")
    assert all(one["weight"] == 1 for one in http.get_json(master.address, "/weights"))
    assert "cpus" not in follow("guides/share", "check")


def test_a_volume_is_created_on_a_reservation_and_both_are_released(master, agent, follow):  # noqa: F811
    volume = agent.work_dir / "volumes/roles/db/pg-data"
    follow("guides/share", "reserve", "volume")
    eventually(volume.exists, 60, "the agent creates the volume")
    step("guides/share.md", "reserved").check(lambda: follow("guides/share", "reserved"))
    step("guides/share.md", "release").check(follow("guides/share", "release"))
    eventually(lambda: not volume.exists() and not agent.state()["reserved_resources"], 60, "the agent releases both")


def test_a_rack_is_drained_and_returns_with_its_ids_while_another_keeps_its_task(master, daemons, follow, mesos):  # noqa: F811
    batch = Batch(master.address, "shop")

    def start(name, rack):
        return daemons(OurAgent(master.address, {"hostname": name, "attributes": f"rack:{rack}", "registration_backoff_factor": "10ms"})).start()

    def states():
        return {one["id"]: one["state"] for one in mesos.json("agent list --all")}

    rack = [start("node1", "r1")]
    batch.start("moves", "sleep 600")
    rack.append(start("node2", "r1"))
    start("node3", "r2")
    before = states()
    assert "moves" in follow("guides/maintenance", "announce", "prepare")
    batch.start("stays", "sleep 600")
    with ThreadPoolExecutor() as pool:  # The framework must acknowledge the kill meanwhile.
        drained = pool.submit(follow, "guides/maintenance", "empty")
        assert batch.wait(["moves"])[0]["state"] == "TASK_KILLED"
        drained.result()
    for one in rack:
        one.stop()
        one.start(wait=False)
        eventually(lambda one=one: "Re-registered with master" in one.log(), 60, "the agent is back")
    assert sorted(states().values()) == ["active", "drained", "drained"]
    follow("guides/maintenance", "finish")
    assert (states(), batch.states("stays")[-1]) == (before, "TASK_RUNNING")
    assert http.get_json(master.address, "/maintenance/schedule") == {}
