"""What the master counts: the same busy life on both targets, then their metrics."""
import base64
import json
import uuid

from harness import http, messages
from harness.messages import internal
from harness.pid_scheduler import PidScheduler
from harness.v1_tasks import MULTI, task
from harness.waiting import eventually

WATCHED = ("master/", "frameworks/", "allocator/mesos/quota", "allocator/mesos/resources")
# What depends on the moment, and the framework that lives in the process of the oracle.
PASSING = ("uptime_secs", "event_queue", "/offers", "/events", "outstanding_offers", "dropped_messages", "oracle-keepalive")
OF_THE_ORACLE = ["master/frameworks_active", "master/frameworks_connected", "master/messages_register_framework", "master/messages_suppress_offers"]
UUIDS = [uuid.uuid4().bytes for _ in range(3)]


def text(raw):
    return base64.b64encode(raw).decode()


def offer_of(scheduler, agent, since=0):
    """The next offer of that agent."""
    def wanted(event):
        return [o for o in event["offers"]["offers"] if o["agent_id"]["value"] == agent.slave_id]
    return wanted(scheduler.wait("OFFERS", wanted, since))[0]


def tasks_live_and_end(scheduler, agent):
    offer = offer_of(scheduler, agent)
    scheduler.launch([offer], [task(f"t{n}", offer) for n in range(6)] + [task("bad", offer, cpus=1000)], filters={"refuse_seconds": 1000.0})
    for n in range(6):
        scheduler.acknowledge(scheduler.update(f"t{n}"))
    scheduler.update("bad")
    for n, state in enumerate(["TASK_FINISHED", "TASK_FAILED", "TASK_KILLED", "TASK_LOST", "TASK_KILLING"]):
        agent.status(scheduler.framework_id, f"t{n}", state, reason="REASON_COMMAND_EXECUTOR_FAILED" if n == 1 else None)
        scheduler.acknowledge(scheduler.update(f"t{n}", state))


def calls_of_every_kind(scheduler, agent):
    here, framework = {"agent_id": {"value": agent.slave_id}}, {"value": scheduler.framework_id}
    scheduler.kill("t5", agent.slave_id)
    scheduler.kill("unknown")
    scheduler.call("ACKNOWLEDGE", acknowledge=dict(here, task_id={"value": "t0"}, uuid=text(UUIDS[0])))
    scheduler.call("RECONCILE", reconcile={"tasks": []})
    scheduler.call("RECONCILE", reconcile={"tasks": [{"task_id": {"value": "q"}}]})
    scheduler.update("q")
    for where in (here, {"agent_id": {"value": "nobody"}}):
        scheduler.call("MESSAGE", message=dict(where, executor_id={"value": "e"}, data="eA=="))
    scheduler.call("SUPPRESS")
    scheduler.call("REQUEST", request={"requests": []})
    scheduler.call("SHUTDOWN", shutdown=dict(here, executor_id={"value": "e"}))
    for to in (framework, {"value": "nobody"}):
        agent.send("ExecutorToFrameworkMessage", internal("ExecutorToFrameworkMessage", slave_id={"value": agent.slave_id}, framework_id=to,
                                                          executor_id={"value": "e"}, data=b"x"))
    scheduler.wait("MESSAGE")
    agent.status("nobody", "t", "TASK_RUNNING")
    agent.status(scheduler.framework_id, "nothing", "TASK_RUNNING")
    scheduler.update("nothing")


def operations_succeed_and_fail(scheduler, agent):
    offer = offer_of(scheduler, agent)
    disk = messages.scalar("disk", 10.0, reservations=[{"type": "DYNAMIC", "principal": "p1", "role": "dev"}], allocation_info={"role": "dev"})
    scheduler.accept([offer], [{"type": "RESERVE", "id": {"value": "r"}, "reserve": {"resources": [disk]}},
                               {"type": "RESERVE", "id": {"value": "r2"}, "reserve": {"resources": [dict(disk, scalar={"value": 1e6})]}}],
                     filters={"refuse_seconds": 1000.0})
    applied = agent.wait("ApplyOperationMessage").operation_uuid.value
    scheduler.wait("UPDATE_OPERATION_STATUS")
    since = scheduler.mark()
    for operation in (applied, UUIDS[1]):
        status = dict(state="OPERATION_FINISHED", operation_id={"value": "r"}, slave_id={"value": agent.slave_id}, uuid={"value": UUIDS[2]})
        agent.send("UpdateOperationStatusMessage", internal(
            "UpdateOperationStatusMessage", framework_id={"value": scheduler.framework_id}, slave_id={"value": agent.slave_id}, status=status,
            latest_status=status, operation_uuid={"value": operation}))
    scheduler.wait("UPDATE_OPERATION_STATUS", since=since)
    for _ in range(2):
        scheduler.call("ACKNOWLEDGE_OPERATION_STATUS", acknowledge_operation_status=dict(
            agent_id={"value": agent.slave_id}, uuid=text(UUIDS[2]), operation_id={"value": "r"}))
    scheduler.call("RECONCILE_OPERATIONS", reconcile_operations={"operations": [{"operation_id": {"value": "q"}}]})


