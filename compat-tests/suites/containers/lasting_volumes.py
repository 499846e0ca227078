"""A task gets each host, driver or CSI volume that keeps data, or it fails before it starts."""

import os
import pathlib
import socket

import pytest

from harness import cgroups, plain_image
from harness.cluster import REPOSITORY
from harness.guarded import mapped, sandbox_path, with_volumes
from harness.persistent_volumes import agent_with_volumes, unmounted, volume
from harness.waiting import eventually
from suites.containers.support.volume_tasks import (
    DEFAULTS,
    LEGACY,
    SLEEP,
    in_custom_executor,
    launch_group,
    launch_together,
    member,
    run_in_custom_executor,
    start_group,
    text,
    writes,
)

REASON = cgroups.why_not()
pytestmark = pytest.mark.skipif(bool(REASON), reason=str(REASON))
OURS = pytest.mark.ours_only("1.11.0 runs these tasks without their volumes")
NEEDS_IMAGES = pytest.mark.skipif(bool(plain_image.why_not()), reason=str(plain_image.why_not()))
ACCESS = {"mount": {}, "access_mode": {"mode": "SINGLE_NODE_WRITER"}}
DISK = {"volume_id": "db", "volume_capability": ACCESS}
SOURCES = {
    "docker/volume": {"type": "DOCKER_VOLUME", "docker_volume": {"driver": "d", "name": "db"}},
    "volume/csi": {
        "type": "CSI_VOLUME",
        "csi_volume": {"plugin_name": "disks", "static_provisioning": DISK},
    },
}


def external(isolator, mode="RW"):
    return {"container_path": "data", "mode": mode, "source": SOURCES[isolator]}


def refusal(site, name):
    return site.reaches(name, "TASK_FAILED")["message"]


def refusal_in_pod(site, name, *volumes, disks=()):
    task = member(name, writes(name, "data"), disks, container=with_volumes(*volumes))
    launch_group(site, name, task)
    message = refusal(site, name)
    assert "written" not in text(site, name, "containers/*/stdout")
    return message


def with_driver(tmp_path):
    path = f"{REPOSITORY}/compat-tests/volume-driver:{os.environ['PATH']}"
    return {"COMPAT_VOLUMES": str(tmp_path), "PATH": path}


def test_a_pod_runs_without_the_volumes_that_keep_nothing(target, tmp_path):
    (tmp_path / "link").symlink_to(tmp_path)
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(tmp_path / "socket"))
    harmless = [
        mapped("/etc", "host", "RO"),
        mapped(tmp_path / "missing", "missing", "RO"),
        mapped(tmp_path / "socket", "socket"),
        mapped("/dev/null", "device"),
        mapped(tmp_path, str(tmp_path)),
        mapped(tmp_path, str(tmp_path / "link")),
        mapped("tmp", "/tmp"),
        sandbox_path("PARENT", "exchange", "/exchange"),
    ]

    with agent_with_volumes(target=target, **DEFAULTS) as site:
        task = member("db", writes("db", tmp_path), [volume()], container=with_volumes(*harmless))
        start_group(site, "pod", task)
        assert (tmp_path / "rows").read_text() == "db\n"
        if target == "ours":
            assert not unmounted(site.agent.master)


@OURS
@pytest.mark.parametrize("isolation", ["posix/cpu", "volume/sandbox_path"])
def test_a_pod_fails_without_a_writable_directory_or_file_of_the_host(tmp_path, isolation):
    (tmp_path / "file").touch()
    source = {"type": "HOST_PATH", "host_path": {"path": str(tmp_path)}}
    volumes = [mapped(tmp_path / name, "data") for name in ("", "file", "missing")]
    volumes.append({"container_path": "data", "mode": "RW", "source": source})

    with agent_with_volumes(isolation=isolation) as site:
        for number, one in enumerate(volumes):
            message = refusal_in_pod(site, f"pod{number}", one)
            assert "cannot be mounted at 'data': it needs the isolator 'filesystem/linux'" in message
        assert sorted(os.listdir(tmp_path)) == ["file"]


@OURS
def test_a_pod_fails_without_the_second_path_of_its_persistent_volume():
    with agent_with_volumes(**DEFAULTS) as site:
        message = refusal_in_pod(site, "db", mapped("data/db", "/var/lib/db"), disks=[volume()])
        assert "at '/var/lib/db': it needs the isolator 'filesystem/linux'" in message


