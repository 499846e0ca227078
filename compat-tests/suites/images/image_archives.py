"""Image archives of other builders load as with `docker load`, and layers are stored by content."""
# ruff: noqa: F811

import gzip
import json
import lzma
import subprocess
import tarfile

import pytest

from harness import dockerd, images
from harness.docker_tasks import REASON, docker_daemon  # noqa: F401
from harness.linux_agent import linux_agent
from harness.scripted_registry import container, digest, layer, programs, special

pytestmark = [
    pytest.mark.skipif(bool(REASON), reason=str(REASON)),
    pytest.mark.ours_only("1.11.0 reads only archives with 'repositories'"),
]
FLAGS = {"isolation": "filesystem/linux,docker/runtime", "image_providers": "docker"}
COMMAND = "read text </file; echo $text $FROM"
ZEROS = "0" * 64


def compressed(content):
    return gzip.compress(content, compresslevel=1, mtime=0)


def hex_of(content):
    return digest(content).removeprefix("sha256:")


def layers_of(name):
    """The upper layer replaces a file of the lower one."""
    return [layer(programs("bin/sh") | {"file": b"lower\n"}), layer({"file": f"{name}\n".encode()})]


def build(name, config_path, layer_path, pack=bytes, keys=str, tags=None, more=None):
    """The files of an archive. A path can contain the `{hex}` digest of its file, and a layer's
    path its `{number}`. `keys` converts the keys of the manifest."""
    plain = layers_of(name)
    config = {
        "os": "linux",
        "config": {"Env": ["PATH=/bin", "FROM=config"]},
        "rootfs": {"type": "layers", "diff_ids": [digest(one) for one in plain]},
    }
    content = json.dumps(config).encode()
    config_path = config_path.format(hex=hex_of(content))
    packed = enumerate(map(pack, plain))
    files = {layer_path.format(hex=hex_of(one), number=number): one for number, one in packed}

    tags = [f"{name}:latest"] if tags is None else tags
    entry = {"Config": config_path, "RepoTags": tags or None, "Layers": list(files)}
    manifest = json.dumps([{keys(key): value for key, value in entry.items()}]).encode()
    files |= {config_path: content, "manifest.json": manifest} | (more or {})
    return {path.removeprefix("/"): one for path, one in files.items()}


def uncapitalized(key):
    return key[0].lower() + key[1:]


#: The arguments of `build`, by the builder whose layout they give.
LAYOUTS = {
    "jib": ("config.json", "{hex}.tar.gz", compressed),
    "old-jib": ("config.json", "{hex}.tar.gz", compressed, uncapitalized),
    "crane": ("sha256:{hex}", "{hex}.tar.gz", compressed),
    "nix": ("{hex}.json", "{hex}/layer.tar"),
    "bazel": ("blobs/sha256/{hex}", "blobs/sha256/{hex}.tar.gz", compressed),
    "buildpacks": ("{hex}.json", "/{hex}.tar"),
    "script": ("./config.json", "./{number}/layer.tar"),
    "xz": ("config.json", "{number}.tar.xz", lambda content: lzma.compress(content, preset=0)),
    "misnamed": (f"{ZEROS}.json", ZEROS[1:] + "{number}.tar.gz", compressed),
    "untagged": ("config.json", "{number}.tar", bytes, str, []),
    "other-repositories": ("config.json", "{number}.tar", bytes, str, None, {"repositories": b"{}"}),
}


def replace_upper_layer(files):
    upper = json.loads(files["manifest.json"])[0]["Layers"][1]
    return files | {upper: compressed(layer({"file": b"other\n"}))}


def drop_upper_layer(files):
    (entry,) = json.loads(files["manifest.json"])
    return files | {"manifest.json": json.dumps([entry | {"Layers": entry["Layers"][:1]}]).encode()}


def truncate(length):
    return lambda files: files | {"1.tar.gz": files["1.tar.gz"][:length]}


#: A layer's path, the damage, and a part of the task's message.
DAMAGES = {
    "changed": ("{number}.tar.gz", replace_upper_layer, "Layer '1.tar.gz' is damaged"),
    "changed-blob": ("blobs/sha256/{hex}", replace_upper_layer, "has another digest"),
    "emptied": ("{number}.tar.gz", truncate(0), "Layer '1.tar.gz' is damaged"),
    "truncated": ("{number}.tar.gz", truncate(40), "Failed to read layer '1.tar.gz'"),
    "incomplete": ("{number}.tar.gz", drop_upper_layer, "different numbers of layers: 1 and 2"),
}


