"""Both drivers in one module."""

from ..executor import MesosExecutorDriver
from ..scheduler import MesosSchedulerDriver

__all__ = ["MesosExecutorDriver", "MesosSchedulerDriver"]
