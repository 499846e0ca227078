"""`mesos top` measures tasks that cgroups contain: those of Docker, and pods."""

import pytest

from harness import dockerd, task_groups
from harness.cli import Mesos
from harness.docker_tasks import REASON, container, daemon  # noqa: F401
from harness.linux_agent import linux_agent
from harness.waiting import eventually

pytestmark = pytest.mark.skipif(bool(REASON), reason=str(REASON))
FLAGS = {
    "containerizers": "docker,mesos",
    "docker_socket": dockerd.SOCKET,
    "isolation": "cgroups/cpu,cgroups/mem",
}
MEGABYTE = 2**20
#: Holds 8 MB, and keeps a CPU busy.
WORK = "text=$(head -c 8388608 /dev/zero | tr '\\0' x); while :; do :; done"


def test_a_docker_task_and_a_pod_are_listed_with_their_use(target, tmp_path):
    with linux_agent(None, target, **FLAGS) as site:
        batch, mesos = site.batch, Mesos(tmp_path, site.agent.master)
        resources = [{"name": "cpus", "type": "SCALAR", "scalar": {"value": 0.5}}]
        resources += [{"name": "mem", "type": "SCALAR", "scalar": {"value": 128}}]
        batch.start("boxed", WORK, container=container(), resources=resources)

        since = batch.scheduler.mark()
        batch.scheduler.call("REVIVE")
        member = task_groups.task("member", WORK, cpus=0.5, mem=128)
        task_groups.launch(batch.scheduler, member, offers=batch.scheduler.offers(since))
        batch.wait(["member"], ["TASK_RUNNING"])

        def reserved_by_the_busy():
            return {
                row["name"]: (row["cpus"]["reserved"], row["memory_bytes"]["reserved"] / MEGABYTE)
                for row in mesos.json("top")
                if (row["cpus"]["used"] or 0) > 0.03 and row["memory_bytes"]["used"] > 8 * MEGABYTE
            }

        expected = {"boxed": (0.5, 128), "member": (0.6, 160)}
        eventually(lambda: reserved_by_the_busy() == expected, 60, "both tasks are measured")
        site.kill("boxed")
        site.kill("member")
