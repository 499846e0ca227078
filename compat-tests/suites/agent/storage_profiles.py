"""Disks that are made of the storage of a CSI plugin, by disk profiles; filled by tasks, and kept while agents of either build come and go."""
import json

import pytest

from harness import http
from harness.cgroups import no_cgroup_is_left, why_not  # noqa: F401
from harness.reboot import powered_off
from harness.resource_provider import create_disk, disks, subscribed
from harness.storage import LINUX, config, find, perform, standing
from harness.takeover import Node
from harness.tasks import command_task
from harness.v1_tasks import NO_FILTER
from harness.waiting import eventually

pytestmark = [pytest.mark.skipif(bool(why_not()), reason=str(why_not())),
              pytest.mark.ours_only("disk profiles need a module, which the oracle does not have")]


PROFILES = {"profile_matrix": {"fast": {
    "csi_plugin_type_selector": {"plugin_type": "org.apache.mesos.compat"}, "create_parameters": {"speed": "high"},
    "volume_capabilities": {"mount": {"fs_type": "xfs"}, "access_mode": {"mode": "SINGLE_NODE_WRITER"}}}}}


def profiles(file, **more):
    """The flags of an agent that knows the disk profiles in a file."""
    name = "org_apache_mesos_UriDiskProfileAdaptor"
    parameters = [{"key": "uri", "value": str(file)}, {"key": "poll_interval", "value": "100ms"}]
    parameters += [{"key": key, "value": value} for key, value in more.items()]
    return dict(modules=json.dumps({"libraries": [{"file": "uri.so", "modules": [{"name": name, "parameters": parameters}]}]}), disk_profile_adaptor=name)


@pytest.fixture
def node(daemons, tmp_path):
    """An agent of ours with the profile `fast` and a plugin with room for 200 MB."""
    (tmp_path / "profiles").write_text(json.dumps(PROFILES))
    (tmp_path / "configs").mkdir()
    (tmp_path / "configs/disks.json").write_text(json.dumps(config(tmp_path, capacity=200)))
    made = Node(daemons, "ours", **dict(LINUX, resource_provider_config_dir=tmp_path / "configs", **profiles(tmp_path / "profiles")))
    yield made
    made.agent.kill()
    made.agent.reap()


def make(offers):
    """A disk of 64 MB."""
    create = create_disk(dict(find(offers, "RAW"), scalar={"value": 64.0}))
    del create["create_disk"]["target_profile"]
    return [create]


def sizes(node):
    return sorted(disk["scalar"]["value"] for provider in subscribed(node) for disk in provider.get("total_resources", []))


def test_a_disk_is_made_filled_and_kept_whoever_is_the_agent(node, tmp_path):
    # upstream: StorageLocalResourceProviderTest.CreateDestroyDiskWithRecovery
    eventually(lambda: sizes(node) == [200], 20, "there is room for the profile")
    assert perform(node, "RAW", make, "UPDATE_OPERATION_STATUS")["state"] == "OPERATION_FINISHED"

    def volume(made):
        return dict(made, disk=dict(made["disk"], persistence={"id": "p", "principal": "p"}, volume={"container_path": "data", "mode": "RW"}))

    def run(name, command, create=False):
        """A provider that is still recovering outdates offers. The master or the agent then drops the launch, and the framework must use a new offer."""
        for number in range(10):
            offers, id = standing(node, "MOUNT"), f"{name}-{number}"
            task, data = command_task(id, offers[0], {"value": command}), volume(find(offers, "MOUNT"))
            task["resources"].append(data)
            operations = [{"type": "CREATE", "create": {"volumes": [data]}}] * create + [{"type": "LAUNCH", "launch": {"task_infos": [task]}}]
            node.scheduler.accept(offers, operations, filters=NO_FILTER)
            status = next(s for s in node.scheduler.acknowledged(id) if s["state"] not in ("TASK_STARTING", "TASK_RUNNING"))
            if status.get("reason") != "REASON_INVALID_OFFERS":
                break
        assert status["state"] == "TASK_FINISHED", status
    run("writes", "echo kept > data/file", create=True)
    file, = (tmp_path / "volumes").glob("*/data/file")
    assert file.read_text() == "kept\n"
    for number, kind in enumerate(("ours", "upstream", "ours")):
        for flag in () if kind == "ours" else ("modules", "disk_profile_adaptor"):
            node.flags.pop(flag)
        node.replace(kind, **(profiles(tmp_path / "profiles") if kind == "ours" else {}))
        run(f"reads-{number}", "test $(cat data/file) = kept")

    def destroy(offers):
        made = find(offers, "MOUNT")
        plain = dict(made, disk={"source": made["disk"]["source"]})
        return [{"type": "DESTROY", "destroy": {"volumes": [volume(made)]}},
                {"type": "DESTROY_DISK", "id": {"value": "d"}, "destroy_disk": {"source": plain}}]
    assert perform(node, "MOUNT", destroy, "UPDATE_OPERATION_STATUS")["state"] == "OPERATION_FINISHED"
    assert not file.exists()
    eventually(lambda: sizes(node) == [200], 10, "there is as much room as before")


