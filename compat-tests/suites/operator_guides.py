"""The guides on sharing a cluster and on maintenance, run as written. Only the master's port differs."""

import pytest

from harness import http
from harness.cli import Mesos
from harness.ensemble import run
from harness.v1_tasks import MULTI
from harness.waiting import eventually
from suites.manual_procedures import agent, blocks, master  # noqa: F401

pytestmark = [pytest.mark.ours_only("the manual is ours"), pytest.mark.needs("mesos", "mesos-master", "mesos-agent")]


@pytest.fixture
def follow(master, tmp_path):  # noqa: F811
    def run_blocks(page, *labels):
        script = "".join(block for label in labels for block in blocks(f"operate/{page}.md", f"sh {label}"))
        done = run(Mesos(tmp_path, master.address), script.replace("127.0.0.1:5050", master.address))
        assert done.returncode == 0, done.stderr
        return done.stdout

    return run_blocks


def offered_cpus(scheduler):
    return sum(one["scalar"]["value"] for offer in scheduler.offers() for one in offer["resources"] if one["name"] == "cpus")


def test_two_teams_are_offered_what_their_quota_allows(master, agents, schedulers, follow):  # noqa: F811
    agents(cpus=8, mem=8192)
    assert "batch" in follow("sharing", "weights", "quota")
    assert [(one["role"], one["weight"]) for one in http.get_json(master.address, "/weights")] == [("web", 3)]
    assert offered_cpus(schedulers(name="web", roles=["web"], capabilities=MULTI).subscribe()) == 4


def test_a_volume_is_created_on_a_reservation_and_both_are_released(master, agent, follow):  # noqa: F811
    volume = agent.work_dir / "volumes/roles/db/pg-data"
    follow("sharing", "reserve", "volume")
    eventually(volume.exists, 60, "the agent creates the volume")
    follow("sharing", "release")
    eventually(lambda: not volume.exists() and not agent.state()["reserved_resources"], 60, "the agent releases both")
