"""A FUSE file system that can stop answering, as a network share does."""

import contextlib
import pathlib
import shutil
import signal
import subprocess
from collections.abc import Iterator

from harness.waiting import eventually


def why_not() -> str | None:
    return None if shutil.which("bindfs") and pathlib.Path("/dev/fuse").exists() else "needs bindfs and /dev/fuse"


class Share:
    """Shows the files of `export` at `path`, only in the mount namespace of process `pid`, so that no other test can hang on it."""

    def __init__(self, export: pathlib.Path, path: pathlib.Path, pid: int) -> None:
        self.export, self.path = export, path
        uncached = "attr_timeout=0,entry_timeout=0"
        self.server = subprocess.Popen(["nsenter", f"--target={pid}", "--mount", "bindfs", "-f", "-o", uncached, export, path])
        eventually(lambda: f" {path} " in pathlib.Path(f"/proc/{pid}/mountinfo").read_text(), 30, "the share is mounted")

    @contextlib.contextmanager
    def hung(self) -> Iterator[None]:
        self.server.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.server.send_signal(signal.SIGCONT)

    def close(self) -> None:
        self.server.kill()
        self.server.wait()
