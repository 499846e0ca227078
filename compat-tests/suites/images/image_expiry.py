"""The automatic removal of leftovers never takes a layer from a running task."""

import contextlib
import subprocess
import tarfile

import pytest

from harness.linux_agent import LinuxAgent, linux_agent
from harness.long import long
from harness.scripted_registry import Registry, container, digest, refusal, special
from harness.takeover import ROOT, node  # noqa: F401
from harness.waiting import eventually
from suites.images.support.pulls import FLAGS, MARKS, READ_LATER, finish, flushed, held, login, phase, prune, publish, stored, unique

pytestmark = MARKS


@pytest.fixture
def registry():
    with Registry() as made:
        yield made


@pytest.fixture
def store(tmp_path):
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=64m,mode=755", "none", tmp_path], check=True)
    yield tmp_path
    subprocess.run(["umount", "--lazy", tmp_path], check=True)


@pytest.fixture
def flags(store, registry):
    return FLAGS | {"docker_store_dir": store, "docker_registry": f"http://{registry.address}"}


@pytest.fixture
def site(flags):
    with linux_agent(None, **flags) as made:
        yield made


def demand_room(site, registry, size=40 << 20):
    """Starts a pull for which all leftovers expire, and returns its error."""
    manifest = registry.manifest()
    manifest["layers"][0] |= {"digest": digest(b"absent"), "size": size}
    return site.refusal(container(registry.publish("large", manifest)))


def leave_unfinished(site, registry, store, *blobs):
    """The agent's first pull stores these layers, and then fails."""
    with held(registry, digest(last := unique()), refusal(404, "gone")):
        task = site.launch("true", publish(registry, "unfinished", *blobs, last))
        eventually(lambda: f"{len(blobs) + 1} of {len(blobs) + 2} layers unpacked" in phase(site, task), 60)
    site.reaches(task, "TASK_FAILED")
    flushed(store)


def start_reader(site, image):
    task = site.launch(READ_LATER, image)
    site.reaches(task, "TASK_RUNNING")
    return task


def test_only_unused_leftovers_expire_and_not_for_an_image_that_can_never_fit(site, registry, store):
    leave_unfinished(site, registry, store, used := unique(), unused := unique())
    task = start_reader(site, publish(registry, "image", used))
    moved = publish(registry, "image")
    moved["mesos"]["image"]["cached"] = False
    site.run("true", moved)
    assert "more than the whole disk" in demand_room(site, registry, 10**15)
    assert stored(store, unused).exists()
    demand_room(site, registry)
    assert stored(store, used).exists() and not stored(store, unused).exists()
    assert finish(site, task) == "file"


@pytest.mark.parametrize(
    ("other", "creator"), [("upstream", "this"), pytest.param("ours", "this", marks=long), pytest.param("ours", "other", marks=long)]
)
def test_the_task_of_another_agent_keeps_its_layer_in_a_shared_store(site, registry, store, flags, other, creator):
    blob = unique()
    with linux_agent(None, other, **flags) as neighbor:
        if creator == "this":
            leave_unfinished(site, registry, store, blob)
        task = start_reader(neighbor, publish(registry, "image", blob))
        if creator == "other":
            leave_unfinished(site, registry, store, blob)
        demand_room(site, registry)
        assert stored(store, blob).exists()
        assert finish(neighbor, task) == "file"


def test_a_task_from_apache_mesos_keeps_a_root_that_it_did_not_record(node, registry, store, flags):  # noqa: F811
    flags["isolation"] += ",volume/image"
    machine = node("upstream", launcher="linux", cgroups_root=ROOT, executor_reregistration_timeout="15secs", **flags)
    machine.scheduler.call("TEARDOWN")
    site = LinuxAgent(machine.agent)
    with contextlib.closing(site.batch.scheduler):
        volume = {"mode": "RO", "container_path": "volume", "image": publish(registry, "volume")["mesos"]["image"]}
        task = start_reader(site, publish(registry, "app", old := unique()) | {"volumes": [volume]})
        machine.replace("ours")
        site.agent = machine.agent
        moved = publish(registry, "app", unique("new"), config=login(registry))
        moved["mesos"]["image"]["cached"] = False
        site.run("cat /new", moved)
        demand_room(site, registry)
        prune(site)
        assert stored(store, old).exists()
        assert finish(site, task) == "file"
        site.until_idle()
        prune(site)
        assert not stored(store, old).exists()


@long
def test_a_copy_that_failed_its_check_expires_after_its_task(site, registry, store):
    too_deep = special("/".join(["d" * 200] * 20), tarfile.DIRTYPE) + unique()
    task = start_reader(site, publish(registry, "deep", too_deep))
    flushed(store)
    (copy,) = store.glob("unflushed/*/*")
    demand_room(site, registry)
    assert copy.exists()
    assert finish(site, task) == "file"
    site.until_idle()
    demand_room(site, registry)
    assert not copy.exists()


def test_the_leftovers_from_before_a_restart_expire(site, registry, store):
    leave_unfinished(site, registry, store, blob := unique())
    site.restart()
    demand_room(site, registry)
    assert not stored(store, blob).exists()


@pytest.mark.parametrize("other", ["upstream", pytest.param("ours", marks=long)])
def test_they_stay_if_another_agent_has_used_the_store(site, registry, store, flags, other):
    leave_unfinished(site, registry, store, blob := unique())
    site.agent.kill()
    with linux_agent(None, other, **flags) as neighbor:
        neighbor.run("true", publish(registry, "image"))

    site.restart()
    demand_room(site, registry)
    assert stored(store, blob).exists()
