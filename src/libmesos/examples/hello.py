"""A scheduler that runs `echo hello` once. Its argument is the master."""

from __future__ import annotations

import sys

from mesos.interface import Scheduler, SchedulerDriver
from mesos.interface import mesos_pb2 as pb
from mesos.native import MesosSchedulerDriver


class Hello(Scheduler):
    launched = False
    finished = False

    def resourceOffers(self, driver: SchedulerDriver, offers: list[pb.Offer]) -> None:
        for offer in offers:
            if self.launched:
                driver.declineOffer(offer.id)
                continue
            task = pb.TaskInfo(name="hello-python", slave_id=offer.slave_id)
            task.task_id.value = task.name
            task.command.value = "echo hello"
            for name, amount in ("cpus", 0.1), ("mem", 32):
                task.resources.add(name=name, type=pb.Value.SCALAR).scalar.value = amount
            driver.launchTasks([offer.id], [task])
            self.launched = True

    def statusUpdate(self, driver: SchedulerDriver, status: pb.TaskStatus) -> None:
        print(pb.TaskState.Name(status.state), status.message)
        if status.state not in (pb.TASK_STAGING, pb.TASK_STARTING, pb.TASK_RUNNING):
            self.finished = status.state == pb.TASK_FINISHED
            driver.stop()


scheduler = Hello()
MesosSchedulerDriver(scheduler, pb.FrameworkInfo(user="", name="hello"), sys.argv[1]).run()
sys.exit(0 if scheduler.finished else 1)
