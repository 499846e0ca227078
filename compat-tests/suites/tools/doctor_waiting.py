"""Doctor names work that may be waiting, full disks of volumes, and credentials without a secret. Its findings reach Prometheus."""

import json
import shutil
import signal
import subprocess
import time

import pytest

from harness import http, privileges
from harness.cli import Mesos
from harness.cluster import OurAgent, OurMaster
from harness.v1_tasks import NO_FILTER, dev, task
from harness.waiting import eventually

pytestmark = [pytest.mark.needs("mesos"), pytest.mark.ours_only("Apache Mesos has no such report")]
QUICK_ROUNDS = {"agent_ping_timeout": "1secs", "max_agent_ping_timeouts": 600}


def evidence(master, finding):
    findings = http.get_json(master.address, "/doctor")["findings"]
    return " ".join(line for one in findings if one["id"] == finding for line in one["evidence"])


def not_checked(master):
    return " ".join(http.get_json(master.address, "/doctor")["not_checked"])


def has_series(master, finding, count):
    return f'mesos_master_findings{{finding="{finding}"}} {count}\n' in http.get(master.address, "/metrics/prometheus").text


def test_a_limit_that_lacks_its_unit_is_a_finding_and_a_series(own_master, agents, schedulers, tmp_path):
    master = own_master(**QUICK_ROUNDS)
    agents(of=master)
    mesos = Mesos(tmp_path, master.address)
    mesos("quota set dev --limit cpus:4,mem:4")
    dev(schedulers, of=master).subscribe()
    eventually(lambda: "role dev is limited to 4 mem" in evidence(master, "quota_too_low"))
    eventually(lambda: has_series(master, "quota_too_low", 1), 120)
    mesos("quota set dev --limit cpus:4,mem:4GB")
    eventually(lambda: has_series(master, "quota_too_low", 0), 120)


@pytest.mark.parametrize(
    ("quota", "text"),
    [("dev --limit mem:200", "uses 128 of its quota limit of 200 mem"), ("other --guarantee cpus:999", "kept for quota guarantees")],
)
def test_a_framework_that_quota_holds_back_is_named_without_an_alarm(own_master, agents, schedulers, tmp_path, quota, text):
    master = own_master(**QUICK_ROUNDS)
    agent = agents(of=master)
    shop = dev(schedulers, of=master, name="shop").subscribe()
    offers = shop.offers()
    shop.launch(offers, [task("payments-1", offers[0], mem=128)], filters={"refuse_seconds": 3600})
    agent.wait("RunTaskMessage")
    Mesos(tmp_path, master.address)(f"quota set {quota} --force")
    eventually(lambda: text in not_checked(master), 60)
    assert evidence(master, "quota_too_low") == evidence(master, "frameworks_starved") == ""
    shop.call("SUPPRESS")
    eventually(lambda: "shop" not in not_checked(master))


def test_a_framework_whose_first_or_next_task_fits_nowhere_is_named(own_master, agents, schedulers):
    master = own_master(**QUICK_ROUNDS)
    agent = agents(of=master)
    shop = dev(schedulers, of=master, name="shop").subscribe()

    def revive():
        since = shop.mark()
        shop.call("REVIVE")
        return shop.offers(since)

    shop.decline(shop.offers(), refuse_seconds=3600)
    eventually(lambda: "launched nothing since it subscribed" in not_checked(master), 60)
    offers = revive()
    shop.launch(offers, [task("small", offers[0])], filters={"refuse_seconds": 3600})
    agent.wait("RunTaskMessage")
    assert "shop" not in not_checked(master)
    shop.decline(revive(), refuse_seconds=3600)
    eventually(lambda: "launched nothing since it revived" in not_checked(master), 60)


