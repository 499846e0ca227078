"""The manual's recovery procedures, and mistakes in them, while a task runs."""

import json
import os
import shutil
import signal
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import http
from harness.batch import Batch
from harness.cli import Mesos
from harness.cluster import OurAgent, OurMaster
from harness.election import path, zookeeper  # noqa: F401
from harness.ensemble import Ensemble, run, wait_finding
from harness.long import long
from harness.procedures import follow
from harness.shown_output import step
from harness.waiting import eventually, never

pytestmark = [
    pytest.mark.basic,
    pytest.mark.ours_only("the manual is ours"),
    pytest.mark.needs("mesos", "mesos-master", "mesos-agent"),
]


@pytest.fixture
def start(daemons, zookeeper, path, tmp_path):  # noqa: F811
    return lambda **flags: Ensemble(daemons, zookeeper.url(path), tmp_path, **flags)


def test_masters_are_replaced_with_a_wrong_quorum_then_the_right_one_and_grow_to_five(start):
    site = start()
    site.start_agent()
    site.start_task()
    site.mesos("quota set dev --limit cpus:3")
    new = site.followers()[0]
    others = [master for master in site.masters if master is not new]
    new.stop()
    shutil.rmtree(new.work_dir / "replicated_log")
    new.flags["quorum"] = 1
    new.start()
    wait_finding(site.mesos, "quorum_wrong", f"({new.address}) has --quorum=1")
    eventually(lambda: "neither votes nor contends" in new.log())
    for master in others:
        master.stop()
    eventually(lambda: len(http.get_json(new.address, "/doctor")["masters"]) == 1, 60)
    never(new.points_to, 1, "the empty master leads")
    assert http.get_json(new.address, "/metrics/snapshot")["registrar/log/recovered"] == 0

    new.stop()
    new.flags["quorum"] = 2
    for master in [*others, new]:
        master.start()
    site.check_task()

    for master in site.masters:
        master.stop()
        master.flags["quorum"] = 3
        master.start()
    site.add(quorum=3)
    site.add(quorum=3)
    eventually(lambda: json.loads(run(site.mesos, "mesos doctor -o json").stdout)["failure_tolerance"] == 2, 90, "both have joined", interval=0.3)
    site.check_task()
    assert site.mesos.json("doctor --ignore disk_filling")["failure_tolerance"] == 2
    assert "cpus:3" in site.mesos("quota")


@long
def test_a_replacement_at_a_new_address_joins_once_the_old_master_has_left(start):
    site = start()
    site.start_agent()
    site.start_task()
    old, new = site.leader(), site.add()
    eventually(lambda: "ZooKeeper lists 4 masters" in old.log())
    eventually(lambda: "neither votes nor contends" in new.log())
    old.stop()
    site.check_task()


@pytest.mark.parametrize("order", ["drain", pytest.param("down", marks=long)])
def test_a_restore_brings_back_no_order_that_kills_tasks(start, tmp_path, order):
    site = start()
    mesos, backup = site.mesos, tmp_path / "registry.json"
    if order == "drain":
        site.start_agent()
        mesos("agent drain localhost --yes --wait=60s")
        mesos(f"registry backup {backup}")
        mesos("agent undrain localhost")
    else:
        mesos("maintenance schedule localhost=127.0.0.1")
        mesos("maintenance down localhost --yes")
        mesos(f"registry backup {backup}")
        mesos("maintenance up localhost")
        site.start_agent()
    site.start_task()
    for master in site.masters:
        master.stop()
    plan = f"registry restore {backup} --plan --work-dir {site.masters[0].work_dir}"
    assert "keeps its tasks" in mesos(plan)
    assert "KILLS the tasks" in mesos(plan, "--keep-drains")
    assert "has no replicated log" not in mesos(plan)
    assert "has no replicated log, as on a new machine" in mesos(plan + "-typo")
    mistyped = run(mesos, f"mesos registry restore {backup} --yes --work-dir {tmp_path}/typo")
    assert "has no replicated log" in mistyped.stderr
    assert "Restored" not in mistyped.stdout
    restore = step("guides/backup.md", "restore").script
    for master in site.masters:
        shutil.copy(backup, master.work_dir)
        run(mesos, restore.replace("/var/lib/mesos", str(master.work_dir))).check_returncode()
    for master in site.masters:
        master.start()
    site.leader()
    eventually(lambda: mesos.json("task list"), 60, interval=0.2)
    if order == "down":
        wait_finding(mesos, "maintenance_due", "still has 1 task")
        mesos("maintenance cancel localhost")
    site.check_task()
    assert mesos.json("agent show localhost")["state"] == {"drain": "deactivated", "down": "active"}[order]


