"""A command check never sees the host's files, however long its task's mounts take."""

import contextlib
import json
import os
import shutil
import subprocess

import pytest

from harness import messages, plain_image
from harness.batch import Batch
from harness.guarded import remove_cgroups
from harness.long import long
from harness.tasks import command_task
from harness.waiting import eventually

REASON = plain_image.why_not() or (None if shutil.which("gcc") else "needs gcc")
pytestmark = [
    pytest.mark.skipif(bool(REASON), reason=str(REASON)),
    pytest.mark.ours_only("a check can overtake the helper of 1.11.0"),
]

#: The last step before the helper changes its root waits while the file GATE exists.
SLOW_MOUNT = """
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

int chdir(const char *path) {
    while (strstr(path, "/rootfses/") && access(GATE, F_OK) == 0) usleep(50000);
    return syscall(SYS_chdir, path);
}
"""

#: Only the host has /usr.
CHECK = {"type": "COMMAND", "command": {"value": "test ! -e /usr"}, "consecutive_failures": 1}
CHECK |= {"delay_seconds": 0, "interval_seconds": 0.5, "grace_period_seconds": 0}


class Site:
    def __init__(self, cluster, gate):
        self.cluster, self.gate = cluster, gate
        self.batch = Batch(cluster.master.address, "slow-mounts")

    def launch(self, kind):
        def operations(offer):
            more = {"container": plain_image.IN_IMAGE, "health_check": CHECK}
            task = command_task("t", offer, "sleep 600", **more)
            if kind == "command":
                return [{"type": "LAUNCH", "launch": {"task_infos": [task]}}]

            executor = {"type": "DEFAULT", "executor_id": {"value": "pod"}}
            executor["framework_id"] = offer["framework_id"]
            executor["resources"] = messages.resources(0.1, 32, 32, role="dev")
            group = {"executor": executor, "task_group": {"tasks": [task]}}
            return [{"type": "LAUNCH_GROUP", "launch_group": group}]

        self.batch.accept(operations)
        self.batch.wait(["t"], ["TASK_RUNNING"])

    def values(self, field):
        self.batch.pump()
        return [status[field] for status in self.batch.statuses["t"] if field in status]

    def await_pause(self):
        def is_decided():
            return self.values("healthy") or "not set up" in str(self.values("message"))

        eventually(is_decided, 90, "the pause is reported")
        assert self.values("healthy") == []

    def kill(self):
        self.batch.scheduler.kill("t", self.cluster.agent_id)
        self.batch.wait(["t"], ["TASK_KILLED"])


@pytest.fixture
def site(start_cluster, tmp_path):
    gate, library = tmp_path / "gate", tmp_path / "slow-mount.so"
    compiler = ["gcc", "-shared", "-fPIC", f'-DGATE="{gate}"', "-xc", "-o", library, "-"]
    subprocess.run(compiler, input=SLOW_MOUNT, text=True, check=True)
    preload = {"LD_PRELOAD": str(library)}
    variables = json.dumps(preload | {"PATH": "/usr/bin:/bin"})

    root = f"compat-slow-mounts-{os.getpid()}"
    flags = plain_image.flags(tmp_path) | {"launcher": "linux", "cgroups_root": root}
    cluster = start_cluster(environment=preload, executor_environment_variables=variables, **flags)
    made = Site(cluster, gate)
    gate.touch()
    with contextlib.closing(made.batch.scheduler):
        yield made

    gate.unlink(missing_ok=True)
    cluster.agent.kill()
    remove_cgroups(root)


@long
@pytest.mark.parametrize("kind", ["command", "group", "group after a restart"])
def test_a_check_is_paused_until_the_root_is_set_up(site, kind):
    site.launch(kind)
    if kind == "group after a restart":
        site.cluster.restart_agent()
    site.await_pause()

    site.gate.unlink()
    assert eventually(lambda: site.values("healthy"), 90, "the first result") == [True]
    site.kill()


@pytest.mark.parametrize("kind", ["command", "group"])
def test_a_task_can_be_killed_meanwhile(site, kind):
    site.launch(kind)
    site.kill()
    assert site.values("healthy") == []