@OURS
def test_a_volume_whose_isolator_is_off_fails_every_kind_of_task(tmp_path):
    with agent_with_volumes(environment=with_driver(tmp_path)) as site:
        for number, isolator in enumerate(SOURCES):
            cause = f"at 'data': it needs the isolator '{isolator}'"
            assert cause in site.refusal(with_volumes(external(isolator)))
            assert cause in refusal_in_pod(site, f"pod{number}", external(isolator, "RO"))

        launch_together(site, with_executors_volume("first", external("docker/volume")))
        assert "it needs the isolator 'docker/volume'" in refusal(site, "first")
        assert not os.listdir(tmp_path)


@OURS
@NEEDS_IMAGES
def test_a_mount_whose_path_ends_alike_does_not_stand_in_for_a_volume(tmp_path):
    with agent_with_volumes(**plain_image.flags(tmp_path)) as site:
        for path in ("data", "/data"):
            one = external("docker/volume") | {"container_path": path}
            volumes = [one, mapped(tmp_path, "/opt/data", "RO")]
            message = site.refusal(plain_image.IN_IMAGE | {"volumes": volumes})
            assert f"at '{path}': it needs the isolator 'docker/volume'" in message


@OURS
def test_a_drivers_volume_covers_no_volume_of_the_host(tmp_path):
    flags = {"isolation": "filesystem/linux,docker/volume"}
    with agent_with_volumes(environment=with_driver(tmp_path), **flags) as site:
        covered = with_volumes(external("docker/volume"), mapped(tmp_path, "data/logs"))
        assert "at 'data/logs': another volume is at that path" in site.refusal(covered)

        beside = with_volumes(external("docker/volume"), mapped(tmp_path, "logs"))
        site.run("touch data/rows logs/lines", beside)
        assert (tmp_path / "db/rows").exists() and (tmp_path / "lines").exists()


@pytest.mark.ours_only("1.11.0 ignores the mode of a path that is mapped to itself")
def test_a_path_that_is_mapped_to_itself_is_read_only_unless_it_has_the_sandbox(tmp_path):
    (tmp_path / "rows").write_text("row")
    with agent_with_volumes() as site:
        above = site.agent.work_dir.parent
        volumes = with_volumes(*(mapped(one, str(one), "RO") for one in (tmp_path, above)))
        assert site.run(f"rm {tmp_path}/rows; cat {tmp_path}/rows", volumes) == "row"


def test_a_read_only_path_that_is_mapped_to_itself_spares_the_volumes_in_it(target, tmp_path):
    app, outside = tmp_path / "app", tmp_path / "outside"
    (app / "logs").mkdir(parents=True)
    outside.mkdir()
    (app / "link").symlink_to(outside)
    (tmp_path / "alias").symlink_to(app / "logs")

    with agent_with_volumes(target=target) as site:

        def run(command, path, mode):
            volumes = [mapped(app, str(app), "RO"), mapped(path, str(path), mode)]
            return site.run(command, with_volumes(*volumes))

        for path in (app / "logs", tmp_path / "alias"):
            run(f"touch {app}/stray; echo {path.name} >>{path}/lines", path, "RW")
        assert (app / "stray").exists() == (target == "upstream")
        assert (app / "logs/lines").read_text() == "logs\nalias\n"

        (outside / "rows").write_text("row")
        assert run(f"cat {app}/link/rows", app / "link", "RO") == "row"


def with_executors_volume(name, one):
    def make(offer):
        task = in_custom_executor(name, "true")(offer)
        task["executor"]["container"] = with_volumes(one)
        return task

    return make


