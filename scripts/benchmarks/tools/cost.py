"""What one command costs its user and a daemon."""

import os
import pathlib
import subprocess
import sys
import tempfile
from typing import NamedTuple

from harness.cli import Mesos
from harness.cluster import Daemon

from ..masters import cpu

# A child's peak memory starts at its parent's, so a small process starts the command.
LAUNCHER = """
import os, sys, time
started = time.monotonic()
_, status, used = os.wait4(os.posix_spawnp(sys.argv[2], sys.argv[2:], os.environ), 0)
with open(sys.argv[1], "w") as file:
    print(time.monotonic() - started, used.ru_maxrss, file=file)
sys.exit(os.waitstatus_to_exitcode(status))
"""


class Cost(NamedTuple):
    seconds: float
    peak_megabytes: float
    daemon_cpu: float


def measure(mesos: Mesos, words: str, daemon: Daemon) -> Cost:
    """The output is discarded."""
    with tempfile.NamedTemporaryFile("r") as report:
        command = [sys.executable, "-IS", "-c", LAUNCHER, report.name, "mesos", *words.split()]
        before = cpu(daemon)
        done = subprocess.run(
            command,
            env=mesos.environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.PIPE,
            text=True,
            check=False,
        )
        used = cpu(daemon) - before
        assert done.returncode == 0, f"mesos {words}: {done.stderr}"
        seconds, kibibytes = map(float, report.read().split())
    return Cost(seconds, kibibytes * 1024 / 1e6, used)


def resident_megabytes(pid: int) -> float:
    pages = int(pathlib.Path(f"/proc/{pid}/statm").read_text().split()[1])
    return pages * os.sysconf("SC_PAGE_SIZE") / 1e6