@long
def test_the_remedies_for_a_dead_zookeeper_and_for_lost_disks_keep_a_task(start, zookeeper, tmp_path):  # noqa: F811
    site = start()
    mesos, backup = site.mesos, tmp_path / "registry.json"
    mesos("quota set dev --limit cpus:3")
    mesos(f"registry backup {backup}")
    site.start_agent()
    site.start_task()
    leader = site.leader()
    zookeeper.stop()
    wait_finding(mesos, "no_leader", "ZooKeeper")
    leader.wait_ended(60)
    zookeeper.start()
    leader.start()
    eventually(lambda: run(mesos, "mesos task list | grep db").returncode == 0, 90, interval=0.3)
    site.check_task()

    for master in site.followers():
        master.kill()
        shutil.rmtree(master.work_dir / "replicated_log")
    wait_finding(mesos, "quorum_lost")
    restore = step("guides/backup.md", "restore").script
    for master in site.masters:
        master.stop()
        shutil.copy(backup, master.work_dir)
        run(mesos, restore.replace("/var/lib/mesos", str(master.work_dir))).check_returncode()
    for master in site.masters:
        master.start()
    eventually(lambda: run(mesos, "mesos task list | grep db").returncode == 0, 90, interval=0.3)
    site.check_task()
    assert "cpus:3" in mesos("quota")


@long
def test_rebooting_and_readding_an_agent_end_only_its_own_tasks(daemons, tmp_path):
    master = daemons(OurMaster({"allocation_interval": "50ms"})).start()
    mesos, batch, quick = Mesos(tmp_path, master.address), Batch(master.address, "shop"), {"registration_backoff_factor": "10ms"}
    daemons(OurAgent(master.address, quick)).start()
    batch.start("neighbour", f"echo $$ >{tmp_path}/pid; exec sleep 600")
    mesos("agent deactivate localhost")
    agent = daemons(OurAgent(master.address, quick | {"hostname": "agent1"})).start()

    def drain(name):
        batch.start(name, "sleep 600")
        # A drain ends only when the framework has acknowledged the kill.
        with ThreadPoolExecutor() as pool:
            drained = pool.submit(follow, mesos, agent, "drain")
            assert batch.wait([name])[0]["state"] == "TASK_KILLED"
            drained.result()

    drain("before-reboot")
    agent.stop()
    (agent.work_dir / "meta/boot_id").unlink()
    (agent.work_dir / "meta/boot_id").write_text("00000000-0000-0000-0000-000000000000")
    agent.start(wait=False)
    eventually(lambda: "Re-registered with master" in agent.log(), 60)
    follow(mesos, agent, "undrain")
    drain("before-readd")
    agent.flags["resources"] = "cpus:1;mem:512"
    follow(mesos, agent, "readd")
    batch.start("afterwards", "sleep 600")
    assert batch.states("neighbour") == ["TASK_STARTING", "TASK_RUNNING"]
    os.kill(int((tmp_path / "pid").read_text()), 0)


def test_a_terminated_leader_resigns_and_ended_tasks_are_still_found(start):
    site = start(zk_session_timeout="60secs")
    site.start_agent()
    site.start_task()
    site.batch.launch(["crash"], "echo why; exit 7")
    site.batch.wait(["crash"])
    old, followers = site.leader(), site.followers()
    old.signal(signal.SIGTERM)
    assert old.wait_ended() == -signal.SIGTERM
    eventually(lambda: any(master.leads() for master in followers), 30, "a leader before the session expires")
    old.start()
    eventually(lambda: site.mesos.json("task list"), 60, interval=0.2)
    assert "why\n" in site.mesos("task logs crash")
    assert site.mesos.json("task show crash")["state"] == "TASK_FAILED"
    site.mesos("task logs nonsense", status=2)