@OURS
def test_without_the_guard_a_task_runs_with_a_warning_that_outlasts_the_remedy(tmp_path):
    with agent_with_volumes(**DEFAULTS, **LEGACY) as site:
        db = member("db", writes("db", "data"), container=with_volumes(mapped(tmp_path, "data")))
        start_group(site, "pod", db, member("web", f"echo written && {SLEEP}"))
        warning = "is not mounted at 'data', so data written there is not kept"
        assert text(site, "pod", "containers/*/stderr").count(warning) == 1
        site.batch.wait(["db", "web"], ["TASK_RUNNING"])

        def await_line(*words):
            def is_found():
                lines = unmounted(site.agent.master)
                return len(lines) == 1 and all(one in lines[0] for one in (warning, *words))

            eventually(is_found, 90, f"doctor says {words}")

        await_line(", task db: ", "the guard 'lasting_volumes' is off")
        site.restart(disabled_guards="")
        await_line(", task db: ", "The next launch fails. Add that isolator")
        site.restart(isolation="filesystem/linux")
        await_line(", task db: ", "was started without it")

        site.batch.pump()
        assert site.batch.states("db")[-1] == "TASK_RUNNING" and not os.listdir(tmp_path)


@OURS
def test_an_executor_that_lacks_its_volume_keeps_its_tasks_and_gets_no_new_one(tmp_path):
    one = external("docker/volume")
    with agent_with_volumes(environment=with_driver(tmp_path), **LEGACY) as site:
        launch_together(site, with_executors_volume("old", one))
        site.reaches("old", "TASK_RUNNING")

        site.agent.kill()
        eventually(lambda: not unmounted(site.agent.master), 60, "doctor misses the agent")
        site.restart(disabled_guards="", isolation="filesystem/linux,docker/volume")
        (line,) = eventually(lambda: unmounted(site.agent.master), 90, "doctor warns")
        assert ", task old: " in line

        launch_together(site, with_executors_volume("new", one))
        assert "its executor was started without it" in refusal(site, "new")
        assert site.batch.states("old") == ["TASK_RUNNING"]


@OURS
def test_volumes_that_are_mounted_are_not_reported_after_a_restart(tmp_path):
    (tmp_path / "host").mkdir()
    volumes = with_volumes(external("docker/volume"), mapped(tmp_path / "host", "./host/"))
    flags = {"isolation": "filesystem/linux,docker/volume", **LEGACY}
    with agent_with_volumes(environment=with_driver(tmp_path), **flags) as site:
        start_group(site, "pod", member("db", writes("db", "data"), container=volumes))
        site.reaches(site.launch(SLEEP, volumes), "TASK_RUNNING")
        run_in_custom_executor(site, "marker", "true", [volume(path="/db")])

        site.agent.kill()
        eventually(lambda: not unmounted(site.agent.master), 60, "doctor misses the agent")
        site.restart()
        eventually(lambda: unmounted(site.agent.master), 90, "doctor has the agent's reply")
        site.run("true")
        assert [", task marker: " in line for line in unmounted(site.agent.master)] == [True]
        assert (tmp_path / "db/rows").read_text() == "db\n"


def launch_below_executors_volume(site, directory):
    """The executor has a volume of the host, and its task a PARENT volume that leads there."""

    def operations(offer):
        parent = with_volumes(sandbox_path("PARENT", "host", "data"))
        task = member("pod", "echo pod >data/rows", container=parent)(offer)
        executor = {"type": "DEFAULT", "executor_id": {"value": "pod"}}
        executor["framework_id"] = offer["framework_id"]
        executor["resources"] = [*task["resources"], volume()]
        executor["container"] = with_volumes(mapped(directory, "host"))
        group = {"executor": executor, "task_group": {"tasks": [task]}}
        return [{"type": "LAUNCH_GROUP", "launch_group": group}]

    site.batch.accept(operations)
    return "pod"


def launch_with_second_path(site, directory):
    volumes = [mapped(directory, "host"), mapped("host", "/data")]
    return site.launch("echo image >/data/rows", plain_image.IN_IMAGE | {"volumes": volumes})


@OURS
@NEEDS_IMAGES
@pytest.mark.parametrize("launch", [launch_below_executors_volume, launch_with_second_path])
@pytest.mark.parametrize("guard", [{}, LEGACY], ids=["guard", "legacy"])
def test_a_volume_does_not_reach_the_host_through_anothers_mount_point(tmp_path, launch, guard):
    directory = pathlib.Path(tmp_path, "host")
    directory.mkdir()
    with agent_with_volumes(**plain_image.flags(tmp_path), **guard) as site:
        status = site.reaches(launch(site, directory), "TASK_FINISHED" if guard else "TASK_FAILED")
        assert guard or "its source is the mount point of another volume" in status["message"]
        assert not os.listdir(directory)
