"""PostgreSQL servers on persistent volumes, the framework that runs them, and the checks of their data."""

import contextlib
import dataclasses
import functools
from collections.abc import Callable

from harness import cni, identity, messages
from harness.batch import Json
from harness.v1_scheduler import V1Scheduler
from harness.waiting import NotReady, eventually
from suites.migration.support.busy_framework import BusyFramework
from suites.migration.support import agent_hosts, postgres
from suites.migration.support.agent_hosts import FIRST_PORT, NETWORK, ROLE, VOLUME_MB, Layout
from harness.machines import Machine

KINDS = ["command", "image", "pod", "docker"]
ALIVE = {"TASK_STARTING", "TASK_RUNNING"}
SECONDS = 600


@dataclasses.dataclass(frozen=True)
class Database:
    """Each `run` is a new task on the same volume."""

    machine: Machine
    layout: Layout
    slot: int
    run: int = 0

    @property
    def kind(self) -> str:
        return KINDS[self.slot % len(KINDS)]

    @property
    def port(self) -> int:
        return FIRST_PORT + self.slot

    @property
    def task_id(self) -> str:
        return f"{self.machine.name}-{self.kind}{self.slot}-run{self.run}"

    def volume(self) -> Json:
        disk = self.layout.disk(self.slot) | {"persistence": {"id": f"db{self.slot}"}, "volume": {"container_path": "data", "mode": "RW"}}
        if principal := identity.framework_info(name="").get("principal"):
            disk["persistence"]["principal"] = principal
        return messages.scalar("disk", VOLUME_MB, role=ROLE, disk=disk)

    def fits(self, offer: Json) -> bool:
        disks = [resource.get("disk", {}) for resource in offer["resources"] if resource.get("role") == ROLE]
        has_disk = self.volume()["disk"] in disks if self.run else self.layout.disk(self.slot) in disks
        cpus = sum(resource["scalar"]["value"] for resource in offer["resources"] if resource["name"] == "cpus")
        return offer["hostname"] == self.machine.name and has_disk and cpus >= 4

    def launch(self, offer: Json) -> Json:
        task: Json = {
            "name": self.kind,
            "task_id": {"value": self.task_id},
            "agent_id": offer["agent_id"],
            "command": {"value": postgres.command(self.port, is_new=self.run == 0)},
            "resources": [*messages.resources(0.3, 400, ports=[(self.port, self.port)]), self.volume()],
            "kill_policy": {"grace_period": {"nanoseconds": 120 * 10**9}},
        }
        mappings = [{"host_port": self.port, "container_port": self.port, "protocol": "tcp"}]
        on_network = cni.container({"name": NETWORK, "port_mappings": mappings})
        if self.kind == "pod":
            executor = {"type": "DEFAULT", "executor_id": task["task_id"], "framework_id": offer["framework_id"], "container": on_network}
            executor["resources"] = messages.resources(0.1, 64, 32)
            return {"type": "LAUNCH_GROUP", "launch_group": {"executor": executor, "task_group": {"tasks": [task]}}}
        if self.kind == "image":
            task["container"] = on_network | {"mesos": {"image": {"type": "DOCKER", "docker": {"name": postgres.IMAGE}}}}
        if self.kind == "docker":
            user = {"key": "user", "value": postgres.USER.pw_name}
            docker = {"image": postgres.IMAGE, "network": "BRIDGE", "port_mappings": mappings, "parameters": [user]}
            task["container"] = {"type": "DOCKER", "docker": docker}
        return {"type": "LAUNCH", "launch": {"task_infos": [task]}}


class Framework(BusyFramework):
    """Launches and kills what the test appends to its lists. It never restarts a task."""

    def __init__(self, leader: Callable[[], str | None]) -> None:
        self.to_launch: list[Database] = []
        self.to_kill: list[Database] = []
        super().__init__(leader, "databases", role=ROLE, user=postgres.USER.pw_name)

    def operations(self, offer: Json) -> list[Json]:
        operations = []
        for database in [database for database in self.to_launch if database.fits(offer)]:
            self.to_launch.remove(database)
            if database.run == 0:
                operations.append({"type": "CREATE", "create": {"volumes": [database.volume()]}})
            operations.append(database.launch(offer))
        return operations

    def tick(self, scheduler: V1Scheduler) -> None:
        while self.to_kill:
            scheduler.kill(self.to_kill[0].task_id)
            del self.to_kill[0]

    def ends(self, database: Database) -> list[str]:
        return [f"{status['state']}: {status.get('message')}" for status in self.statuses[database.task_id] if status["state"] not in ALIVE]


