"""The secured mode, COMPAT_SECURED=1: what it adds to the settings of daemons and clients.

Every connection has mutual TLS, with an intermediate CA. Agents and drivers authenticate with
CRAM-MD5, HTTP clients with passwords, and executors with tokens. ACLs deny what they do not list.
`secured_cases` chooses the cases that run in this mode.
"""

import atexit
import functools
import json
import os
import pathlib
import secrets
import shutil
import tempfile
from collections.abc import Mapping
from typing import Any

import pytest

from . import pki

Flags = dict[str, Any]

ENABLED = os.environ.get("COMPAT_SECURED", "") not in ("", "0")

OPERATOR = "operator"
FRAMEWORK = "p"  # the principal that suites put in their reservations and volumes
AGENT = "agent"

#: What executors need in addition: programs in their own directory, and files of `files`.
HELPERS = ["mesos-tls-relay"] if ENABLED else []
EXECUTOR_FILES = ["root", "executor", "executor.key"]

#: The operator may do everything, and the other principals only this.
PERMISSIONS = {
    AGENT: ["register_agents", "reserve_resources"],
    FRAMEWORK: [
        "register_frameworks", "run_tasks", "reserve_resources", "unreserve_resources",
        "create_volumes", "destroy_volumes", "resize_volumes", "create_block_disks",
        "destroy_block_disks", "create_mount_disks", "destroy_mount_disks", "destroy_raw_disks",
    ],
}

#: The suites' container networks, and how many of their addresses the executors' certificate lists.
#: Agents are the gateways, and verify the address of a v0 executor when they connect to it.
NETWORKS = {"10.76.0": 140, "10.77.0": 254, "10.78.0": 20, "10.79.0": 20}
NETWORKS |= {f"10.77.{number}": 20 for number in range(1, 10)}


def password(principal: str) -> str:
    return f"password-of-{principal}"


def login(principal: str) -> str:
    return f"{principal}:{password(principal)}"


@functools.cache
def files() -> pathlib.Path:
    """The directory of this process's certificates and credentials."""
    directory = pathlib.Path(tempfile.mkdtemp(prefix="mesos-secured-"))
    atexit.register(shutil.rmtree, directory, ignore_errors=True)
    write_certificates(directory)

    accounts = {name: {"principal": name, "secret": password(name)}
                for name in (OPERATOR, FRAMEWORK, AGENT)}
    (directory / "credentials").write_text(json.dumps({"credentials": list(accounts.values())}))
    (directory / "http-credentials").write_text(json.dumps({"credentials": [accounts[OPERATOR]]}))
    (directory / "credential").write_text(json.dumps(accounts[AGENT]))
    (directory / "token-key").write_text(secrets.token_hex(32))

    # Executors run as their tasks' users.
    for file in directory.iterdir():
        file.chmod(0o644 if file.name in EXECUTOR_FILES else 0o600)
    directory.chmod(0o755)
    return directory


def write_certificates(directory: pathlib.Path) -> None:
    """Peers trust only the root, so each certificate's file also has the intermediate."""
    intermediate = directory / "intermediate"
    pki.issue(directory / "root", "root", pki.CA)
    pki.issue(intermediate, "intermediate", pki.CA, ca=directory / "root")

    gateways = [f"IP:{network}.1" for network in NETWORKS]
    members = [f"IP:{network}.{n + 1}" for network, count in NETWORKS.items() for n in range(count)]
    for name, addresses in ("machine", gateways), ("executor", members):
        path = directory / name
        pki.issue(path, name, pki.leaf(",".join([pki.LOCALHOST, *addresses])), ca=intermediate)
        path.write_text(path.read_text() + intermediate.read_text())


def acls(own: Mapping[str, Any]) -> dict[str, Any]:
    """One rule for each action of the schema, after the rules in the flags `own`."""
    from .messages import message_class

    text = str(own.get("acls", "{}"))
    if not text.startswith("{") or "permissive" in text:
        needs_open_cluster("the case has complete ACLs of its own")
    earlier = json.loads(text)

    rules: dict[str, Any] = {"permissive": False}
    for action in message_class("mesos.ACLs").DESCRIPTOR.fields:
        if action.message_type:
            others = [name for name, actions in PERMISSIONS.items() if action.name in actions]
            objects = {field.name: {"type": "ANY"} for field in action.message_type.fields}
            rule = objects | {"principals": {"values": [OPERATOR, *others]}}
            rules[action.name] = [*earlier.get(action.name, []), rule]
    return rules


