"""Base classes of schedulers, executors and drivers. Importing them does not need libmesos.so."""

import sys

__all__ = ["Executor", "ExecutorDriver", "Scheduler", "SchedulerDriver"]


class Scheduler(object):
    """Base class for a scheduler's callbacks, which run one at a time on the driver's thread."""

    def registered(self, driver, frameworkId, masterInfo):
        """The master accepted the framework under this ID."""

    def reregistered(self, driver, masterInfo):
        """The driver is connected again, usually to a new leader."""

    def disconnected(self, driver):
        """The driver lost the master and is waiting for a leader."""

    def resourceOffers(self, driver, offers):
        """Accept or decline each offer: until then no other framework gets its resources."""

    def offerRescinded(self, driver, offerId):
        """The master withdrew an offer."""

    def statusUpdate(self, driver, status):
        """A task has a new status. With implicit acknowledgements, returning acknowledges it."""

    def frameworkMessage(self, driver, executorId, slaveId, message):
        """An executor sent bytes."""

    def slaveLost(self, driver, slaveId):
        """An agent was removed or is unreachable."""

    def executorLost(self, driver, executorId, slaveId, status):
        """An executor exited with this wait status."""

    def error(self, driver, message):
        """The driver was aborted for this reason."""
        sys.stderr.write("Error from Mesos: %s\n" % message)


class Executor(object):
    """Base class for an executor's callbacks, which run one at a time on the driver's thread."""

    def registered(self, driver, executorInfo, frameworkInfo, slaveInfo):
        """The agent accepted the executor."""

    def reregistered(self, driver, slaveInfo):
        """The agent restarted and recovered the executor."""

    def disconnected(self, driver):
        """Never called, as in Apache Mesos 1.11.0."""

    def launchTask(self, driver, task):
        """Start the task, on another thread if it takes long."""

    def killTask(self, driver, taskId):
        """End the task, then send its terminal status."""

    def frameworkMessage(self, driver, message):
        """The scheduler sent bytes."""

    def shutdown(self, driver):
        """End all tasks. The process group is killed after the grace period."""

    def error(self, driver, message):
        """The driver was aborted for this reason."""
        sys.stderr.write("Error from Mesos: %s\n" % message)


class _Driver(object):
    """Every driver method returns a mesos_pb2.Status, and may be called from any thread."""

    def start(self):
        """Connects in the background."""

    def abort(self):
        """Ends callbacks and calls, except stop()."""

    def join(self):
        """Waits for stop() or abort(). Do not call it from a callback."""

    def run(self):
        """Calls start(), then join()."""


class SchedulerDriver(_Driver):
    """The interface of mesos.scheduler.MesosSchedulerDriver."""

    def stop(self, failover=False):
        """Ends the driver. Without failover, the master removes the framework and kills its tasks."""

    def acceptOffers(self, offerIds, operations, filters=None):
        """Applies operations to offers of one agent."""

    def launchTasks(self, offerIds, tasks, filters=None):
        """Launches tasks on one offer, or on a list of offers of one agent."""

    def declineOffer(self, offerId, filters=None):
        """Returns an offer unused."""

    def requestResources(self, requests):
        """Sends requests, which the built-in allocator ignores."""

    def reviveOffers(self, roles=None):
        """Resumes offers and clears filters for these roles; None means all."""

    def suppressOffers(self, roles=None):
        """Pauses offers for these roles; None means all."""

    def killTask(self, taskId):
        """Asks for a task to be killed. The request is not retried."""

    def acknowledgeStatusUpdate(self, status):
        """Only for drivers without implicit acknowledgements."""

    def reconcileTasks(self, tasks):
        """Requests updates for a list of TaskStatus; an empty list means all tasks."""

    def sendFrameworkMessage(self, executorId, slaveId, data):
        """Sends bytes to an executor, at most once."""

    def updateFramework(self, frameworkInfo, suppressedRoles):
        """Replaces the FrameworkInfo and the set of suppressed roles."""


class ExecutorDriver(_Driver):
    """The interface of mesos.executor.MesosExecutorDriver."""

    def stop(self):
        """Ends the driver."""

    def sendStatusUpdate(self, status):
        """Sends a task's status, and repeats it after an agent restart if necessary."""

    def sendFrameworkMessage(self, data):
        """Sends bytes to the scheduler, at most once."""
