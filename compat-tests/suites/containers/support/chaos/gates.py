"""Gates make one call of a helper program, one download or a whole file system hang until the test opens them."""

import fcntl
import os
import pathlib
import shutil
import signal
import subprocess
from typing import Protocol

from ..share import Share


class Gate(Protocol):
    def is_reached(self) -> bool: ...

    def open(self) -> None: ...


class CallGate:
    """A locked file. Callers append a line, then wait for the lock."""

    def __init__(self, path: pathlib.Path) -> None:
        path.parent.mkdir(exist_ok=True)
        self.path, self.file = path, path.open("w")
        fcntl.flock(self.file, fcntl.LOCK_EX)

    def is_reached(self) -> bool:
        return self.path.stat().st_size > 0

    def open(self) -> None:
        self.path.unlink()
        self.file.close()


class Gates:
    """Programs call `gate POINT TEXT`, which waits at each closed gate of that point whose key occurs in the text."""

    def __init__(self, directory: pathlib.Path) -> None:
        self.directory, self.programs = directory, directory / "bin"
        self.programs.mkdir(parents=True)

    def close(self, point: str, key: str) -> CallGate:
        return CallGate(self.directory / point / key)

    def install(self, name: str, script: str) -> pathlib.Path:
        """Writes a shell script that can call `gate`."""
        path = self.programs / name
        path.write_text(f"""#!/bin/sh
            gate() {{
                for file in {self.directory}/"$1"/*; do
                    [ -e "$file" ] || continue
                    case $2 in *"${{file##*/}}"*) {{ echo >&9; {shutil.which("flock")} --shared 9; }} 9>>"$file" ;; esac
                done
            }}
            {script}\n""")
        path.chmod(0o755)
        return path

    def wait(self, point: str, text: str) -> None:
        """`gate` for servers in this process."""
        for path in self.directory.glob(f"{point}/*"):
            if path.name in text:
                with path.open("ab", buffering=0) as file:
                    file.write(b"\n")
                    fcntl.flock(file, fcntl.LOCK_SH)


class ShareGate:
    """A share with the directory `data`. Every access hangs while the gate is closed."""

    def __init__(self, directory: pathlib.Path) -> None:
        self.export, self.path, control = directory / "export", directory / "mount", directory / "control"
        for path in self.export / "data", self.path, control:
            path.mkdir(parents=True)
        self.server = Share(self.export, self.path, os.getpid()).server
        subprocess.run(["mount", "-t", "fusectl", "none", control], check=True)
        self.waiting = control / str(os.minor(self.path.stat().st_dev)) / "waiting"

    def close(self) -> "ShareGate":
        assert self.server.poll() is None, f"bindfs has exited with {self.server.returncode}"
        self.server.send_signal(signal.SIGSTOP)
        os.waitpid(self.server.pid, os.WUNTRACED)
        return self

    def is_reached(self) -> bool:
        return int(self.waiting.read_text()) > 0

    def open(self) -> None:
        self.server.send_signal(signal.SIGCONT)
