"""Debian's `docker-registry`, for the Mesos containerizer."""

import json

from harness import images, scripted_registry
from harness.batch import Json
from harness.ports import free_port

from ..faults import Fault
from ..proxy import Proxy
from ..row import Fails, Runs, Server


class ImageRegistry(Server):
    outcomes = {
        Fault.DOWN: Fails("Failed to connect to 127.0.0.1"),
        Fault.RESTARTS: Runs(),
        Fault.SLOW: Runs(),
        Fault.HANGS: Fails("did not register within.*image '127.0.0.1"),
        Fault.TRANSIENT: Runs(),
        Fault.NONSENSE: Fails("manifest"),
        Fault.HUGE: Fails("too long"),
    }

    @staticmethod
    def prepare() -> str | None:
        return images.why_not()

    def start(self) -> None:
        self.registry = images.Registry(free_port())
        self.proxy = Proxy(self.switch, free_port(), self.registry.port)
        self.up()
        self.push()
        self.flags = {
            "isolation": "filesystem/linux,docker/runtime",
            "image_providers": "docker",
            "docker_store_dir": self.directory / "store",
            "docker_config": json.dumps({"auths": {f"127.0.0.1:{self.proxy.address}": {"auth": images.AUTH}}}),
            "fetcher_stall_timeout": "10mins",
        }

    def push(self) -> None:
        with scripted_registry.Registry() as source:
            manifest = source.manifest(scripted_registry.layer(scripted_registry.programs("bin/mkfifo", "bin/seq")))
        self.registry.push("shell", manifest, source)

    def start_server(self) -> None:
        self.registry.start()

    def stop_server(self) -> None:
        self.registry.kill()

    def task(self, name: str, command: Json) -> Json:
        container = scripted_registry.container(f"127.0.0.1:{self.proxy.address}/shell")
        container["mesos"]["image"]["cached"] = False
        return {"container": container}
