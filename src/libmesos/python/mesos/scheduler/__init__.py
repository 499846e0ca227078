"""The scheduler driver."""

from .._driver import Driver, flag, message, messages, optional, parameters, strings
from .._library import text
from ..interface import SchedulerDriver
from ..interface import mesos_pb2 as pb

__all__ = ["MesosSchedulerDriver"]

_CALLBACKS = {
    "registered": parameters(pb.FrameworkID, pb.MasterInfo),
    "reregistered": parameters(pb.MasterInfo),
    "disconnected": parameters(),
    "resourceOffers": lambda values: [[pb.Offer.FromString(value) for value in values]],
    "offerRescinded": parameters(pb.OfferID),
    "statusUpdate": parameters(pb.TaskStatus),
    "frameworkMessage": parameters(pb.ExecutorID, pb.SlaveID, bytes),
    "slaveLost": parameters(pb.SlaveID),
    "executorLost": parameters(pb.ExecutorID, pb.SlaveID, int),
    "error": parameters(text),
}


class MesosSchedulerDriver(Driver, SchedulerDriver):
    """Connects `scheduler` to `master`, which is HOST:PORT, zk://... or file://..."""

    def __init__(self, scheduler, framework, master, implicitAcknowledgements=True, credential=None, suppressedRoles=None):
        Driver.__init__(self, scheduler, _CALLBACKS, "mesos_scheduler_driver_new", message(framework), strings([master]),
                        flag(implicitAcknowledgements), optional(credential), strings(suppressedRoles or []))

    def stop(self, failover=False):
        return self._call("stop", flag(failover))

    def acceptOffers(self, offerIds, operations, filters=None):
        return self._call("acceptOffers", messages(offerIds), messages(operations), optional(filters))

    def launchTasks(self, offerIds, tasks, filters=None):
        offers = [offerIds] if hasattr(offerIds, "SerializeToString") else offerIds
        return self._call("launchTasks", messages(offers), messages(tasks), optional(filters))

    def declineOffer(self, offerId, filters=None):
        return self._call("declineOffer", message(offerId), optional(filters))

    def requestResources(self, requests):
        return self._call("requestResources", messages(requests))

    def reviveOffers(self, roles=None):
        return self._call("reviveOffers") if roles is None else self._call("reviveRoles", strings(roles))

    def suppressOffers(self, roles=None):
        return self._call("suppressOffers") if roles is None else self._call("suppressRoles", strings(roles))

    def killTask(self, taskId):
        return self._call("killTask", message(taskId))

    def acknowledgeStatusUpdate(self, status):
        return self._call("acknowledgeStatusUpdate", message(status))

    def reconcileTasks(self, tasks):
        return self._call("reconcileTasks", messages(tasks))

    def sendFrameworkMessage(self, executorId, slaveId, data):
        return self._call("sendFrameworkMessage", message(executorId), message(slaveId), strings([data]))

    def updateFramework(self, frameworkInfo, suppressedRoles):
        return self._call("updateFramework", message(frameworkInfo), strings(suppressedRoles))
