"""The agent hides no mount. On a host where a cover hides some, preflight names them, and garbage collection keeps the diverted writes."""

# ruff: noqa: F811

import json
import os
import pathlib
import re
import subprocess
import textwrap

import pytest

from harness import http, messages, shared_root, takeover
from harness.cluster import BIN_DIR, REPOSITORY, mounts_below, plain_environment
from harness.reboot import powered_off
from harness.takeover import ROOT, node  # noqa: F401
from harness.tasks import command_task
from harness.waiting import eventually
from suites.migration.support.writers import RESOURCES, Writers, mount, rows

pytestmark = pytest.mark.ours_only("replaces agents by ours")
FLAGS = dict(launcher="linux", isolation="filesystem/linux,volume/sandbox_path", cgroups_root=ROOT, resources=RESOURCES,
             executor_reregistration_timeout="15secs")
COLLECT_AT_ONCE = dict(gc_delay="1ms", gc_non_executor_container_sandboxes="true")
NAMES = ["command", "hosted", "grouped", "sibling"]


def cover(directory):
    if str(directory) not in mounts_below(directory.parent):
        mount("--bind", directory, directory)
        mount("--make-private", directory)
        mount("--make-shared", directory)


def start_writers(site):
    assert shared_root.is_shared()
    writers = Writers(site)
    writers.start("command")
    writers.start("hosted", on_host=True)
    writers.start("grouped", in_pod=True)
    writers.start("sibling", in_pod=True)
    writers.write("before")
    return writers


def follow_manual(label, **variables):
    page = (REPOSITORY / "docs/reference/migration-tools.md").read_text()
    (block,) = re.findall(rf"```sh {label}\n(.*?) *```", page, re.S)
    subprocess.run(["sh", "-ec", textwrap.dedent(block)], env=os.environ | variables, check=True)


def named(lines):
    """The paths of hidden mounts, and those with diverted writes."""
    text = "\n".join(lines)
    return [set(map(pathlib.Path, re.findall(f'"([^"]+)" {words}', text))) for words in ("is hidden", "holds diverted writes")]


def before_rollback(site, release):
    """The warnings and the problems."""
    command = [BIN_DIR / "mesos-preflight", "-ojson", f"--rollback-to={release}", "agent", *site.agent.arguments()]
    found = json.loads(subprocess.run(command, capture_output=True, env=plain_environment()).stdout)
    return found["warnings"], found["problems"]


def sandboxes(site):
    return list(site.agent.work_dir.glob("slaves/*/frameworks/*"))


def wait_until_collection_is_over(site):
    def is_over():
        metrics = http.get_json(site.agent.address, "/metrics/snapshot")
        return metrics["gc/path_removals_failed"] and not metrics["gc/path_removals_pending"]

    eventually(lambda: not site.agent.state()["frameworks"] and is_over(), 60, "garbage collection has tried every path")


def test_tasks_of_apache_mesos_keep_their_volumes_and_receive_new_ones(node):
    site = node("upstream", **FLAGS)
    writers = start_writers(site)
    site.replace("ours", **COLLECT_AT_ONCE)
    writers.start("later", in_pod=True)
    writers.write("after")
    assert writers.stored() == {name: ["before", "after"] for name in NAMES} | {"later": ["after"]}
    assert named(site.foreseen()["warning"]) == [set(), set()]
    writers.finish()
    eventually(lambda: not sandboxes(site), 60, "the sandboxes are collected")
    assert not mounts_below(site.agent.directory)


def test_diverted_writes_are_named_and_kept_until_they_are_repaired(node, tmp_path):
    site = node("upstream", **FLAGS)
    writers = start_writers(site)
    cover(site.agent.work_dir)
    writers.write("diverted")
    points = {writers.mount_point(name) for name in NAMES}
    hidden, diverted = named(site.foreseen()["warning"])
    assert diverted == points and hidden > points

    site.replace("ours", **COLLECT_AT_ONCE)
    assert named(site.foreseen()["warning"]) == [hidden, diverted]
    # Only Apache Mesos would delete them.
    assert [named(lines)[1] for lines in before_rollback(site, "1.11")] == [set(), points]
    assert [named(lines)[1] for lines in before_rollback(site, "0.10")] == [points, set()]
    # The agent cannot unmount this task's volume, which must not end the other task of its executor.
    writers.finish("sibling")
    writers.write("late")
    writers.finish()
    wait_until_collection_is_over(site)
    assert writers.stored() == {name: ["before"] for name in NAMES}

    site.agent.stop()
    for name in NAMES:
        follow_manual("save", DIVERTED=writers.mount_point(name), SAVED=tmp_path / name)
        assert rows(tmp_path / name / name) == (["diverted"] if name == "sibling" else ["diverted", "late"])
    follow_manual("uncover", COVER=site.agent.work_dir)
    site.replace("ours")
    eventually(lambda: not sandboxes(site), 60, "the sandboxes are collected")
    assert not mounts_below(site.agent.directory)
    assert writers.stored() == {name: ["before"] for name in NAMES}


