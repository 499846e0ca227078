"""Vault: the real one in long runs, which install it, and otherwise its recorded answer."""

import contextlib
import json
import os
import ssl

from harness import vault
from harness.batch import Json
from harness.ports import free_port
from harness.secret_tasks import built_in, environment, reference

from ..faults import Fault
from ..proxy import Proxy
from ..row import Fails, Runs
from ..static_server import StaticServer

IS_REAL = bool(os.environ.get("COMPAT_LONG"))
SECRET = {"password": "hunter2"}


class VaultServer(StaticServer):
    outcomes = {
        Fault.DOWN: Fails("request to Vault failed.*connect"),
        Fault.RESTARTS: Runs(),
        Fault.SLOW: Runs(),
        Fault.HANGS: Fails("Vault did not answer within"),
        Fault.TRANSIENT: Runs(),
        Fault.NONSENSE: Fails("not that of a Vault"),
        Fault.HUGE: Fails("Vault.*(size|more than)"),
    }

    @staticmethod
    def prepare() -> str | None:
        if IS_REAL:
            vault.program()
        return None

    def start(self) -> None:
        self.content = {"/v1/secret/data/db": json.dumps({"data": {"data": SECRET}}).encode()}
        self.running = contextlib.ExitStack()
        self.proxy = Proxy(self.switch, free_port(), self.port)
        self.up()
        (token := self.directory / "token").write_text(vault.ROOT_TOKEN)
        address, timeout = f"http://127.0.0.1:{self.proxy.address}", "20secs" if self.fault == Fault.HANGS else "2mins"
        parameters = dict(address=address, token_file=token, timeout=timeout, per_role="false")
        self.flags = {**built_in("secret_resolver", "mesos_VaultSecretResolver", **parameters)}

    def start_server(self) -> None:
        if not IS_REAL:
            super().start_server()
            self.running.callback(super().stop_server)
            return
        server = self.running.enter_context(vault.started(self.directory))
        server.post("secret/data/db", data=SECRET)
        self.proxy.server, self.proxy.tls = int(server.address.rpartition(":")[2]), ssl.create_default_context(cafile=server.ca_file)

    def stop_server(self) -> None:
        self.running.close()

    def task(self, name: str, command: Json) -> Json:
        return {"command": command | {"environment": environment(S=reference("db", "password"))}}
