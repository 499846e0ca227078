"""A master and an agent whose work directory is a disk that can fail, hang or fill up."""

import base64
import contextlib
import pathlib
import signal
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from harness import messages, task_groups
from harness.batch import Batch, Json
from harness.cluster import OurAgent
from harness.own_cluster import OwnCluster
from harness.sim_agent import ENDED
from harness.waiting import eventually
from suites.agent.support.loop_disk import LoopDisk

BOOT = 'mount --bind "$0" /proc/sys/kernel/random/boot_id && exec "$@"'


def is_alive(pid: int) -> bool:
    try:
        return ") Z " not in pathlib.Path(f"/proc/{pid}/stat").read_text()
    except OSError:
        return False


class Machine(OwnCluster):
    """Its work directory is `disk`. Tasks record each of their starts elsewhere."""

    def __init__(
        self,
        daemons: Any,
        directory: pathlib.Path,
        stack: contextlib.ExitStack,
        file_system: str = "ext4",
        kind: str = "ours",
        **flags: Any,
    ) -> None:
        def take(daemon: Any) -> None:
            daemons(daemon)
            if isinstance(daemon, OurAgent):
                self.disk = LoopDisk(file_system, daemon.work_dir, directory, "400M")
                stack.callback(self.disk.thaw)

        self.record = directory / "starts"
        self.record.touch()
        self.command = f"echo $$ $TASK >>{self.record}; exec sleep 1000"
        super().__init__(take, kind, executor_reregistration_timeout="15secs", **flags)
        self.batch = Batch(self.master.address, "batch")
        stack.callback(self.batch.scheduler.close)

    def command_of(self, name: str) -> str:
        return self.command.replace("$TASK", name)

    def starts(self, name: str) -> list[int]:
        """The process IDs."""
        lines = (line.split() for line in self.record.read_text().splitlines())
        return [int(pid) for pid, task in lines if task == name]

    def launch(self, name: str) -> None:
        self.batch.launch([name], self.command_of(name))

    def launch_group(self, name: str) -> None:
        def operations(offer: Json) -> list[Json]:
            executor = {
                "type": "DEFAULT",
                "executor_id": {"value": "group"},
                "framework_id": {"value": self.batch.scheduler.framework_id},
                "resources": messages.resources(0.1, 32, 32, role="dev"),
            }
            tasks = [task_groups.task(name, self.command_of(name))(offer)]
            group = {"executor": executor, "task_group": {"tasks": tasks}}
            return [{"type": "LAUNCH_GROUP", "launch_group": group}]

        self.batch.accept(operations)

    def run(self, name: str, launch: Callable[[str], None] | None = None) -> int:
        """Returns the task's process ID, once the agent has stored its acknowledgements."""
        (launch or self.launch)(name)
        self.batch.wait([name], ["TASK_RUNNING"])
        uuid = base64.b64decode(self.batch.statuses[name][-1]["uuid"])
        pattern = f"meta/slaves/latest/frameworks/*/executors/*/runs/latest/tasks/{name}/*.updates"
        (updates,) = self.agent.work_dir.glob(pattern)
        eventually(lambda: updates.read_bytes().endswith(uuid), 30, "the acknowledgement is stored")
        return eventually(lambda: self.starts(name), 30, f"{name} has started")[0]

    def ends(self, name: str) -> list[str]:
        self.batch.pump()
        return [state for state in self.batch.states(name) if state in ENDED]

    def await_end(self, name: str) -> Json:
        eventually(lambda: self.ends(name), 120, f"{name} has ended")
        return next(one for one in self.batch.statuses[name] if one["state"] in ENDED)

    def await_executors(self, *names: str) -> None:
        """Until the agent has only these, and so has stored all acknowledgements of the others."""

        def has_only_those() -> bool:
            self.batch.pump()
            frameworks = self.agent.state()["frameworks"]
            own = (one for one in frameworks if one["name"] == "batch")
            return {executor["id"] for one in own for executor in one["executors"]} == set(names)

        self.agent.until(has_only_those, 90, f"has only the executors {names}")

    def reboot(self) -> None:
        self.disk.cut_power()
        self.agent.signal(signal.SIGKILL)
        self.agent.reap()
        self.disk.thaw()
        self.stop_agent()
        self.disk.close()

        self.disk.mount()
        boot_id = self.agent.directory / "boot_id"
        boot_id.write_text(pathlib.Path("/proc/sys/kernel/random/uuid").read_text())
        self.agent.enter = ["unshare", "--mount", "sh", "-c", BOOT, str(boot_id)]
        self.agent.restart(runtime_dir=self.agent.directory / "run-after-reboot")


@pytest.fixture
def start(daemons: Any, tmp_path: pathlib.Path) -> Iterator[Callable[..., Machine]]:
    """Thaws the disk before `daemons` ends the agent."""
    with contextlib.ExitStack() as stack:
        yield lambda *how, **flags: Machine(daemons, tmp_path, stack, *how, **flags)
