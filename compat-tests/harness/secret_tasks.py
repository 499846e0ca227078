"""Tasks with secret references, and a search for values that have leaked."""

import base64
import contextlib
import os
import pathlib
from typing import Any

from . import http, messages
from .batch import Json
from .linux_agent import NUMBERS, LinuxAgent
from .plugins import modules
from .tasks import command_task


def built_in(flag: str, name: str, **parameters: object) -> dict[str, str]:
    """The agent's flags for one built-in module."""
    listed = [{"key": key, "value": str(value)} for key, value in parameters.items()]
    return {flag: name, "modules": modules({"modules": [{"name": name, "parameters": listed}]})}


def reference(name: str, key: str | None = None) -> Json:
    return {"type": "REFERENCE", "reference": {"name": name} | ({"key": key} if key else {})}


def environment(**secrets: Json) -> Json:
    return {"variables": [{"name": name, "type": "SECRET", "secret": secret} for name, secret in secrets.items()]}


def read(site: LinuxAgent, name: str, key: str | None = None) -> str:
    """The value that a task gets for a reference."""
    return site.run('printf %s "$S"', environment=environment(S=reference(name, key)))


def failure(site: LinuxAgent, name: str, key: str | None = None) -> str:
    """The message of a task whose reference cannot be resolved."""
    return str(site.reaches(site.launch("true", environment=environment(S=reference(name, key))), "TASK_FAILED")["message"])


def launch_group(site: LinuxAgent, command: Json, executor: Json | None = None, **more: Any) -> str:
    """Launches a task with the default executor; returns the name of both."""
    name = f"t{next(NUMBERS)}"
    info: Json = {"type": "DEFAULT", "executor_id": {"value": name}, "framework_id": {"value": site.batch.scheduler.framework_id}}
    info |= {"resources": messages.resources(0.1, 32, 1, role="dev")} | (executor or {})

    def operations(offer: Json) -> list[Json]:
        return [{"type": "LAUNCH_GROUP", "launch_group": {"executor": info, "task_group": {"tasks": [command_task(name, offer, command, **more)]}}}]

    site.batch.accept(operations)
    return name


def leaks(site: LinuxAgent, value: str) -> list[str]:
    """The files of the agent, endpoints and status updates that contain `value`. The file `out` of a task does not count."""
    site.batch.pump()
    places = {"statuses": repr(site.batch.statuses).encode()}
    places |= {f"data of {name}": b"".join(base64.b64decode(one.get("data", "")) for one in all_) for name, all_ in site.batch.statuses.items()}
    places |= {address: http.get(address, "/state").text.encode() for address in (site.agent.address, site.agent.master)}
    for directory, _, names in os.walk(site.agent.directory):
        for path in (pathlib.Path(directory, name) for name in names if name != "out"):
            with contextlib.suppress(OSError):
                places[str(path)] = path.read_bytes() if path.is_file() and not path.is_symlink() else b""
    return [place for place, content in places.items() if value.encode() in content or base64.b64encode(value.encode()) in content]


def file_resolver(directory: pathlib.Path, per_role: str = "false") -> dict[str, str]:
    return built_in("secret_resolver", "mesos_FileSecretResolver", directory=directory, per_role=per_role)