class Databases:
    """All databases of a cluster, each with a client that keeps writing."""

    def __init__(self, leader: Callable[[], str | None], layouts: dict[Machine, Layout]) -> None:
        self.layouts = layouts
        self.framework = Framework(leader)
        self.writers: dict[Database, postgres.Writer] = {}

    def add(self) -> None:
        """Starts one of each kind on each agent."""
        first = len(self.writers) // len(self.layouts)
        slots = range(first, first + len(KINDS))
        added = [Database(machine, layout, slot) for machine, layout in self.layouts.items() for slot in slots]
        self.framework.to_launch.extend(added)
        for database in added:
            self.writers[database] = postgres.Writer(self.connect(database))
        for machine in self.layouts:
            assert list(agent_hosts.traces(machine)) == ["mounts", "cgroups", "addresses", "interfaces", "port mappings"]
        self.check("after the launch")

    def connect(self, database: Database) -> postgres.Session:
        def attempt() -> postgres.Session:
            statuses = list(self.framework.statuses[database.task_id])
            if statuses and statuses[0].get("reason") == "REASON_INVALID_OFFERS":
                # The master may rescind an offer just after its agent has registered.
                self.framework.statuses[database.task_id].clear()
                self.framework.to_launch.append(database)
                raise NotReady("the offer was rescinded")
            states = {status["state"] for status in statuses}
            assert states <= ALIVE, f"{database.task_id} did not start: {self.framework.ends(database)}"
            if "TASK_RUNNING" not in states:
                raise NotReady("the task is not running")
            return postgres.Session(database.machine.address, database.port)

        return eventually(attempt, SECONDS, f"{database.task_id} accepts connections", 0.2)

    def check(self, when: str) -> None:
        """Each server completes a checkpoint, and still commits rows in its first session."""
        for writer in self.writers.values():
            writer.checkpoint()
        goals = {writer: writer.acknowledged + 3 for writer in self.writers.values()}
        eventually(lambda: all(writer.error or writer.acknowledged >= goal for writer, goal in goals.items()), SECONDS, "all commit rows", 0.2)
        failed = {database.task_id: cause for database, writer in self.writers.items() if (cause := writer.error or self.framework.ends(database))}
        assert not failed, f"databases failed {when}: {failed}"
        for machine in self.layouts:
            # systemd may move processes into the agent's unit, where they have no limits.
            groups = agent_hosts.task_cgroups(machine)
            assert groups and all(map(agent_hosts.CONTAINER_ID.search, groups)), (when, groups)
        print(f"{len(self.writers)} databases commit rows {when}", flush=True)

    def kill(self, databases: list[Database]) -> None:
        self.framework.to_kill.extend(databases)
        for database in databases:
            ends = eventually(functools.partial(self.framework.ends, database), SECONDS, f"{database.task_id} has ended", 0.2)
            assert ends[0].startswith("TASK_KILLED"), f"{database.task_id}: {ends}"

        def is_clean() -> bool:
            if left := {machine.name: found for machine in self.layouts if (found := agent_hosts.traces(machine))}:
                raise NotReady(left)
            return True

        eventually(is_clean, 120, "nothing is left of the containers", 1)

    def restart_and_count(self) -> None:
        """New servers find exactly the acknowledged rows in the volumes, and neither run leaves anything behind."""
        for writer in self.writers.values():
            writer.stop()
        self.kill(list(self.writers))
        counts = {dataclasses.replace(database, run=1): writer.acknowledged for database, writer in self.writers.items()}
        self.framework.to_launch.extend(counts)
        for database, count in counts.items():
            with contextlib.closing(self.connect(database)) as session:
                rows = session.query("SELECT number FROM numbers ORDER BY number")
            assert rows == [str(number) for number in range(count)], f"{database.task_id} has {len(rows)} of {count} acknowledged rows"
        print(f"{len(counts)} databases have all {sum(counts.values())} acknowledged rows")
        self.kill(list(counts))
        for machine in self.layouts:
            warnings = agent_hosts.hidden_data_warnings(machine)
            assert not warnings, f"{machine.name} raised a false alarm: {warnings}"

    def close(self) -> None:
        self.framework.stop()
        for writer in self.writers.values():
            writer.stopping.set()
