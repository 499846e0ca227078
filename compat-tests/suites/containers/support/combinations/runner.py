"""Runs cases side by side on one agent, through one restart of it, and collects what each leaves behind."""

import contextlib
import dataclasses
import functools
import json
import pathlib
import stat
import threading
from collections.abc import Callable
from typing import Any

from harness import dockerd
from harness.batch import Batch, Json
from harness.linux_agent import linux_agent
from harness.scripted_registry import Registry, Request, Response, container
from harness.sim_agent import ENDED
from harness.waiting import Timeout, eventually

from .cases import IMAGE_USERS, USERS, Case
from .workload import Workload, publish

MAX_LOG_SIZE = 16 << 10
LOGGER = "org_apache_mesos_LogrotateContainerLogger"
LOGGER_PARAMETERS = [{"key": "max_stdout_size", "value": f"{MAX_LOG_SIZE}B"}, {"key": "logrotate_stdout_options", "value": "rotate 9"}]
LOGROTATE = {
    "container_logger": LOGGER,
    "modules": json.dumps({"libraries": [{"name": "logger", "modules": [{"name": LOGGER, "parameters": LOGGER_PARAMETERS}]}]}),
}
FLAGS = {
    "containerizers": "docker,mesos",
    "docker_kill_orphans": "false",  # several agents share the daemon
    "executor_registration_timeout": "5mins",
    "executor_reregistration_timeout": "15secs",
    "image_providers": "docker",
    "isolation": "filesystem/linux,docker/runtime,volume/image,volume/sandbox_path,volume/secret",
    "resources": "cpus:64;mem:32768;disk:8192;disk(dev):1024",
}
#: Mode, uid and content, by relative path.
Files = dict[str, tuple[str, int, bytes]]


@dataclasses.dataclass
class Outcome:
    statuses: list[Json]
    stdout: list[str]
    stderr: list[str]
    sandbox: Files
    volume: Files
    log_sizes: list[int]
    whole_stderr: str


def files(directory: pathlib.Path) -> Files:
    """Without logs, the sandboxes of checks, and the randomly named copies of secrets."""
    paths = {str(path.relative_to(directory)): path for path in directory.rglob("*")}
    return {
        name: (stat.filemode(path.lstat().st_mode), path.lstat().st_uid, path.read_bytes() if path.is_file() else b"")
        for name, path in paths.items()
        if not name.startswith(("stdout", "stderr", "containers", ".secret"))
    }


def logs(sandbox: pathlib.Path, name: str) -> list[bytes]:
    """The oldest first."""
    return [path.read_bytes() for path in [*sorted(sandbox.glob(f"{name}.[0-9]"), reverse=True), *sandbox.glob(name)]]


def reported(parts: list[bytes]) -> list[str]:
    return [line[2:] for line in b"".join(parts).decode().splitlines() if line.startswith("> ")]


