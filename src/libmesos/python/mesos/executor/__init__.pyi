from ..interface import Executor, ExecutorDriver

class MesosExecutorDriver(ExecutorDriver):
    def __init__(self, executor: Executor) -> None: ...
