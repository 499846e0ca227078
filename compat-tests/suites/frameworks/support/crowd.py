"""Frameworks of many kinds at work at the same time, each on a thread of its own, which know what became of each of their tasks."""
import collections
import re
import subprocess
import threading
import time
import traceback

from harness import mesos_framework, mesos_go, messages
from harness.cluster import BIN_DIR, plain_environment
from harness.driver import TERMINAL, Driver
from harness.mesoshttp import MesosHttp
from harness.pymesos import PyMesos
from harness.waiting import eventually

AT_ONCE = 3  # tasks of one framework
CPUS, MEM = 0.05, 16  # of each
PATIENCE = 3  # seconds without news after which a scheduler asks for its tasks
FILTER = {"refuse_seconds": 0.2}


class Framework(threading.Thread):
    """Works until `over` is set, and then until its last task has ended. `ran` is a directory where tasks say that they ran."""

    #: Whether it can lose the end of a task by itself.
    careless = False

    def __init__(self, name, master, ran):
        super().__init__(name=name, daemon=True)
        self.master, self.ran = master, ran
        self.states, self.over, self.failure = {}, threading.Event(), None

    def run(self):
        try:
            self.work()
        except Exception:
            scheduler = getattr(self, "scheduler", None)
            self.failure = traceback.format_exc() + f"its last errors: {scheduler and scheduler.of('error')[-5:]}"

    def open(self):
        return [task for task, state in self.states.items() if state not in TERMINAL]

    def ended(self):
        return collections.Counter(self.states.values())

    def progress(self):
        scheduler = getattr(self, "scheduler", None)
        return f"{self.name} has {dict(self.states)}, and last told {scheduler and scheduler.events[-5:]}"

    def problems(self):
        """What cannot be: a task without an end, one that finished without having run, ran twice, or is lost although it ran."""
        if self.failure or self.is_alive():
            yield f"{self.name}: {self.failure or 'does not end'}; open: {self.open()}"
            return
        for task, state in self.states.items():
            mark = self.ran / task
            times = len(mark.read_text().splitlines()) if mark.exists() else 0
            if times != (state == "TASK_FINISHED") and not (times == 1 and self.careless):
                yield f"{self.name}: {task} is {state}, and ran {times} times"


class Steered(Framework):
    """One whose scheduler process tells offers and updates and is told what to do: see `Native`."""

    def work(self):
        self.scheduler, self.agents, read = self.begin(), {}, 0
        self.news = time.monotonic()
        while not self.over.is_set() or self.open():
            assert not self.scheduler.ended, f"the scheduler ended: {self.scheduler.events[-3:]}"
            for event in self.scheduler.events[read:]:
                read += 1
                if event["event"] == "update":
                    self.update(event["status"])
                elif event["event"] == "offers":
                    for offer in event.get("offers", []):
                        self.offered(offer)
                elif event["event"] == "subscribed":
                    self.subscribed(event)
                elif event["event"] == "launched":
                    self.agents.update({t["task_id"]["value"]: t["agent_id"]["value"] for t in event["tasks"]})
            if time.monotonic() > self.news + PATIENCE:
                self.news = time.monotonic()
                self.ask([(task, self.agents[task]) for task in self.open() if task in self.agents])
            self.turn()
            time.sleep(0.05)
        self.end()
        self.scheduler.close()

    def update(self, status):
        task, state = status["task_id"]["value"], status["state"]
        known = self.states.get(task)
        self.news = time.monotonic()
        if known not in TERMINAL:
            self.states[task] = state
        # after the end come repeated updates, older ones that the master overtook, and answers that it knows no such task
        elif state in TERMINAL and state != known and "uuid" in status:
            raise AssertionError(f"{task} was {known}: {status}")

    def next_tasks(self, room=AT_ONCE):
        """As many as may run now, where there is room for so many."""
        count = 0 if self.over.is_set() else min(room, AT_ONCE - len(self.open()))
        names = [f"{self.name}-{len(self.states) + n}" for n in range(count)]
        self.states.update(dict.fromkeys(names, "launched"))
        return [dict(name=n, task_id={"value": n}, command={"value": f"echo ran >> {self.ran}/{n}"}, resources=messages.resources(CPUS, MEM))
                for n in names]

    def offered(self, offer):
        offered = {r["name"]: r["scalar"]["value"] for r in offer["resources"] if r["type"] == "SCALAR"}
        tasks = self.next_tasks(int(min(offered.get("cpus", 0) / CPUS + 1e-6, offered.get("mem", 0) / MEM)))
        key = "agent_id" if "agent_id" in offer else "slave_id"
        for task in tasks:
            task[key] = offer[key]
            self.agents[task["name"]] = offer[key]["value"]
        if tasks:
            self.launch(offer, tasks)
        else:
            self.decline(offer)

    def subscribed(self, event):
        """Called once for each subscription."""

    def turn(self):
        """What is to be done beside answering events."""

    def end(self):
        self.scheduler.call("stop")

    def insist(self, method, answer):
        """Calls it until the answer comes: there may be no master at the moment."""
        def answered():
            self.scheduler.tell(call=method, arguments=[])
            time.sleep(0.5)
            return [e for e in self.scheduler.of(answer) if e["call"] == method]
        eventually(answered, 30, f"{method} is answered")