def test_writes_that_are_diverted_after_the_upgrade_survive_reboots(node):
    site = node("ours", **FLAGS)
    writers = start_writers(site)
    cover(site.agent.work_dir)
    site.replace("ours", **COLLECT_AT_ONCE)
    writers.start("unaffected")
    writers.write("diverted")
    writers.finish("sibling")
    container = writers.batch.statuses["sibling"][-1]["container_status"]["container_id"]
    call = {"type": "REMOVE_NESTED_CONTAINER", "remove_nested_container": {"container_id": container}}
    assert "holds diverted writes" in http.post_json(site.agent.address, "/api/v1", call).text
    writers.finish()
    wait_until_collection_is_over(site)
    points = {writers.mount_point(name) for name in NAMES}
    for _ in range(2):
        with powered_off(site.agent):
            assert named(site.foreseen()["warning"]) == [set(), points]
        wait_until_collection_is_over(site)
        assert [rows(point) for point in points] == [["diverted"]] * len(NAMES)
    assert not writers.mount_point("unaffected").parent.exists()


def test_files_beneath_a_volume_keep_only_the_sandbox_of_an_earlier_agent(node):
    site = node("ours", **FLAGS, **COLLECT_AT_ONCE)
    writers = Writers(site)

    def start_with_a_file_beneath(name):
        writers.start(name)
        point = writers.mount_point(name)
        beneath = f"mount --bind {point.parent} {point.parent}; echo beneath >{point}/table"
        subprocess.run(["unshare", "--mount", "--propagation=private", "sh", "-ec", beneath], check=True)
        return point

    earlier = start_with_a_file_beneath("earlier")
    site.replace("ours")
    own = start_with_a_file_beneath("own")
    writers.finish()
    wait_until_collection_is_over(site)
    assert rows(earlier) == ["beneath"] and not own.parent.exists()


def test_a_download_beneath_a_volume_does_not_keep_its_sandbox(node, tmp_path):
    site = node("ours", **FLAGS)
    writers = Writers(site)
    (tmp_path / "file").write_text("default")
    for name in ("command", "grouped"):
        writers.start(name, in_pod=name == "grouped", on_host=True, uris=[{"value": str(tmp_path / "file"), "output_file": f"{name}/file"}])
    writers.write("row")
    writers.finish()
    assert all((writers.mount_point(name) / "file").exists() for name in writers.volumes)
    site.replace("ours", **COLLECT_AT_ONCE)
    eventually(lambda: not sandboxes(site), 60, "the sandboxes are collected")


def test_data_beneath_a_disk_is_named_with_and_without_the_cover(node, tmp_path):
    site = node("ours", **FLAGS)
    disk = site.agent.work_dir / "volumes"
    disk.mkdir(exist_ok=True)
    mount("-t", "tmpfs", "none", disk)
    (disk / "table").write_text("on-disk")
    assert named(site.foreseen()["warning"]) == [set(), set()]
    cover(site.agent.work_dir)
    (disk / "table").write_text("beneath")
    assert named(site.foreseen()["warning"]) == [{disk}, {disk}]
    site.agent.stop()
    follow_manual("uncover", COVER=site.agent.work_dir)
    assert named(site.foreseen()["warning"]) == [set(), {disk}]
    follow_manual("save", DIVERTED=disk, SAVED=tmp_path / "saved")
    assert named(site.foreseen()["warning"]) == [set(), set()]
    assert rows(disk) == ["on-disk"] and rows(tmp_path / "saved/volumes") == ["beneath"]


def test_a_directory_that_is_bound_over_itself_holds_no_diverted_writes(node):
    site = node("ours", **FLAGS)
    volumes = site.agent.work_dir / "volumes"
    (volumes / "roles").mkdir(parents=True)
    cover(volumes)
    assert named(site.foreseen()["warning"]) == [set(), set()]


def test_the_next_task_of_a_covered_pod_gets_the_volume_that_was_hidden(node):
    site = node("ours", **FLAGS)
    writers = start_writers(site)
    cover(site.agent.work_dir)
    site.replace("ours")
    writers.finish("sibling")
    writers.start("sibling", in_pod=True)
    writers.write("next")
    assert writers.stored()["sibling"] == ["before", "next"]
    writers.finish()