class Replicas:
    """Tasks of one service, which run at the times that the test gives."""

    def __init__(self, agent, scheduler, count, **fields):
        self.agent = agent
        self.scheduler = scheduler
        self.names = [f"payments-{number}" for number in range(count)]
        offers = scheduler.offers()
        scheduler.launch(offers, [task(name, offers[0], cpus=0.1, mem=32, **fields) for name in self.names], filters=NO_FILTER)
        agent.wait("RunTaskMessage")

    def run(self, started_ago, ended_ago=None):
        name = self.names.pop()
        for state, ago in ("TASK_RUNNING", started_ago), ("TASK_FINISHED", ended_ago):
            if ago is not None:
                self.agent.status(self.scheduler.framework_id, name, state, healthy=True, timestamp=time.time() - ago)
                self.scheduler.update_to(name, state)


def test_checked_tasks_that_keep_exiting_with_0_are_a_finding_only_if_they_used_to_stay(own_master, agents, schedulers):
    master = own_master()
    check = {"type": "COMMAND", "command": {"value": "true"}}
    replicas = Replicas(agents(of=master), dev(schedulers, of=master).subscribe(), 5, health_check=check)
    for ago in 90, 80, 70:
        replicas.run(ago, ago - 1)
    assert "service payments" in not_checked(master)
    assert evidence(master, "crash_loop") == ""
    replicas.run(5000, 100)
    assert "exited with status 0" in evidence(master, "crash_loop")
    replicas.run(60)
    assert "payments" not in evidence(master, "crash_loop") + not_checked(master)


def test_rounds_notice_a_threshold_that_falls_due_while_nothing_changes(own_master, agents, schedulers):
    master = own_master(**QUICK_ROUNDS)
    eventually(lambda: has_series(master, "quota_too_low", 0), 60, "a round has found the empty cluster settled")
    replicas = Replicas(agents(of=master), dev(schedulers, of=master).subscribe(), 6)
    for _ in range(5):
        replicas.run(1000, 999)
    replicas.run(595)
    eventually(lambda: "Finding work_stalled started" in master.log(), 120)


@pytest.fixture
def small_disk(tmp_path):
    (path := tmp_path / "disk").mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=4m", "none", path], check=True)
    yield path
    subprocess.run(["umount", "--lazy", path], check=True)


@privileges.needs(privileges.MOUNTS)
@pytest.mark.needs("mesos-agent")
def test_a_full_disk_for_volumes_is_named_once(target, small_disk, daemons):
    master = daemons(OurMaster()).start()
    disk = {"name": "disk", "type": "SCALAR", "scalar": {"value": 2}, "disk": {"source": {"type": "PATH", "path": {"root": str(small_disk)}}}}
    daemons(OurAgent(master.address, {"resources": json.dumps([disk]), "fetcher_cache_dir": small_disk / "cache"})).start()
    assert str(small_disk) not in evidence(master, "disk_filling")
    (small_disk / "filler").write_bytes(bytes(shutil.disk_usage(small_disk).free))
    eventually(lambda: evidence(master, "disk_filling").count(str(small_disk)) == 1)


@pytest.mark.needs("mesos-agent")
def test_a_credential_without_a_secret_is_reported_at_start_and_after_a_reload(target, daemons, tmp_path):
    path = tmp_path / "credentials"
    entries = [{"principal": "empty-one", "secret": ""}, {"principal": "null-one", "secret": None}, {"principal": "good-one", "secret": "example"}]
    path.write_text(json.dumps({"credentials": entries}))
    master = daemons(OurMaster({"credentials": path})).start()
    agent = daemons(OurAgent(master.address, {"http_credentials": path})).start()

    def reload(entry):
        path.write_text(json.dumps({"credentials": [entry]}))
        master.signal(signal.SIGHUP)
        agent.signal(signal.SIGHUP)

    def warnings(principal):
        return [f"principal '{principal}' is empty or missing" in daemon.log() for daemon in (master, agent)]

    eventually(lambda: evidence(master, "credentials_without_secret").count("2 principals") == 2)
    assert "empty-one" not in evidence(master, "credentials_without_secret"), "an anonymous reader must not learn the name"
    assert all(warnings("empty-one") + warnings("null-one")) and not any(warnings("good-one"))
    reload(entries[-1])
    eventually(lambda: evidence(master, "credentials_without_secret") == "")
    reload({"principal": "missing-one"})
    eventually(lambda: all(warnings("missing-one")) and evidence(master, "credentials_without_secret").count("1 principal") == 2)
