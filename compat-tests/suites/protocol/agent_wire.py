"""The agent's half of the agent protocol against a simulated master. Which fields a genuine agent sets comes from recordings
(compat-tests/captures, target upstream with --record)."""
import pathlib
import re

import pytest

from harness import cluster as clusters
from harness import messages
from harness.messages import internal
from harness.identity import VERSION
from harness.sim_master import OBSERVER, SimMaster, field_paths
from harness.tasks import custom_task
from harness.waiting import eventually, never

# Recordings stand for a genuine agent that shares its master's process; one that is installed plays itself.
alone = (lambda test: test) if clusters.HAS_THEIR_DAEMONS else pytest.mark.ours_only(
    "no genuine agent of its own: COMPAT_UPSTREAM_PREFIX")
FLOWS = clusters.REPOSITORY / "compat-tests/captures/cluster/flows"
COMPARED = ["RegisterSlaveMessage", "ReregisterSlaveMessage", "UpdateSlaveMessage", "StatusUpdateMessage", "ExitedExecutorMessage",
            "PongSlaveMessage", "StatusUpdateAcknowledgementMessage"]


@pytest.fixture(autouse=True)
def needed(target):
    if target == "ours" and not (clusters.BIN_DIR / "mesos-agent").exists():
        pytest.skip(f"mesos-agent is not in {clusters.BIN_DIR}")


@pytest.fixture
def sim():
    simulated = SimMaster()
    yield simulated
    simulated.close()


@pytest.fixture
def agent(sim, daemons, target):
    """agent(flag=value): an agent of that master, admitted."""
    def start(admit=True, total_ping_timeout=3600.0, **flags):
        started = daemons(clusters.agent_of(target)(sim.address, flags=dict(dict(attributes="rack:r1;zone:2"), **flags))).start(wait=False)
        if admit:
            started.until(lambda: sim.peer.matching("RegisterSlaveMessage"), 20, "it registers")
            sim.admit(total_ping_timeout)
        return started
    return start


def recorded(short):
    """All messages of that name that a genuine agent sent."""
    found = []
    for path in sorted(FLOWS.glob("*.bin")):
        data = path.read_bytes()
        for match in re.finditer(rb"POST /[^/ ]+/mesos\.internal\.%s HTTP/1\.1\r\n(.*?)\r\n\r\n" % short.encode(), data, re.S):
            head, body = match.group(1), b""
            if b"slave(1)@" not in head:
                continue
            if b"chunked" in head:
                size, rest = data[match.end():].split(b"\r\n", 1)
                body = rest[:int(size, 16)]
                if len(body) < int(size, 16):
                    continue
            found.append((head, messages.decode(f"mesos.internal.{short}", body)))
    return found


@pytest.mark.upstream_only("the facts are taken from recordings")
@pytest.mark.parametrize("short", COMPARED)
def test_the_recordings_give_the_fields_that_a_genuine_agent_sets(golden, short):
    paths = [field_paths(m) for _, m in recorded(short)]
    assert paths
    golden.check(short, {"always": sorted(set.intersection(*paths)), "ever": sorted(set.union(*paths))})


def compare(golden, short, sent):
    """What ours sets must be what a genuine agent sets sometimes, and include what it sets always."""
    assert sent, f"no {short} was sent"
    facts = golden.facts[short]
    for message in sent:
        paths = field_paths(message)
        missing, strange = set(facts["always"]) - paths, paths - set(facts["ever"])
        assert not missing and not strange, f"{short}: missing {sorted(missing)}, never sent by upstream {sorted(strange)}"


@alone
def test_the_registration_has_the_fields_and_headers_of_a_genuine_one(sim, agent, golden):
    agent(admit=False)
    found = sim.peer.wait("RegisterSlaveMessage")
    compare(golden, "RegisterSlaveMessage", sim.received("RegisterSlaveMessage"))
    assert list(found.headers) == ["User-Agent", "Libprocess-From", "Connection", "Host", "Transfer-Encoding"]
    assert found.headers["User-Agent"] == "libprocess/" + found.headers["Libprocess-From"] and found.headers["Host"] == ""
    sent = sim.received("RegisterSlaveMessage")[0]
    assert (sent.version, sent.slave.hostname, sent.slave.checkpoint) == (VERSION, "localhost", True)
    assert found.sender == f"slave(1)@127.0.0.1:{sent.slave.port}"


@alone
def test_an_unanswered_registration_is_repeated(sim, agent):
    agent(admit=False)
    eventually(lambda: len(sim.received("RegisterSlaveMessage")) >= 3, 15, "three registrations")


