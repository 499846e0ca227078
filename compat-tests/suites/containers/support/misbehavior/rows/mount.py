"""A host path volume on a FUSE file system that has only empty directories. The mount is aborted when this process ends."""

import ctypes
import errno
import os
import select
import stat
import struct
import threading
import time
from collections.abc import Callable

from harness.batch import Json

from ..faults import DELAY, Fault
from ..row import Fails, Row, Runs, Senseless

LIBC = ctypes.CDLL(None, use_errno=True)
MNT_DETACH = 2
LOOKUP, FORGET, GETATTR, INIT, INTERRUPT, BATCH_FORGET = 1, 2, 3, 26, 36, 42


def answer(operation: int, node: int, mode: int) -> bytes | None:
    """In the layouts of <linux/fuse.h>, version 7.22. Nothing may be cached, so every access asks the server."""

    def attributes(node: int) -> bytes:
        return struct.pack("=Q52xII20x", node, mode, 2)

    answers = {INIT: struct.pack("=II12xI", 7, 22, 4096), LOOKUP: struct.pack("=Q32x", 2) + attributes(2), GETATTR: bytes(16) + attributes(node)}
    return answers.get(operation)


class Mount(Row):
    outcomes = {
        Fault.DOWN: Fails("mount/data.*not connected"),
        Fault.RESTARTS: Fails("mount/data.*(connection abort|not connected)"),
        Fault.SLOW: Runs(),
        Fault.HANGS: Fails("did not register within.*filesystem/linux"),
        Fault.TRANSIENT: Fails("mount/data.*Input/output error"),
        Fault.NONSENSE: Fails("mount/data.*Input/output error"),
        Fault.HUGE: Senseless("the kernel limits the size of each answer"),
    }
    last_thread_hit: int | None = None

    @staticmethod
    def prepare() -> str | None:
        return None if os.access("/dev/fuse", os.R_OK | os.W_OK) else "no /dev/fuse"

    def start(self) -> None:
        self.path = self.directory / "mount"
        self.path.mkdir(exist_ok=True)
        device = os.open("/dev/fuse", os.O_RDWR | os.O_NONBLOCK)
        options = f"fd={device},rootmode=40000,user_id=0,group_id=0,allow_other"
        assert LIBC.mount(b"compat", bytes(self.path), b"fuse", 0, options.encode()) == 0, os.strerror(ctypes.get_errno())
        self.stopping = threading.Event()
        self.server = threading.Thread(target=self.serve, args=(device,), daemon=True)
        self.server.start()

    def fault_for(self, thread: int) -> Fault | None:
        """If the lookup of a cached name fails, the kernel repeats it within the same system call.

        A transient error therefore reaches the caller only if it lasts for the calling thread.
        """
        if fault := self.switch.take():
            self.last_thread_hit = thread
            return fault
        return self.switch.get() if thread == self.last_thread_hit else None

    def serve(self, device: int) -> None:
        with open(device, "r+b", buffering=0) as kernel:
            while not self.stopping.is_set():
                request = kernel.read(1 << 17) if select.select([device], [], [], 0.1)[0] else None
                operation, unique, node = struct.unpack_from("=4xIQQ", request) if request else (FORGET, 0, 0)
                if operation in (FORGET, BATCH_FORGET, INTERRUPT):
                    continue
                fault = self.fault_for(struct.unpack_from("=32xI", request or b"")[0])
                time.sleep(DELAY / 5 if fault == Fault.SLOW else 0)
                while fault in (Fault.HANGS, Fault.RESTARTS) and self.switch.get():
                    if self.stopping.wait(0.1):
                        return
                body = None if fault == Fault.TRANSIENT else answer(operation, node, 0 if fault == Fault.NONSENSE else stat.S_IFDIR | 0o755)
                error = errno.EIO if fault == Fault.TRANSIENT else errno.ENOSYS if body is None else 0
                kernel.write(struct.pack("=IiQ", 16 + len(body or b""), -error, unique) + (body or b""))

    def stop_server(self) -> None:
        self.stopping.set()
        self.server.join()
        self.switch.hit.mkdir(exist_ok=True)

    def task(self, name: str, command: Json) -> Json:
        return {"container": {"type": "MESOS", "volumes": [{"container_path": "data", "mode": "RW", "host_path": str(self.path / "data")}]}}

    def break_down(self) -> None:
        super().break_down()
        if self.fault == Fault.DOWN:
            self.stop_server()

    def restart(self, wait_until_victim_runs: Callable[[], object]) -> None:
        self.stop_server()

    def recover(self) -> None:
        super().recover()
        if self.fault in (Fault.DOWN, Fault.RESTARTS, Fault.NONSENSE):
            self.stop_server()
            assert LIBC.umount2(bytes(self.path), MNT_DETACH) == 0
            self.start()
