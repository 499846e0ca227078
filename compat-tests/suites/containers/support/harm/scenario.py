"""Plays one case, and notes the harm that it does. It judges nothing: `expected` does."""

import dataclasses
import re
import time
from collections.abc import Iterator
from typing import NamedTuple

from harness import http
from harness.waiting import eventually

from .cases import Case
from .site import Site
from .workload import Workload
from .writer import PATIENCE, Writer

#: The agent looks for an ended task's processes once a second. This gives it the time to do harm.
#: On a slow machine the pause may be too short to show a fault, but it never causes a failure.
AGENTS_TURN = 4.0
#: The launch phases in which a task waits for a volume, or for its deletion.
WAITING_PHASES = ("held_resources", "storing_resources")
#: With the volume, the path, the cause and the remedy.
REFUSAL = re.compile(r"Persistent volume '.+' cannot be mounted at '.+': \w.+\. [A-Z]\w+ ")


class Harm(NamedTuple):
    #: missing  an acknowledged row is not in the volume
    #: blind    it runs, but does not find the rows that the volume had at its launch
    #: overlap  it writes to the volume while the second task does so from another container
    #: stale    one of its rows has survived a DESTROY
    #: ended    its process was ended, or cannot write, although nobody asked for that
    #: failed   its task ended before it was killed, or never started
    #: refused  the same, and its status says what keeps the volume out
    kind: str
    #: A writer's role, or sidecar.
    victim: str


@dataclasses.dataclass
class Outcome:
    harm: set[Harm] = dataclasses.field(default_factory=set)
    #: What explains a failure: statuses, missing rows and log lines.
    notes: list[str] = dataclasses.field(default_factory=list)
    #: Why the case could not be played to its end.
    error: BaseException | None = None


class Abandoned(Exception):
    """A task has failed, so the rest of the case cannot be played."""


class Refused(Abandoned):
    """The executor's other tasks and processes must go on all the same."""


