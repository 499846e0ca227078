"""One server on a persistent volume, with the rows that it has acknowledged."""

import os.path
import pathlib

from harness import docker_tasks
from harness.batch import Json
from harness.cluster import free_port
from harness.waiting import eventually

from ..harm.cases import Case
from ..harm.site import Site
from ..harm.workload import Workload
from ..harm.writer import PATIENCE
from .catalog import PATH, Server


def case_of(server: type[Server], container: str, isolators: str) -> Case:
    executor = "docker" if container.startswith("docker") else "command"
    return Case(f"{server.name}-{container}", executor, isolators=isolators)


class Instance:
    """`container` is host, image, docker, or docker_parent for a volume above the image's VOLUME.

    `directory` is that of `images.make`.
    """

    def __init__(
        self, server: type[Server], container: str, case: Case, site: Site, directory: pathlib.Path
    ) -> None:
        self.server, self.container = server(free_port(keep=True)), container
        self.site, self.framework, self.directory = site, site.framework, directory
        self.workload = Workload(case, site, memory_mb=512)
        self.acknowledged: list[str] = []
        self.launches = 0
        self.release = ""

    @property
    def task(self) -> str:
        return self.workload.task_id(f"launch{self.launches}")

    def fields(self) -> Json:
        name, variables = self.server.name, {"PORT": str(self.server.port)}
        if self.container == "host":
            variables |= {"PATH": PATH, "RELEASE_FILE": str(self.directory / self.release)}
            # Only its owner may enter a sandbox.
            value = f"chmod o+x . && DATA=$MESOS_SANDBOX/data exec {self.directory / name}"
            fields: Json = {"command": {"value": value}}
        else:
            fields = {"command": {"shell": False}, "container": self.container_info()}

        pairs = [{"name": key, "value": value} for key, value in variables.items()]
        fields["command"] |= {"user": "root", "environment": {"variables": pairs}}
        return fields

    def container_info(self) -> Json:
        """As Marathon does, it maps the volume from the sandbox into the image."""
        data, image = self.server.data, f"{self.server.name}-{self.release}"
        path = os.path.dirname(data) if self.container == "docker_parent" else data
        volumes = [{"host_path": "data", "container_path": path, "mode": "RW"}]
        if self.container != "image":
            return docker_tasks.container(volumes, image=image)

        mesos = {"image": {"type": "DOCKER", "docker": {"name": image}}}
        return {"type": "MESOS", "mesos": mesos, "volumes": volumes}

    def start(self, release: str) -> None:
        self.release, self.launches = release, self.launches + 1
        workload = self.workload
        operation = workload.launch(f"launch{self.launches}", self.task, **self.fields())
        if self.launches == 1:
            self.framework.accept([workload.create(), operation], workload.disk())
        else:
            self.framework.accept([operation], workload.volume())

        def answers() -> bool:
            self.check_runs()
            return self.site.is_launched(self.task, self.task) and bool(self.server.release())

        eventually(answers, PATIENCE, f"{self.task} answers", 0.5)
        self.use()

    def check_runs(self) -> None:
        if end := self.framework.end_of(self.task):
            stderr = self.site.latest_run(".", self.task) / "stderr"
            raise AssertionError(f"{end}\n{stderr.read_text(errors='replace')[-2000:]}")

    def use(self) -> None:
        """The server has its own image's files and every earlier row, and accepts another row."""
        self.check_runs()
        assert self.server.release() == self.release

        row = f"row{len(self.acknowledged)}"
        self.server.add(row)
        self.acknowledged.append(row)
        assert sorted(self.server.rows()) == sorted(self.acknowledged)

    def stop(self) -> None:
        self.check_runs()
        self.framework.scheduler.kill(self.task, self.site.agent_id)
        assert self.framework.await_end(self.task)["state"] == "TASK_KILLED"

    def relaunch(self, release: str) -> None:
        self.stop()
        self.start(release)
