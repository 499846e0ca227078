"""What registries send: limits, mirrors, CPU levels, moved tags, and layers that GNU tar alone refuses."""

import gzip
import itertools
import json
import platform
import tarfile

import pytest

from harness.linux_agent import linux_agent
from harness.long import long
from harness.scripted_registry import MANIFEST, Registry, container, digest, layer, refusal, special
from harness.waiting import eventually
from suites.images.support.pulls import FLAGS, MARKS, downloads, held, login, phase, publish, unique

pytestmark = MARKS


@pytest.fixture(scope="module")
def mirror():
    with Registry() as made:
        yield made


@pytest.fixture(scope="module")
def site(mirror, tmp_path_factory):
    with linux_agent(None, docker_store_dir=tmp_path_factory.mktemp("store"), docker_registry=f"http://{mirror.address}", **FLAGS) as made:
        yield made


@pytest.fixture
def registry():
    with Registry() as made:
        yield made


def forced(image):
    image["mesos"]["image"]["cached"] = False
    return image


@pytest.mark.parametrize("part", ["manifest", "config", "layer", "token"])
def test_a_response_without_an_end_is_cut_off(site, registry, part):
    manifest = registry.manifest(blob := unique())
    path = {"manifest": "/manifests/", "config": manifest["config"]["digest"], "layer": digest(blob), "token": "/token"}[part]
    challenge = refusal(401, "who?", ("WWW-Authenticate", f'Bearer realm="http://{registry.address}/token"')) if part == "token" else None
    body = itertools.repeat(bytes(1 << 20), 100)
    registry.script = lambda request: (200, [], body) if path in request.path else challenge
    assert "too long" in site.refusal(container(registry.publish("endless", manifest)))
    assert next(body, None), "all of it was read"


def test_huge_headers_are_refused(site, registry):
    registry.script = lambda _: (200, [("Padding", "x" * 50000)] * 200, b"")
    message = site.refusal(publish(registry, "headers"))
    assert "too long" in message or "Too large" in message


@pytest.mark.parametrize("cause", ["more than 100000 values", "Failed to parse the manifest JSON"])
def test_a_costly_manifest_fails_with_a_short_message(site, registry, cause):
    text = json.dumps([{"": 0}] * 60000) if "values" in cause else "{" + "x" * 500000
    registry.content["/v2/costly/manifests/latest"] = MANIFEST, text.encode()
    message = site.refusal(container(f"{registry.address}/costly"))
    assert cause in message and len(message) < 2200


def layer_limit(site, registry):
    if "Using default backend 'overlay'" not in site.agent.log():
        pytest.skip("no overlay file system in the scratch directory")
    message = site.refusal(publish(registry, "deep", *(str(number).encode() for number in range(500))))
    return int(message.partition("The image has 501 layers, and this agent's limit is ")[2])


def test_layers_that_cannot_be_mounted_are_not_downloaded(site, registry):
    assert layer_limit(site, registry) > 127
    assert len(registry.requests) == 1


@long
def test_as_many_layers_as_the_limit_can_be_mounted(site, registry):
    count = layer_limit(site, registry) - 1
    assert site.run("cat /many/*", publish(registry, "deep", *(layer({f"many/{number}": b"x"}) for number in range(count)))) == "x" * count


def test_only_the_default_registry_is_asked_for_library_images_and_only_after_a_404(site, mirror):
    for name in "library/official", "library/own", "own":
        publish(mirror, name, layer({"name": name.encode()}))
    assert [site.run("cat /name", container(name)) for name in ("official", "own")] == ["library/official", "own"]
    assert "404" in site.refusal(container(f"{mirror.address}/official"))
    assert "as 'library/absent'" in site.refusal(container("absent"))


def test_a_name_that_a_mirror_serves_from_two_repositories_gives_no_right_to_a_layer(site, mirror):
    first, rotated, stranger = (container("private", config=login(mirror, auth)) for auth in ("YTpi", "YTpj", "YTpk"))
    publish(mirror, "library/private", blob := unique())
    assert [site.run("cat /file", image) for image in (first, rotated)] == ["file", "file"]
    assert [request.method for request in mirror.requests if digest(blob) in request.path] == ["GET", "HEAD"]
    publish(mirror, "private", blob)
    del mirror.content[digest(blob)]
    assert "404" in site.refusal(stranger)


@long
def test_the_path_of_the_default_registry_is_used_for_what_is_missing_without_it(registry, tmp_path):
    names = {"official": "hub/library/official", "team/app": "hub/team/app", "own": "own"}
    for name in [*names.values(), "hub/own"]:
        publish(registry, name, layer({"name": name.encode()}))
    with linux_agent(None, docker_store_dir=tmp_path, docker_registry=f"http://{registry.address}/hub/", **FLAGS) as site:
        assert {name: site.run("cat /name", container(name)) for name in names} == names


