"""A gateway at the agent's advertised address ends the connections of v0 executors."""

import pytest

from harness.batch import Batch
from harness.cluster import Cluster, OurAgent, OurMaster, free_port
from harness.tasks import custom_task
from harness.waiting import eventually
from harness.zookeeper import Proxy

pytestmark = [
    pytest.mark.needs("mesos-master", "mesos-agent", *Cluster.HELPERS),
    pytest.mark.ours_only("1.11.0 asks executors to reconnect only after its restart"),
    pytest.mark.open_cluster("the case starts its own daemons behind a gateway"),
]


@pytest.fixture
def gateway():
    proxy = Proxy(None)
    yield proxy
    proxy.close()


@pytest.fixture
def agent(daemons, gateway):
    master = daemons(OurMaster({"allocation_interval": "50ms"})).start()
    flags = {"resources": Cluster.RESOURCES, "registration_backoff_factor": "10ms"}
    variables = {"LIBPROCESS_ADVERTISE_PORT": str(gateway.port)}
    agent = daemons(OurAgent(master.address, flags, environment=variables))
    agent.master_address = master.address

    gateway.to = agent.port
    return agent.start(wait=False)


def test_a_task_with_checkpoint_survives_and_its_end_is_reported(agent, gateway, tmp_path):
    batch = Batch(agent.master_address, "resets")
    batch.start("task", f"until [ -e {tmp_path}/end ]; do sleep 0.1; done")

    gateway.heal()
    eventually(lambda: "has reconnected" in agent.log(), 60, "the executor has reconnected")

    # The connection that carries the terminal update ends too.
    gateway.cut()
    (tmp_path / "end").touch()
    stderr = next(agent.work_dir.glob("slaves/*/frameworks/*/executors/task/runs/latest/stderr"))
    eventually(lambda: "Command exited" in stderr.read_text(), 60, "the command has exited")
    gateway.heal()

    batch.finish(["task"])


def test_an_executor_is_not_asked_to_reconnect_while_the_gateway_is_down(agent, gateway):
    """Apache's driver would end its tasks after the first failed connection."""
    batch = Batch(agent.master_address, "resets")
    batch.start("task", "sleep 1000")
    stderr = next(agent.work_dir.glob("slaves/*/frameworks/*/executors/task/runs/latest/stderr"))

    gateway.to = free_port()
    gateway.heal()
    postponed = "cannot reach its advertised address"
    eventually(lambda: agent.log().count(postponed) >= 2, 60, "the agent has tried twice")
    assert "Received reconnect request" not in stderr.read_text()

    gateway.to = agent.port
    eventually(lambda: "has reconnected" in agent.log(), 60, "the executor has reconnected")


def test_a_task_without_checkpoint_ends(agent, gateway):
    batch = Batch(agent.master_address, "resets", checkpoint=False)
    batch.start("task", "sleep 1000")

    gateway.heal()

    assert batch.wait(["task"])[0]["state"] == "TASK_FAILED"
    assert "to reconnect" not in agent.log()


def launch_on_forgetful_executor(batch, states, acknowledgements=1):
    """Its executor misses all further acknowledgements, and so repeats those updates."""

    def operations(offer):
        framework = batch.scheduler.framework_id
        task = custom_task("t", offer, framework, "v0_executor.py", states=states)
        missed = {"name": "LAST_ACKNOWLEDGEMENT", "value": str(acknowledgements)}
        task["executor"]["command"]["environment"] = {"variables": [missed]}
        return [{"type": "LAUNCH", "launch": {"task_infos": [task]}}]

    batch.accept(operations)


def test_a_repeated_terminal_update_does_not_end_a_later_task_with_the_same_id(agent, gateway):
    batch = Batch(agent.master_address, "resets")
    launch_on_forgetful_executor(batch, ["TASK_RUNNING", "TASK_FINISHED"])
    batch.finish(["t"])

    launch_on_forgetful_executor(batch, ["TASK_RUNNING"])
    batch.wait(["t"], ["TASK_RUNNING"])

    gateway.heal()
    eventually(lambda: "has reconnected" in agent.log(), 60, "the executor has reconnected")

    # The agent has read the repeated update by now. Only a running task can still be killed.
    batch.scheduler.kill("t")
    assert batch.wait(["t"])[0]["state"] == "TASK_KILLED"
    assert "Ignoring TASK_FINISHED of an earlier task" in agent.log()


@pytest.mark.parametrize(
    ("running_updates", "acknowledgements", "copies"), [(1, 0, 1), (1, 1, 0), (2, 1, 0)]
)
def test_a_launch_with_a_listed_id_is_repeated_only_if_the_earlier_task_is_meant(
    agent, gateway, running_updates, acknowledgements, copies
):
    """After one acknowledgement, a driver accepts the ID again, so the new task may be starting."""
    batch = Batch(agent.master_address, "resets")
    states = ["TASK_RUNNING"] * running_updates + ["TASK_FINISHED"]
    launch_on_forgetful_executor(batch, states, acknowledgements)
    batch.finish(["t"])

    launch_on_forgetful_executor(batch, [], acknowledgements)
    events = next(agent.work_dir.glob("slaves/*/frameworks/*/executors/*/runs/latest/events"))
    eventually(lambda: events.read_text().count("RunTaskMessage") == 2, 60, "the second launch")

    gateway.heal()
    eventually(lambda: "has reconnected" in agent.log(), 60, "the executor has reconnected")

    # The kill arrives after any copy of the launch.
    batch.scheduler.kill("t")
    batch.wait(["t"], ["TASK_KILLED"])
    assert events.read_text().count("RunTaskMessage") == 2 + copies
