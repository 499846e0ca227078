"""A pull is a job of the store: it outlives its launches, resumes downloads, reports its progress, and frees the disk."""

import gzip
import math
import os
import subprocess
import tarfile
import time

import pytest

from harness import images
from harness.browser import chromium, window  # noqa: F401
from harness.cli import Mesos
from harness.linux_agent import linux_agent
from harness.long import long
from harness.ports import free_port
from harness.scripted_registry import Registry, container, digest, layer, programs, ranged, refusal
from harness.slow_link import SlowLink
from harness.waiting import eventually
from suites.images.support.pulls import FLAGS, MARKS, destroy, downloads, held, login, phase, prune, publish, unique

pytestmark = MARKS
HALF = 5000


@pytest.fixture(scope="module")
def store(tmp_path_factory):
    """A disk of 64 MiB."""
    disk = tmp_path_factory.mktemp("disk")
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=64m,mode=755", "none", disk], check=True)
    yield disk
    subprocess.run(["umount", "--lazy", disk], check=True)


@pytest.fixture(scope="module")
def site(store):
    with linux_agent(None, docker_store_dir=store, max_concurrent_pulls=1, fetcher_stall_timeout="5mins", **FLAGS) as made:
        yield made


@pytest.fixture
def registry():
    with Registry() as made:
        yield made


def serve(registry, blob, respond):
    registry.script = lambda request: respond(request) if digest(blob) in request.path else None


def offsets(registry, blob):
    return [request.offset for request in registry.requests if digest(blob) in request.path]


def partial_files(store, blob):
    return list(store.glob(f"partial/{digest(blob)}*"))


def leave_half(site, registry, blob, **docker):
    """Returns an image whose pull has failed within this layer. Afterwards the registry serves ranges."""
    image = publish(registry, "half", blob, **docker)
    serve(registry, blob, lambda request: refusal(403, "no more") if request.offset else ranged(request, blob, HALF))
    assert "403" in site.refusal(image)
    eventually(lambda: len(partial_files(site.agent.flags["docker_store_dir"], blob)) == 1, 30)
    registry.requests.clear()
    serve(registry, blob, lambda request: ranged(request, blob))
    return image


def abandon(site, registry, blob):
    task = site.launch("true", publish(registry, "image", blob))
    eventually(lambda: downloads(registry, blob), 30)
    site.kill(task)
    site.until_idle()


@pytest.mark.parametrize("cached", [True, False])
def test_a_relaunch_does_not_wait_for_the_pull_of_a_replaced_version(site, registry, cached):
    with held(registry, digest(old := unique("old"))):
        abandon(site, registry, old)
        image = publish(registry, "image", unique("new"))
        image["mesos"]["image"]["cached"] = cached
        assert site.run("cat /new", image) == "new"


def test_a_relaunch_takes_over_a_pull(site, registry):
    with held(registry, digest(blob := unique())):
        abandon(site, registry, blob)
        task = site.launch("cat /file", publish(registry, "image", blob))
        eventually(lambda: sum("/manifests/" in request.path for request in registry.requests) == 2, 30)
    site.reaches(task, "TASK_FINISHED")
    assert downloads(registry, blob) == 1


@long
def test_a_forced_relaunch_takes_over_a_copy_from_hdfs(tmp_path):
    images.forge(tmp_path, "image", ("bin/sh", tarfile.REGTYPE, programs("sh")["sh"]))
    client = tmp_path / "bin/hadoop"
    client.parent.mkdir()
    client.write_text(f'#!/bin/sh\ncd {tmp_path}; mkdir called || exit 1\ncp image.tar "$4"; until [ -e go ]; do sleep 0.3; done\n')
    client.chmod(0o755)
    image = container("image")
    image["mesos"]["image"]["cached"] = False
    with linux_agent(None, docker_store_dir=tmp_path / "store", docker_registry="hdfs:///images", hadoop_home=tmp_path, **FLAGS) as site:
        first = site.launch("true", image)
        eventually(lambda: "downloaded" in phase(site, first), 30)
        destroy(site, first)
        second = site.launch("true", image)
        eventually(lambda: "downloaded" in phase(site, second), 30)
        (tmp_path / "go").touch()
        site.reaches(second, "TASK_FINISHED")


