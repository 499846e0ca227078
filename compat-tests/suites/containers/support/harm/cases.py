"""The dimensions of a case, and the case of each seed."""

import dataclasses
import random

#: Custom executors are drawn most often, because they have the most ways to go wrong.
EXECUTORS = ["command", "docker", "custom_docker", *["group"] * 2, *["custom"] * 5]
#: `save` reports a kill as soon as it has sent the signal, while the task still saves its rows.
#: `journal` keeps a file open in the volume between tasks. `leak` leaves a task's child running.
HABITS = ["none", "save", "journal", "leak"]
#: When the agent is restarted or switched. The first three are states of the first task.
MOMENTS = ["running", "stopping", "ended", "relaunched"]
#: The executor of the second task, if that is what changes.
NEXT_EXECUTOR = {
    "command": "group",
    "group": "command",
    "docker": "command",
    "custom": "command",
    "custom_docker": "docker",
}


@dataclasses.dataclass(frozen=True)
class Launch:
    """How one task asks for the volume. The first four fields are as in `Case`."""

    executor: str
    habit: str
    holder: str
    path: str
    #: Whether the task has a root file system of its own.
    in_image: bool
    #: Whether that image has a file at the volume's absolute path.
    has_new_image: bool = False
    user: str = "root"
    #: Whether its executor's sandbox has a file in a directory at the volume's path.
    has_file_at_path: bool = False

    @property
    def is_custom(self) -> bool:
        return self.executor.startswith("custom")

    @property
    def in_docker(self) -> bool:
        return self.executor.endswith("docker")

    @property
    def has_parent_volume(self) -> bool:
        return (self.executor, self.holder) == ("group", "executor")


@dataclasses.dataclass(frozen=True)
class Case:
    """A first task writes to a new volume and is killed. A second task may then take over."""

    name: str
    #: command, group, docker, custom or custom_docker.
    executor: str
    #: One of HABITS, for a custom executor.
    habit: str = "none"
    #: Whether the executor also runs a task without the volume.
    sidecar: bool = False
    #: Whose resources have the volume: task or executor. The tasks of a group reach their
    #: executor's volume through a PARENT volume.
    holder: str = "task"
    #: default or linux.
    isolators: str = "default"
    #: root, PATH or MOUNT.
    disk: str = "root"
    #: plain, nested or absolute.
    path: str = "plain"
    #: The second task's executor: none, same or other.
    successor: str = "none"
    #: Whether the volume is destroyed and created again between the tasks: no, same_id or new_id.
    recreated: str = "no"
    #: stays, restart, to_apache or from_apache.
    agent: str = "stays"
    #: One of MOMENTS, unless the agent stays.
    moment: str = "never"
    #: What is different for the second task: nothing, image, user, executor, file (in the
    #: sandbox), or a new value of `path`.
    change: str = "nothing"

    def launch(self, task: str) -> Launch:
        """That of the task first, second or sidecar."""
        wants_image = self.path == "absolute" and not self.executor.startswith("custom")
        in_image = self.executor.endswith("docker") or (wants_image and self.isolators == "linux")
        first = Launch(self.executor, self.habit, self.holder, self.path, in_image)

        match self.change if task == "second" else "nothing":
            case "nothing":
                return first
            case "image":
                return dataclasses.replace(first, has_new_image=True)
            case "user":
                return dataclasses.replace(first, user="nobody")
            case "file":
                return dataclasses.replace(first, has_file_at_path=True)
            case "executor":
                executor = NEXT_EXECUTOR[self.executor]
                in_image &= executor == "docker" or self.isolators == "linux"
                return Launch(executor, "none", "task", self.path, in_image)
            case path:
                return dataclasses.replace(first, path=path)


def possible_changes(case: Case) -> list[str]:
    """The rare ones are listed several times, so that they are drawn about as often as others."""
    if case.successor == "none" or case.recreated != "no":
        return []

    first = case.launch("first")
    is_settled = first.is_custom and (case.holder, case.successor) == ("executor", "same")
    changes = [] if is_settled else [*{"plain", "nested", "absolute"} - {case.path}]

    # Both builds refuse a PARENT volume whose mount point is missing on the host.
    if first.has_parent_volume and case.isolators == "linux" and not first.in_image:
        changes.remove("absolute")

    keeps_container = first.is_custom and case.successor == "same"
    changes += ["executor"] * (case.successor == "other")
    changes += ["image"] * 6 * (first.in_image and case.path == "absolute" and not keeps_container)
    changes += ["user"] * 3 * (case.executor in ("command", "group"))

    # The sandbox must be without the volume between the two tasks.
    shape = (case.executor, case.habit, case.holder, case.successor)
    changes += ["file"] * 6 * (shape == ("custom", "none", "task", "same") and case.path != "absolute")
    return sorted(changes)


