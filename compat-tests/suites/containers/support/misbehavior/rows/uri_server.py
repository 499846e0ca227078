"""An HTTP server with an archive that tasks fetch through the cache."""

from harness.batch import Json
from harness.ports import free_port
from harness.scripted_registry import layer

from ..faults import Fault
from ..proxy import Proxy
from ..row import USERS, Fails, Runs
from ..static_server import StaticServer


class UriServer(StaticServer):
    outcomes = {
        Fault.DOWN: Fails("victim.tar': .*connect to server"),
        Fault.RESTARTS: Fails("victim.tar': .*(returned nothing|receiving data)"),
        Fault.SLOW: Runs(),
        Fault.HANGS: Fails("did not register within.*victim.tar"),
        Fault.TRANSIENT: Fails("victim.tar': .*return code 503"),
        Fault.NONSENSE: Fails("victim.tar': .*extract"),
        Fault.HUGE: Fails("victim.tar': .*extract"),
    }

    def start(self) -> None:
        self.content = {f"/{name}.tar": layer({"file": b"fetched"}) for name in USERS}
        self.proxy = Proxy(self.switch, free_port(), self.port, calls=b"GET ")
        self.flags = {"fetcher_stall_timeout": "10mins"}
        self.up()

    def task(self, name: str, command: Json) -> Json:
        return {"command": command | {"uris": [{"value": f"http://127.0.0.1:{self.proxy.address}/{name}.tar", "cache": True}]}}
