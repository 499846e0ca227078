"""A file system on a loop device of its own, which can fail, hang or fill up."""

import contextlib
import errno
import itertools
import os
import pathlib
import shutil
import subprocess
from collections.abc import Iterator

import pytest

from harness import small_disks

PACKAGES = {"ext4": "e2fsprogs", "xfs": "xfsprogs"}
OPTIONS = {"ext4": "loop,errors=remount-ro", "xfs": "loop,nouuid"}


def run(*command: object) -> str:
    return subprocess.check_output([str(word) for word in command], text=True).strip()


class LoopDisk:
    """Is mounted at `path`. Its images are in the directory `images`."""

    def __init__(self, kind: str, path: pathlib.Path, images: pathlib.Path, size: str) -> None:
        if not shutil.which(f"mkfs.{kind}"):
            pytest.skip(f"not installed: {PACKAGES[kind]}")

        self.kind, self.path, self.image = kind, path, images / f"{path.name}.img"
        self.frozen = contextlib.ExitStack()
        run("truncate", f"--size={size}", self.image)
        run(f"mkfs.{kind}", "-q", self.image)

        path.mkdir(parents=True, exist_ok=True)
        try:
            self.mount()
        except subprocess.CalledProcessError:
            pytest.skip("no loop devices")

    def mount(self) -> None:
        run("mount", "-o", OPTIONS[self.kind], self.image, self.path)

    def fail(self) -> None:
        """As after an I/O error: ext4 refuses writes, and XFS refuses everything."""
        run("sync", "--file-system", self.path)
        if self.kind == "xfs":
            run("xfs_io", "-x", "-c", "shutdown", self.path)
        else:
            device = run("findmnt", "--first-only", "-no", "SOURCE", self.path).split("/")[-1]
            pathlib.Path("/sys/fs/ext4", device, "trigger_fs_error").write_text("test")

        with pytest.raises(OSError):
            (self.path / "probe").touch()

    def freeze(self) -> None:
        self.frozen.enter_context(small_disks.frozen(self.path))

    def thaw(self) -> None:
        self.frozen.close()

    def cut_power(self) -> None:
        """The next `mount` shows what is on the device now, without any later write."""
        copy = self.image.with_name(f"later-{self.image.name}")
        run("cp", "--sparse=always", self.image, copy)
        self.image = copy

    @contextlib.contextmanager
    def full(self) -> Iterator[None]:
        """Without room for a file's data or a directory."""
        ballast = self.path / "ballast"
        ballast.mkdir()
        subprocess.run(["cp", "/dev/zero", ballast / "zeros"], capture_output=True, check=False)
        run("sync", "--file-system", self.path)
        with pytest.raises(OSError, match=os.strerror(errno.ENOSPC)):
            for number in itertools.count():
                (ballast / str(number)).mkdir()

        yield
        shutil.rmtree(ballast)

    def close(self) -> None:
        self.thaw()
        subprocess.run(["umount", "--lazy", self.path], capture_output=True, check=False)
