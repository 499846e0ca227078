"""Pulls work by layer: what they share, what survives them, and when stored layers are checked."""

import bz2
import gzip
import json
import os
import pathlib
import shutil
import tarfile
import threading

import pytest

from harness.cluster import OurAgent
from harness.images import AUTH
from harness.linux_agent import linux_agent
from harness.long import long
from harness.scripted_registry import MANIFEST, Registry, container, digest, layer, programs, refusal, special
from harness.waiting import eventually
from suites.images.support.pulls import FLAGS, REASON, destroy, downloads, flushed, held, login, phase, prune, publish, stored, unique

pytestmark = [pytest.mark.skipif(bool(REASON), reason=str(REASON)), pytest.mark.ours_only("Apache Mesos pulls whole images, and checks no layer")]


@pytest.fixture(scope="module")
def store(tmp_path_factory):
    return tmp_path_factory.mktemp("store")


@pytest.fixture(scope="module")
def site(store):
    with linux_agent(None, docker_store_dir=store, **FLAGS) as made:
        yield made


@pytest.fixture
def registry():
    with Registry() as made:
        yield made


def start_download(site, registry, image, blob):
    task = site.launch("cat /file", image)
    eventually(lambda: downloads(registry, blob), 30)
    return task


def join_download(site, registry, blob):
    task = site.launch("cat /file", publish(registry, "second", blob))
    site.logs(f"shares a download of layer '{digest(blob)}'")
    return task


def test_images_share_a_download_that_outlives_the_launch_that_started_it(site, registry):
    shared, released = unique(), threading.Event()

    def trickle():
        sent = 0
        while not released.wait(0.1):
            yield shared[sent:sent + 8192]
            sent += 8192
        yield shared[sent:]

    shared += bytes(4 << 20)
    registry.script = lambda request: (200, [("Content-Length", str(len(shared)))], trickle()) if digest(shared) in request.path else None
    first = start_download(site, registry, publish(registry, "first", shared), shared)
    second = join_download(site, registry, shared)
    destroy(site, first)
    released.set()
    site.reaches(second, "TASK_FINISHED")
    assert downloads(registry, shared) == 1


def test_a_refused_download_fails_only_its_own_pull(site, registry):
    shared = unique()
    with held(registry, f"first/blobs/{digest(shared)}", refusal(403, "token expired")):
        first = start_download(site, registry, publish(registry, "first", shared), shared)
        second = join_download(site, registry, shared)
    assert "token expired" in site.reaches(first, "TASK_FAILED")["message"]
    site.reaches(second, "TASK_FINISHED")


def test_a_stalled_download_does_not_stop_another_pull(site, registry):
    shared = unique()
    with held(registry, f"first/blobs/{digest(shared)}"):
        first = start_download(site, registry, publish(registry, "first", shared), shared)
        site.reaches(join_download(site, registry, shared), "TASK_FINISHED")
    site.reaches(first, "TASK_FINISHED")


def test_layers_of_an_unfinished_private_pull_are_not_given_to_others(site, registry, store):
    done, slow = unique("done"), unique()
    with held(registry, digest(slow)), Registry() as other:
        first = start_download(site, registry, publish(registry, "private", done, slow, config=login(registry)), slow)
        eventually(stored(store, done).exists, 30)
        for blob in (done, slow):
            image = publish(other, "public", blob)
            del other.content[digest(blob)]
            assert "404" in site.refusal(image)
    site.reaches(first, "TASK_FINISHED")
    assert f"shares a download of layer '{digest(slow)}'" not in site.agent.log()


def test_a_wrong_secret_fails_no_other_launch_even_without_the_guard(registry, tmp_path):
    registry.demand(AUTH)
    gate, demand = threading.Event(), registry.script
    registry.script = lambda request: (request.authorization != "Basic YTpi" or gate.wait(120)) and demand(request)
    with linux_agent(None, docker_store_dir=tmp_path, disabled_guards="image_secrets", **FLAGS) as site:
        wrong = site.launch("true", publish(registry, "image", config=login(registry, "YTpi")))
        eventually(lambda: len(registry.requests) == 2, 30)
        site.run("true", publish(registry, "image", config=login(registry)))
        gate.set()
        site.reaches(wrong, "TASK_FAILED")


