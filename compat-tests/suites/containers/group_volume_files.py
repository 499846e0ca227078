"""`/files` shows the volumes of a task in a group below that task's sandbox."""

import json

import pytest

from harness import cgroups, http, messages, plain_image
from harness.guarded import sandbox_path, with_volumes
from harness.persistent_volumes import agent_with_volumes, volume
from harness.tasks import command_task
from harness.waiting import eventually

REASON = cgroups.why_not()
pytestmark = pytest.mark.skipif(bool(REASON), reason=str(REASON))
MOUNTS = "filesystem/linux,volume/sandbox_path"
LINKS = "volume/sandbox_path"
OURS = pytest.mark.ours_only("1.11.0 shows only whole persistent volumes, under one name")


def start(site, command, own, container):
    """Runs the task `db` under an executor that has the volume `b` at `common`."""

    def operations(offer):
        line = f"{command} && echo done >$MESOS_SANDBOX/done && exec sleep 1000"
        task = command_task("db", offer, line, container=container)
        task["resources"] += own
        resources = [*messages.resources(0.1, 32, 32, role="dev"), volume("b", "common")]
        executor = {"type": "DEFAULT", "executor_id": {"value": "pod"}, "resources": resources}
        executor["framework_id"] = offer["framework_id"]
        group = {"executor": executor, "task_group": {"tasks": [task]}}
        return [{"type": "LAUNCH_GROUP", "launch_group": group}]

    site.batch.accept(operations)
    site.reaches("db", "TASK_RUNNING")

    (latest,) = site.agent.work_dir.glob("slaves/*/frameworks/*/executors/pod/runs/latest")
    eventually((latest / "tasks/db/done").exists, 60, "the task has written")
    return latest


def start_with_both(site):
    container = with_volumes(sandbox_path("PARENT", "common", "mine"))
    return start(site, "echo own >data/file && echo held >mine/file", [volume("a")], container)


def names(latest):
    virtual = "/frameworks" + str(latest).rpartition("/frameworks")[2]
    return [latest.resolve(), latest, virtual]


def download(site, path):
    response = http.get(site.agent.address, f"/files/download?path={path}")
    return response.text if response.status == 200 else response.status


def contents(site, sandbox):
    return [download(site, f"{sandbox}/{path}/file") for path in ("data", "mine")]


# upstream: PersistentVolumeDefaultExecutor.ROOT_TaskSandboxPersistentVolume
@pytest.mark.parametrize("isolation", [MOUNTS, LINKS], ids=["mounts", "links"])
def test_both_kinds_of_volume_are_listed_and_read_also_after_a_restart(target, isolation):
    with agent_with_volumes(target=target, isolation=isolation) as site:
        sandbox = start_with_both(site).resolve() / "tasks/db"
        assert contents(site, sandbox) == ["own\n", "held\n"]

        listing = http.get_json(site.agent.address, f"/files/browse?path={sandbox}/data")
        assert [entry["path"] for entry in listing] == [f"{sandbox}/data/file"]

        site.restart()
        assert contents(site, sandbox) == ["own\n", "held\n"]


@OURS
@pytest.mark.parametrize("isolation", [MOUNTS, LINKS], ids=["mounts", "links"])
def test_every_name_shows_the_volumes_and_nothing_else_while_the_task_runs(isolation):
    with agent_with_volumes(isolation=isolation) as site:
        latest = start_with_both(site)
        nested = f"containers/{(latest / 'tasks/db').resolve().name}"
        for sandbox in (f"{name}/{own}" for name in names(latest) for own in ("tasks/db", nested)):
            assert contents(site, sandbox) == ["own\n", "held\n"], sandbox

        (site.agent.work_dir / "volumes/roles/dev/a/link").symlink_to("../b/file")
        for outside in ("data/link", "data/../b/file"):
            assert download(site, f"{latest}/tasks/db/{outside}") == 400

        # The volume may now go to another framework.
        site.kill("db")
        assert download(site, f"{latest}/tasks/db/data/file") in (400, 404)


@OURS
@pytest.mark.open_cluster("it has its own ACLs, and an anonymous client")
def test_the_acl_of_the_sandbox_applies():
    nobody = {"principals": {"type": "ANY"}, "users": {"type": "NONE"}}
    with agent_with_volumes(isolation=MOUNTS, acls=json.dumps({"access_sandboxes": [nobody]})) as site:
        for name in names(start_with_both(site)):
            assert contents(site, f"{name}/tasks/db") == [403, 403]


@OURS
@pytest.mark.skipif(bool(plain_image.why_not()), reason=str(plain_image.why_not()))
def test_paths_in_an_image_and_parts_of_the_executors_sandbox_are_shown(tmp_path):
    with agent_with_volumes(**plain_image.flags(tmp_path, LINKS)) as site:
        volumes = [sandbox_path("PARENT", "common/part", "/part"), sandbox_path("PARENT", "tmp", "a/b")]
        command = "echo 1 >/db/file && echo 2 >/part/file && echo 3 >a/b/file"
        container = plain_image.IN_IMAGE | {"volumes": volumes}
        latest = start(site, command, [volume("a", "/db")], container)

        found = [download(site, f"{latest}/tasks/db/{path}/file") for path in ("db", "part", "a/b")]
        site.kill("db")
        assert found == ["1\n", "2\n", "3\n"]


@OURS
def test_files_that_a_task_has_in_place_of_its_volume_stay_readable():
    with agent_with_volumes(isolation=LINKS) as site:
        command = "rm data && mkdir data && echo only copy >data/file"
        latest = start(site, command, [volume("a")], with_volumes())
        assert download(site, f"{latest}/tasks/db/data/file") == "only copy\n"