def an_old_framework_calls(scheduler):
    ids = dict(slave_id={"value": "x"}, executor_id={"value": "e"})
    for type, fields in {"SUPPRESS": {}, "REVIVE": {}, "KILL": {"kill": {"task_id": {"value": "t"}}}, "RECONCILE": {"reconcile": {}},
                         "MESSAGE": {"message": dict(ids, data=b"x")}, "DECLINE": {"decline": {}}, "REQUEST": {"request": {}},
                         "ACKNOWLEDGE": {"acknowledge": dict(slave_id={"value": "x"}, task_id={"value": "e"}, uuid=UUIDS[0])},
                         "ACCEPT": {"accept": {"operations": [{"type": "LAUNCH", "launch": {"task_infos": []}}]}}}.items():
        scheduler.call(type, **fields)
    scheduler.send("DeactivateFrameworkMessage", framework_id={"value": scheduler.framework_id})


def test_a_busy_life_is_counted_as_upstream_counts_it(own_master, agents, schedulers, golden):
    master = own_master()

    def call(type, **fields):
        assert http.post_json(master.address, "/api/v1", dict(type=type, **fields)).status in (200, 202)

    def slaves():
        return http.get_json(master.address, "/slaves")["slaves"]
    scheduler = schedulers(of=master, name="busy", roles=["dev"], principal="p1", checkpoint=True, capabilities=MULTI).subscribe()
    first = agents(of=master, hostname="a", task_reply="TASK_RUNNING")
    tasks_live_and_end(scheduler, first)
    calls_of_every_kind(scheduler, first)
    scheduler.call("REVIVE")
    second = agents(of=master, hostname="b")
    operations_succeed_and_fail(scheduler, second)
    call("UPDATE_QUOTA", update_quota={"force": True, "quota_configs": [
        {"role": "dev", "guarantees": {"cpus": {"value": 0.5}}, "limits": {"cpus": {"value": 1}, "mem": {"value": 512}}}]})
    scheduler.call("SUPPRESS")
    old, gone = (PidScheduler(master.address, name=n, principal="p2").subscribe() for n in ("old", "gone"))
    try:
        an_old_framework_calls(old)
        gone.call("TEARDOWN")
        first.disconnect()
        eventually(lambda: len([s for s in slaves() if s["active"]]) == 1, 5, "one agent is away")
        first.reregister(tasks=[first.task(scheduler.framework_id, t, "TASK_RUNNING", role="dev") for t in ("t4", "t5")],
                         frameworks=[scheduler.framework])
        third = agents(of=master, hostname="c")
        call("MARK_AGENT_GONE", mark_agent_gone={"agent_id": {"value": third.slave_id}})
        call("DEACTIVATE_AGENT", deactivate_agent={"agent_id": {"value": second.slave_id}})
        eventually(lambda: len(slaves()) == 2, 5, "the agent is gone")
        ids = {scheduler.framework_id: "<busy>", old.framework_id: "<old>", gone.framework_id: "<gone>"}

        def counted():
            seen = json.dumps(http.get_json(master.address, "/metrics/snapshot"))
            for id, name in ids.items():
                seen = seen.replace(id, name)
            own = 1 if master.kind == "upstream" else 0
            return {k: v - (own if k in OF_THE_ORACLE else 0) for k, v in json.loads(seen).items() if v and k.startswith(WATCHED) and not any(p in k for p in PASSING)}
        arrived = {"master/messages_update_slave": 3, "master/messages_deactivate_framework": 1, "master/messages_unregister_framework": 1}
        eventually(lambda: arrived.items() <= counted().items(), 5, "the last messages are counted")
        golden.check("a busy life", counted())
    finally:
        old.call("TEARDOWN")
        old.close()
        gone.close()


def test_odd_characters_in_the_name_of_a_framework_are_spelled_as_upstream_does(master, schedulers):
    scheduler = schedulers(name="a(1)~!'* b").subscribe()
    keys = eventually(lambda: [key for key in http.get_json(master.address, "/metrics/snapshot") if scheduler.framework_id in key])
    assert {key.split("/")[2] for key in keys} == {"a(1)%7E!'*%20b"}
