"""Two versions of an image, for each containerizer. The new one has a file at the volume's path."""

import os
import pathlib

from harness import dockerd, plain_image
from harness.batch import Json

PATH = "/var/lib/db"
#: Runs the Docker containers with Podman, which Apache Mesos cannot use.
WITH_PODMAN = bool(os.environ.get("COMPAT_HARM_PODMAN"))


def docker_image(is_new: bool) -> str:
    return "compat/harm:new" if is_new else "compat/harm:old"


def make_docker_images() -> None:
    """The old one has an empty directory, as the images of databases do."""
    dockerd.make_image(docker_image(is_new=False), empty=[f"{PATH[1:]}/"])
    dockerd.make_image(docker_image(is_new=True), empty=[f"{PATH[1:]}/.keep"])


def mesos_flags(directory: pathlib.Path) -> Json:
    plain_image.write(directory, "new", f"{PATH[1:]}/.keep")
    return plain_image.flags(directory)


def mesos_container(is_new: bool) -> Json:
    image = {"type": "DOCKER", "docker": {"name": "new" if is_new else "plain"}}
    return {"type": "MESOS", "mesos": {"image": image}}