def interrupt_pull(site, registry, store, **docker):
    """Returns an image and its only new layer that was stored."""
    done, slow = unique("done"), unique()
    image = publish(registry, "interrupted", done, slow, **docker)
    with held(registry, digest(slow), refusal(403, "stop")):
        task = start_download(site, registry, image, slow)
        eventually(lambda: stored(store, done).exists() and digest(done).encode() in (store / "storedImages").read_bytes(), 30)
        destroy(site, task)
        site.until_idle()
    eventually(lambda: not list((store / "staging").iterdir()), 30, "the pull has failed")
    registry.script = lambda _: None
    return image, done


def test_finished_layers_survive_a_kill_and_a_restart(site, registry, store):
    image, done = interrupt_pull(site, registry, store, config=login(registry))
    site.restart()
    assert site.run("cat /done /file", image) == "donefile"
    assert downloads(registry, done) == 1


def test_unpacking_continues_for_the_next_launch_and_holds_no_download_slot(registry, tmp_path):
    wait = f"echo >>{tmp_path}/calls; until [ -e {tmp_path}/go ]; do sleep 0.05; done"
    (tmp_path / "tar").write_text(f'#!/bin/sh\n{wait}\nexec {shutil.which("tar")} "$@"\n')
    (tmp_path / "tar").chmod(0o755)
    (tmp_path / "calls").touch()
    image = publish(registry, "image", files := unique())
    environment = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
    with linux_agent(environment, docker_store_dir=tmp_path / "store", max_concurrent_layer_downloads=1, **FLAGS) as site:
        try:
            task = site.launch("true", image)
            eventually(lambda: (tmp_path / "calls").read_text() == "\n\n", 30)
            destroy(site, task)
            site.until_idle()
            task = site.launch("cat /file", image)
            eventually(lambda: "0 of 2 layers unpacked" in phase(site, task), 30)
        finally:
            (tmp_path / "go").touch()
        site.reaches(task, "TASK_FINISHED")
    assert (downloads(registry, files), (tmp_path / "calls").read_text()) == (1, "\n\n")


def test_pruning_neither_waits_for_a_pull_nor_removes_its_layers(site, registry, store):
    _, abandoned = interrupt_pull(site, registry, store)
    reused, unused, done, slow = unique("reused"), unique("unused"), unique("done"), unique()
    site.run("true", publish(registry, "old", reused, unused))
    site.until_idle()
    with held(registry, digest(slow)):
        task = start_download(site, registry, publish(registry, "new", done, slow, reused), slow)
        eventually(stored(store, done).exists, 30)
        flushed(store)
        prune(site)
        assert [stored(store, blob).exists() for blob in (abandoned, unused, reused, done)] == [False, False, True, True]
    site.reaches(task, "TASK_FINISHED")


@pytest.mark.parametrize("fault", ["has another digest", "Failed to decompress a gzip archive", "incorrect data check", "'tar' ended with"])
def test_a_bad_layer_fails_with_its_cause_and_leaves_nothing(site, registry, store, fault):
    good = gzip.compress(unique())
    bad = {"has": good, "Failed": good[:-20], "incorrect": good[:-8] + bytes(4) + good[-4:], "'tar'": gzip.compress(b"text" * 999)}[fault.split()[0]]
    image = publish(registry, "bad", bad)
    registry.content[digest(good)] = "text/plain", unique()
    assert fault in site.refusal(image)
    assert not stored(store, bad).exists()
    eventually(lambda: not [*store.glob("staging/*"), *store.glob(f"partial/{digest(bad)}*"), *store.glob(f"unflushed/*/{digest(bad)}")], 30)


def test_unusual_compressed_layers_are_unpacked(site, registry):
    split = unique("a")
    layers = [gzip.compress(split[:700]) + gzip.compress(split[700:]), gzip.compress(unique("b") + bytes(6 << 20)) + bytes(99), gzip.compress(b"")]
    layers += [gzip.compress(bytes(1024)), gzip.compress(unique("c")[:1024]), (bz2.compress if shutil.which("bzip2") else bytes)(unique("d"))]
    assert site.run("cat /a /b /c /d", publish(registry, "unusual", *layers)) == "abcd"


def damage(site, registry, store):
    """Returns an image, and its layer that has lost /file since the last check."""
    image = publish(registry, "damaged", files := unique())
    site.run("true", image)
    flushed(store)
    next(stored(store, files).glob("*/file")).unlink()
    return image, files


def test_a_warm_launch_walks_no_layer_until_a_task_fails(site, registry, store):
    if "Using default backend 'overlay'" not in site.agent.log():
        pytest.skip("no overlay file system in the scratch directory")
    image, _ = damage(site, registry, store)
    site.reaches(site.launch("cat /file", image), "TASK_FAILED")
    assert site.run("cat /file", image) == "file"


