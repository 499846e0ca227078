"""Kills and shutdowns that an absent agent has missed, and launches for an executor that the master has forgotten."""

import pytest

from harness import cluster as clusters
from harness.messages import resources
from harness.sim_master import SimMaster
from harness.tasks import command_task, custom_task
from harness.v1_tasks import dev

POLICY = {"grace_period": {"nanoseconds": 7 * 10**9}}


@pytest.mark.ours_only("1.11.0 relies on TCP to deliver these calls")
def test_an_unreachable_agent_gets_the_kills_and_shutdowns_when_it_returns(own_master, agents, schedulers):
    master = own_master(agent_ping_timeout="1secs", max_agent_ping_timeouts=10)
    agent = agents(of=master, task_reply="TASK_RUNNING")
    scheduler = dev(schedulers, of=master, checkpoint=True).subscribe()
    offer = scheduler.offers()[0]
    tasks = [command_task(name, offer, "sleep 1000") for name in ("early", "late", "spared")]
    tasks += [custom_task(name, offer, scheduler.framework_id, "v0_executor.py", executor_id=name) for name in ("e1", "e2", "e3")]
    scheduler.launch([offer], tasks)
    scheduler.update("e3", "TASK_RUNNING")

    def end(task, executor):
        scheduler.kill(task, kill_policy=POLICY)
        scheduler.call("SHUTDOWN", shutdown={"executor_id": {"value": executor}, "agent_id": offer["agent_id"]})

    end("early", "e1")
    agent.answers_pings = False
    scheduler.update("late", "TASK_UNREACHABLE", seconds=60)
    end("late", "e2")
    since = agent.peer.mark()
    agent.answers_pings = True
    agent.come_back()
    agent.fence()
    kills = {kill.task_id.value: kill.kill_policy.grace_period.nanoseconds for kill in agent.received("KillTaskMessage", since)}
    assert kills == {"early": 7 * 10**9, "late": 7 * 10**9}
    assert [message.executor_id.value for message in agent.received("ShutdownExecutorMessage", since)] == ["e1", "e2"]


@pytest.mark.ours_only("1.11.0 shuts the running executor down")
@pytest.mark.needs("mesos-agent", *clusters.Cluster.HELPERS)
def test_a_request_for_a_new_executor_ends_no_task_of_the_running_one(daemons, request, tmp_path):
    master = SimMaster()
    request.addfinalizer(master.close)
    daemons(clusters.OurAgent(master.address)).start(wait=False)
    master.admit()
    framework = master.framework()
    offer = {"slave_id": {"value": master.agent_id}, "allocation_info": {"role": "dev"}}

    def launch(name, memory, *states):
        executor = dict(type="DEFAULT", executor_id={"value": "e"}, framework_id=framework["id"], resources=resources(0.1, memory, 32, role="dev"))
        task = command_task(name, offer, f"until [ -e {tmp_path}/done ]; do sleep 0.1; done", executor=executor)
        master.send("RunTaskGroupMessage", framework=framework, executor=executor, task_group={"tasks": [task]}, launch_executor=True)
        for state in states:
            master.acknowledge(master.update(state, name))

    launch("first", 64, "TASK_STARTING", "TASK_RUNNING")
    launch("different", 128, "TASK_DROPPED")
    launch("same", 64, "TASK_STARTING", "TASK_RUNNING")
    (tmp_path / "done").touch()
    ends = [master.update("TASK_FINISHED", name).update.status for name in ("first", "same")]
    assert ends[0].container_status.container_id.parent == ends[1].container_status.container_id.parent
