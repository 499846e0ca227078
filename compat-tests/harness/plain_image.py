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


def write(directory: pathlib.Path, name: str, *files: str) -> None:
    """The image also has these empty files."""
    links = [(f"bin/{one}", tarfile.SYMTYPE, "busybox") for one in ("sh", "cat", "grep", "ls", "sleep")]
    empty = [(path, tarfile.REGTYPE, b"") for path in files]
    forge(directory, name, ("bin/busybox", tarfile.REGTYPE, BUSYBOX.read_bytes()), *links, *empty)


def flags(directory: pathlib.Path, *isolators: str) -> Json:
    """Writes the image to `directory`, and returns the flags of an agent that finds it there."""
    write(directory, "plain")
    isolation = ",".join(["filesystem/linux", "docker/runtime", *isolators])
    return {"isolation": isolation, "image_providers": "docker", "docker_registry": directory, "docker_store_dir": directory / "store"}
