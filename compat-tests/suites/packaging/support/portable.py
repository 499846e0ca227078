"""Builds the portable packages, unoptimized unless COMPAT_PORTABLE_PROFILE names a profile."""

import functools
import os
import pathlib
import subprocess
from collections.abc import Callable
from typing import Any

import pytest
from harness.cluster import CACHE, REPOSITORY, plain_environment

TOOLCHAIN = CACHE / "portable-toolchain"
has_toolchain = pytest.mark.skipif(
    not (TOOLCHAIN / "packages").exists(),
    reason="no portable toolchain: compat-tests/clients.py says why",
)


def output(*command: object, **more: Any) -> str:
    done = subprocess.run([str(word) for word in command], capture_output=True, text=True, **more)
    assert done.returncode == 0, (command, done.stderr[-3000:])
    return str(done.stdout)


@pytest.fixture(scope="module")
def packages(tmp_path_factory: pytest.TempPathFactory) -> Callable[[str], dict[str, str]]:
    """packages(machine): the files by their last suffix."""
    @functools.cache
    def make(machine: str) -> dict[str, str]:
        profile = os.environ.get("COMPAT_PORTABLE_PROFILE", "dev")
        environment = plain_environment() | {"PACKAGE_COMPRESSION": "none"}
        command = [REPOSITORY / "scripts/package", f"--portable={machine}", f"--profile={profile}"]
        made = output(*command, tmp_path_factory.mktemp(machine), env=environment)
        return {pathlib.Path(path).suffix: path for path in made.split()}

    return make
