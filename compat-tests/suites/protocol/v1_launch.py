"""The v1 scheduler API of the master: launching, validation, task groups, kills and messages, with simulated agents."""
import base64
import json

import pytest

from harness import http, messages, shapes
from harness.golden import steady
from harness.v1_tasks import MULTI, NO_FILTER, dev, essence, executor, group, shown, sorted_resources, task, with_executor
from harness.waiting import eventually

pytestmark = pytest.mark.basic
# --- launching

def test_a_launched_task_reaches_the_agent_and_its_updates_come_back(master, agents, schedulers, golden):
    agent = agents()
    scheduler = dev(schedulers).subscribe()
    offers = scheduler.offers()
    scheduler.launch(offers, [task("t", offers[0], labels={"labels": [{"key": "a"}]})])
    run = agent.wait("RunTaskMessage")
    assert (run.framework.id.value, run.task.task_id.value, run.task.command.value) == (scheduler.framework_id, "t", "sleep 1000")
    assert run.launch_executor and run.framework.name == "dev"
    golden.check("RunTaskMessage pid", run.pid)
    golden.check("RunTaskMessage fields", sorted(f.name for f, _ in run.ListFields()))
    golden.check("RunTaskMessage task", steady(str(run.task), agent=agent.slave_id, framework=scheduler.framework_id))
    given = agent.status(scheduler.framework_id, "t", "TASK_RUNNING", message="here", data=b"d")
    status = scheduler.update("t")
    golden.check("UPDATE", shapes.shape(shapes.parse(json.dumps(status))))
    assert base64.b64decode(status["uuid"]) == given and status["data"] == base64.b64encode(b"d").decode()
    scheduler.acknowledge(status)
    acknowledged = agent.wait("StatusUpdateAcknowledgementMessage")
    assert (acknowledged.uuid, acknowledged.task_id.value) == (given, "t")
    shown_task = http.get_json(master.address, "/tasks?task_id=t")["tasks"][0]
    assert shown_task["state"] == "TASK_RUNNING" and "data" not in shown_task["statuses"][0]


def test_the_order_of_updates_is_kept(agents, schedulers):
    agent = agents()
    scheduler = dev(schedulers).subscribe()
    offers = scheduler.offers()
    scheduler.launch(offers, [task("t", offers[0])])
    agent.wait("RunTaskMessage")
    for state in ("TASK_STARTING", "TASK_RUNNING", "TASK_KILLING", "TASK_KILLED"):
        agent.status(scheduler.framework_id, "t", state)
    scheduler.update("t", "TASK_KILLED")
    assert [e["update"]["status"]["state"] for e in scheduler.of_type("UPDATE")] == [
        "TASK_STARTING", "TASK_RUNNING", "TASK_KILLING", "TASK_KILLED"]


def test_acknowledging_the_terminal_update_completes_the_task(master, agents, schedulers):
    agent = agents(task_reply="TASK_FINISHED")
    scheduler = dev(schedulers).subscribe()
    offers = scheduler.offers()
    scheduler.launch(offers, [task("t", offers[0])])
    status = scheduler.update("t", "TASK_FINISHED")
    assert shown(master, scheduler)["tasks"] and not shown(master, scheduler)["completed_tasks"]
    scheduler.acknowledge(status)
    agent.wait("StatusUpdateAcknowledgementMessage")
    eventually(lambda: shown(master, scheduler)["completed_tasks"] and not shown(master, scheduler)["tasks"], what="task completed")


def test_resources_of_a_terminal_task_are_offered_before_it_is_acknowledged(agents, schedulers):
    agents(cpus=2, mem=1024, task_reply="TASK_FINISHED")
    scheduler = dev(schedulers).subscribe()
    offers = scheduler.offers()
    since = scheduler.mark()
    scheduler.launch(offers, [task("t", offers[0], cpus=2, mem=1024)], filters=NO_FILTER)
    scheduler.update("t", "TASK_FINISHED")
    eventually(lambda: any(r["name"] == "cpus" and r["scalar"]["value"] == 2.0 for e in scheduler.of_type("OFFERS", since)
                           for o in e["offers"]["offers"] for r in o["resources"]), what="2 cpus offered")


