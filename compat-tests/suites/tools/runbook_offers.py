"""The runbooks for offers and roles: each outage is caused, diagnosed and repaired."""

# ruff: noqa: F811

import itertools
import time

from harness.long import long
from harness.v1_scheduler import V1Scheduler
from harness.v1_tasks import MULTI
from harness.waiting import eventually
from suites.tools.support.runbook_frameworks import (
    MASTER,
    MASTERS,
    create_volume,
    operate,
    reserve,
    size,
)
from suites.tools.support.runbook_site import MARKS, shared_site, site  # noqa: F401

pytestmark = [*MARKS, long]


def start_job(site, page, reason):
    """Starts the page's job, which must wait for this reason."""
    site.spawn("etl", page.script("see"))
    site.wait(f"({page.script('explain')}) | grep '^{reason} '")


def wait_for_job(site):
    site.wait("grep -x done etl.log && ! systemctl -q is-active etl")


def set_quota(site, role, options):
    site.run(f"mesos quota set {role} {options}")
    site.undo.callback(site.run, f"mesos quota remove {role} --yes")


def subscribe(site, name, role):
    """A scheduler that holds its offers."""
    scheduler = V1Scheduler(MASTER, name=name, roles=[role], capabilities=MULTI).subscribe()
    site.undo.callback(scheduler.close)
    return scheduler


def test_a_job_starts_when_its_quota_limit_is_raised(site):
    set_quota(site, "batch", "--limit cpus:1")

    with site.runbook("nothing-starts", "`quota_limit`") as page:
        start_job(site, page, "quota_limit")
        page.compare("see", lambda: site.attempt("cat etl.log"))
        assert "run:etl" in page.type("mesos framework list")
        page.see("explain")
        assert "etl" not in page.type("mesos task list --all -o wide")
        page.do("fix")
        wait_for_job(site)


def test_a_job_starts_when_another_roles_guarantee_is_lowered(site):
    set_quota(site, "web", "--guarantee cpus:3")

    with site.runbook("nothing-starts", "`quota_headroom`") as page:
        start_job(site, page, "quota_headroom")
        assert "web" in page.type("mesos quota show")
        page.type("mesos quota set ROLE --guarantee cpus:1", ROLE="web")
        wait_for_job(site)


def test_a_job_starts_on_a_full_cluster_when_an_agent_is_added(site):
    site.start_shop().keep("db", resources=size(3, 64))

    with site.runbook("nothing-starts", "`too_little_free`") as page:
        start_job(site, page, "too_little_free")
        site.add_agent()
        wait_for_job(site)


def test_a_job_that_exceeds_every_agent_starts_when_it_asks_for_less(site):
    with site.runbook("nothing-starts", "`too_small`") as page:
        site.spawn("large", page.script("see").replace("--cpus 2", "--cpus 8"))
        site.wait(f"({page.script('explain').replace('cpus:2', 'cpus:8')}) | grep ^too_small")
        assert "cpus:4" in page.type("mesos agent show AGENT", AGENT="agent1")
        site.run("systemctl stop large")
        assert "done" in site.run(page.script("see"))


def test_a_job_starts_in_the_role_of_a_reservation_or_when_that_is_released(site):
    reserve(site.ledger.agent_id, "db", "cpus", 3)

    with site.runbook("nothing-starts", "`reserved`") as page:
        start_job(site, page, "reserved")
        assert "db" in page.type("mesos reservation list")
        assert "done" in site.run(page.script("see").replace("batch", "db").replace("etl", "own"))
        site.wait("mesos reservation remove agent1 db --yes")
        wait_for_job(site)


def test_a_job_starts_when_a_held_offer_is_declined_or_expires(site):
    hoarder = subscribe(site, "hoarder", "web")
    offers = hoarder.offers(seconds=60)
    with site.runbook("nothing-starts", "`offered_elsewhere`") as page:
        start_job(site, page, "offered_elsewhere")
        site.wait_finding("offers_hoarded", "hoarder")
        hoarder.call("SUPPRESS")
        hoarder.decline(offers)
        wait_for_job(site)

        site.change_masters(offer_timeout=page.quoted("--offer_timeout=1mins").partition("=")[2])
        hoarder = subscribe(site, "hoarder", "web")
        hoarder.offers(seconds=60)
        start_job(site, page, "offered_elsewhere")
        wait_for_job(site)
        hoarder.call("TEARDOWN")


def test_a_scheduler_that_has_suppressed_its_offers_revives(site):
    shop = site.start_shop()

    with site.runbook("nothing-starts", "`suppressed`") as page:
        assert "suppressed" in page.type("mesos explain offers FRAMEWORK", FRAMEWORK="shop")
        assert shop.run("job", "true")["state"] == "TASK_FINISHED"


def test_rejected_tasks_start_when_the_acls_allow_their_user(site):
    rule = {"principals": {"type": "NONE"}, "users": {"values": ["nobody"]}}
    site.reload_acls({"run_tasks": [rule]})
    shop = site.start_shop()
    names = (f"job-{number}" for number in itertools.count())

    def run_job():
        return shop.run(next(names), {"value": "true", "user": "nobody"})["state"]

    eventually(lambda: run_job() and site.findings()["launches_rejected"], 120, interval=2)
    with site.runbook("nothing-starts", "The master rejects the tasks"):
        site.reload_acls({})
        eventually(lambda: run_job() == "TASK_FINISHED", 120)


