"""Plays the rounds of a plan beside bystander tasks, and checks the invariants.

A round holds some tasks at gates, restarts the agent, checks that it works while the gates are still closed, opens them, and checks
that the tasks end and leave nothing behind. That last check is in every round, because the next recovery could hide a leak.
"""

import collections
import time
from signal import SIGCONT, SIGSTOP

from harness import deaths, http

from . import leftovers
from .gates import Gate
from .holds import HOLDS, KILL_PHASES, LAUNCH_PHASES, Hold, Phase, add_share
from .node import Node
from .plan import KillTime, Round, Settings, Victim, rounds
from .restarts import Restarts
from .workload import PATIENCE, SHARED_EXECUTOR, Kind, Task, Workload


class Scenario:
    def __init__(self, node: Node, settings: Settings) -> None:
        self.node, self.settings, self.workload = node, settings, Workload(node)
        self.restarts = Restarts(node, self.workload)
        self.bystanders = [self.bystander(number) for number in range(settings.bystanders)]
        self.never_started: list[Task] = []
        #: How often a signal found a container, or the agent, in each phase.
        self.hits: collections.Counter[Phase] = collections.Counter()

    def bystander(self, number: int) -> Task:
        """The first is a command task."""
        variant, kind = divmod(number, len(Kind))
        task = Task(self.node, f"bystander{number:02}", list(Kind)[kind], image=variant % 2 == 1, network=variant % 4 in (1, 2))
        if task.check_interval or task.kind == Kind.DOCKER and variant == 0:
            task.check_interval = self.settings.bystanders / 8
        if task.kind != Kind.DOCKER and variant == 0:
            add_share(self.node, task)
        return task

    def play(self) -> None:
        workload, when_idle = self.workload, leftovers.in_use(self.node)
        workload.launch(self.bystanders)
        workload.wait_until_running(self.bystanders)
        with_bystanders = leftovers.in_use(self.node)
        for number, plan in enumerate(rounds(self.settings)):
            workload.log(f"--- round {number}")
            RoundInProgress(self, f"r{number:03}", plan).play()
            self.check_nothing_is_left(with_bystanders)
            self.check_starts()
            if self.restarts.count >= self.settings.restarts and (number + 1) * self.settings.holds_per_round >= len(self.settings.holds):
                break
        self.end_bystanders()
        self.check_nothing_is_left(when_idle)
        self.check_starts()
        for daemon in self.node.agent, self.node.master:
            deaths.note_panics(daemon.name, daemon.directory)
        deaths.tell()
        missed = {Phase.RECOVERY, *(HOLDS[name].phase for name in self.settings.holds)} - set(+self.hits)
        assert not missed, f"no signal arrived in {missed}"
        hits = ", ".join(f"{phase} {self.hits[phase]}" for phase in Phase)
        workload.log(f"passed: {self.restarts.count} restarts, {len(self.bystanders)} bystanders, {len(workload.tasks)} tasks; hits: {hits}")

    def end_bystanders(self) -> None:
        self.workload.log("--- the bystanders are killed")
        checks = {task: task.count("checks") for task in self.bystanders if task.check_interval}
        self.workload.wait_for_all("health checks still run", list(checks), lambda task: task.count("checks") > checks[task])
        for task in self.bystanders:
            self.workload.kill(task)
        self.workload.wait_for_all("every kill completes", self.bystanders, Task.has_ended)

    def check_starts(self) -> None:
        repeated = [str(task) for task in self.workload.tasks if task.count("starts") > 1]
        assert not repeated, f"tasks ran twice: {repeated}"
        late = [str(task) for task in self.never_started if task.count("starts")]
        assert not late, f"tasks started after their terminal status: {late}"

    def check_nothing_is_left(self, expected: set[str]) -> None:
        """Health checks come and go, so each item must disappear, but not all at once."""
        suspects: set[str] = set()

        def remaining() -> list[str]:
            suspects.intersection_update(leftovers.in_use(self.node))
            return leftovers.describe(suspects)

        # The second pass finds what the processes of the first have created.
        for _ in range(2):
            suspects.update(leftovers.in_use(self.node) - expected)
            self.workload.wait("nothing is left", remaining)


