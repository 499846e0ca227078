"""Runs every benchmark at its smallest size, to show that it still works. No limit applies."""

import os
import subprocess
import sys
import time

SETTINGS = {
    "BENCH_AGENTS": "50",
    "BENCH_DATABASES": "2",
    "BENCH_DOCKER_TASKS": "2",
    "BENCH_FILES": "200",
    "BENCH_IDLE_PERIODS": "1",
    "BENCH_IN_FLIGHT": "5",
    "BENCH_LAUNCHES": "20",
    "BENCH_NEIGHBORS": "2,4",
    "BENCH_OUTPUT_MB": "1",
    "BENCH_REGISTRY": "1,20",
    "BENCH_ROLES": "5",
    "BENCH_ROUNDS": "1",
    "BENCH_SANDBOXES": "20",
    "BENCH_SECONDS": "3",
    "BENCH_SERVICES": "10",
    "BENCH_WITHOUT_LIMITS": "1",
}
#: What differs for one benchmark.
EXCEPTIONS = {
    "delays": {"BENCH_SECONDS": "20"},
    "sharing": {"BENCH_AGENTS": "10", "BENCH_SCENES": "weights"},
}


def run_all(script: str, names: list[str]) -> int:
    failed = []
    for name in names:
        print(f"\n=== scripts/bench {name}", flush=True)
        started = time.monotonic()
        environment = os.environ | SETTINGS | EXCEPTIONS.get(name, {})
        status = subprocess.run([sys.executable, script, name], env=environment, check=False)
        if status.returncode:
            failed.append(name)
        verdict = "FAILED:" if status.returncode else "ran"
        print(f"{verdict} {name} in {time.monotonic() - started:.0f} s", flush=True)

    print(f"benchmarks: {len(names) - len(failed)} ran, {len(failed)} failed")
    return 1 if failed else 0
