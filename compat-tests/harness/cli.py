"""Runs `mesos` as a script does, or as a person does in tmux."""

import contextlib
import json
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from . import deadline, secured
from .cluster import BIN_DIR, plain_environment
from .waiting import eventually


class Mesos:
    """The program with a settings file in `directory` that names this master."""

    def __init__(self, directory: Path, master: str) -> None:
        self.settings = directory / "config.toml"
        self.settings.write_text(f'[master]\naddress = "{master}"\n{secured.cli_settings()}')
        self.environment: dict[str, str] = plain_environment() | {"MESOS_CLI_CONFIG": str(self.settings), "LC_ALL": "C.UTF-8"}
        self.environment["PATH"] = f"{BIN_DIR}:{directory}:{self.environment['PATH']}"
        self.environment.pop("NO_COLOR", None)

    def __call__(self, words: str, *more: str, status: int = 0) -> str:
        """Checks the exit status. Returns the standard output of a success, the standard error of a failure."""
        done = deadline.run(["mesos", *words.split(), *more], 120, stdin=subprocess.DEVNULL, env=self.environment)
        assert done.returncode == status, (words, done.returncode, done.stderr.decode(errors="replace"))
        return (done.stderr if status else done.stdout).decode(errors="surrogateescape")

    def json(self, words: str, *more: str) -> Any:
        return json.loads(self(words, *more, "-o", "json"))

    @contextlib.contextmanager
    def running(self, words: str, *more: str) -> Iterator[tuple[subprocess.Popen[bytes], Callable[[str], str]]]:
        """The process, and a function that waits for a text in its two outputs."""
        with tempfile.NamedTemporaryFile(dir=self.settings.parent) as file:
            process = subprocess.Popen(["mesos", *words.split(), *more], stdin=subprocess.DEVNULL, stdout=file, stderr=file, env=self.environment)
            try:
                yield process, lambda text: wait_for(text, Path(file.name).read_text)
            finally:
                process.kill()
                process.wait()


def wait_for(text: str, read: Callable[[], str]) -> str:
    with contextlib.suppress(AssertionError):
        eventually(lambda: text in read(), 60, interval=0.1)
    seen = read()
    assert text in seen, f"{text!r} is not in:\n{seen[-3000:]}"
    return seen


class Terminal:
    """A shell in a tmux server of its own. Its prompt shows the last exit status."""

    def __init__(self, mesos: Mesos, columns: int) -> None:
        self.mesos, self.commands = mesos, 1
        self.tmux("new-session", "-d", f"-x{columns}", "-y70", "env", r"PS1=(\#) $?> ", "HISTFILE=", "bash", "--norc")
        self.wait("(1) ")

    def tmux(self, *words: str) -> str:
        command = ["tmux", "-u", "-f", "/dev/null", "-S", "tmux.socket", *words]
        return subprocess.run(command, cwd=self.mesos.settings.parent, env=self.mesos.environment, check=True, capture_output=True, text=True).stdout

    def screen(self, *options: str) -> str:
        return self.tmux("capture-pane", "-p", "-J", *options)

    def wait(self, text: str) -> str:
        return wait_for(text, self.screen)

    def type(self, keys: str) -> None:
        self.tmux("send-keys", "-l", keys)

    def run(self, line: str, reply: tuple[str, str] | None = None, status: int = 0) -> str:
        """The screen after a command. `reply` is a text to wait for, and the keys to press then."""
        self.commands += 1
        self.type("\x0c")
        eventually(lambda: len(self.screen().strip().splitlines()) == 1)
        self.type(f"{line}\r")
        if reply:
            self.wait(reply[0])
            self.type(reply[1])
        screen = self.wait(f"({self.commands}) ").rstrip()
        assert screen.endswith(f"({self.commands}) {status}>"), screen
        return screen

    def close(self) -> None:
        self.tmux("kill-server")
