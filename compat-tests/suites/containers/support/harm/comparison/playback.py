"""Plays one history, and records what each task sees and reports. It judges nothing."""

import contextlib
import dataclasses
import pathlib
import stat
import time
from collections.abc import Iterator

from harness import docker_tasks
from harness.batch import Json
from harness.cluster import HAS_PREFIX
from harness.waiting import eventually

from ..site import Site
from ..workload import Workload
from ..writer import PATIENCE, Writer
from . import material, scripts
from .histories import History
from .programs import Start

#: The time for a repeated KILL to reach the task. On a slow machine it may be too short to show a
#: fault, but it never causes a failure.
KILL_INTERVAL = 2.0
#: Unpacks as the fetcher of Apache Mesos does: through a link, and over existing files.
UNPACK = "/usr/bin/tar --keep-directory-symlink -xf *.tar"


@dataclasses.dataclass
class Result:
    """Of one launch."""

    #: The agent's build at the launch, and at the task's end.
    launched_by: str
    ended_by: str
    #: The task's own lines, or None if its command never started.
    said: list[str] | None
    statuses: list[Json]
    stderr: str
    #: The volume and the host's tree, after the task's end.
    files: list[str]
    rows: set[str]

    @property
    def message(self) -> str:
        return self.statuses[-1].get("message", "")

    @property
    def is_done(self) -> bool:
        return "done" in (self.said or [])

    @property
    def written(self) -> set[str]:
        return {line.split()[1] for line in self.said or [] if line.startswith("wrote ")}

    def lines(self) -> list[str]:
        """All that is compared."""
        end = f"ends as {self.statuses[-1]['state']}: {self.message}"
        return [*(self.said or []), end, *self.files]


@dataclasses.dataclass
class Record:
    results: list[Result] = dataclasses.field(default_factory=list)
    #: Whether `mesos-preflight` has named the history's task or volume as a problem of a rollback.
    was_warned: bool = False
    #: Why the history could not be played to its end.
    error: BaseException | None = None


def listing(label: str, top: pathlib.Path) -> list[str]:
    lines = []
    for path in sorted(top.rglob("*")):
        found = path.lstat()
        if path.is_symlink():
            content = str(path.readlink())
        else:
            content = " ".join(path.read_text().split()) if path.is_file() else ""

        facts = f"{stat.filemode(found.st_mode)} {found.st_uid}:{found.st_gid} {content}"
        lines.append(f"leaves {label}/{path.relative_to(top)} {facts}")
    return lines


class Playback:
    def __init__(self, history: History, site: Site, directory: pathlib.Path) -> None:
        """`directory` is that of `material.make`."""
        self.history, self.site, self.framework = history, site, site.framework
        self.directory = directory
        self.workload = Workload(history.case, site)
        self.record = Record()
        self.host: pathlib.Path | None = None

    def steps(self) -> Iterator[None]:
        """Yields once, when the first task waits for its order or has ended."""
        has_mount = any(start.mount for start in self.history.program.starts)
        with material.host_tree() if has_mount else contextlib.nullcontext() as self.host:
            for number, start in enumerate(self.history.program.starts, 1):
                role, launched_by = f"launch{number}", self.site.build
                self.launch(start, number, role)
                if number == 1:
                    yield

                self.end(start, role)
                self.record.results.append(self.result(role, launched_by))

    def executor_id(self, role: str) -> str:
        return self.workload.task_id(role) + "-executor" * (self.history.container == "pod")

    def writer(self, role: str) -> Writer | None:
        return self.site.find_writer(scripts.ROLE, self.executor_id(role))

    def launch(self, start: Start, number: int, role: str) -> None:
        workload, executor = self.workload, self.executor_id(role)
        fields = {"command": self.command(start, number)}
        if self.history.has_image:
            fields["container"] = self.container(start)

        operation = workload.launch(role, executor, **fields)
        if number == 1:
            self.framework.accept([workload.create(), operation], workload.disk())
        else:
            self.framework.accept([operation], workload.volume())

        def has_settled() -> bool:
            task, writer = workload.task_id(role), self.writer(role)
            is_waiting = writer and writer.has_said("waiting")
            is_launched = is_waiting and self.site.is_launched(task, executor)
            return bool(is_launched or self.framework.end_of(task))

        eventually(has_settled, PATIENCE, f"{role} waits or has ended", 0.2)

    def command(self, start: Start, number: int) -> Json:
        # Apache Mesos from PyPI runs our fetcher, which must not be compared with itself. Only that
        # of a command task finds a volume in the sandbox.
        has_our_fetcher = self.site.build == "upstream" and not HAS_PREFIX
        finds_volume = self.history.case.executor == "command"
        unpacks_itself = bool(start.archive and start.extract and has_our_fetcher and finds_volume)

        volume = material.VOLUME if self.history.has_image else "data"
        value = scripts.command(start, number, volume, UNPACK * unpacks_itself)
        command: Json = {"value": value, "user": start.user}
        if start.archive:
            archive = str(self.directory / f"archives/{start.archive}.tar")
            command["uris"] = [{"value": archive, "extract": start.extract and not unpacks_itself}]
        return command

    def container(self, start: Start) -> Json:
        """As Marathon does, it maps the volume from the sandbox into the image."""
        volumes = [{"host_path": "data", "container_path": material.VOLUME, "mode": "RW"}]
        if start.mount and self.host:
            source = {"host_path": str(self.host / start.mount.host_path)}
            volumes.append(dataclasses.asdict(start.mount) | source)

        if self.history.container == "docker":
            parameters = [{"key": "tmpfs", "value": start.tmpfs}] if start.tmpfs else []
            return docker_tasks.container(volumes, image=start.image, parameters=parameters)

        image = {"type": "DOCKER", "docker": {"name": start.image}}
        return {"type": "MESOS", "mesos": {"image": image}, "volumes": volumes}

    def end(self, start: Start, role: str) -> None:
        task, writer = self.workload.task_id(role), self.writer(role)
        if writer and writer.is_alive():
            if start.is_worker:
                self.kill_repeatedly(task, writer)
            writer.send("go\n")
        self.framework.await_end(task)

    def kill_repeatedly(self, task: str, writer: Writer) -> None:
        """As a scheduler does until it sees the task's end."""
        self.framework.scheduler.kill(task, self.site.agent_id)
        writer.await_any("got signal 1")
        for _ in range(2):
            self.framework.scheduler.kill(task, self.site.agent_id)
            time.sleep(KILL_INTERVAL)

    def result(self, role: str, launched_by: str) -> Result:
        writer, volume = self.writer(role), self.workload.volume_directory()

        # A task can be followed by the answer to a repeated KILL.
        task = self.workload.task_id(role)
        statuses = self.framework.statuses(task)
        statuses = statuses[: statuses.index(self.framework.await_end(task)) + 1]
        return Result(
            launched_by,
            self.site.build,
            said=writer.replies() if writer else None,
            statuses=statuses,
            stderr=(writer.sandbox / "stderr").read_text(errors="replace") if writer else "",
            files=listing("volume", volume) + (listing("host", self.host) if self.host else []),
            rows={row for file in volume.rglob("rows") for row in file.read_text().split()},
        )
