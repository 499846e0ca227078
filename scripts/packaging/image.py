#!/usr/bin/env python3
"""Makes an OCI image of the Debian package, as an archive that `docker load` takes. Needs root, and no docker daemon.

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

NAME, TAG = "mesos", "1.11.0"
TYPE = "application/vnd.oci.image"
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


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


def lay_out(root: pathlib.Path, architecture: str, layout: pathlib.Path) -> None:
    new = layout / "blobs/sha256/new"
    new.parent.mkdir(parents=True)
    run("tar", "--numeric-owner", "--exclude=./dev/*", "-C", root, "-cf", new, ".")
    layer = blob(new, "layer.v1.tar")
    settings = {
        "created": datetime.datetime.now(datetime.timezone.utc).isoformat(),
        "architecture": architecture,
        "os": "linux",
        "config": {"Env": [f"PATH={PATH}"], "Cmd": ["mesos", "--help"]},
        "rootfs": {"type": "layers", "diff_ids": [layer["digest"]]},
    }
    config = blob(write(new, settings), "config.v1+json")
    parts = {"schemaVersion": 2, "mediaType": f"{TYPE}.manifest.v1+json", "config": config, "layers": [layer]}
    manifest = blob(write(new, parts), "manifest.v1+json")
    manifest["annotations"] = {"io.containerd.image.name": f"docker.io/library/{NAME}:{TAG}", "org.opencontainers.image.ref.name": TAG}
    write(layout / "index.json", {"schemaVersion": 2, "manifests": [manifest]})
    write(layout / "oci-layout", {"imageLayoutVersion": "1.0.0"})
    # What engines before 25 read.
    config_path, layer_path = (f"blobs/{part['digest']}".replace(":", "/") for part in (config, layer))
    write(layout / "manifest.json", [{"Config": config_path, "RepoTags": [f"{NAME}:{TAG}"], "Layers": [layer_path]}])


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