INVALID_TASKS = {
    "no resources": lambda s, o: task("t", o, resources=[]),
    "more cpus than offered": lambda s, o: task("t", o, cpus=1000),
    "cpus of zero": lambda s, o: task("t", o, cpus=0),
    "negative cpus": lambda s, o: task("t", o, cpus=-1),
    "another agent": lambda s, o: task("t", o, agent_id={"value": "elsewhere"}),
    "no command and no executor": lambda s, o: {k: v for k, v in task("t", o).items() if k != "command"},
    "command and executor": lambda s, o: task("t", o, executor=executor(s)),
    "an id with a slash": lambda s, o: task("a/b", o),
    "an id of dots": lambda s, o: task("..", o),
    "an empty id": lambda s, o: task("", o),
    "an id that is too long": lambda s, o: task("x" * 256, o),
    "an id with a newline": lambda s, o: task("a\nb", o),
    "kill grace below zero": lambda s, o: task("t", o, kill_policy={"grace_period": {"nanoseconds": -1}}),
    "completion time below zero": lambda s, o: task("t", o, max_completion_time={"nanoseconds": -1}),
    "a check without type": lambda s, o: task("t", o, check={}),
    "a command check without command": lambda s, o: task("t", o, check={"type": "COMMAND"}),
    "an http check without port": lambda s, o: task("t", o, check={"type": "HTTP"}),
    "an http check with a bad path": lambda s, o: task("t", o, check={"type": "HTTP", "http": {"port": 80, "path": "x"}}),
    "a tcp check without tcp": lambda s, o: task("t", o, check={"type": "TCP"}),
    "a check with negative delay": lambda s, o: task("t", o, check={"type": "TCP", "tcp": {"port": 80}, "delay_seconds": -1.0}),
    "a check with negative interval": lambda s, o: task("t", o, check={"type": "TCP", "tcp": {"port": 80}, "interval_seconds": -1.0}),
    "a check with negative timeout": lambda s, o: task("t", o, check={"type": "TCP", "tcp": {"port": 80}, "timeout_seconds": -1.0}),
    "a health check without type": lambda s, o: task("t", o, health_check={}),
    "a health check of command without it": lambda s, o: task("t", o, health_check={"type": "COMMAND"}),
    "a health check with an empty command": lambda s, o: task("t", o, health_check={"type": "COMMAND", "command": {}}),
    "a health check with a bad scheme": lambda s, o: task("t", o, health_check={"type": "HTTP", "http": {"port": 80, "scheme": "ftp"}}),
    "a health check with a bad path": lambda s, o: task("t", o, health_check={"type": "HTTP", "http": {"port": 80, "path": "x"}}),
    "a health check of tcp without it": lambda s, o: task("t", o, health_check={"type": "TCP"}),
    "a health check with negative delay": lambda s, o: task("t", o, health_check={"type": "TCP", "tcp": {"port": 80}, "delay_seconds": -1.0}),
    "a health check with negative grace": lambda s, o: task("t", o, health_check={"type": "TCP", "tcp": {"port": 80}, "grace_period_seconds": -1.0}),
    "a shell command without value": lambda s, o: task("t", o, command={"shell": True}),
    "an argv command without value": lambda s, o: task("t", o, command={"shell": False}),
    "an environment variable without value": lambda s, o: task("t", o, command={"value": "x", "environment": {"variables": [{"name": "A"}]}}),
    "a secret variable without secret": lambda s, o: task("t", o, command={"value": "x", "environment": {"variables": [{"name": "A", "type": "SECRET"}]}}),
    "a variable with value and secret": lambda s, o: task("t", o, command={"value": "x", "environment": {"variables": [
        {"name": "A", "type": "VALUE", "value": "v", "secret": {"type": "VALUE", "value": {"data": "eA=="}}}]}}),
    "an executor of another framework": lambda s, o: with_executor(s, o, framework_id={"value": "other"}),
    "an executor with an invalid id": lambda s, o: with_executor(s, o, executor_id={"value": "a/b"}),
    "an executor with an empty id": lambda s, o: with_executor(s, o, executor_id={"value": ""}),
    "a custom executor without command": lambda s, o: with_executor(s, o, type="CUSTOM", command=None),
    "an executor without command": lambda s, o: with_executor(s, o, command=None),
    "a default executor with command": lambda s, o: with_executor(s, o, type="DEFAULT"),
    "a default executor of a single task": lambda s, o: with_executor(s, o, type="DEFAULT", command=None),
    "an executor of negative grace": lambda s, o: with_executor(s, o, shutdown_grace_period={"nanoseconds": -1}),
    "an executor with too much": lambda s, o: with_executor(s, o, resources=messages.resources(100, 32, role="dev")),
    "an executor without cpus": lambda s, o: with_executor(s, o, resources=messages.resources(None, 32, role="dev")),
    "resources of a role that is not its own": lambda s, o: task("t", o, resources=messages.resources(0.5, 64, role="other")),
    "resources of two roles": lambda s, o: task("t", o, resources=messages.resources(0.5, role="dev") + messages.resources(None, 64, role="other")),
    "resources without allocation": lambda s, o: task("t", o, resources=messages.resources(0.5, 64)),
    "a resource without a name": lambda s, o: task("t", o, resources=[messages.scalar("", 1.0, allocation_info={"role": "dev"})]),
    "a scalar without value": lambda s, o: task("t", o, resources=[{"name": "cpus", "type": "SCALAR", "allocation_info": {"role": "dev"}}]),
    "ranges in a scalar": lambda s, o: task("t", o, resources=[{"name": "cpus", "type": "SCALAR", "ranges": {"range": []}, "allocation_info": {"role": "dev"}}]),
    "a range that ends before it begins": lambda s, o: task("t", o, resources=messages.resources(0.5, 64, ports=((31005, 31000),), role="dev")),
    "ranges that overlap": lambda s, o: task("t", o, resources=messages.resources(0.5, 64, ports=((31000, 31005), (31003, 31009)), role="dev")),
    "ports that were not offered": lambda s, o: task("t", o, resources=messages.resources(0.5, 64, ports=((1, 5),), role="dev")),
    "a resource that was not offered": lambda s, o: task("t", o, resources=messages.resources(0.5, 64, role="dev") + [
        messages.scalar("gold", 1.0, allocation_info={"role": "dev"})]),
    "half a gpu": lambda s, o: task("t", o, resources=messages.resources(0.5, 64, role="dev") + [
        messages.scalar("gpus", 0.5, allocation_info={"role": "dev"})]),
    "a limit below the request": lambda s, o: task("t", o, limits={"cpus": {"value": 0.1}}),
    "a limit of an unknown resource": lambda s, o: task("t", o, limits={"gold": {"value": 1.0}}),
    "a negative limit": lambda s, o: task("t", o, limits={"cpus": {"value": -1.0}}),
    "a docker container without docker": lambda s, o: task("t", o, container={"type": "DOCKER"}),
    "a volume with host path and source": lambda s, o: task("t", o, container={"type": "MESOS", "volumes": [
        {"mode": "RW", "container_path": "p", "host_path": "/tmp", "source": {"type": "HOST_PATH", "host_path": {"path": "/tmp"}}}]}),
    "a volume without source type": lambda s, o: task("t", o, container={"type": "MESOS", "volumes": [
        {"mode": "RW", "container_path": "p", "source": {}}]}),
    "a volume without source": lambda s, o: task("t", o, container={"type": "MESOS", "volumes": [{"mode": "RW", "container_path": "p"}]}),
    "share_cgroups false": lambda s, o: task("t", o, container={"type": "MESOS", "linux_info": {"share_cgroups": False}}),
    "a volume that was not created": lambda s, o: task("t", o, resources=messages.resources(0.5, 64, role="dev") + [dict(
        name="disk", type="SCALAR", scalar={"value": 10.0}, allocation_info={"role": "dev"},
        reservations=[{"type": "STATIC", "role": "dev"}], disk={"persistence": {"id": "p"}, "volume": {"mode": "RW", "container_path": "p"}})]),
    "a discovery without ports": lambda s, o: task("t", o, discovery={"visibility": "CLUSTER"}),
}


