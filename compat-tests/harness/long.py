"""Marks of cases that take minutes, or whose programs take that long to install."""

import os
import pathlib

import pytest

#: Whether long cases run. Some short cases then repeat more often.
IS_LONG = bool(os.environ.get("COMPAT_LONG"))
NOT_LONG = "long: set COMPAT_LONG=1, or use --tier=long"
IS_SOAK = bool(os.environ.get("COMPAT_SOAK"))
NOT_SOAK = "soak: set COMPAT_SOAK=1, or use --tier=soak"

long = pytest.mark.long
current_system = pytest.mark.skipif(not os.environ.get("COMPAT_CURRENT_SYSTEM"), reason="COMPAT_CURRENT_SYSTEM: scripts/test --soak sets it")


def long_with(client: pathlib.Path) -> list[pytest.MarkDecorator]:
    """For a suite whose framework clients.py installs in this directory, in long runs only."""
    reason = f"{client.name} is not installed: compat-tests/clients.py says why"
    return [long, pytest.mark.skipif(not (client / "complete").exists(), reason=reason)]
