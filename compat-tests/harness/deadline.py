"""Runs a program with a deadline. If it misses the deadline, the failure says what the program was doing."""

import contextlib
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from .waiting import Timeout


def threads_of(pid: int) -> list[str]:
    """Tells a busy thread from one that sleeps, is stopped, or waits for the disk."""
    lines = []
    for thread in sorted(Path(f"/proc/{pid}/task").glob("*")):
        with contextlib.suppress(OSError):
            fields = (thread / "stat").read_text().rpartition(") ")[2].split()
            state, major_faults, ticks = fields[0], fields[9], int(fields[11]) + int(fields[12])
            waits_in = (thread / "wchan").read_text() if (thread / "wchan").exists() else "unknown"
            lines.append(f"thread {thread.name}: state {state}, wchan {waits_in}, {ticks} CPU ticks, {major_faults} major faults")
    return lines


def run(command: Sequence[str], seconds: float, input: str | bytes | None = None, **options: Any) -> subprocess.CompletedProcess[Any]:
    """Like `subprocess.run` with `capture_output`."""
    if input is not None:
        options["stdin"] = subprocess.PIPE
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, **options) as process:
        try:
            stdout, stderr = process.communicate(input, seconds)
        except subprocess.TimeoutExpired as late:
            status = process.poll()
            doing = threads_of(process.pid) if status is None else [f"it exited with {status}, but another process keeps its output open"]
            raise Timeout("\n".join([str(late), *doing, f"stdout: {late.stdout!r}", f"stderr: {late.stderr!r}"])) from None
        finally:
            process.kill()
    return subprocess.CompletedProcess(command, process.returncode, stdout, stderr)
