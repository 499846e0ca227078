"""What a hardened cluster forbids by its own settings. Cases that need it are skipped, because a refusal there is correct."""

import getpass
import os
import re
from collections.abc import Callable

import pytest

from harness import http, identity

Receive = Callable[[http.Connection], http.Response]
#: By flag, the status and body of the refusals that it causes.
REFUSALS = {
    "acls": (403, r"(403 Forbidden\.|Not authorized to .*)?"),
    "firewall_rules": (403, r"Endpoint '.*' is disabled"),
    "authenticate_http_executors": (401, r'(?s).*"Bearer" authenticator.*'),
    "roles": (400, r"Failed to validate .*: Unknown role '.*'"),
}


def record(address: str, flags: dict[str, str]) -> None:
    """Passes a daemon's restrictions on to the test processes."""
    names = [name for name in REFUSALS if flags.get(name) not in (None, "", "false")]
    if flags.get("roles") == "":  # allows only the role *
        names.append("roles")
    os.environ["COMPAT_RESTRICTIONS"] = " ".join([os.environ.get("COMPAT_RESTRICTIONS", ""), *(f"{address}/{name}" for name in names)])


def has(address: str, flag: str) -> bool:
    return f"{address}/{flag}" in os.environ.get("COMPAT_RESTRICTIONS", "").split()


def skipping_refusals(receive: Receive) -> Receive:
    """A refusal from a daemon without the matching flag still reaches the case."""

    def checked(connection: http.Connection) -> http.Response:
        response = receive(connection)
        for flag, (status, body) in REFUSALS.items():
            if response.status == status and has(connection.address, flag) and re.fullmatch(body, response.text):
                pytest.skip(f"a request is refused because of the cluster's --{flag}")
        return response

    return checked


def why_no_test_executors(agent: str) -> str | None:
    if has(agent, "authenticate_http_executors"):
        return "the executors of the tests do not authenticate"
    if identity.USER not in ("root", getpass.getuser()):
        return "the executors of the tests run from this user's files, and tasks have another user"
    return None
