"""Podman's API service, with its own storage and the image of `dockerd`."""

import contextlib
import pathlib
import subprocess
from collections.abc import Iterator

from formats.machine import own_network

from . import dockerd
from .cluster import SCRATCH
from .waiting import eventually


@contextlib.contextmanager
def service(directory: pathlib.Path, socket: pathlib.Path) -> Iterator[None]:
    SCRATCH.mkdir(exist_ok=True)
    # Podman 4 would raise the limit of open files, which not every machine allows.
    (directory / "containers.conf").write_text("[containers]\ndefault_ulimits=[]\n")

    # crun refuses hybrid cgroups.
    podman = [
        "env",
        f"CONTAINERS_CONF={directory}/containers.conf",
        "NETAVARK_FW=iptables",
        "podman",
        "--runtime=runc",
        f"--root={directory}/root",
        "--cgroup-manager=cgroupfs",
        "--events-backend=file",
    ]
    serve = [*podman, "system", "service", "--time=0", f"unix://{socket}"]

    with own_network(), subprocess.Popen(serve) as process:
        try:
            eventually(socket.exists, 30, "Podman listens")
            dockerd.make_image(socket=socket)
            yield
        finally:
            subprocess.run([*podman, "rm", "--all", "--force", "--time=0"], check=False)
            process.terminate()
