"""The columns of the matrix, and the switch that turns a fault on."""

import os
import pathlib
from enum import StrEnum

#: The delay of each call to a slow program, in seconds.
DELAY = 1
#: More than any limit on a program's answer.
HUGE_BYTES = 20 << 20


class Fault(StrEnum):
    DOWN = "down_at_start"
    RESTARTS = "restarts"
    SLOW = "slow"
    HANGS = "hangs"
    TRANSIENT = "transient_error"
    NONSENSE = "nonsense"
    HUGE = "huge_answer"


class Switch:
    """It is kept in files, so that wrapper scripts can read it."""

    def __init__(self, directory: pathlib.Path) -> None:
        self.file, self.hit = directory / "fault", directory / "hit"
        self.set(None)

    def set(self, fault: Fault | None) -> None:
        self.file.with_suffix(".new").write_text(f"{fault or ''}\n")
        os.replace(self.file.with_suffix(".new"), self.file)

    def get(self) -> Fault | None:
        name = self.file.read_text().strip()
        return Fault(name) if name else None

    def take(self) -> Fault | None:
        """The fault for one call. A transient error affects only the first."""
        fault = self.get()
        if fault is None or fault == Fault.TRANSIENT and self.hit.exists():
            return None
        self.hit.mkdir(exist_ok=True)
        return fault
