"""The memory of an idle mesos-executor, under a simulated agent."""
import contextlib
import os
import pathlib
import shutil
import signal
import subprocess
import time
from collections.abc import Iterator
from typing import Any

from harness import messages as wire
from harness.cluster import BIN_DIR, plain_environment, scratch
from harness.peer import Peer

from . import limits
from .sides import verdict
from .working_day.tables import print_table

ALONE = "Alone"
SHARED = "Beside two others"
MAX_PRIVATE_MB = {ALONE: limits.MAX_EXECUTOR_ALONE_MB, SHARED: limits.MAX_EXECUTOR_SHARED_MB}
IDS = dict(framework_id={"value": "F"}, slave_id={"value": "S0"})


def megabytes(pid: int) -> dict[str, float]:
    lines = pathlib.Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines()[1:]
    fields = {line.split(":")[0]: int(line.split()[1]) / 1024 for line in lines}

    private = fields["Private_Clean"] + fields["Private_Dirty"]
    return {"Private": private, "Proportional": fields["Pss"], "Resident": fields["Rss"]}


def settled(pid: int) -> dict[str, float]:
    """Waits for the private memory alone, since other processes change the proportional share."""
    for _ in range(10):
        before = megabytes(pid)
        time.sleep(1)
        if megabytes(pid)["Private"] == before["Private"]:
            return before

    raise AssertionError(f"the memory of process {pid} does not settle")


def descendants(pid: int) -> Iterator[int]:
    children = pathlib.Path(f"/proc/{pid}/task/{pid}/children")
    for child in children.read_text().split() if children.exists() else []:
        yield from descendants(int(child))
        yield int(child)


def stop(process: subprocess.Popen[bytes]) -> None:
    """Kills an executor and its task, which has its own session."""
    family = list(descendants(process.pid))
    process.kill()
    process.wait()

    for pid in family:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)


def run_task(agent: Peer) -> None:
    """Registers the executor, launches a task, and acknowledges its updates."""
    executor = agent.wait("RegisterExecutorMessage").sender

    def send(name: str, **fields: Any) -> None:
        agent.send(executor, f"mesos.internal.{name}", wire.encode(wire.internal(name, **fields)))

    framework = dict(id=IDS["framework_id"], user="root", name="bench")
    info = dict(executor_id={"value": "E"}, framework_id=framework["id"],
                command={"value": "mesos-executor"})
    send("ExecutorRegisteredMessage", executor_info=info, framework_info=framework, **IDS,
         slave_info=dict(id=IDS["slave_id"], hostname="localhost"))

    task = dict(name="t", task_id={"value": "E"}, slave_id=IDS["slave_id"],
                command={"value": "exec sleep 1000"}, resources=wire.resources(1, 32))
    send("RunTaskMessage", framework=framework, framework_id=framework["id"], task=task, pid="")

    for state in ("TASK_STARTING", "TASK_RUNNING"):
        uuid = wait_for_update(agent, state).uuid
        send("StatusUpdateAcknowledgementMessage", task_id=task["task_id"], uuid=uuid, **IDS)


def wait_for_update(agent: Peer, state: str) -> Any:
    def update(message: Any) -> Any:
        return wire.decode(message.name, message.body).update

    wanted = wire.make("mesos.TaskStatus", state=state).state
    return update(agent.wait("StatusUpdateMessage", lambda m: update(m).status.state == wanted))


def start_executor(cleanup: contextlib.ExitStack) -> int:
    """Returns its process ID once its task runs."""
    agent = cleanup.enter_context(contextlib.closing(Peer()))
    directory = scratch("executor")
    cleanup.callback(shutil.rmtree, directory, ignore_errors=True)

    environment = plain_environment() | dict(
        MESOS_SLAVE_PID=agent.upid("slave(1)"), MESOS_SLAVE_ID="S0", MESOS_FRAMEWORK_ID="F",
        MESOS_EXECUTOR_ID="E", MESOS_DIRECTORY=str(directory), MESOS_SANDBOX=str(directory),
        MESOS_CHECKPOINT="0", MESOS_EXECUTOR_SHUTDOWN_GRACE_PERIOD="1secs",
        LIBPROCESS_IP="127.0.0.1", LIBPROCESS_PORT="0")
    with open(directory / "log", "wb") as log:
        executor = subprocess.Popen(
            [BIN_DIR / "mesos-executor", f"--launcher_dir={BIN_DIR}"], env=environment,
            cwd=directory, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
    cleanup.callback(stop, executor)

    run_task(agent)
    return executor.pid


def executor_memory() -> int:
    for program in ("mesos-executor", "mesos-containerizer"):
        assert (BIN_DIR / program).exists(), f"no {program} in {BIN_DIR}"

    with contextlib.ExitStack() as cleanup:
        first = start_executor(cleanup)
        results = {ALONE: settled(first)}

        for _ in range(2):
            start_executor(cleanup)
        results[SHARED] = settled(first)

    lines = [[row, *(f"{value:.2f}" for value in results[row].values())] for row in results]
    print_table("Our mesos-executor with one sleeping task, MB", ["", *results[ALONE]], lines)
    print("\nIf the executor is alone, the pages of its program file also count as private.")

    return verdict([f"{row}: the private memory exceeds {limit} MB"
                    for row, limit in MAX_PRIVATE_MB.items() if results[row]["Private"] > limit])
