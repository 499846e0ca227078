"""Legitimate uses close to the guards and limits on images, registries, archives and CNI. They run on 1.11.0, so they must run here."""

import json
import os
import pathlib
import tarfile

import pytest

from formats.machine import GATEWAY, own_network
from harness import dockerd, guarded
from harness.cluster import BIN_DIR
from harness.cni import PLUGINS, why_not
from harness.images import AUTH
from harness.linux_agent import linux_agent, secret
from harness.scripted_registry import Registry, container, digest, layer, refusal, special

REASON = why_not() or dockerd.why_not()
pytestmark = pytest.mark.skipif(bool(REASON), reason=str(REASON))
MIRROR = "docker.io.mirror.test"


@pytest.fixture(scope="module")
def site(target, tmp_path_factory):
    """Its store is behind a link, on a disk of a service account. Its default registry is on port 80 of its own network namespace."""
    home = tmp_path_factory.mktemp("home")
    for name in ("disk", "networks"):
        (home / name).mkdir()
    os.chown(home / "disk", 1, 1)
    (home / "link").symlink_to("disk")
    (home / ".curlrc").write_text(f"noproxy = *\nconnect-to = registry.test:80:127.0.0.1:80\nconnect-to = {MIRROR}:80:127.0.0.1:80\n")
    ipam = {"type": "host-local", "subnet": "10.76.0.0/24", "dataDir": str(home), "routes": [{"dst": "0.0.0.0/0"}]}
    bridge = {"type": "bridge", "bridge": "everyday", "isGateway": True, "ipam": ipam}
    for name, network in {"plain": bridge, "mapped": {"type": "mesos-cni-port-mapper", "chain": "EVERYDAY", "delegate": bridge}}.items():
        (home / "networks" / name).write_text(json.dumps(network | {"name": name}))
    flags = {
        "isolation": "filesystem/linux,docker/runtime,volume/image",
        "image_providers": "docker",
        "docker_store_dir": home / "link/store",
        "docker_registry": "http://127.0.0.1",
        "docker_config": json.dumps({"auths": {"127.0.0.1:80": {"auth": AUTH}}}),
        "network_cni_plugins_dir": f"{PLUGINS}:{BIN_DIR}",
        "network_cni_config_dir": home / "networks",
        "resources": "cpus:4;mem:4096;disk:1000;ports:[31000-31009];ports(public):[443-443]",
    }
    with own_network(), linux_agent({"CURL_HOME": str(home)}, target, ip="0.0.0.0", advertise_ip=GATEWAY, **flags) as made:
        yield made


@pytest.fixture
def registry(site):
    with Registry(80) as made:
        yield made


def publish(registry, name, *layers, **config):
    return container(registry.publish(name, registry.docker_manifest(*layers, **config)))


def test_the_agents_curlrc_applies_to_pulls(site, registry):
    publish(registry, "curlrc")
    assert site.run("echo ran", container("registry.test:80/curlrc")) == "ran\n"


def test_a_mirror_of_docker_hub_is_asked_for_library_images(site, registry):
    publish(registry, "library/official")
    assert site.run("echo ran", container(f"{MIRROR}:80/official")) == "ran\n"


def test_credentials_may_name_the_default_port(site, registry):
    publish(registry, "port")
    registry.demand(AUTH)
    assert site.run("echo ran", container("port")) == "ran\n"


@pytest.mark.parametrize("status", [400, 403, 404])
def test_a_registry_may_refuse_anonymous_requests_without_a_challenge(site, registry, status):
    registry.script = lambda request: None if request.authorization == f"Basic {AUTH}" else refusal(status, "log in")
    assert site.run("echo ran", publish(registry, f"hidden{status}")) == "ran\n"


def test_blobs_may_come_from_signed_urls_on_the_registrys_own_host(site, registry):
    registry.demand(AUTH)
    demands = registry.script

    def script(request):
        if request.path.startswith("/signed/"):
            return refusal(400, "only one auth mechanism allowed") if request.authorization else None
        return demands(request) or ((307, [("Location", f"/signed{request.path}")], b"") if "/blobs/" in request.path else None)

    registry.script = script
    assert site.run("cat /file", publish(registry, "signed", layer({"file": b"signed"}))) == "signed"