@pytest.fixture(scope="module")
def archives(tmp_path_factory):
    directory = tmp_path_factory.mktemp("archives")
    for name, layout in LAYOUTS.items():
        (directory / f"{name}.tar").write_bytes(layer(build(name, *layout)))
    for name, (path, damage, _) in DAMAGES.items():
        files = damage(build(name, "config.json", path, compressed))
        (directory / f"{name}.tar").write_bytes(layer(files))
    return directory


@pytest.fixture(scope="module")
def site(archives):
    flags = {"docker_registry": archives, "docker_store_dir": archives / "store"}
    with linux_agent(None, **flags, **FLAGS) as made:
        yield made


def is_stored(archives, name):
    return any((archives / "store").glob(f"**/{name}"))


@pytest.mark.parametrize("name", LAYOUTS)
def test_an_archive_loads_and_its_layers_are_stored_under_their_digests(site, archives, name):
    assert site.run(COMMAND, container(name)) == f"{name} config\n"

    pack = (*LAYOUTS[name], bytes)[2]
    assert all(is_stored(archives, digest(pack(one))) for one in layers_of(name))
    assert not is_stored(archives, f"sha256:{ZEROS[1:]}?")


@pytest.mark.parametrize("name", DAMAGES)
def test_a_damaged_archive_fails_its_task(site, name):
    assert DAMAGES[name][2] in site.refusal(container(name))


def test_a_blob_that_differs_from_its_name_fails_its_task(site, archives):
    files = build("blobs", "blobs/sha256/{hex}", "blobs/sha256/{hex}", LAYOUTS["xz"][2])
    (entry,) = json.loads(files["manifest.json"])
    changes = {
        "blob-config": {entry["Config"]: files[entry["Config"]].replace(b"=config", b"=other")},
        "blob-layer": {entry["Layers"][1]: lzma.compress(layer({"file": b"other\n"}))},
    }
    for name, change in changes.items():
        manifest = json.dumps([entry | {"RepoTags": [f"{name}:latest"]}]).encode()
        (archives / f"{name}.tar").write_bytes(layer(files | change | {"manifest.json": manifest}))
        assert "another digest" in site.refusal(container(name))


def test_a_file_that_is_named_after_a_stored_layer_keeps_its_own_content(site, archives):
    assert site.run(COMMAND, container("nix")) == "nix config\n"
    stored = hex_of(layers_of("nix")[1])
    files = build("namesake", "config.json", "{number}/" + f"{stored}.tar")
    (archives / "namesake.tar").write_bytes(layer(files))

    assert site.run(COMMAND, container("namesake")) == "namesake config\n"


def test_archives_without_a_configuration_share_no_layer_by_its_directory(site, archives):
    shell = ("bin/sh", tarfile.REGTYPE, programs("sh")["sh"])
    for text, variable in ("first", "a"), ("second", "a"), ("second", "b"):
        file = ("file", tarfile.REGTYPE, f"{text}\n".encode())
        images.forge(archives, "old", shell, file, config={"Env": ["PATH=/bin", f"FROM={variable}"]})
        image = container("old")
        image["mesos"]["image"]["cached"] = False
        assert site.run(COMMAND, image) == f"{text} {variable}\n"


def test_a_layer_outside_the_archive_is_not_read(site, archives):
    files = build("linked", "config.json", "{number}.tar")
    (archives / "outside").write_bytes(files.pop("1.tar"))
    link = special("1.tar", tarfile.SYMTYPE, linkname=str(archives / "outside"))
    (archives / "linked.tar").write_bytes(link + layer(files))

    assert "leads out of its directory" in site.refusal(container("linked"))


@pytest.mark.slow
@pytest.mark.usefixtures("docker_daemon")
def test_docker_loads_and_refuses_the_same_archives(archives):
    def load(name):
        command = ["docker", "-H", f"unix://{dockerd.SOCKET}", "load", "-qi", f"{name}.tar"]
        return subprocess.run(command, cwd=archives, capture_output=True, text=True, check=False)

    for name in LAYOUTS:
        loaded = load(name)
        assert loaded.returncode == 0, (name, loaded.stderr)
        run = ["run", "--rm", "--network=none", loaded.stdout.split()[-1], "sh", "-c", COMMAND]
        assert dockerd.docker(*run) == f"{name} config"
    assert [name for name in DAMAGES if load(name).returncode == 0] == []
