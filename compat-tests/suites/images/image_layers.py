"""Layers as the OCI specification allows them; pulls through a registry's failures, a power cut and pruning."""

import contextlib
import json
import os
import shutil
import subprocess
import tarfile

import pytest

from harness import http, scripted_registry
from harness.docker_tasks import REASON
from harness.linux_agent import linux_agent
from harness.scripted_registry import Registry, container, digest, layer, special
from suites.images.support.pulls import flushed

pytestmark = [pytest.mark.skipif(bool(REASON), reason=str(REASON)), pytest.mark.ours_only("deliberate differences: see docs/differences.md")]
FLAGS = {"isolation": "filesystem/linux,docker/runtime,volume/image", "image_providers": "docker"}
WAIT = "until [ -e $MESOS_SANDBOX/go ]; do sleep 0.1; done"


@pytest.fixture(scope="module")
def store(tmp_path_factory):
    return tmp_path_factory.mktemp("store")


@pytest.fixture(scope="module")
def site(store, tmp_path_factory):
    """Its program `zstd` does not work."""
    programs = tmp_path_factory.mktemp("bin")
    (programs / "zstd").symlink_to("/bin/false")
    with linux_agent({"PATH": f"{programs}:{os.environ['PATH']}"}, docker_store_dir=store, **FLAGS) as made:
        yield made


@pytest.fixture
def registry():
    with Registry() as made:
        yield made


def publish(registry, *layers, name="image"):
    return container(registry.publish(name, registry.manifest(*layers)))


def prune(site):
    return http.post_json(site.agent.address, "/api/v1", {"type": "PRUNE_IMAGES"})


def force_check(site, image):
    site.reaches(site.launch("false", image), "TASK_FAILED")


def finish(site, task):
    next(site.agent.work_dir.glob(f"slaves/*/frameworks/*/executors/{task}/runs/latest")).joinpath("go").touch()
    site.reaches(task, "TASK_FINISHED")
    return site.output(task)


def test_a_repeated_layer_is_applied_again(site, registry):
    first, second = layer({"changed": b"a", "deleted": b"a"}), layer({"changed": b"b", ".wh.deleted": b"", "added": b"b"})
    assert site.run("cat /changed /deleted /added", publish(registry, first, second, first)) == "aab"


def test_the_copy_backend_applies_repeated_layers_and_whiteout_devices(registry, tmp_path):
    repeated, hides = layer({"changed": b"a"}), special("deleted", tarfile.CHRTYPE) + layer({})
    image = publish(registry, repeated, layer({"changed": b"b", "deleted": b"b"}), hides, repeated)
    with linux_agent(None, docker_store_dir=tmp_path, image_provisioner_backend="copy", **FLAGS) as site:
        assert site.run("cat /changed; ! ls -a / | grep deleted", image) == "a"


@pytest.mark.skipif(not shutil.which("zstd"), reason="not installed: zstd")
def test_a_zstd_layer_of_several_frames_needs_no_program(site, registry):
    plain, skippable = layer({"file": b"zstd" * 100000}), b"\x50\x2a\x4d\x18\x01\0\0\0x"
    frames = [subprocess.check_output(["zstd", "-c"], input=part) for part in (plain[:700], plain[700:])]
    assert site.run("cat /file", publish(registry, skippable.join(frames) + skippable)) == "zstd" * 100000
    assert "Failed to decompress a zstd archive" in site.refusal(publish(registry, frames[0][:-9], name="truncated"))


FAILURES = {"500": (500, [], b""), "408": (408, [], b""), "broken": (200, [("Content-Length", "999")], b"half"), "corrupt": (200, [], b"wrong")}


@pytest.mark.parametrize(("part", "failure"), [*(("blobs", failure) for failure in FAILURES), ("manifests", "500"), ("manifests", "broken")])
def test_one_failed_request_is_repeated(site, registry, part, failure):
    failures = [FAILURES[failure]]
    registry.script = lambda request: failures.pop() if failures and f"/{part}/" in request.path else None
    assert site.run("echo ran", publish(registry)) == "ran\n"
    assert not failures


def test_a_blob_that_stays_corrupt_fails_the_launch(site, registry):
    registry.script = lambda request: FAILURES["corrupt"] if "/blobs/" in request.path else None
    assert "has another digest" in site.refusal(publish(registry))
    assert len(registry.requests) == 4


