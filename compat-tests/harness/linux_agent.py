"""A master and an agent with the Linux launcher, and a framework that runs one task after the other."""

import base64
import contextlib
import itertools
import os
from collections.abc import Iterator, Sequence
from typing import Any

from . import cluster as clusters
from .batch import Batch, Json
from .cgroups import matching, remove_cgroup
from .own_cluster import OwnCluster
from .sim_agent import ENDED
from .tasks import command_task

NUMBERS = itertools.count()


def secret(text: str) -> Json:
    return {"type": "VALUE", "value": {"data": base64.b64encode(text.encode()).decode()}}


class LinuxAgent:
    def __init__(self, agent: Any) -> None:
        self.agent, self.batch = agent, Batch(agent.master, "linux")

    def launch(self, command: str, container: Json | None = None, resources: tuple[Json, ...] = (), check: Json | None = None, **info: object) -> str:
        """Returns the task's name. `info` goes into its CommandInfo."""
        name = f"t{next(NUMBERS)}"

        def operations(offer: Json) -> list[Json]:
            task = command_task(name, offer, {"value": f"({command}) > $MESOS_SANDBOX/out"} | info, container=container, health_check=check)
            task["resources"] += resources
            return [{"type": "LAUNCH", "launch": {"task_infos": [task]}}]

        self.batch.accept(operations)
        return name

    def reaches(self, name: str, state: str) -> Json:
        (status,) = self.batch.wait([name], [state, *ENDED])
        assert status["state"] == state, status
        return status

    def output(self, name: str) -> str:
        return "".join(path.read_text() for path in self.agent.work_dir.glob(f"slaves/*/frameworks/*/executors/{name}/runs/latest/out"))

    def run(self, command: str, container: Json | None = None, **more: Any) -> str:
        """The output of a task that ends well."""
        name = self.launch(command, container, **more)
        self.reaches(name, "TASK_FINISHED")
        return self.output(name)

    def refusal(self, container: Json) -> str:
        """The message of a task that cannot be launched."""
        return str(self.reaches(self.launch("true", container), "TASK_FAILED")["message"])

    def kill(self, name: str) -> None:
        self.batch.scheduler.kill(name, self.agent.registered_with_master())
        self.reaches(name, "TASK_KILLED")

    def until_idle(self) -> None:
        def idle() -> bool:
            self.batch.pump()
            return not self.agent.state()["frameworks"]

        self.agent.until(idle, 30, "all containers have ended")

    def logs(self, text: str) -> None:
        self.agent.wait_logged(text)

    def restart(self, **flags: object) -> None:
        self.agent.restart(**flags)


@contextlib.contextmanager
def linux_agent(environment: dict[str, str] | None = None, target: str = "ours", prefix: Sequence[str] = (), **flags: Any) -> Iterator[LinuxAgent]:
    """The agent is of `target`, and runs under the command `prefix`. Leaves no process, mount or cgroup behind."""
    root = f"compat-linux-{os.getpid()}-{next(NUMBERS)}"
    usual: Json = {"launcher": "linux", "isolation": "filesystem/linux", "cgroups_root": root}
    kind = clusters.OracleAgent if target == "upstream" else clusters.OurAgent
    started: list[clusters.Daemon] = []

    def take(daemon: Any) -> None:
        started.append(daemon)
        if isinstance(daemon, kind):
            daemon.flags.setdefault("fetcher_cache_dir", daemon.directory / "cache")
            daemon.enter = [*daemon.enter, *prefix]
            daemon.directory.chmod(0o755)

    try:
        made = LinuxAgent(OwnCluster(take, agent_class=kind, environment=environment, **usual | flags).agent)
        with contextlib.closing(made.batch.scheduler):
            yield made
    finally:
        for daemon in reversed(started):
            daemon.kill()
            daemon.reap()
            daemon.remove()
        for group in sorted(matching(f"{root}/**/"), reverse=True):
            if group.exists():
                remove_cgroup(group)