@alone
def test_an_admitted_agent_reports_its_resource_version(sim, agent, golden):
    agent()
    compare(golden, "UpdateSlaveMessage", sim.received("UpdateSlaveMessage"))


@alone
def test_an_agent_has_stored_its_id_before_it_speaks_of_it(sim, agent):
    """Upstream checkpoints slave.info while it handles SlaveRegisteredMessage, before UpdateSlaveMessage is sent."""
    for _ in range(5):
        started = agent()
        assert list(started.work_dir.glob("meta/slaves/latest/slave.info")), "UpdateSlaveMessage came before slave.info was stored"
        started.kill()
        sim.peer.inbox.clear()


@alone
def test_a_ping_is_answered_to_the_one_who_sent_it(sim, agent):
    agent()
    sim.send("PingSlaveMessage", OBSERVER, connected=True)
    assert sim.peer.wait("PongSlaveMessage").to == OBSERVER


@alone
def test_a_ping_that_says_disconnected_makes_the_agent_come_again(sim, agent, golden):
    agent()
    since = sim.mark()
    sim.send("PingSlaveMessage", OBSERVER, connected=False)
    again = sim.readmit(since)
    assert again.slave.id.value == sim.agent_id
    assert "slave" in golden.facts["ReregisterSlaveMessage"]["always"] and again.version == VERSION


@alone
def test_a_master_that_falls_silent_is_registered_with_again(sim, agent):
    agent(total_ping_timeout=1.0)
    since = sim.mark()
    assert sim.readmit(since).slave.id.value == sim.agent_id


@alone
def test_updates_are_sent_one_at_a_time_and_carry_what_a_genuine_agents_carry(sim, agent, golden):
    agent()
    sim.run(sim.framework(), command="true")
    starting = sim.update("TASK_STARTING")
    assert starting.pid == sim.agent and starting.update.uuid == starting.update.status.uuid and len(starting.update.uuid) == 16
    never(lambda: len(sim.received("StatusUpdateMessage")) > 1, 1.5, "a second update before the first is acknowledged")
    sim.acknowledge(starting, uuid=b"0123456789abcdef")
    never(lambda: len(sim.received("StatusUpdateMessage")) > 1, 0.5, "an update after an acknowledgement of nothing")
    sim.acknowledge(starting)
    sim.acknowledge(sim.update("TASK_RUNNING"))
    finished = sim.update("TASK_FINISHED")
    assert finished.update.latest_state == finished.update.status.state
    sim.acknowledge(finished)
    compare(golden, "StatusUpdateMessage", sim.received("StatusUpdateMessage"))


@alone
def test_an_unacknowledged_update_is_repeated_after_ten_seconds(sim, agent):
    # upstream: TaskStatusUpdateManagerTest.RetryStatusUpdate
    agent()
    sim.run(sim.framework())
    first = sim.update("TASK_STARTING")
    since = sim.mark()
    again = sim.update("TASK_STARTING", since=since, seconds=19)
    assert again.update.uuid == first.update.uuid


@alone
def test_an_update_is_repeated_at_once_when_the_agent_is_registered_again(sim, agent):
    agent()
    sim.run(sim.framework())
    first = sim.update("TASK_STARTING")
    since = sim.mark()
    sim.send("PingSlaveMessage", OBSERVER, connected=False)
    sim.readmit(since)
    assert sim.update("TASK_STARTING", since=since, seconds=5).update.uuid == first.update.uuid


@alone
@pytest.mark.parametrize("kind", ["command", "custom"])
def test_a_returning_agent_reports_its_tasks_executors_and_frameworks(sim, agent, golden, kind):
    agent()
    framework = sim.framework()
    if kind == "command":
        sim.run(framework)
        sim.acknowledge(sim.update("TASK_STARTING"))
    else:
        offer = {"slave_id": {"value": sim.agent_id}, "allocation_info": {"role": "dev"}}
        sim.run(framework, task=custom_task("t", offer, framework["id"]["value"], "v0_executor.py"))
    sim.acknowledge(sim.update("TASK_RUNNING"))
    since = sim.mark()
    sim.send("PingSlaveMessage", OBSERVER, connected=False)
    again = sim.readmit(since)
    paths = field_paths(again)
    strange = paths - set(golden.facts["ReregisterSlaveMessage"]["ever"])
    missing = {p for p in golden.facts["ReregisterSlaveMessage"]["always"] if not p.startswith(("completed_frameworks", "executor_infos"))} - paths
    assert not missing, f"missing {sorted(missing)}"
    # what the recorded run did not happen to have: roles, messages of statuses, re-registration of tasks that were forwarded before
    unrecorded = ("executor_infos", "frameworks.roles", "tasks.status_update_", "tasks.statuses.message")
    assert not {p for p in strange if not p.startswith(unrecorded)}, f"never sent by upstream: {sorted(strange)}"
    assert [t.task_id.value for t in again.tasks] == ["t"] and [f.id.value for f in again.frameworks] == [framework["id"]["value"]]
    assert [e.executor_id.value for e in again.executor_infos] == ([] if kind == "command" else ["custom"])


