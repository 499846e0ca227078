"""`--volume_gid_range`: tasks of different users write to one volume."""

import stat

import pytest

from harness import guarded, http, messages
from harness.cluster import under
from harness.guarded import NOBODY, REASON, image, sandbox_path, with_volumes
from harness.long import long
from harness.waiting import eventually
from harness.zookeeper import FollowingAgent

pytestmark = pytest.mark.skipif(bool(REASON), reason=str(REASON))
# Without headroom, the frequent disk checks delete no sandbox on a machine whose disk is nearly full.
FLAGS = {"volume_gid_range": "[70000-70009]", "disk_watch_interval": "100ms", "gc_disk_headroom": 0}
GROUP_MODE = stat.S_ISGID | stat.S_IWGRP


@pytest.fixture(scope="module")
def site(target):
    with guarded.started("linux", target=target, **FLAGS) as site:
        yield site


def free(site):
    return http.get_json(site.agent.address, "/metrics/snapshot")["volume_gid_manager/volume_gids_free"]


def checkpointed(site):
    content = (site.agent.work_dir / "meta/volume_gid_manager/volume_gids").read_bytes()
    return {info.path: (info.type, info.gid) for info in messages.decode("mesos.internal.slave.VolumeGidInfos", content[4:]).infos}


def new_volume(site, **more):
    disk, path = site.volume(**more)
    eventually(path.exists)
    return disk, path


def groups(site, disk, command="true", **more):
    """The groups from the range that a task with this volume has."""
    return [gid for gid in map(int, site.output(f"{command} && id -G", disks=(disk,), **more).split()) if gid >= 70000]


def destroy(site, disk):
    def has_everything_in_one_offer():
        site.accept()
        resources = site.scheduler.of_type("OFFERS")[-1]["offers"]["offers"][0]["resources"]
        return any(resource["name"] == "cpus" and resource["scalar"]["value"] == 64 for resource in resources)

    # A shared volume cannot be destroyed while a task or a second offer has it.
    eventually(has_everything_in_one_offer, 30, "all tasks have ended")
    eventually(lambda: not site.agent.state()["frameworks"], 30, "all executors have ended")
    site.accept({"type": "DESTROY", "destroy": {"volumes": [disk]}})


def test_two_users_write_to_a_shared_volume_whose_group_is_freed_with_it(site):
    disk, path = new_volume(site, shared={})
    (path / "old").mkdir()
    before = free(site)
    (gid,) = groups(site, disk, ": > data/old/first")
    assert groups(site, disk, ": > data/old/second", user="daemon") == [gid]
    assert groups(site, disk, ": > data/third", container=image()) == [gid]
    assert (path.stat().st_uid, path.stat().st_mode & GROUP_MODE) == (0, GROUP_MODE)
    assert {file.stat().st_gid for file in [path, *path.rglob("*")]} == {gid}
    assert (checkpointed(site)[str(path)], free(site)) == ((1, gid), before - 1)
    destroy(site, disk)
    eventually(lambda: free(site) == before and str(path) not in checkpointed(site), 30, "the group is free")


def test_root_needs_no_group(site):
    disk, path = new_volume(site)
    assert groups(site, disk, user="root") == []
    assert (path.stat().st_gid, path.stat().st_mode & GROUP_MODE) == (0, 0)


def test_a_nested_container_of_another_user_writes_to_a_parent_volume_until_the_parent_ends(site):
    before, parent = free(site), site.running("mkdir exchange", user="root")
    launch = {"command": {"value": ": > seen/file", "user": "nobody"}, "container": with_volumes(sandbox_path("PARENT", "exchange", "seen"))}
    assert site.call("LAUNCH_NESTED_CONTAINER", parent, "writer", **launch).status == 200
    assert site.call("WAIT_NESTED_CONTAINER", parent, "writer").json()["wait_nested_container"]["exit_status"] == 0
    file = parent / "exchange/file"
    assert (checkpointed(site)[str(file.parent)], free(site)) == ((2, file.stat().st_gid), before - 1)
    name = parent.parent.parent.name
    site.scheduler.kill(name)
    site.end(name)
    eventually(lambda: free(site) == before and file.parent.stat().st_gid == 0 and file.stat().st_gid == 0, 30, "the group is taken away")
    assert (file.stat().st_uid, file.parent.stat().st_mode & GROUP_MODE) == (NOBODY, 0)


def test_a_task_in_a_group_writes_to_its_persistent_volume_under_an_executor_of_root(site):
    disk, path = new_volume(site)
    site.finish(site.start("default", ": > data/file", disks=(disk,)))
    assert (path / "file").stat().st_uid == NOBODY


@pytest.mark.ours_only("1.11.0 changes the group of every hard link")
def test_a_file_that_is_linked_from_outside_keeps_its_group(site):
    disk, path = new_volume(site)
    (site.directory / "outside").write_text("")
    (path / "hard").hardlink_to(site.directory / "outside")
    (path / "soft").symlink_to(site.private)
    assert groups(site, disk)
    assert [(path / name).stat().st_gid for name in ("hard", "soft", "soft/file")] == [0, 0, 0]


@long
def test_a_launch_fails_while_the_range_is_exhausted(target):
    with guarded.started("posix", target=target, volume_gid_range="[70000-70000]") as site:
        (first, _), (second, path) = new_volume(site), new_volume(site)
        assert groups(site, first, ": > data/file") == [70000]
        message = site.end(site.launch("true", disks=(second,)))["message"]
        assert f"Failed to allocate gid to the volume path '{path}' because the free gid range is exhausted" in message
        destroy(site, first)
        eventually(lambda: len(list(path.parent.iterdir())) == 1, 30, "the first volume is deleted")
        assert groups(site, second, ": > data/file") == [70000]


@long
@pytest.mark.ours_only("both builds take part")
def test_groups_survive_a_takeover_and_a_rollback():
    with guarded.started("posix", target="upstream", checkpoint=True, executor_reregistration_timeout="10secs", **FLAGS) as site:
        genuine, disks = site.agent, [new_volume(site, shared={})[0] for _ in range(3)]
        site.running(": > data/file", disks=(disks[0],))
        flags = {name: value for name, value in genuine.flags.items() if name != "registry"}
        ours = under("unshare", "--mount", kind=FollowingAgent)(site.master.address, flags, port=genuine.port, directory=site.directory)
        try:
            site.restart(ours)
            assert free(site) == 9
            assert [groups(site, disk, ": > data/ours", user="daemon") for disk in (disks[1], disks[0])] == [[70001], [70000]]
            site.restart(genuine)
        finally:
            ours.kill()
        assert free(site) == 8
        assert [groups(site, disk, ": > data/back") for disk in reversed(disks)] == [[70002], [70001], [70000]]
        assert http.get_json(site.agent.address, "/metrics/snapshot")["slave/tasks_running"] == 1
