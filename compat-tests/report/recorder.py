"""A pytest plugin: appends the outcome of each case to a file, as one JSON line, as soon as it is known."""
import json

import pytest

from .outcomes import TASK_STDERR


def pytest_addoption(parser):
    parser.addoption("--outcomes", required=True, help="the file to append to")


def pytest_configure(config):
    config.pluginmanager.register(Recorder(config.getoption("--outcomes")))


def pytest_collection_finish(session):
    if session.config.getoption("collectonly"):
        note(session.items, "not run")


def pytest_deselected(items):
    """The ledger may name them."""
    note(items, "deselected")


def note(items, outcome):
    if items:
        with open(items[0].config.getoption("--outcomes"), "a") as out:
            for item in items:
                out.write(json.dumps(dict(node=item.nodeid, outcome=outcome, seconds=0.0, reason="")) + "\n")


class Recorder:
    def __init__(self, path):
        self.path, self.phases = path, []

    def pytest_runtest_logreport(self, report):
        self.phases.append(report)

    @pytest.hookimpl(trylast=True)
    def pytest_runtest_logfinish(self, nodeid):
        phases, self.phases = self.phases, []
        telling = next((p for p in phases if p.failed), None) or next((p for p in phases if p.skipped), phases[-1])
        reason = telling.longrepr[2].removeprefix("Skipped: ") if telling.skipped else str(telling.longrepr or "")
        if crash := telling.failed and getattr(telling.longrepr, "reprcrash", None):
            first, *more = crash.message.removeprefix("AssertionError: ").splitlines() or [""]
            place = next((line.strip() for line in more if line.lstrip().startswith("At index")), None)
            reason = f"{place if place and '...' in first else first}\n\n{reason}"
        if task_stderr := getattr(telling, "task_stderr", None):
            reason += TASK_STDERR + "\n".join(task_stderr)
        line = dict(node=nodeid, outcome=telling.outcome, seconds=round(sum(p.duration for p in phases), 3), reason=reason,
                    died=any(getattr(p, "died", False) for p in phases))
        with open(self.path, "a") as out:
            out.write(json.dumps(line) + "\n")
