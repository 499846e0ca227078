"""Chooses the role in which the tests' frameworks register on a running cluster."""

from .target import CannotPlay

DEDICATED = "compat"
#: Every master accepts this role, and it can have neither reservations nor a quota.
DEFAULT = "*"


def choose(requested: str | None, master_flags: dict[str, str]) -> str:
    """Never picks a role of the cluster's own frameworks: the tests would be offered its reservations and consume its quota."""
    if "roles" not in master_flags:
        return requested or DEDICATED
    allowed = [DEFAULT, *filter(None, master_flags["roles"].split(","))]
    if not requested:
        return DEDICATED if DEDICATED in allowed else DEFAULT
    if requested not in allowed:
        raise CannotPlay(f"The master's --roles does not allow the role {requested!r}: omit --role, or choose one of {', '.join(map(repr, allowed))}")
    return requested
