"""Tasks start before their layers are flushed: restarts, power cuts, pruning and rollbacks in between."""

import contextlib
import os
import shutil

import pytest

from harness.linux_agent import LinuxAgent
from harness.long import long
from harness.reboot import powered_off
from harness.scripted_registry import Registry, digest, ranged, refusal
from harness.takeover import RELEASED, ROOT, node  # noqa: F401
from harness.waiting import eventually
from suites.images.support.pulls import FLAGS, MARKS, READ_LATER, downloads, finish, flushed, phase, prune, publish, stored, unique

pytestmark = MARKS


@pytest.fixture
def registry():
    with Registry() as made:
        yield made


@pytest.fixture
def store(tmp_path):
    return tmp_path / "store"


@pytest.fixture
def machine(node, store, registry, tmp_path):  # noqa: F811
    """Its `tar` waits while the file `hold` names the layer."""
    wait = f'while echo "$*" | grep -qsf {tmp_path}/hold; do sleep 0.3; done'
    (tmp_path / "tar").write_text(f'#!/bin/sh\n{wait}\nexec {shutil.which("tar")} "$@"\n')
    (tmp_path / "tar").chmod(0o755)
    flags = FLAGS | {"docker_store_dir": store, "docker_registry": f"http://{registry.address}", "executor_reregistration_timeout": "15secs"}
    made = node("ours", environment={"PATH": f"{tmp_path}:{os.environ['PATH']}"}, launcher="linux", cgroups_root=ROOT, **flags)
    del made.flags["environment"]
    made.scheduler.call("TEARDOWN")
    return made


@pytest.fixture
def site(machine):
    made = LinuxAgent(machine.agent)
    with contextlib.closing(made.batch.scheduler):
        yield made


@contextlib.contextmanager
def before_flush(site, registry, store, blob):
    """Yields a task that runs on this layer. Another layer's unpacking postpones the flush."""
    hold = store.with_name("hold")
    hold.write_text(digest(other := unique()))
    try:
        blocker = site.launch("true", publish(registry, "other", other))
        eventually(lambda: list(store.glob(f"staging/*/{digest(other)}")), 60)
        task = site.launch(READ_LATER, publish(registry, "image", blob))
        site.reaches(task, "TASK_RUNNING")
        site.kill(blocker)
        assert not stored(store, blob).exists()
        yield task
    finally:
        hold.unlink()


def move_tag(site, registry):
    """Afterwards only the container's own record protects its layer from pruning."""
    image = publish(registry, "image")
    image["mesos"]["image"]["cached"] = False
    site.run("true", image)


@long
def test_a_task_keeps_its_files_through_a_prune_a_restart_and_the_flush(site, registry, store):
    with before_flush(site, registry, store, blob := unique()) as task:
        move_tag(site, registry)
        prune(site)
        site.restart()
    flushed(store)
    prune(site)
    assert stored(store, blob).exists()
    assert finish(site, task) == "file"


@pytest.mark.parametrize("event", ["reboot", pytest.param("disk failure", marks=long)])
def test_a_layer_that_lost_data_before_its_flush_is_pulled_again(site, registry, store, event):
    with before_flush(site, registry, store, blob := unique()):
        (file,) = store.glob(f"unflushed/*/{digest(blob)}/*/file")
        if event == "reboot":
            with powered_off(site.agent):
                file.write_bytes(bytes(4))
        else:
            file.write_bytes(b"")
            site.restart()
    flushed(store)
    assert not stored(store, blob).exists()
    assert site.run("cat /file", publish(registry, "image", blob)) == "file"
    assert downloads(registry, blob) == 2


@long
@pytest.mark.parametrize("is_lost", [False, True], ids=["data kept", "data lost"])
@pytest.mark.parametrize("step", ["download", "unpack"])
def test_a_pull_resumes_after_a_power_cut(site, registry, store, step, is_lost):
    site.run("true", publish(registry, "base"))
    image = publish(registry, "image", blob := unique())
    hold = store.with_name("hold")
    hold.write_text(digest(blob))
    if step == "download":
        busy = refusal(429, "later", ("Retry-After", "120"))
        registry.script = lambda request: (busy if request.offset else ranged(request, blob, 5000)) if digest(blob) in request.path else None
    task = site.launch("true", image)
    eventually(lambda: "'429'" in phase(site, task) or list(store.glob(f"staging/*/{digest(blob)}")), 60)
    with powered_off(site.agent):
        hold.unlink()
        (file,) = store.glob(f"partial/{digest(blob)}*")
        if is_lost:
            file.write_bytes(bytes(file.stat().st_size))
    registry.requests.clear()
    registry.script = lambda request: ranged(request, blob) if digest(blob) in request.path else None
    assert site.run("cat /file", image) == "file"
    expected = ([5000] if step == "download" else []) + ([0] if is_lost else [])
    assert [request.offset for request in registry.requests if digest(blob) in request.path] == expected


@long
@pytest.mark.parametrize("lost", ["a layer's move", "the configuration's move", "the index"])
def test_a_half_flushed_image_is_completed_after_a_power_cut(site, registry, store, lost):
    image = publish(registry, "image", lower := unique("lower"), upper := unique())
    site.run("true", image)
    flushed(store)
    with powered_off(site.agent):
        if lost == "the index":
            (store / "storedImages").write_bytes(b"")
        else:
            name = digest(upper) if lost == "a layer's move" else registry.docker_manifest()["config"]["digest"]
            (store / "layers" / name).rename(next(store.glob("unflushed/*")) / name)
    assert site.run("cat /lower /file", image) == "lowerfile"
    assert downloads(registry, lower) == (2 if lost == "the index" else 1)


@pytest.mark.parametrize("moment", ["before the flush", pytest.param("after the flush", marks=long)])
@pytest.mark.parametrize("other", ["upstream", pytest.param("released", marks=long)])
def test_a_task_that_started_unflushed_survives_a_rollback_a_prune_and_an_upgrade(machine, site, registry, store, other, moment):
    if other == "released" and not RELEASED.exists():
        pytest.skip("COMPAT_RELEASED is not set: scripts/test --release sets it")

    def switch_to(build):
        machine.replace(build)
        site.agent = machine.agent

    with before_flush(site, registry, store, blob := unique()) as first:
        if moment == "before the flush":
            switch_to(other)
    if moment == "after the flush":
        move_tag(site, registry)
        flushed(store)
        switch_to(other)
    prune(site)
    second = site.launch(READ_LATER, publish(registry, "image" if moment == "before the flush" else "again", blob))
    site.reaches(second, "TASK_RUNNING")
    switch_to("ours")
    flushed(store)
    prune(site)
    assert [finish(site, first), finish(site, second)] == ["file", "file"]
    site.until_idle()
    prune(site)
    assert not list(store.glob(f"**/{digest(blob)}*"))