class RoundInProgress:
    def __init__(self, scenario: Scenario, name: str, plan: Round) -> None:
        self.scenario, self.name, self.plan = scenario, name, plan
        self.node, self.workload, self.restarts = scenario.node, scenario.workload, scenario.restarts
        self.victims = {self.task(number, victim): victim for number, victim in enumerate(plan.victims)}
        self.holds: dict[Task, Hold] = {task: HOLDS[victim.hold] for task, victim in self.victims.items() if victim.hold}
        self.exiting = [task for task, hold in self.holds.items() if hold.exits_while_agent_is_down]
        self.gates: dict[Task, Gate] = {}

    def task(self, number: int, victim: Victim) -> Task:
        task = Task(self.node, f"{self.name}-{number}-{victim.hold or 'unheld'}", victim.kind, victim.image, victim.network)
        self.workload.log(f"task {task.name}{', image' * victim.image}{', network' * victim.network}")
        return task

    def play(self) -> None:
        self.reach_gates()
        if self.plan.dockerd_hangs:
            self.workload.log("dockerd hangs")
            self.node.dockerd.process.send_signal(SIGSTOP)
        self.check_monitoring()
        self.restart()
        self.kill(KillTime.AFTER)
        self.check_monitoring()
        self.check_other_launch()
        killed = [task for task in self.victims if task.is_killed]
        self.workload.wait_for_all("kills take effect while the gates are closed", killed, self.kill_has_taken_effect)
        self.check_held_launches()
        self.open_gates()

    def reach_gates(self) -> None:
        self.gates = {task: gate for task, hold in self.holds.items() if (gate := hold.before_launch(self.node, task))}
        self.workload.launch(list(self.holds))
        running = [task for task, hold in self.holds.items() if hold.phase not in LAUNCH_PHASES]
        self.workload.wait_until_running(running)
        # A kill that interrupts a check takes 5 s longer. That should happen by chance, and not to every first check.
        self.workload.wait_for_all("health checks pass", running, lambda task: not task.check_interval or task.statuses[-1].get("healthy"))
        for task in running:
            if gate := self.holds[task].when_running(self.node, task):
                self.gates[task] = gate
            if self.holds[task].phase in KILL_PHASES:
                self.workload.kill(task)
        self.wait_at_gates([task for task in self.holds if task not in self.exiting])
        self.workload.log("the tasks are at their gates")

    def wait_at_gates(self, tasks: list[Task]) -> None:
        self.workload.wait_for_all("tasks reach their gates", tasks, lambda task: self.gates[task].is_reached())

    def kill(self, now: KillTime) -> None:
        for task, victim in self.victims.items():
            if victim.kill_time == now and not task.is_killed and task not in self.exiting:
                self.workload.log(f"kill {task.name} {now}")
                self.workload.kill(task)

    def restart(self) -> None:
        plan, hits = self.plan, self.scenario.hits
        self.workload.launch([task for task in self.victims if task not in self.holds])
        self.kill(KillTime.BEFORE)
        if plan.pause:
            self.restarts.pause(plan.pause)
        time.sleep(plan.delay)
        self.workload.log(f"{plan.signal.name} after {plan.delay:.3f} s")
        self.restarts.stop(plan.signal)
        # A kill may have moved a task out of an earlier phase.
        hits.update(hold.phase for task, hold in self.holds.items() if hold.phase in KILL_PHASES or not task.is_killed)
        self.kill(KillTime.DOWN)
        for task in self.exiting:
            self.workload.protected.remove(task)
            task.exit()
        self.workload.wait_for_all("tasks exit", self.exiting, lambda task: not task.has_process())
        for stage, signal in plan.interruptions:
            hits[Phase.RECOVERY] += self.restarts.start_and_interrupt(stage, signal, plan.delay, self.scenario.bystanders[0].name)
        if not any(signal == SIGSTOP for _, signal in plan.interruptions):
            self.restarts.start()
        self.restarts.wait_until_registered()
        self.workload.log("the agent has reregistered")
        self.wait_at_gates(self.exiting)

    def is_blocked_by_dockerd(self, kind: Kind) -> bool:
        return kind == Kind.DOCKER and self.plan.dockerd_hangs

    def get(self, path: str) -> http.Response:
        try:
            response = http.request(self.node.agent.address, "GET", path, timeout=PATIENCE)
        except OSError as error:
            raise AssertionError(f"the agent does not answer {path}: {error}") from None
        assert response.status == 200, f"{path}: {response}"
        return response

    def check_monitoring(self) -> None:
        assert self.get("/metrics/snapshot").json()["slave/tasks_running"] >= len(self.scenario.bystanders)
        measurable = [task for task in self.scenario.bystanders if not self.is_blocked_by_dockerd(task.kind)]
        expected = {SHARED_EXECUTOR if task.kind == Kind.GROUP else task.name for task in measurable}
        measured = {entry["executor_id"] for entry in self.get("/monitor/statistics").json() if "mem_rss_bytes" in entry["statistics"]}
        assert expected <= measured, f"no statistics of {expected - measured}"

    def check_other_launch(self) -> None:
        kind = Kind.POD if self.is_blocked_by_dockerd(self.plan.probe) else self.plan.probe
        probe = Task(self.node, f"{self.name}-probe", kind, image=True, network=True)
        probe.check_interval = None
        self.workload.log(f"launch and kill {probe.name}")
        self.workload.launch([probe])
        self.workload.wait_until_running([probe])
        self.workload.kill(probe)
        self.workload.wait_for_all("another task can be killed while the gates are closed", [probe], Task.has_ended)

    def kill_has_taken_effect(self, task: Task) -> bool:
        if self.is_blocked_by_dockerd(task.kind) and not task.count("starts"):
            return True  # Only the daemon knows whether it will still start the container.
        return self.holds[task].kill_result(task) if task in self.holds else task.has_ended()

    def check_held_launches(self) -> None:
        held = [task for task, hold in self.holds.items() if hold.phase in LAUNCH_PHASES]
        wrong = [str(task) for task in held if task.count("starts") or any(status["state"] == "TASK_RUNNING" for status in task.statuses)]
        assert not wrong, f"tasks started, or were reported as running, before their launch was complete: {wrong}"

    def open_gates(self) -> None:
        tasks = list(self.victims)
        self.scenario.never_started += [task for task in tasks if task.has_ended() and not task.count("starts")]
        self.workload.log("the gates open")
        self.node.dockerd.process.send_signal(SIGCONT)
        for gate in self.gates.values():
            gate.open()
        self.workload.wait_for_all("interrupted launches run or fail", tasks, lambda task: task.is_killed or task.is_running() or task.is_terminal())
        self.kill(KillTime.RELEASED)
        self.workload.wait_for_all("every kill completes", tasks, Task.has_ended)
        self.workload.log("the tasks have ended")