@alone
@pytest.mark.parametrize("aware", [True, False])
def test_a_task_that_the_agent_does_not_know_is_answered_for(sim, agent, aware):
    # upstream: MasterSlaveReconciliationTest.ReconcileLostTask
    agent()
    framework = sim.framework(aware)
    since = sim.mark()
    sim.send("PingSlaveMessage", OBSERVER, connected=False)
    sim.readmit(since, reconciliations=[dict(framework_id=framework["id"], framework=framework, statuses=[
        dict(task_id={"value": "lost"}, state="TASK_RUNNING", slave_id={"value": sim.agent_id})])])
    status = sim.update("TASK_DROPPED" if aware else "TASK_LOST", "lost").update.status
    assert status.message == "Reconciliation: task unknown to the agent" and status.reason == number("REASON_RECONCILIATION")


def number(reason):
    return messages.message_class("mesos.TaskStatus").DESCRIPTOR.fields_by_name["reason"].enum_type.values_by_name[reason].number


@alone
def test_a_task_for_an_executor_that_is_not_there_is_dropped(sim, agent, golden):
    agent()
    framework = sim.framework()
    offer = {"slave_id": {"value": sim.agent_id}, "allocation_info": {"role": "dev"}}
    sim.run(framework, task=custom_task("t", offer, framework["id"]["value"], "v0_executor.py"), launch_executor=False)
    status = sim.update("TASK_DROPPED").update.status
    assert (status.message, status.reason) == ("No executor is expected to launch and there is none running", number("REASON_EXECUTOR_TERMINATED"))


@alone
def test_an_executor_that_ended_is_reported_to_the_master(sim, agent, golden):
    agent()
    framework = sim.framework()
    offer = {"slave_id": {"value": sim.agent_id}, "allocation_info": {"role": "dev"}}
    sim.run(framework, task=custom_task("t", offer, framework["id"]["value"], "v0_executor.py", command={"value": "exit 3"}))
    assert sim.update("TASK_FAILED").update.status.message == "Executor terminated"
    exited = sim.wait("ExitedExecutorMessage")
    assert (exited.executor_id.value, exited.status) == ("custom", 3 << 8)
    compare(golden, "ExitedExecutorMessage", [exited])


@alone
def test_a_stranger_is_not_obeyed(sim, agent):
    started = agent()
    sim.run(sim.framework(), sender="stranger")
    sim.send("ShutdownMessage", "stranger", message="no")
    sim.send("SlaveRegisteredMessage", "stranger", slave_id={"value": "other"})
    sim.run(sim.framework(), "real")
    sim.update("TASK_STARTING", "real")
    assert not [u for u in sim.received("StatusUpdateMessage") if u.update.status.task_id.value == "t"] and started.alive()


@alone
def test_an_agent_told_another_id_ends(sim, agent):
    started = agent()
    since = sim.mark()
    sim.send("PingSlaveMessage", OBSERVER, connected=False)
    sim.readmit(since, agent_id="another")
    eventually(lambda: not started.alive(), 10, "the agent ended")
    assert started.process.returncode == 1


@alone
def test_an_agent_told_to_shut_down_ends_after_its_tasks(sim, agent):
    started = agent()
    sim.run(sim.framework(), command="echo $$ > pid; exec sleep 1000")
    sim.acknowledge(sim.update("TASK_STARTING"))
    sim.acknowledge(sim.update("TASK_RUNNING"))
    pid = int(eventually(lambda: next(started.work_dir.glob("slaves/*/frameworks/*/executors/t/runs/latest/pid")).read_text() if list(
        started.work_dir.glob("slaves/*/frameworks/*/executors/t/runs/latest/pid")) else None, what="pid"))
    sim.send("ShutdownMessage", message="the end")
    eventually(lambda: not started.alive(), 15, "the agent ended")
    assert not pathlib.Path(f"/proc/{pid}").exists()


