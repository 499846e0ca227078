#!/usr/bin/env python3
"""Makes the OCI images of the Debian package, as one archive that `docker load` takes. Needs root, and no docker daemon.

    image.py PACKAGE ARCHIVE [SYSTEM]     SYSTEM is a directory from base-system; the default has this machine's release
"""

import datetime
import hashlib
import json
import pathlib
import shutil
import subprocess
import sys
import tempfile

PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
#: Every release has this tag, and one with its own number.
TAG = "1.11.0"
#: They share one layer. The daemons' images start as Mesosphere's do. A recipe that gives the
#: master arguments replaces `Cmd`, and so keeps the replicated log.
IMAGES: dict[str, dict[str, list[str]]] = {
    "mesos": {"Cmd": ["mesos", "--help"]},
    "mesos-master": {"Entrypoint": ["mesos-master"], "Cmd": ["--registry=in_memory"]},
    "mesos-slave": {"Entrypoint": ["mesos-slave"]},
}
RELEASE = pathlib.Path(__file__).resolve().parents[2] / "RELEASE"
TYPE = "application/vnd.oci.image"


def run(*command: str | pathlib.Path) -> str:
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


def install(package: str, system: str, root: pathlib.Path) -> None:
    run("cp", "-a", system, root)
    # It has paths of the build machine.
    (root / "var/log/bootstrap.log").unlink(missing_ok=True)
    run("dpkg", f"--root={root}", "--log=/dev/null", "--force-unsafe-io", "--install", package)
    if (root / "usr/bin/docker").exists():
        return
    if docker := shutil.which("docker"):
        shutil.copy(docker, root / "usr/bin")
        for notice in pathlib.Path("/usr/share/doc").glob("docker*/copyright"):
            run("cp", "--parents", notice, root)
    else:
        print("no docker client here, so the image has none: its agent cannot have --containerizers=docker", file=sys.stderr)


def blob(file: pathlib.Path, kind: str) -> dict[str, object]:
    """Names a file by its digest; its descriptor."""
    with open(file, "rb") as content:
        digest = hashlib.sha256(content.read()).hexdigest()
    return {"mediaType": f"{TYPE}.{kind}", "digest": f"sha256:{digest}", "size": file.rename(file.with_name(digest)).stat().st_size}


def write(file: pathlib.Path, value: object) -> pathlib.Path:
    file.write_text(json.dumps(value))
    return file


def annotations(name: str, tag: str) -> dict[str, str]:
    """Tools select an image of the archive by its reference. That of `mesos` is only its tag."""
    return {
        "io.containerd.image.name": f"docker.io/library/{name}:{tag}",
        "org.opencontainers.image.ref.name": tag if name == "mesos" else f"{name}:{tag}",
    }


def lay_out(root: pathlib.Path, architecture: str, layout: pathlib.Path) -> None:
    new = layout / "blobs/sha256/new"
    new.parent.mkdir(parents=True)
    run("tar", "--numeric-owner", "--exclude=./dev/*", "-C", root, "-cf", new, ".")
    layer = blob(new, "layer.v1.tar")
    tags = [TAG, RELEASE.read_text().strip()]

    manifests, for_old_engines = [], []
    for name, start in IMAGES.items():
        settings = {
            "created": datetime.datetime.now(datetime.timezone.utc).isoformat(),
            "architecture": architecture,
            "os": "linux",
            "config": {"Env": [f"PATH={PATH}"], **start},
            "rootfs": {"type": "layers", "diff_ids": [layer["digest"]]},
        }
        config = blob(write(new, settings), "config.v1+json")
        parts = {"schemaVersion": 2, "mediaType": f"{TYPE}.manifest.v1+json", "config": config, "layers": [layer]}
        manifest = blob(write(new, parts), "manifest.v1+json")
        manifests += [manifest | {"annotations": annotations(name, tag)} for tag in tags]

        config_path, layer_path = (f"blobs/{part['digest']}".replace(":", "/") for part in (config, layer))
        names = [f"{name}:{tag}" for tag in tags]
        for_old_engines.append({"Config": config_path, "RepoTags": names, "Layers": [layer_path]})

    write(layout / "index.json", {"schemaVersion": 2, "manifests": manifests})
    write(layout / "oci-layout", {"imageLayoutVersion": "1.0.0"})
    # What engines before 25 read.
    write(layout / "manifest.json", for_old_engines)


def main() -> None:
    if len(sys.argv) not in (3, 4):
        sys.exit(__doc__)
    package, archive = sys.argv[1:3]
    system = sys.argv[3] if sys.argv[3:] else run(pathlib.Path(__file__).with_name("base-system"))
    with tempfile.TemporaryDirectory() as scratch:
        root, layout = pathlib.Path(scratch, "root"), pathlib.Path(scratch, "layout")
        install(package, system, root)
        lay_out(root, run("dpkg-deb", "--field", package, "Architecture"), layout)
        run("tar", "-C", layout, "-cf", archive, *sorted(path.name for path in layout.iterdir()))


if __name__ == "__main__":
    main()
