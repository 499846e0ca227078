"""The images, archives and host directories that the programs use."""

import contextlib
import io
import pathlib
import subprocess
import tarfile
import tempfile
from collections.abc import Iterable, Iterator

from harness import dockerd
from harness.images import layer

from .histories import History
from .programs import SERVICE

BASE = "compat/comparison"
#: Where a container with an image has its volume.
VOLUME = "/app"


def library(path: str, version: int) -> str:
    return f"mkdir -p {path}; echo {version} | tee {path}/version {path}/{version}.so"


#: The command that makes each image, and further lines of its Dockerfile.
IMAGES = {
    "app-1": [library("/opt/lib", 1)],
    "app-2": [library("/opt/lib", 2)],
    "libraries-1": [library(f"{VOLUME}/lib", 1), f"VOLUME {VOLUME}/lib"],
    "libraries-2": [library(f"{VOLUME}/lib", 2), f"VOLUME {VOLUME}/lib"],
    "database": [f"install -d -m 700 -o {SERVICE} -g {SERVICE} {VOLUME}/db", f"VOLUME {VOLUME}/db"],
    "monitor-run": ["mkdir -p /run /var; ln -s /run /var/run", "VOLUME /var/run/s6"],
    "monitor-logs": ["mkdir -p /var/log/monitor", "VOLUME /var/log/monitor"],
    "monitor-root": ["mkdir -p /host", "VOLUME /host/run/s6"],
}
#: Without an image, the volume is at `data`. A persistent volume is also there with an image.
ARCHIVES = {
    "app-1": {"data/app.conf": "1", "data/1.jar": "classes"},
    "app-1-plugin": {"data/app.conf": "1", "data/1.jar": "classes", "data/plugin.jar": "more"},
    "app-2": {"data/app.conf": "2", "data/2.jar": "classes"},
    "rows": {"data/rows": "initial"},
    "conf-1": {"conf/app.conf": "1"},
    "conf-2": {"conf/app.conf": "2"},
}


def write_archive(path: pathlib.Path, files: dict[str, str]) -> None:
    with tarfile.open(path, "w") as archive:
        for name in sorted({name.partition("/")[0] for name in files}):
            entry = tarfile.TarInfo(name)
            entry.type, entry.mode = tarfile.DIRTYPE, 0o755
            archive.addfile(entry)

        for name, text in files.items():
            entry, content = tarfile.TarInfo(name), f"{text}\n".encode()
            entry.size = len(content)
            archive.addfile(entry, io.BytesIO(content))


def make(directory: pathlib.Path, histories: Iterable[History]) -> None:
    """Writes archives/NAME.tar and images/NAME.tar. Docker gets the images too."""
    for part in ("archives", "images"):
        (directory / part).mkdir()
    for name, files in ARCHIVES.items():
        write_archive(directory / f"archives/{name}.tar", files)

    dockerd.make_image(BASE, ["/usr/bin/setpriv", "/usr/bin/tar", "/usr/bin/install"])
    used = {start.image for one in histories if one.has_image for start in one.program.starts}
    for name in sorted(used):
        layer(name, BASE, *IMAGES[name])
        dockerd.docker("save", "-o", str(directory / f"images/{name}.tar"), f"{name}:latest")


@contextlib.contextmanager
def host_tree() -> Iterator[pathlib.Path]:
    """Stands for the host's `/`: `run` is in memory, and `var/log` is on a disk."""
    # Not in /tmp, which may be in memory.
    with tempfile.TemporaryDirectory(prefix="mesos-host-", dir="/var/tmp") as name:
        root = pathlib.Path(name)
        for directory in ("run", "var/log"):
            (root / directory).mkdir(parents=True)

        subprocess.run(["mount", "-t", "tmpfs", "-o", "mode=755", "none", root / "run"], check=True)
        try:
            (root / "run/service.pid").write_text("17\n")
            (root / "var/log/messages").write_text("started\n")
            yield root
        finally:
            subprocess.run(["umount", "--lazy", root / "run"], check=True)
