"""Genuine clusters of Apache Mesos 1.4 to 1.10 move to this build, back, and here again, as docs/migration.md says."""

import contextlib
import os

import pytest
from harness import http, messages, zookeeper
from harness.cli import Mesos
from harness.cluster import Cluster
from harness.long import long
from harness.preflight import preflight
from harness.waiting import Timeout, eventually
from harness.zookeeper import FollowingAgent
from suites.migration.support.migrating_cluster import OURS, eggs, migrating_cluster

RELEASES = ["1.4.3", "1.5.3", "1.6.2", "1.7.3", "1.8.1", "1.9.0", "1.10.0"]
pytestmark = [long, pytest.mark.ours_only("both builds take part"),
              pytest.mark.needs("mesos", "mesos-agent", "mesos-master", "mesos-preflight", *Cluster.HELPERS),
              pytest.mark.skipif(not os.access("/sys/fs/cgroup/freezer", os.W_OK), reason="no writable cgroups (version 1) of freezer"),
              pytest.mark.skipif(bool(zookeeper.missing()), reason=str(zookeeper.missing()))]


@pytest.fixture
def migration(daemons, tmp_path, release):
    if not (eggs(release) / ".complete").exists():
        pytest.skip(f"Apache Mesos {release} is not installed: compat-tests/clients.py says why")
    with migrating_cluster(daemons, daemons(zookeeper.ZooKeeper()).start().url(), tmp_path) as made:
        yield made


def set_quota(cluster, role):
    request = {"role": role, "force": True, "guarantee": messages.resources(cpus=4, mem=4096, disk=10000)}
    assert http.post_json(cluster.leader.address, "/master/quota", request).status == 200


def our_agent(cluster):
    """The arguments of mesos-preflight for our agent in the place of the cluster's."""
    return "agent", *FollowingAgent(cluster.zk, cluster.agent_flags, port=cluster.agent.port, directory=cluster.agent.directory).arguments()


@pytest.mark.parametrize("release", RELEASES)
def test_tasks_volumes_and_quota_survive_a_migration_a_rollback_and_another_migration(migration, release, tmp_path):
    cluster = migration
    has_new_quota = int(release.split(".")[1]) >= 9
    cluster.replace_masters(release)
    cluster.replace_agent(release)
    set_quota(cluster, "dev")
    expected = cluster.seen_by_master()
    assert expected["quota"] == ["dev"] and len(expected["agents"]) == 1

    def all_is_kept():
        with contextlib.suppress(Timeout):
            eventually(lambda: cluster.seen_by_master() == expected, 60)
        assert cluster.seen_by_master() == expected

    def launch(stage):
        expected.update(tasks=sorted(expected["tasks"] + cluster.launch(stage)), volumes=sorted([*expected["volumes"], stage]))
        all_is_kept()

    def replace(step, build):
        step(build)
        all_is_kept()

    launch("before")
    problems = preflight(*our_agent(cluster), status=1)["PROBLEM"]
    assert len(problems) == 3 and all(f"version {release}, is older than this agent: upgrade all masters first" in text for text in problems)
    replace(cluster.replace_masters, OURS)
    launch("under-our-masters")
    preflight(*our_agent(cluster), status=0)
    replace(cluster.replace_agent, OURS)
    launch("ours")

    set_quota(cluster, "new")
    rollback = f"--rollback-to={release}"
    problems = "\n".join(preflight(rollback, cluster.leader.process.pid, status=1)["PROBLEM"])
    assert "roll back all agents first" in problems and ("QUOTA_V2" in problems) != has_new_quota
    preflight(rollback, cluster.agent.process.pid, status=0)
    Mesos(tmp_path, cluster.leader.address)("quota remove new --yes")
    replace(cluster.replace_agent, release)
    preflight(rollback, cluster.leader.process.pid, status=0)
    replace(cluster.replace_masters, release)
    launch("rolled-back")

    replace(cluster.replace_masters, OURS)
    replace(cluster.replace_agent, OURS)
    cluster.finish(expected["tasks"])
    for stage in expected["volumes"]:
        assert (cluster.agent.work_dir / "volumes/roles/dev" / stage / "file").read_text() == f"{stage}\n"
