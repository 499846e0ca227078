"""Fixtures for certificates and for a master with TLS."""

import pathlib
import shutil
import ssl
from typing import Any

import pytest

from . import cluster as clusters, http, pki


@pytest.fixture(scope="module")
def certificates(tmp_path_factory: pytest.TempPathFactory) -> pathlib.Path:
    """An authority, and what it signed for `localhost`; a certificate that nobody signed."""
    if not shutil.which("openssl"):
        pytest.skip("the program openssl is not installed")
    directory = tmp_path_factory.mktemp("certificates")

    pki.issue(directory / "ca", "authority", pki.CA)
    pki.issue(directory / "certificate", "localhost", pki.leaf(), ca=directory / "ca")
    (directory / "certificate.key").rename(directory / "key")
    pki.issue(directory / "other", "localhost", "basicConstraints=critical,CA:TRUE\n")
    return directory


def client(certificates: pathlib.Path, own: bool = True) -> ssl.SSLContext:
    """Trusts the authority; shows its own certificate if wanted. Without forward secrecy, as Apache Mesos has it by default."""
    context = ssl.create_default_context(cafile=certificates / "ca")
    context.set_ciphers("AES128-SHA:AES256-SHA:@SECLEVEL=0")
    if own:
        context.load_cert_chain(certificates / "certificate", certificates / "key")
    return context


@pytest.fixture
def start(target: str, daemons: Any, certificates: pathlib.Path, monkeypatch: pytest.MonkeyPatch) -> Any:
    """start(SSL variable=value, ...) -> a master with TLS, and the variables; the harness speaks TLS from then on."""
    def variables(**more: Any) -> dict[str, str]:
        found = dict(dict(enabled="1", cert_file=certificates / "certificate", key_file=certificates / "key"), **more)
        return {f"LIBPROCESS_SSL_{k.upper()}": str(v) for k, v in found.items()}

    def master(kind: str | None = None, **more: Any) -> Any:
        monkeypatch.setattr(http, "TLS", client(certificates))
        environment = variables(**more)
        if (kind or target) == "upstream":
            return daemons(clusters.OracleMaster(flags={"registry": "in_memory"}, environment=clusters.with_openssl() | environment)).start()
        return daemons(clusters.OurMaster(environment=environment)).start()
    vars(master)["variables"] = variables
    return master