@pytest.mark.parametrize("name", INVALID_TASKS)
def test_a_doubtful_task_gets_upstreams_verdict(agents, schedulers, golden, name):
    # upstream: TaskValidationTest.TaskUsesNoResources, TaskValidationTest.TaskUsesMoreResourcesThanOffered
    # upstream: TaskValidationTest.TaskUsesCommandInfoAndExecutorInfo, TaskValidationTest.ExecutorUsesInvalidFrameworkID
    # upstream: TaskValidationTest.KillPolicyGracePeriodIsNonNegative, TaskValidationTest.ExecutorShutdownGracePeriodIsNonNegative
    # upstream: TaskValidationTest.LimitOtherThanCpuOrMem, TaskValidationTest.ResourceLimitLessThanRequest
    # upstream: TaskValidationTest.TaskMissingDockerInfo, TaskValidationTest.TaskUsesDefaultExecutor
    # upstream: TaskValidationTest.TaskUsesExecutorInfoWithoutCommandInfo, TaskValidationTest.TaskEnvironmentInvalid
    agent = agents(task_reply="TASK_RUNNING")
    scheduler = dev(schedulers).subscribe()
    offers = scheduler.offers()
    wrong = INVALID_TASKS[name](scheduler, offers[0])
    response = scheduler.accept(offers, [{"type": "LAUNCH", "launch": {"task_infos": [wrong]}}], expect=None)
    if response.status != 202:
        golden.check(name, [response.status, response.text])
        return
    status = scheduler.wait("UPDATE")["update"]["status"]
    golden.check(name, dict(essence(status), message=sorted_resources(steady(
        status.get("message", ""), agent=agent.slave_id, framework=scheduler.framework_id, offer=offers[0]["id"]["value"])),
        keys=sorted(status)))


