"""What this machine allows the tests to do.

Each privilege is found by trying it. A user ID says too little: root in a container may change
its user, but may not mount.
"""

import enum
import functools
import subprocess

import pytest


class Privilege(enum.Enum):
    """The value is the reason for skipping a case that lacks it."""

    USERS = "not allowed here: acting as other users"
    MOUNTS = "not allowed here: mounts and namespaces"
    NETWORKS = "not allowed here: network namespaces"


USERS = Privilege.USERS
MOUNTS = Privilege.MOUNTS
NETWORKS = Privilege.NETWORKS

#: `daemon` and `nobody`. One would not do, because everybody may switch to their own user ID.
OTHER_USERS = [1, 65534]


def succeeds(*command: str, user: int | None = None) -> bool:
    groups: list[int] | None = None if user is None else []
    try:
        subprocess.run(
            command, user=user, group=user, extra_groups=groups, capture_output=True, check=True
        )
    except (OSError, subprocess.CalledProcessError):
        return False
    return True


@functools.cache
def allowed(privilege: Privilege) -> bool:
    if privilege is USERS:
        return all(succeeds("true", user=user) for user in OTHER_USERS)

    if privilege is MOUNTS:
        return succeeds("unshare", "--mount", "--pid", "--fork", "--mount-proc", "true")

    # Creating the namespace and configuring it need different capabilities.
    # A missing `ip` is no missing privilege.
    return succeeds("unshare", "--net", "sh", "-c", "! command -v ip || ip link set lo up")


def why_not(*needed: Privilege) -> str | None:
    return next((privilege.value for privilege in needed if not allowed(privilege)), None)


def needs(*needed: Privilege) -> pytest.MarkDecorator:
    """Marks a case or a suite that is skipped without these privileges."""
    reason = why_not(*needed)
    return pytest.mark.skipif(bool(reason), reason=str(reason))


def require(*needed: Privilege) -> None:
    """Skips the running case without these privileges."""
    if reason := why_not(*needed):
        pytest.skip(reason)
