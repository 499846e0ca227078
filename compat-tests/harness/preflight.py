"""Runs `mesos-preflight`."""

import subprocess

from .cluster import BIN_DIR, plain_environment


def preflight(*arguments: object, status: int, **environment: str) -> dict[str, list[str]]:
    """Its findings, by kind: ok, warning, PROBLEM."""
    result = subprocess.run([str(BIN_DIR / "mesos-preflight"), *map(str, arguments)], capture_output=True, text=True, timeout=60,
                            env=dict(plain_environment(), **environment))
    assert result.returncode == status, result.stdout + result.stderr
    lines = [line.split(None, 1) for line in result.stdout.splitlines() if line.startswith(("ok ", "warning ", "PROBLEM "))]
    return {kind: [text for found, text in lines if found == kind] for kind in ("ok", "warning", "PROBLEM")}
