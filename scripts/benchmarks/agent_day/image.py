"""Builds images from this machine's files, and serves them from Debian's `docker-registry`."""

import gzip
import json
import os
import pathlib
import platform
import stat
import subprocess
import tarfile
from typing import Any

from harness import http, images
from harness.ports import free_port
from harness.scripted_registry import digest, layer, programs, special

FILES = int(os.environ.get("BENCH_FILES", "42000"))
LAYERS = 5
#: Keeps the mean size of a file near 11 KB, as in the image of a Python or Node.js service.
LARGEST = 400_000
MEDIA = "application/vnd.docker."


def real_files() -> dict[str, int]:
    """Paths and sizes."""
    found: dict[str, int] = {}
    for top in "/usr/include", "/usr/lib", "/usr/share", "/usr/local":
        for directory, below, names in os.walk(top):
            below.sort()
            for path in sorted(f"{directory}/{name}" for name in names):
                info = os.lstat(path)
                if stat.S_ISREG(info.st_mode) and info.st_size <= LARGEST:
                    found[path] = info.st_size
                if len(found) == FILES:
                    return found
    raise AssertionError(f"/usr has only {len(found)} suitable files; lower BENCH_FILES")


def write_layer(directory: pathlib.Path, number: int, archive: bytes) -> None:
    (directory / f"{number}-{digest(archive)}").write_bytes(gzip.compress(archive, 6, mtime=0))


def build_small(directory: pathlib.Path) -> None:
    links = [special(f"bin/{name}", tarfile.SYMTYPE, linkname="busybox") for name in ("sh", "sleep", "true")]
    write_layer(directory, 0, b"".join(links) + layer(programs("bin/busybox")))


def build_large(directory: pathlib.Path) -> str:
    """Adds layers to the small image, and describes them."""
    sizes = real_files()
    for number in range(LAYERS):
        paths = list(sizes)[number * FILES // LAYERS : (number + 1) * FILES // LAYERS]
        parents = {str(parent) for path in paths for parent in pathlib.PurePath(path).parents[:-1]}
        names = b"\0".join(os.fsencode(path[1:]) for path in sorted([*parents, *paths], key=lambda path: path.split("/")))
        write_layer(directory, number + 1, subprocess.check_output(["tar", "-c", "-C/", "--no-recursion", "--null", "-T-"], input=names))
    return f"{sum(sizes.values()) / 1e6:.0f} MB in {FILES:,} files"


def push(address: str, name: str, layers: list[pathlib.Path]) -> None:
    def send(method: str, path: str, body: bytes, kind: str = "application/octet-stream") -> Any:
        response = http.request(address, method, path, {"Authorization": f"Basic {images.AUTH}", "Content-Type": kind}, body)
        assert response.status in (201, 202), response
        return response

    def blob(kind: str, content: bytes) -> dict[str, object]:
        upload = send("POST", f"/v2/{name}/blobs/uploads/", b"").header("Location")
        send("PUT", f"{upload[upload.index('/v2/') :]}&digest={digest(content)}", content)
        return {"mediaType": MEDIA + kind, "digest": digest(content), "size": len(content)}

    config = {
        "os": "linux",
        "architecture": "arm64" if platform.machine() == "aarch64" else "amd64",
        "config": {"Env": ["PATH=/bin"]},
        "rootfs": {"type": "layers", "diff_ids": [path.name.partition("-")[2] for path in layers]},
    }
    kind = MEDIA + "distribution.manifest.v2+json"
    manifest = {
        "schemaVersion": 2,
        "mediaType": kind,
        "config": blob("container.image.v1+json", json.dumps(config).encode()),
        "layers": [blob("image.rootfs.diff.tar.gzip", path.read_bytes()) for path in layers],
    }
    send("PUT", f"/v2/{name}/manifests/latest", json.dumps(manifest).encode(), kind)


def push_more(address: str, name: str, directory: pathlib.Path, archives: list[bytes]) -> None:
    """Pushes the small image with these layers on top. `directory` must not exist."""
    directory.mkdir()
    build_small(directory)
    for number, archive in enumerate(archives, 1):
        write_layer(directory, number, archive)
    push(address, name, sorted(directory.iterdir()))


def serve(directory: pathlib.Path) -> str:
    """Starts a registry with `bench/small` and `bench/large`, and returns its address."""
    address, layers = images.Registry(free_port()).start().address, sorted(directory.iterdir())
    push(address, "bench/small", layers[:1])
    push(address, "bench/large", layers)
    return str(address)
