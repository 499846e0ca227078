"""The store of images: what cleaners, other users, other frameworks and slow servers can do to it and to launches."""

import base64
import io
import json
import os
import pathlib
import shutil
import subprocess
import tarfile
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import guarded, http
from harness.docker_tasks import IMAGES, REASON
from harness.images import AUTH
from harness.linux_agent import LinuxAgent, linux_agent, secret
from harness.scripted_registry import Registry, container, digest, layer, programs
from harness.waiting import eventually
from suites.images.support.pulls import flushed

pytestmark = [pytest.mark.skipif(bool(REASON), reason=str(REASON)), pytest.mark.ours_only("1.11.0 has none of these guards")]
NOBODY = 65534


@pytest.fixture(scope="module")
def store(tmp_path_factory: pytest.TempPathFactory) -> pathlib.Path:
    return tmp_path_factory.mktemp("store")


@pytest.fixture(scope="module")
def site(store: pathlib.Path) -> Iterator[LinuxAgent]:
    flags = {"enforce_container_disk_quota": "true", "container_disk_watch_interval": "100ms", "max_concurrent_launches": 64}
    with linux_agent(None, docker_store_dir=store, max_concurrent_fetches=32, **flags, **IMAGES) as made:
        yield made


@pytest.fixture
def registry() -> Iterator[Registry]:
    with Registry() as made:
        yield made


def stall(registry: Registry) -> threading.Event:
    """No request gets its response before the event is set."""
    gate = threading.Event()
    registry.script = lambda _: None if gate.wait(120) else (500, [], b"")
    return gate


def test_what_a_cleaner_removed_is_pulled_again_beside_running_tasks(site: LinuxAgent, registry: Registry, store: pathlib.Path) -> None:
    files = layer({"etc/motd": b"welcome", "etc/kept": b""})
    image = container(registry.publish("holes", registry.manifest(files)))
    running = site.launch("while [ -e /etc/kept ]; do sleep 0.1; done", image)
    site.reaches(running, "TASK_RUNNING")
    flushed(store)
    next(store.rglob("motd")).unlink()
    registry.requests.clear()
    site.reaches(site.launch("false", image), "TASK_FAILED")
    assert site.run("cat /etc/motd", image) == site.run("cat /etc/motd", image) == "welcome"
    assert [request.path for request in registry.requests][2:] == [f"/v2/holes/blobs/{digest(files)}"]
    site.logs("are missing, so its image is pulled again")
    site.kill(running)
    shutil.rmtree(store)
    assert site.run("cat /etc/motd", image) == "welcome"


def test_a_damaged_index_costs_a_pull(site: LinuxAgent, registry: Registry, store: pathlib.Path) -> None:
    site.until_idle()
    (store / "storedImages").write_bytes(b"\xff" * 9)
    site.restart()
    site.logs("storedImages' is damaged")
    assert site.run("echo ran", container(registry.publish("index"))) == "ran\n"


def test_what_a_task_writes_into_its_image_counts_against_its_disk(site: LinuxAgent, registry: Registry) -> None:
    if "Using default backend 'overlay'" not in site.agent.log():
        pytest.skip("no overlay file system in the scratch directory")
    disk = {"name": "disk", "type": "SCALAR", "scalar": {"value": 1}, "allocation_info": {"role": "dev"}}
    task = site.launch("head -c 3000000 /dev/zero > /large; sleep 20", container(registry.publish("writes")), (disk,))
    assert site.reaches(task, "TASK_FAILED")["reason"] == "REASON_CONTAINER_LIMITATION_DISK"


def test_a_manifest_cannot_name_the_layers_of_other_images(site: LinuxAgent, registry: Registry) -> None:
    honest = layer({"whose": b"honest"})
    schema_1 = {
        "mediaType": "application/vnd.docker.distribution.manifest.v1+json",
        **{"schemaVersion": 1, "name": "first", "tag": "latest", "architecture": "amd64"},
        "fsLayers": [{"blobSum": registry.put(layer(programs("bin/sh") | {"whose": b"forged"}))["digest"]}],
        "history": [{"v1Compatibility": json.dumps({"id": digest(honest)})}],
    }
    assert site.run("cat /whose", container(registry.publish("first", schema_1))) == "forged"
    site.refusal(container(registry.publish("second", registry.manifest() | {"config": registry.put(honest)})))
    assert site.run("cat /whose", container(registry.publish("honest", registry.manifest(honest)))) == "honest"


def test_an_image_pulled_with_a_secret_is_not_given_to_others(site: LinuxAgent, registry: Registry) -> None:
    registry.demand(AUTH)
    name = registry.publish("private")
    right, wrong = (secret(json.dumps({"auths": {registry.address: {"auth": auth}}})) for auth in (AUTH, "YTpi"))
    site.run("true", container(name, config=right))
    assert "authentication required" in site.refusal(container(name))
    assert "--disabled_guards=image_secrets" in site.refusal(container(name, config=wrong))
    registry.requests.clear()
    site.run("true", container(name, config=right))
    assert not registry.requests


def test_a_private_layer_is_given_only_to_whose_registry_has_it(site: LinuxAgent, registry: Registry) -> None:
    registry.demand(AUTH)
    private, login = layer({"private": b"text"}), secret(json.dumps({"auths": {registry.address: {"auth": AUTH}}}))
    for name in ("one", "two"):
        site.run("true", container(registry.publish(name, registry.manifest(private)), config=login))
    assert sum(digest(private) in request.path for request in registry.requests) == 1
    with Registry() as other:
        image = container(other.publish("named", other.manifest(private)))
        del other.content[digest(private)]
        assert "--disabled_guards=image_secrets" in site.refusal(image)
        other.put(private)
        assert site.run("cat /private", image) == "text"


