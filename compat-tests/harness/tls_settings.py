"""Certificates as old clusters have them, and daemons of both implementations that use them."""

import pathlib
import ssl
import subprocess
from collections.abc import Callable
from typing import Any

import pytest

from . import cluster as clusters
from . import http

CA = "basicConstraints=critical,CA:TRUE\nkeyUsage=keyCertSign"
Variables = dict[str, str]


def variables(**settings: object) -> Variables:
    return {f"LIBPROCESS_SSL_{name.upper()}": str(value) for name, value in settings.items()}


class Pki:
    """A root CA, an intermediate CA and their certificates, in one directory."""

    def __init__(self, directory: pathlib.Path, root: Any = None, issuer: Any = None) -> None:
        self.directory = directory
        (directory / "empty.cnf").write_text("[req]\ndistinguished_name=dn\n[dn]\n")
        self.issue("root", "root", by=None, **{"extensions": CA} | (root or {}))
        self.issue("issuer", "issuer", by="root", **{"extensions": CA} | (issuer or {}))

        both = [(directory / f"{name}.pem").read_text() for name in ("root", "issuer")]
        (directory / "cas.pem").write_text("".join(both))

    def openssl(self, words: str) -> None:
        command = ["openssl", *words.split()]
        subprocess.run(command, cwd=self.directory, check=True, capture_output=True)

    def issue(
        self,
        name: str = "node",
        common_name: str = "localhost",
        by: str | None = "issuer",
        extensions: str = "basicConstraints=CA:FALSE",
        key: str = "rsa:2048",
        digest: str = "sha256",
    ) -> Variables:
        """Returns the variables of a daemon that has this certificate and verifies servers."""
        (self.directory / "ext").write_text(extensions)
        signer = f"-CA {by}.pem -CAkey {by}.key -CAcreateserial" if by else f"-signkey {name}.key"
        subject = f"-config empty.cnf -subj /CN={common_name}"
        self.openssl(f"req {subject} -newkey {key} -nodes -keyout {name}.key -out request")
        self.openssl(f"x509 -req -in request {signer} -{digest} -extfile ext -out {name}.pem")

        return variables(
            enabled="true",
            verify_cert="true",
            ca_file=self.directory / "cas.pem",
            cert_file=self.directory / f"{name}.pem",
            key_file=self.directory / f"{name}.key",
        )


def let_harness_connect(monkeypatch: pytest.MonkeyPatch, settings: Variables) -> None:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    context.minimum_version = ssl.TLSVersion.MINIMUM_SUPPORTED
    context.set_ciphers("ALL:@SECLEVEL=0")

    files = [settings[f"LIBPROCESS_SSL_{name}_FILE"] for name in ("CERT", "KEY")]
    context.load_cert_chain(*files)
    monkeypatch.setattr(http, "TLS", context)


def start_master(daemons: Callable[[Any], Any], kind: str, settings: Variables) -> Any:
    if kind == "ours":
        return daemons(clusters.OurMaster(environment=settings)).start()

    environment = clusters.with_openssl() | settings
    master = clusters.OracleMaster(flags={"registry": "in_memory"}, environment=environment)
    return daemons(master).start()


def start_agent(
    daemons: Callable[[Any], Any], kind: str, master: Any, settings: Variables, **flags: Any
) -> Any:
    """Does not wait for its registration."""
    agent_class: Any = clusters.OurAgent
    if kind == "upstream":
        agent_class = clusters.OracleAgent
        settings = clusters.with_openssl() | settings

    flags = {"registration_backoff_factor": "100ms"} | flags
    return daemons(agent_class(master.address, flags, environment=settings)).start(wait=False)
