"""TLS, credentials and ACLs for the secure variant."""
import asyncio.sslproto
import base64
import functools
import json
import pathlib
import shutil
import ssl
import subprocess
import tempfile

from harness import http, zookeeper
from harness.cluster import CACHE, OracleMaster, OurMaster

from . import tls_report
from .workload import Json

AGENT, FRAMEWORK, VIEWER = "agent", "services", "viewer"  # principals
SECRET = "benchmark"

KEY_TYPE = "rsa:2048"
PROTOCOL = "TLSv1.2"  # the default of both masters, and the newest that OpenSSL 1.0 has
CIPHER = "ECDHE-RSA-AES128-GCM-SHA256"
# For connections to the load generator's agents, which have no RSA key.
ECDSA_CIPHER = "ECDHE-ECDSA-AES128-GCM-SHA256"
CURVE = "prime256v1"
UPSTREAM_OPENSSL = CACHE / "openssl-1.0"


def authorization(principal: str) -> str:
    """The request header for HTTP basic authentication."""
    return f"Authorization: Basic {base64.b64encode(f'{principal}:{SECRET}'.encode()).decode()}\r\n"


def acls() -> Json:
    """Each principal may do its own job and nothing else."""
    rules = [("register_agents", AGENT, "agents"), ("register_frameworks", FRAMEWORK, "roles"), ("run_tasks", FRAMEWORK, "users"),
             ("view_frameworks", VIEWER, "users"), ("view_tasks", VIEWER, "users"), ("view_executors", VIEWER, "users"),
             ("view_roles", VIEWER, "roles"), ("view_flags", VIEWER, "flags"), ("get_endpoints", VIEWER, "paths")]
    allowed = {action: [{"principals": {"values": [principal]}, objects: {"type": "ANY"}}] for action, principal, objects in rules}
    return {"permissive": False, **allowed}


@functools.cache
def key_and_certificate() -> tuple[bytes, bytes]:
    """All sides and rounds use the same pair."""
    assert shutil.which("openssl"), "openssl is not installed"

    with tempfile.TemporaryDirectory() as directory:
        key = pathlib.Path(directory, "key.pem")
        command = ["openssl", "req", "-x509", "-newkey", KEY_TYPE, "-nodes", "-days", "1",
                   "-subj", "/CN=localhost", "-keyout", str(key),
                   "-addext", "subjectAltName=DNS:localhost,IP:127.0.0.1"]
        certificate = subprocess.run(command, check=True, capture_output=True).stdout
        return key.read_bytes(), certificate


def start_upstream(master: OracleMaster) -> None:
    assert (UPSTREAM_OPENSSL / "complete").exists(), f"1.11.0 needs OpenSSL in {UPSTREAM_OPENSSL}"
    master.extra["LD_LIBRARY_PATH"] = str(UPSTREAM_OPENSSL)

    if isinstance(master, zookeeper.Candidate):
        master.start()
        return

    # `start` would wait for the harness's own framework, which has no credential.
    master.launch()
    master.until_up(lambda: "Recovered 0 agents" in master.log(), 60, "has recovered")


@functools.cache
def print_once(line: str) -> None:
    print(line, flush=True)


class Security:
    """Writes a self-signed certificate, which all parties use, and the credentials into a master's directory."""

    def __init__(self, directory: pathlib.Path) -> None:
        self.key, self.certificate, self.credentials = directory / "key.pem", directory / "cert.pem", directory / "credentials.json"
        for file, content in zip((self.key, self.certificate), key_and_certificate(), strict=True):
            file.touch(0o600)
            file.write_bytes(content)

        self.credentials.touch(0o600)
        self.credentials.write_text(json.dumps({"credentials": [{"principal": name, "secret": SECRET} for name in (AGENT, FRAMEWORK, VIEWER)]}))
        self.client = ssl.create_default_context(cafile=self.certificate)
        self.server = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        self.server.load_cert_chain(self.certificate, self.key)
        # Otherwise the host's OpenSSL configuration picks the curve, and P-384 makes a handshake several times as costly.
        for context in (self.client, self.server):
            context.set_ecdh_curve(CURVE)
        # The default buffer of 256 KB per connection would take 1 GB with 2,000 agents.
        asyncio.sslproto.SSLProtocol.max_size = 32 * 1024

    def start(self, master: OracleMaster | OurMaster) -> None:
        master.flags |= dict(credentials=self.credentials, acls=json.dumps(acls()), authenticate_agents="true", authenticate_frameworks="true",
                             authenticate_http_readonly="true", authenticate_http_frameworks="true", http_framework_authenticators="basic")
        master.extra |= dict(LIBPROCESS_SSL_ENABLED="true", LIBPROCESS_SSL_KEY_FILE=str(self.key), LIBPROCESS_SSL_CERT_FILE=str(self.certificate),
                             LIBPROCESS_SSL_HOSTNAME_VALIDATION_SCHEME="openssl")
        master.extra |= dict(LIBPROCESS_SSL_CIPHERS=f"{CIPHER}:{ECDSA_CIPHER}",
                             LIBPROCESS_SSL_ECDH_CURVES=CURVE)

        previous, http.TLS = http.TLS, self.client
        try:
            if isinstance(master, OracleMaster):
                start_upstream(master)
            else:
                master.start()
        finally:
            http.TLS = previous

        self._report(master)

    def _report(self, master: OracleMaster | OurMaster) -> None:
        """Prints the master's TLS parameters, and fails unless they are those of all sides."""
        name = "1.11.0" if isinstance(master, OracleMaster) else master.program
        found = tls_report.negotiated(master, self.certificate, self.key)
        assert found == (PROTOCOL, CIPHER, CURVE), f"{name} negotiated {', '.join(found)}"

        library = tls_report.loaded_openssl(master.process.pid, master.extra.get("LD_LIBRARY_PATH"))
        print_once(f"{name}: {', '.join(found)}, key {KEY_TYPE}; {library}")