def test_a_new_profile_applies_at_once_despite_max_random_wait(node, tmp_path):
    def known():
        return {disk["disk"]["source"].get("profile") for provider in subscribed(node) for disk in provider.get("total_resources", [])}

    node.replace("ours", **profiles(tmp_path / "profiles", max_random_wait="52weeks"))
    eventually(lambda: known() == {"fast"}, 20, "the first profile applies")
    fast = PROFILES["profile_matrix"]["fast"]
    (tmp_path / "new").write_text(json.dumps({"profile_matrix": {"fast": fast, "added": fast}}))
    (tmp_path / "new").rename(tmp_path / "profiles")
    eventually(lambda: known() == {"fast", "added"}, 20, "the new profile applies")


def test_a_disk_that_is_being_made_when_the_agent_dies_is_made_once(node, tmp_path):
    calls = tmp_path / "calls"
    (tmp_path / "hold").touch()
    eventually(lambda: sizes(node) == [200], 20, "there is room for the profile")
    offers, since = standing(node, "RAW"), node.scheduler.mark()
    node.scheduler.accept(offers, make(offers), filters=NO_FILTER)
    eventually(lambda: calls.read_text().count("CreateVolume") == 1, 20, "the plugin is asked for a volume")
    node.replace("ours")
    eventually(lambda: calls.read_text().count("CreateVolume") == 2, 20, "it is asked again")
    (tmp_path / "hold").unlink()
    status = node.scheduler.wait("UPDATE_OPERATION_STATUS", since=since)["update_operation_status"]["status"]
    assert status["state"] == "OPERATION_FINISHED"
    assert len(list((tmp_path / "volumes").iterdir())) == 1
    eventually(lambda: sizes(node) == [64, 136], 10, "nothing is lost")


def test_a_disk_that_cannot_be_mounted_after_a_reboot_stops_no_other_and_is_not_taken_for_empty(node, tmp_path):
    def volume(offers, id):
        disk = next(disk for offer in offers for disk in disks(offer["resources"]) if disk["disk"]["source"].get("id") == id)
        return dict(disk, disk=dict(disk["disk"], persistence={"id": id, "principal": "p"}, volume={"container_path": id, "mode": "RW"}))

    def offers_with_both():
        offers = standing(node, "MOUNT")
        if all(id in json.dumps(offers) for id in (moved, other)):
            return offers
        node.scheduler.decline(offers, **NO_FILTER)

    def run(name, command, ids, before):
        offers = eventually(offers_with_both, 30, "both disks are offered")
        task = command_task(name, offers[0], {"value": command})
        task["resources"] += [volume(offers, id) for id in ids]
        node.scheduler.accept(offers, [before(offers), {"type": "LAUNCH", "launch": {"task_infos": [task]}}], filters=NO_FILTER)
        status = next(s for s in node.scheduler.acknowledged(name) if s["state"] not in ("TASK_STARTING", "TASK_RUNNING"))
        if status.get("reason") == "REASON_INVALID_OFFERS":
            return run(f"{name}+", command, ids, before)
        assert status["state"] == "TASK_FINISHED", status

    def destroy(id):
        return lambda offers: {"type": "DESTROY", "id": {"value": id}, "destroy": {"volumes": [volume(offers, moved)]}}

    def outcome(id):
        statuses = (event["update_operation_status"]["status"] for event in node.scheduler.of_type("UPDATE_OPERATION_STATUS"))
        return next((s["state"] for s in statuses if s["operation_id"]["value"] == id and "uuid" in s), None)

    for id, before in (("first", [200]), ("second", [64, 136])):
        eventually(lambda: sizes(node) == before, 20, "there is room for the profile")
        perform(node, "RAW", lambda offers: [dict(make(offers)[0], id={"value": id})], "UPDATE_OPERATION_STATUS")
        assert eventually(lambda: outcome(id), 30) == "OPERATION_FINISHED"
    moved, other = (path.name for path in (tmp_path / "volumes").iterdir())
    run("writes", f"touch {moved}/file {other}/file", (moved, other),
        lambda offers: {"type": "CREATE", "create": {"volumes": [volume(offers, moved), volume(offers, other)]}})
    with powered_off(node.agent):
        (tmp_path / f"{moved}.hangs").touch()
        (tmp_path / "calls").write_text("")
    eventually(lambda: "NodePublishVolume" in (tmp_path / "calls").read_text(), 30, "the other disk is mounted without a task")
    eventually(lambda: sizes(node) == [64, 64, 72], 30, "the provider is back")
    run("reads", f"test -e {other}/file", [other], destroy("refused"))
    (tmp_path / f"{moved}.hangs").rename(tmp_path / f"{moved}.fails")
    assert eventually(lambda: outcome("refused"), 30) == "OPERATION_FAILED"
    (tmp_path / f"{moved}.fails").unlink()
    eventually(lambda: f'"persistence": {{"id": "{moved}"' in json.dumps(http.get_json(node.agent.master, "/slaves")), 30, "the master has the volume again")
    run("reads-again", f"test -e {other}/file", [other], destroy("done"))
    assert eventually(lambda: outcome("done"), 30) == "OPERATION_FINISHED"
    assert not (tmp_path / "volumes" / moved / "data/file").exists()