def test_a_forced_pull_gets_the_manifest_only_if_it_has_changed(site, registry):
    def with_digest(request):
        status, headers, body = registry.stored(request.path)
        return status, [*headers, ("Docker-Content-Digest", digest(body))], body

    registry.script = with_digest
    for version in "112":
        assert site.run("cat /version", image := forced(publish(registry, "app", layer({"version": version.encode()})))) == version
    assert [request.method for request in registry.requests if "/manifests/" in request.path] == ["GET", "HEAD", "HEAD", "GET"]
    registry.script = lambda request: refusal(405, "no HEAD") if request.method == "HEAD" else None
    assert site.run("cat /version", image) == "2"
    registry.script = lambda _: refusal(403, "access revoked")
    assert "access revoked" in site.refusal(image)


def test_no_secret_leads_back_to_an_older_version_of_a_tag(site, registry):
    first, second, third = ({"config": login(registry, auth)} for auth in ("YTpi", "YTpj", "YTpk"))
    old, new = unique("old"), unique("new")
    for docker in first, {}:
        site.run("cat /old", publish(registry, "app", old, **docker))
    site.run("cat /new", forced(publish(registry, "app", new, **second)))
    assert [site.run("cat /new", publish(registry, "app", new, **docker)) for docker in (third, first, {})] == ["new"] * 3


@long
def test_a_slow_pull_does_not_bring_back_an_older_version(site, registry):
    old, new = unique("old"), unique("new")
    with held(registry, digest(old)):
        slow = site.launch("cat /old", publish(registry, "app", old))
        eventually(lambda: downloads(registry, old), 30)
        site.run("cat /new", publish(registry, "app", new, config=login(registry)))
        late = site.launch("cat /new", publish(registry, "app", new))
        eventually(lambda: "downloaded" in phase(site, late), 30)
    site.reaches(late, "TASK_FINISHED")
    site.reaches(slow, "TASK_FINISHED")
    assert site.run("cat /new", publish(registry, "app", new)) == "new"


@pytest.mark.parametrize("variants", [["v4", ""], ["v10", "v3", "v2"]])
def test_the_lowest_cpu_level_of_an_index_is_chosen(site, registry, variants):
    machine = {"os": "linux", "architecture": "arm64" if platform.machine() == "aarch64" else "amd64"}
    entries = []
    for variant in variants:
        manifest = registry.manifest(layer({"build": f"<{variant}>".encode()}))
        entries.append(registry.put(json.dumps(manifest).encode(), MANIFEST) | {"platform": machine | {"variant": variant}})
    name = registry.publish("levels", {"mediaType": "application/vnd.oci.image.index.v1+json", "manifests": entries})
    assert site.run("cat /build", container(name)) == f"<{variants[-1]}>"


@pytest.mark.parametrize("compress", [bytes, gzip.compress], ids=["plain", "gzip"])
def test_files_below_a_layers_own_links_stay_in_the_layer(site, registry, tmp_path, compress):
    long_name = "ü" * 100
    entries = [
        special(str(tmp_path)[1:], tarfile.DIRTYPE),
        special("var/absolute", tarfile.SYMTYPE, linkname=str(tmp_path)),
        special("var/relative", tarfile.SYMTYPE, linkname="../" * 50 + "var/absolute"),
        special(f"var/relative/{long_name}", tarfile.REGTYPE, uid=3000000),
        special("hard", tarfile.LNKTYPE, linkname=f"var/absolute/{long_name}"),
    ]
    image = publish(registry, "links", compress(b"".join(entries) + layer({"var/absolute/new/file": b"inside"})))
    assert site.run(f"cd {tmp_path}; stat -c '%u %h' {long_name}; cat new/file", image) == "3000000 2\ninside"
    assert not list(tmp_path.iterdir())


def test_a_file_below_a_dangling_link_is_named_in_the_status(site, registry, tmp_path):
    image = publish(registry, "dangling", special("out", tarfile.SYMTYPE, linkname=str(tmp_path)) + layer({"out/file": b"x"}))
    assert '"out/file" is below a symbolic link that leads to no directory' in site.refusal(image)
    assert not list(tmp_path.iterdir())


def test_a_layer_needs_no_final_padding_but_all_of_its_last_file(site, registry):
    archive = layer({"file": b"hello"})
    assert site.run("cat /file", publish(registry, "unpadded", archive[:517])) == "hello"
    assert "'tar' ended with" in site.refusal(publish(registry, "truncated", archive[:516]))
