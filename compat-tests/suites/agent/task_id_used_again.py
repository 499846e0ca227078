"""A command task is launched again under its ID while the container of the earlier task still exists."""

import pytest

from harness import cluster as clusters
from harness.sim_master import OBSERVER, SimMaster

pytestmark = [pytest.mark.basic, pytest.mark.ours_only("the 1.11.0 agent aborts")]

# The container stays after the executor has exited, until the test creates the gate.
LINGERING_EXECUTOR = """#!/bin/sh
"{executor}" "$@"
until [ -e "{gate}" ]; do sleep 0.05; done
"""


@pytest.fixture
def sim():
    simulated = SimMaster()
    yield simulated
    simulated.close()


@pytest.fixture
def gate(sim, daemons, target, tmp_path):
    """Starts an agent whose command executors linger until the returned path exists."""
    helpers, path = tmp_path / "helpers", tmp_path / "gate"
    helpers.mkdir()
    for program in clusters.BIN_DIR.glob("mesos-*"):
        if program.name != "mesos-executor":
            (helpers / program.name).symlink_to(program)
    wrapper = helpers / "mesos-executor"
    wrapper.write_text(LINGERING_EXECUTOR.format(executor=clusters.BIN_DIR / "mesos-executor", gate=path))
    wrapper.chmod(0o755)
    flags = {"launcher_dir": str(helpers), "executor_shutdown_grace_period": "10mins"}
    agent = daemons(clusters.agent_of(target)(sim.address, flags=flags)).start(wait=False)
    agent.until(lambda: sim.peer.matching("RegisterSlaveMessage"), 20, "it registers")
    sim.admit()
    yield path
    path.touch()


def finish(sim, since):
    for state in ("TASK_STARTING", "TASK_RUNNING", "TASK_FINISHED"):
        sim.acknowledge(sim.update(state, since=since))


def relaunch(sim, framework):
    """Runs a task to its end, and launches it again. Returns the mark of that launch once the agent has handled it."""
    sim.run(framework, command="true")
    finish(sim, 0)
    since = sim.mark()
    sim.run(framework, command="true")
    sim.send("PingSlaveMessage", OBSERVER, connected=True)
    sim.wait("PongSlaveMessage", since=since)
    return since


@pytest.mark.parametrize("checkpoint", [False, True])
def test_the_task_runs_once_the_earlier_container_is_gone(sim, gate, checkpoint):
    since = relaunch(sim, sim.framework(checkpoint=checkpoint))
    assert not sim.received("StatusUpdateMessage", since)
    gate.touch()
    finish(sim, since)


def test_the_task_can_be_killed_while_it_waits(sim, gate):
    framework = sim.framework()
    since = relaunch(sim, framework)
    sim.send("KillTaskMessage", framework_id=framework["id"], task_id={"value": "t"})
    assert sim.update("TASK_KILLED", since=since).update.status.message == "Killed before delivery to the executor"
