"""Where each program runs, and what happens to its agent meanwhile."""

import dataclasses
import itertools

from ..cases import Case
from . import programs
from .programs import Program

EXECUTORS = {"command": "command", "pod": "group", "image": "command", "docker": "docker"}
#: What happens to the agent while the first task runs.
JOURNEYS = {"stays": "stays", "switch": "from_apache", "rollback": "to_apache"}
#: The programs that also go through a switch and a rollback.
TRAVELLERS = {
    *("takes_subdirectory", "takes_volume", "has_user", "changes_user", "worker"),
    *("new_image", "new_libraries", "database_below_volume", "new_archive", "monitor_of_run"),
}
#: The Mesos containerizer runs no image without filesystem/linux, and Docker uses no isolator.
ISOLATORS = {
    "command": ["default", "linux"],
    "pod": ["default", "linux"],
    "image": ["linux"],
    "docker": ["default"],
}


@dataclasses.dataclass(frozen=True)
class History:
    program: Program
    #: One of `programs.CONTAINERS`. A pod gets its executor's volume through a PARENT volume.
    container: str
    #: default or linux.
    isolators: str = "default"
    #: One of JOURNEYS.
    journey: str = "stays"
    #: For --disabled_guards of our agent.
    disabled_guard: str | None = None

    @property
    def name(self) -> str:
        guard = [f"without_{self.disabled_guard}"] if self.disabled_guard else []
        return "-".join([self.program.name, self.container, self.isolators, self.journey, *guard])

    @property
    def has_image(self) -> bool:
        return self.container in programs.WITH_IMAGE

    @property
    def case(self) -> Case:
        """For the site and the workload. Its name differs from that of each other on its agent."""
        return Case(
            f"{self.program.name}-{self.container}",
            EXECUTORS[self.container],
            holder="executor" if self.container == "pod" else "task",
            isolators=self.isolators,
            agent=JOURNEYS[self.journey],
        )

    def reference(self) -> History:
        """What Apache Mesos plays. Its agent restarts in place of a switch or a rollback."""
        journey = "stays" if self.journey == "stays" else "switch"
        return dataclasses.replace(self, journey=journey, disabled_guard=None)


def everywhere(program: Program) -> list[History]:
    journeys = JOURNEYS if program.name in TRAVELLERS else ["stays"]
    return [
        History(program, container, isolators, journey)
        for container, journey in itertools.product(program.containers, journeys)
        for isolators in ISOLATORS[container]
    ]


def of(name: str, *place: str) -> History:
    return History(programs.ALL[name], *place)


ALL = [history for program in programs.ALL.values() for history in everywhere(program)]
#: Each kind of program, and each kind of third result that release 0.11.0 had.
SAMPLE = [
    of("takes_subdirectory", "command"),
    of("gains_entrypoint", "command"),
    of("new_libraries", "docker"),
    of("database_below_volume", "docker"),
    of("same_archive", "command"),
    of("new_archive", "command"),
    of("unpacks_over_volume", "command"),
    of("clears_volume", "command"),
    of("links_into_volume", "command"),
    of("worker", "docker"),
    of("monitor_of_run", "docker"),
    of("monitor_of_logs", "docker"),
    of("monitor_of_root", "docker"),
    of("new_image", "image", "linux", "rollback"),
    of("has_user", "pod", "linux", "rollback"),
    of("takes_subdirectory", "docker", "linux", "rollback"),
]