def tls_variables(certificate: str = "machine") -> dict[str, str]:
    """Empty unless the mode is on."""
    if not ENABLED:
        return {}

    settings = {
        "ENABLED": "true",
        "CERT_FILE": files() / certificate,
        "KEY_FILE": files() / f"{certificate}.key",
        "CA_FILE": files() / "root",
        "VERIFY_SERVER_CERT": "true",
        "REQUIRE_CLIENT_CERT": "true",
        "VERIFY_IPADD": "true",
        "HOSTNAME_VALIDATION_SCHEME": "openssl",
    }
    return {f"LIBPROCESS_SSL_{name}": str(value) for name, value in settings.items()}


def executor_files() -> list[pathlib.Path]:
    """What an executor needs in a container that has its own file system."""
    return [files() / name for name in EXECUTOR_FILES] if ENABLED else []


def executor_variables() -> set[str]:
    """The names that the mode adds to an executor's environment."""
    return {*tls_variables(), "MESOS_EXECUTOR_AUTHENTICATION_TOKEN"} if ENABLED else set()


def cli_settings() -> str:
    """What follows the master's address in the settings file of `mesos`."""
    account = f'principal = "{OPERATOR}"\nsecret = "{password(OPERATOR)}"\n'
    return f"{account}[agent]\n{account}" if ENABLED else ""


def framework_arguments() -> list[str]:
    """For `mesos-execute`."""
    return [f"--principal={FRAMEWORK}", f"--secret={password(FRAMEWORK)}"] if ENABLED else []


def with_principal(message: Any, principal: str = FRAMEWORK) -> Any:
    """An authenticated caller must name itself in its reservations and volumes."""
    if not ENABLED or not isinstance(message, (dict, list, tuple)):
        return message
    if not isinstance(message, dict):
        return [with_principal(item, principal) for item in message]

    copy = {key: with_principal(value, principal) for key, value in message.items()}
    if copy.get("type") == "DYNAMIC":
        copy.setdefault("principal", principal)
    if "persistence" in copy:
        copy["persistence"].setdefault("principal", principal)

    # A resource provider makes the first reservation of its resources itself.
    if "provider_id" in message and message.get("reservations"):
        copy["reservations"][0] = message["reservations"][0]
    return copy


def master_flags(own: Mapping[str, Any]) -> Flags:
    """What the mode adds to a master that has the flags `own`."""
    if not ENABLED:
        return {}

    return with_common_flags(own, {
        "credentials": files() / "credentials",
        "authenticate_agents": "true",
        "authenticate_frameworks": "true",
        "authenticate_http_frameworks": "true",
        "http_framework_authenticators": "basic",
    })


def agent_flags(own: Mapping[str, Any]) -> Flags:
    """What the mode adds to an agent that has the flags `own`, or replaces."""
    if not ENABLED:
        return {}

    flags = with_common_flags(own, {
        "credential": files() / "credential",
        "http_credentials": files() / "http-credentials",
        "jwt_secret_key": files() / "token-key",
        "authenticate_http_executors": "true",
    })
    variables = json.loads(own.get("executor_environment_variables", "{}"))
    flags["executor_environment_variables"] = json.dumps(tls_variables("executor") | variables)
    return flags


def oracle_flags(own: Mapping[str, Any]) -> Flags:
    """PyPI's master and agents share one process and its flags."""
    if not ENABLED:
        return {}

    # Unlike the daemons, that process does not authenticate /files, so its readers are anonymous.
    rules = acls(own)
    for action in "access_sandboxes", "access_mesos_logs":
        rules[action][-1]["principals"] = {"type": "ANY"}
    return master_flags(own) | agent_flags(own) | {"acls": json.dumps(rules)}


def with_common_flags(own: Mapping[str, Any], flags: Flags) -> Flags:
    flags = flags | {
        "authenticate_http_readonly": "true",
        "authenticate_http_readwrite": "true",
    }
    if flags.keys() & own.keys():
        needs_open_cluster("the case sets up authentication itself")
    return flags | {"acls": json.dumps(acls(own))}


def needs_open_cluster(reason: str) -> None:
    """The marker `open_cluster`, for use in a helper."""
    if ENABLED:
        pytest.skip(f"open_cluster: {reason}")