@pytest.mark.parametrize("puller", ["this agent", "an older agent"])
@pytest.mark.parametrize("emptied", ["layer", "config"])
def test_emptied_files_in_the_store_are_replaced(site, registry, store, puller, emptied):
    files = layer({"file": f"{puller} {emptied}".encode()})
    image, directory = publish(registry, files), store / "layers" / digest(files)
    site.run("true", image)
    flushed(store)
    for attribute in os.listxattr(directory) if puller == "an older agent" else []:
        os.removexattr(directory, attribute)
    paths = {"layer": next(directory.glob("*/file")), "config": store / "layers" / registry.manifest(files)["config"]["digest"]}
    paths[emptied].write_bytes(b"")
    if emptied == "layer":
        force_check(site, image)
    assert site.run("cat /file", image) == f"{puller} {emptied}"


def test_an_older_agents_layer_with_only_an_empty_marker_needs_no_registry(site, registry, store):
    files = layer({"marker": b""}, 0o644)
    image, directory = publish(registry, files), store / "layers" / digest(files)
    site.run("true", image)
    flushed(store)
    for attribute in os.listxattr(directory):
        os.removexattr(directory, attribute)
    registry.content.clear()
    force_check(site, image)
    assert site.run("ls /marker", image) == "/marker\n"


@contextlib.contextmanager
def mounted(disk):
    directory = disk.with_suffix(".mount")
    directory.mkdir()
    if subprocess.run(["mount", "-o", "loop", disk, directory], check=False).returncode:
        pytest.skip("no loop devices")
    try:
        yield directory
    finally:
        subprocess.run(["umount", "--lazy", directory], check=True)


@pytest.mark.skipif(not shutil.which("mkfs.ext4"), reason="not installed: e2fsprogs")
@pytest.mark.parametrize("count", [1, 600])
def test_a_flushed_layer_is_on_the_disk_when_the_power_goes(registry, tmp_path, count):
    subprocess.run(["mkfs.ext4", "-q", tmp_path / "disk", "32M"], check=True)
    with mounted(tmp_path / "disk") as store, linux_agent(None, docker_store_dir=store, **FLAGS) as site:
        site.run("true", publish(registry, layer({f"data/{number}": b"kept" for number in range(count)})))
        flushed(store)
        # Commits the journal, and so the names of all files, but not their content.
        with (store / "commit").open("w") as file:
            os.fsync(file)
        shutil.copy(tmp_path / "disk", tmp_path / "cut")
    with mounted(tmp_path / "cut") as store:
        assert [path.read_bytes() for path in store.glob("layers/*/*/data/*")] == [b"kept"] * count


def test_pruning_spares_every_image_of_a_container_even_if_its_tag_has_moved(site, registry):
    root, *volumes = (publish(registry, layer({"file": name.encode()}), name=name) for name in "abc")
    mounts = [volume["mesos"] | {"container_path": f"/v{number}", "mode": "RO"} for number, volume in enumerate(volumes)]
    task = site.launch(f"{WAIT}; cat /file /v0/file /v1/file", root | {"volumes": mounts})
    site.reaches(task, "TASK_RUNNING")
    moved = publish(registry, name="a")
    moved["mesos"]["image"]["cached"] = False
    site.run("true", moved)
    assert prune(site).status == 200
    assert finish(site, task) == "abc"


def test_pruning_is_refused_while_a_container_of_mesos_1_4_runs(site, registry):
    site.until_idle()
    task = site.launch(f"{WAIT}; cat /file", publish(registry, layer({"file": b"of 1.4"})))
    site.reaches(task, "TASK_RUNNING")
    for path in [*site.agent.work_dir.glob("provisioner/containers/*/layers"), *site.agent.directory.glob("run/containers/*/config")]:
        path.unlink()
    site.restart(executor_reregistration_timeout="15secs")
    refused = prune(site)
    assert refused.status == 500
    assert "Image pruning is disabled" in refused.text
    assert finish(site, task) == "of 1.4"
    site.until_idle()
    assert prune(site).status == 200


def test_an_archive_of_the_containerd_store_needs_no_repositories_file(tmp_path):
    def blob(data):
        return "blobs/" + digest(data).replace(":", "/")

    files, config = layer(scripted_registry.programs("bin/sh")), json.dumps({"config": {"Env": ["PATH=/bin"]}}).encode()
    manifest = [{"Config": blob(config), "RepoTags": ["saved:latest"], "Layers": [blob(files)]}]
    (tmp_path / "saved.tar").write_bytes(layer({blob(files): files, blob(config): config, "manifest.json": json.dumps(manifest).encode()}))
    with linux_agent(None, docker_registry=tmp_path, docker_store_dir=tmp_path / "store", **FLAGS) as site:
        assert site.run("echo ok", container("saved")) == "ok\n"
