"""What the framework does before, during and after the trouble, and the facts that result.

A fact is worded so that "yes" is good. After the recovery, the workload waits until every fact is
decided, so a fact does not say how fast something was.
"""

import contextlib
import time
import urllib.request
from collections.abc import Callable

from harness.batch import Json
from harness.docker_tasks import container
from harness.own_cluster import OwnCluster
from harness.plain_image import IN_IMAGE

from . import tasks
from .cells import Facts
from .framework import ROLE, Framework, Launch
from .host import Host
from .names import USER
from .troubles import Trouble

IN_DOCKER = container(network="HOST")
WITH_POD_VOLUME = {"type": "MESOS", "volumes": [tasks.POD_VOLUME]}
PATIENCE = 120

#: The ports of the services. The name of a task is also its name in the facts.
SERVICES = {
    "http-service": 8001,
    "tcp-service": 8002,
    "command-service": 8003,
    "image-service": 8004,
    "docker-service": 8005,
    "pod-http-service": 8006,
    "pod-command-service": 8007,
}
#: These have no checks, and should also run to the end.
UNCHECKED = ["database", "idle-docker-task"]
#: These get one KILL during the trouble.
VICTIMS = ["victim", "docker-victim", "moved-database"]


class Workload:
    def __init__(self, host: Host, trouble: Trouble) -> None:
        self.host, self.trouble = host, trouble
        self.framework = Framework(host.master.address)
        self.facts: Facts = {}
        self.pids: dict[str, int | None] = {}
        self.jobs: list[str] = []
        self.rows_at_recovery = 0
        self.volume_jobs = [f"volume-job-{number}" for number in range(trouble.new_volumes)]

    def run(self) -> Facts:
        self.before()

        self.framework.log("--- the trouble begins")
        with self.trouble.cause(self.host):
            self.during()
        self.framework.log("--- the trouble is over")

        self.after()
        self.note_services()
        self.note_ends()
        self.note_databases()
        return self.facts

    def before(self) -> None:
        self.launch_services()
        self.launch_store("store-1", create=True)

        plain, with_images = self.host.plain, self.host.with_images
        self.launch(plain, tasks.sick("sick-task"))
        self.launch(plain, tasks.long_job("long-job"))
        self.launch(plain, tasks.script("victim", tasks.IDLE))
        self.launch(plain, tasks.database("database", USER), "database", create=True)
        self.launch(with_images, tasks.database("moved-database"), "moved", create=True)
        for name in ("idle-docker-task", "docker-victim"):
            self.launch(with_images, tasks.script(name, tasks.IDLE, container=IN_DOCKER))

        checked = [*SERVICES, "sick-task"]
        unchecked = [*UNCHECKED, *VICTIMS, "long-job", "store-1-database", "store-1-sidecar"]
        databases = ["database", "moved-database", "store-1-database"]

        def has_started() -> bool:
            assert not any(map(self.framework.end_of, checked + unchecked)), "a task has ended"
            return (
                all(map(self.framework.is_healthy, checked))
                and all(map(self.framework.is_running, unchecked))
                and all(map(tasks.acknowledged, databases))
            )

        assert self.wait(has_started, 2 * PATIENCE), "the workload did not start"

        self.pids = {name: self.host.process_of(name) for name in checked + unchecked}
        assert all(self.pids.values()), self.pids

    def during(self) -> None:
        end = time.monotonic() + self.trouble.seconds
        self.end_tasks()

        # The agent drops a launch that has waited for a minute. This pause keeps the launches well
        # below that in a trouble of 45 s.
        self.pause(min(10, self.trouble.seconds))
        self.launch_jobs("during")
        self.launch(self.host.with_images, tasks.database("database-during"), "moved")
        for name in self.volume_jobs:
            self.launch(self.host.plain, tasks.job(name), name, create=True)

        self.pause(end - time.monotonic())
        outstanding = ["sick-task", *VICTIMS, *self.jobs, *self.volume_jobs]
        self.wait(lambda: self.have_ended(outstanding), self.trouble.extra_seconds)

        self.note_of_executors("sick-task ended during the trouble", self.is_gone("sick-task"))
        for name in ("victim", "docker-victim"):
            self.facts[f"KILL ended {name} during the trouble"] = self.is_gone(name)
        self.facts["root-job-during ran during the trouble"] = bool(tasks.lines("root-job-during"))

    def end_tasks(self) -> None:
        """Tasks become sick, finish and are killed."""
        tasks.SICK.touch()
        tasks.FINISH.touch()
        for name in VICTIMS:
            self.framework.kill(name)

    def after(self) -> None:
        recovered = time.monotonic()
        self.rows_at_recovery = tasks.acknowledged("database")
        self.wait(lambda: all(one.registered_with_master() for one in self.host.agents), PATIENCE)

        self.launch_jobs("after")
        for name in ("store-1-database", "store-1-sidecar"):
            self.framework.kill(name)
        self.launch_store("store-2")
        self.jobs.append("volume-job-after")
        self.launch(self.host.plain, tasks.job("volume-job-after"), "later", create=True)
        self.move_database_again()

        ending = ["sick-task", "long-job", *VICTIMS, *self.jobs, *self.volume_jobs]
        self.wait(
            lambda: (
                self.have_ended(ending)
                and all(map(self.has_written_or_ended, ["database-after", "store-2-database"]))
                and self.is_decided("store-2-sidecar", self.framework.is_running)
            ),
            PATIENCE,
        )

        # Checks that failed during the trouble can still end a task.
        self.pause(recovered + 3 * tasks.CHECK_INTERVAL - time.monotonic())
        is_healthy = self.framework.is_healthy
        self.wait(lambda: all(self.is_decided(name, is_healthy) for name in SERVICES), PATIENCE)

    def move_database_again(self) -> None:
        """The volume must be usable whatever became of the launch during the trouble."""
        self.wait(lambda: self.has_written_or_ended("database-during"), PATIENCE)
        self.facts["database-during runs with its rows"] = self.has_succeeded(
            "database-during", ["moved-database"]
        )

        self.framework.kill("database-during")
        self.launch(self.host.with_images, tasks.database("database-after"), "moved")

    def note_services(self) -> None:
        for name in UNCHECKED:
            self.facts[f"{name} kept its process"] = self.has_kept_its_process(name)

        for name, port in SERVICES.items():
            self.note_of_executors(f"{name} kept its process", self.has_kept_its_process(name))
            self.note_of_executors(f"{name} is healthy", self.framework.is_healthy(name))
            self.note_of_executors(f"{name} still logs", self.logs_a_request(name, port))

        self.facts["the agents kept their processes"] = not self.host.exits
        self.facts["nothing crashed"] = not self.host.has_crashes()

    def note_ends(self) -> None:
        end_of = self.framework.end_of
        self.note_of_executors("sick-task was killed", self.was_killed("sick-task"))
        for name in VICTIMS:
            self.facts[f"KILL ended {name}"] = self.was_killed(name)
        for name in ("long-job", *self.jobs):
            self.facts[f"{name} finished"] = end_of(name) == "TASK_FINISHED"

        jobs = self.jobs + self.volume_jobs
        ended = [name for name in self.framework.statuses if end_of(name)]
        dropped = [name for name in jobs if end_of(name) == "TASK_DROPPED"]
        self.facts |= {
            "every job on a new volume finished": all(
                end_of(name) == "TASK_FINISHED" for name in self.volume_jobs
            ),
            "every job got a terminal status": self.have_ended(jobs),
            "no job ran twice": all(len(tasks.lines(name)) <= 1 for name in jobs),
            "no dropped job ran": not any(map(tasks.lines, dropped)),
            "no ended task has a process": self.wait(lambda: all(map(self.is_gone, ended)), 20),
        }

    def note_databases(self) -> None:
        self.facts["database writes again"] = self.wait(
            lambda: tasks.acknowledged("database") > self.rows_at_recovery, 20
        )
        self.facts["database has every acknowledged row"] = self.has_rows(
            self.host.plain, "database", ["database"]
        )

        earlier = ["moved-database", "database-during"]
        self.facts["database-after runs with its rows"] = self.has_succeeded(
            "database-after", earlier
        )
        self.facts["the moved volume has every acknowledged row"] = self.has_rows(
            self.host.with_images, "moved", [*earlier, "database-after"]
        )

        has_rows = self.has_succeeded("store-2-database", ["store-1-database"])
        self.facts["the relaunched pod runs with its sidecar and its rows"] = (
            has_rows and self.framework.is_running("store-2-sidecar")
        )

    def note_of_executors(self, fact: str, holds: bool) -> None:
        """For checks and logs. Apache Mesos runs our executors here, so it has no such facts."""
        if self.host.kind == "ours":
            self.facts[fact] = holds

    # Launches

    def launch_services(self) -> None:
        def service(name: str, check: str, user: str = "root", **more: object) -> Json:
            return tasks.service(name, SERVICES[name], check, user, **more)

        plain, with_images = self.host.plain, self.host.with_images
        self.launch(plain, service("http-service", "HTTP"))
        self.launch(plain, service("tcp-service", "TCP"))
        self.launch(plain, service("command-service", "COMMAND", USER))
        self.launch(with_images, service("image-service", "COMMAND", USER, container=IN_IMAGE))
        self.launch(with_images, service("docker-service", "HTTP", container=IN_DOCKER))

        pod = [service("pod-http-service", "HTTP"), service("pod-command-service", "COMMAND", USER)]
        self.launch_pod(with_images, "web", pod)

    def launch_store(self, name: str, create: bool = False) -> None:
        """A pod whose sidecar has another user, and the database's volume in the default mode."""
        database = tasks.database(f"{name}-database", container=WITH_POD_VOLUME)
        sidecar = tasks.script(f"{name}-sidecar", tasks.IDLE, "nobody", container=WITH_POD_VOLUME)
        self.launch_pod(self.host.plain, name, [database, sidecar], "store", create)

    def launch_jobs(self, when: str) -> None:
        plain, with_images = self.host.plain, self.host.with_images

        # The directory's user comes first, so that a lookup that hangs is ahead of the others.
        for node, job in [
            (plain, tasks.job(f"user-job-{when}", USER)),
            (plain, tasks.job(f"root-job-{when}")),
            (plain, tasks.job_with_uri(f"uri-job-{when}")),
            (with_images, tasks.task(f"image-job-{when}", "true", container=IN_IMAGE)),
            (with_images, tasks.task(f"docker-job-{when}", "true", container=IN_DOCKER)),
        ]:
            self.jobs.append(job["name"])
            self.launch(node, job)

    def launch(
        self, node: OwnCluster, task: Json, volume: str | None = None, create: bool = False
    ) -> None:
        task["agent_id"] = {"value": node.agent_id}
        if volume:
            task["resources"].append(tasks.volume(volume))
        self.enqueue(node, {"type": "LAUNCH", "launch": {"task_infos": [task]}}, volume, create)

    def launch_pod(
        self,
        node: OwnCluster,
        name: str,
        members: list[Json],
        volume: str | None = None,
        create: bool = False,
    ) -> None:
        executor = tasks.pod_executor(name, self.framework.scheduler.framework_id)
        if volume:
            executor["resources"].append(tasks.volume(volume))

        placed = [member | {"agent_id": {"value": node.agent_id}} for member in members]
        group = {"executor": executor, "task_group": {"tasks": placed}}
        self.enqueue(node, {"type": "LAUNCH_GROUP", "launch_group": group}, volume, create)

    def enqueue(self, node: OwnCluster, launch: Json, volume: str | None, create: bool) -> None:
        if volume and create:
            queued = Launch(node.agent_id, [*tasks.create_volume(volume), launch])
        else:
            queued = Launch(node.agent_id, [launch], volume)
        self.framework.queue.append(queued)

    # Observations

    def wait(self, condition: Callable[[], object], seconds: float) -> bool:
        """Keeps the framework and the agents going. Returns whether the condition was met."""
        deadline = time.monotonic() + seconds
        while True:
            self.framework.step()
            self.host.supervise()
            if condition():
                return True
            if time.monotonic() >= deadline:
                return False
            time.sleep(0.25)

    def pause(self, seconds: float) -> None:
        self.wait(lambda: False, seconds)

    def have_ended(self, names: list[str]) -> bool:
        return all(map(self.framework.end_of, names))

    def is_decided(self, name: str, is_good: Callable[[str], object]) -> bool:
        return bool(is_good(name) or self.framework.end_of(name))

    def has_written_or_ended(self, name: str) -> bool:
        return self.is_decided(
            name, lambda one: self.framework.is_running(one) and tasks.acknowledged(one)
        )

    def is_gone(self, name: str) -> bool:
        return self.host.process_of(name) is None

    def was_killed(self, name: str) -> bool:
        return self.framework.end_of(name) == "TASK_KILLED" and self.is_gone(name)

    def has_kept_its_process(self, name: str) -> bool:
        return self.framework.is_running(name) and self.host.process_of(name) == self.pids[name]

    def logs_a_request(self, name: str, port: int) -> bool:
        if self.is_gone(name):
            return False

        with contextlib.suppress(OSError):  # The answer is 404.
            urllib.request.urlopen(f"http://127.0.0.1:{port}/after-the-trouble", timeout=20)
        return self.wait(lambda: "/after-the-trouble" in self.host.stderr_of(name), 30)

    def has_rows(self, node: OwnCluster, volume: str, writers: list[str]) -> bool:
        acknowledged = sum(map(tasks.acknowledged, writers))
        rows = node.agent.work_dir / "volumes/roles" / ROLE / volume / "rows"
        return rows.exists() and len(rows.read_text().split()) >= acknowledged

    def has_succeeded(self, name: str, predecessors: list[str]) -> bool:
        """Whether the database runs, and started with all rows of its predecessors."""
        has_all = tasks.found(name) >= sum(map(tasks.acknowledged, predecessors))
        return self.framework.is_running(name) and has_all
