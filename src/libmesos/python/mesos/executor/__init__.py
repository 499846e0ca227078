"""The executor driver."""

import sys

from .._driver import Driver, message, parameters, strings
from .._library import text
from ..interface import ExecutorDriver
from ..interface import mesos_pb2 as pb

__all__ = ["MesosExecutorDriver"]

_CALLBACKS = {
    "registered": parameters(pb.ExecutorInfo, pb.FrameworkInfo, pb.SlaveInfo),
    "reregistered": parameters(pb.SlaveInfo),
    "launchTask": parameters(pb.TaskInfo),
    "killTask": parameters(pb.TaskID),
    "frameworkMessage": parameters(bytes),
    "shutdown": parameters(),
    "error": parameters(text),
}


class MesosExecutorDriver(Driver, ExecutorDriver):
    """Connects `executor` to the agent that started this process."""

    def __init__(self, executor):
        Driver.__init__(self, executor, _CALLBACKS, "mesos_executor_driver_new")
        # The library does the same for C's stdout, which Python 2 uses.
        if hasattr(sys.stdout, "reconfigure"):
            sys.stdout.reconfigure(line_buffering=True)

    def stop(self):
        return self._call("stop")

    def sendStatusUpdate(self, status):
        return self._call("sendStatusUpdate", message(status))

    def sendFrameworkMessage(self, data):
        return self._call("sendFrameworkMessage", strings([data]))
