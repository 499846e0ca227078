"""The scenario of every cell, and the five invariants.

| Task | Uses the program | Life |
|---|---|---|
| first | yes | Ends before the fault, so that the agent has opened what it keeps open |
| bystander, resident | no, yes | Run throughout |
| victim, independent | yes, no | Are launched during the fault |
| leaver | yes | Is killed during the fault |
| later | yes | Is launched after the fault |
"""

import errno
import os
import pathlib
import re
from collections.abc import Callable

from harness import deaths, http
from harness.batch import Batch, Json
from harness.cluster import OurAgent, OurMaster
from harness.tasks import command_task
from harness.waiting import eventually
from harness.sim_agent import ENDED

from . import usage
from .faults import Fault
from .row import USERS, Fails, Row

SECONDS = 150
#: A task answers each line in its FIFO, after it has printed that many lines.
COMMAND = """cd $MESOS_SANDBOX; trap exit TERM; : >>pongs; mkfifo ping; exec 3<>ping
while read line <&3; do seq $line; echo >>pongs; done"""
ADVICE_TO_DELETE = re.compile(r"rm -r?f |To remedy this|[Dd]elete (the|its|all) ")
LONGEST_MESSAGE = 1 << 17


class Cell:
    def __init__(self, row: Row, cgroups_root: str) -> None:
        self.row = row
        self.master = OurMaster({"allocation_interval": "200ms"}).start()
        flags = {
            "launcher": "linux",
            "isolation": "filesystem/linux",
            "cgroups_root": cgroups_root,
            "registration_backoff_factor": "10ms",
            "executor_registration_timeout": "45secs" if row.fault == Fault.HANGS else "2mins",
            "executor_reregistration_timeout": "15secs",
        }
        self.agent = OurAgent(self.master.address, flags | row.flags, environment=row.environment).start()
        self.batch = Batch(self.master.address, "misbehavior")

    def until(self, condition: Callable[[], object], what: str) -> None:
        def checked() -> object:
            self.agent.check_alive()
            self.batch.pump()
            return condition()

        eventually(checked, SECONDS, what, interval=0.1)

    def launch(self, name: str) -> None:
        fields = self.row.task(name, {"value": COMMAND}) if name in USERS else {}
        self.batch.accept(lambda offer: [{"type": "LAUNCH", "launch": {"task_infos": [command_task(name, offer, COMMAND, mem=64) | fields]}}])

    def end_of(self, name: str) -> Json | None:
        return next((status for status in self.batch.statuses[name] if status["state"] in ENDED), None)

    def sandbox(self, name: str) -> pathlib.Path:
        return list(self.agent.work_dir.glob(f"slaves/*/frameworks/*/executors/{name}/runs/latest"))[0]

    def ping(self, name: str) -> bool:
        """Whether the task's command runs."""
        try:
            fifo = os.open(self.sandbox(name) / "ping", os.O_WRONLY | os.O_NONBLOCK)
        except IndexError:  # no sandbox yet, or a full disk had it garbage collected
            return False
        except OSError as error:
            assert error.errno in (errno.ENOENT, errno.ENXIO), error
            return False
        with open(fifo, "wb") as opened:
            opened.write(b"%d\n" % self.row.lines)
        return True

    def check_runs(self, *names: str) -> None:
        """Each task is reported as running, and makes progress."""
        for name in names:
            self.check_progress(name)

    def check_progress(self, name: str) -> None:
        def size() -> int:
            assert not self.end_of(name), f"{name} has ended: {self.end_of(name)}"
            return (self.sandbox(name) / "pongs").stat().st_size

        self.until(lambda: size() >= 0 and "TASK_RUNNING" in self.batch.states(name), f"{name} is reported as running")
        before = size()
        self.until(lambda: self.ping(name), f"{name} runs")
        self.until(lambda: size() > before, f"{name} makes progress")

    def run(self, *names: str) -> None:
        for name in names:
            self.launch(name)
        self.check_runs(*names)

    def wait_for_end(self, name: str) -> Json:
        self.until(lambda: self.end_of(name), f"{name} ends")
        assert not self.ping(name), f"{name} runs after its terminal status"
        return self.end_of(name) or {}

    def kill(self, *names: str) -> None:
        for name in names:
            self.batch.scheduler.kill(name)
        for name in names:
            assert (status := self.wait_for_end(name))["state"] == "TASK_KILLED", status

    def check_unharmed(self) -> None:
        """Invariant 1: running tasks are unharmed, and the agent answers."""
        self.check_runs("bystander", "resident")
        for path in "/state", "/containers", "/metrics/snapshot":
            assert http.request(self.agent.address, "GET", path, timeout=SECONDS).status == 200, path

    def check_only_dependent_work_fails(self) -> None:
        """Invariant 2: only work that needs the program fails, and its status names the first cause."""
        self.run("independent")
        outcome = self.row.outcomes[self.row.fault]
        if not isinstance(outcome, Fails):
            return self.check_runs("victim")
        status = self.wait_for_end("victim")
        assert len(status.get("message", "")) < LONGEST_MESSAGE, f"the status has {len(status['message'])} characters"
        assert re.search(outcome.cause, str(status)), f"the status does not match {outcome.cause!r}: {status}"

    def check_recovery(self) -> None:
        """Invariant 3: the agent recovers without a restart, and has not advised deleting state."""
        self.run("later")
        assert not (advice := ADVICE_TO_DELETE.search(self.agent.log() + str(self.batch.statuses))), advice

    def wait_until_idle(self) -> None:
        self.until(lambda: not self.agent.state()["frameworks"], "all executors end")

    def check_no_leak(self, before: dict[str, int]) -> None:
        """Invariant 4: no process, mount or descriptor has leaked."""

        def nothing_is_left() -> bool:
            more = [what for what, count in usage.in_use(self.agent.process.pid).items() if count > before.get(what, 0)]
            if left := more + self.row.leftovers():
                raise KeyError(left)  # `eventually` tries again, and reports the last list
            return True

        self.until(nothing_is_left, "nothing has leaked")

    def check_ended_for_good(self) -> None:
        """Invariant 5: after a terminal status, nothing of the task runs or restarts."""
        for name in filter(self.end_of, list(self.batch.statuses)):
            assert not self.ping(name) and not usage.processes_of(name), f"{name} runs after its terminal status"
            assert self.batch.statuses[name][-1]["state"] in ENDED, self.batch.statuses[name]

    def restart_agent(self) -> None:
        self.agent.kill()
        self.agent.start(wait=False)
        self.until(lambda: "Re-registered with master" in self.agent.log(), "the agent reregisters")

    def is_program_called(self) -> bool:
        if self.row.switch.hit.exists():
            return True
        self.ping("victim")  # loggers call their program only when a task prints
        return False

    def play(self) -> None:
        self.run("first")
        self.kill("first")
        self.wait_until_idle()
        before = usage.in_use(self.agent.process.pid)
        self.run("bystander", "resident", "leaver")

        self.row.break_down()
        if self.row.fault == Fault.DOWN:
            self.restart_agent()
        self.launch("victim")
        self.until(self.is_program_called, "the program is called")
        if self.row.fault == Fault.RESTARTS:
            self.row.restart(lambda: self.until(lambda: self.ping("victim"), "victim starts"))
        self.check_unharmed()
        if self.row.fault in self.row.delays_kills:
            self.batch.scheduler.kill("leaver")
        else:
            self.kill("leaver")
        self.check_only_dependent_work_fails()
        self.check_unharmed()

        self.row.recover()
        assert (status := self.wait_for_end("leaver"))["state"] == "TASK_KILLED", status
        self.check_recovery()
        self.check_unharmed()
        self.kill(*(name for name in list(self.batch.statuses) if not self.end_of(name)))
        self.wait_until_idle()
        self.check_no_leak(before)
        self.check_ended_for_good()
        deaths.note_panics(self.agent.name, self.agent.directory)
        deaths.tell()
