"""A master and an agent of ours with a neighbour: a task that must notice nothing of what a test does to them."""

import os
from collections.abc import Callable
from typing import Any

from . import http
from .batch import Batch
from .own_cluster import OwnCluster

RESOURCES = "cpus:64;mem:65536;disk:10000;ports:[31000-32000]"


class WithNeighbour(OwnCluster):
    def __init__(self, daemons: Callable[[Any], Any], agent_class: Any = None, **flags: Any) -> None:
        super().__init__(daemons, agent_class=agent_class, resources=RESOURCES, **flags)
        self.neighbour, self.batch = Batch(self.master.address, "neighbour"), Batch(self.master.address, "batch")
        self.neighbour.start("neighbour", self.until_opened("neighbour"))

    def until_opened(self, gate: str) -> str:
        """A command that ends well after `open`, and needs no new process until then."""
        os.mkfifo(self.agent.directory / gate)
        return f"read line < {self.agent.directory / gate}"

    def open(self, gate: str) -> None:
        descriptor = self.agent.until(lambda: os.open(self.agent.directory / gate, os.O_WRONLY | os.O_NONBLOCK), 20, f"{gate} still runs")
        os.write(descriptor, b"\n")
        os.close(descriptor)

    def answers(self) -> None:
        assert http.get(self.agent.address, "/health").status == 200

    def all_is_well(self) -> None:
        """The agent is the same, starts tasks, and the neighbour has run through."""
        assert self.agent.registered_with_master() == self.agent_id
        self.batch.launch(["afterwards"], "true")
        self.open("neighbour")
        self.batch.finish(["afterwards"])
        self.neighbour.finish(["neighbour"])
        assert self.neighbour.states("neighbour") == ["TASK_STARTING", "TASK_RUNNING", "TASK_FINISHED"]
