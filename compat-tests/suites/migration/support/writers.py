"""Tasks that append rows to their volumes on request, by absolute paths, so that a test knows which row must be where."""

import pathlib
import subprocess
from typing import Any

from harness import messages
from harness.batch import Batch, Json
from harness.tasks import command_task
from harness.waiting import eventually

RESOURCES = "cpus:8;mem:4096;disk:1000;disk(dev):100"


def mount(*arguments: object) -> None:
    subprocess.run(["mount", *map(str, arguments)], check=True)


def rows(directory: pathlib.Path) -> list[str]:
    table = directory / "table"
    return table.read_text().split() if table.exists() else []


def persistent_volume(name: str) -> Json:
    (disk,) = messages.resources(disk=10, role="dev")
    info = {"persistence": {"id": name}, "volume": {"container_path": name, "mode": "RW"}}
    return dict(disk, role="dev", disk=info)


class Writers:
    """A task has its volume under its own name in its sandbox. `node` is a `harness.takeover.Node`."""

    def __init__(self, node: Any) -> None:
        node.scheduler.call("TEARDOWN")
        self.batch = Batch(node.master.address, "writers", failover_timeout=1000.0)
        self.work_dir: pathlib.Path = node.agent.work_dir
        self.control: pathlib.Path = node.agent.directory / "control"
        self.control.mkdir()
        self.volumes: dict[str, pathlib.Path] = {}
        self.running: list[str] = []

    def start(self, name: str, in_pod: bool = False, on_host: bool = False, **command: Any) -> None:
        """With a persistent volume, or else a host volume. Each task `in_pod` is a task group of the same executor."""
        request = self.control / name
        is_new = name not in self.volumes
        request.with_suffix(".stop").unlink(missing_ok=True)
        script = f"""echo $MESOS_SANDBOX >{request}.sandbox
            until [ -e {request}.stop ]; do
              if [ -e {request} ]; then cat {request} >>$MESOS_SANDBOX/{name}/table || exit 1; rm {request}; fi
              sleep 0.1
            done"""
        self.volumes[name] = self.control / f"{name}.volume" if on_host else self.work_dir / "volumes/roles/dev" / name

        def operations(offer: Json) -> list[Json]:
            task = command_task(name, offer, {"value": script} | command)
            create = []
            if on_host:
                self.volumes[name].mkdir()
                task["container"] = {"type": "MESOS", "volumes": [{"host_path": str(self.volumes[name]), "container_path": name, "mode": "RW"}]}
            else:
                task["resources"].append(persistent_volume(name))
                if is_new:
                    create.append({"type": "CREATE", "create": {"volumes": [persistent_volume(name)]}})
            if not in_pod:
                return [*create, {"type": "LAUNCH", "launch": {"task_infos": [task]}}]
            executor = {"type": "DEFAULT", "executor_id": {"value": "pod"}, "framework_id": offer["framework_id"],
                        "resources": messages.resources(0.1, 32, 32, role="dev")}
            return [*create, {"type": "LAUNCH_GROUP", "launch_group": {"executor": executor, "task_group": {"tasks": [task]}}}]

        self.batch.accept(operations)
        self.batch.wait([name], ["TASK_RUNNING"])
        self.running.append(name)

    def write(self, row: str) -> None:
        """Returns when every running task has written the row without an error."""
        for name in self.running:
            (self.control / "row").write_text(f"{row}\n")
            (self.control / "row").rename(self.control / name)
        eventually(lambda: not any((self.control / name).exists() for name in self.running), 30, f"all tasks have written {row!r}")

    def finish(self, *names: str) -> None:
        """All running tasks, unless some are named."""
        ending = list(names or self.running)
        for name in ending:
            (self.control / f"{name}.stop").touch()
            self.running.remove(name)
        self.batch.finish(ending)

    def mount_point(self, name: str) -> pathlib.Path:
        return pathlib.Path((self.control / f"{name}.sandbox").read_text().strip(), name)

    def stored(self) -> dict[str, list[str]]:
        return {name: rows(volume) for name, volume in self.volumes.items()}
