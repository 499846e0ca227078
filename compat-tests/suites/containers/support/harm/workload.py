"""The volumes, executors and tasks of a case, as its framework describes them."""

import base64
import json
import pathlib
import shlex
import sys

from harness import docker_tasks, messages
from harness.batch import Json
from harness.cluster import REPOSITORY

from . import images
from .cases import Case, Launch
from .site import RESERVED, VOLUME_MB, Site, source_of
from .writer import SCRIPT

PROGRAM = REPOSITORY / "compat-tests/programs/volume_executor.py"
EXECUTOR = [sys.executable, "-B", "-S", str(PROGRAM)]
#: No built-in executor runs out of patience before the test ends a save.
KILL_POLICY = {"grace_period": {"nanoseconds": 900 * 10**9}}


class Workload:
    def __init__(self, case: Case, site: Site, memory_mb: int = 128) -> None:
        self.case, self.site, self.memory_mb = case, site, memory_mb
        self.volume_id = f"{case.name}-volume"

    def path(self, launch: Launch) -> str:
        # Without an image, the tasks write to this path on the host if nothing is mounted there.
        on_host = f"{self.site.directory}/host/{self.case.name}"
        absolute = images.PATH if launch.in_image else on_host
        return {"plain": "data", "nested": "db/data", "absolute": absolute}[launch.path]

    def disk(self) -> Json:
        """Without the volume."""
        disk = messages.scalar("disk", VOLUME_MB, allocation_info={"role": "dev"}, **RESERVED)
        return disk | {"disk": source_of(self.case, self.site.directory)}

    def volume(self, role: str = "first") -> Json:
        volume, launch = self.disk(), self.case.launch(role)
        path = "shared" if launch.has_parent_volume else self.path(launch)
        volume["disk"]["persistence"] = {"id": self.volume_id}
        volume["disk"]["volume"] = {"mode": "RW", "container_path": path}
        return volume

    def volume_directory(self) -> pathlib.Path:
        if self.case.disk == "MOUNT":
            return self.site.directory / self.case.name

        is_path = self.case.disk == "PATH"
        root = self.site.directory / "path" if is_path else self.site.agent.work_dir
        return root / "volumes/roles/dev" / self.volume_id

    def create(self) -> Json:
        return {"type": "CREATE", "create": {"volumes": [self.volume()]}}

    def destroy(self) -> Json:
        return {"type": "DESTROY", "destroy": {"volumes": [self.volume()]}}

    def task_id(self, role: str) -> str:
        return f"{self.case.name}-{role}"

    def launch(self, role: str, executor_id: str, **fields: Json) -> Json:
        """The operation for the task first, second or sidecar. `fields` replace the task's own."""
        task: Json = {
            "name": role,
            "task_id": {"value": self.task_id(role)},
            "agent_id": {"value": self.site.agent_id},
            "resources": messages.resources(0.1, self.memory_mb, role="dev"),
        }
        launch = self.case.launch(role)
        if role != "sidecar" and launch.holder == "task":
            task["resources"].append(self.volume(role))

        if launch.is_custom:
            task["executor"] = self.executor(role, executor_id)
            task["data"] = base64.b64encode(json.dumps(self.wishes(role)).encode()).decode()
        else:
            task["command"] = {"value": self.command(role), "user": launch.user}
            task["kill_policy"] = KILL_POLICY
            if role != "sidecar" and (container := self.task_container(launch)):
                task["container"] = container

        task |= fields
        if launch.executor == "group":
            group = {"executor": self.executor(role, executor_id), "task_group": {"tasks": [task]}}
            return {"type": "LAUNCH_GROUP", "launch_group": group}
        return {"type": "LAUNCH", "launch": {"task_infos": [task]}}

    def command(self, role: str) -> str:
        if role == "sidecar":
            return "exec sleep 100000"

        path = shlex.quote(self.path(self.case.launch(role)))
        child = f"serve leak {path} &\n" if (role, self.case.habit) == ("first", "leak") else ""
        return f"{SCRIPT}{child}serve {role} {path}"

    def wishes(self, role: str) -> Json:
        """For programs/volume_executor.py."""
        wishes: Json = {"command": self.command(role), "reports_at_once": self.case.habit == "save"}
        if (role, self.case.habit) == ("first", "journal"):
            wishes["journal"] = self.path(self.case.launch(role))
        return wishes

    def task_container(self, launch: Launch) -> Json | None:
        if launch.in_docker:
            return docker_tasks.container(image=images.docker_image(launch.has_new_image))

        container = images.mesos_container(launch.has_new_image) if launch.in_image else {}
        if launch.has_parent_volume:
            source = {"type": "SANDBOX_PATH", "sandbox_path": {"type": "PARENT", "path": "shared"}}
            volume = {"mode": "RW", "container_path": self.path(launch), "source": source}
            container |= {"type": "MESOS", "volumes": [volume]}
        return container

    def executor(self, role: str, executor_id: str) -> Json:
        executor: Json = {
            "executor_id": {"value": executor_id},
            "framework_id": {"value": self.site.framework.scheduler.framework_id},
            "resources": messages.resources(0.1, 128, 32, role="dev"),
        }
        launch = self.case.launch(role)
        if launch.holder == "executor":
            executor["resources"].append(self.volume(role))

        if launch.executor == "group":
            return executor | {"type": "DEFAULT"}
        if launch.in_docker:
            image = images.docker_image(launch.has_new_image)
            executor["container"] = docker_tasks.container(docker_tasks.HOST_FILES, image=image)
        return executor | {"command": {"value": f"exec {shlex.join(EXECUTOR)}"}}