def test_two_tasks_of_one_id_are_not_launched_twice(agents, schedulers, golden):
    # upstream: TaskValidationTest.DuplicatedTaskID
    agents(task_reply="TASK_RUNNING")
    scheduler = dev(schedulers).subscribe()
    offers = scheduler.offers()
    scheduler.launch(offers, [task("same", offers[0]), task("same", offers[0])])
    error = scheduler.update("same", "TASK_ERROR")
    golden.check("duplicate task id", essence(error))
    scheduler.update("same", "TASK_RUNNING")


def test_an_executor_that_differs_from_the_running_one_is_refused(agents, schedulers, golden):
    # upstream: TaskValidationTest.ExecutorInfoDiffersOnSameSlave
    agents(task_reply="TASK_RUNNING")
    scheduler = dev(schedulers).subscribe()
    offers = scheduler.offers()
    first, second = with_executor(scheduler, offers[0]), with_executor(scheduler, offers[0], command={"value": "false"})
    second["task_id"] = {"value": "second"}
    scheduler.launch(offers, [first, second])
    error = scheduler.update("second", "TASK_ERROR")
    # upstream goes on with both as protobuf text, ours as JSON
    golden.check("different executor", dict(essence(error), message=error["message"].splitlines()[0]))


INVALID_OFFERS = {
    "an unknown offer": lambda mine, two: [{"value": "unknown-O9"}],
    "the same offer twice": lambda mine, two: [mine, mine],
    "known and unknown": lambda mine, two: [mine, {"value": "unknown-O9"}],
    "no offers": lambda mine, two: [],
    "another framework's offer": lambda mine, two: [two],
}