def draw(seed: int) -> Case:
    chance = random.Random(seed)
    executor = chance.choice(EXECUTORS)
    is_custom = executor.startswith("custom")
    has_many_tasks = is_custom or executor == "group"

    # An executor's own volume stays until the executor exits, so there is less to go wrong.
    # In Docker, however, only that one can be mounted.
    share = 0.75 if executor == "custom_docker" else 0.4 if executor == "group" else 0.15
    holder = "executor" if has_many_tasks and chance.random() < share else "task"

    successor = chance.choice(["none", "other", "other", *["same"] * 3 * has_many_tasks])
    recreated = chance.choice(["no", "no", "no", "same_id", "new_id"])
    if successor == "none" or (successor, holder) == ("same", "executor"):
        recreated = "no"

    # The default executor exits after its last task.
    needs_sidecar = (executor, successor) == ("group", "same")
    agent = chance.choice(["stays", "stays", "restart", "restart", "to_apache", "from_apache"])
    moment = chance.choice(MOMENTS[:-1] if successor == "none" else MOMENTS)

    case = Case(
        name=f"seed{seed}",
        executor=executor,
        habit=chance.choice(HABITS) if is_custom else "none",
        sidecar=needs_sidecar or (has_many_tasks and chance.random() < 0.3),
        holder=holder,
        isolators=chance.choice(["default", "linux"]),
        disk=chance.choice(["root", "PATH", "MOUNT"]),
        path=chance.choice(["plain", "plain", "plain", "nested", "nested", "absolute"]),
        successor=successor,
        recreated=recreated,
        agent=agent,
        moment="never" if agent == "stays" else moment,
    )

    changes = possible_changes(case)
    if changes and chance.random() < 0.7:
        return dataclasses.replace(case, change=chance.choice(changes))
    return case


REUSED_DISK = Case(
    "reused_disk",
    "custom",
    disk="MOUNT",
    successor="same",
    recreated="new_id",
    agent="restart",
    moment="relaunched",
)
NEW_IMAGE = Case("new_image", "docker", path="absolute", successor="other", change="image")
SANDBOX_FILE = Case("sandbox_file", "custom", sidecar=True, successor="same", change="file")
#: Release 0.7.0 or 0.8.0 did harm in each of these.
FORMER_FAULTS = [
    Case("slow_save", "custom", habit="save"),
    Case("open_journal", "custom", habit="journal", successor="same"),
    Case("journal_and_sidecar", "custom", habit="journal", sidecar=True, successor="same"),
    REUSED_DISK,
    dataclasses.replace(REUSED_DISK, name="reused_disk_linux", isolators="linux"),
    Case("group_volume", "group"),
    Case("parent_volume", "group", holder="executor"),
    Case("nested_path", "command", path="nested"),
    Case("executor_in_docker", "custom_docker", holder="executor"),
    NEW_IMAGE,
    dataclasses.replace(NEW_IMAGE, name="new_mesos_image", executor="command", isolators="linux"),
    dataclasses.replace(NEW_IMAGE, name="new_pod_image", executor="group", isolators="linux"),
    Case("new_user", "group", holder="executor", sidecar=True, successor="same", change="user"),
    SANDBOX_FILE,
    dataclasses.replace(SANDBOX_FILE, name="sandbox_file_deep", path="nested"),
    Case("path_without_image", "command", successor="other", change="absolute"),
]
#: The protection that must survive the fixes of those faults, and each limit of the manual.
OTHERS = [
    Case("leak", "custom", habit="leak", successor="other"),
    Case("leak_linux", "custom", habit="leak", successor="other", isolators="linux"),
    Case("absolute_path_on_host", "command", path="absolute"),
    Case("task_of_executor_in_docker", "custom_docker"),
    Case("command_to_group", "command", successor="other", change="executor"),
    Case("deeper_path", "custom", successor="same", change="nested"),
    Case("plainer_path", "command", path="nested", successor="other", change="plain"),
]