@long
def test_the_web_ui_shows_the_progress_and_the_last_error_as_text(site, registry, window):  # noqa: F811
    site.run("true", publish(registry, "base"))
    blob = unique()
    serve(registry, blob, lambda _: refusal(429, "<b>later</b>", ("Retry-After", "120")))
    task = site.launch("true", publish(registry, "limited", blob))
    window.open(f"http://{site.agent.master}/#/")
    window.see("0 KiB of 10 KiB downloaded, 0 of 1 layers unpacked, last error")
    window.see("<b>later</b>")
    site.kill(task)


@long
def test_an_abandoned_pull_gives_up_its_slot(site, registry):
    with held(registry, digest(blob := unique())):
        abandon(site, registry, blob)
        site.run("true", publish(registry, "wanted"))
        site.logs(f"Stopping the pull of image '{registry.address}/image'")


@long
def test_the_pull_of_a_killed_task_ends_after_a_minute(site, registry, store):
    with held(registry, digest(blob := unique())):
        task = site.launch("true", publish(registry, "mistaken", blob))
        eventually(lambda: downloads(registry, blob), 30)
        killed = time.monotonic()
        site.kill(task)
        eventually(lambda: not partial_files(store, blob), 90, "the download has ended")
        assert time.monotonic() - killed >= 60


def test_a_pull_that_waits_for_a_retry_says_so_and_holds_no_slot(site, registry, tmp_path):
    site.run("true", publish(registry, "base"))
    blob = unique()
    serve(registry, blob, lambda request: refusal(429, "slow down", ("Retry-After", "120")) if request.offset else ranged(request, blob, HALF))
    task = site.launch("true", publish(registry, "limited", blob))
    expected = "4 KiB of 10 KiB downloaded, 0 of 1 layers unpacked, last error: Unexpected HTTP response '429'"
    eventually(lambda: expected in phase(site, task), 30)
    assert f"provisioning the image: {expected}" in Mesos(tmp_path, site.agent.master)("task show", task)
    site.run("true", publish(registry, "other"))
    destroy(site, task)
    assert expected in site.batch.statuses[task][-1]["message"]


@pytest.mark.timed
def test_a_timeouts_status_has_the_last_error_and_a_relaunch_respects_retry_after(registry, tmp_path):
    registry.script = lambda _: refusal(429, "rate limit reached", ("Retry-After", "120"))
    with linux_agent(None, docker_store_dir=tmp_path, executor_registration_timeout="1secs", **FLAGS) as site:
        eventually(lambda: "rate limit reached" in site.refusal(publish(registry, "image")), 60)
        registry.requests.clear()
        message = site.refusal(publish(registry, "image"))
        assert "did not register" in message and "'429' when trying to get the manifest: rate limit reached" in message
        assert not registry.requests


@long
def test_a_relaunch_does_not_wait_for_a_hadoop_client_that_hangs(tmp_path):
    client = tmp_path / "bin/hadoop"
    client.parent.mkdir()
    client.write_text(f"#!/bin/sh\nmkdir {tmp_path}/called && exec sleep 600\necho second call >&2; exit 1\n")
    client.chmod(0o755)
    with linux_agent(None, docker_store_dir=tmp_path / "store", docker_registry="hdfs:///images", hadoop_home=tmp_path, **FLAGS) as site:
        task = site.launch("true", container("image"))
        eventually((tmp_path / "called").exists, 30)
        destroy(site, task)
        assert "second call" in site.refusal(container("image"))


@long
def test_a_download_resumes_for_as_long_as_it_advances_and_renews_its_redirect(site, registry):
    blob = unique()
    redirect = 307, [("Location", f"/signed/{digest(blob)}")], b"a page that is not part of the layer"
    serve(registry, blob, lambda request: ranged(request, blob, 1500) if request.path.startswith("/signed") else redirect)
    assert site.run("cat /file", publish(registry, "image", blob)) == "file"
    assert offsets(registry, blob) == sorted([*range(0, len(blob), 1500)] * 2)


