"""How long `mesos run --file` needs to launch its services, with the master's default flags."""

import contextlib
import pathlib
import time

from harness import http
from harness.cli import Mesos
from harness.sim_agent import SimAgent
from harness.waiting import eventually

from .. import sides
from ..masters import running
from ..services import SECONDS

DEFINITION = '\nuser = "nobody"\ncpus = 0.1\nmem = 32\ncommand = ["./serve"]\n'


def wait_for_launches(agents: list[SimAgent], count: int, since: float) -> float:
    eventually(lambda: sum(len(one.tasks) for one in agents) >= count, SECONDS, "launches", 0.02)
    return time.monotonic() - since


def starts(side: str, services: int, agent_count: int, directory: pathlib.Path) -> None:
    """With several agents, the fullest one is then marked as gone."""
    file = directory / "services.toml"
    file.write_text("".join(f"[app{number}]{DEFINITION}" for number in range(services)))

    with contextlib.ExitStack() as cleanup:
        master = sides.master_class(side)(flags={"allocation_interval": "1secs"})
        cleanup.enter_context(running(master))
        agents = []
        for number in range(agent_count):
            size = {"cpus": 64, "mem": 256_000, "hostname": f"node{number}"}
            agent = SimAgent(master.address, task_reply="TASK_RUNNING", **size)
            agents.append(cleanup.enter_context(contextlib.closing(agent)).register())

        started = time.monotonic()
        words = f"run --file {file} --control {directory}/control"
        cleanup.enter_context(Mesos(directory, master.address).running(words))
        seconds = wait_for_launches(agents, services, started)
        print(f"  {f'Start {services} services on {agent_count}':36}{seconds:9.2f} s")
        if agent_count == 1:
            return

        # A replica that ends soon after its start is replaced only after a backoff.
        time.sleep(11)
        lost = max(agents, key=lambda agent: len(agent.tasks))
        agents.remove(lost)
        title, started = f"Replace {len(lost.tasks)} replicas of a lost agent", time.monotonic()
        arguments = {"agent_id": {"value": lost.slave_id}}
        call = {"type": "MARK_AGENT_GONE", "mark_agent_gone": arguments}
        assert http.post_json(master.address, "/api/v1", call).status == 200
        print(f"  {title:36}{wait_for_launches(agents, services, started):9.2f} s")
