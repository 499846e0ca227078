"""The manual's procedures for operators: their code blocks, and a master and an agent to run them on."""

import re
from collections.abc import Callable

import pytest

from .cli import Mesos
from .cluster import REPOSITORY, OurAgent, OurMaster
from .ensemble import run


def blocks(page: str, language: str) -> list[str]:
    found = re.findall(rf"^```{language}\n(.*?)^```", (REPOSITORY / "docs" / page).read_text(), re.M | re.S)
    assert found, (page, language)
    return found


def printed(mesos: Mesos, script: str, status: int = 0) -> str:
    """Runs commands, and returns both of their streams in the order that a reader sees."""
    done = run(mesos, f"exec 2>&1\n{script}")
    assert done.returncode == status, (script, done.returncode, done.stdout)
    return done.stdout


@pytest.fixture
def master(daemons: Callable[[OurMaster], OurMaster]) -> OurMaster:
    return daemons(OurMaster(flags={"registry": "in_memory", "allocation_interval": "50ms"})).start()


@pytest.fixture
def agent(daemons: Callable[[OurAgent], OurAgent], master: OurMaster) -> OurAgent:
    return daemons(OurAgent(master.address, {"hostname": "agent1", "registration_backoff_factor": "50ms"})).start()


def follow(mesos: Mesos, agent: OurAgent, label: str) -> None:
    """Runs a block of operate/agents.md line by line. The test stands in for systemd."""
    (block,) = blocks("operate/agents.md", f"sh {label}")
    for line in block.splitlines():
        if line.startswith("systemctl stop"):
            agent.stop()
        elif line.startswith("systemctl start"):
            agent.start()
        else:
            done = run(mesos, line.replace("/var/lib/mesos", str(agent.work_dir)))
            assert done.returncode == 0, (line, done.stderr)
