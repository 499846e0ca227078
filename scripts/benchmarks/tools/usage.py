"""The commands that ask every agent what its tasks use."""

import contextlib
import json
import os
import pathlib
import subprocess
import tempfile
import time

from harness.cli import Mesos

from .. import limits, sides
from ..large.generator import Size, generator
from ..large.small_tasks import register
from ..masters import running
from .cost import measure

#: Whether a row of the command's JSON has figures.
COMMANDS = {
    "top": lambda row: row["cpus"]["missing"] == 0,
    "top --services": lambda row: row["cpus"]["missing"] == 0,
    "ps": lambda row: bool(row["time"]),
}


def sockets(pid: int) -> int:
    """Too low if one is closed meanwhile."""
    count = 0
    with contextlib.suppress(OSError):
        for entry in list(os.scandir(f"/proc/{pid}/fd")):
            with contextlib.suppress(OSError):
                count += os.readlink(entry).startswith("socket:")
    return count


def observe(mesos: Mesos, command: str) -> tuple[int, int]:
    """The most sockets that the command has at a time, and its rows without figures."""
    with tempfile.TemporaryFile() as output:
        words = ["mesos", *command.split(), "-o", "json"]
        process = subprocess.Popen(words, env=mesos.environment, stdout=output)
        most = 0
        while process.poll() is None:
            most = max(most, sockets(process.pid))
            time.sleep(0.005)
        assert process.returncode == 0, f"mesos {command} failed"
        output.seek(0)
        return most, sum(not COMMANDS[command](row) for row in json.load(output))


def usage(side: str, size: Size, directory: pathlib.Path) -> list[str]:
    """Prints a table, and returns the limits that were missed."""
    print(f"\nUsage; {sides.name(side)}'s master; {size}")
    misses = []
    with generator(size) as load, running(sides.master_class(side)()) as master:
        register(load, master)
        mesos = Mesos(directory, master.address)
        print(f"  {'':18}{'seconds':>9}{'peak MB':>9}{'sockets':>9}{'rows missing':>14}")
        for command in COMMANDS:
            cost, (most, missing) = measure(mesos, command, master), observe(mesos, command)
            figures = f"{cost.seconds:9.2f}{cost.peak_megabytes:9.0f}{most:9}{missing:14}"
            print(f"  {command:18}{figures}", flush=True)
            if most > limits.MAX_USAGE_SOCKETS:
                misses.append(f"{command} has more than {limits.MAX_USAGE_SOCKETS} sockets")
            if missing:
                misses.append(f"{command} lacks figures that the agents have")
    return misses
