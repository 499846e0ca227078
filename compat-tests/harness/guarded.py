"""A cluster for tasks of `nobody`, with a scratch directory in the place of root's files. The agent has a mount namespace of its own."""

import base64
import contextlib
import io
import itertools
import json
import os
import pathlib
import shutil
import socket
import tarfile
from collections.abc import Callable, Iterator
from typing import Any

from . import cluster as clusters
from . import http, messages, secured
from .cgroups import why_not
from .cluster import under
from .ports import free_port
from .shared_root import MAKE_SHARED
from .tasks import command_task
from .v1_scheduler import V1Scheduler
from .v1_tasks import MULTI, NO_FILTER
from .waiting import eventually

Json = dict[str, Any]
NOBODY, PRIVATE = 65534, "text for root alone"
ENDS = ["TASK_FINISHED", "TASK_FAILED", "TASK_ERROR", "TASK_KILLED", "TASK_LOST", "TASK_GONE"]
BUSYBOX = shutil.which("busybox")
ISOLATORS = "filesystem/linux,docker/runtime,namespaces/pid,volume/secret,volume/image,linux/capabilities"
REASON = why_not() or (None if BUSYBOX else "not installed: busybox")


def image(name: str = "plain", **more: Any) -> Json:
    return {"type": "MESOS", "mesos": {"image": {"type": "DOCKER", "docker": {"name": name}}}} | more


def secret(text: str) -> Json:
    return {"type": "VALUE", "value": {"data": base64.b64encode(text.encode()).decode()}}


def sandbox_path(kind: str, path: str, at: str) -> Json:
    return {"mode": "RW", "container_path": at, "source": {"type": "SANDBOX_PATH", "sandbox_path": {"type": kind, "path": path}}}


def mapped(source: object, at: str, mode: str = "RW") -> Json:
    """A volume of the host, or of the sandbox if `source` is relative."""
    return {"mode": mode, "host_path": str(source), "container_path": at}


def variables(**values: str) -> Json:
    return {"environment": {"variables": [{"name": name, "value": value} for name, value in values.items()]}}


def logrotate(**parameters: object) -> Json:
    """The agent's flags for the logrotate container logger."""
    name = "org_apache_mesos_LogrotateContainerLogger"
    module = {"name": name, "parameters": [{"key": key, "value": str(value)} for key, value in parameters.items()]}
    return {"container_logger": name, "modules": json.dumps({"libraries": [{"file": "liblogrotate_container_logger.so", "modules": [module]}]})}


def with_volumes(*volumes: Json) -> Json:
    return {"type": "MESOS", "volumes": list(volumes)}


def archive(entries: dict[str, bytes | pathlib.Path]) -> bytes:
    """A path as content is the target of a link."""
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as tar:
        for path, content in entries.items():
            entry = tarfile.TarInfo(path)
            entry.mode = 0o755
            if isinstance(content, bytes):
                entry.size = len(content)
                tar.addfile(entry, io.BytesIO(content))
            else:
                entry.type, entry.linkname = tarfile.SYMTYPE, str(content)
                tar.addfile(entry)
    return packed.getvalue()


