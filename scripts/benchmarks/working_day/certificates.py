"""A CA and its RSA-2048 certificates, which all sides and rounds share."""
import atexit
import functools
import pathlib
import secrets
import shutil

from harness import pki
from harness.cluster import scratch

KEY_TYPE = "rsa:2048"  # what `pki.issue` makes

# A certificate for each agent would take long to issue, and one for all would be huge.
ADDRESSES_PER_CERTIFICATE = 10


@functools.cache
def directory() -> pathlib.Path:
    """Has `ca`, and `local` for the master and all clients. Each has its key in `NAME.key`."""
    assert shutil.which("openssl"), "openssl is not installed"
    path = scratch("certificates")
    atexit.register(shutil.rmtree, path, ignore_errors=True)

    pki.issue(path / "ca", "benchmark", pki.CA)
    pki.issue(path / "local", "localhost", pki.leaf(), ca=path / "ca")
    return path


def for_address(ip: str) -> pathlib.Path:
    """A certificate for this address and its neighbors, with the key of `local`."""
    network, _, host = ip.rpartition(".")
    return for_range(network, int(host) - int(host) % ADDRESSES_PER_CERTIFICATE)


@functools.cache
def for_range(network: str, first: int) -> pathlib.Path:
    hosts = range(first, min(first + ADDRESSES_PER_CERTIFICATE, 256))
    names = ",".join(f"IP:{network}.{host}" for host in hosts)
    ca, extensions = directory() / "ca", directory() / "extensions"
    extensions.write_text(pki.leaf(names) + pki.KEY_IDENTIFIERS)

    certificate = directory() / f"{network}.{first}"
    command = f"x509 -req -days 1 -set_serial {secrets.randbits(63)} -extfile"
    signer = ["-CA", str(ca), "-CAkey", f"{ca}.key"]
    certificate.write_text(pki.openssl(command, str(extensions), *signer, stdin=request()))
    return certificate


@functools.cache
def request() -> str:
    return pki.openssl("req -new -subj /CN=agent -key", str(directory() / "local.key"))
