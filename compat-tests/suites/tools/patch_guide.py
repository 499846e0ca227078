"""The guide to patching machines, as an operator follows it."""

import shlex
import time

import pytest

from harness import privileges
from harness.batch import Batch
from harness.cluster import Cluster
from harness.long import long
from harness.ports import free_port
from harness.procedures import printed
from harness.shown_output import step
from harness.waiting import eventually
from suites.tools.support.load_balancer import LoadBalancer, needs_haproxy
from suites.tools.support.patching import GUIDE, boot, patch_round, shut_down, start_machines
from suites.tools.support.run_site import site  # noqa: F401

# ruff: noqa: F811
pytestmark = [
    long,
    privileges.needs(privileges.USERS),  # The canary runs as `nobody`.
    pytest.mark.needs("mesos", *Cluster.HELPERS),
    pytest.mark.ours_only("Apache Mesos cannot kill single tasks"),
]
HOSTS = ["node1", "node2", "node3"]


def follow(site, label, page=GUIDE):
    block = step(page, label)
    block.check(printed(site.mesos, block.script.strip()), optional=["^Waiting"])


def test_three_machines_are_patched(site):
    start_machines(site, reserved="")
    follow(site, "db-volumes")
    for name in ("db", "web"):
        # Without `mesos run` and the final `&`.
        site.run("", *shlex.split(step(GUIDE, name).script.replace("\\\n", ""))[2:-1])
        site.settle(name, 3)

    since = time.time()
    for label in ("services", "plan", "drain"):
        follow(site, label)

    shut_down(site, "node1")
    boot(site, "node1")
    follow(site, "undrain")
    follow(site, "verify")

    block = step(GUIDE, "run-round")
    block.check(patch_round(site, block.script))
    assert [site.fewest_healthy(name, since) for name in ("db", "web")] == [2, 2]
    for host in HOSTS:
        rows = site.nodes[host].agent.work_dir / "volumes/roles/db/db-data/rows"
        launched = [one for one in site.tasks("db") if site.hostnames[one["slave_id"]] == host]
        assert sorted(rows.read_text().split()) == sorted(one["id"] for one in launched)

    site.mesos("agent deactivate node1")
    follow(site, "undo")
    assert {agent["state"] for agent in site.mesos.json("agent list")} == {"active"}


@pytest.mark.open_cluster("simulated agents have no TLS")
def test_the_script_continues_while_agents_run_different_versions(agents, site):
    site.start()
    agents(of=site.master, version="1.9.0")
    assert "node1" in printed(site.mesos, "mesos doctor || true").partition("version_skew")[2]

    assert "is reactivated" in patch_round(site, "sh patch-round node1")


@needs_haproxy
def test_the_load_balancer_disregards_a_namesake_in_another_framework(site):
    port = free_port(keep=True)
    site.start(agents=0)
    site.add_agent(resources=f"cpus:2;mem:1024;ports:[{port}-{port}]")
    site.serve("web", 1, "--port")
    site.settle("web", 1)
    (own,) = site.mesos.json("service show web")["addresses"]

    namesake = Batch(site.master.address, "reports")
    namesake.start("web", "sleep 3600")

    with LoadBalancer(site.mesos, "web") as balancer:
        assert balancer.wait_for_servers(1) == {f"{own['ip']}:{own['ports'][0]}"}


def test_a_replica_is_moved_by_hand_and_its_new_rack_is_drained(site):
    site.start()
    site.serve("web", 2)
    site.mesos.environment["TASK"] = min(site.settle("web", 2))
    site.add_agent(attributes="rack:r2")

    follow(site, "move")
    assert sorted(site.healthy("web").values()) == ["node1", "node2"]

    for label in ("rack", "rack-back"):
        follow(site, label, "guides/maintenance.md")
    assert list(site.healthy("web").values()) == ["node1"] * 2


@pytest.mark.parametrize("way", ["second replica", "update"])
def test_a_single_replica_keeps_serving(site, way):
    site.start()
    scheduler, _ = site.serve("web", 1)
    site.settle("web", 1)
    site.add_agent()

    since = time.time()
    scheduler.terminate()
    scheduler.wait(60)
    if way == "update":
        site.mesos("agent deactivate node1")
        _, sees = site.serve("web", 1, "--update --env ROUND=1")
        eventually(lambda: "Update complete" in sees(""), 180, interval=1)
    else:
        site.serve("web", 2)
        site.settle("web", 2)

    site.drain("node1 --wait-healthy --min-healthy=0s")
    assert site.fewest_healthy("web", since) == 1
