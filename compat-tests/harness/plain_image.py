"""An image with only BusyBox, made without Docker. Its layer has no entries for directories."""

import pathlib
import tarfile

from . import cgroups
from .batch import Json
from .images import forge

BUSYBOX = pathlib.Path("/bin/busybox")
IN_IMAGE: Json = {"type": "MESOS", "mesos": {"image": {"type": "DOCKER", "docker": {"name": "plain"}}}}


def why_not() -> str | None:
    return cgroups.why_not() or (None if BUSYBOX.exists() else "not installed: busybox-static")


def flags(directory: pathlib.Path, *isolators: str) -> Json:
    """Writes the image to `directory`, and returns the flags of an agent that finds it there."""
    links = [(f"bin/{name}", tarfile.SYMTYPE, "busybox") for name in ("sh", "cat", "grep", "ls", "sleep")]
    forge(directory, "plain", ("bin/busybox", tarfile.REGTYPE, BUSYBOX.read_bytes()), *links)
    isolation = ",".join(["filesystem/linux", "docker/runtime", *isolators])
    return {"isolation": isolation, "image_providers": "docker", "docker_registry": directory, "docker_store_dir": directory / "store"}
