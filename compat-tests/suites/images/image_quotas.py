"""Which writes into images make `disk/du` kill a task."""

import contextlib
import re

import pytest

from harness import http, messages, plain_image
from harness.linux_agent import linux_agent
from harness.plain_image import IN_IMAGE
from harness.tasks import command_task
from harness.waiting import eventually

pytestmark = pytest.mark.skipif(bool(plain_image.why_not()), reason=str(plain_image.why_not()))
MB = 1 << 20
FLAGS = {"enforce_container_disk_quota": "true", "container_disk_watch_interval": "100ms"}
IMAGE_VOLUME = {"container_path": "tools", "mode": "RW", "image": IN_IMAGE["mesos"]["image"]}
DISK = messages.scalar("disk", 2.0, allocation_info={"role": "dev"})


@contextlib.contextmanager
def agent(target, directory):
    flags = FLAGS | plain_image.flags(directory, "disk/du", "volume/image")
    with linux_agent(target=target, executor_reregistration_timeout="15secs", **flags) as site:
        if "Using default backend 'overlay'" not in site.agent.log():
            pytest.skip("no overlay file system in the scratch directory")
        yield site
        site.until_idle()


def writes(path):
    """Writes 8 MB to `path`. When told, it exceeds its quota in its sandbox too."""
    dd = "/bin/busybox dd if=/dev/zero bs=1M"
    told = "until test -e $MESOS_SANDBOX/go; do sleep 0.1; done"
    finish = f"{dd} count=3 of=$MESOS_SANDBOX/more; exec sleep 1000"
    return f"{dd} count=8 of={path} && echo >$MESOS_SANDBOX/written; {told}; {finish}"


def start_group(site):
    def operations(offer):
        resources = [*messages.resources(0.1, 32, role="dev"), DISK]
        executor = {"type": "DEFAULT", "executor_id": {"value": "pod"}, "resources": resources}
        executor["framework_id"] = offer["framework_id"]
        task = command_task("member", offer, writes("/large"), container=IN_IMAGE)
        group = {"executor": executor, "task_group": {"tasks": [task]}}
        return [{"type": "LAUNCH_GROUP", "launch_group": group}]

    site.batch.accept(operations)
    return "member"


def start_with_image_volume(site):
    return site.launch(writes("tools/large"), IN_IMAGE | {"volumes": [IMAGE_VOLUME]}, (DISK,))


def sandbox_after_write(site):
    pattern = "slaves/*/frameworks/*/executors/*/runs/*/**/written"
    found = eventually(lambda: site.batch.pump() or list(site.agent.work_dir.glob(pattern)), 60)
    return found[0].parent


def quota_message(site, name):
    (status,) = site.batch.wait([name])
    assert status.get("reason") == "REASON_CONTAINER_LIMITATION_DISK", status
    return status["message"]


def wait_until_measured(site):
    def used():
        (executor,) = http.get_json(site.agent.address, "/monitor/statistics")
        return executor["statistics"].get("disk_used_bytes", 0)

    eventually(lambda: used() > 8 * MB, 60, "the usage includes the image", 0.6)


@pytest.mark.parametrize("start", [start_group, start_with_image_volume])
def test_other_images_do_not_count_toward_the_quota(target, tmp_path, start):
    with agent(target, tmp_path) as site:
        name = start(site)
        sandbox = sandbox_after_write(site)
        if target == "ours":
            wait_until_measured(site)

        (sandbox / "go").touch()
        counted = re.search(r"Disk usage \((\d+)KB\)", quota_message(site, name))
        assert int(counted[1]) < 4096
        assert (sandbox / "more").exists()


def test_the_top_containers_image_counts_also_after_a_restart(target, tmp_path):
    with agent(target, tmp_path) as site:
        site.restart(enforce_container_disk_quota="false")
        name = site.launch(writes("/large"), IN_IMAGE, (DISK,))
        sandbox_after_write(site)

        site.restart(enforce_container_disk_quota="true")
        assert "exceeds quota" in quota_message(site, name)


@pytest.mark.ours_only("1.11.0 lacks the flag")
@pytest.mark.parametrize("start", [start_group, start_with_image_volume])
def test_fast_enforcement_counts_all_images(tmp_path, start):
    with agent("ours", tmp_path) as site:
        site.restart(fast_disk_quota_enforcement="true")
        assert "exceeds quota" in quota_message(site, start(site))
