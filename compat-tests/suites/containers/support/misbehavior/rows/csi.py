"""The tests' CSI plugin, run outside of the agent."""

import json
import os
import subprocess
import sys

from harness.batch import Json
from harness.cluster import REPOSITORY
from harness.waiting import eventually

from ..faults import Fault
from ..proxy import Proxy
from ..row import USERS, Fails, Runs, Server

TYPE = "org.apache.mesos.compat"


class Csi(Server):
    outcomes = {
        Fault.DOWN: Fails("CSI plugin.*Timed out waiting for endpoint"),
        Fault.RESTARTS: Runs(),
        Fault.SLOW: Runs(),
        Fault.HANGS: Fails("did not register within.*volume/csi"),
        Fault.TRANSIENT: Runs(),
        Fault.NONSENSE: Fails(f"CSI plugin '{TYPE}'"),
        Fault.HUGE: Fails(f"CSI plugin '{TYPE}'"),
    }

    def start(self) -> None:
        self.socket = self.directory / "plugin.sock"
        self.proxy = Proxy(self.switch, self.directory / "csi.sock", self.socket)
        self.up()
        (configs := self.directory / "plugins").mkdir()
        endpoint = {"csi_service": "NODE_SERVICE", "endpoint": f"unix://{self.proxy.address}"}
        (configs / "plugin.json").write_text(json.dumps({"type": TYPE, "name": "plugin", "endpoints": [endpoint]}))
        self.flags = {"isolation": "filesystem/linux,volume/csi", "csi_plugin_config_dir": configs}

    def start_server(self) -> None:
        command = [sys.executable, str(REPOSITORY / "compat-tests/csi/plugin.py"), "v1", str(self.directory), "0", *(f"{name}:1" for name in USERS)]
        self.process = subprocess.Popen(command, env=os.environ | {"CSI_ENDPOINT": f"unix://{self.socket}"})
        eventually(self.socket.exists, 120, "the plugin listens")

    def stop_server(self) -> None:
        self.process.kill()
        self.process.wait()
        self.socket.unlink()

    def task(self, name: str, command: Json) -> Json:
        volume = {"volume_id": name, "volume_capability": {"mount": {}, "access_mode": {"mode": "SINGLE_NODE_WRITER"}}}
        source = {"type": "CSI_VOLUME", "csi_volume": {"plugin_name": TYPE, "static_provisioning": volume}}
        return {"container": {"type": "MESOS", "volumes": [{"container_path": "data", "mode": "RW", "source": source}]}}
