"""Volumes of CSI plugins that tasks ask for by name: `volume/csi`, with plugins that the agent runs, and others."""
import json
import os
import subprocess
import sys

import pytest

from harness.cgroups import no_cgroup_is_left, remove_all_cgroups, why_not  # noqa: F401
from harness.cluster import HAS_THEIR_DAEMONS
from harness.storage import LINUX, PLUGIN, config, volume
from harness.takeover import Node
from harness.tasks import command_task
from harness.waiting import eventually

pytestmark = [pytest.mark.skipif(bool(why_not()), reason=str(why_not()))]
if not HAS_THEIR_DAEMONS:
    pytestmark.append(pytest.mark.ours_only("an in-process agent of the oracle has no CSI server: COMPAT_UPSTREAM_PREFIX"))
WHOSE = ["managed", "unmanaged", "configured later"]


@pytest.fixture
def node(request, target, daemons, tmp_path):
    """An agent with a plugin that has the volume `a`; the parameter says who runs the plugin."""
    plugin, process = config(tmp_path, volumes=[("a", 100)])["storage"]["plugin"], None
    if request.param == "unmanaged":
        endpoint = f"unix://{tmp_path}/plugin.sock"
        process = subprocess.Popen([sys.executable, PLUGIN, "v1", tmp_path, "0", "a:1000000"], env=dict(os.environ, CSI_ENDPOINT=endpoint))
        del plugin["containers"]
        plugin["endpoints"] = [{"csi_service": "NODE_SERVICE", "endpoint": endpoint}]
    (tmp_path / "plugins").mkdir()
    configure = lambda: (tmp_path / "plugins/compat.json").write_text(json.dumps(plugin))  # noqa: E731
    if request.param == "configured later":
        # Agents of Apache Mesos want to find one when they start.
        other = dict(type="org.apache.mesos.other", name="other", endpoints=[{"csi_service": "NODE_SERVICE", "endpoint": f"unix://{tmp_path}/nobody"}])
        (tmp_path / "plugins/other.json").write_text(json.dumps(other))
    else:
        configure()
    made = Node(daemons, target, **dict(LINUX, csi_plugin_config_dir=tmp_path / "plugins", isolation=f"{LINUX['isolation']},volume/csi"))
    if request.param == "configured later":
        configure()
    yield made
    made.agent.kill()
    made.agent.reap()
    # A plugin that was just starting can survive that, and the next case's container has the same ID.
    remove_all_cgroups()
    if process:
        process.kill()
        process.wait()


def launch(node, name, command, *volumes):
    offer = node.offer()
    task = command_task(name, offer, command, container={"type": "MESOS", "volumes": list(volumes)})
    node.scheduler.launch([offer], [task], filters={"refuse_seconds": 0.0})


@pytest.mark.parametrize("node", WHOSE, indirect=True)
def test_a_volume_is_here_as_long_as_a_container_needs_it(node, target, tmp_path):
    # upstream: VolumeCSIIsolatorTest.ROOT_INTERNET_CURL_CommandTaskWithVolume, VolumeCSIIsolatorTest.ROOT_UnmanagedPlugin,
    secret = {"password": {"type": "VALUE", "value": {"data": "aHVzaA=="}}}
    launch(node, "t", "echo here > data/file; while [ ! -e data/end ]; do sleep 0.1; done", volume(node_publish_secrets=secret))
    data = tmp_path / "volumes/a/data"
    eventually(lambda: (data / "file").read_text() == "here\n", 30, "the task has written")
    assert target == "upstream" or (tmp_path / "secrets").read_text() == "hush"
    node.replace(target)
    assert "NodeUnpublishVolume" not in (tmp_path / "calls").read_text()
    (data / "end").touch()
    assert node.scheduler.update_to("t", ["TASK_FINISHED", "TASK_FAILED"])["state"] == "TASK_FINISHED"
    eventually(lambda: (tmp_path / "calls").read_text().endswith("NodeUnpublishVolume\nNodeUnstageVolume\n"), 20, "the volume is taken away")
    eventually(lambda: not list(node.agent.work_dir.glob("csi/*/*/volumes/*")), 5, "it is forgotten")
    assert (data / "file").exists()


@pytest.mark.parametrize("node", ["managed"], indirect=True)
def test_a_user_gets_a_volume_for_its_own(node, tmp_path):
    # upstream: VolumeCSIIsolatorTest.UNPRIVILEGED_USER_NonRootTaskUser
    launch(node, "t", {"value": "id -un > data/file", "user": "nobody"}, volume())
    assert node.scheduler.update_to("t", ["TASK_FINISHED", "TASK_FAILED"])["state"] == "TASK_FINISHED"
    assert (tmp_path / "volumes/a/data/file").read_text() == "nobody\n"


@pytest.mark.parametrize("node", ["managed"], indirect=True)
def test_volumes_that_cannot_be_had(node):
    seen = {}
    for name, asked in {"missing": volume("b"), "reader": volume(access="MULTI_NODE_READER_ONLY")}.items():
        launch(node, name, "true", asked)
        seen[name] = node.scheduler.update_to(name, ["TASK_FINISHED", "TASK_FAILED"])["message"]
    assert seen["missing"].endswith("no volume 'b'") and seen["reader"].endswith("Cannot use the read-only volume 'a' in read-write mode")


