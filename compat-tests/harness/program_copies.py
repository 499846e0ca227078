"""Moves the programs under test to where every task can run them, whatever the clone's path."""

import os
import pathlib
import shutil

from . import privileges

#: Tasks of the tests mount volumes here, which would hide an executor below.
MOUNT_POINTS = ["/media", "/mnt", "/opt", "/srv", "/var/tmp"]
FILES = ["mesos*", "libmesos.so", "libmesos.d", "examples/*"]


def is_reachable(directory: pathlib.Path) -> bool:
    if any(directory.is_relative_to(point) for point in MOUNT_POINTS):
        return False

    # Home directories are often closed to other users.
    return privileges.succeeds("test", "-x", str(directory), user=privileges.OTHER_USERS[0])


def link_or_copy(source: pathlib.Path, target: pathlib.Path) -> None:
    target.parent.mkdir(exist_ok=True)
    try:
        os.link(source.resolve(), target)
    except OSError:
        shutil.copy2(source, target)


def reachable(programs: pathlib.Path, scratch: pathlib.Path) -> pathlib.Path:
    """Returns `programs`, or the empty directory `scratch` after filling it with them."""
    executor = programs / "mesos-executor"
    if not executor.exists() or not privileges.allowed(privileges.USERS):
        return programs

    scratch.chmod(0o755)
    if is_reachable(executor.resolve().parent) or not is_reachable(scratch.resolve()):
        return programs

    for pattern in FILES:
        for file in filter(pathlib.Path.is_file, programs.glob(pattern)):
            link_or_copy(file, scratch / file.relative_to(programs))
    return scratch
