"""Doctor, the gate, `mesos service` and the web UI use the labels for jobs and wanted replicas."""
# ruff: noqa: F811

import itertools
import json
import signal
import time

import pytest

from harness import http
from harness.batch import Batch
from harness.browser import chromium, window  # noqa: F401
from harness.cli import Mesos
from harness.ensemble import run
from harness.long import long
from harness.v1_tasks import dev
from harness.waiting import eventually
from suites.tools.support.pages import expect, rows

pytestmark = [pytest.mark.needs("mesos"), pytest.mark.ours_only("the tools are ours")]
REPLICAS = "mesos.service.replicas"


def labels(pairs):
    return {"labels": [{"key": key, "value": str(value)} for key, value in pairs.items()]}


def counts(**wanted):
    return labels({f"{REPLICAS}.{name}": count for name, count in wanted.items()})


def declare(scheduler, **wanted):
    info = scheduler.framework | {"labels": counts(**wanted)}
    scheduler.call("UPDATE_FRAMEWORK", expect=200, update_framework={"framework_info": info})


def named(master, finding, field="service"):
    findings = http.get_json(master.address, "/doctor")["findings"]
    objects = [item for one in findings if one["id"] == finding for item in one["objects"]]
    return sorted(item[field] for item in objects)


def reregister(agent, scheduler, tasks):
    """Each task is a name, a state, an age in seconds, and labels."""
    listed = []
    for number, (name, state, age, pairs) in enumerate(tasks):
        identity = (scheduler.framework_id, f"{name}-{number}", state)
        status = agent.status_message(*identity, timestamp=time.time() - age)[1].update.status
        task = agent.task(*identity, cpus=0.1, mem=32, role="dev", statuses=[status])
        listed.append(task | {"name": name, "labels": labels(pairs), "user": "nobody"})
    agent.reregister(tasks=listed, frameworks=[scheduler.framework])


def test_all_tools_show_missing_replicas_and_no_jobs(
    own_master, agents, schedulers, window, tmp_path
):
    (acls := tmp_path / "acls").write_text("{}")
    master = own_master(acls=f"file://{acls}")
    mesos = Mesos(tmp_path, master.address)
    shop = dev(schedulers, of=master, name="shop", labels=counts(web=6, mail=1, odd="x"))
    tasks = [("web", "TASK_RUNNING", 7200, {REPLICAS: 2})] * 2
    tasks += [("queue", "TASK_RUNNING", 7200, {REPLICAS: 2})]
    tasks += [("store", "TASK_RUNNING", age, {REPLICAS: 2}) for age in (7200, 60)]
    tasks += [("typo", "TASK_FAILED", 60, {"mesos.job": "true"})] * 5
    reregister(agents(of=master, register=False, slave_id="S1"), shop.subscribe(), tasks)

    window.open(f"http://{master.address}/#/services")
    shown = [("mail", "0 of 1"), ("web", "2 of 6"), ("queue", "1 of 2"), ("store", "2 of 2")]
    expect(lambda: rows(window, "services", [0, 3]), shown)

    eventually(lambda: named(master, "services_unhealthy"), 120, interval=2)
    assert named(master, "services_unhealthy") == ["mail", "queue", "web"]
    assert named(master, "crash_loop") == []
    report = run(mesos, "mesos doctor").stdout
    assert "2 of 6 replicas are running; 4 have not been launched" in report
    assert "docs/runbooks/service-unhealthy.md" in report.partition("Runbook: ")[2]

    listed = [(one["state"], one["wanted"]) for one in mesos.json("service list")]
    assert listed == [("down", 1), ("unhealthy", 2), ("healthy", 2), ("unhealthy", 6)]
    assert [one["name"] for one in mesos.json("service list --all") if one["declared_job"]] == ["typo"]
    table = [line.split()[2:4] for line in mesos("service list").splitlines()]
    assert table[3:] == [["running", "2/2"], ["unhealthy", "2/6"]]

    window.click("Mesos")
    expect(lambda: rows(window, "trouble", [0, 3]), shown[:3])
    window.picture("missing-replicas")
    window.click("mail")
    window.see("Service mail\nWarning: ", 60)

    hidden = {"principals": {"type": "NONE"}, "users": {"values": ["nobody"]}}
    acls.write_text(json.dumps({"view_tasks": [hidden]}))
    master.signal(signal.SIGHUP)
    expect(lambda: named(master, "services_unhealthy"), [])


@long
def test_doctor_notices_a_new_count_although_no_task_changes(own_master, agents, schedulers):
    master = own_master(agent_ping_timeout="1secs", max_agent_ping_timeouts=600)
    shop = dev(schedulers, of=master, labels=counts(web=1)).subscribe()
    agent = agents(of=master, register=False, slave_id="S1")
    reregister(agent, shop, [("web", "TASK_RUNNING", 7200, {})])
    eventually(lambda: "Finding offers_hoarded started" in master.log(), 120, "a round has run")

    changed = time.monotonic()
    workers = itertools.count()

    def scale_another_service():
        declare(shop, web=2, workers=next(workers))
        return named(master, "services_unhealthy")

    assert eventually(scale_another_service, 120, interval=0.5) == ["web"]
    assert time.monotonic() - changed > 29.9

    declare(shop, web=1)
    expect(lambda: named(master, "services_unhealthy"), [])


@long
def test_the_gate_waits_for_a_declared_replica_without_a_health_check(start_cluster, tmp_path):
    master = start_cluster().master
    mesos = Mesos(tmp_path, master.address)
    shop = Batch(master.address, "shop", labels=counts(web=1))
    shop.start("web-1", f"until [ -e {tmp_path}/crash ]; do sleep 0.2; done; exit 1")
    mesos("migrate snapshot", f"{tmp_path}/before.json")

    (tmp_path / "crash").touch()
    shop.scheduler.update_to("web-1", "TASK_FAILED")
    refused = run(mesos, f"mesos migrate verify {tmp_path}/before.json --wait=3s")
    assert refused.returncode != 0
    assert "0 of 1 replicas are running" in refused.stdout

    shop.start("web-2", "exec sleep 900")
    mesos("migrate verify --wait=60s", f"{tmp_path}/before.json")


def test_learning_of_a_teardown_is_no_finding_but_ignoring_it_is(own_master, schedulers):
    master = own_master()
    for name, attempts in ("learns", 1), ("stuck", 2):
        scheduler = dev(schedulers, of=master, name=name).subscribe()
        scheduler.call("TEARDOWN")
        scheduler.wait_end()
        call = {"type": "SUBSCRIBE", "framework_id": {"value": scheduler.framework_id}}
        call["subscribe"] = {"framework_info": scheduler.framework}
        for _ in range(attempts):
            assert "removed" in http.post_json(master.address, "/api/v1/scheduler", call).text

    refused = eventually(lambda: named(master, "schedulers_refused", "name"), 120, interval=1)
    assert refused == ["stuck"]
