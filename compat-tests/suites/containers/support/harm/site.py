"""A master, an agent and its disks, which many cases share."""

import contextlib
import functools
import itertools
import json
import os
import pathlib
import subprocess
from collections.abc import Iterator
from typing import Any

from harness import cgroups, dockerd, messages
from harness.batch import Json
from harness.cluster import scratch
from harness.own_cluster import OwnCluster
from harness.takeover import BUILDS
from harness.tasks import command_task
from harness.waiting import eventually

from . import images
from .cases import Case
from .framework import Framework
from .writer import PATIENCE, Writer

VOLUME_MB = 8.0
RESERVED = {"reservations": [{"type": "STATIC", "role": "dev"}]}
MASTER_FLAGS = {"agent_reregister_timeout": "10mins", "max_agent_ping_timeouts": 40}
FLAGS: Json = {
    "launcher": "linux",
    "registration_backoff_factor": "10ms",
    "containerizers": "docker,mesos",
    "docker_socket": dockerd.SOCKET,
    "docker_kill_orphans": "false",  # several agents share the daemon
    "executor_registration_timeout": "5mins",
    "executor_reregistration_timeout": "15secs",
}


def cgroups_root(directory: pathlib.Path) -> str:
    return f"compat-{os.getpid()}-{directory.name}"


def source_of(case: Case, directory: pathlib.Path) -> Json:
    """The field `source` of the case's disk, if it has one."""
    if case.disk == "PATH":
        return {"source": {"type": "PATH", "path": {"root": str(directory / "path")}}}
    if case.disk == "MOUNT":
        return {"source": {"type": "MOUNT", "mount": {"root": str(directory / case.name)}}}
    return {}


def make_disks(cases: list[Case], directory: pathlib.Path) -> list[Json]:
    """Each case adds its own room. The agent merges that of the root disk and the PATH disk."""
    disks = []
    for case in cases:
        source = source_of(case, directory)
        disks.append(messages.scalar("disk", VOLUME_MB, **RESERVED))
        if source:
            disks[-1]["disk"] = source

        if case.disk == "MOUNT":
            root = directory / case.name
            root.mkdir()
            subprocess.run(["mount", "-t", "tmpfs", "none", root], check=True)
    return disks


class Site(OwnCluster):
    """`build` is the agent's, and changes with a switch."""

    def __init__(
        self,
        started: list[Any],
        directory: pathlib.Path,
        target: str,
        build: str,
        cases: list[Case],
        flags: Json,
    ) -> None:
        self.started, self.build, self.directory = started, build, directory

        resources = messages.resources(64, 65536, 65536) + make_disks(cases, self.directory)
        self.flags: Json = FLAGS | flags | {
            "resources": json.dumps(resources),
            "cgroups_root": cgroups_root(directory),
            "fetcher_cache_dir": self.directory / "cache",
        }
        if cases[0].isolators == "linux":
            self.flags |= images.mesos_flags(self.directory)
        if images.WITH_PODMAN:
            self.flags["docker"] = "podman"

        agent_class = functools.partial(BUILDS[build], directory=self.directory)
        super().__init__(
            started.append, target, MASTER_FLAGS, agent_class=agent_class, **self.flags
        )
        self.framework = Framework(self.master.address)
        self.await_valid_offers()

    def replace_agent(self, build: str) -> None:
        self.stop_agent()
        place: Json = {"port": self.agent.port, "directory": self.directory}
        self.agent = BUILDS[build](self.master.address, self.flags, **place)
        self.build = build
        self.started.append(self.agent)

        self.agent.start(wait=False)
        assert self.agent.wait_registered(PATIENCE) == self.agent_id
        self.await_valid_offers()

    def await_valid_offers(self) -> None:
        """The master rescinds an agent's first offers when the agent completes its report."""
        offer = {"agent_id": {"value": self.agent_id}}
        for attempt in itertools.count():
            name = f"probe-{len(self.started)}-{attempt}"
            task = command_task(name, offer, "true", role="dev")
            self.framework.accept([{"type": "LAUNCH", "launch": {"task_infos": [task]}}])

            status = self.framework.await_end(name)
            if status["state"] == "TASK_FINISHED":
                return
            assert status["state"] == "TASK_DROPPED" and attempt < 5, status

    def latest_run(self, root: str, executor: str) -> pathlib.Path:
        """With the root `.` it is the executor's sandbox, and with `meta` its checkpoints."""
        agent = self.agent.work_dir / root / "slaves" / self.agent_id
        framework = agent / "frameworks" / self.framework.scheduler.framework_id
        return framework / "executors" / executor / "runs/latest"

    def is_launched(self, task: str, executor: str) -> bool:
        """Whether the task runs, and would survive a restart of the agent."""
        states = [status["state"] for status in self.framework.statuses(task)]
        # An executor in Docker can run before this file exists.
        pid_file = self.latest_run("meta", executor) / "pids/forked.pid"
        return "TASK_RUNNING" in states and pid_file.exists()

    def find_writer(self, role: str, executor: str) -> Writer | None:
        """As soon as its command has started."""
        run = self.latest_run(".", executor)
        for sandbox in [run, *run.glob("containers/*")]:
            if (sandbox / f"{role}.replies").exists():
                return Writer(role, executor, sandbox.resolve())
        return None

    def end_all_containers(self) -> None:
        self.framework.scheduler.call("TEARDOWN")
        eventually(lambda: not self.agent.state()["frameworks"], PATIENCE, "all have ended", 0.5)

    def log_lines(self, name: str) -> list[str]:
        """What the agents have logged about a case."""
        files = sorted(self.directory.glob("stderr*"), key=lambda file: file.stat().st_mtime)
        lines = (line for file in files for line in file.read_text(errors="replace").splitlines())
        about_case = (line for line in lines if f"{name}-" in line)
        return [line[:400] for line in about_case if "checkpointed resources" not in line]


@contextlib.contextmanager
def open_site(target: str, build: str, cases: list[Case], **flags: str) -> Iterator[Site]:
    """Leaves no process, mount or cgroup behind. `flags` are further ones of the agent."""
    started: list[Any] = []
    directory = scratch("harm")
    directory.chmod(0o755)
    try:
        site = Site(started, directory, target, build, cases, flags)
        with contextlib.closing(site.framework.scheduler):
            yield site
    finally:
        for daemon in reversed(started):
            daemon.kill()
            daemon.reap()
        for daemon in reversed(started):
            if os.environ.get("COMPAT_KEEP"):
                daemon.unmount()
            else:
                daemon.remove()

        for group in sorted(cgroups.matching(f"{cgroups_root(directory)}/**/"), reverse=True):
            if group.exists():
                cgroups.remove_cgroup(group)
