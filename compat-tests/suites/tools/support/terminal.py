"""One shell in which a reader types a page's blocks, so that variables and jobs last."""

import contextlib
import pwd
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from harness.cluster import BIN_DIR
from harness.hosts import ENVIRONMENT, Host
from harness.shown_output import step, steps, without_run_progress
from harness.waiting import eventually

#: The build's own directory may be closed to other users.
PROGRAMS = "/opt/mesos"
END = "END OF THE BLOCK\n"


class Terminal:
    def __init__(self, page: str, shell: subprocess.Popen[str], screen: Path) -> None:
        self.page = page
        self.shell = shell
        self.screen = screen
        self.start = 0
        self.used: set[str] = set()

    def printed(self) -> str:
        """What the last commands, and jobs in the background, have printed so far."""
        return without_run_progress(self.screen.read_text()[self.start :].replace(END, ""))

    def run(self, script: str) -> str:
        """Types commands, which must succeed, and waits for the prompt."""
        self.start = len(self.screen.read_text())
        # Otherwise a command could read the shell's own input.
        print(f"{{\n{script}\n}} </dev/null\necho {END}", file=self.shell.stdin, flush=True)

        def has_ended() -> bool:
            text = self.screen.read_text()[self.start :]
            assert self.shell.poll() is None, f"a command failed in:\n{script}\n{text}"
            return END in text

        eventually(has_ended, 180, script, interval=0.1)
        return self.printed()

    def do(self, label: str, **options: Any) -> str:
        """Types a block once, and waits for the output that the page shows."""
        self.used.add(label)
        block = step(self.page, label)
        self.run(block.script)
        return block.check(self.printed, **options)

    def see(self, label: str, **options: Any) -> str:
        """Repeats a query until it prints what the page shows."""
        self.used.add(label)
        block = step(self.page, label)
        assert block.shown, f"{self.page} shows no output for {label}"
        return block.check(lambda: self.run(f"{{\n{block.script}}} || true"), **options)

    def wait(self, condition: str) -> None:
        script = f"if {condition}; then echo HOLDS; fi"
        eventually(lambda: "HOLDS" in self.run(script), 120, condition, interval=0.5)

    def unused(self) -> set[str]:
        """The labels of the blocks that were left out."""
        return {block.label for block in steps(self.page)} - self.used


@contextlib.contextmanager
def terminal(page: str, host: Host, user: str = "root") -> Iterator[Terminal]:
    """The shell's jobs end with the machine, which must share BIN_DIR."""
    host.run(f"mkdir -p {PROGRAMS}; mount --bind {BIN_DIR.resolve()} {PROGRAMS}; chown {user} ~")
    environment = ENVIRONMENT | {"PATH": f"{PROGRAMS}:{ENVIRONMENT['PATH']}"}
    group = pwd.getpwnam(user).pw_gid
    login = ["setpriv", f"--reuid={user}", f"--regid={group}", "--init-groups"]
    screen = host.directory / "screen"

    with screen.open("a") as output:
        shell = subprocess.Popen(
            [*host.enter, *login, "bash", "-e"],
            env=environment,
            stdin=subprocess.PIPE,
            stdout=output,
            stderr=output,
            text=True,
        )

    try:
        opened = Terminal(page, shell, screen)
        opened.run("cd")
        yield opened
    finally:
        print(screen.read_text())
        shell.communicate()
