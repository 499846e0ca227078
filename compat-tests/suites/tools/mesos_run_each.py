"""`replicas = "each"` keeps one replica on each machine, and absent machines hold nothing up."""
# ruff: noqa: F811

import json

import pytest

from harness import http, messages
from harness.cluster import Cluster
from harness.long import long
from harness.procedures import blocks
from harness.sim_agent import SimAgent
from harness.waiting import eventually
from suites.tools.support.patching import patch_round, start_machines
from suites.tools.support.run_site import site  # noqa: F401
from suites.tools.support.service_files import SECONDS, USER

pytestmark = pytest.mark.needs("mesos", *Cluster.HELPERS)
DRAIN = "--wait-healthy=2m --min-healthy=0s"


def deploy(site, keys="", replicas='"each"'):
    """The guide's service, with further keys. The first call starts the process."""
    table = blocks("guides/services.md", "toml each")[0].replace('"nobody"', f'"{USER}"')
    file, control = site.directory / "services.toml", site.directory / "c"
    is_running = file.exists()
    file.write_text(table.replace('"each"', replicas) + f'health-cmd = "true"\n{keys}\n')
    if is_running:
        site.mesos(f"service reload --control {control}")
    else:
        site.stack.enter_context(site.mesos.running(f"run --file {file} --control {control}"))


def wait(site, limit="2m", status=0):
    return site.mesos(f"service diff {site.directory}/services.toml --wait={limit}", status=status)


def await_listed(site, **fields):
    def is_listed():
        services = site.mesos.json("service list")
        return any(one["name"] == "monitor" and fields.items() <= one.items() for one in services)

    eventually(is_listed, SECONDS, f"a service with {fields}", 0.5)


def hosts(site, count):
    return sorted(site.settle("monitor", count).values())


def test_machines_with_gpus_or_in_other_regions_get_one_replica_for_each_host_name(site, target):
    def domain(region):
        return {"fault_domain": {"region": {"name": region}, "zone": {"name": "a"}}}

    def join(hostname, region="home", **more):
        address, kind = site.master.address, domain(region)
        agent = SimAgent(address, hostname=hostname, domain=kind, task_reply="TASK_RUNNING", **more)
        site.stack.callback(agent.close)
        agent.register()
        site.hostnames[agent.slave_id] = hostname

    site.start(target, agents=0, domain=json.dumps(domain("home")))
    join("twin")
    join("twin")
    join("gpu", reserved=[messages.scalar("gpus", 1.0)])
    site.run("--name monitor --replicas each -- true")
    await_listed(site, wanted=2, healthy=2)

    join("far", region="away")
    await_listed(site, wanted=3, healthy=3)
    placed = [site.hostnames[task["slave_id"]] for task in site.tasks("monitor")]
    assert sorted(placed) == ["far", "gpu", "twin"]


@pytest.mark.ours_only("Apache's agent kills all tasks of a drain together")
def test_a_drain_kills_the_replica_when_the_other_tasks_have_ended(site):
    def states():
        return {task["name"]: task["state"] for task in site.tasks()}

    site.start()
    trapped, done = site.directory / "trapped", site.directory / "done"
    script = f"trap '' TERM; touch {trapped}; until test -e {done}; do sleep 0.1; done"
    site.run("--name db --replicas 1 --grace-period 10m -- sh -c", script)
    site.run("--name monitor --replicas each -- sleep 3600")
    running = {"db": "TASK_RUNNING", "monitor": "TASK_RUNNING"}
    eventually(lambda: trapped.exists() and states() == running, SECONDS, interval=0.2)

    site.drain("node1")
    eventually(lambda: states()["db"] == "TASK_KILLING", SECONDS, interval=0.2)
    site.nodes["node1"].agent.restart(executor_reregistration_timeout="15secs")
    done.touch()
    eventually(lambda: states()["monitor"] == "TASK_KILLED", SECONDS, interval=0.2)

    (db,), (monitor,) = site.tasks("db"), site.tasks("monitor")
    killing = next(one for one in monitor["statuses"] if one["state"] == "TASK_KILLING")
    assert db["statuses"][-1]["timestamp"] <= killing["timestamp"]
    eventually(lambda: site.mesos.json("agent list")[0]["state"] == "drained", SECONDS)


