"""Scripts of the command hook and the command isolator. They misbehave only for the tasks that use them."""

from harness.module_agent import library
from harness.plugins import modules

from ..faults import Fault
from ..row import USERS, Fails, Row, Runs
from ..wrapper import wrap


class Script(Row):
    def module(self, name: str, *keys: str) -> str:
        affected = f"""grep -Eq '"value": ?"({"|".join(USERS)})"' "$1\""""
        script = wrap(self.directory / "script", self.switch, ":", affected, output='"$2"', errors='"$3"')
        timeout = 10 if self.fault == Fault.HANGS else 120
        return modules(library(name, **{f"{key}_command": script for key in keys}, **{f"{key}_timeout": timeout for key in keys}))


class HookScript(Script):
    outcomes = dict.fromkeys(Fault, Runs())

    def start(self) -> None:
        name = "com_criteo_mesos_CommandHook"
        self.flags = {"hooks": name, "modules": self.module(name, "hook_slave_run_task_label_decorator", "hook_slave_remove_executor_hook")}


class IsolatorScript(Script):
    outcomes = {
        Fault.DOWN: Fails("script.*the backend is down"),
        Fault.RESTARTS: Fails("script.*via signal 9"),
        Fault.SLOW: Runs(),
        Fault.HANGS: Fails("script.*took too long"),
        Fault.TRANSIENT: Fails("script.*try again later"),
        Fault.NONSENSE: Fails("script.*invalid output"),
        Fault.HUGE: Fails("script.*more than 16 MB"),
    }

    def start(self) -> None:
        name = "com_criteo_mesos_CommandIsolator"
        self.flags = {"isolation": f"filesystem/linux,{name}", "modules": self.module(name, "isolator_prepare", "isolator_usage", "isolator_cleanup")}
