"""The commands that read a cluster of the load generator's agents and tasks."""

import contextlib
import os
import pathlib
import time

from harness import http
from harness.cli import Mesos
from harness.cluster import Daemon
from harness.sim_agent import SimAgent
from harness.slow_link import SlowLink
from harness.waiting import eventually
from suites.tools.support.load_balancer import HAPROXY, LoadBalancer

from .. import sides
from ..large.generator import Size, generator
from ..large.small_tasks import register
from ..masters import cpu, running
from ..services import SECONDS, peak_megabytes
from .cost import measure, resident_megabytes

#: The proxy reads all tasks again once a minute.
PROXY_SECONDS = int(os.environ.get("BENCH_SECONDS", "65"))
TASK_SHOW = "task show {task}"
#: Only our master lets an operator kill a task.
TASK_KILL = "task kill {task} --plan"
COMMANDS = [
    TASK_SHOW,
    "task show {task:.40}",
    TASK_KILL,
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
    "__names__ service show {service}",
    "__names__ task show {service}",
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

    words = "run --name own --replicas 1 --port --user nobody --on own -- serve"
    process, _ = cleanup.enter_context(mesos.running(words))
    eventually(lambda: agent.tasks, SECONDS, "the service is launched")
    time.sleep(2)
    idle, peak = resident_megabytes(process.pid), peak_megabytes(process.pid)
    print(f"  mesos run with one service: {idle:.0f} MB when idle, {peak:.0f} MB at its peak")


def start_proxy(mesos: Mesos, master: Daemon) -> None:
    """It has one route, to the service `own`."""
    started = time.monotonic()
    with LoadBalancer(mesos, "own") as proxy:
        proxy.sees("Added")
        seconds, before = time.monotonic() - started, cpu(master)
        time.sleep(PROXY_SECONDS)
        share = (cpu(master) - before) / PROXY_SECONDS
        idle, peak = resident_megabytes(proxy.process.pid), peak_megabytes(proxy.process.pid)
    print(
        f"  mesos proxy: a server after {seconds:.1f} s, {idle:.0f} MB when idle, {peak:.0f} MB "
        f"at its peak; the master then uses {share:.1%} of a core"
    )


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
            if command == TASK_KILL and side == "upstream":
                continue
            words = command.format(**fields)
            # The proxy that counts is slow, so the time is that of a second run.
            before = link.transferred
            measure(mesos, through(link, words), master)
            megabytes[command] = (link.transferred - before) / 1e6

            cost = measure(mesos, words, master)
            figures = f"{cost.seconds:9.3f}{megabytes[command]:9.2f}{cost.peak_megabytes:9.0f}"
            print(f"  {command:36}{figures}{cost.daemon_cpu:12.3f}", flush=True)
        if HAPROXY:
            start_proxy(mesos, master)
        else:
            print("  mesos proxy: not measured, because haproxy is not installed")
    return megabytes


def through(link: SlowLink, words: str) -> str:
    """A completion takes its options from the line that it completes."""
    head, _, rest = words.partition(" ")
    options = f"--master {link.address} --timeout 10m"
    return f"{head} {options} {rest}" if head == "__names__" else f"{options} {words}"
