"""What the agent says of unmounted volumes and foreign programs, and omits for passing checks."""

import os
import pathlib

import pytest

from harness import deadline, http, messages
from harness.batch import Batch
from harness.cli import Mesos
from harness.tasks import command_task
from harness.waiting import eventually

pytestmark = pytest.mark.ours_only("deliberate differences: see docs/differences.md")


def text(site, executor, name="stderr"):
    pattern = f"slaves/*/frameworks/*/executors/{executor}/runs/latest/{name}"
    return "".join(path.read_text() for path in site.agent.work_dir.glob(pattern))


def group(offer, task):
    executor = {"type": "DEFAULT", "executor_id": {"value": "pod"},
                "framework_id": offer["framework_id"],
                "resources": messages.resources(0.1, 32, 32, role="dev")}
    launch = {"executor": executor, "task_group": {"tasks": [task]}}
    return {"type": "LAUNCH_GROUP", "launch_group": launch}


@pytest.mark.needs("mesos")
def test_without_the_guard_a_task_runs_without_its_volume_and_is_reported(start_cluster, tmp_path):
    resources = "cpus:8;mem:4096;disk:1000;disk(dev):100"
    site = start_cluster(resources=resources, disabled_guards="lasting_volumes")
    batch = Batch(site.master.address, "databases")
    paths = {"plain": "data", "nested": "/db/data", "grouped": "/pod/data"}

    def operations(offer):
        for name, path in paths.items():
            disk = {"persistence": {"id": name}, "volume": {"container_path": path, "mode": "RW"}}
            volume = dict(messages.resources(disk=10, role="dev")[0], role="dev", disk=disk)
            task = command_task(name, offer, "sleep 1000")
            task["resources"].append(volume)
            yield {"type": "CREATE", "create": {"volumes": [volume]}}
            alone = {"type": "LAUNCH", "launch": {"task_infos": [task]}}
            yield group(offer, task) if name == "grouped" else alone

    batch.accept(lambda offer: list(operations(offer)))
    batch.wait(paths, ["TASK_RUNNING"])
    assert "not mounted at '/pod/data'" in text(site, "pod", "containers/*/stderr")

    environment = Mesos(tmp_path, site.master.address).environment
    reports = [text(site, "*")]
    done = deadline.run(["mesos", "doctor"], 120, env=environment)
    reports.append(" ".join((done.stdout + done.stderr).decode().split()))
    for report in reports:
        assert report.count("not mounted at '/db/data', so data written there is not kept") == 1
        assert "not mounted at 'data'" not in report


def test_a_foreign_program_is_an_exec_format_error_and_a_bare_script_runs(start_cluster, tmp_path):
    program = bytearray(pathlib.Path("/bin/true").read_bytes())
    program[18:20] = b"\xf3\x10"  # a machine type that no emulator takes
    for name, content in {"foreign": program, "script": b"exit 0\n\0payload"}.items():
        (tmp_path / name).write_bytes(content)
        (tmp_path / name).chmod(0o755)

    site = start_cluster()
    batch = Batch(site.master.address, "programs")
    path = {"variables": [{"name": "PATH", "value": f"/usr/bin:/bin:{tmp_path}"}]}
    programs = {"absolute": f"{tmp_path}/foreign", "searched": "foreign", "script": "script"}
    for name, value in programs.items():
        command = {"shell": False, "value": value, "arguments": [name], "environment": path}
        batch.launch([name], command)

    batch.finish(["script"])
    for name in ("absolute", "searched"):
        assert batch.wait([name])[0]["state"] == "TASK_FAILED"
        assert "Exec format error" in text(site, name)


def test_passing_command_checks_of_a_task_group_are_audited_but_not_logged(start_cluster, tmp_path):
    site = start_cluster(audit_log=tmp_path / "audit")
    batch = Batch(site.master.address, "checked")
    check = {"type": "COMMAND", "command": {"value": f"echo fine | tee -a {tmp_path}/checks"},
             "delay_seconds": 0, "interval_seconds": 0.1, "timeout_seconds": 60}
    batch.accept(
        lambda offer: [group(offer, command_task("web", offer, "sleep 1000", health_check=check))]
    )
    eventually(lambda: (tmp_path / "checks").read_text().count("fine") > 6, 90)

    assert ".check-" not in site.agent.log()
    assert site.agent.log().count("HTTP POST for /slave(1)/api/v1 ") < 6
    assert text(site, "pod").count("returned") == 1 and "fine" not in text(site, "pod")
    assert (tmp_path / "audit").read_text().count("LAUNCH_NESTED_CONTAINER_SESSION") >= 6

    container = {"value": "check-1", "parent": {"value": "absent"}}
    call = {"type": "WAIT_CONTAINER", "wait_container": {"container_id": container}}
    assert http.post_json(site.agent.address, "/api/v1", call).status == 404
    site.agent.wait_logged("404 Not Found")


def test_a_pid_that_two_checkpoints_have_goes_to_the_container_that_it_names(start_cluster):
    site = start_cluster(launcher="posix", executor_reregistration_timeout="15secs")
    batch = Batch(site.master.address, "pids")
    pids = {}
    for name in ("ended", "running"):
        batch.start(name, "until [ -e stop ]; do sleep 0.1; done")
        pattern = f"meta/slaves/latest/frameworks/*/executors/{name}/runs/latest/pids/forked.pid"
        pids[name] = next(site.agent.work_dir.glob(pattern)).read_text()

    site.stop_agent()
    os.killpg(int(pids["ended"]), 9)
    for file in [*site.agent.directory.rglob("forked.pid"), *site.agent.directory.rglob("pid")]:
        if file.read_text() == pids["ended"]:
            file.write_text(pids["running"])
    site.restart_agent()
    batch.wait(["ended"])

    for sandbox in site.agent.work_dir.glob("slaves/*/frameworks/*/executors/*/runs/latest"):
        (sandbox / "stop").touch()
    batch.finish(["running"])