def test_a_manifest_of_schema_1_must_have_the_digest_that_was_asked_for(site: LinuxAgent, registry: Registry) -> None:
    layers = {"fsLayers": [{"blobSum": registry.put(layer(programs("bin/sh")))["digest"]}], "history": [{"v1Compatibility": '{"id": "a"}'}]}
    text = json.dumps({"schemaVersion": 1, "name": "signed", "tag": "latest", "architecture": "amd64", **layers})
    protected = base64.urlsafe_b64encode(json.dumps({"formatLength": len(text) - 1, "formatTail": "fQ"}).encode()).decode().rstrip("=")
    signed = f'{text[:-1]}, "signatures": [{{"header": {{"alg": "ES256"}}, "signature": "", "protected": "{protected}"}}]}}'
    right, wrong = digest(text.encode()), digest(b"another")
    registry.content[right] = registry.content[wrong] = "application/vnd.docker.distribution.manifest.v1+prettyjws", signed.encode()
    site.run("true", container(f"{registry.address}/signed@{right}"))
    assert "has another digest" in site.refusal(container(f"{registry.address}/signed@{wrong}"))


@pytest.mark.parametrize("way", ["link", "name", "hard link"])
def test_a_layer_reaches_no_file_outside_of_its_directory(site: LinuxAgent, registry: Registry, tmp_path: pathlib.Path, way: str) -> None:
    outside, packed = tmp_path / "file", io.BytesIO()
    outside.write_text("of the host")
    with tarfile.open(fileobj=packed, mode="w") as tar:
        entry = tarfile.TarInfo("same")
        entry.type, entry.linkname = tarfile.LNKTYPE, str(outside)
        tar.addfile(entry)
    layers = {
        "link": guarded.archive({"out": tmp_path, "out/file": b"of the image"}),
        "name": layer({f"{'../' * 20}{outside}": b"of the image"}),
        "hard link": packed.getvalue(),
    }
    assert "tar" in site.refusal(container(registry.publish(way.replace(" ", "-"), registry.manifest(layers[way]))))
    assert (outside.read_text(), outside.stat().st_nlink) == ("of the host", 1)


def test_a_whiteout_is_not_copied_through_a_link_of_its_name(registry: Registry, tmp_path: pathlib.Path) -> None:
    (tmp_path / "file").write_text("of the host")
    manifest = registry.manifest(guarded.archive({".wh.a": tmp_path / "file"}), layer({".wh.a": b"of the image"}))
    with linux_agent(None, docker_store_dir=tmp_path / "store", image_provisioner_backend="copy", **IMAGES) as site:
        site.run("true", container(registry.publish("marks", manifest)))
    assert (tmp_path / "file").read_text() == "of the host"


def test_other_users_cannot_reach_the_programs_of_an_image(site: LinuxAgent, registry: Registry) -> None:
    image = container(registry.publish("setuid", registry.manifest(layer({"marked": b""}, 0o4755))))
    task = site.launch("sleep 1000", image, user="nobody")
    site.reaches(task, "TASK_RUNNING")
    (marked,) = site.agent.work_dir.glob("provisioner/containers/*/backends/*/rootfses/*/marked")
    seen = [subprocess.run(["test", "-e", path], user=NOBODY, check=False).returncode == 0 for path in (site.agent.work_dir, marked)]
    site.kill(task)
    assert seen == [True, False]


def test_a_registry_that_stalls_gets_eight_pulls_and_holds_up_nobody(site: LinuxAgent, registry: Registry) -> None:
    with Registry() as slow, ThreadPoolExecutor() as pool:
        gate = stall(slow)
        waiting = [site.launch("true", container(f"{slow.address}/absent{number}")) for number in range(10)]
        eventually(lambda: len(slow.requests) >= 8)
        pruned = pool.submit(http.post_json, site.agent.address, "/api/v1", {"type": "PRUNE_IMAGES", "prune_images": {}})
        site.run("true", container(registry.publish("quick")))
        at_once = len(slow.requests)
        gate.set()
        site.batch.wait(waiting)
        assert (at_once, len(slow.requests), pruned.result().status) == (8, 10, 200)


def test_a_server_that_stalls_gets_32_fetches_and_holds_up_nobody(site: LinuxAgent, registry: Registry) -> None:
    with Registry() as slow:
        gate, waiting = stall(slow), [f"fetch{number}" for number in range(34)]
        site.batch.launch(waiting, {"value": "true", "uris": [{"value": f"http://{slow.address}/absent"}]})
        eventually(lambda: len(slow.requests) >= 32, 60)
        registry.content["/file"] = "text/plain", b"fetched"
        assert site.run("cat file", uris=[{"value": f"http://{registry.address}/file"}]) == "fetched"
        at_once = len(slow.requests)
        gate.set()
        site.batch.wait(waiting)
        assert (at_once, len(slow.requests)) == (32, 34)


def test_no_store_is_used_below_the_directory_of_another_user(registry: Registry, tmp_path: pathlib.Path) -> None:
    os.chown(tmp_path, NOBODY, NOBODY)
    registry.content["/file"] = "text/plain", b"fetched"
    image, uris = container(registry.publish("any")), [{"value": f"http://{registry.address}/file", "cache": True}]
    with linux_agent(None, docker_store_dir=tmp_path / "store", fetcher_cache_dir=tmp_path / "fetch", **IMAGES) as site:
        assert site.run("cat $MESOS_SANDBOX/file", image, uris=uris) == "fetched"
        assert not list(tmp_path.iterdir())
        assert list(site.agent.work_dir.glob("store/fetch/agent-*/*/*file"))
        site.logs(f"'{tmp_path}' belongs to user {NOBODY}")
        site.until_idle()
        site.restart(disabled_guards="store_owner")
        assert (tmp_path / "store/layers").is_dir()