@long
def test_each_matching_host_gets_one_replica_and_only_a_full_one_is_missed(site, target):
    site.start(target, agents=0)
    site.add_agent(attributes="rack:other")
    deploy(site, 'on = "rack:a"\nmem = 256')
    await_listed(site, state="no-agent", wanted=0, per_host=True)
    assert "no active agent matches" in wait(site, status=1)
    assert "no active agent matches" in site.mesos("service show monitor --wait", status=1)

    # The master's list shows only the last value of a repeated attribute.
    site.add_agent(attributes="rack:a;rack:b")
    site.add_agent(attributes="rack:a")
    site.add_agent(attributes="rack:a", resources="cpus:1;mem:128")
    await_listed(site, wanted=3, healthy=2)
    assert hosts(site, 2) == ["node2", "node3"]
    assert "none runs on node4" in wait(site, "3s", status=6)
    full = "on node4, no offer has"
    eventually(lambda: full in site.mesos("service show monitor"), SECONDS, full, 1)

    before = site.healthy("monitor")
    site.mesos("agent deactivate node3 node4")
    await_listed(site, state="healthy", wanted=2, healthy=2)
    site.nodes["node2"].agent.kill()
    await_listed(site, state="healthy", wanted=1, healthy=1)
    wait(site)
    assert {task["id"] for task in site.tasks("monitor")} == before.keys()


@long
def test_a_drained_machine_holds_up_no_update_and_no_drain_and_gets_the_new_version(site, target):
    site.start(target, agents=3)
    deploy(site, 'unique = "hostname"')
    old = site.settle("monitor", 3)
    assert "no replacement is outstanding" in site.drain(f"node3 {DRAIN}")

    deploy(site, 'unique = "hostname"\nenv = { RELEASE = "2" }')
    wait(site)
    assert hosts(site, 2) == ["node1", "node2"] and not old.keys() & site.healthy("monitor").keys()
    site.drain(f"node1 {DRAIN}")
    assert "its last replica" in site.drain("node2 --wait-healthy=8s --min-healthy=0s", status=6)

    site.mesos(f"agent undrain node1 node2 node3 {DRAIN}")
    new = site.healthy("monitor")
    assert sorted(new.values()) == ["node1", "node2", "node3"]

    # The step before a rollback restarts nothing.
    deploy(site, 'unique = "hostname"\nenv = { RELEASE = "2" }', replicas="3")
    await_listed(site, state="healthy", wanted=3, per_host=False)
    assert site.healthy("monitor") == new and len(site.tasks("monitor")) == 3 + 2 + 2


@long
@pytest.mark.ours_only("Apache's master cannot move single replicas, and has no doctor")
def test_a_patch_round_stops_each_replica_last_and_brings_it_back(site):
    start_machines(site)
    deploy(site)
    site.serve("web", 3)
    assert hosts(site, 3) == ["node1", "node2", "node3"]
    site.settle("web", 3)

    assert "Moving service monitor" not in patch_round(site, "sh patch-round node1 node2 node3")
    assert sorted(site.healthy("monitor").values()) == ["node1", "node2", "node3"]
    assert len(site.tasks("monitor")) == 6

    def first_end(name, host):
        tasks = [task for task in site.tasks(name) if site.hostnames[task["slave_id"]] == host]
        return min(one["statuses"][-1]["timestamp"] for one in tasks if "KILLED" in one["state"])

    assert all(first_end("web", host) < first_end("monitor", host) for host in site.nodes)
    findings = http.get_json(site.master.address, "/doctor")["findings"]
    assert "monitor" not in str(findings)
