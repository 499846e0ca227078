"""libmesos.so under a JVM that checks every native call: our Java scheduler and executor on it, with all their methods and callbacks."""
import base64
import os
import pwd
import socket
import subprocess
import uuid

import pytest

from harness.identity import USER
from harness import http, java
from harness.driver import LineProcess
from harness.tasks import command_task, custom_task
from harness.waiting import eventually

pytestmark = java.installed
NO_FILTER = {"refuse_seconds": 0}
NOT_STARTED, RUNNING, ABORTED, STOPPED = 1, 2, 3, 4


@pytest.fixture
def drivers(cluster):
    yield from java.drivers(cluster.master)


def framework(cluster, driver):
    shown = http.get_json(cluster.master.address, "/frameworks")
    return next((f for f in shown["frameworks"] + shown["completed_frameworks"] if f["id"] == driver.framework_id), None)


def test_every_native_method_of_the_jar_is_in_the_library():
    methods, symbols = java.native_methods(), java.exported()
    assert len(methods) > 90
    assert not [short for short, long in methods if not {short, long} & symbols]


def test_a_java_scheduler_runs_tasks_in_a_java_executor(cluster, drivers):
    driver = drivers().start()
    offers = driver.offers()
    tasks = [custom_task(f"j{n}", offers[0], driver.framework_id, "", command=java.executor_command()) for n in range(3)]
    assert driver.launch(offers, tasks, filters=NO_FILTER) == RUNNING
    for n in range(3):
        assert driver.update(f"j{n}", "TASK_RUNNING", seconds=60)["message"] == "TASK_RUNNING by the Java executor"

    def say(text):
        assert driver.call("sendFrameworkMessage", executor="custom", slave=cluster.agent_id, data=base64.b64encode(text.encode()).decode()) == RUNNING
    say("hi")
    message = driver.wait("message")
    assert (message["executor_id"], message["slave_id"], base64.b64decode(message["data"])) == ("custom", cluster.agent_id, b"echo hi")
    assert driver.call("killTask", task="j0") == RUNNING
    driver.update("j0", "TASK_KILLED")
    say("finish j1")
    driver.update("j1", "TASK_FINISHED")
    since = driver.mark()
    assert driver.call("reconcileTasks", statuses=[]) == RUNNING
    assert driver.update("j2", since=since)["state"] == "TASK_RUNNING"
    log = (cluster.sandbox(driver.framework_id, "custom") / "stdout").read_text()
    assert not [line for line in log.split("\n") if any(c in line for c in java.COMPLAINTS)]
    say("exit")
    lost = driver.wait("executor_lost")
    assert (lost["executor_id"], lost["status"]) == ("custom", 7 << 8)
    driver.update("j2", "TASK_FAILED")


def test_each_call_returns_the_status_that_the_driver_has(drivers):
    driver = drivers()
    assert [driver.call(c) for c in ("stop", "abort", "join", "reviveOffers")] == [NOT_STARTED] * 4
    driver.start()
    assert driver.call("start") == RUNNING
    assert driver.call("requestResources", requests=[{"resources": []}]) == RUNNING
    assert driver.call("suppressOffers") == RUNNING
    assert [driver.call(c) for c in ("abort", "join", "reviveOffers", "stop")] == [ABORTED] * 4
    assert [driver.call(c) for c in ("stop", "join", "start")] == [STOPPED] * 3


def test_offers_are_accepted_by_operations_and_by_a_single_id(cluster, drivers):
    driver = drivers().start()
    offer = driver.offers()[0]
    since = driver.mark()
    launch = {"type": "LAUNCH", "launch": {"task_infos": [command_task("accepted", offer, "true")]}}
    assert driver.call("acceptOffers", offers=[offer["id"]["value"]], operations=[launch], filters=NO_FILTER) == RUNNING
    driver.update("accepted", "TASK_FINISHED")
    offer = driver.offers(since)[0]
    arguments = java.message("OfferID", offer["id"]), java.several("TaskInfo", [command_task("single", offer, "true")])
    assert driver.raw("launchTasks", *arguments) == RUNNING
    driver.update("single", "TASK_FINISHED")


def test_wrong_arguments_are_java_exceptions_and_the_driver_goes_on(drivers):
    driver = drivers().start()
    assert driver.raw("killTask", "null:") == "java.lang.NullPointerException: Not expecting a null TaskID"
    assert driver.raw("reconcileTasks", "null:") == "java.lang.NullPointerException: Not expecting a null Collection"
    assert driver.raw("reconcileTasks", "[null:]") == "java.lang.NullPointerException: Not expecting a null TaskStatus"
    assert driver.raw("reconcileTasks", "[String:x]") == "java.lang.RuntimeException: Method not found: toByteArray ()[B"
    assert driver.call("reconcileTasks", statuses=[]) == RUNNING


def test_an_exception_in_a_callback_aborts_the_driver(drivers):
    driver = drivers()
    driver.raw("throw")
    driver.start()
    assert driver.call("join") == ABORTED
    driver.framework_id = None


def test_a_master_that_cannot_be_is_an_error_and_not_a_crash(drivers):
    driver = drivers(of=type("Nowhere", (), {"address": "nonsense"}))
    assert driver.call("start") == ABORTED
    assert driver.wait("error")["message"] == "Failed to create a master detector for 'nonsense': Failed to parse 'nonsense'"


