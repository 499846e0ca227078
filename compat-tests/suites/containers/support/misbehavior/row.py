"""What a row of the matrix provides."""

import dataclasses
import pathlib
from collections.abc import Callable
from typing import ClassVar

from harness.batch import Json

from .faults import Fault, Switch
from .proxy import Proxy

#: The tasks that use the program in each cell.
USERS = ("first", "resident", "leaver", "victim", "later")


@dataclasses.dataclass
class Runs:
    """A task that is launched during the fault runs."""


@dataclasses.dataclass
class Fails:
    """A task that is launched during the fault ends, with a status that matches the regular expression `cause`."""

    cause: str


@dataclasses.dataclass
class Senseless:
    """The cell is not tested."""

    reason: str


class Row:
    """A program around the agent. The cell's namespaces end its processes and mounts."""

    outcomes: ClassVar[dict[Fault, Runs | Fails | Senseless]]
    #: The faults during which a kill waits, because it needs the program.
    delays_kills: ClassVar[tuple[Fault, ...]] = ()
    #: How much a task prints at a time: more than a pipe holds.
    lines = 20000

    def __init__(self, directory: pathlib.Path, fault: Fault) -> None:
        self.directory, self.fault, self.switch = directory, fault, Switch(directory)
        self.flags: dict[str, object] = {}
        self.environment: dict[str, str] = {}

    @staticmethod
    def prepare() -> str | None:
        """Installs the program while the network is reachable. Returns why the row cannot be tested, if so."""
        return None

    def start(self) -> None:
        """Starts the program, and sets the agent's `flags` and `environment`."""
        raise NotImplementedError

    def task(self, name: str, command: Json) -> Json:
        """The fields that make a task use the program."""
        return {}

    def break_down(self) -> None:
        self.switch.set(self.fault)

    def restart(self, wait_until_victim_runs: Callable[[], object]) -> None:
        """Called while a call is in progress. A wrapper script kills itself instead."""

    def recover(self) -> None:
        self.switch.set(None)

    def leftovers(self) -> list[str]:
        """What the program still keeps for tasks."""
        return []

    def close(self) -> None:
        """Removes what would outlive the namespaces."""


class Server(Row):
    """A program that the agent reaches through `proxy`."""

    proxy: Proxy

    def start_server(self) -> None:
        raise NotImplementedError

    def stop_server(self) -> None:
        raise NotImplementedError

    def up(self) -> None:
        self.start_server()
        self.proxy.start()

    def down(self) -> None:
        self.proxy.stop()
        self.stop_server()
        self.switch.hit.mkdir(exist_ok=True)

    def break_down(self) -> None:
        if self.fault == Fault.DOWN:
            self.down()
        else:
            super().break_down()

    def restart(self, wait_until_victim_runs: Callable[[], object]) -> None:
        """The port refuses connections only briefly, so that the outcome does not depend on how fast the server starts."""
        self.stop_server()
        self.start_server()
        self.proxy.stop()
        self.switch.set(None)
        self.proxy.start()

    def recover(self) -> None:
        super().recover()
        if self.fault == Fault.DOWN:
            self.up()
