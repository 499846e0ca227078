"""Runs the conformance kit from a test."""

import contextlib
import os
import subprocess
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from harness.cluster import REPOSITORY

RUN = (sys.executable, REPOSITORY / "compat-tests/run")
NAME = "compat-inner-"


@contextlib.contextmanager
def started(*arguments: str | Path, program: Sequence[str | Path] = RUN, **variables: str) -> Iterator[subprocess.Popen[str]]:
    environment = dict(os.environ, COMPAT_NAME=NAME, **variables)
    with subprocess.Popen(
        [*program, "--no-download", *arguments], env=environment, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT
    ) as kit:
        try:
            yield kit
        finally:
            kit.terminate()


def ended(kit: subprocess.Popen[str], status: int) -> str:
    output = kit.communicate(timeout=1800 if os.environ.get("COMPAT_LONG") else 300)[0]
    assert kit.returncode == status and "Traceback" not in output, output[-6000:]
    return output


def run(*arguments: str | Path, status: int = 0, **more: Any) -> str:
    with started(*arguments, **more) as kit:
        return ended(kit, status)
