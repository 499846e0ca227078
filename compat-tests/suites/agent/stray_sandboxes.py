"""Sandboxes that no checkpoint names are collected, but not early, in use, or if they are old."""

import os
import subprocess
import time

import pytest

from harness import history, http
from harness.batch import Batch
from harness.own_cluster import OwnCluster
from harness.privileges import MOUNTS, needs
from harness.waiting import eventually

pytestmark = pytest.mark.ours_only("1.11.0 keeps them for good: see docs/differences.md")
FULL_DISK = {"gc_disk_headroom": 1, "disk_watch_interval": "100ms"}
MONTHS = 90 * 86400


class Site(OwnCluster):
    def __init__(self, daemons):
        super().__init__(daemons, launcher="posix", disk_watch_interval="1days")
        self.batch = Batch(self.master.address, "jobs", checkpoint=False)

    def sandbox(self, name):
        (link,) = self.agent.work_dir.glob(f"slaves/*/frameworks/*/executors/{name}/runs/latest")
        return link.resolve()

    def run(self, *names):
        self.batch.launch(names, "echo data >result")
        self.batch.finish(names)
        sandboxes = [self.sandbox(name) for name in names]
        eventually(lambda: all(record(sandbox).read_text() for sandbox in sandboxes), 60)
        return sandboxes

    def removals(self, outcome):
        return http.get_json(self.agent.address, "/metrics/snapshot")[f"gc/path_removals_{outcome}"]

    def until_empty(self):
        eventually(lambda: not list(self.agent.work_dir.glob("slaves/*/frameworks/*")), 90)


def record(sandbox):
    return sandbox.parents[1] / f"run.{sandbox.name}"


@pytest.fixture
def site(daemons):
    made = Site(daemons)
    yield made
    made.batch.scheduler.close()


def test_the_delay_counts_from_the_executors_end_or_from_the_start_that_finds_it(site):
    overdue, recent = site.run("overdue", "recent")
    site.batch.start("service", "sleep 1000")
    service = site.sandbox("service")
    site.stop_agent()
    record(overdue).write_text(f"ended {time.time_ns() - MONTHS * 10**9}\n")
    for path in (recent, service, *service.parents[:4]):
        os.utime(path, (time.time() - MONTHS,) * 2)

    times = []
    for _ in range(2):
        site.restart_agent()
        eventually(lambda: not overdue.parents[1].exists() and site.removals("pending") == 2, 60)
        assert recent.exists() and service.exists()
        times.append(record(service).read_text())
    assert times[0] == times[1] != ""

    site.restart_agent(**FULL_DISK)
    site.until_empty()


def test_reregistration_and_launches_do_not_wait_for_the_search(site):
    (stray,) = site.run("stray")
    site.stop_agent()

    with history.stalled(record(stray)):
        site.restart_agent()
        site.run("next")


def test_one_of_an_earlier_release_is_reported_and_collected_only_with_the_flag(site):
    old, new = site.run("old", "new")
    record(old).unlink()
    site.restart_agent(**FULL_DISK)
    eventually(lambda: not new.exists(), 60)
    site.agent.wait_logged(f'untracked sandbox "{old}"')
    eventually(lambda: "--gc_untracked_sandboxes" in http.get(site.master.address, "/doctor").text)

    # After this task, the framework's whole directory is due.
    site.batch.launch(["later"], "true")
    site.batch.finish(["later"])
    eventually(lambda: site.removals("failed"), 60)
    assert (old / "result").read_text() == "data\n"

    site.restart_agent(gc_untracked_sandboxes="true")
    site.until_empty()


def test_one_with_a_process_waits_and_its_collection_spares_the_next_run_of_its_id(site):
    busy, idle = site.run("busy", "idle")
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE, cwd=busy):
        site.restart_agent(**FULL_DISK)
        eventually(lambda: not idle.exists() and not site.removals("pending"), 60)
        site.batch.statuses.clear()
        site.batch.start("busy", "sleep 1000")
        assert (busy / "result").exists()

    eventually(lambda: not busy.exists() and not record(busy).exists(), 90)
    assert (site.sandbox("busy") / "stdout").exists() and record(site.sandbox("busy")).exists()


@needs(MOUNTS)
def test_one_with_a_mount_waits_until_that_is_gone(site):
    mounted, plain = site.run("mounted", "plain")
    (mounted / "data").mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "none", mounted / "data"], check=True)
    site.restart_agent(**FULL_DISK)
    eventually(lambda: not plain.exists() and not site.removals("pending"), 60)
    assert (mounted / "result").exists()

    subprocess.run(["umount", mounted / "data"], check=True)
    site.until_empty()
