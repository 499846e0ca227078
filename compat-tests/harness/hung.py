"""Makes executors hang, and tells whether processes have ended."""

import contextlib
import os
import signal
from pathlib import Path
from typing import Any

from .waiting import eventually


def freeze(agent: Any, executor: str) -> list[int]:
    """Stops the program of one of this agent's executors, but not its helper or its tasks. Returns the process IDs."""
    sandbox = f"MESOS_DIRECTORY={agent.work_dir}/".encode()
    found = []
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            variables = (process / "environ").read_bytes().split(b"\0")
            is_its = f"MESOS_EXECUTOR_ID={executor}".encode() in variables and any(one.startswith(sandbox) for one in variables)
            if is_its and any(word.endswith((b"-executor", b"_executor.py")) for word in (process / "cmdline").read_bytes().split(b"\0")[:2]):
                found.append(int(process.name))
    assert found, f"no process of executor {executor}"
    for pid in found:
        os.kill(pid, signal.SIGSTOP)
    return found


def pid_in(file: Path) -> int:
    """Waits until a task has written it."""
    return int(eventually(lambda: file.exists() and file.read_text().strip(), 60, f"{file} has a process ID"))


def is_gone(pid: int) -> bool:
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2].startswith("Z")
    except OSError:
        return True
