"""Doctor names work that does not get done, and remembers its findings."""

import json
import signal
import time

import pytest

from harness import http
from harness.cli import Mesos
from harness.ensemble import run
from harness.v1_tasks import dev, task
from harness.waiting import eventually

pytestmark = [pytest.mark.needs("mesos"), pytest.mark.ours_only("Apache Mesos has no such report")]
QUICK_ROUNDS = {"agent_ping_timeout": "1secs", "max_agent_ping_timeouts": 600}


def evidence(master, finding):
    return " ".join(line for one in http.get_json(master.address, "/doctor")["findings"] if one["id"] == finding for line in one["evidence"])


def test_an_outage_that_nobody_polled_is_logged_and_remembered_for_those_who_may_see_it(own_master, agents, schedulers, tmp_path):
    (acls := tmp_path / "acls").write_text("{}")
    master = own_master(acls=f"file://{acls}", **QUICK_ROUNDS)
    agent, shop, mesos = agents(of=master), dev(schedulers, of=master, name="shop").subscribe(), Mesos(tmp_path, master.address)
    offers = shop.offers()
    shop.launch(offers, [task("payments-1", offers[0], command={"value": "true", "user": "nobody"})])
    agent.wait("RunTaskMessage")
    for age in 100, 0:
        agent.status(shop.framework_id, "payments-1", "TASK_RUNNING", healthy=False, timestamp=time.time() - age)
    eventually(lambda: "Finding services_unhealthy started: service payments" in master.log(), 120)
    agent.status(shop.framework_id, "payments-1", "TASK_RUNNING", healthy=True)
    eventually(lambda: "Finding services_unhealthy cleared" in master.log(), 120)

    def remembered(options="--since 12h"):
        history = json.loads(run(mesos, f"mesos doctor -o json {options}").stdout)["history"]
        assert all(history["known_since"] <= one["started"] for one in history["episodes"])
        return [one["evidence"] for one in history["episodes"] if one["id"] == "services_unhealthy" and one["ended"] > one["started"]]

    [text] = remembered()
    assert "0 of 1 replicas are healthy" in text
    assert "WARNING services_unhealthy, cleared" in run(mesos, "mesos doctor --since 12h").stdout
    assert remembered("--since 0s") == remembered("--since 1h --ignore services_unhealthy") == []
    assert http.get(master.address, "/doctor?since=NaN").status == 400
    for user, shown in ("other", ["task payments-1"]), ("nobody", []):
        acls.write_text(json.dumps({"view_tasks": [{"principals": {"type": "NONE"}, "users": {"values": [user]}}]}))
        master.signal(signal.SIGHUP)
        eventually(lambda shown=shown: remembered() == shown, 60)
    assert "ACLs restrict your view" in run(mesos, "mesos doctor --since 12h").stdout


def test_a_whitelist_with_cr_line_ends_works_and_entries_without_an_agent_are_named(own_master, agents, schedulers, tmp_path):
    (hosts := tmp_path / "hosts").write_bytes(b"alder\rbirch # rack 2\r")
    master = own_master(whitelist=f"file://{hosts}")
    for name in "birch", "alder":
        agents(of=master, hostname=name)
    assert [offer["hostname"] for offer in dev(schedulers, of=master).subscribe().offers()] == ["alder"]
    machines = [{"hostname": name, "ip": "127.0.0.1"} for name in ("alder", "cedar")]
    window = {"machine_ids": machines, "unavailability": {"start": {"nanoseconds": 0}}}
    assert http.post_json(master.address, "/maintenance/schedule", {"windows": [window]}).status == 200
    text = evidence(master, "hosts_unmatched") + evidence(master, "agents_unused")
    assert [part in text for part in ('"birch # rack 2"', "is not on the", '"cedar"', "alder")] == [True, True, True, False]


def test_a_removal_that_waits_for_the_rate_limit_is_not_promised(own_master, agents):
    master = own_master(agent_removal_rate_limit="1/20mins")
    agent = agents(of=master)
    text = eventually(lambda: agent.disconnect() or evidence(master, "dead_agents"), 60)
    assert "waits for --agent_removal_rate_limit=1/20mins" in text
    assert "in about" not in text


def test_a_limit_below_the_size_of_a_task_is_named(own_master, agents, schedulers, tmp_path):
    master = own_master()
    agent, shop, mesos = agents(of=master), dev(schedulers, of=master).subscribe(), Mesos(tmp_path, master.address)
    offers = shop.offers()
    shop.launch(offers, [task("job", offers[0], mem=128)])
    agent.wait("RunTaskMessage")
    agent.status(shop.framework_id, "job", "TASK_FINISHED")
    shop.update_to("job", "TASK_FINISHED")
    mesos("quota set dev --limit mem:64 --force")
    assert "role dev is limited to 64 mem" in eventually(lambda: evidence(master, "quota_too_low"), 60)
    mesos("quota set dev --limit mem:128 --force")
    assert evidence(master, "quota_too_low") == ""


def test_a_framework_that_has_stopped_launching_is_named_without_an_alarm(own_master, agents, schedulers):
    master = own_master(**QUICK_ROUNDS)
    agent, shop = agents(of=master), dev(schedulers, of=master, name="shop").subscribe()
    offers = shop.offers()
    since = len(shop.events)
    shop.launch(offers, [task("invoice-1", offers[0])], filters={"refuse_seconds": 3600})
    agent.wait("RunTaskMessage")
    agent.status(shop.framework_id, "invoice-1", "TASK_FINISHED")
    shop.update_to("invoice-1", "TASK_FINISHED")
    shop.decline(shop.offers(since), refuse_seconds=3600)

    def is_named():
        return any("shop" in line and "idle or stuck" in line for line in http.get_json(master.address, "/doctor")["not_checked"])

    eventually(is_named, 60)
    assert "shop" not in json.dumps(http.get_json(master.address, "/doctor")["findings"])
    shop.call("SUPPRESS")
    eventually(lambda: not is_named(), 60)
