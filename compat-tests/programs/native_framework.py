# mypy: allow-untyped-defs
"""A framework for Python 2.7 and 3 that runs one task on its own executor. native_framework.cpp behaves the same.

With the arguments MASTER EXECUTOR_COMMAND it is the scheduler: it prints callbacks as JSON lines, and obeys the input
lines "message", "reconcile" and "kill". It authenticates as "alice" if FRAMEWORK_SECRET is set. Without arguments it is the executor.
"""

import json
import os
import sys

from mesos.interface import Executor, Scheduler
from mesos.interface import mesos_pb2 as pb
from mesos.native import MesosExecutorDriver, MesosSchedulerDriver

BINARY = b"\0\xff"


def report(event):
    sys.stdout.write(json.dumps({"event": event}) + "\n")
    sys.stdout.flush()


class Worker(Executor):
    restarts = 0

    def reregistered(self, driver, agent):
        self.restarts += 1

    def launchTask(self, driver, task):
        print("launched")
        driver.sendStatusUpdate(pb.TaskStatus(task_id=task.task_id, state=pb.TASK_RUNNING))

    def frameworkMessage(self, driver, data):
        driver.sendFrameworkMessage(data + str(self.restarts).encode())

    def killTask(self, driver, task_id):
        driver.sendStatusUpdate(pb.TaskStatus(task_id=task_id, state=pb.TASK_KILLED))

    def shutdown(self, driver):
        driver.stop()


class OneTask(Scheduler):
    def __init__(self, command):
        self.task = pb.TaskInfo(name="task", task_id=pb.TaskID(value="task"))
        self.task.executor.executor_id.value = "worker"
        self.task.executor.command.value = command
        for name, amount in ("cpus", 0.1), ("mem", 128):
            self.task.resources.add(name=name, type=pb.Value.SCALAR).scalar.value = amount

    def reregistered(self, driver, master):
        report("reregistered")

    def disconnected(self, driver):
        report("disconnected")

    def resourceOffers(self, driver, offers):
        for offer in offers:
            if self.task.HasField("slave_id"):
                driver.declineOffer(offer.id)
            else:
                self.task.slave_id.CopyFrom(offer.slave_id)
                driver.launchTasks(offer.id, [self.task], pb.Filters(refuse_seconds=3600))

    def statusUpdate(self, driver, status):
        report(pb.TaskState.Name(status.state))
        if status.state == pb.TASK_KILLED:
            driver.stop()

    def frameworkMessage(self, driver, executor_id, agent_id, data):
        report("restarts " + data[2:].decode() if data.startswith(BINARY) else "corrupt message")


def schedule(master, command):
    scheduler = OneTask(command)
    task = scheduler.task
    info = pb.FrameworkInfo(user="", name="native", principal="alice", checkpoint=True, failover_timeout=600)
    secret = os.environ.get("FRAMEWORK_SECRET")
    credential = [pb.Credential(principal=info.principal, secret=secret)] if secret else []
    driver = MesosSchedulerDriver(scheduler, info, master, 1, *credential)
    driver.start()
    for line in iter(sys.stdin.readline, ""):
        if line == "message\n":
            driver.sendFrameworkMessage(task.executor.executor_id, task.slave_id, BINARY)
        elif line == "reconcile\n":
            driver.reconcileTasks([])
        else:
            driver.killTask(task.task_id)
    return driver.join()


report(pb.Status.Name(schedule(*sys.argv[1:]) if sys.argv[1:] else MesosExecutorDriver(Worker()).run()))
