"""Tasks for agents with real executors."""
import base64
import json
import shlex
import sys

from . import messages
from .cluster import REPOSITORY


def command_task(name, offer, command, cpus=0.1, mem=32, role=None, **more):
    """A task for the command executor; `command` is shell text or a CommandInfo."""
    role = role or (offer.get("allocation_info") or {}).get("role")
    agent = {"agent_id": offer["agent_id"]} if "agent_id" in offer else {"slave_id": offer["slave_id"]}
    return dict(dict(name=name, task_id={"value": name}, command={"value": command} if isinstance(command, str) else command,
                     resources=messages.resources(cpus, mem, role=role), **agent), **more)


def custom_task(name, offer, framework_id, program, executor_id="custom", cpus=0.1, mem=32, role=None, states=None, **executor):
    """A task for programs/<program>."""
    role = role or (offer.get("allocation_info") or {}).get("role")
    path = REPOSITORY / "compat-tests/programs" / program
    info = dict(dict(executor_id={"value": executor_id}, framework_id={"value": framework_id}, name="custom executor", source="compat",
                     command={"value": f"exec {shlex.quote(sys.executable)} {shlex.quote(str(path))}"},
                     resources=messages.resources(0.1, 32, role=role)), **executor)
    task = command_task(name, offer, "", cpus, mem, role, executor=info)
    del task["command"]
    if states is not None:
        task["data"] = base64.b64encode(json.dumps({"states": states}).encode()).decode()
    return task
