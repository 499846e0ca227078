"""The cells in which the framework does something else during the trouble.

Each starts the same tasks as the mixed workload, and has facts of its own.
"""

import time

from . import names, tasks
from .workload import PATIENCE, SERVICES, UNCHECKED, VICTIMS, Workload

#: More than the lookups that an agent makes for one user at a time.
BURST = 24


class SpecialWorkload(Workload):
    """Of the mixed workload's facts, it keeps only those about processes."""

    def after(self) -> None:
        pass

    def note_ends(self) -> None:
        pass

    def note_databases(self) -> None:
        pass

    def note_services(self) -> None:
        for name in UNCHECKED:
            self.facts[f"{name} kept its process"] = self.has_kept_its_process(name)
        for name in SERVICES:
            self.note_of_executors(f"{name} kept its process", self.has_kept_its_process(name))

        self.facts["the agents kept their processes"] = not self.host.exits
        self.facts["nothing crashed"] = not self.host.has_crashes()

    def is_shown_as_healthy(self, name: str) -> bool:
        """Whether the task is healthy, and no status says that this is out of date."""
        last = self.framework.statuses[name][-1]
        return self.framework.is_healthy(name) and "paused" not in last.get("message", "")


class ReadOnlyDisk(SpecialWorkload):
    """The disk does not recover, so every fact is about the time of the trouble."""

    def before(self) -> None:
        super().before()
        self.launch(self.host.plain, tasks.with_check_that_prints("printer"))
        self.launch_pod(self.host.plain, "sick-pod", [tasks.sick("sick-pod-task")])
        added = ["printer", "sick-pod-task"]
        assert self.wait(lambda: all(map(self.framework.is_healthy, added)), PATIENCE)

    def during(self) -> None:
        end = time.monotonic() + self.trouble.seconds
        self.end_tasks()
        self.launch_jobs("during")

        self.pause(end - time.monotonic())
        ending = ["sick-task", "long-job", *VICTIMS, *self.jobs]
        self.wait(
            lambda: self.have_ended(ending) and not self.is_shown_as_healthy("sick-pod-task"),
            self.trouble.extra_seconds,
        )

        for name in VICTIMS:
            self.facts[f"KILL ended {name}"] = self.was_killed(name)
        self.facts["long-job finished"] = self.framework.end_of("long-job") == "TASK_FINISHED"
        self.facts["every job got a terminal status"] = self.have_ended(self.jobs)

        self.note_of_executors("sick-task was killed", self.was_killed("sick-task"))
        self.note_of_executors(
            "sick-pod-task is not shown as healthy", not self.is_shown_as_healthy("sick-pod-task")
        )
        self.note_of_executors(
            "a task whose check prints is healthy", self.framework.is_healthy("printer")
        )


class Relapse(SpecialWorkload):
    """A task becomes sick, recovers, and becomes sick for good."""

    def during(self) -> None:
        def becomes(is_healthy: bool) -> bool:
            def has_changed() -> bool:
                is_changed = self.framework.is_healthy("sick-task") == is_healthy
                return is_changed or self.have_ended(["sick-task"])

            return self.wait(has_changed, self.trouble.extra_seconds)

        tasks.SICK.touch()
        becomes(is_healthy=False)
        tasks.SICK.unlink()
        becomes(is_healthy=True)
        self.note_of_executors("sick-task recovered", self.framework.is_healthy("sick-task"))

        tasks.SICK.touch()
        self.note_of_executors("the relapse was reported", becomes(is_healthy=False))

    def after(self) -> None:
        is_healthy = self.framework.is_healthy
        self.wait(lambda: self.have_ended(["sick-task"]), PATIENCE)
        self.wait(lambda: all(self.is_decided(name, is_healthy) for name in SERVICES), PATIENCE)
        self.note_of_executors("sick-task was killed", self.was_killed("sick-task"))


class SlowLookups(SpecialWorkload):
    """A burst of a local user's jobs. Lookups are counted, because times vary by machine."""

    def during(self) -> None:
        jobs = [f"burst-{number}" for number in range(BURST)]
        for name in jobs:
            self.launch(self.host.plain, tasks.job(name, "nobody"))
        self.wait(lambda: self.have_ended(jobs), self.trouble.extra_seconds)

        lookups = len(names.SLOW_LOOKUPS.read_text())
        self.framework.log(f"{lookups} slow lookups")
        ends = {self.framework.end_of(name) for name in jobs}
        self.facts["every job of the burst finished"] = ends == {"TASK_FINISHED"}
        self.facts["the burst needed at most one lookup for each job"] = lookups <= BURST


WORKLOADS: dict[str, type[Workload]] = {
    "read-only-disk": ReadOnlyDisk,
    "frozen-relapse": Relapse,
    "lookups-slow": SlowLookups,
}
