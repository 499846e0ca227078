"""One stop is one signal, in every executor. Workers abandon their job at a second one."""

from typing import Any

import pytest

from harness import dockerd, messages
from harness.batch import Json
from harness.docker_tasks import REASON, container, daemon  # noqa: F401
from harness.linux_agent import linux_agent
from harness.tasks import command_task
from harness.waiting import eventually

pytestmark = [
    pytest.mark.skipif(bool(REASON), reason=str(REASON)),
    pytest.mark.ours_only("The Docker executor of 1.11.0 signals at each KILL"),
]
FLAGS: dict[str, Any] = {
    "containerizers": "docker,mesos",
    "docker_socket": dockerd.SOCKET,
    "docker": dockerd.COMMAND,
}
WORKER = """
trap 'echo signal >>$MESOS_SANDBOX/notes' TERM
echo ready >$MESOS_SANDBOX/notes
while :; do sleep 0.1; done
"""


def grace(seconds: int) -> Json:
    return {"grace_period": {"nanoseconds": seconds * 10**9}}


@pytest.mark.parametrize("executor", ["command", "default", "docker"])
def test_repeated_kills_send_one_signal(executor: str) -> None:
    def operations(offer: Json) -> list[Json]:
        info = container() if executor == "docker" else None
        task = command_task("worker", offer, WORKER, container=info)
        if executor != "default":
            return [{"type": "LAUNCH", "launch": {"task_infos": [task]}}]

        pod = {"type": "DEFAULT", "executor_id": {"value": "pod"}}
        pod |= {"framework_id": offer["framework_id"], "resources": messages.resources(0.1, 32, 32)}
        group = {"executor": pod, "task_group": {"tasks": [task]}}
        return [{"type": "LAUNCH_GROUP", "launch_group": group}]

    with linux_agent(None, **FLAGS) as site:

        def notes() -> list[str]:
            site.batch.pump()
            runs = "slaves/*/frameworks/*/executors/*/runs/latest"
            path = "tasks/worker/notes" if executor == "default" else "notes"
            files = site.agent.work_dir.glob(f"{runs}/{path}")
            return [word for file in files for word in file.read_text().split()]

        site.batch.accept(operations)
        site.reaches("worker", "TASK_RUNNING")
        eventually(notes, 60, "the worker is ready")

        # The default executor keeps its first grace period, as in 1.11.0.
        first = grace(4 if executor == "default" else 1000)
        site.batch.scheduler.kill("worker", kill_policy=first)
        eventually(lambda: "signal" in notes(), 60, "the worker has its signal")
        for policy in (first, grace(2000), grace(3)):
            site.batch.scheduler.kill("worker", kill_policy=policy)

        site.reaches("worker", "TASK_KILLED")
        assert notes() == ["ready", "signal"]
