"""A real Vault from conda-forge, in development mode with TLS, on loopback."""

import contextlib
import json
import pathlib
import ssl
import subprocess
import urllib.request
from collections.abc import Iterator
from typing import Any

import clients

from .jvm_packages import cached
from .ports import free_port
from .waiting import eventually

VERSION = "1.21.4"
ROOT_TOKEN = "root-of-this-test"


def program() -> pathlib.Path:
    def install(target: pathlib.Path) -> None:
        clients.run("micromamba", "create", "-q", "-y", "-p", target, "--override-channels", "-c", "conda-forge", f"vault={VERSION}")

    return cached(f"vault-{VERSION}", "micromamba", install) / "bin/vault"


class Vault:
    """It has a key/value engine of version 2 at `secret`."""

    def __init__(self, directory: pathlib.Path) -> None:
        listen = f"127.0.0.1:{free_port()}"
        self.address, self.ca_file = f"https://{listen}", directory / "vault-ca.pem"
        options = ["-dev-tls", f"-dev-tls-cert-dir={directory}", f"-dev-listen-address={listen}", f"-dev-root-token-id={ROOT_TOKEN}"]
        # Without clustering it opens no second port.
        (directory / "config.hcl").write_text("disable_clustering = true\n")
        command = [str(program()), "server", "-dev", "-dev-no-store-token", f"-config={directory}/config.hcl", *options]
        with open(directory / "log", "wb") as log:
            self.process = subprocess.Popen(command, env={"HOME": str(directory)}, stdout=log, stderr=log)

    def post(self, path: str, **body: Any) -> Any:
        request = urllib.request.Request(f"{self.address}/v1/{path}", json.dumps(body).encode(), {"X-Vault-Token": ROOT_TOKEN})
        tls = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=self.ca_file))
        with urllib.request.build_opener(urllib.request.ProxyHandler({}), tls).open(request, timeout=60) as response:
            return json.loads(response.read() or "{}")

    def token(self, *readable: str) -> str:
        """A new token that may read these paths."""
        policy = "".join(f'path "{path}" {{ capabilities = ["read"] }}\n' for path in readable)
        name = f"policy-{abs(hash(policy))}"
        self.post(f"sys/policies/acl/{name}", policy=policy)
        return str(self.post("auth/token/create", policies=[name])["auth"]["client_token"])


@contextlib.contextmanager
def started(directory: pathlib.Path) -> Iterator[Vault]:
    vault = Vault(directory)
    try:
        eventually(lambda: vault.post("secret/data/ready", data={"ready": "yes"}), 120, "Vault accepts secrets", interval=0.2)
        yield vault
    finally:
        vault.process.kill()
        vault.process.wait()
