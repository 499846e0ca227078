"""An HTTP authenticator and an authorizer as plug-ins, and tasks that must survive their outages."""

import base64
import contextlib
import json
import pathlib
from collections.abc import Iterator
from typing import Any

from . import cluster as clusters
from . import http, messages
from .plugins import Plugin, write_atomically
from .tasks import command_task
from .v1_scheduler import V1Scheduler
from .v1_tasks import MULTI
from .waiting import eventually

Json = dict[str, Any]

PASSWORD = "open-sesame"
AGENT_FLAGS = {"registration_backoff_factor": "10ms", "executor_reregistration_timeout": "10secs"}
EVERYTHING = [{"allow": True, "actions": ["*"], "any_object": True}]

#: Accepts any name with PASSWORD. `X-Group` becomes a claim, `X-Answer` replaces the answer, and `X-Hold` names a file to wait for.
AUTHENTICATOR = f"""
    import base64, json

    def Authenticate(request, context):
        headers = request.headers
        while "x-hold" in headers and not (DIRECTORY / headers["x-hold"]).exists():
            time.sleep(0.02)
        if "x-answer" in headers:
            return json.loads(headers["x-answer"])
        scheme, _, encoded = headers.get("authorization", "").partition(" ")
        name, _, password = base64.b64decode(encoded).decode().partition(":") if scheme == "Basic" else ("", "", "")
        if name == "quoted":
            context.abort(grpc.StatusCode.INVALID_ARGUMENT, f"cannot check {{password}} in {{encoded}}")
        if password != "{PASSWORD}":
            return dict(unauthorized=dict(challenges=[f'Example realm="{{request.realm}}"'], body="who are you?"))
        claims = dict(group=headers["x-group"]) if "x-group" in headers else dict()
        return dict(principal=dict(value=name, claims=claims))
"""

#: Looks up the claim `group`, or else the name, in the file that `set_policy` writes.
AUTHORIZER = """
    import json

    def GetPermissions(request, context):
        policy = json.loads((DIRECTORY / "policy").read_text())
        key = request.principal.claims.get("group", request.principal.value)
        return dict(rules=policy["rules"].get(key, policy["others"]), lifetime_seconds=policy["lifetime"])
"""


def authenticator(directory: pathlib.Path, deadline: str = "60secs") -> Plugin:
    return Plugin(directory, "org_example_authenticator", ["HTTP_AUTHENTICATOR"], AUTHENTICATOR, deadline=deadline)


def authorizer(directory: pathlib.Path, deadline: str = "60secs") -> Plugin:
    plugin = Plugin(directory, "org_example_authorizer", ["AUTHORIZER"], AUTHORIZER, deadline=deadline)
    set_policy(plugin)
    return plugin


def set_policy(plugin: Plugin, rules: Json | None = None, others: list[Json] = EVERYTHING, lifetime: float = 0) -> None:
    write_atomically(plugin.directory / "policy", json.dumps({"rules": rules or {}, "others": others, "lifetime": lifetime}))


def rule(allow: bool, actions: str, *objects: str) -> Json:
    return {"allow": allow, "actions": actions.split()} | ({"objects": list(objects)} if objects else {"any_object": True})


def login(name: str, password: str = PASSWORD) -> dict[str, str]:
    return {"Authorization": "Basic " + base64.b64encode(f"{name}:{password}".encode()).decode()}


def subscribe_status(scheduler: V1Scheduler) -> int:
    """The status of a SUBSCRIBE, whose connection is closed at once."""
    call = {"type": "SUBSCRIBE", "subscribe": {"framework_info": scheduler.framework}}
    if "id" in scheduler.framework:
        call["framework_id"] = scheduler.framework["id"]
    with http.Connection(scheduler.master) as connection:
        connection.send("POST", scheduler.path, [("Content-Type", "application/json")], json.dumps(call).encode())
        return int(connection.head().status)