def test_preflight_warns_of_a_linked_work_directory_before_a_rollback_to_apache_mesos(node, tmp_path):
    site = node("ours", **FLAGS)
    (tmp_path / "link").symlink_to(site.agent.work_dir)
    for work_dir, is_linked in ((site.agent.work_dir, False), (tmp_path / "link", True)):
        site.agent.flags["work_dir"] = work_dir
        done = subprocess.run([BIN_DIR / "mesos-preflight", "--rollback-to=1.11", "agent", *site.agent.arguments()], capture_output=True, text=True)
        assert (f"symbolic link: use --work_dir={site.agent.work_dir}" in done.stdout) == is_linked


def test_under_a_private_root_a_disk_stays_visible_and_mounts_reach_running_containers(node):
    site = node("ours", **FLAGS)
    disk = site.agent.directory / "disk"
    disk.mkdir()
    below = site.agent.work_dir / "volumes"
    below.mkdir(exist_ok=True)
    site.agent.enter = ["unshare", "--mount", "sh", "-ec", f'mount --bind {disk} {below}; exec "$@"', "container"]
    site.restart_agent()
    writers = start_writers(site)
    assert [rows(disk / "roles/dev" / name) for name in ("command", "grouped", "sibling")] == [["before"]] * 3
    # The pod started while the command task's volume was mounted, so it has a copy of that mount.
    volume = bytes(writers.mount_point("command"))

    def holders():
        return [pid for pid in site.processes() if volume in takeover.content(pathlib.Path(f"/proc/{pid}/mountinfo"))]

    assert holders()
    writers.finish("command")
    eventually(lambda: not holders(), 30, "no container holds the volume")
    writers.finish()


@pytest.mark.parametrize("has_file", [False, True])
def test_directories_beneath_a_disk_are_evidence_only_with_a_file(node, has_file):
    site = node("ours", **FLAGS)
    disk = site.agent.work_dir / "volumes"
    (disk / "roles/dev/old").mkdir(parents=True)
    if has_file:
        (disk / "roles/dev/old/table").touch()

    mount("-t", "tmpfs", "none", disk)
    assert named(site.foreseen()["warning"]) == [set(), {disk} if has_file else set()]


def test_a_reused_task_id_that_gained_a_volume_does_not_keep_its_first_sandbox(node):
    site = node("ours", **FLAGS)
    writers = Writers(site)
    writers.batch.start("job", "until [ -e job/table ]; do sleep 0.1; done")
    (first,) = (path.resolve() for path in sandboxes(site)[0].glob("executors/job/runs/latest"))
    (first / "job").mkdir()
    (first / "job/table").write_text("scratch")
    writers.batch.finish(["job"])
    eventually(lambda: not site.agent.state()["frameworks"], 60)
    writers.start("job", on_host=True)
    writers.finish()
    assert named(site.foreseen()["warning"]) == [set(), set()]

    # Other releases do not keep the first run's info.
    next(site.agent.work_dir.glob(f"meta/**/{first.name}/executor.info")).unlink()
    site.replace("ours", **COLLECT_AT_ONCE)
    eventually(lambda: not sandboxes(site), 60, "the sandboxes are collected")


@pytest.mark.parametrize("path", ["data", "./data/part"])
def test_a_parent_volume_over_a_host_volume_does_not_keep_its_sandbox(node, tmp_path, path):
    site = node("ours", disabled_guards="lasting_volumes", **FLAGS)
    batch = Writers(site).batch
    source = {"type": "SANDBOX_PATH", "sandbox_path": {"type": "PARENT", "path": path}}
    shared = {"container_path": "shared", "mode": "RW", "source": source}
    hosted = {"container_path": "data", "mode": "RW", "host_path": str(tmp_path)}
    script = f"until [ -e {tmp_path}/go ]; do sleep 0.1; done; echo row >shared/table"

    def operations(offer):
        task = command_task("task", offer, script, container={"type": "MESOS", "volumes": [shared]})
        executor = {"type": "DEFAULT", "executor_id": {"value": "pod"},
                    "framework_id": offer["framework_id"],
                    "container": {"type": "MESOS", "volumes": [hosted]},
                    "resources": messages.resources(0.1, 32, 32, role="dev")}
        launch = {"executor": executor, "task_group": {"tasks": [task]}}
        return [{"type": "LAUNCH_GROUP", "launch_group": launch}]

    batch.accept(operations)
    batch.wait(["task"], ["TASK_RUNNING"])
    (tmp_path / "go").touch()
    batch.finish(["task"])
    assert rows(sandboxes(site)[0] / "executors/pod/runs/latest" / path) == ["row"]
    assert named(site.foreseen()["warning"]) == [set(), set()]

    site.replace("ours", **COLLECT_AT_ONCE)
    eventually(lambda: not sandboxes(site), 60, "the sandboxes are collected")