class Scenario:
    def __init__(self, case: Case, site: Site) -> None:
        self.case, self.site, self.framework = case, site, site.framework
        self.workload = Workload(case, site)
        self.outcome = Outcome()
        self.writers: list[Writer] = []
        #: Those that outlive the first task, until the test ends them.
        self.lingering: list[Writer] = []
        self.has_sidecar = False
        #: The rows that were acknowledged before the volume was destroyed.
        self.destroyed_rows: set[str] = set()

    def steps(self) -> Iterator[str]:
        """Yields each moment at which the agent can be replaced."""
        case, workload = self.case, self.workload
        executor = self.executor_id("first")
        operations = [workload.create(), workload.launch("first", executor)]
        self.framework.accept(operations, workload.disk())
        first = self.await_writer("first", executor)
        if case.habit in ("journal", "leak"):
            self.lingering.append(self.await_writer(case.habit, executor))
        if case.sidecar:
            self.start_sidecar(executor)

        self.use(first, *self.lingering)
        yield "running"
        self.reopen(first, "running")

        self.begin_kill(first)
        yield "stopping"
        self.complete_kill(first)
        yield "ended"

        if case.successor == "none":
            time.sleep(AGENTS_TURN if self.lingering else 0)
        elif second := self.try_relaunch(executor):
            self.use(second)
            yield "relaunched"
            self.reopen(second, "relaunched")
            self.probe_lingering()

            self.begin_kill(second)
            self.complete_kill(second)

        self.end_lingering()
        self.end_sidecar()

    def note(self, kind: str, victim: str, why: object) -> None:
        self.outcome.harm.add(Harm(kind, victim))
        self.outcome.notes.append(f"{kind} {victim}: {why}")

    def executor_id(self, role: str) -> str:
        """The ID for the new executor of a task."""
        launch = self.case.launch(role)
        has_own_id = launch.is_custom or launch.executor == "group"
        return self.workload.task_id(role) + "-executor" * has_own_id

    def check_run(self, role: str, executor: str) -> None:
        """A task that an orphaned run of its executor has started is not in its own container."""
        latest = self.site.latest_run(".", executor).resolve()
        for replies in latest.parent.glob(f"*/{role}.replies"):
            if replies.parent.resolve() != latest:
                self.writers.append(Writer(role, executor, replies.parent))
                self.note("failed", role, f"an earlier run has started it, in {replies.parent}")
                raise Abandoned

    def find_writer(self, role: str, executor: str) -> Writer | None:
        writer = self.site.find_writer(role, executor)
        return writer if writer and writer.has_said("ready") else None

    def await_writer(self, role: str, executor: str) -> Writer:
        task = "second" if role == "second" else "first"

        def found() -> Writer | None:
            self.check_task(task)
            self.check_run(role, executor)
            is_launched = self.site.is_launched(self.workload.task_id(task), executor)
            return self.find_writer(role, executor) if is_launched else None

        self.writers.append(eventually(found, PATIENCE, f"{role} has started", 0.2))
        return self.writers[-1]

    def is_running(self, role: str) -> bool:
        statuses = self.framework.statuses(self.workload.task_id(role))
        return any(status["state"] == "TASK_RUNNING" for status in statuses)

    def check_task(self, role: str) -> None:
        if status := self.framework.end_of(self.workload.task_id(role)):
            if status["state"] == "TASK_FAILED" and REFUSAL.search(status.get("message", "")):
                self.note("refused", role, status)
                raise Refused
            self.note("failed", role, status)
            raise Abandoned

    def start_sidecar(self, executor: str) -> None:
        def has_started() -> bool:
            self.check_task("sidecar")
            return self.is_running("sidecar")

        self.framework.accept([self.workload.launch("sidecar", executor)])
        eventually(has_started, PATIENCE, "the sidecar has started", 0.2)
        self.has_sidecar = True

    def end_sidecar(self) -> None:
        if not self.has_sidecar:
            return

        self.has_sidecar = False
        task = self.workload.task_id("sidecar")
        if not self.framework.end_of(task):
            self.framework.scheduler.kill(task, self.site.agent_id)
        if (status := self.framework.await_end(task))["state"] != "TASK_KILLED":
            self.note("failed", "sidecar", status)

    def order(self, writer: Writer, *words: str) -> str | None:
        """Returns the row of the last order."""
        row = None
        for word in words:
            if not (row := writer.order(word)):
                self.note("ended", writer.role, f"no answer to `{word}`")
                break
        return row

    def use(self, *writers: Writer) -> None:
        """A task keeps some rows in memory, and saves them when it is killed."""
        for writer in writers:
            self.order(writer, "write", "write")
            if writer.role in ("first", "second"):
                self.order(writer, "keep", "keep")

    def reopen(self, writer: Writer, moment: str) -> None:
        """As a database does when it begins a new log file.

        An agent that has just started, or that watches an ended task's volume, sees the file first
        open and then closed.
        """
        follows_task = (writer.role, self.case.successor) == ("second", "same")
        pause = AGENTS_TURN if self.case.moment == moment or follows_task else 0

        time.sleep(pause)
        self.order(writer, "close")
        time.sleep(pause)
        self.order(writer, "open", "write")

    def begin_kill(self, writer: Writer) -> None:
        self.check_task(writer.role)
        task = self.workload.task_id(writer.role)
        self.framework.scheduler.kill(task, self.site.agent_id)
        writer.await_any("stopping")

    def complete_kill(self, writer: Writer) -> None:
        if self.case.launch(writer.role).habit == "save":
            self.lingering.append(writer)
        else:
            self.order(writer, "save")
            writer.exit()

        status = self.framework.await_end(self.workload.task_id(writer.role))
        if status["state"] != "TASK_KILLED":
            self.note("failed", writer.role, status)

    def probe_lingering(self) -> None:
        """Each writes a row, which must not reach the volume of another container's task."""
        seconds = [one for one in self.writers if one.role == "second" and one.is_alive()]
        for writer in self.lingering:
            row = self.order(writer, "write")
            if row in self.rows() and any(one.executor != writer.executor for one in seconds):
                self.note("overlap", writer.role, f"it wrote {row} beside the second task")

    def end_lingering(self) -> None:
        self.probe_lingering()
        for writer in self.lingering:
            if writer.role in ("first", "second"):
                self.order(writer, "save")
            writer.exit()
        self.lingering.clear()

    def try_relaunch(self, old_executor: str) -> Writer | None:
        """Each row that the volume has at the launch must be there for the task to read."""
        stored = set(self.rows() if self.case.recreated == "no" else [])
        try:
            second = self.relaunch(old_executor)
        except Refused:
            return None

        if unseen := stored - second.found_rows():
            self.note("blind", "second", sorted(unseen))
        return second

    def leave_file(self, executor: str) -> None:
        """As an executor does that prepares a directory for its next task."""
        path = self.workload.path(self.case.launch("second"))
        directory = self.site.latest_run(".", executor) / path
        directory.mkdir(parents=True, exist_ok=True)
        (directory / "left").touch()

    def relaunch(self, old_executor: str) -> Writer:
        case, workload = self.case, self.workload
        executor = old_executor if case.successor == "same" else self.executor_id("second")
        if (case.holder, case.successor) == ("executor", "other"):
            self.end_executor(old_executor)
        elif self.lingering and case.successor == "same":
            time.sleep(AGENTS_TURN)

        if case.change == "file":
            self.leave_file(executor)

        # An executor that keeps running has its volume already.
        has_volume = (case.holder, case.successor) == ("executor", "same")
        offered = None if has_volume else workload.volume()
        operations = [] if case.recreated == "no" else self.recreate()
        self.framework.accept([*operations, workload.launch("second", executor)], offered)

        # On its own executor and with the same volume, the task has no reason to wait.
        if self.lingering and (case.successor == "other" or case.recreated != "no"):
            self.outlast_launch(executor)
            self.end_lingering()
        return self.await_writer("second", executor)

    def end_executor(self, executor: str) -> None:
        """The framework waits for a save. The agent has to end the other processes."""
        if self.case.habit == "save":
            self.end_lingering()
        self.lingering.clear()
        self.end_sidecar()

        if self.case.launch("first").is_custom:
            ids = {"executor_id": {"value": executor}, "agent_id": {"value": self.site.agent_id}}
            self.framework.scheduler.call("SHUTDOWN", shutdown=ids)

    def recreate(self) -> list[dict[str, object]]:
        """Returns the operations. From now on, the earlier writers' rows need not be kept."""
        for writer in self.lingering:
            if writer.role == "first":
                self.order(writer, "save")
        self.audit()
        self.destroyed_rows = {row for writer in self.writers for row in writer.acknowledged}

        destroy = self.workload.destroy()
        if self.case.recreated == "new_id":
            self.workload.volume_id += "-new"
        return [destroy, self.workload.create()]

    def outlast_launch(self, executor: str) -> None:
        """Returns when the second task runs beside the lingering writers, or waits for them."""

        def has_started() -> bool:
            self.check_task("second")
            return bool(self.find_writer("second", executor))

        eventually(lambda: has_started() or self.is_held(), PATIENCE, "second starts or waits", 0.3)
        deadline = time.monotonic() + AGENTS_TURN
        while not has_started() and time.monotonic() < deadline:
            time.sleep(0.2)

        if second := self.find_writer("second", executor):
            self.writers.append(second)
            self.probe_lingering()
            self.writers.remove(second)

    def is_held(self) -> bool:
        if self.site.build != "ours":
            return False

        tasks = http.get_json(self.site.agent.address, "/task-launch")["tasks"]
        second = self.workload.task_id("second")
        return any(one["task_id"] == second and one["phase"] in WAITING_PHASES for one in tasks)

    def abandon(self) -> None:
        """Ends the writers of a case that was cut short, since they ignore SIGTERM."""
        for writer in self.writers:
            if writer.role in ("first", "second"):
                writer.order("save")
            writer.exit()

    def rows(self) -> list[str]:
        file = self.workload.volume_directory() / "rows"
        return file.read_text().split() if file.exists() else []

    def audit(self) -> None:
        """Compares the volume with what the writers have acknowledged."""
        rows = self.rows()
        for writer in self.writers:
            # The agent may still be about to destroy the volume if the second task never started.
            if self.destroyed_rows and writer.role != "second":
                stale = self.destroyed_rows.intersection(writer.acknowledged, rows)
                if stale and self.writers[-1].role == "second":
                    self.note("stale", writer.role, sorted(stale))
            elif missing := [row for row in writer.acknowledged if row not in rows]:
                self.note("missing", writer.role, missing)
