"""File systems of a test's own, which it can fill or freeze."""

import contextlib
import pathlib
import subprocess
import tempfile
from collections.abc import Iterator

import pytest

from .privileges import succeeds


@contextlib.contextmanager
def mounted(point: pathlib.Path, *arguments: str) -> Iterator[pathlib.Path]:
    point.mkdir(parents=True, exist_ok=True)
    subprocess.run(["mount", *arguments, point], check=True)
    try:
        yield point
    finally:
        subprocess.run(["umount", "--lazy", point], check=False)


@contextlib.contextmanager
def ext4(point: pathlib.Path) -> Iterator[pathlib.Path]:
    """Unlike a tmpfs, it can be frozen."""
    if not succeeds("losetup", "--find"):
        pytest.skip("no loop devices")

    with tempfile.NamedTemporaryFile(prefix="ext4") as image:
        image.truncate(64 << 20)
        subprocess.run(["mkfs.ext4", "-q", image.name], check=True)
        with mounted(point, "-o", "loop", image.name):
            yield point


@contextlib.contextmanager
def frozen(point: pathlib.Path) -> Iterator[None]:
    """Writes to the file system that `ext4` mounted at `point` hang during the block."""
    assert point.is_mount(), point

    # A process that waits for a frozen disk cannot be killed, so this thaws it even if the test dies.
    thaw = ["sh", "-c", 'cat; fsfreeze --unfreeze "$0"', str(point)]
    with subprocess.Popen(thaw, stdin=subprocess.PIPE, start_new_session=True):
        subprocess.run(["fsfreeze", "--freeze", point], check=True)
        yield


def fill(point: pathlib.Path) -> None:
    """Takes all free space, until `make_room`."""
    assert point.is_mount(), point
    with open(point / "ballast", "ab", buffering=0) as ballast:
        with pytest.raises(OSError, match="No space"):
            while True:
                ballast.write(bytes(4096))


def make_room(point: pathlib.Path) -> None:
    (point / "ballast").unlink()
