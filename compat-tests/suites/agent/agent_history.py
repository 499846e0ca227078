"""What ended tasks leave on an agent: old sandboxes stay browsable, and are collected without harm to what is mounted in them."""

import json
import os
import pathlib
import subprocess
import time
from collections.abc import Iterator

import pytest

from harness import cgroups, history, http, messages
from harness.cluster import OurAgent, mounts_below
from harness.linux_agent import LinuxAgent, linux_agent
from harness.long import long
from harness.waiting import eventually

pytestmark = pytest.mark.skipif(bool(cgroups.why_not()), reason=str(cgroups.why_not()))
different = pytest.mark.ours_only("a deliberate difference: see docs/differences.md")
#: Too old for any disk that is not empty. 1.11.0 does not promptly collect a sandbox that is overdue when it starts.
ALMOST_A_WEEK = 7 * 86400 - 60


@pytest.fixture
def site(target: str) -> Iterator[LinuxAgent]:
    with linux_agent(target=target, max_completed_executors_per_framework=2, gc_disk_headroom=0) as made:
        yield made


def sandbox(site: LinuxAgent, name: str) -> pathlib.Path:
    (link,) = site.agent.work_dir.glob(f"slaves/*/frameworks/*/executors/{name}/runs/latest")
    return link.resolve()


def stop_with_history(site: LinuxAgent, **command: str) -> list[pathlib.Path]:
    """The sandboxes of five ended tasks, oldest first."""
    site.batch.launch([history.MODEL], {"value": "echo old >out"} | command)
    site.batch.finish([history.MODEL])
    history.ended_run(site.agent.work_dir, history.MODEL)
    site.agent.kill()
    return [sandbox(site, name) for name in history.copy_model(site.agent.work_dir, 5)]


def read(site: LinuxAgent, run: pathlib.Path) -> list[str | int]:
    """The file `out`, or the status code, under the three names of a sandbox."""
    names = run, run.with_name("latest"), pathlib.Path("/", *run.parts[-6:-1], "latest")
    responses = [http.get(site.agent.address, f"/files/download?path={name}/out") for name in names]
    return [response.text if response.status == 200 else response.status for response in responses]


def test_old_sandboxes_are_browsable_after_a_restart_and_collected_by_their_age(site: LinuxAgent) -> None:
    expired, *others = stop_with_history(site)
    directories = list(site.agent.work_dir.glob(f"**/executors/{expired.parts[-3]}"))
    for directory in directories:
        for path in directory, directory / "runs" / expired.name:
            os.utime(path, (time.time() - ALMOST_A_WEEK,) * 2)
    site.restart(disk_watch_interval="100ms")
    eventually(lambda: not any(directory.exists() for directory in directories))
    assert read(site, expired) == [404] * 3
    eventually(lambda: all(read(site, run) == ["old\n"] * 3 for run in others))
    (framework,) = site.agent.state()["completed_frameworks"]
    assert [executor["completed_tasks"][0]["state"] for executor in framework["completed_executors"]] == ["TASK_FINISHED"] * 2


@pytest.mark.ours_only("1.11.0 reads all checkpoints first")
def test_a_live_executor_reregisters_before_ended_ones_are_read(site: LinuxAgent) -> None:
    site.batch.start("live", "exec sleep 1000")
    old = stop_with_history(site)[0]
    run = history.ended_run(site.agent.work_dir, old.parts[-3])

    with history.stalled(run.parents[1] / "executor.info"):
        site.agent.start(wait=False)
        site.agent.wait_logged("Received re-registration message from executor 'live'")
    site.agent.wait_reregistered()


def test_a_new_run_of_an_old_executor_is_its_latest(site: LinuxAgent) -> None:
    old = stop_with_history(site)[0]
    site.restart()
    site.batch.start(old.parts[-3], "echo new >out; exec sleep 1000")
    eventually(lambda: read(site, old) == ["old\n", "new\n", "new\n"])


@pytest.mark.ours_only("1.11.0 does not apply this rule to ended executors")
@pytest.mark.parametrize(("barred", "expected"), [("nobody", 403), ("root", "old\n")])
def test_an_old_sandbox_is_authorized_by_the_user_of_its_executor(site: LinuxAgent, barred: str, expected: object) -> None:
    old = stop_with_history(site, user="nobody")[0]
    site.restart(acls=json.dumps({"access_sandboxes": [{"principals": {"type": "NONE"}, "users": {"values": [barred]}}]}))
    assert read(site, old) == [expected] * 3


