"""The commands that read a cluster of the load generator's agents and tasks."""

import contextlib
import pathlib
import time

from harness import http
from harness.cli import Mesos
from harness.cluster import Daemon
from harness.sim_agent import SimAgent
from harness.slow_link import SlowLink
from harness.waiting import eventually

from .. import sides
from ..large.generator import Size, generator
from ..large.small_tasks import register
from ..masters import running
from ..services import SECONDS, peak_megabytes
from .cost import measure, resident_megabytes

TASK_SHOW = "task show {task}"
COMMANDS = [
    TASK_SHOW,
    "service show {service}@{framework}",
    "service show own --wait",
    "agent show {agent}",
    "task list --agent {agent}",
    "task list --framework own",
    "framework show own",
    "agent drain {agent} --plan",
    "agent list -o wide",
    "framework list",
    "service list",
    "task list -o wide",
    "role list",
    "reservation list",
    "master status",
    "__names__ agent show node",
    "__names__ service show team",
]


def names(master: Daemon) -> dict[str, str]:
    """The values of the fields in COMMANDS."""
    (task,) = http.get_json(master.address, "/tasks?limit=1")["tasks"]
    fields = {"task": "id", "service": "name", "framework": "framework_id", "agent": "slave_id"}
    return {name: task[key] for name, key in fields.items()}


def start_own_service(mesos: Mesos, master: Daemon, cleanup: contextlib.ExitStack) -> None:
    """It runs on an agent of its own, because the generator's agents only run its tasks."""
    agent = SimAgent(master.address, hostname="own", task_reply="TASK_RUNNING")
    cleanup.enter_context(contextlib.closing(agent)).register()

    words = "run --name own --replicas 1 --user nobody --on own -- serve"
    process, _ = cleanup.enter_context(mesos.running(words))
    eventually(lambda: agent.tasks, SECONDS, "the service is launched")
    time.sleep(2)
    idle, peak = resident_megabytes(process.pid), peak_megabytes(process.pid)
    print(f"  mesos run with one service: {idle:.0f} MB when idle, {peak:.0f} MB at its peak")


def reads(side: str, size: Size, directory: pathlib.Path) -> dict[str, float]:
    """Prints a table. Returns the megabytes that each command reads from the master."""
    print(f"\n{sides.name(side)}'s master; {size}")
    megabytes = {}
    with contextlib.ExitStack() as cleanup:
        load = cleanup.enter_context(generator(size))
        master = cleanup.enter_context(running(sides.master_class(side)()))
        register(load, master)
        fields = names(master)

        mesos = Mesos(directory, master.address)
        start_own_service(mesos, master, cleanup)
        link = cleanup.enter_context(SlowLink(master.port))
        print(f"  {'':36}{'seconds':>9}{'MB read':>9}{'peak MB':>9}{'master CPU':>12}")
        for command in COMMANDS:
            words = command.format(**fields)
            # The proxy that counts is slow, so the time is that of a second run.
            before = link.transferred
            measure(mesos, through(link, words), master)
            megabytes[command] = (link.transferred - before) / 1e6

            cost = measure(mesos, words, master)
            figures = f"{cost.seconds:9.3f}{megabytes[command]:9.2f}{cost.peak_megabytes:9.0f}"
            print(f"  {command:36}{figures}{cost.daemon_cpu:12.3f}", flush=True)
    return megabytes


def through(link: SlowLink, words: str) -> str:
    """A completion takes its options from the line that it completes."""
    head, _, rest = words.partition(" ")
    options = f"--master {link.address} --timeout 10m"
    return f"{head} {options} {rest}" if head == "__names__" else f"{options} {words}"
