"""Gives the machines of a rehearsal the security of `harness.secured`."""

import json
import pathlib
import ssl

import pytest

from harness import http, identity, pki, secured
from harness.cluster import with_openssl
from harness.machines import Machine
from suites.migration.support.switches import ByPlaybook

FILES = "/etc/mesos-secrets"
COMMON_FLAGS = {
    "acls": f"file://{FILES}/acls",
    "authenticate_http_readonly": "true",
    "authenticate_http_readwrite": "true",
}
MASTER_FLAGS = COMMON_FLAGS | {
    "credentials": f"{FILES}/credentials",
    "authenticate_agents": "true",
    "authenticate_frameworks": "true",
    "authenticate_http_frameworks": "true",
    "http_framework_authenticators": "basic",
}


def tls_variables(certificate: str) -> dict[str, str]:
    settings = {
        "ENABLED": "true",
        "CERT_FILE": f"{FILES}/{certificate}",
        "KEY_FILE": f"{FILES}/{certificate}.key",
        "CA_FILE": f"{FILES}/root",
        "VERIFY_SERVER_CERT": "true",
        "REQUIRE_CLIENT_CERT": "true",
        "VERIFY_IPADD": "true",
    }
    return {f"LIBPROCESS_SSL_{name}": value for name, value in settings.items()}


AGENT_FLAGS = COMMON_FLAGS | {
    "credential": f"{FILES}/credential",
    "http_credentials": f"{FILES}/http-credentials",
    "jwt_secret_key": f"{FILES}/token-key",
    "authenticate_http_executors": "true",
    "executor_environment_variables": json.dumps(tls_variables("executor")),
}


def issue(path: pathlib.Path, names: list[str]) -> None:
    """The harness asks every server for the name `localhost`."""
    intermediate = secured.files() / "intermediate"
    pki.issue(path, path.name, pki.leaf(",".join([pki.LOCALHOST, *names])), ca=intermediate)
    path.write_text(path.read_text() + intermediate.read_text())


def secure_machine(machine: Machine, scratch: pathlib.Path) -> None:
    names = [f"DNS:{machine.name}", f"IP:{machine.address}"]
    on_cni_network = [f"IP:10.79.0.{host}" for host in range(1, 64)]
    issue(scratch / "machine", [*names, on_cni_network[0]])
    issue(scratch / "executor", [*names, *on_cni_network])

    shared = ["root", "credential", "credentials", "http-credentials", "token-key"]
    files = [secured.files() / name for name in shared]
    files += [scratch / name for name in ("machine", "machine.key", "executor", "executor.key")]
    machine.write({f"{FILES}/{file.name}": file.read_text() for file in files})
    machine.write({f"{FILES}/acls": json.dumps(secured.acls({}))})
    machine.run(f"cd {FILES}; chmod 600 machine.key *credential* token-key")

    variables = tls_variables("machine") | {
        "ORACLE_OPENSSL": str(pathlib.Path(with_openssl()["LD_LIBRARY_PATH"]).resolve()),
        "ORACLE_CREDENTIALS": secured.login(secured.FRAMEWORK),
    }
    if machine.name.startswith("agent"):
        # PyPI's agent shares its process and its flags with an idle master.
        variables["MESOS_CREDENTIALS"] = f"{FILES}/credentials"
    lines = [f"export {name}={value}" for name, value in variables.items()]
    machine.write({"/etc/default/mesos": "\n".join(lines)})


def secure_clients(home: pathlib.Path, address: str, patch: pytest.MonkeyPatch) -> None:
    """The harness, and the playbook's `mesos`."""
    root, certificate = secured.files() / "root", home / "workstation"
    issue(certificate, [f"IP:{address}"])

    context = ssl.create_default_context(cafile=root)
    context.set_ciphers("DEFAULT:AES128-SHA")
    context.load_cert_chain(certificate, f"{certificate}.key")
    patch.setattr(http, "TLS", context)
    for module in (http, identity):
        patch.setattr(module, "CREDENTIALS", secured.login(secured.OPERATOR))
        patch.setattr(module, "FRAMEWORK_CREDENTIALS", secured.login(secured.FRAMEWORK))

    tls = f'ca = "{root}"\ncert = "{certificate}"\nkey = "{certificate}.key"\n'
    account = f'principal = "{secured.OPERATOR}"\nsecret = "{secured.password(secured.OPERATOR)}"\n'
    (home / ".mesos").mkdir()
    (home / ".mesos/config.toml").touch(0o600)
    (home / ".mesos/config.toml").write_text(f"[master]\n{tls}{account}[agent]\n{account}")


def secure(cluster: ByPlaybook, workstation: str, patch: pytest.MonkeyPatch) -> None:
    """For a cluster that has not started yet. `workstation` is the address of the tests."""
    for machine in (cluster.master, *cluster.agents):
        secure_machine(machine, cluster.fleet.directory)
    secure_clients(cluster.fleet.directory, workstation, patch)

    cluster.master.write({f"/etc/mesos-master/{name}": text for name, text in MASTER_FLAGS.items()})
    for flags in cluster.agents.values():
        flags.update(AGENT_FLAGS)