def test_a_misspelled_whitelist_is_corrected_without_a_restart(site):
    for name in MASTERS:
        site.write("/etc/mesos/whitelist", "agent-1", name)
    site.change_masters(whitelist="file:///etc/mesos/whitelist")

    with site.runbook(
        "agent-unused", "The agent is not on the whitelist", "The agent is meant to be idle"
    ) as page:
        page.see("see")
        report = site.attempt(f"mesos doctor {page.quoted('--ignore agents_unused')}")
        assert "hosts_unmatched:" in report and "agents_unused:" not in report
        assert "active" in page.type("mesos agent show agent1")
        assert "Added agent" in page.do("log")
        path = page.type("cat /etc/mesos-master/whitelist").strip().removeprefix("file://")
        for name in MASTERS:
            site.write(path, "agent1", name)
    site.run("mesos run -- true")


def test_a_deactivated_agent_is_returned_to_service(site):
    site.run("mesos agent deactivate agent1")
    site.spawn("etl", "mesos run --name etl -- echo done")
    site.wait_finding("offers_blocked", "deactivated")

    with site.runbook("agent-unused", "The agent is drained or deactivated") as page:
        page.type("mesos agent undrain AGENT", AGENT="agent1")
        wait_for_job(site)


def test_a_window_with_a_wrong_address_is_scheduled_again(site):
    start = {"nanoseconds": time.time_ns() + 86_400 * 10**9}
    machine = {"hostname": "agent1", "ip": "10.77.0.99"}
    window = {"machine_ids": [machine], "unavailability": {"start": start}}
    operate("UPDATE_MAINTENANCE_SCHEDULE", schedule={"windows": [window]})
    site.wait_finding("hosts_unmatched", "agent1")

    with site.runbook("agent-unused", "A scheduled machine matches no agent") as page:
        page.type("mesos maintenance cancel HOSTNAME=IP", **{"HOSTNAME=IP": "agent1=10.77.0.99"})
        site.run(page.quoted("mesos maintenance schedule AGENT", AGENT="agent1") + " --start 24h")
        site.undo.callback(site.run, "mesos maintenance cancel agent1")


def test_a_guarantee_that_exceeds_the_cluster_is_lowered_or_gets_an_agent(site):
    set_quota(site, "web", "--guarantee cpus:6 --force")
    with site.runbook("quota-not-kept", "The guarantees exceed the cluster") as page:
        page.see("see")
        page.see("log")
        page.do("fix")
        site.check_recovery()

        site.run("mesos quota set web --guarantee cpus:6 --force")
        site.wait_finding("quota_unmet")
        site.add_agent()


def test_a_subrole_gives_way_to_its_parent_or_to_the_adaptive_policy(site):
    set_quota(site, "web", "--limit cpus:2")

    def start_task(unit, role):
        site.spawn(unit, f"mesos run --name {unit} --role {role} -- sh -c 'echo up; sleep 900'")
        site.wait(f"grep -x up {unit}.log")

    start_task("subrole", "web/shop")
    site.wait_finding("subroles_outside_quota", "web/shop")
    with site.runbook("quota-not-kept", "A subrole escapes the quota"):
        site.run("systemctl stop subrole")
        start_task("parent", "web")
        site.check_recovery()

        site.run("systemctl stop parent")
        site.change_masters(offer_policy="adaptive")
        start_task("adaptive", "web/shop")
    site.run("systemctl stop adaptive")


def test_a_volume_waits_for_its_scheduler_and_is_then_removed(site):
    reserve(site.ledger.agent_id, "db", "cpus", 1)
    create_volume(site.ledger.agent_id, "db", "pg-data")
    directory = "/var/lib/mesos/volumes/roles/db/pg-data"
    site.wait(f"touch {directory}/rows", "agent1")

    with site.runbook("reservations-unused", "The role is still needed") as page:
        page.see("see")
        assert "pg-data" in page.type("mesos volume list --role db")
        scheduler = V1Scheduler(MASTER, name="db", roles=["db"], capabilities=MULTI)
        scheduler.subscribe(suppressed_roles=["db"])

    scheduler.call("TEARDOWN")
    scheduler.close()
    site.wait_finding("volumes_unusable")
    site.run(f"test -e {directory}/rows", "agent1")
    with site.runbook("reservations-unused", "The role is no longer needed") as page:
        page.do("fix")
    site.wait(f"test ! -e {directory}", "agent1")


def test_a_static_reservation_is_removed_from_the_agents_resources(site):
    site.change("/etc/mesos-slave/resources", "cpus:3;cpus(db):1;mem:4096", "agent2")
    site.add_agent()
    agent_id = site.agent_id("agent2")
    site.wait_finding("reservations_unusable", "agent2")

    with site.runbook("reservations-unused", "The reservation is static"):
        site.undo.callback(site.run, "rm /etc/default/mesos-agent", "agent2")
        site.follow("operate/agents.md", "allow", "agent2")
        site.agent_id("agent2")
        site.write("/etc/mesos-slave/resources", "cpus:4;mem:4096", "agent2")
        site.run("systemctl restart mesos-agent", "agent2")
        assert site.agent_id("agent2") == agent_id