@alone
def test_a_framework_shut_down_ends_its_executors(sim, agent):
    started = agent()
    framework = sim.framework()
    sim.run(framework, command="echo $$ > pid; exec sleep 1000")
    sim.acknowledge(sim.update("TASK_STARTING"))
    sim.acknowledge(sim.update("TASK_RUNNING"))
    pattern = "slaves/*/frameworks/*/executors/t/runs/latest/pid"
    pid = int(eventually(lambda: (lambda f: f[0].read_text() if f else None)(list(started.work_dir.glob(pattern))), what="pid"))
    sim.send("ShutdownFrameworkMessage", framework_id=framework["id"])
    eventually(lambda: not pathlib.Path(f"/proc/{pid}").exists(), 10, "the process is gone")
    assert started.alive()


@alone
def test_messages_to_the_framework_go_to_its_pid_or_through_the_master(sim, agent):
    agent()
    framework = sim.framework()
    offer = {"slave_id": {"value": sim.agent_id}, "allocation_info": {"role": "dev"}}
    sim.run(framework, task=custom_task("t", offer, framework["id"]["value"], "v0_executor.py"), pid=sim.peer.upid("scheduler-x"))
    sim.acknowledge(sim.update("TASK_RUNNING"))

    def say(text):
        sim.send("FrameworkToExecutorMessage", slave_id={"value": sim.agent_id}, framework_id=framework["id"],
                    executor_id={"value": "custom"}, data=text)
    say(b"one")
    direct = sim.peer.wait("ExecutorToFrameworkMessage")
    assert direct.to == "scheduler-x" and messages.decode(direct.name, direct.body).data == b"echo one"
    sim.send("UpdateFrameworkMessage", framework_id=framework["id"], pid="", framework_info=framework)
    since = sim.mark()
    say(b"two")
    assert sim.peer.wait("ExecutorToFrameworkMessage", since=since).to == "master"


@pytest.mark.ours_only("a genuine agent aborts")
def test_odd_orders_are_survived(sim, agent):
    """Kills of what is not there, empty messages, a framework that is not known."""
    started = agent()
    nobody = {"value": "nobody"}
    sim.send("KillTaskMessage", framework_id=nobody, task_id=nobody)
    sim.send("ShutdownExecutorMessage", executor_id=nobody, framework_id=nobody)
    sim.send("ShutdownExecutorMessage")
    sim.send("ShutdownFrameworkMessage", framework_id=nobody)
    sim.send("UpdateFrameworkMessage", framework_id=nobody, pid="@0.0.0.0:0")
    sim.send("FrameworkToExecutorMessage", slave_id=nobody, framework_id=nobody, executor_id=nobody, data=b"x")
    sim.send("StatusUpdateAcknowledgementMessage", slave_id=nobody, framework_id=nobody, task_id=nobody, uuid=b"short")
    for name in ("RunTaskMessage", "RunTaskGroupMessage", "KillTaskMessage", "CheckpointResourcesMessage", "PingSlaveMessage", "StatusUpdateMessage"):
        for body in (b"", b"\xff\xff", b"\x0a\x00", b"\x12\x00"):
            sim.peer.send(sim.agent, f"mesos.internal.{name}", body, "master")
    sim.run(sim.framework(), "after")
    sim.update("TASK_STARTING", "after")
    assert started.alive()


@alone
def test_a_kill_is_carried_out_and_reported(sim, agent):
    agent()
    framework = sim.framework()
    sim.run(framework)
    sim.acknowledge(sim.update("TASK_STARTING"))
    sim.acknowledge(sim.update("TASK_RUNNING"))
    sim.send("KillTaskMessage", framework_id=framework["id"], task_id={"value": "t"})
    sim.acknowledge(sim.update("TASK_KILLING"))
    assert sim.update("TASK_KILLED").update.status.message == "Command terminated with signal Terminated"


@alone
def test_the_agent_takes_its_id_from_its_meta_directory_after_a_restart(sim, agent):
    started = agent()
    eventually(lambda: list(started.work_dir.glob("meta/slaves/latest/slave.info")), what="slave.info")
    started.kill()
    since = sim.mark()
    started.start(wait=False)
    assert sim.readmit(since).slave.id.value == sim.agent_id


@alone
def test_changed_resources_are_refused_after_a_restart(sim, agent):
    started = agent()
    eventually(lambda: list(started.work_dir.glob("meta/slaves/latest/slave.info")), what="slave.info")
    started.kill()
    started.flags["resources"] = "cpus:9;mem:4096"
    started.start(wait=False)
    eventually(lambda: not started.alive(), 10, "the agent ended")
    assert started.process.returncode == 1 and "slaves/latest" in started.log()
