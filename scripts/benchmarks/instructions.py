"""Counts the master's instructions, which do not depend on the machine's load."""
import re
import shutil
import subprocess
import time
from typing import Any

from harness import http
from harness import messages as wire
from harness.cluster import Daemon, OurMaster
from harness.pid_scheduler import PidScheduler
from harness.waiting import eventually

from .agents import Offers
from .large.small_tasks import register, small_tasks
from .masters import AGENTS, TASKS, running

# Row: the format of a GET_STATE call, or None for /state
VIEWS = {
    "GET /state": None,
    "GET_STATE in JSON": "application/json",
    "GET_STATE in protobuf": "application/x-protobuf",
}


class CountedMaster(OurMaster):
    """Our master under callgrind."""
    dumps, total = 0, 0

    def spawn(self, command: list[Any], environment: dict[str, str], **popen: Any) -> Any:
        assert shutil.which("valgrind"), "valgrind is not installed"
        return super().spawn(["valgrind", "--tool=callgrind", "--callgrind-out-file=counts", *command], environment, **popen)

    def instructions(self) -> float:
        """Since its start, without those of the kernel."""
        assert self.process
        subprocess.run(["vgdb", f"--pid={self.process.pid}", "dump"], check=True, capture_output=True)
        self.dumps += 1
        self.total += int(re.findall(r"^totals: (\d+)", (self.directory / f"counts.{self.dumps}").read_text(), re.MULTILINE)[0])
        return self.total


def read_state(master: Daemon, accept: str | None) -> None:
    if accept:
        headers = [("Content-Type", "application/json"), ("Accept", accept)]
        call = b'{"type": "GET_STATE"}'
        response = http.request(master.address, "POST", "/api/v1", headers, call, timeout=120)
    else:
        response = http.request(master.address, "GET", "/master/state", timeout=120)

    assert response.status == 200, response


def starting_tasks(scheduler: PidScheduler) -> set[str]:
    """The scheduler acknowledges nothing, so no task reports a later state."""
    starting = wire.make("mesos.TaskStatus", state="TASK_STARTING").state
    statuses = [message.update.status for message in scheduler.received("StatusUpdateMessage")]
    return {status.task_id.value for status in statuses if status.state == starting}


def allocation_and_launch(master: CountedMaster) -> None:
    """A framework subscribes and is offered every agent, then launches one task on each.

    Agents repeat an unacknowledged update after 10 s, so the last row is too high if the launches take longer."""
    offers = Offers(master)
    try:
        before = master.instructions()
        scheduler = offers.scheduler("counted", "counted")
        offers.wait(AGENTS, 0, seconds=600)
        print(f"  {'it is allocated and offered':34}{(master.instructions() - before) / AGENTS:12,.0f}")
        before = master.total
        for number, offer in enumerate(offer for message in scheduler.received("ResourceOffersMessage") for offer in message.offers):
            task = dict(name="t", task_id={"value": f"t{number}"}, slave_id=offer.slave_id, command={"value": "true"})
            launch = {"type": "LAUNCH", "launch": {"task_infos": [task | {"resources": wire.resources(1, 32, role="counted")}]}}
            scheduler.call("ACCEPT", accept={"offer_ids": [offer.id], "operations": [launch], "filters": {"refuse_seconds": 3600.0}})
        eventually(lambda: len(starting_tasks(scheduler)) == AGENTS, 600, "all tasks are starting", interval=0.5)
        print(f"  {'a task on it reports TASK_STARTING':34}{(master.instructions() - before) / AGENTS:12,.0f}")
    finally:
        offers.peer.close()


def instructions() -> int:
    print(f"\ninstructions per agent with {TASKS} tasks ({AGENTS:,} agents)")

    # Otherwise pings and doctor's rounds would fall into a row by chance.
    flags = {"agent_ping_timeout": "15mins"}
    with small_tasks(AGENTS) as fleet, running(CountedMaster(flags=flags)) as master:
        before = master.instructions()
        register(fleet, master)
        print(f"  {'it registers':34}{(master.instructions() - before) / AGENTS:12,.0f}")

        # The first pongs arrive after the registrations, and are no part of a read.
        time.sleep(3)
        master.instructions()
        for what, accept in VIEWS.items():
            for when in ("the first", "the next"):
                before = master.total
                read_state(master, accept)
                print(f"  {what + ', ' + when:34}{(master.instructions() - before) / AGENTS:12,.0f}")
        allocation_and_launch(master)
    return 0