class Run:
    def __init__(self, agent: Any, server: Registry, cases: list[Case]) -> None:
        self.agent, self.agent_id, self.server = agent, agent.registered_with_master(), server
        self.tasks = [Workload(case, f"t{number}", server, agent.directory / f"host{number}") for number, case in enumerate(cases)]
        self.frameworks = {user: Batch(agent.master, user, user=user) for user in ("root", "nobody")}
        self.released = {task.name: threading.Event() for task in self.tasks}
        self.heard: set[str] = set()
        self.statuses_before_end: dict[str, int] = {}
        server.script = self.respond

    def respond(self, request: Request) -> Response | None:
        action, _, name = request.path[1:].partition("/")
        task = next((task for task in self.tasks if task.name == name), None)
        if not task:
            return None
        self.heard.add(request.path)
        if action == "gate":
            self.released[name].wait()
        return 500 if task.case.end == "unhealthy" and self.released[name].is_set() else 200, [], b""

    def framework(self, task: Workload) -> Batch:
        return self.frameworks[USERS[task.case.user][0]]

    def statuses(self, task: Workload) -> list[Json]:
        """A check can fail because its task is just ending, so health updates from then on are left out."""
        received = self.framework(task).statuses[task.name]
        count = self.statuses_before_end.get(task.name, len(received))
        return received[:count] + [status for status in received[count:] if status["state"] != "TASK_RUNNING"]

    def has_ended(self, task: Workload) -> bool:
        return any(status["state"] in ENDED for status in self.statuses(task))

    def is_ready(self, task: Workload) -> bool:
        running = any(one["state"] == "TASK_RUNNING" and (task.case.check == "no_check" or one.get("healthy")) for one in self.statuses(task))
        return self.has_ended(task) or (running and bool(self.heard & {f"/gate/{task.name}", f"/ready/{task.name}"}))

    def wait(self, tasks: list[Workload], condition: Callable[[Workload], bool]) -> None:
        """A task that never gets there fails its own test by its outcome, and not the others."""

        def holds() -> bool:
            for framework in self.frameworks.values():
                framework.pump()
            return all(map(condition, tasks))

        with contextlib.suppress(Timeout):
            eventually(holds, 120, interval=0.1)

    def operations(self, framework: Batch, offer: Json) -> list[Json]:
        return [operation for task in self.tasks if self.framework(task) is framework for operation in task.operations(offer)]

    def launch(self) -> None:
        for task in self.tasks:
            task.host_path.mkdir()
            task.host_path.chmod(0o777)
            (task.host_path / "seed").write_text("seeded")
        for framework in self.frameworks.values():
            framework.accept(functools.partial(self.operations, framework))
        self.wait(self.tasks, self.is_ready)

    def end(self, restart: str) -> list[Workload]:
        """Starts the end of the tasks with this value of `restart`, and returns them."""
        tasks = [task for task in self.tasks if task.case.restart == restart]
        for task in tasks:
            self.released[task.name].set()
            if task.case.end != "unhealthy":
                self.statuses_before_end[task.name] = len(self.statuses(task))
            if task.case.end in ("kill", "kill_ignored") and not self.has_ended(task):
                self.framework(task).scheduler.kill(task.name, self.agent_id)
        return tasks

    def play(self) -> None:
        self.launch()
        self.wait(self.end("no_restart"), self.has_ended)
        if any(task.case.restart != "no_restart" for task in self.tasks):
            self.agent.kill()
            self.wait(self.end("ends_while_down"), lambda task: self.has_ended(task) or f"/done/{task.name}" in self.heard)
            self.agent.start(wait=False)
            self.agent.wait_reregistered(180)
            self.end("restart")
        self.wait(self.tasks, self.has_ended)

    def outcome(self, task: Workload) -> Outcome:
        framework_id = self.framework(task).scheduler.framework_id
        sandbox = self.agent.work_dir / f"slaves/{self.agent_id}/frameworks/{framework_id}/executors/{task.name}/runs/latest"
        volumes = {"persistent": self.agent.work_dir / "volumes/roles/dev" / task.name, "parent_path": sandbox / "shared"}
        if task.case.executor == "group":
            sandbox /= f"tasks/{task.name}"
        # A logger may still be writing when the terminal status arrives.
        with contextlib.suppress(Timeout):
            eventually(lambda: all(b"> last" in b"".join(logs(sandbox, name)) for name in ("stdout", "stderr")))
        stdout, stderr = logs(sandbox, "stdout"), logs(sandbox, "stderr")
        once = {status.get("uuid"): status for status in self.statuses(task)}.values()
        statuses: list[Json] = [{key: status[key] for key in ("state", "source", "reason", "message", "healthy") if key in status} for status in once]
        # A persistent volume is unmounted at some time after the terminal status.
        left = {name: file for name, file in files(sandbox).items() if task.case.volume != "persistent" or not name.startswith("vol")}
        volume = files(volumes.get(task.case.volume, task.host_path))
        return Outcome(statuses, reported(stdout), reported(stderr), left, volume, list(map(len, stdout)), b"".join(stderr).decode())

    def close(self) -> None:
        for task in self.tasks:
            self.released[task.name].set()
        for framework in self.frameworks.values():
            framework.scheduler.close()


def agent_flags(target: str, case: Case) -> dict[str, str]:
    """The factors that are settings of the agent. The build of 1.11.0 has no logger module, so it keeps the default logger."""
    logger = LOGROTATE if case.logger == "logrotate" and target == "ours" else {}
    return logger | {"http_command_executor": str(case.executor == "http_command").lower()}


def run(target: str, cases: list[Case], store: pathlib.Path) -> dict[Case, Outcome]:
    """All cases must have the same `agent_flags`."""
    flags = FLAGS | agent_flags(target, cases[0])
    with Registry() as server, linux_agent(None, target, docker_store_dir=store, docker_socket=dockerd.SOCKET, **flags) as site:
        publish(server)
        if target == "upstream":  # its concurrent pulls of images that share a layer can fail
            for image in IMAGE_USERS:
                site.run("true", container(f"{server.address}/{image}"))
        with contextlib.closing(Run(site.agent, server, cases)) as played:
            played.play()
            return {task.case: played.outcome(task) for task in played.tasks}
