"""Launches with persistent volumes: databases that reserve theirs, and Docker tasks.

One ACCEPT starts all databases, or all Docker tasks. A preloaded library counts and delays the
syncs.
"""

import itertools
import os
import pathlib
import subprocess
import time

from harness import dockerd, messages
from harness.batch import Json
from harness.docker_tasks import container
from harness.persistent_volumes import volume
from harness.tasks import command_task

from ..large.figures import Figures, Rounds
from .node import Node

DATABASES = int(os.environ.get("BENCH_DATABASES", "20"))
DOCKER_TASKS = int(os.environ.get("BENCH_DOCKER_TASKS", "30"))
SLOW_SYNC_MS = 400
SYNCS, PROBES = "Syncs", "Probes of the image"

#: Appends a byte to TALLY for each sync, and delays the sync while SLOW exists.
SYNC_COUNTER = """
#include <fcntl.h>
#include <sys/syscall.h>
#include <unistd.h>

static int counted(long call, int file) {
    int tally = open(TALLY, O_WRONLY | O_APPEND | O_CLOEXEC);
    if (tally >= 0) {
        write(tally, "x", 1);
        close(tally);
    }
    if (access(SLOW, F_OK) == 0) usleep(DELAY_MS * 1000);
    return syscall(call, file);
}

int fsync(int file) { return counted(SYS_fsync, file); }
int fdatasync(int file) { return counted(SYS_fdatasync, file); }
"""


class Syncs:
    """A library that an agent preloads."""

    def __init__(self, directory: pathlib.Path) -> None:
        self.tally, self.slow = directory / "syncs", directory / "slow"
        self.library = directory / "syncs.so"
        macros = [f'-DTALLY="{self.tally}"', f'-DSLOW="{self.slow}"', f"-DDELAY_MS={SLOW_SYNC_MS}"]
        compiler = ["cc", "-w", "-shared", "-fPIC", *macros, "-o", str(self.library), "-xc", "-"]
        subprocess.run(compiler, input=SYNC_COUNTER.encode(), check=True)

    def final_count(self) -> int:
        """Waits for the syncs that follow the launches, such as those of acknowledgements."""
        while True:
            before = self.tally.stat().st_size
            time.sleep(3)
            if self.tally.stat().st_size == before:
                return before


def database(name: str, offer: Json) -> list[Json]:
    """Each has a reservation of its own, as stateful frameworks make them."""
    labels = {"labels": [{"key": "instance", "value": name}]}
    reservations = [{"type": "DYNAMIC", "role": "dev", "labels": labels}]
    allocation = {"allocation_info": {"role": "dev"}, "reservations": reservations}
    amounts = {"cpus": 0.1, "mem": 64.0, "disk": 1.0}
    cpus, mem, disk = (messages.scalar(*amount, **allocation) for amount in amounts.items())

    data = volume(name) | allocation
    task = command_task(name, offer, "exec sleep 9999") | {"resources": [cpus, mem, data]}
    return [
        {"type": "RESERVE", "reserve": {"resources": [cpus, mem, disk]}},
        {"type": "CREATE", "create": {"volumes": [data]}},
        {"type": "LAUNCH", "launch": {"task_infos": [task]}},
    ]


def start_databases(node: Node) -> float:
    """Returns the ms from their ACCEPT until all run."""
    names = list(itertools.islice(node.names, DATABASES))
    node.accept(lambda offer: [one for name in names for one in database(name, offer)])
    node.running(names)
    return node.since_accept()


def databases(side: str, registry: str, directory: pathlib.Path) -> Rounds:
    syncs = Syncs(directory)
    node = Node(side, registry, directory, environment={"LD_PRELOAD": str(syncs.library)})
    node.start(1)

    syncs.tally.touch()
    before = node.cpu()
    figures: Figures = {"Until all run, wall ms": start_databases(node)}
    figures[SYNCS] = syncs.final_count()
    figures["Each database, ms"] = (node.cpu() - before) / DATABASES
    assert figures[SYNCS], "the library has counted no sync"

    syncs.slow.touch()
    figures[f"Until all run with {SLOW_SYNC_MS} ms for each sync, wall ms"] = start_databases(node)
    return [figures]


def docker_volumes(side: str, registry: str, directory: pathlib.Path) -> Rounds:
    daemon = dockerd.Dockerd().start(f"--cgroup-parent=/{directory.name}")
    dockerd.make_image("database", changes=['VOLUME ["/var/lib/database/logs"]'])
    flags: Json = {"containerizers": "docker", "docker": dockerd.COMMAND}
    flags["docker_socket"] = dockerd.SOCKET
    flags["resources"] = f"cpus:1000;mem:640000;disk(dev):{DOCKER_TASKS}"
    node = Node(side, registry, directory, **flags)

    names = list(itertools.islice(node.names, DOCKER_TASKS))
    volumes = {name: volume(name) for name in names}
    node.accept(lambda _: [{"type": "CREATE", "create": {"volumes": list(volumes.values())}}])
    created = node.agent.work_dir / "volumes/roles/dev"
    node.agent.until(lambda: len(list(created.glob("*"))) == len(names), 60, "has the volumes")
    node.settle()

    def task(name: str, offer: Json) -> Json:
        info = command_task(name, offer, "exec sleep 9999", container=container(image="database"))
        return dict(info, resources=[*info["resources"], volumes[name]])

    def launch(offer: Json) -> list[Json]:
        return [{"type": "LAUNCH", "launch": {"task_infos": [task(name, offer) for name in names]}}]

    node.accept(launch)
    node.running(names)
    figures: Figures = {"Until all run, wall ms": node.since_accept()}
    figures[PROBES] = len(dockerd.calls("create"))

    node.agent.stop()
    daemon.stop()
    return [figures]
