"""Breaks live clusters, and checks the first finding of `mesos doctor`. Ordinary work must cause none of the findings from history."""

import contextlib
import json
import re
import shutil
import signal
import traceback
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import http, privileges
from harness.breakages import BREAKAGES, FAKETIME, NOBODY, black_hole, jobs, restart
from harness.chance import randomness
from harness.cluster import REPOSITORY, Cluster
from harness.election import path, zookeeper  # noqa: F401
from harness.ensemble import Ensemble, findings, run
from harness.long import long
from harness.patient import Patient
from harness.waiting import eventually, never

pytestmark = [pytest.mark.needs("mesos", "mesos-agent", *Cluster.HELPERS), pytest.mark.ours_only("Apache Mesos has no such report")]

QUICK = ["agent_hangs", "agent_has_a_wrong_secret", "executor_is_broken", "maintenance_is_due"]
PRIVILEGED = [name for name in BREAKAGES if name.startswith(("firewall", "work_directory", "masters_core"))]
CLOCKS = [name for name in BREAKAGES if "clock" in name]
OTHERS = [name for name in BREAKAGES if name not in QUICK + PRIVILEGED + CLOCKS]
NEEDS_ROOT = privileges.needs(privileges.MOUNTS)
NEEDS_IPTABLES = pytest.mark.skipif(not shutil.which("iptables"), reason="not installed: iptables")
GROUPS = [
    pytest.param(QUICK, id="quick"),
    pytest.param(PRIVILEGED, id="privileged", marks=[long, NEEDS_ROOT, NEEDS_IPTABLES]),
    pytest.param(CLOCKS, id="clocks", marks=[long, pytest.mark.skipif(not FAKETIME, reason="not installed: libfaketime")]),
    pytest.param(OTHERS, id="others", marks=long),
]
# The test's scheduler keeps its offers, and an agent is away during its restart.
EXPECTED = {"offers_hoarded", "dead_agents"}


@pytest.fixture
def site(daemons, tmp_path):
    patient = Patient(daemons, tmp_path / "site")
    with patient.cleanup:
        yield patient


@pytest.mark.parametrize("names", GROUPS)
def test_the_first_finding_names_the_object_and_the_cause_until_the_repair(daemons, tmp_path, names):
    def failure_of(name):
        patient = Patient(daemons, tmp_path / name)
        try:
            with patient.cleanup, contextlib.closing(BREAKAGES[name](patient)) as steps:
                patient.await_first(expected := next(steps))
                assert next(steps, None) is None
                patient.await_cleared(expected.finding)
        except Exception:
            return f"{name}: {traceback.format_exc(-3)}"
        return ""

    with ThreadPoolExecutor(8) as pool:
        failures = "".join(pool.map(failure_of, randomness("breakages").sample(names, len(names))))
    assert not failures, failures


def alarms(site):
    return [finding for finding in site.findings() if finding["id"] not in EXPECTED]


def with_default_pings(site):
    site.start(agent_ping_timeout="15secs", max_agent_ping_timeouts=5)
    return [site.agent(host) for host in (site.host, site.other)]


@long
def test_a_busy_batch_framework_with_some_failing_jobs_causes_no_alarm(site):
    with_default_pings(site)
    missing = {"value": "true", "uris": [{"value": f"{site.directory}/absent"}]}
    for number in range(10):
        host = site.random.choice([site.host, site.other])
        for first, count, command in (0, 5, "true"), (5, 1, "false"), (6, 2, missing):
            site.shop.run_on(host, jobs(10 * number + first, count), command)
            assert alarms(site) == []


@long
def test_a_rolling_restart_of_agents_and_scheduler_causes_no_alarm(site):
    for agent in with_default_pings(site):
        site.shop.start_on(agent.flags["hostname"], f"db-{agent.port}")
        agent.stop()
        never(lambda: alarms(site), 35, interval=1)
        restart(agent)
        never(lambda: alarms(site), 20, interval=1)
    site.shop.scheduler.close()
    site.shop.scheduler.wait_end()
    assert alarms(site) == []
    site.shop.scheduler.subscribe()
    assert alarms(site) == []


@long
def test_a_rolling_restart_of_masters_causes_no_alarm(daemons, zookeeper, path, tmp_path):  # noqa: F811
    masters = Ensemble(daemons, zookeeper.url(path), tmp_path)
    masters.start_agent()
    masters.start_task()
    expected = {"no_leader", "masters_missing", "masters_unreachable", "dead_agents", "disk_filling", "offers_hoarded"}
    for master in [*masters.followers(), masters.leader()]:
        for step in master.stop, master.start:
            step()
            never(lambda: findings(masters.mesos).keys() - expected, 10, interval=1)
        masters.check_task()


@long
def test_a_drain_and_a_kill_within_a_long_grace_period_cause_no_alarm(site):
    with_default_pings(site)
    slow = "trap 'sleep 45; exit' TERM; while :; do sleep 1; done"
    for host in site.host, site.other:
        site.shop.start_on(host, host, slow, kill_policy={"grace_period": {"nanoseconds": 90 * 10**9}})
    site.mesos("agent drain --yes", site.host)
    site.agent("patient")
    site.shop.start_on("patient", "no-policy", slow)
    site.mesos("agent drain --yes --max-grace-period 10m patient")
    site.shop.scheduler.call("KILL", kill={"task_id": {"value": site.other}})
    assert eventually(lambda: site.mesos.json("task show", site.other)["kill"])["overdue"] is False
    never(lambda: alarms(site), 50, interval=1)
    site.shop.wait([site.host, site.other, "no-policy"])
    assert alarms(site) == []


def test_failed_launches_are_counted_in_metrics_and_shown_only_to_those_who_may_see_them(site):
    (acls := site.directory / "acls").write_text("{}")
    (credentials := site.directory / "credentials").write_text(json.dumps({"credentials": [{"principal": "ops", "secret": "s"}]}))
    site.start(acls=f"file://{acls}", credentials=f"file://{credentials}", authenticate_http_readwrite="true")
    site.agent(launcher_dir=site.helpers("exit 127"))
    site.await_first(next(black_hole(site, "REASON_EXECUTOR_TERMINATED")))
    assert "Executor terminated" not in http.get(site.master.address, "/doctor").text, "only the operator API has messages"
    assert '\nmesos_master_findings{finding="launches_failing"} 1\n' in http.get(site.master.address, "/metrics/prometheus").text
    acls.write_text(json.dumps({"view_tasks": [NOBODY | {"users": {"type": "NONE"}}]}))
    site.master.signal(signal.SIGHUP)
    eventually(lambda: "job-" not in http.get(site.master.address, "/doctor").text)


def test_ignore_accepts_every_finding_of_the_code_and_the_manual_lists_it(site):
    sources = "".join(file.read_text() for file in (REPOSITORY / "src/master/src/doctor").glob("*.rs"))
    ids = set(re.findall(r'report\.add\(\s*"(\w+)"', sources))
    assert len(ids) > 25
    assert run(site.start().mesos, f"mesos doctor --ignore {','.join(ids)}").returncode == 0
    manual = (REPOSITORY / "docs/runbooks/README.md").read_text()
    assert [name for name in ids if f"`{name}`" not in manual] == []
