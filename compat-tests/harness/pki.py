"""Certificates that pass strict verification, which is the default since Python 3.13."""

import pathlib
import secrets
import ssl
import subprocess
from collections.abc import Mapping

CA = "basicConstraints=critical,CA:TRUE\nkeyUsage=critical,keyCertSign,cRLSign\n"
# Apache's default ciphers use RSA key exchange, which needs keyEncipherment.
LEAF = "basicConstraints=CA:FALSE\nkeyUsage=critical,digitalSignature,keyEncipherment\n"
KEY_IDENTIFIERS = "subjectKeyIdentifier=hash\nauthorityKeyIdentifier=keyid\n"
LOCALHOST = "DNS:localhost,IP:127.0.0.1"


def leaf(names: str = LOCALHOST) -> str:
    """The extensions of a server or client with these alternative names."""
    return f"{LEAF}subjectAltName={names}\n"


def issue(
    path: pathlib.Path, name: str, extensions: str, ca: pathlib.Path | None = None, days: int = 365
) -> None:
    """Writes a certificate to `path`, and its key to `path.key`. Without `ca`, it signs itself."""
    key = f"{path}.key"
    request = openssl("req -newkey rsa:2048 -nodes -keyout", key, "-subj", f"/CN={name}")

    settings = path.with_name(f"{path.name}.extensions")
    settings.write_text(extensions + KEY_IDENTIFIERS)
    signer = ["-CA", str(ca), "-CAkey", f"{ca}.key"] if ca else ["-signkey", key]
    command = f"x509 -req -days {days} -set_serial {secrets.randbits(63)} -extfile"
    path.write_text(openssl(command, str(settings), *signer, stdin=request))


def openssl(words: str, *more: str, stdin: str = "") -> str:
    command = ["openssl", *words.split(), *more]
    done = subprocess.run(command, input=stdin, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


def context(variables: Mapping[str, str], server: bool = False) -> ssl.SSLContext:
    """Mutual TLS with the files that these `LIBPROCESS_SSL_*` variables name."""
    purpose = ssl.Purpose.CLIENT_AUTH if server else ssl.Purpose.SERVER_AUTH
    made = ssl.create_default_context(purpose, cafile=variables["LIBPROCESS_SSL_CA_FILE"])
    made.verify_mode = ssl.CERT_REQUIRED
    made.verify_flags |= ssl.VERIFY_X509_STRICT

    made.set_ciphers("DEFAULT:AES128-SHA")  # Apache's default list has no modern cipher
    key = variables["LIBPROCESS_SSL_KEY_FILE"]
    made.load_cert_chain(variables["LIBPROCESS_SSL_CERT_FILE"], key)
    return made
