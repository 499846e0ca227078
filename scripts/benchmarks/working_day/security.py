"""TLS, credentials and ACLs for the secure variant."""
import asyncio.sslproto
import base64
import json
import pathlib
import shutil
import ssl
import subprocess

from harness import http
from harness.cluster import OracleMaster, OurMaster

from .workload import Json

AGENT, FRAMEWORK, VIEWER = "agent", "services", "viewer"  # principals
SECRET = "benchmark"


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


class Security:
    """Writes a self-signed certificate, which all parties use, and the credentials into a master's directory."""

    def __init__(self, directory: pathlib.Path) -> None:
        self.key, self.certificate, self.credentials = directory / "key.pem", directory / "cert.pem", directory / "credentials.json"
        assert shutil.which("openssl"), "openssl is not installed"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "1", "-subj", "/CN=localhost",
                        "-addext", "subjectAltName=DNS:localhost,IP:127.0.0.1", "-keyout", self.key, "-out", self.certificate],
                       check=True, capture_output=True)
        self.credentials.touch(0o600)
        self.credentials.write_text(json.dumps({"credentials": [{"principal": name, "secret": SECRET} for name in (AGENT, FRAMEWORK, VIEWER)]}))
        self.client = ssl.create_default_context(cafile=self.certificate)
        self.server = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        self.server.load_cert_chain(self.certificate, self.key)
        # Otherwise the host's OpenSSL configuration picks the curve, and P-384 makes a handshake several times as costly.
        for context in (self.client, self.server):
            context.set_ecdh_curve("prime256v1")
        # The default buffer of 256 KB per connection would take 1 GB with 2,000 agents.
        asyncio.sslproto.SSLProtocol.max_size = 32 * 1024

    def start(self, master: OracleMaster | OurMaster) -> None:
        master.flags |= dict(credentials=self.credentials, acls=json.dumps(acls()), authenticate_agents="true", authenticate_frameworks="true",
                             authenticate_http_readonly="true", authenticate_http_frameworks="true", http_framework_authenticators="basic")
        master.extra |= dict(LIBPROCESS_SSL_ENABLED="true", LIBPROCESS_SSL_KEY_FILE=str(self.key), LIBPROCESS_SSL_CERT_FILE=str(self.certificate),
                             LIBPROCESS_SSL_HOSTNAME_VALIDATION_SCHEME="openssl")
        previous, http.TLS = http.TLS, self.client
        try:
            master.start()
        finally:
            http.TLS = previous