@pytest.mark.parametrize("aware", [True, False])
@pytest.mark.parametrize("name", INVALID_OFFERS)
def test_a_launch_with_invalid_offers_fails_as_upstream(agents, schedulers, golden, name, aware):
    agents(cpus=1, mem=512)
    scheduler = schedulers(name="first", role="dev", capabilities=MULTI[1:] if aware else []).subscribe()
    mine = scheduler.offers()[0]
    other = schedulers(name="second", role="dev").subscribe()
    agents(cpus=1, mem=512, hostname="sim-2")
    two = other.offers()[0]  # It has the smaller share.
    ids = INVALID_OFFERS[name](mine["id"], two["id"])
    scheduler.accept([{"id": i} for i in ids], [{"type": "LAUNCH", "launch": {"task_infos": [task("t", mine)]}}])
    status = scheduler.update("t")
    golden.check(f"{name}, aware {aware}", dict(essence(status), keys=sorted(status), message=steady(
        status["message"], mine=mine["id"]["value"], two=two["id"]["value"], framework=scheduler.framework_id, other=other.framework_id)))


def test_offers_of_two_agents_cannot_be_combined(agents, schedulers, golden):
    agents(cpus=1, mem=512)
    agents(cpus=1, mem=512, hostname="sim-2")
    scheduler = dev(schedulers).subscribe()
    both = eventually(lambda: (lambda o: o if len(o) == 2 else None)([o for e in scheduler.of_type("OFFERS") for o in e["offers"]["offers"]]),
                      what="two offers")
    scheduler.launch(both, [task("t", both[0])])
    status = scheduler.update("t")
    golden.check("two agents", dict(essence(status), message=steady(
        status["message"], one=both[0]["agent_id"]["value"], two=both[1]["agent_id"]["value"], oa=both[0]["id"]["value"],
        ob=both[1]["id"]["value"]).replace("<two>", "<agent>").replace("<one>", "<agent>").replace("<oa>", "<offer>").replace("<ob>", "<offer>")))


# --- task groups

def test_a_task_group_reaches_the_agent_as_one(agents, schedulers):
    agent = agents()
    scheduler = dev(schedulers).subscribe()
    offers = scheduler.offers()
    scheduler.accept(offers, [{"type": "LAUNCH_GROUP", "launch_group": group(scheduler, offers[0])}])
    run = agent.wait("RunTaskGroupMessage")
    assert [t.task_id.value for t in run.task_group.tasks] == ["g1", "g2"]
    assert run.executor.executor_id.value == "group-executor" and run.launch_executor


INVALID_GROUPS = {
    "a task with an executor of its own": lambda s, o: group(s, o, task_group={"tasks": [task("g1", o, executor=executor(s))]}),
    "an empty group": lambda s, o: group(s, o, task_group={}),
    "an executor without disk": lambda s, o: group(s, o, executor=dict(group(s, o)["executor"], resources=messages.resources(0.1, 32, role="dev"))),
    "an executor without cpus": lambda s, o: group(s, o, executor=dict(group(s, o)["executor"], resources=messages.resources(None, 32, 32, role="dev"))),
    "one bad task among two": lambda s, o: group(s, o, task_group={"tasks": [task("g1", o), task("g2", o, resources=[])]}),
    "more than was offered": lambda s, o: group(s, o, task_group={"tasks": [task("g1", o, cpus=3), task("g2", o, cpus=3)]}),
    "a custom executor": lambda s, o: group(s, o, executor=executor(s, resources=messages.resources(0.1, 32, 32, role="dev"))),
    "an executor without type": lambda s, o: group(s, o, executor={"executor_id": {"value": "e"}, "framework_id": {"value": s.framework_id},
                                                                  "resources": messages.resources(0.1, 32, 32, role="dev")}),
    "a docker task": lambda s, o: group(s, o, task_group={"tasks": [task("g1", o, container={"type": "DOCKER", "docker": {"image": "i"}})]}),
    "an executor with docker": lambda s, o: group(s, o, executor=dict(group(s, o)["executor"], container={"type": "DOCKER", "docker": {"image": "i"}})),
    "a kill policy below zero": lambda s, o: group(s, o, task_group={"tasks": [task("g1", o, kill_policy={"grace_period": {"nanoseconds": -1}})]}),
    "a task on another network": lambda s, o: group(s, o, task_group={"tasks": [task("g1", o, container={"type": "MESOS", "network_infos": [{"name": "n"}]})]}),
}


