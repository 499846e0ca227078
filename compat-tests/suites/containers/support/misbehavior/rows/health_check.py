"""The command of a health check. Only the victim's check allows so few failures that it can kill its task."""

from harness.batch import Json

from ..faults import Fault
from ..row import Fails, Row, Runs
from ..wrapper import wrap


class HealthCheck(Row):
    outcomes = {
        Fault.DOWN: Fails("'healthy': False"),
        Fault.RESTARTS: Runs(),
        Fault.SLOW: Runs(),
        Fault.HANGS: Fails("'healthy': False"),
        Fault.TRANSIENT: Runs(),
        Fault.NONSENSE: Runs(),
        Fault.HUGE: Runs(),
    }

    def start(self) -> None:
        self.script = wrap(self.directory / "check", self.switch, ":")

    def task(self, name: str, command: Json) -> Json:
        check = {"type": "COMMAND", "command": {"value": str(self.script)}, "delay_seconds": 0, "grace_period_seconds": 0, "interval_seconds": 3}
        limits = {"timeout_seconds": 5 if self.fault == Fault.HANGS else 120, "consecutive_failures": 2 if name == "victim" else 1000}
        return {"health_check": check | limits}
