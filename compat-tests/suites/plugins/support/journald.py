"""A real systemd-journald in a mount namespace with a `/run` of its own. It is a namespace instance, so it reads no kernel or audit messages."""

import contextlib
import json
import os
import pathlib
import subprocess
from collections.abc import Iterator
from typing import Any

from harness.waiting import eventually

PROGRAM = pathlib.Path("/lib/systemd/systemd-journald")
SCRIPT = f"""
mount -t tmpfs tmpfs /run
mount -t tmpfs tmpfs /var/log
mkdir -p /run/systemd/journal /run/systemd/journald@test.conf.d
printf '[Journal]\\nRateLimitIntervalSec=0\\nMaxRetentionSec=1day\\nReadKMsg=no\\n' >/run/systemd/journald@test.conf.d/test.conf
if [ ! -s /etc/machine-id ]; then echo 0123456789abcdef0123456789abcdef >/run/machine-id; mount --bind /run/machine-id /etc/machine-id; fi
exec {PROGRAM} test
"""


class Journald:
    """`enter` is the command prefix for a program that logs to it."""

    def __init__(self, directory: pathlib.Path) -> None:
        self.directory = directory
        variables = {"PATH": os.environ["PATH"], "RUNTIME_DIRECTORY": "/run/systemd/journal", "LOGS_DIRECTORY": str(directory)}
        self.process = subprocess.Popen(["unshare", "--mount", "sh", "-ec", SCRIPT], env=variables | {"SYSTEMD_LOG_TARGET": "console"})
        self.enter = ["nsenter", f"--target={self.process.pid}", "--mount"]

    def entries(self, **fields: str) -> list[dict[str, Any]]:
        matches = [f"{name}={value}" for name, value in fields.items()]
        found = subprocess.run(["journalctl", f"--directory={self.directory}", "--all", "--output=json", *matches], capture_output=True, check=False)
        return [json.loads(line) for line in found.stdout.splitlines()]


@contextlib.contextmanager
def started(directory: pathlib.Path) -> Iterator[Journald]:
    journald = Journald(directory)
    try:
        eventually(journald.entries, 60, "journald has logged its start")
        yield journald
    finally:
        journald.process.kill()
        journald.process.wait()
