"""An agent with modules under a master of its own, and one scheduler that launches tasks on it."""
import json
import pathlib
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from . import http, messages
from .own_cluster import OwnCluster
from .tasks import command_task
from .v1_scheduler import V1Scheduler
from .v1_tasks import MULTI, NO_FILTER
from .waiting import eventually

Json = dict[str, Any]
SECONDS = 60.0
TERMINAL = ["TASK_FINISHED", "TASK_FAILED", "TASK_KILLED", "TASK_LOST", "TASK_DROPPED", "TASK_GONE", "TASK_ERROR"]
FOREVER = "exec sleep 1000"


def library(name: str, **parameters: object) -> Json:
    """The entry of a built-in module in `--modules`."""
    pairs = [{"key": key, "value": str(value)} for key, value in parameters.items()]
    return {"file": "/usr/lib/libmodule.so", "modules": [{"name": name, "parameters": pairs}]}


def with_variables(command: str, **variables: object) -> Json:
    return {"value": command, "environment": {"variables": [{"name": name, "value": str(value)} for name, value in variables.items()]}}


def labels(message: Mapping[str, Any]) -> dict[str, str | None]:
    """Of a task or a status, in the format of either API version."""
    found = message.get("labels", [])
    return {label["key"]: label.get("value") for label in (found.get("labels", []) if isinstance(found, dict) else found)}


def container_of(status: Mapping[str, Any]) -> Json:
    return dict(status["container_status"]["container_id"])


class Node(OwnCluster):
    def __init__(self, daemons: Callable[[Any], Any], **options: Any) -> None:
        super().__init__(daemons, **options)
        self.scheduler = V1Scheduler(self.master.address, name="modules", roles=["dev"], capabilities=MULTI, checkpoint=True).subscribe()
        self.used: set[str] = set()

    def offer(self) -> Json:
        """One that is outstanding and has room for a task."""
        def outstanding() -> Json | None:
            gone = self.used | {event["rescind"]["offer_id"]["value"] for event in self.scheduler.of_type("RESCIND")}
            offers = [offer for event in self.scheduler.of_type("OFFERS") for offer in event["offers"]["offers"]]
            for offer in (offer for offer in offers if offer["id"]["value"] not in gone):
                self.used.add(offer["id"]["value"])
                if any(one["name"] == "cpus" and one["scalar"]["value"] >= 0.5 for one in offer["resources"]):
                    return dict(offer)
                self.scheduler.decline([offer], **NO_FILTER)
            return None
        return dict(eventually(outstanding, SECONDS, "an offer"))

    def launch(self, name: str, command: str | Json = FOREVER, **more: Any) -> None:
        offer = self.offer()
        self.scheduler.launch([offer], [command_task(name, offer, command, **more)], filters=NO_FILTER)

    def launch_group(self, name: str, command: str = FOREVER, **more: Any) -> None:
        """A group of one task, on the default executor `group`."""
        offer = self.offer()
        executor = dict(type="DEFAULT", executor_id={"value": "group"}, framework_id={"value": self.scheduler.framework_id},
                        resources=messages.resources(0.1, 32, 32, role="dev"))
        group = {"executor": executor, "task_group": {"tasks": [command_task(name, offer, command, **more)]}}
        self.scheduler.accept([offer], [{"type": "LAUNCH_GROUP", "launch_group": group}], filters=NO_FILTER)

    def reaches(self, name: str, state: str) -> Json:
        """Acknowledges the task's updates up to that state; any other end fails the test."""
        status = self.scheduler.update_to(name, [state, *TERMINAL], seconds=SECONDS)
        assert status["state"] == state, status
        return dict(status)

    def run(self, name: str, command: str | Json = FOREVER, state: str = "TASK_RUNNING", **more: Any) -> Json:
        self.launch(name, command, **more)
        return self.reaches(name, state)

    def kill(self, name: str) -> Json:
        self.scheduler.kill(name)
        status = self.reaches(name, "TASK_KILLED")
        assert status["source"] == "SOURCE_EXECUTOR", f"the task ran until it was killed: {status}"
        return status

    def states(self, name: str) -> list[str]:
        """Without repeated updates."""
        statuses = [event["update"]["status"] for event in self.scheduler.of_type("UPDATE")]
        return list({status["uuid"]: status["state"] for status in statuses if status["task_id"]["value"] == name and "uuid" in status}.values())

    def sandbox(self, executor: str) -> pathlib.Path:
        return pathlib.Path(next(self.agent.work_dir.glob(f"slaves/*/frameworks/*/executors/{executor}/runs/latest")))

    def container(self, executor: str) -> Json:
        """Its entry in the agent's `/containers`."""
        return dict(next(one for one in http.get_json(self.agent.address, "/containers") if one["executor_id"] == executor))

    def logs(self, text: str) -> None:
        self.agent.wait_logged(text)

    def restart_agent(self, **flags: object) -> None:
        """Returns when the agent has registered again. Its executors get enough time to reconnect on a busy machine."""
        self.stop_agent()
        self.used |= {offer["id"]["value"] for event in self.scheduler.of_type("OFFERS") for offer in event["offers"]["offers"]}
        self.agent.flags.update(flags, executor_reregistration_timeout="8secs")
        self.agent.start(wait=False).wait_registered(SECONDS)

    def end(self) -> None:
        self.scheduler.call("TEARDOWN", expect=None)
        self.scheduler.close()
        if self.agent.alive():
            self.agent.until(lambda: not self.agent.state()["frameworks"], SECONDS, "all executors have ended")


def nodes(daemons: Callable[[Any], Any]) -> Iterator[Callable[..., Node]]:
    """The fixture `node_with`."""
    started: list[Node] = []

    def start(libraries: list[Json], environment: Mapping[str, str] | None = None, **flags: object) -> Node:
        started.append(Node(daemons, environment=environment, modules=json.dumps({"libraries": libraries}), **flags))
        return started[-1]
    yield start
    for node in started:
        node.end()
