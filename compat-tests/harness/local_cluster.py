"""`mesos-local` as a fixture."""

import os
import pathlib
import pwd
import tempfile
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from .cluster import BIN_DIR, Daemon, plain_environment
from .ports import free_port


def as_user(user: str | None) -> dict[str, Any]:
    return {"user": user, "group": pwd.getpwnam(user).pw_gid, "cwd": "/"} if user else {}


@pytest.fixture
def temporary() -> Iterator[pathlib.Path]:
    """Stands for /tmp. An executor that outlives its cluster may still write here."""
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as name:
        os.chmod(name, 0o1777)
        yield pathlib.Path(name)


@pytest.fixture
def local(temporary: pathlib.Path, daemons: Callable[[Daemon], Daemon]) -> Callable[..., Daemon]:
    def start(wait: bool = True, user: str | None = None, programs: pathlib.Path = BIN_DIR, ip: str = "127.0.0.1", **flags: str) -> Daemon:
        cluster = daemons(Daemon("mesos-local", free_port()))
        environment = plain_environment() | {"TMPDIR": str(temporary), "MESOS_LAUNCHER": "posix", "MESOS_REGISTRATION_BACKOFF_FACTOR": "10ms"}
        environment |= {f"MESOS_{name.upper()}": value for name, value in flags.items()}
        cluster.spawn([programs / "mesos-local", f"--ip={ip}", f"--port={cluster.port}", "--quiet"], environment, **as_user(user))
        if wait:
            cluster.until(lambda: "Web UI" in cluster.log(), 90, "is ready")
        return cluster

    return start
