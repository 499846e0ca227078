"""The reference for a hook's cost: an empty gRPC call to the same program, without a daemon."""

import contextlib
import os
import pathlib
import statistics
import subprocess
import time
from collections.abc import Callable, Iterator

import grpc

from .sides import verdict

METHOD = "/mesos.plugin.v1.Plugin/Initialize"
TIMEOUT_SECONDS = 60

LAUNCHES = int(os.environ.get("BENCH_LAUNCHES", "200"))
assert LAUNCHES >= 20, "BENCH_LAUNCHES must be at least 20, because the first calls are slower"


@contextlib.contextmanager
def direct_calls(program: pathlib.Path) -> Iterator[Callable[[], float]]:
    """Starts a copy of the plug-in. Yields a function that calls it and returns milliseconds."""
    socket = program.with_suffix(".sock")
    process = subprocess.Popen([program], env=dict(os.environ, MESOS_PLUGIN_SOCKET=str(socket)))

    try:
        with grpc.insecure_channel(f"unix:{socket}") as channel:
            initialize = channel.unary_unary(METHOD)

            def call() -> float:
                started = time.perf_counter()
                initialize(b"", timeout=TIMEOUT_SECONDS, wait_for_ready=True)
                return (time.perf_counter() - started) * 1000

            # The first call waits for the program's start.
            call()
            yield call
    finally:
        process.kill()
        process.wait()


def compare_with_direct(hook_ms: float, direct_ms: list[float], limit: float) -> int:
    """Prints the hook's cost as a multiple of a direct call's, and returns the exit status."""
    direct = statistics.median(direct_ms)
    multiple = hook_ms / direct
    print(f"That is {multiple:.2f} times an empty call from Python ({direct:.2f} ms).")

    return verdict([f"the hook costs more than {limit} such calls"] if multiple > limit else [])
