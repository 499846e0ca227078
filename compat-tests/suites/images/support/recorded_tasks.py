"""Runs the tasks of `captures/executors`, and describes the results in that capture's form."""

import json
import pathlib
import re
import socket
import subprocess
import tarfile
import time
from typing import Any

from harness import cluster as clusters
from harness import messages, plain_image
from harness.batch import Batch, Json
from harness.docker_tasks import container
from harness.images import forge
from harness.ports import free_port

CAPTURE = clusters.REPOSITORY / "compat-tests/captures/executors"
CASES = json.loads((CAPTURE / "tasks.json").read_text())
PREFIXES = {"command": "cmd", "command_with_image": "img"}
KILL_AFTER = 3
ID = r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}(-S?\d+)?"


def with_user(directory: pathlib.Path) -> list[str]:
    """Runs a command in a mount namespace that has the user `app`."""
    (directory / "passwd").write_text("root:x:0:0::/root:/bin/sh\napp:x:1234:1234::/:/bin/sh\n")
    (directory / "group").write_text("root:x:0:\napp:x:1234:\nextra:x:1235:app\n")

    script = """mount --bind "$0/passwd" /etc/passwd; mount --bind "$0/group" /etc/group
                mount --make-rshared /; umask 022; exec "$@" </dev/null"""
    return ["unshare", "--mount", "sh", "-ec", script, str(directory)]


def image_flags(directory: pathlib.Path) -> Json:
    isolators = ["cgroups/cpu", "cgroups/mem", "volume/sandbox_path", "namespaces/pid", "disk/du"]
    flags = plain_image.flags(directory, *isolators)

    names = subprocess.check_output([plain_image.BUSYBOX, "--list"], text=True).split()
    links = [(f"bin/{name}", tarfile.SYMTYPE, "busybox") for name in names if name != "busybox"]
    program = ("bin/busybox", tarfile.REGTYPE, plain_image.BUSYBOX.read_bytes())
    users = ("etc/passwd", tarfile.REGTYPE, b"root:x:0:0::/:/bin/sh\n")
    forge(directory, "plain", program, users, *links, config={"Env": ["PATH=/bin", "FROM_IMAGE=1"]})
    return flags


def write_downloads(directory: pathlib.Path) -> None:
    with tarfile.open(directory / "a.tar", "w") as archive:
        for name, kind in ("d", tarfile.DIRTYPE), ("d/f", tarfile.REGTYPE):
            entry = tarfile.TarInfo(name)
            entry.type = kind
            entry.mode = 0o755
            archive.addfile(entry)

    (directory / "run.sh").write_text("true\n")
    for name in "a.tar", "run.sh":
        (directory / name).chmod(0o644)


def status_line(status: Json) -> str:
    health = {True: "healthy", False: "UNHEALTHY", None: ""}[status.get("healthy")]
    source = status["source"].removeprefix("SOURCE_")
    check = dict(sorted(status.get("check_status", {}).items(), reverse=True))

    words = [
        status["state"].removeprefix("TASK_"),
        health,
        status.get("reason", "").removeprefix("REASON_"),
        "" if source == "EXECUTOR" else source,
        check,
        re.sub(ID, "#", status.get("message", "")),
    ]
    return " ".join(str(word) for word in words if word)


def field_paths(value: Any, path: str = "") -> set[str]:
    if isinstance(value, list):
        return {found for item in value for found in field_paths(item, path)}
    if isinstance(value, dict):
        return {found for key in value for found in field_paths(value[key], f"{path}.{key}")}
    return {path[1:]}


class Replay:
    """All cases that were recorded for one kind of task."""

    def __init__(self, agent: Any, kind: str) -> None:
        self.agent = agent
        self.kind = kind
        self.cases = [case for case in CASES if kind in CASES[case]["recorded"]]
        user = "app" if kind.endswith("with_image") else "root"
        self.batch = Batch(agent.master, "recorded", user=user)
        self.closed_port = free_port()
        self.running_since: dict[str, float] = {}
        self.to_kill = {self.name(case) for case in self.cases if case.startswith("K-")}

    def name(self, case: str) -> str:
        return f"{PREFIXES.get(self.kind, 'task')}-{case}"

    def run(self) -> None:
        write_downloads(self.agent.directory)
        self.batch.accept(lambda offer: [self.launch(case, offer) for case in self.cases])
        self.batch.wait(map(self.name, self.cases), meanwhile=self.kill_due_tasks)

    def launch(self, case: str, offer: Json) -> Json:
        text = json.dumps(CASES[case]["task"]).replace("31100", str(self.closed_port))
        # On a busy machine, the case `zero` could end before its health check kills it.
        text = text.replace('"sleep 9"', '"sleep 100"')
        task = json.loads(text.replace("/DIR", str(self.agent.directory)))

        name = self.name(case)
        resources = messages.resources(1, 256, 64, role="dev")
        task.update(name=name, task_id={"value": name}, agent_id=offer["agent_id"])
        task["resources"] = resources
        if self.kind == "docker":
            task["container"] = container()
        elif self.kind.endswith("with_image"):
            task["container"] = plain_image.IN_IMAGE

        if not self.kind.startswith("group"):
            return {"type": "LAUNCH", "launch": {"task_infos": [task]}}

        executor = {"type": "DEFAULT", "executor_id": {"value": name}, "resources": resources}
        executor["framework_id"] = offer["framework_id"]
        group = {"executor": executor, "task_group": {"tasks": [task]}}
        return {"type": "LAUNCH_GROUP", "launch_group": group}

    def kill_due_tasks(self) -> None:
        now = time.monotonic()
        for name in [name for name in self.to_kill if "TASK_RUNNING" in self.batch.states(name)]:
            if now - self.running_since.setdefault(name, now) >= KILL_AFTER:
                self.batch.scheduler.kill(name)
                self.to_kill.remove(name)

    def result(self, case: str) -> dict[str, list[str]]:
        # The agent repeats a status whose acknowledgement is late.
        received = self.batch.statuses[self.name(case)]
        statuses = {status.get("uuid"): status for status in received}.values()

        found = {"statuses": [status_line(status) for status in statuses]}
        for status in statuses:
            fields = found.setdefault(f"fields of {status['state']}", [])
            fields += sorted(field_paths(status) - set(fields))
        return found | {file: self.lines(case, file) for file in ("stdout", "seen")}

    def lines(self, case: str, file: str) -> list[str]:
        name = self.name(case)
        below = f"tasks/{name}/" if self.kind.startswith("group") else ""
        pattern = f"slaves/*/frameworks/*/executors/{name}/runs/latest/{below}{file}"
        text = "".join(path.read_text() for path in self.agent.work_dir.glob(pattern))

        host = re.escape(socket.gethostname())
        for variable, fixed in [
            (rf"{re.escape(str(self.agent.work_dir))}/\S+?/runs/{ID}", "SANDBOX"),
            (ID, "#"),
            (rf":{self.agent.port}\b", ":26001"),
            (r"127\.0\.0\.1", "AGENT_IP"),
            (r"pipe:\[\d+\]", "pipe:[#]"),
            (r"/proc/\d+/", "/proc/#/"),
            ("ROLE=dev", "ROLE=web"),
            (f"HOSTNAME={host}", "HOSTNAME=HOST"),
            (f"(?m)^{host}$", ""),
        ]:
            text = re.sub(variable, fixed, text)
        return [line.strip() for line in text.splitlines() if line.strip()]