class Native(Steered):
    """The native driver of a release."""

    def __init__(self, release, *rest):
        super().__init__(*rest)
        self.release = release

    def begin(self):
        return Driver(self.master, name=self.name, release=self.release, failover_timeout=10000).start()

    def launch(self, offer, tasks):
        self.scheduler.tell(call="launchTasks", offers=[offer["id"]["value"]], tasks=tasks, filters=FILTER)

    def decline(self, offer):
        self.scheduler.tell(call="declineOffer", offer=offer["id"]["value"], filters=FILTER)

    def ask(self, tasks):
        if tasks:
            self.scheduler.tell(call="reconcileTasks", statuses=[dict(task_id={"value": t}, slave_id={"value": a}, state="TASK_STAGING")
                                                                 for t, a in tasks])


class Python(Steered):
    """pymesos."""

    def begin(self):
        return PyMesos(self.master, name=self.name, failover_timeout=10000)

    def launch(self, offer, tasks):
        self.scheduler.tell(call="launchTasks", arguments=[offer["id"], tasks, FILTER])

    def decline(self, offer):
        self.scheduler.tell(call="declineOffer", arguments=[offer["id"], FILTER])

    def ask(self, tasks):
        if tasks:
            self.scheduler.tell(call="reconcileTasks", arguments=[[dict(task_id={"value": t}, agent_id={"value": a}) for t, a in tasks]])


class Http(Steered):
    """mesoshttp, which takes tasks for its next offer. It acknowledges an update first, and drops it when that call fails, even when a
    dying master had passed the acknowledgement on."""

    careless = True

    def begin(self):
        return MesosHttp(self.master, self.name)

    def update(self, status):
        if status["task_id"]["value"] != "unknown":  # the program asks for it all the time
            super().update(status)

    def turn(self):
        if not self.open() and (tasks := self.next_tasks()):
            self.scheduler.tell(launch=tasks)

    def ask(self, tasks):
        if tasks:
            self.scheduler.tell(call="reconcile", arguments=[[dict(task_id={"value": t}, agent_id={"value": a}) for t, a in tasks]])

    def end(self):
        self.insist("tearDown", "called")