@pytest.mark.parametrize("name", INVALID_GROUPS)
def test_a_doubtful_task_group_gets_upstreams_verdict(agents, schedulers, golden, name):
    # upstream: TaskGroupValidationTest.TaskUsesDifferentExecutor, TaskGroupValidationTest.TaskUsesDockerContainerInfo
    # upstream: TaskGroupValidationTest.ExecutorUsesDockerContainerInfo
    agent = agents()
    scheduler = dev(schedulers).subscribe()
    offers = scheduler.offers()
    since = scheduler.mark()
    scheduler.accept(offers, [{"type": "LAUNCH_GROUP", "launch_group": INVALID_GROUPS[name](scheduler, offers[0])}], filters=NO_FILTER)
    # An offer follows the errors of a refused group, but can overtake a launch.
    eventually(lambda: (scheduler.of_type("OFFERS", since) and scheduler.of_type("UPDATE", since)) or agent.received("RunTaskGroupMessage"),
               what="a verdict")
    updates = [e["update"]["status"] for e in scheduler.of_type("UPDATE", since)]
    golden.check(f"group {name}", {"updates": sorted(([u["task_id"]["value"], dict(essence(u), message=sorted_resources(steady(
        u["message"], agent=agent.slave_id, framework=scheduler.framework_id)))] for u in updates), key=str),
        "launched": bool(agent.received("RunTaskGroupMessage"))})


@pytest.mark.ours_only("this group aborts a 1.11.0 master (failed check in Master::_accept)")
def test_a_group_with_two_tasks_of_one_id_is_refused(agents, schedulers):
    agent = agents()
    scheduler = dev(schedulers).subscribe()
    offers = scheduler.offers()
    twice = group(scheduler, offers[0], task_group={"tasks": [task("g1", offers[0]), task("g1", offers[0])]})
    scheduler.accept(offers, [{"type": "LAUNCH_GROUP", "launch_group": twice}])
    assert scheduler.update("g1")["state"] == "TASK_ERROR"
    assert not agent.received("RunTaskGroupMessage")


# --- killing, messages, executors

def test_a_kill_reaches_the_agent_with_its_policy(agents, schedulers):
    agent = agents(task_reply="TASK_RUNNING")
    scheduler = dev(schedulers).subscribe()
    offers = scheduler.offers()
    scheduler.launch(offers, [task("t", offers[0])])
    scheduler.acknowledge(scheduler.update("t"))
    scheduler.kill("t", agent.slave_id, kill_policy={"grace_period": {"nanoseconds": 5}})
    kill = agent.wait("KillTaskMessage")
    assert (kill.task_id.value, kill.framework_id.value, kill.kill_policy.grace_period.nanoseconds) == ("t", scheduler.framework_id, 5)


@pytest.mark.parametrize("aware", [True, False])
@pytest.mark.parametrize("where", ["on a registered agent", "on an unknown agent", "on no agent"])
def test_killing_a_task_that_nobody_knows_is_answered(agents, schedulers, golden, where, aware):
    # upstream: MasterTest.KillUnknownTask
    agent = agents()
    scheduler = schedulers(name="k", capabilities=MULTI[1:] if aware else []).subscribe()
    scheduler.kill("nothing", {"on a registered agent": agent.slave_id, "on an unknown agent": "elsewhere", "on no agent": None}[where])
    status = scheduler.update("nothing")
    golden.check(f"kill {where}, aware {aware}", dict(essence(status), keys=sorted(status)))


