"""Runs a cell in its own PID, mount and network namespaces. Cells can therefore run concurrently, and nothing outlives one."""

import os
import shutil
import subprocess
import sys

from ..cgroups import matching
from ..cluster import REPOSITORY, scratch
from ..linux_agent import remove_cgroup
from .faults import Fault

#: Where containers with their own network reach the agent.
HOST = "10.77.0.1"
#: The shell stays as process 1, to reap orphans.
INIT = f'ip link set lo up && ip address add {HOST}/32 dev lo && "$@"; exit $?'
UNSHARE = ["unshare", "--pid", "--fork", "--kill-child", "--mount-proc", "--net", "sh", "-c", INIT, "init"]
SECONDS = 800


def play(row: str, fault: Fault) -> str | None:
    """Returns why the cell failed, if it did. Its directory is then kept."""
    directory = scratch("cell")
    directory.chmod(0o755)
    command = [*UNSHARE, sys.executable, "-m", "harness.misbehavior", row, fault, str(directory)]
    environment = os.environ | {"COMPAT_SCRATCH": str(directory), "TMPDIR": str(directory)}
    try:
        with open(directory / "output", "wb") as output:
            status = subprocess.call(command, cwd=REPOSITORY / "compat-tests", env=environment, stdout=output, stderr=output, timeout=SECONDS)
    finally:
        for group in sorted(matching(f"{directory.name}/**/"), reverse=True):
            if group.exists():
                remove_cgroup(group)
    if status:
        return f"{(directory / 'output').read_text(errors='replace')[-3000:]}\nkept: {directory}"
    shutil.rmtree(directory)
    return None
