"""Debian's CNI plugins `bridge` and `host-local`."""

import json
import pathlib

from harness.batch import Json
from harness.namespaces import HOST

from ..faults import Fault
from ..row import Fails, Row, Runs
from ..wrapper import wrap

PLUGINS = pathlib.Path("/usr/lib/cni")


class Cni(Row):
    outcomes = {
        Fault.DOWN: Fails("CNI plugin.*the backend is down"),
        Fault.RESTARTS: Fails("CNI plugin.*signal Killed"),
        Fault.SLOW: Runs(),
        Fault.HANGS: Fails("did not register within.*network/cni"),
        Fault.TRANSIENT: Fails("CNI plugin.*try again later"),
        Fault.NONSENSE: Fails("Failed to parse the output of the CNI plugin"),
        Fault.HUGE: Fails("CNI plugin.*printed more than"),
    }

    @staticmethod
    def prepare() -> str | None:
        return None if (PLUGINS / "bridge").exists() else "not installed: containernetworking-plugins"

    def start(self) -> None:
        plugin = wrap(self.directory / "plugins/wrapped", self.switch, f"{PLUGINS}/bridge")
        ipam = {"type": "host-local", "subnet": "10.77.1.0/24", "dataDir": str(self.directory / "addresses"), "routes": [{"dst": "0.0.0.0/0"}]}
        network = {"cniVersion": "1.0.0", "name": "net", "type": plugin.name, "bridge": "cni0", "isGateway": True, "ipam": ipam}
        (networks := self.directory / "networks").mkdir()
        (networks / "net.conf").write_text(json.dumps(network))
        self.flags = {"network_cni_plugins_dir": f"{plugin.parent}:{PLUGINS}", "network_cni_config_dir": networks}
        self.flags |= {"ip": "0.0.0.0", "advertise_ip": HOST}

    def task(self, name: str, command: Json) -> Json:
        return {"container": {"type": "MESOS", "network_infos": [{"name": "net"}]}}

    def leftovers(self) -> list[str]:
        return [f"address {path.name}" for path in self.directory.glob("addresses/net/10.*")]
