"""How fast a Python scheduler receives reconciled updates, with our driver and with Apache's."""

import subprocess

from harness import bindings
from harness.cluster import plain_environment
from harness.driver import Driver

from .. import sides
from ..masters import running

UPDATES = 1000
ROUNDS = 15

# It runs on Python 2.7, which Apache's module needs.
SCHEDULER = """
import sys, threading, time
from mesos.interface import Scheduler, mesos_pb2 as pb
from mesos.scheduler import MesosSchedulerDriver

master, count, rounds = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])

class Counter(Scheduler):
    missing, done = 0, threading.Event()

    def registered(self, *_):
        self.done.set()

    def statusUpdate(self, *_):
        self.missing -= 1
        if not self.missing:
            self.done.set()

counter, seconds = Counter(), []
driver = MesosSchedulerDriver(counter, pb.FrameworkInfo(user="", name="bench"), master)
driver.start()
counter.done.wait()
tasks = [pb.TaskStatus(task_id=pb.TaskID(value=str(n)), state=pb.TASK_RUNNING) for n in range(count)]
for _ in range(rounds):
    counter.done.clear()
    counter.missing, started = count, time.time()
    driver.reconcileTasks(tasks)
    counter.done.wait()
    seconds.append(time.time() - started)
print(sorted(seconds)[rounds // 2])
driver.stop()
driver.join()
"""


def driver(side: str) -> None:
    ours = plain_environment() | bindings.VARIABLES
    drivers = {
        "Apache's driver, Python 2.7": Driver.interpreter(),
        "Our driver, Python 2.7": (bindings.python("python2"), ours),
        "Our driver, Python 3": (bindings.python("python3"), ours),
    }
    with running(sides.master_class(side)()) as master:
        for title, (python, environment) in drivers.items():
            command = [str(python), "-c", SCHEDULER, master.address, str(UPDATES), str(ROUNDS)]
            done = subprocess.run(
                command, env=environment, capture_output=True, text=True, timeout=300, check=False
            )
            assert done.returncode == 0, f"{title}: {done.stderr}"
            print(f"  {title:36}{UPDATES / float(done.stdout):9,.0f} a second", flush=True)