class Guarded:
    """`private` is root's, and has one file, `file`."""

    def __init__(self, launcher: str, master_flags: Json, flags: Json, target: str = "ours") -> None:
        self.master = clusters.OurMaster(flags={"allocation_interval": "20ms"} | master_flags)
        kind = clusters.OracleAgent if target == "upstream" else clusters.OurAgent
        self.agent = under("unshare", "--mount", *MAKE_SHARED, kind=kind)(self.master.address)
        self.directory, self.launcher = self.agent.directory, launcher
        self.directory.chmod(0o755)
        self.private, self.names = self.directory / "private", (f"n{number}" for number in itertools.count())
        self.restore()
        self.agent.flags |= {"isolation": "posix/cpu,volume/sandbox_path", "registration_backoff_factor": "10ms"}
        self.agent.flags |= {"resources": "cpus:64;mem:65536;disk:1000;disk(dev):100", "launcher_dir": self.helpers()}
        if launcher == "linux":
            self.agent.flags |= {"launcher": "linux", "isolation": ISOLATORS, "cgroups_root": self.directory.name, "image_providers": "docker"}
            self.agent.flags |= {"docker_registry": self.directory, "docker_store_dir": self.directory / "store"}
            self.add_image("plain")
        self.agent.flags = {name: value for name, value in (self.agent.flags | flags).items() if value is not None}
        self.scheduler = V1Scheduler(self.master.address, user="root", roles=["dev"], capabilities=[*MULTI, {"type": "SHARED_RESOURCES"}])
        self.headers: dict[str, str] = {}

    def helpers(self) -> pathlib.Path:
        """Where `nobody` can run them."""
        if self.agent.kind == "upstream" and clusters.HAS_PREFIX:
            return clusters.THEIR_HELPERS
        if all(above.stat().st_mode & 1 for above in (clusters.BIN_DIR.resolve() / "any").parents):
            return clusters.BIN_DIR
        for name in clusters.Cluster.HELPERS + secured.HELPERS:
            shutil.copy(clusters.BIN_DIR / name, self.directory)
        return self.directory

    def restore(self) -> None:
        shutil.rmtree(self.private, ignore_errors=True)
        self.private.mkdir(0o700)
        (self.private / "file").write_text(PRIVATE)

    def root_files(self) -> Json:
        paths = [self.private, *self.private.rglob("*")]
        return {path.name: (path.stat().st_uid, path.stat().st_mode, path.stat().st_mtime_ns, path.is_file() and path.read_text()) for path in paths}

    def add_image(self, name: str, **config: Any) -> Json:
        """Busybox, and a link `/out` whose text is the path of `private`."""
        files: dict[str, bytes | pathlib.Path] = {"bin/busybox": pathlib.Path(str(BUSYBOX)).read_bytes(), "out": self.private}
        files |= {f"bin/{program}": pathlib.Path("busybox") for program in "sh cat id sleep grep mv env httpd".split()}
        layer = name.encode().hex().ljust(64, "0")
        about, names = {"id": layer, "config": {"Env": ["PATH=/bin"]} | config}, {name: {"latest": layer}}
        saved = archive(
            {f"{layer}/json": json.dumps(about).encode(), f"{layer}/layer.tar": archive(files), "repositories": json.dumps(names).encode()}
        )
        (self.directory / f"{name}.tar").write_bytes(saved)
        return image(name)

    def accept(self, *operations: Json) -> None:
        """With all that is offered; comes back when the rest is offered again."""
        offers = [offer for event in self.scheduler.of_type("OFFERS") for offer in event["offers"]["offers"] if not offer.get("used")]
        since = self.scheduler.mark()
        for offer in offers:
            offer["used"] = True
        self.scheduler.accept(offers, list(operations), filters=NO_FILTER)
        self.scheduler.wait(
            "OFFERS", lambda event: any(r["name"] == "cpus" and r["scalar"]["value"] > 32 for r in event["offers"]["offers"][0]["resources"]), since
        )

    def restart(self, agent: Any = None, **flags: Any) -> None:
        """Kills the agent and starts it, or `agent` in its place. Tasks survive if the site was started with `checkpoint`."""
        self.agent.kill()
        eventually(lambda: not clusters.agent_active(self.master.address), 30, "the master noticed")
        self.agent = agent or self.agent
        self.agent.flags |= flags
        self.agent.start()

        def has_new_offer() -> bool:
            rescinded = [event["rescind"]["offer_id"] for event in self.scheduler.of_type("RESCIND")]
            offers = [offer for event in self.scheduler.of_type("OFFERS") for offer in event["offers"]["offers"]]
            for offer in offers:
                offer["used"] = offer.get("used") or offer["id"] in rescinded
            standing = http.get_json(self.master.address, "/frameworks")["frameworks"][0]["offers"]
            usable = {offer["id"]["value"] for offer in offers if not offer["used"]}
            return bool(usable) and usable == {offer["id"] for offer in standing}

        eventually(has_new_offer, 30, "the agent is offered again")
        eventually(lambda: http.get_json(self.agent.address, "/metrics/snapshot")["slave/registered"], 30, "the agent is registered")

    def task(self, command: str | Json, user: str = "nobody", disks: tuple[Json, ...] = (), **more: Any) -> Json:
        info = {"value": command} if isinstance(command, str) else command
        task = command_task(next(self.names), self.scheduler.offers()[0], info | {"user": user}, **more)
        return task | {"resources": [*task["resources"], *disks]}

    def launch(self, command: str | Json, **more: Any) -> str:
        task = self.task(command, **more)
        self.accept({"type": "LAUNCH", "launch": {"task_infos": [task]}})
        return task["name"]

    def launch_group(self, task: Json, **executor: Any) -> str:
        info = {"type": "DEFAULT", "executor_id": task["task_id"], "framework_id": {"value": self.scheduler.framework_id}}
        info |= {"resources": messages.resources(0.1, 32, 1, role="dev")} | executor
        self.accept({"type": "LAUNCH_GROUP", "launch_group": {"executor": info, "task_group": {"tasks": [task]}}})
        return task["name"]

    def volume(self, place: Json | None = None, **more: Any) -> tuple[Json, pathlib.Path]:
        """A new persistent volume at `data`, and its directory on the host."""
        name = next(self.names)
        disk = {"persistence": {"id": name}, "volume": {"mode": "RW", "container_path": "data"}} | (place or {})
        made = messages.scalar("disk", 1.0, reservations=[{"type": "STATIC", "role": "dev"}], allocation_info={"role": "dev"}, disk=disk, **more)
        self.accept({"type": "CREATE", "create": {"volumes": [made]}})
        return made, self.agent.work_dir / "volumes/roles/dev" / name

    def start(self, executor: str, command: str | Json, **more: Any) -> str:
        """Launches a task with the "command" or the "default" executor."""
        return self.launch(command, **more) if executor == "command" else self.launch_group(self.task(command, **more))

    def read(self, name: str, file: str = "stdout") -> str:
        """A file in the sandbox of a task of either executor."""
        nested = self.sandbox(name) / "tasks" / name
        return ((nested if nested.exists() else self.sandbox(name)) / file).read_text()

    def finish(self, name: str) -> str:
        """The output of a task that must succeed."""
        assert self.end(name)["state"] == "TASK_FINISHED", (self.end(name), self.read(name, "stderr"))
        return self.read(name).strip()

    def end(self, name: str) -> Json:
        return next(status for status in self.scheduler.acknowledged(name, seconds=60) if status["state"] in ENDS)

    def sandbox(self, name: str) -> pathlib.Path:
        return eventually(lambda: list(self.agent.work_dir.glob(f"slaves/*/frameworks/*/executors/{name}/runs/latest")))[0].resolve()

    def output(self, command: str | Json, **more: Any) -> str:
        """Of a task that ends well."""
        return self.finish(self.launch(command, **more))

    def running(self, first: str = "true", command: Json | None = None, **more: Any) -> pathlib.Path:
        """The sandbox of a task that has done `first`, and stays."""
        sandbox = self.sandbox(self.launch({"value": f"{first} && : > $MESOS_SANDBOX/ready && sleep 1000"} | (command or {}), **more))
        eventually((sandbox / "ready").exists, 60, f"{sandbox} is ready")
        return sandbox

    def call(self, kind: str, sandbox: pathlib.Path, name: str, **fields: Any) -> Any:
        """About a container within that of the sandbox."""
        call = {"type": kind, kind.lower(): {"container_id": {"value": name, "parent": {"value": sandbox.name}}} | fields}
        return http.post_json(self.agent.address, "/api/v1", call, self.headers)

    def processes(self, sandbox: pathlib.Path) -> list[pathlib.Path]:
        """`/proc/PID` of the container's helper, and of its executor."""
        helper = (self.directory / "run/containers" / sandbox.name / "pid").read_text()
        return [pathlib.Path("/proc", helper), next(path.parent for path in pathlib.Path("/proc").glob("[0-9]*/status") if is_child(path, helper))]