@pytest.mark.parametrize("fault", ["no ranges", "416", "403", "another range", "damaged file"])
def test_a_download_that_cannot_resume_starts_again(site, registry, store, fault):
    image = leave_half(site, registry, blob := unique())
    responses = {"no ranges": None, "another range": (206, [("Content-Range", "bytes 1-2/3")], b"ab")}
    responses |= {"416": refusal(416, "no"), "403": refusal(403, "no")}
    if fault in responses:
        serve(registry, blob, lambda request: responses[fault] if request.offset else None)
    else:
        partial_files(store, blob)[0].write_bytes(bytes(HALF))
    assert site.run("cat /file", image) == "file"
    assert offsets(registry, blob) == [HALF, 0]
    eventually(lambda: not partial_files(store, blob), 30)


@long
def test_a_download_advances_again_after_a_wrong_digest(site, registry, store):
    image = leave_half(site, registry, blob := unique())
    partial_files(store, blob)[0].write_bytes(bytes(9000))
    serve(registry, blob, lambda request: ranged(request, blob, 1000))
    assert site.run("cat /file", image) == "file"


def test_nobody_completes_the_private_half_of_a_layer(site, registry):
    image = leave_half(site, registry, blob := unique(), config=login(registry))
    with Registry() as other:
        serve(other, blob, lambda request: ranged(request, blob) if request.offset else refusal(404, "only the rest"))
        for docker in {}, {"config": login(other)}:
            assert "404" in site.refusal(publish(other, "half", blob, **docker))
        assert set(offsets(other, blob)) == {0}
    assert site.run("cat /file", image) == "file"
    assert offsets(registry, blob) == [HALF]


@long
@pytest.mark.skipif(bool(images.why_not()), reason=str(images.why_not()))
def test_a_download_from_the_real_registry_resumes_after_a_restart(site, registry, store, daemons):
    site.run("true", publish(registry, "base"))
    real = daemons(images.Registry(free_port())).start()
    blob = layer({"file": b"whole", "large": os.urandom(2 << 20)})
    real.push("large", registry.manifest(blob), registry)
    with SlowLink(real.port) as link:
        link.breaks_after = len(blob) // 2
        image = container(f"{link.address}/large", config=login(link))
        task = site.launch("true", image)
        eventually(lambda: "last error" in phase(site, task), 30)
        site.restart()
        assert not any(images.AUTH.encode() in path.read_bytes() for path in [*partial_files(store, blob), store / "storedImages"])
        link.breaks_after = math.inf
        assert site.run("cat /file", image) == "whole"
        assert link.transferred < 1.1 * len(blob)


@long
def test_leftovers_expire_and_are_pruned(site, registry, store):
    leave_half(site, registry, old := unique())
    leave_half(site, registry, recent := unique())
    os.utime(partial_files(store, old)[0], (0, time.time() - 25 * 3600))
    site.restart()
    eventually(lambda: not partial_files(store, old), 30)
    assert partial_files(store, recent)
    prune(site)
    assert not partial_files(store, recent)


def zeros(name, mebibytes):
    return gzip.compress(layer({name: bytes(mebibytes << 20)}), 1)


def test_an_image_that_does_not_fit_frees_the_disk_and_spares_other_images(site, registry, store):
    kept = publish(registry, "kept", shared := unique())
    site.run("true", kept)
    free = os.statvfs(store).f_bfree
    message = site.refusal(publish(registry, "large", shared, zeros("a", 1), zeros("b", 10), zeros("c", 70)))
    assert f"on the disk of --docker_store_dir '{store}'" in message
    eventually(lambda: os.statvfs(store).f_bfree >= free - 4, 30, "the space is back")
    registry.content.clear()
    assert site.run("cat /file", kept) == "file"


def test_leftovers_make_room_for_a_pull(site, registry, store):
    leave_half(site, registry, blob := unique())
    partial_files(store, blob)[0].write_bytes(bytes(40 << 20))
    site.run("test -s /a", publish(registry, "image", zeros("a", 30)))
    assert not partial_files(store, blob)