def test_after_many_acknowledged_updates_a_restart_sends_only_the_unacknowledged_one(site: LinuxAgent) -> None:
    check = {"type": "COMMAND", "command": {"value": "echo >>checks; [ $(wc -l <checks) -gt 25 ]"}, "consecutive_failures": 1000}
    name = site.launch("exec sleep 1000", check=check | {"delay_seconds": 0, "interval_seconds": 0.001, "grace_period_seconds": 0})
    scheduler = site.batch.scheduler
    acknowledged = next(status for status in scheduler.acknowledged(name) if status.get("healthy"))
    scheduler.kill(name)
    pending = scheduler.update(name, "TASK_KILLING")
    since = scheduler.mark()
    site.restart()
    resent = scheduler.wait("UPDATE", lambda event: "uuid" in event["update"]["status"], since)["update"]["status"]
    assert resent["uuid"] == pending["uuid"] != acknowledged["uuid"]


@different
@pytest.mark.parametrize(("files", "on_old_kernel"), [(0, False), (1500, False), (0, True)])
def test_collection_crosses_no_mount(tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch, files: int, on_old_kernel: bool) -> None:
    monkeypatch.setattr(OurAgent, "on_old_kernel", on_old_kernel)
    (tmp_path / "kept").write_text("data")
    with linux_agent(isolation="posix/cpu", gc_delay="0secs") as site:
        mounts = f"mount --bind {tmp_path}/kept 0 && for at in a/b a a; do mount --bind --make-private {tmp_path} $at || exit; done"
        site.batch.launch(["t"], f"mkdir -p a/b && ln -s {tmp_path} link && seq 0 {files} | xargs touch && {mounts}")
        site.batch.finish(["t"])
        eventually(lambda: not list(site.agent.work_dir.glob("slaves/*/frameworks/*")))
        assert not mounts_below(site.agent.work_dir)
    assert (tmp_path / "kept").read_text() == "data"


@different
def test_a_sandbox_that_uses_up_the_inodes_is_collected_early(tmp_path: pathlib.Path) -> None:
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=100m,nr_inodes=2000,mode=755", "none", tmp_path], check=True)
    try:
        with linux_agent(work_dir=tmp_path, isolation="posix/cpu", disk_watch_interval="100ms") as site:
            site.run("seq 1850 | xargs touch")
            eventually(lambda: os.statvfs(tmp_path).f_ffree > 1000)
    finally:
        subprocess.run(["umount", "--lazy", tmp_path], check=True)


@different
def test_fast_enforcement_kills_a_task_above_its_disk_quota() -> None:
    flags = {"enforce_container_disk_quota": "true", "fast_disk_quota_enforcement": "true", "container_disk_watch_interval": "100ms"}
    with linux_agent(isolation="disk/du", **flags) as site:
        name = site.launch("head -c 2000000 /dev/urandom; sleep 1000", resources=(messages.scalar("disk", 1.0, allocation_info={"role": "dev"}),))
        assert site.reaches(name, "TASK_FAILED")["reason"] == "REASON_CONTAINER_LIMITATION_DISK"


@long
@different
def test_the_runtime_directory_of_a_nested_container_follows_its_sandbox() -> None:
    with linux_agent(gc_non_executor_container_sandboxes="true", gc_delay="0secs") as site:
        site.batch.start("parent", "exec sleep 1000")
        parent = sandbox(site, "parent")

        def call(kind: str, name: str, **fields: object) -> None:
            fields["container_id"] = {"value": name, "parent": {"value": parent.name}}
            assert http.post_json(site.agent.address, "/api/v1", {"type": kind, kind.lower(): fields}).status == 200

        def run(name: str) -> None:
            call("LAUNCH_CONTAINER", name, command={"value": "true"})
            eventually(lambda: not (parent / "containers" / name).exists())
            call("WAIT_CONTAINER", name)

        run("before")
        site.restart()
        run("reused")
        call("LAUNCH_CONTAINER", "reused", command={"value": "exec sleep 1000"})
        run("after")
        eventually(lambda: os.listdir(site.agent.directory / "run/containers" / parent.name / "containers") == ["reused"], 90)
