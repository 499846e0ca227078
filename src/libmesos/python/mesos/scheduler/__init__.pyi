from collections.abc import Iterable

from ..interface import Scheduler, SchedulerDriver
from ..interface import mesos_pb2 as pb

class MesosSchedulerDriver(SchedulerDriver):
    def __init__(
        self,
        scheduler: Scheduler,
        framework: pb.FrameworkInfo,
        master: str,
        implicitAcknowledgements: int = True,
        credential: pb.Credential | None = None,
        suppressedRoles: Iterable[str] | None = None,
    ) -> None: ...
