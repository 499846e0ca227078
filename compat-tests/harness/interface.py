"""Lists the names that users' scripts depend on: programs, flags, CLI commands, routes and metrics.

To record a release, delete the previous list, and run this in compat-tests:

    MESOS_BIN_DIR=PROGRAMS ../.cache/compat-venv/bin/python -m harness.interface >golden/released/COMMIT.txt
"""

import contextlib
import re
import subprocess
from collections.abc import Iterator

from . import http
from .cluster import BIN_DIR, Cluster
from .tasks import command_task
from .v1_scheduler import V1Scheduler
from .v1_tasks import MULTI

#: The subcommands of programs other than `mesos`, which lists its own.
SUBCOMMANDS = {"mesos-log": ["initialize", "read", "replica"], "mesos-containerizer": ["launch"]}


def command_line(*words: str) -> Iterator[str]:
    """A command, its flags and its subcommands, from its help."""
    command = [str(BIN_DIR / words[0]), *words[1:], "-h" if words[0] == "mesos" else "--help"]
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, env={}, timeout=60)
    text, name = done.stdout + done.stderr, " ".join(words)
    if len(words) > 1:
        text = re.sub(r"^Global options:\n(.+\n)*", "", text, flags=re.M)
    yield f"command {name}"
    for forms in re.findall(r"^ {2,6}(-.*?)(?:  |$)", text, re.M):
        yield from (f"flag {name} {flag}" for flag in re.findall(r"(?:^|, )(--?(?:\[no-])?[\w-]+)", forms))
    listed = "".join(re.findall(r"^Commands:\n((?:.+\n)*)", text, re.M)) if words[0] == "mesos" else ""
    for subcommand in SUBCOMMANDS.get(name) or re.findall(r"^  (?!help )(\S+)", listed, re.M):
        yield from command_line(*words, subcommand)


def served(daemon: str, address: str) -> Iterator[str]:
    for process in http.get_json(address, "/help?format=json")["processes"]:
        yield from (f"route {daemon} /{process['id']}{endpoint['name']}" for endpoint in process["endpoints"])
    yield from (f"metric {daemon} {name}" for name in http.get_json(address, "/metrics/snapshot"))
    families = re.findall(r"^# TYPE (\S+)", http.get(address, "/metrics/prometheus").text, re.M)
    yield from (f"prometheus {daemon} {name}" for name in families)


def of_busy_cluster() -> Iterator[str]:
    """Many metrics exist only with a replicated log, a quota, a framework or a task."""
    cluster = Cluster("ours")
    cluster.master.flags["registry"] = "replicated_log"
    with contextlib.ExitStack() as stack:
        for daemon in cluster.daemons():
            stack.callback(daemon.remove)
            stack.callback(daemon.reap)
        master = cluster.start().master.address
        quota = {"role": "dev", "guarantees": {"cpus": {"value": 1}}, "limits": {"cpus": {"value": 2}}}
        assert http.post_json(master, "/api/v1", {"type": "UPDATE_QUOTA", "update_quota": {"quota_configs": [quota]}}).status == 200
        scheduler = V1Scheduler(master, name="app", roles=["dev"], capabilities=MULTI, principal="ops").subscribe()
        stack.callback(scheduler.close)
        offers = scheduler.offers()
        scheduler.launch(offers, [command_task("web", offers[0], "sleep 1000")])
        scheduler.update_to("web", "TASK_RUNNING")
        for line in (*served("master", master), *served("agent", cluster.agent_address)):
            # A timer has statistics only after its second sample.
            if not re.search(r"_ms/(count|min|max|p\d+)$", line):
                yield line.replace(scheduler.framework_id, "ID")


def names() -> set[str]:
    programs = [path.name for path in BIN_DIR.glob("mesos*") if not path.suffix]
    return {line for program in programs for line in command_line(program)} | set(of_busy_cluster())


if __name__ == "__main__":
    print("\n".join(sorted(names())))
