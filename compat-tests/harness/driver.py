"""The native 1.11.0 scheduler driver in a process of its own (oracle/driver.py), and any other one that talks JSON lines."""
import json
import subprocess
import threading

from .cluster import CACHE, ORACLE, REPOSITORY, SCRATCH, oracle_environment
from .identity import framework_info
from .waiting import Timeout, patient


TERMINAL = {"TASK_FINISHED", "TASK_FAILED", "TASK_KILLED", "TASK_ERROR", "TASK_LOST", "TASK_DROPPED", "TASK_GONE"}


class LineProcess:
    """A process that tells events as JSON lines on stdout and takes commands as JSON lines on stdin."""

    def __init__(self, command, environment=None, log=None, cwd=None):
        SCRATCH.mkdir(parents=True, exist_ok=True)
        self.events, self.condition, self.ended = [], threading.Condition(), False
        self.stderr = open(log or "/dev/null", "ab")
        self.process = subprocess.Popen([str(c) for c in command], env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                        stderr=self.stderr, text=True, start_new_session=True, cwd=cwd)
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self):
        for line in self.process.stdout:
            with self.condition:
                self.events.append(self.event(line) if line.startswith("{") else {"event": "text", "text": line})
                self.condition.notify_all()
        with self.condition:
            self.ended = True
            self.condition.notify_all()

    def event(self, line):
        return json.loads(line)

    def tell(self, **command):
        self.process.stdin.write(json.dumps(command) + "\n")
        self.process.stdin.flush()

    def wait(self, event, matches=None, since=0, seconds=20.0):
        """The first event of that name at or after position `since`."""
        seconds = patient(seconds)

        def seen():
            return next((e for e in self.events[since:] if e["event"] == event and (matches is None or matches(e))), None)
        with self.condition:
            self.condition.wait_for(lambda: seen() or self.ended, seconds)
            found = seen()
        if not found:
            raise Timeout(f"no {event} within {seconds} s (ended: {self.ended}); got {json.dumps(self.events[since:])[-1500:]}")
        return found

    def of(self, event, since=0):
        return [e for e in self.events[since:] if e["event"] == event]

    def mark(self):
        return len(self.events)

    def kill(self):
        """SIGKILL."""
        self.process.kill()
        self.process.wait()

    def close(self):
        if self.process.poll() is None:
            self.kill()
        self.stderr.close()


class Scheduler(LineProcess):
    """One that tells its tasks' statuses as events "update"."""

    def update(self, task_id, state=None, since=0, seconds=20.0):
        """The task's next update (with that state); another terminal state than `state` ends the waiting."""
        def fits(e):
            return e["status"]["task_id"]["value"] == task_id and (state in (None, e["status"]["state"]) or e["status"]["state"] in TERMINAL)
        status = self.wait("update", fits, since, seconds)["status"]
        assert state in (None, status["state"]), f"{task_id} is not {state}: {status}"
        return status

    def states(self, task_id):
        return [e["status"]["state"] for e in self.of("update") if e["status"]["task_id"]["value"] == task_id]


class Driver(Scheduler):
    """`call(method, ...)` calls the driver and returns its status (2 = DRIVER_RUNNING, 4 = DRIVER_STOPPED). With `agent_id`, offers of
    other agents are given back at once."""

    agent_id = None

    def __init__(self, master, implicit=True, release=None, agent_id=None, **framework):
        self.agent_id = agent_id
        self.framework = framework_info(**dict(dict(name="driver"), **framework))
        python, environment = self.interpreter()
        command = [python, REPOSITORY / "compat-tests/oracle/driver.py", master, json.dumps(self.framework), int(implicit)]
        if release:
            eggs = CACHE / f"driver-{release}"
            environment.update(MESOS_DRIVER_EGGS=str(eggs), LD_LIBRARY_PATH=str(eggs / "openssl-stub"))
        super().__init__(command, environment)
        self.framework_id = None

    @staticmethod
    def interpreter():
        """The Python that runs the scheduler, and its environment."""
        return ORACLE / "bin/python", oracle_environment(GLOG_minloglevel="3")

    def start(self, wait=True):
        self.call("start")
        if wait:
            self.framework_id = self.wait("registered")["framework_id"]
        return self

    def call(self, method, **arguments):
        since = self.mark()
        self.tell(call=method, **arguments)
        return self.wait("called", lambda e: e["call"] == method, since)["status"]

    def offers(self, since=0, seconds=20.0):
        def wanted(event):
            return [o for o in event["offers"] if self.agent_id in (None, o["slave_id"]["value"])]
        found = wanted(self.wait("offers", wanted, since, seconds))
        for offer in [o for e in self.of("offers", since) for o in e["offers"] if self.agent_id not in (None, o["slave_id"]["value"])]:
            self.call("declineOffer", offer=offer["id"]["value"], filters={"refuse_seconds": 3600})
        return found

    def launch(self, offers, tasks, **more):
        return self.call("launchTasks", offers=[o["id"]["value"] for o in offers], tasks=tasks, **more)