def test_a_rotated_pull_secret_downloads_no_layer_again(site):
    with Registry() as registry:
        private = layer({"file": b"private"})
        name = registry.publish("rotated", registry.docker_manifest(private))
        for auth in (AUTH, "YTpi"):
            registry.demand(auth)
            login = secret(json.dumps({"auths": {registry.address: {"auth": auth}}}))
            assert site.run("cat /file", container(name, config=login)) == "private"
        assert sum(digest(private) in request.path for request in registry.requests) == 1


def test_a_cached_image_with_empty_files_needs_no_registry(site, registry):
    image = publish(registry, "offline", layer({"marker": b""}))
    site.run("true", image)
    registry.requests.clear()
    assert site.run("ls /marker", image) == "/marker\n"
    assert not registry.requests


def test_an_image_may_have_a_hundred_layers(site, registry):
    image = publish(registry, "deep", *(layer({f"many/{number}": b"x"}) for number in range(99)))
    assert site.run("cat /many/*", image) == "x" * 99


def test_links_pipes_and_usual_devices_of_a_layer_are_kept(site, registry):
    entries = [
        special("jail/zero", tarfile.CHRTYPE, devmajor=1, devminor=5),
        special("jail/pipe", tarfile.FIFOTYPE),
        special("jail/absolute", tarfile.SYMTYPE, linkname="/bin/sh"),
        special("jail/relative", tarfile.SYMTYPE, linkname="../../bin/sh"),
        special("dev/loop0", tarfile.BLKTYPE, devmajor=7),
    ]
    image = publish(registry, "special", b"".join(entries) + layer({"jail/a..b": b""}))
    assert site.run("stat -L -c %A /jail/* | cut -c1", image).split() == ["-", "-", "p", "-", "c"]


def test_a_whiteout_in_the_form_of_overlayfs_hides_its_file(site, registry):
    image = publish(registry, "whiteout", layer({"deleted": b"old"}), special("deleted", tarfile.CHRTYPE) + layer({}))
    assert site.run("cat /deleted || echo gone", image) == "gone\n"


def test_an_images_user_is_ignored_with_a_warning(site, registry):
    assert site.run("id -u", publish(registry, "user", User="app:app"), user="nobody") == "65534\n"
    site.logs("Container user 'app:app' is not supported yet for container ")


def test_another_user_reads_an_image_volume_behind_a_link_of_the_image(site, registry):
    volume = publish(registry, "data", layer({"file": b"data"}))["mesos"] | {"container_path": "/var/run/data", "mode": "RO"}
    image = publish(registry, "linked", guarded.archive({"run/keep": b"", "var/run": pathlib.Path("../run")}))
    assert site.run("cat /run/data/file", image | {"volumes": [volume]}, user="nobody") == "data"


def test_archives_may_contain_links_and_write_through_those_that_stay_inside(site, registry):
    first = {
        "env/lib/a": b"a",
        "env/lib64": pathlib.Path("lib"),
        "env/lib64/b": b"b",
        "env/sh": pathlib.Path("/bin/sh"),
        "current": pathlib.Path("env"),
    }
    for name, entries in {"first": first, "second": {"./current/lib/c": b"c", "/env/lib/d..e": b"d"}}.items():
        registry.content[f"/{name}.tar"] = "application/x-tar", guarded.archive(entries)
    uris = [{"value": f"http://{registry.address}/{name}.tar"} for name in ("first", "second")]
    assert site.run("env/sh -c 'cat env/lib/*'", uris=uris, user="nobody") == "abcd"


@pytest.mark.parametrize(("network", "port"), [("mapped", 31009), ("mapped", 443), ("plain", 8080)], ids=["not the task's", "reserved", "no mapper"])
def test_port_mappings_that_take_no_port_from_the_host_are_accepted(site, network, port):
    info = {"name": network, "port_mappings": [{"host_port": port, "container_port": 80}]}
    assert "inet 10.76.0." in site.run("ip -4 address show eth0", {"type": "MESOS", "network_infos": [info]})


def test_another_user_reads_the_network_files_in_an_image_whose_etc_is_a_link(site, registry):
    files = guarded.archive({"usr/etc/resolv.conf": pathlib.Path("../run/resolv.conf"), "etc": pathlib.Path("usr/etc")})
    image = publish(registry, "etc", files) | {"network_infos": [{"name": "plain"}], "hostname": "web"}
    assert site.run("cat /etc/resolv.conf /etc/hosts >/dev/null && cat /etc/hostname", image, user="nobody").strip() == "web"