def test_messages_pass_between_scheduler_and_executor(agents, schedulers):
    # upstream: SchedulerTest.Message
    agent = agents(task_reply="TASK_RUNNING")
    scheduler = dev(schedulers).subscribe()
    offers = scheduler.offers()
    scheduler.launch(offers, [with_executor(scheduler, offers[0])])
    scheduler.update("t")
    scheduler.call("MESSAGE", message={"agent_id": {"value": agent.slave_id}, "executor_id": {"value": "exec"}, "data": "aGVsbG8="})
    received = agent.wait("FrameworkToExecutorMessage")
    assert (received.data, received.executor_id.value) == (b"hello", "exec")
    agent.send("ExecutorToFrameworkMessage", messages.internal(
        "ExecutorToFrameworkMessage", slave_id={"value": agent.slave_id}, framework_id={"value": scheduler.framework_id},
        executor_id={"value": "exec"}, data=b"back"))
    event = scheduler.wait("MESSAGE")["message"]
    assert event == {"agent_id": {"value": agent.slave_id}, "executor_id": {"value": "exec"}, "data": "YmFjaw=="}


def test_an_executor_that_ended_is_reported_as_failure_and_forgotten(master, agents, schedulers):
    agent = agents(task_reply="TASK_RUNNING")
    scheduler = dev(schedulers).subscribe()
    offers = scheduler.offers()
    scheduler.launch(offers, [with_executor(scheduler, offers[0])])
    scheduler.update("t")
    assert [e["executor_id"] for e in shown(master, scheduler)["executors"]] == ["exec"]
    agent.send("ExitedExecutorMessage", messages.internal(
        "ExitedExecutorMessage", slave_id={"value": agent.slave_id}, framework_id={"value": scheduler.framework_id},
        executor_id={"value": "exec"}, status=256))
    event = scheduler.wait("FAILURE")["failure"]
    assert event == {"agent_id": {"value": agent.slave_id}, "executor_id": {"value": "exec"}, "status": 256}
    assert shown(master, scheduler)["executors"] == []


def test_shutdown_of_an_executor_reaches_the_agent(agents, schedulers):
    agent = agents(task_reply="TASK_RUNNING")
    scheduler = dev(schedulers).subscribe()
    offers = scheduler.offers()
    scheduler.launch(offers, [with_executor(scheduler, offers[0])])
    scheduler.update("t")
    scheduler.call("SHUTDOWN", shutdown={"executor_id": {"value": "exec"}, "agent_id": {"value": agent.slave_id}})
    shut = agent.wait("ShutdownExecutorMessage")
    assert (shut.executor_id.value, shut.framework_id.value) == ("exec", scheduler.framework_id)


def test_a_read_shows_each_effect_that_an_agent_or_scheduler_has_seen(master, agents, schedulers):
    """Our master takes a snapshot for these calls only when somebody reads. No read here is repeated."""
    agent = agents()
    scheduler = dev(schedulers).subscribe()
    since = 0
    for name in map("t{}".format, range(3)):
        declined = scheduler.offers(since)
        since = scheduler.mark()
        scheduler.decline(declined, **NO_FILTER)
        offers = scheduler.offers(since)
        assert declined[0]["id"]["value"] not in [offer["id"] for offer in shown(master, scheduler)["offers"]]

        since = scheduler.mark()
        scheduler.launch(offers, [task(name, offers[0])], filters=NO_FILTER)
        agent.wait("RunTaskMessage", lambda run, name=name: run.task.task_id.value == name)
        assert [(one["id"], one["state"]) for one in shown(master, scheduler)["tasks"]] == [(name, "TASK_STAGING")]

        agent.status(scheduler.framework_id, name, "TASK_FINISHED")
        status = scheduler.update(name, "TASK_FINISHED")
        assert [one["state"] for one in shown(master, scheduler)["tasks"]] == ["TASK_FINISHED"]

        scheduler.acknowledge(status)
        agent.wait("StatusUpdateAcknowledgementMessage", lambda message, name=name: message.task_id.value == name)
        framework = shown(master, scheduler)
        assert not framework["tasks"] and name in [one["id"] for one in framework["completed_tasks"]]
