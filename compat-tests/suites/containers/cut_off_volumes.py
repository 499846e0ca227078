"""Data that misses its volume after the launch: a replaced link, or a disk that is unmounted."""

import json
import shutil
import subprocess

import pytest

from harness import cgroups, http, messages
from harness.guarded import sandbox_path, with_volumes
from harness.linux_agent import linux_agent
from harness.persistent_volumes import agent_with_volumes, unmounted, volume
from harness.waiting import eventually
from suites.containers.support.volume_tasks import DEFAULTS, SANDBOXES, SLEEP, launch_group, member

REASON = cgroups.why_not()
pytestmark = [
    pytest.mark.ours_only("1.11.0 deletes such data with the sandbox, and has no doctor"),
    pytest.mark.skipif(bool(REASON), reason=str(REASON)),
]
REPLACE = "rm data; mkdir data; echo row >data/rows"
REPLACED = "has replaced its link to a persistent volume"


def wait_until_collection_is_over(site):
    def is_over():
        metrics = http.get_json(site.agent.address, "/metrics/snapshot")
        return metrics["gc/path_removals_failed"] and not metrics["gc/path_removals_pending"]

    site.until_idle()
    eventually(is_over, 60, "garbage collection has tried every path")


def kept(site):
    return sorted(path.name for path in site.agent.work_dir.glob(f"{SANDBOXES}/*"))


def test_a_sandbox_with_files_in_the_place_of_a_link_is_named_and_kept_until_they_are_moved():
    with agent_with_volumes("abcd", **DEFAULTS, gc_delay="1ms") as site:
        commands = {"a": REPLACE, "b": "rm data", "c": "rm data; mkdir data", "d": "touch data/x"}
        tasks = {name: site.launch(one, resources=(volume(name),)) for name, one in commands.items()}
        for name, task in tasks.items():
            message = site.reaches(task, "TASK_FINISHED")["message"]
            assert message.partition(";")[0] == "Command exited with status 0"
            assert (REPLACED in message) == (name == "a")

        for _ in range(2):
            wait_until_collection_is_over(site)
            assert kept(site) == [tasks["a"]]
            (line,) = eventually(lambda: unmounted(site.agent.master), 60, "doctor warns")
            site.restart()

        (rows,) = site.agent.work_dir.glob(f"{SANDBOXES}/*/runs/*-*/data/rows")
        assert rows.read_text() == "row\n" and f"'{rows.parent}'" in line
        shutil.rmtree(rows.parent)
        site.restart()
        eventually(lambda: not kept(site), 60, "the sandbox is collected")
        eventually(lambda: not unmounted(site.agent.master), 60, "the finding clears")


def test_doctor_names_a_replaced_link_while_its_task_runs():
    with agent_with_volumes("a", **DEFAULTS) as site:
        task = site.launch(f"{REPLACE}; {SLEEP}", resources=(volume(),))
        site.reaches(task, "TASK_RUNNING")
        (line,) = eventually(lambda: unmounted(site.agent.master), 60, "doctor warns")
        assert REPLACED in line and f"/executors/{task}/" in line
        site.kill(task)


def test_a_tasks_own_link_counts_only_if_it_leads_into_the_sandbox(tmp_path):
    (tmp_path / "ssl").mkdir()
    (tmp_path / "ssl/key").touch()
    cases = [
        ("a", "data", "mkdir own; ln -sfn own data; echo row >data/rows"),
        ("b", "db/ssl", f"rm -r db; ln -s {tmp_path} db"),
        ("c", "data", "ln -sfn data data"),
    ]
    with agent_with_volumes("abc", **DEFAULTS, gc_delay="1ms") as site:
        for name, path, command in cases:
            task = site.launch(command, resources=(volume(name, path),))
            assert (REPLACED in site.reaches(task, "TASK_FINISHED")["message"]) == (name == "a")

        wait_until_collection_is_over(site)
        (rows,) = site.agent.work_dir.glob(f"{SANDBOXES}/*/runs/*-*/own/rows")
        (line,) = eventually(lambda: unmounted(site.agent.master), 60, "doctor warns")
        assert len(kept(site)) == 1 and f"'{rows.parent}'" in line


def test_a_task_in_a_group_is_told_of_its_own_link_only():
    through_parent = with_volumes(sandbox_path("PARENT", "held", "data"))
    with agent_with_volumes("abc", **DEFAULTS) as site:
        members = [
            member("own", REPLACE, [volume("a")]),
            member("parent", REPLACE, container=through_parent),
            member("innocent", "touch other/rows", [volume("c", "other")]),
        ]
        launch_group(site, "pod", *members, disks=[volume("b", "held")])
        for name in ("own", "parent", "innocent"):
            message = site.reaches(name, "TASK_FINISHED")["message"]
            assert message.count(REPLACED) == (name != "innocent")


def test_doctor_names_a_mount_disk_while_it_is_unmounted(tmp_path):
    mount = ["mount", "-t", "tmpfs", "none", tmp_path]
    source = {"type": "MOUNT", "mount": {"root": str(tmp_path)}}
    disk = messages.scalar("disk", 10.0, disk={"source": source})

    subprocess.run(mount, check=True)
    try:
        with linux_agent(**DEFAULTS, resources=json.dumps([disk])) as site:
            assert not unmounted(site.agent.master, "data_disk_failing")
            subprocess.run(["umount", tmp_path], check=True)
            (line,) = eventually(
                lambda: unmounted(site.agent.master, "data_disk_failing"), 60, "doctor warns"
            )
            assert f"its disk {tmp_path} is not mounted" in line

            subprocess.run(mount, check=True)
            eventually(lambda: not unmounted(site.agent.master, "data_disk_failing"), 60, "it clears")
    finally:
        subprocess.run(["umount", tmp_path], check=False)