def user_of_check(kind: str, launch: Callable[[Json], object]) -> int:
    """Whose socket an HTTP or TCP health check connects from. `launch` starts a task with that check."""
    port = free_port()

    def connecting() -> list[int]:
        rows = (line.split() for line in pathlib.Path("/proc/net/tcp").read_text().splitlines())
        return [int(row[7]) for row in rows if row[2].endswith(f":{port:04X}") and row[3] == "02"]

    # With a full backlog the check stays in SYN_SENT.
    with socket.create_server(("127.0.0.1", port), backlog=0), socket.create_connection(("127.0.0.1", port)):
        launch({"type": kind, kind.lower(): {"port": port}, "delay_seconds": 0, "grace_period_seconds": 1000})
        return int(eventually(connecting, 60, "the check connects")[0])


def is_child(status: pathlib.Path, parent: str) -> bool:
    try:
        return f"\nPPid:\t{parent}\n" in status.read_text()
    except OSError:
        return False


@contextlib.contextmanager
def started(launcher: str, master_flags: Json | None = None, target: str = "ours", checkpoint: bool = False,
            framework: Json | None = None, **flags: Any) -> Iterator[Guarded]:
    site = Guarded(launcher, master_flags or {}, flags, target)
    site.scheduler.framework |= framework or {}
    if checkpoint:
        site.scheduler.framework["checkpoint"] = True
    with contextlib.ExitStack() as ending:
        ending.callback(remove_cgroups, site.directory.name)
        for daemon in (site.master, site.agent):
            ending.callback(daemon.remove)
            ending.callback(daemon.reap)
            daemon.start()
        ending.callback(site.scheduler.close)
        site.scheduler.subscribe().offers()
        # An agent that is killed before it has stored its ID comes back under another.
        eventually((site.agent.work_dir / "meta/slaves/latest/slave.info").exists, 60, "the agent has stored its ID")
        yield site
        site.scheduler.call("TEARDOWN")
        if target == "upstream":
            eventually(lambda: not site.agent.state()["frameworks"], 30, "all executors have ended")
        eventually(lambda: not list(site.directory.glob("run/containers/*")), 30, "all containers have ended")


def remove_cgroups(name: str) -> None:
    hierarchies = pathlib.Path("/sys/fs/cgroup")
    for root in [hierarchies / name, *hierarchies.glob(f"*/{name}")]:
        for directory, _, _ in os.walk(root, topdown=False):
            with contextlib.suppress(OSError):
                os.rmdir(directory)
