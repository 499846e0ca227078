"""A small live cluster to break, and what `mesos doctor` says about it."""

import contextlib
import json
import threading
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any, NamedTuple

from . import http
from .batch import Batch
from .chance import randomness
from .cli import Mesos
from .cluster import BIN_DIR, OurAgent, OurMaster
from .ensemble import run
from .tasks import command_task
from .v1_tasks import NO_FILTER
from .waiting import NotReady, eventually

Json = dict[str, Any]
PORTS = threading.Lock()


class Diagnosis(NamedTuple):
    """A finding, the kind and name of its first object, and a part of that object's evidence."""

    finding: str
    kind: str
    name: str
    cause: str


class Shop(Batch):
    """It keeps its offers, so that it can launch on any agent at once."""

    def __init__(self, master: str) -> None:
        super().__init__(master, "shop", failover_timeout=3600)
        self.used: set[str] = set()
        self.scheduler.call("REVIVE")

    def offer_of(self, host: str) -> Json | None:
        events = list(self.scheduler.events)
        rescinded = {event["rescind"]["offer_id"]["value"] for event in events if event["type"] == "RESCIND"}
        offers = [offer for event in events if event["type"] == "OFFERS" for offer in event["offers"].get("offers", [])]
        valid = [offer for offer in offers if offer["hostname"] == host and offer["id"]["value"] not in self.used | rescinded]
        return next((offer for offer in valid if {"cpus", "mem"} <= {one["name"] for one in offer["resources"]} and is_large(offer)), None)

    def launch_on(self, host: str, names: Iterable[str], command: str | Json, **more: Any) -> None:
        offer = eventually(lambda: self.offer_of(host), 60, f"an offer of {host}")
        self.used.add(offer["id"]["value"])
        tasks = [command_task(name, offer, command, 0.001, 1, **more) for name in names]
        self.scheduler.accept([offer], [{"type": "LAUNCH", "launch": {"task_infos": tasks}}], filters=NO_FILTER)

    def run_on(self, host: str, names: list[str], command: str | Json) -> list[str]:
        """The states in which the tasks end."""
        self.launch_on(host, names, command)
        return [status["state"] for status in self.wait(names)]

    def start_on(self, host: str, name: str, command: str = "exec sleep 900", **more: Any) -> None:
        self.launch_on(host, [name], command, **more)
        self.wait([name], ["TASK_RUNNING"])


def is_large(offer: Json) -> bool:
    """What ended tasks return is offered separately."""
    return any(one["name"] == "mem" and one["scalar"]["value"] > 1000 for one in offer["resources"])


class Master(OurMaster):
    """It is ready by an endpoint that needs no credentials."""

    def until_up(self, condition: Callable[[], object], seconds: float, what: str) -> Any:
        return super().until_up(lambda: http.get(self.address, "/removed-agents").status == 200, seconds, what)


class Patient:
    """`host` is the agent to break, and `other` a healthy one. The seed decides their names."""

    def __init__(self, daemons: Callable[[Any], Any], directory: Path) -> None:
        directory.mkdir(exist_ok=True)
        self.daemons, self.directory, self.random = daemons, directory, randomness(directory.name)
        self.host, self.other = (f"node{number}" for number in self.random.sample(range(100, 999), 2))
        self.cleanup = contextlib.ExitStack()
        self.acknowledges = True
        self.shops: list[Shop] = []

    def start(self, environment: dict[str, str] | None = None, **flags: object) -> "Patient":
        usual = {"allocation_interval": "100ms", "agent_ping_timeout": "1secs", "max_agent_ping_timeouts": 600}
        with PORTS:
            self.master = self.daemons(Master(usual | flags, environment=environment))
        self.mesos = Mesos(self.directory, self.master.start().address)
        return self

    def agent(self, host: str | None = None, environment: dict[str, str] | None = None, wait: bool = True, **flags: object) -> Any:
        usual = {"hostname": host or self.host, "registration_backoff_factor": "50ms"}
        with PORTS:
            agent = self.daemons(OurAgent(self.master.address, usual | flags, environment=environment))
        self.cleanup.callback(agent.reap)
        agent.start(wait)
        if wait:
            # The master lists it before it has stored its ID.
            eventually((agent.work_dir / "meta/slaves/latest/slave.info").exists, 60)
        return agent

    @property
    def shop(self) -> Shop:
        if not self.shops:
            self.shops.append(Shop(self.master.address))
            self.cleanup.callback(self.shops[0].scheduler.close)
        return self.shops[0]

    def helpers(self, executor: str | None) -> Path:
        """A `--launcher_dir` whose mesos-executor is this shell command, or the real one."""
        directory = self.directory / "helpers"
        directory.mkdir(exist_ok=True)
        for program in BIN_DIR.glob("mesos-*"):
            link = directory / program.name
            link.unlink(missing_ok=True)
            if executor and program.name == "mesos-executor":
                link.write_text(f"#!/bin/sh\n{executor}\n")
                link.chmod(0o755)
            else:
                link.symlink_to(program)
        return directory

    def findings(self) -> list[Json]:
        """The test machine's own disk may be full."""
        if self.acknowledges and self.shops:
            self.shop.pump()
        done = run(self.mesos, "mesos doctor -o json --ignore disk_filling")
        if not done.stdout:
            raise NotReady(done.stderr)
        return list(json.loads(done.stdout)["findings"])

    def await_first(self, expected: Diagnosis) -> None:
        seen: list[Json] = []

        def is_first() -> bool:
            seen[:] = self.findings()
            first = seen[0]["objects"][0]
            return (seen[0]["id"], first["kind"], first["name"]) == expected[:3] and expected.cause in first["evidence"]

        with contextlib.suppress(AssertionError):
            eventually(is_first, 120, interval=1)
            return
        raise AssertionError(f"the first finding is not {expected}: {[(one['id'], one['evidence']) for one in seen]}")

    def await_cleared(self, finding: str) -> None:
        def is_cleared() -> bool:
            return not {finding, "no_leader"} & {one["id"] for one in self.findings()}

        self.acknowledges = True
        eventually(is_cleared, 200, f"{finding} has cleared", interval=1)