@pytest.mark.parametrize("library", ["V0Mesos", "V1Mesos"])
def test_a_java_scheduler_of_the_v1_api_runs_kills_and_reconciles(cluster, library):
    scheduler = java.JavaV1Scheduler(library, cluster.master.address, failover_timeout=1000.0)
    try:
        assert scheduler.wait("HEARTBEAT")
        offer = scheduler.wait("OFFERS")["offers"]["offers"][0]
        tasks = [command_task("short", offer, "true"), command_task("long", offer, "sleep 1000")]
        scheduler.call("ACCEPT", accept={"offer_ids": [offer["id"]], "operations": [{"type": "LAUNCH", "launch": {"task_infos": tasks}}],
                                         "filters": NO_FILTER})
        for task, state in [("short", "TASK_STARTING"), ("short", "TASK_RUNNING"), ("short", "TASK_FINISHED"), ("long", "TASK_STARTING"),
                            ("long", "TASK_RUNNING")]:
            scheduler.update(task, state)
        scheduler.call("RECONCILE", reconcile={"tasks": [{"task_id": {"value": "unknown"}}]})
        scheduler.update("unknown", "TASK_LOST")
        scheduler.call("DECLINE", decline={"offer_ids": [{"value": "none"}]})
        scheduler.call("SUPPRESS")
        scheduler.call("REVIVE")
        scheduler.call("KILL", kill={"task_id": {"value": "long"}})
        scheduler.update("long", "TASK_KILLED")
        if library == "V1Mesos":
            since = scheduler.mark()
            scheduler.write("reconnect")
            scheduler.wait("disconnected", since=since)
            scheduler.wait("SUBSCRIBED", since=since)
        scheduler.call("TEARDOWN")
        eventually(lambda: not framework(cluster, scheduler)["active"], what="torn down")
        assert not java.complaints(scheduler)
    finally:
        scheduler.close()


def test_v0mesos_updates_the_framework_and_suppresses_and_revives_single_roles(cluster):
    info = dict(user=USER, name="roles", roles=["a", "b"], capabilities=[{"type": "MULTI_ROLE"}])
    scheduler = java.JavaV1Scheduler("V0Mesos", cluster.master.address, **info)

    def suppressed():
        metrics = http.get_json(cluster.master.address, "/metrics/snapshot")
        return [role for role in "abc" if metrics.get(f"master/frameworks/roles/{scheduler.framework_id}/roles/{role}/suppressed")]
    try:
        # A jar before 1.9 passes this call on as unknown fields.
        info.update(id={"value": scheduler.framework_id}, roles=["a", "b", "c"])
        scheduler.call("UPDATE_FRAMEWORK", update_framework={"framework_info": info, "suppressed_roles": ["c"]})
        eventually(lambda: suppressed() == ["c"], what="the new role is suppressed")
        scheduler.call("SUPPRESS", suppress={"roles": ["a"]})
        eventually(lambda: suppressed() == ["a", "c"], what="a is suppressed too")
        scheduler.call("REVIVE", revive={"roles": ["c"]})
        eventually(lambda: suppressed() == ["a"], what="only c is revived")
        scheduler.call("TEARDOWN")
        eventually(lambda: not framework(cluster, scheduler)["active"], what="torn down")
        assert not java.complaints(scheduler)
    finally:
        scheduler.close()


def test_drivers_that_come_and_go_leave_nothing_behind(cluster):
    cycles = int(os.environ.get("COMPAT_CYCLES", "50"))
    process = java.Program("DriverCycles", cluster.master.address, java.bare("FrameworkInfo", {"user": "root", "name": "cycles"}), cycles)
    try:
        last = process.wait("cycles", lambda e: e["count"] == cycles, seconds=60 + cycles)
        seen = process.of("cycles")
        middle = seen[len(seen) // 2]
        for kind in ("threads", "files"):  # those of the last driver may not have ended yet
            earlier, later = (min(e[kind] for e in half) for half in (seen[:len(seen) // 2], seen[len(seen) // 2:]))
            assert later <= earlier + 3, seen
        assert last["rss"] <= middle["rss"] + 8 * 1024, seen
        assert not java.complaints(process)
    finally:
        process.close()


def test_a_framework_that_names_neither_user_nor_host_has_both_before_and_after_its_update(cluster, tmp_path):
    subprocess.run(["javac", "-cp", java.JAR, "-d", tmp_path, java.SOURCES / "since_1_11/MesosSchedulerDriver.java"], check=True)
    names = [f"compat-{name}-{uuid.uuid4()}" for name in ("careless", "renamed")]
    words = java.command("org.apache.mesos.MesosSchedulerDriver", cluster.master.address, *names)
    words[words.index("-cp") + 1] = f"{tmp_path}:{java.JAR}"
    process = LineProcess(words, java.environment())
    try:
        framework_id = process.wait("updated")["text"]

        def shown():
            return next(f for f in http.get_json(cluster.master.address, "/frameworks")["frameworks"] if f["id"] == framework_id)
        eventually(lambda: shown()["name"] == names[1], what="the new name")
        found = shown()
        full_name = socket.getaddrinfo(socket.gethostname(), None, flags=socket.AI_CANONNAME)[0][3]
        assert (found["user"], found["hostname"]) == (pwd.getpwuid(os.getuid()).pw_name, full_name)
        process.process.stdin.close()
        process.process.wait(60)
        assert not process.of("error") and not java.complaints(process)
    finally:
        process.close()