def test_the_copy_backend_checks_at_every_launch(registry, tmp_path):
    with linux_agent(None, docker_store_dir=tmp_path, image_provisioner_backend="copy", **FLAGS) as site:
        image, _ = damage(site, registry, tmp_path)
        assert site.run("cat /file", image) == "file"


@pytest.mark.parametrize("by", ["launch", pytest.param("sweep", marks=long)])
def test_layers_are_checked_after_a_restart(registry, tmp_path, by):
    with linux_agent(None, docker_store_dir=tmp_path, **FLAGS) as site:
        image, files = damage(site, registry, tmp_path)
        site.until_idle()
        site.restart()
        if by == "sweep":
            eventually(lambda: f"Layer '{digest(files)}' is incomplete" in site.agent.log(), 90)
        assert site.run("cat /file", image) == "file"


@long
@pytest.mark.parametrize("other", ["upstream", "released"])
def test_other_releases_use_our_store_and_we_use_theirs(registry, tmp_path, monkeypatch, other):
    if other == "released" and "COMPAT_RELEASED" not in os.environ:
        pytest.skip("COMPAT_RELEASED is not set: scripts/test --release sets it")
    flags = FLAGS | {"docker_store_dir": tmp_path, "docker_registry": f"http://{registry.address}"}
    ours, theirs = publish(registry, "ours", unique("ours")), publish(registry, "theirs", unique("theirs"))
    with linux_agent(None, **flags) as site:
        site.run("true", ours)
        interrupted, done = interrupt_pull(site, registry, tmp_path)
        flushed(tmp_path)
    del registry.content["/v2/ours/manifests/latest"]
    with monkeypatch.context() as patch:
        if other == "released":
            patch.setattr(OurAgent, "program", pathlib.Path(os.environ["COMPAT_RELEASED"], "mesos-agent"))
        with linux_agent(None, other, **flags) as site:
            assert [site.run("cat /ours", ours), site.run("cat /theirs", theirs), site.run("cat /done", interrupted)] == ["ours", "theirs", "done"]
    registry.content.clear()
    with linux_agent(None, **flags) as site:
        assert [site.run("cat /theirs", theirs), site.run("cat /done /file", interrupted)] == ["theirs", "donefile"]
    assert downloads(registry, done) == 1


def docker_archive(name, files, config):
    """As Podman writes it, with each layer behind a link."""
    top = digest(files + config)[7:]
    entries = {"files.tar": files, f"{top}/json": config, "repositories": json.dumps({name: {"latest": top}}).encode()}
    return special(f"{top}/layer.tar", tarfile.SYMTYPE, linkname="../files.tar") + layer(entries)


def oci_archive(name, files, config):
    entries = {}

    def blob(content):
        entries["blobs/" + digest(content).replace(":", "/")] = content
        return {"digest": digest(content), "size": len(content)}

    manifest = blob(json.dumps({"mediaType": MANIFEST, "config": blob(config), "layers": [blob(files)]}).encode())
    manifest["annotations"] = {"org.opencontainers.image.ref.name": name} if name else {}
    return layer(entries | {"index.json": json.dumps({"manifests": [manifest]}).encode()})


def test_archives_of_podman_work_under_short_names(tmp_path):
    saved = {
        "built": (docker_archive, "localhost/built"),
        "pulled": (docker_archive, "docker.io/library/pulled"),
        "oci": (oci_archive, "localhost/oci:latest"),
        "tag": (oci_archive, "latest"),
        "unnamed": (oci_archive, None),
    }
    with linux_agent(None, docker_registry=tmp_path, docker_store_dir=tmp_path / "store", **FLAGS) as site:
        for name, (archive, saved_as) in saved.items():
            config = json.dumps({"config": {"Env": ["PATH=/bin", f"NAME={name}"]}}).encode()
            (tmp_path / f"{name}.tar").write_bytes(archive(saved_as, layer(programs("bin/sh")), config))
            assert site.run("echo $NAME", container(name)) == f"{name}\n"
        shutil.copy(tmp_path / "oci.tar", tmp_path / "other.tar")
        assert "'other:latest' is not in 'index.json'" in site.refusal(container("other"))
        (tmp_path / "changed.tar").write_bytes(oci_archive(None, layer({"file": b"right"}), b"{}").replace(b"right", b"wrong"))
        assert "has another digest" in site.refusal(container("changed"))