def attempt_to_write(node, name, asked, user="root"):
    """Starts a task that keeps the volume. Returns whether it could write, and its stderr."""
    launch(node, name, {"value": f"touch data/{name}; echo result $?; exec sleep 1000", "user": user}, asked)
    node.scheduler.update_to(name, "TASK_RUNNING", seconds=60)
    sandbox = next(node.agent.work_dir.glob(f"slaves/*/frameworks/*/executors/{name}/runs/latest"))
    eventually(lambda: "result" in (sandbox / "stdout").read_text(), 60)
    return "result 0" in (sandbox / "stdout").read_text(), (sandbox / "stderr").read_text()


@pytest.mark.ours_only("in 1.11.0, the first task decides for all")
@pytest.mark.parametrize("node", ["unmanaged"], indirect=True)
def test_a_reader_that_comes_first_leaves_the_volume_to_its_writers(node, tmp_path):
    shared = volume(access="MULTI_NODE_MULTI_WRITER")
    assert not attempt_to_write(node, "reader", shared | {"mode": "RO"}, "daemon")[0]
    assert (tmp_path / "volumes/a/data").owner() == "root"

    could, errors = attempt_to_write(node, "writer", shared, "nobody")
    assert could and "already mounted" not in errors
    assert not attempt_to_write(node, "root-reader", shared | {"mode": "RO"})[0]


@pytest.mark.ours_only("1.11.0 is silent")
@pytest.mark.parametrize("node", ["unmanaged"], indirect=True)
def test_a_task_is_told_that_it_gets_a_mount_with_other_settings(node):
    first = volume(access="MULTI_NODE_READER_ONLY", volume_context={"server": "one", "share": "/old"})
    attempt_to_write(node, "first", first | {"mode": "RO"})

    could, errors = attempt_to_write(node, "second", volume(volume_context={"server": "one", "share": "/new"}), "nobody")
    assert not could and "is already mounted read-only" in errors
    assert 'other values of {"share"} in its volume_context' in errors and "/old" not in errors


@pytest.mark.parametrize("node", ["unmanaged"], indirect=True)
def test_a_reader_starts_although_the_plugin_refuses_writers(node, tmp_path):
    (tmp_path / "a.readonly").touch()
    assert not attempt_to_write(node, "reader", volume(access="MULTI_NODE_MULTI_WRITER") | {"mode": "RO"})[0]


@pytest.mark.ours_only("in 1.11.0, the first task decides for all")
@pytest.mark.parametrize("node", ["unmanaged"], indirect=True)
@pytest.mark.parametrize("status", ["INTERNAL", "PERMISSION_DENIED"])
def test_one_error_of_the_plugin_does_not_make_a_volume_read_only(node, tmp_path, status):
    (tmp_path / "NodePublishVolume.once").write_text(status)
    shared = volume(access="MULTI_NODE_MULTI_WRITER")
    assert not attempt_to_write(node, "reader", shared | {"mode": "RO"})[0]
    assert not (tmp_path / "NodePublishVolume.once").exists()

    assert attempt_to_write(node, "writer", shared)[0]


@pytest.mark.ours_only("1.11.0 runs the writer with a read-only volume")
@pytest.mark.parametrize("node", ["unmanaged"], indirect=True)
def test_a_writer_fails_while_an_outage_has_left_the_volume_read_only(node, tmp_path):
    shared = volume(access="MULTI_NODE_MULTI_WRITER")
    (tmp_path / "a.readonly").touch()
    attempt_to_write(node, "reader", shared | {"mode": "RO"})
    (tmp_path / "a.readonly").unlink()

    launch(node, "early", "echo early >>data/rows; true", shared)
    refused = node.scheduler.update_to("early", ["TASK_FINISHED", "TASK_FAILED"], seconds=60)
    assert "is mounted read-only for other tasks on this agent" in refused["message"]

    attempt_to_write(node, "second-reader", shared | {"mode": "RO"})
    assert "NodeUnpublishVolume" not in (tmp_path / "calls").read_text()

    for reader in ("reader", "second-reader"):
        node.scheduler.kill(reader, node.agent.registered_with_master())
        node.scheduler.update_to(reader, "TASK_KILLED")
    eventually(lambda: not list(node.agent.work_dir.glob("csi/*/*/volumes/*")), 60, "it is gone")

    launch(node, "late", "echo late >>data/rows", shared)
    node.scheduler.update_to("late", "TASK_FINISHED", seconds=60)
    assert (tmp_path / "volumes/a/data/rows").read_text() == "late\n"


@pytest.mark.parametrize("node", ["unmanaged"], indirect=True)
def test_a_reader_does_not_become_the_only_writer_of_a_volume(node):
    attempt_to_write(node, "reader", volume(access="MULTI_NODE_SINGLE_WRITER") | {"mode": "RO"})
    (published,) = node.agent.work_dir.glob("csi/*/*/mounts/a/target")
    assert os.statvfs(published).f_flag & os.ST_RDONLY
