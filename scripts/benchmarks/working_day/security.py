"""TLS, credentials and ACLs for the secure variant.

All masters use one RSA-2048 key, TLS 1.2, ECDHE-RSA-AES128-GCM-SHA256 and P-256; P-384 costs
several times as much. Most of the time for connecting is spent in OpenSSL. A registration includes
a second handshake, because the master connects to the agent.
"""
import asyncio.sslproto
import base64
import functools
import json
import pathlib
import ssl

from harness import http, zookeeper
from harness.cluster import CACHE, OracleMaster, OurMaster

from . import certificates, tls_report
from .workload import Json

AGENT, FRAMEWORK, VIEWER = "agent", "services", "viewer"  # principals
SECRET = "benchmark"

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


@functools.cache
def context(certificate: pathlib.Path, purpose: ssl.Purpose) -> ssl.SSLContext:
    """Presents this certificate, and verifies the master's."""
    made = ssl.create_default_context(purpose, cafile=certificates.directory() / "ca")
    made.verify_mode = ssl.CERT_REQUIRED
    made.load_cert_chain(certificate, certificates.directory() / "local.key")

    # Otherwise the host's OpenSSL configuration picks the curve, and P-384 costs several times as much.
    made.set_ecdh_curve(CURVE)
    return made


def server_context(ip: str) -> ssl.SSLContext:
    return context(certificates.for_address(ip), ssl.Purpose.CLIENT_AUTH)


class Security:
    """Mutual TLS with certificates of one CA. Writes the credentials into a master's directory."""

    def __init__(self, directory: pathlib.Path) -> None:
        self.ca, self.certificate, self.key = (
            certificates.directory() / name for name in ("ca", "local", "local.key"))
        self.client = context(self.certificate, ssl.Purpose.SERVER_AUTH)

        self.credentials = directory / "credentials.json"
        self.credentials.touch(0o600)
        self.credentials.write_text(json.dumps({"credentials": [{"principal": name, "secret": SECRET} for name in (AGENT, FRAMEWORK, VIEWER)]}))

        # The default buffer of 256 KB per connection would take 1 GB with 2,000 agents.
        asyncio.sslproto.SSLProtocol.max_size = 32 * 1024

    def start(self, master: OracleMaster | OurMaster) -> None:
        master.flags |= dict(credentials=self.credentials, acls=json.dumps(acls()), authenticate_agents="true", authenticate_frameworks="true",
                             authenticate_http_readonly="true", authenticate_http_frameworks="true", http_framework_authenticators="basic")
        master.extra |= dict(LIBPROCESS_SSL_ENABLED="true", LIBPROCESS_SSL_KEY_FILE=str(self.key), LIBPROCESS_SSL_CERT_FILE=str(self.certificate),
                             LIBPROCESS_SSL_HOSTNAME_VALIDATION_SCHEME="openssl")
        master.extra |= dict(LIBPROCESS_SSL_CA_FILE=str(self.ca), LIBPROCESS_SSL_VERIFY_IPADD="true",
                             LIBPROCESS_SSL_VERIFY_SERVER_CERT="true",
                             LIBPROCESS_SSL_REQUIRE_CLIENT_CERT="true")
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
        found = tls_report.negotiated(master, self.ca, self.certificate, self.key)
        assert found == (PROTOCOL, CIPHER, CURVE), f"{name} negotiated {', '.join(found)}"

        library = tls_report.loaded_openssl(master.process.pid, master.extra.get("LD_LIBRARY_PATH"))
        print_once(f"{name}: {', '.join(found)}, key {certificates.KEY_TYPE}; {library}")
