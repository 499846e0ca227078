"""Tasks whose output goes through a container logger."""

import pathlib
from typing import Any

from .batch import Json
from .linux_agent import NUMBERS
from .tasks import command_task
from .waiting import eventually

GATE = "until [ -e $MESOS_SANDBOX/go ]; do sleep 0.05; done"


def start(site: Any, command: str | Json, container: Json | None = None, **info: Any) -> tuple[str, pathlib.Path]:
    """Returns the name and sandbox of a running task."""
    task, more = f"t{next(NUMBERS)}", {"container": container} if container else {}
    site.batch.accept(lambda offer: [{"type": "LAUNCH", "launch": {"task_infos": [command_task(task, offer, {"value": command} | info, **more)]}}])
    site.reaches(task, "TASK_RUNNING")
    return task, sandbox_of(site, task)


def sandbox_of(site: Any, task: Any) -> pathlib.Path:
    return next(site.agent.work_dir.glob(f"slaves/*/frameworks/*/executors/{task}/runs/latest")).resolve()


def write_while_the_agent_is_down(site: Any, task: Any, sandbox: Any, has_arrived: Any) -> None:
    """The task waits at GATE."""
    site.agent.kill()
    (sandbox / "go").touch()
    eventually(has_arrived, 60, "output arrives without an agent")
    site.restart()
    site.reaches(task, "TASK_FINISHED")
