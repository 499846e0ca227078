"""A scheduler on the npm package mesos-framework, in a process of its own (programs/mesos_framework.js)."""
import json
import shutil

import pytest

from . import jvm_packages
from .cluster import CACHE, REPOSITORY, plain_environment, scratch
from .driver import Scheduler
from .waiting import eventually

MODULES = CACHE / "mesos-framework/node_modules"
PROGRAM = REPOSITORY / "compat-tests/programs/mesos_framework.js"
installed = pytest.mark.skipif(not MODULES.exists(), reason="mesos-framework is not installed: compat-tests/clients.py says why")


def task(command, instances=1, **resources):
    """One of the `tasks` that it keeps running."""
    return dict(command=command, instances=instances, resources=dict(dict(cpus=0.1, mem=32, disk=0, ports=0), **resources))


class MesosFramework(Scheduler):
    """`call(method, ...)` calls the scheduler, which answers with the event "sent"."""

    def __init__(self, master, name, tasks, **options):
        self.directory = scratch("mesos-framework")
        (self.directory / "logs").mkdir()
        host, port = master.address.split(":")
        options = dict(masterUrl=host, port=port, frameworkName=name, tasks=tasks, **options)
        # It needs one event in each piece of the response, and Node.js 26 joins the pieces.
        node = jvm_packages.conda("nodejs", "20") / "bin/node"
        super().__init__([node, "--no-deprecation", PROGRAM, json.dumps(options)],
                         dict(plain_environment(), NODE_PATH=str(MODULES)), cwd=self.directory)

    def call(self, method, *arguments):
        since = self.mark()
        self.tell(call=method, arguments=arguments)
        self.wait("sent", lambda e: e["call"] == method, since)

    def updates(self, task, state):
        """The updates of that state of the tasks of this name."""
        return [e["status"] for e in self.of("update") if f".{task}-" in e["status"]["task_id"]["value"] and e["status"]["state"] == state]

    def wait_updates(self, task, state, count=1):
        return eventually(lambda: found if len(found := self.updates(task, state)) >= count else None, 30,
                          f"{count} times {state} of {task}; last: {self.events[-3:]}")

    def close(self):
        super().close()
        shutil.rmtree(self.directory, ignore_errors=True)
