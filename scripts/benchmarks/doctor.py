"""How long `mesos doctor` takes in a large cluster."""

import json
import subprocess
import time

from harness import http
from harness.cluster import BIN_DIR, Daemon, OurMaster, plain_environment
from harness.waiting import eventually

from .large.small_tasks import register, small_tasks
from .masters import AGENTS, TASKS, cpu, running

LIMIT_SECONDS = 5.0
#: The period in which doctor's rounds ask agents for their vitals.
IDLE_SECONDS = 120
SURVEY_REUSE_SECONDS = 1 + 0.006 * AGENTS


def timed(master: Daemon, situation: str) -> tuple[float, dict[str, int]]:
    """Runs the command and prints a row. Returns its seconds, and the number of objects by finding."""
    command = [str(BIN_DIR / "mesos"), f"--master={master.address}", "doctor", "--ignore=disk_filling", "-o", "json"]
    started = time.perf_counter()
    output = subprocess.run(command, env=plain_environment(), check=False, capture_output=True).stdout
    took, report = time.perf_counter() - started, json.loads(output)
    assert report["complete"], report
    started = time.perf_counter()
    assert http.get(master.address, "/metrics/prometheus?details=false").status == 200
    print(f"  {situation:56}{took:8.3f} s{time.perf_counter() - started:8.3f} s", flush=True)
    return took, {finding["id"]: len(finding["objects"]) for finding in report["findings"]}


def doctor() -> int:
    """Simulated agents do not reply to the survey, so a new one waits for all its timeouts."""
    print(f"\n{AGENTS:,} agents with {TASKS} tasks: mesos doctor, and a scrape with the findings")
    with small_tasks(AGENTS, agents_per_address=1) as fleet, running(OurMaster(flags={"max_agent_ping_timeouts": 100})) as master:
        register(fleet, master)
        time.sleep(IDLE_SECONDS / 2)
        before = cpu(master)
        time.sleep(IDLE_SECONDS)
        print(f"  {f'CPU time of the idle leader in {IDLE_SECONDS} s':56}{cpu(master) - before:8.3f} s", flush=True)
        rows = [timed(master, "a new survey, to which no agent replies"), timed(master, "the cached survey")]
        fleet.process.kill()
        eventually(lambda: http.get_json(master.address, "/metrics/snapshot")["master/slaves_connected"] == 0, 120, interval=1)
        time.sleep(SURVEY_REUSE_SECONDS)
        rows.append(timed(master, "a new survey, with all agents disconnected"))
        assert rows[-1][1]["dead_agents"] == min(AGENTS, 1000), rows
    slowest = max(took for took, _ in rows)
    print(f"  slowest: {slowest:.3f} s (limit {LIMIT_SECONDS:.0f} s)")
    return 0 if slowest <= LIMIT_SECONDS else 1
