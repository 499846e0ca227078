"""COMPAT_OLD_KERNEL=1 starts our agents, and with them all their children, on an imitation of Linux 3.10."""

import os
import pathlib
import sys

import pytest

#: Put before a command.
PREFIX = [sys.executable, "-IS", str(pathlib.Path(__file__).resolve().parents[1] / "programs/old_kernel.py")]
EVERYWHERE = bool(os.environ.get("COMPAT_OLD_KERNEL"))

needs_new_kernel = pytest.mark.skipif(EVERYWHERE, reason="the imitation of Linux 3.10 has no ambient capabilities, and is a seccomp filter")