def launch_master(master: clusters.OurMaster) -> None:
    """Starts a master and waits until it leads, without a request that needs a plug-in."""
    flags = {"registry": "in_memory", "hostname": "localhost", "ip": "127.0.0.1", "port": master.port, "work_dir": master.work_dir} | master.flags
    master.spawn([master.program, *(f"--{name}={value}" for name, value in flags.items())], clusters.plain_environment())
    master.until_up(lambda: "agents from the registry" in master.log(), 60, "has recovered")


def restart_agent(agent: clusters.OurAgent, master: clusters.Daemon) -> None:
    """Kills and starts the agent, and waits until it has recovered and reregistered."""
    agent.kill()
    agent.start(wait=False)
    agent.until(lambda: "Received reregister agent message" in master.log(), 90, "is back")
    agent.wait_registered(60)


@contextlib.contextmanager
def stopping(*daemons: clusters.Daemon) -> Iterator[None]:
    """Ends the daemons and their tasks. Their directories are kept if the test fails."""
    try:
        yield
    finally:
        for daemon in daemons:
            daemon.stop()
            daemon.reap()
    for daemon in daemons:
        daemon.remove()


def token_flags(directory: pathlib.Path) -> Json:
    """Agent flags with which all executors use tokens."""
    write_atomically(directory / "key", "the key of the executors", 0o600)
    switches = ("authenticate_http_executors", "authenticate_http_readwrite", "http_command_executor")
    return dict.fromkeys(switches, "true") | {"jwt_secret_key": directory / "key"}


class Workload:
    """A pod and a command task. Each has a command health check that adds a line to a file."""

    NAMES = ("pod", "command")

    def __init__(self, master: clusters.Daemon, directory: pathlib.Path) -> None:
        self.directory = directory
        self.scheduler = V1Scheduler(master.address, roles=["dev"], capabilities=MULTI, checkpoint=True, failover_timeout=600).subscribe()
        offers = self.scheduler.offers(seconds=60)
        pod, command = (self.task(name, offers[0]) for name in self.NAMES)
        executor = {"type": "DEFAULT", "executor_id": {"value": "pod"}, "framework_id": {"value": self.scheduler.framework_id}}
        executor["resources"] = messages.resources(0.1, 32, 32, role="dev")
        group = {"type": "LAUNCH_GROUP", "launch_group": {"executor": executor, "task_group": {"tasks": [pod]}}}
        self.scheduler.accept(offers, [group, {"type": "LAUNCH", "launch": {"task_infos": [command]}}])
        self.containers = {}
        for name in self.NAMES:
            healthy = next(status for status in self.scheduler.acknowledged(name, seconds=60) if status.get("healthy"))
            self.containers[name] = healthy["container_status"]["container_id"]

    def task(self, name: str, offer: Json) -> Json:
        check = {"type": "COMMAND", "command": {"value": f"echo >> {self.directory}/{name}.checks"}, "delay_seconds": 0, "interval_seconds": 0.3}
        check |= {"timeout_seconds": 60, "grace_period_seconds": 0, "consecutive_failures": 3}
        return dict(command_task(name, offer, f"echo $$ > {self.directory}/{name}.pid; exec sleep 1000", health_check=check))

    def wait_for_checks(self, *names: str) -> None:
        """Waits until each of these tasks has had two more health checks."""
        for file in (self.directory / f"{name}.checks" for name in names):
            wanted = file.stat().st_size + 2
            eventually(lambda file=file, wanted=wanted: file.stat().st_size >= wanted, 60, f"{file.name} grows")

    def assert_unharmed(self) -> None:
        """Both first processes still run, and end only when the framework kills them."""
        for name in self.NAMES:
            pid = eventually((self.directory / f"{name}.pid").read_text).strip()
            assert pathlib.Path(f"/proc/{pid}/comm").read_text() == "sleep\n"
        states = {event["update"]["status"]["state"] for event in self.scheduler.of_type("UPDATE")}
        assert states <= {"TASK_STARTING", "TASK_RUNNING"}
        for name in self.NAMES:
            self.scheduler.kill(name)
        for name in self.NAMES:
            self.scheduler.update_to(name, "TASK_KILLED", seconds=60)
        self.scheduler.close()
