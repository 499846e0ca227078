"""COMPAT_UPSTREAM_PREFIX: whether it is usable, and what reports say about it.

Apache Mesos from PyPI has no executors or helpers. Without a prefix, its agents run ours.
"""

import os

from harness.cluster import HAS_PREFIX, INSTALLED, THEIR_HELPERS, Cluster
from harness.cluster import InstalledAgent, InstalledMaster

from . import builds

#: These suites install Apache's agent on machines of their own, which lack the prefix's libraries.
SUITES_NOT_REACHED = {"fleet_playbook", "rehearsal"}


def problem() -> str | None:
    """Why the prefix cannot be used. Ignoring it would test our helpers in place of Apache's."""
    if not HAS_PREFIX:
        return None
    if not INSTALLED.is_absolute():
        return "COMPAT_UPSTREAM_PREFIX must be an absolute path"

    needed = [THEIR_HELPERS / name for name in Cluster.HELPERS]
    daemons = [InstalledMaster.program, InstalledAgent.program]
    if any(daemon.exists() for daemon in daemons):
        needed += daemons
    if missing := [str(path) for path in needed if not path.exists()]:
        return f"COMPAT_UPSTREAM_PREFIX lacks {', '.join(missing)}"

    # Our package replaces Apache's at the same paths.
    if builds.of_program(InstalledAgent.program).startswith(builds.RUST):
        return f"COMPAT_UPSTREAM_PREFIX has {builds.RUST}, not {builds.APACHE}"
    return None


def about_helpers() -> str:
    """Completes "agents of 1.11.0" in a report."""
    if HAS_PREFIX:
        return f"ran the executors and helpers in {THEIR_HELPERS}"

    whose = "the build under test" if "COMPAT_FORK" in os.environ else builds.RUST
    return f"ran the executors and helpers of {whose}, because COMPAT_UPSTREAM_PREFIX is not set"