class Node(Steered):
    """mesos-framework, which starts a task again whenever one ended. `master` is one of the masters, leading or not."""

    def begin(self):
        command = f"echo ran >> {self.ran}/$MESOS_EXECUTOR_ID"
        again = ["TASK_FINISHED", "TASK_FAILED", "TASK_KILLED", "TASK_LOST", "TASK_ERROR"]
        return mesos_framework.MesosFramework(self.master, self.name, {"work": mesos_framework.task(command, instances=AT_ONCE, cpus=CPUS, mem=MEM)},
                                              restartStates=again, masterConnectionTimeout=60)

    def update(self, status):
        super().update(status)
        self.agents[status["task_id"]["value"]] = status["agent_id"]["value"]

    def subscribed(self, event):
        # The package asks for its tasks once, when it subscribes. A new leader does not answer before their agent has reregistered.
        for task, agent in event["launched"]:
            self.states.setdefault(task, "launched")
            self.agents.setdefault(task, agent)

    def turn(self):
        if self.over.is_set():
            self.scheduler.tell(rest=True)

    def ask(self, tasks):
        for task, agent in tasks:
            self.scheduler.tell(call="reconcile", arguments=[task, agent])

    def end(self):
        self.insist("teardown", "sent")


class Repeated(Framework):
    """A scheduler that runs its tasks and ends, over and over. Subclasses: once(number), which enters how its tasks ended."""

    def work(self):
        number = 0
        while not self.over.is_set():
            self.once(number)
            number += 1


class Execute(Repeated):
    """mesos-execute. As upstream's, it waits for ever when a dying master took its task along."""

    def once(self, number):
        task = f"{self.name}-{number}"
        command = [BIN_DIR / "mesos-execute", f"--master={self.master}", f"--name={task}", f"--resources=cpus:{CPUS};mem:{MEM}",
                   f"--command=echo ran >> {self.ran}/{task}"]
        try:
            ran = subprocess.run([str(c) for c in command], capture_output=True, text=True, timeout=60, env=plain_environment())
            self.states[task] = (re.findall(r"status update (TASK_\w+)", ran.stdout) or [f"ended: {ran}"])[-1]
        except subprocess.TimeoutExpired:
            self.states[task] = "TASK_LOST"


class Go(Repeated):
    """mesos-go: its examples end when enough tasks have finished, and say so. They never ask for a task that a dying master took
    along; the v1 library may not subscribe again either. `start(master, name)` gives the program."""

    def __init__(self, start, said, *rest):
        super().__init__(*rest)
        self.start_program, self.said = start, said

    def once(self, number):
        program = self.start_program(self.master, f"{self.name}-{number}")
        try:
            program.process.wait(30)
            assert self.said in program.text, program.text[-2000:]
            self.states.update({f"{self.name}-{number}-{n}": "TASK_FINISHED" for n in range(AT_ONCE)})
        except subprocess.TimeoutExpired:
            self.states[f"{self.name}-{number}"] = "TASK_LOST"
        finally:
            program.close()

    def problems(self):
        """Its tasks leave no mark."""
        if self.failure or self.is_alive():
            yield f"{self.name}: {self.failure or 'does not end'}"


def twenty(url, masters, ran):
    """The frameworks, not started. `url` is zk://...; those that read no ZooKeeper get one of the masters."""
    v0 = (lambda master, _: mesos_go.v0_scheduler(master, AT_ONCE)), "Total tasks completed"
    crowd = [Native(release, f"native-{release}-{n}", url, ran) for release in ("1.8.1", "1.10.0", None) for n in range(2)]
    crowd += [Python(f"pymesos-{n}", url, ran) for n in range(4)]
    crowd += [Http(f"mesoshttp-{n}", url, ran) for n in range(2)]
    crowd += [Node(f"mesos-framework-{n}", masters[n % len(masters)], ran) for n in range(2)]
    crowd += [Go(*v0, f"mesos-go-{n}", url, ran) for n in range(2)]
    crowd += [Execute(f"mesos-execute-{n}", url, ran) for n in range(2)]
    for codec in ("json", "protobuf"):
        def v1(master, name, codec=codec):
            return mesos_go.v1_scheduler(f"http://{master.address}/api/v1/scheduler", AT_ONCE, codec, name)
        crowd.append(Go(v1, "mission accomplished", f"mesos-go-{codec}", masters[0], ran))
    return crowd
