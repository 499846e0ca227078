"""Stops, pauses and starts the agent, also in the middle of its recovery."""

import contextlib
import os
import time
from collections.abc import Callable, Iterator
from signal import SIGCONT, SIGSTOP, Signals

from harness import hung

from .node import Node
from .plan import Stage
from .workload import Workload


class Restarts:
    def __init__(self, node: Node, workload: Workload) -> None:
        self.node, self.agent, self.workload = node, node.agent, workload
        self.count = 0

    def stop(self, signal: Signals) -> None:
        self.agent.check_alive()
        self.agent.signal(signal)
        self.workload.wait(f"the agent exits on {signal.name}", lambda: ["it still runs"] * self.agent.alive())

    def start(self) -> None:
        (self.agent.directory / "stderr").rename(self.agent.directory / f"stderr.{self.count:03}")
        self.count += 1
        self.workload.log(f"restart {self.count}")
        self.agent.start(wait=False)

    def pause(self, seconds: float) -> None:
        self.workload.log(f"the agent pauses for {seconds:.1f} s")
        self.agent.signal(SIGSTOP)
        time.sleep(seconds)
        self.agent.signal(SIGCONT)

    def wait(self, what: str, condition: Callable[[], object]) -> None:
        def obstacles() -> list[str]:
            self.agent.check_alive()
            return [] if condition() else ["its log ends with:", *self.agent.log().splitlines()[-3:]]

        self.workload.wait(f"the agent {what}", obstacles)

    def wait_until_registered(self) -> None:
        self.wait("reregisters", lambda: "Re-registered with master" in self.agent.log() and self.agent.registered_with_master())

    @contextlib.contextmanager
    def started_up_to(self, stage: Stage, delay: float, executor: str) -> Iterator[None]:
        with contextlib.ExitStack() as release:
            if stage == Stage.CONTAINERS:
                gate = self.node.gates.close("docker-ps", "ps")
                release.callback(gate.open)
                self.start()
                self.wait("lists Docker containers", gate.is_reached)
            elif stage == Stage.EXECUTORS:
                for pid in hung.freeze(self.agent, executor):
                    release.callback(os.kill, pid, SIGCONT)
                self.start()
                self.wait("calls its executors", lambda: "Sending reconnect request" in self.agent.log())
            else:
                self.start()
                if stage == Stage.REGISTERED:
                    self.wait_until_registered()
                time.sleep(delay)
            yield

    def start_and_interrupt(self, stage: Stage, signal: Signals, delay: float, executor: str) -> bool:
        """Returns whether the signal arrived during recovery. `executor` is the one that keeps the agent waiting."""
        with self.started_up_to(stage, delay, executor):
            self.workload.log(f"{signal.name} {stage}")
            if signal == SIGSTOP:
                self.agent.signal(signal)
            else:
                self.stop(signal)
            in_recovery = stage != Stage.STARTUP and "Finished recovery" not in self.agent.log()
        if signal == SIGSTOP:
            self.pause(self.node.reregistration_seconds + 0.5)
        return in_recovery
