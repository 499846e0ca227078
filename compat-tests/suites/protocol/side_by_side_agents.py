"""The same tasks and calls to a genuine agent and to ours, under equal masters: what they report, what is in the sandboxes, what they
answer and what they then show must be the same.

Tasks and calls are drawn as in side_by_side.py. The genuine agent has *our* executors and helpers, unless COMPAT_UPSTREAM_PREFIX has its own."""
import base64
import copy
import json
import random
import tarfile
import time
import zipfile

import pytest

from harness import messages
from harness.tasks import command_task
from harness.waiting import eventually
from suites.protocol.support.drawn_tasks import Drawn, container_call, executor_call
from suites.protocol.support.nearly_right import NearlyRight
from suites.protocol.support.twin_agents import TwinAgents
from suites.protocol.support.twins import JSON, SEEDS

pytestmark = pytest.mark.needs("mesos-agent", "mesos-executor", "mesos-default-executor", "mesos-containerizer", "mesos-io-switchboard", "mesos-fetcher")
ISOLATION = "posix/cpu,posix/mem,posix/rlimits,volume/sandbox_path"


@pytest.fixture
def both(target):
    made = TwinAgents(target, isolation=ISOLATION)
    yield made
    made.close()


@pytest.fixture
def artifacts(tmp_path):
    """A directory with files to fetch."""
    (tmp_path / "plain.txt").write_text("plain\n")
    (tmp_path / "script.sh").write_text("#!/bin/sh\necho ran\n")
    with tarfile.open(tmp_path / "archive.tar.gz", "w:gz") as archive:
        archive.add(tmp_path / "plain.txt", "inner/file")
    with zipfile.ZipFile(tmp_path / "archive.zip", "w") as archive:
        archive.write(tmp_path / "plain.txt", "inner/file")
    return tmp_path


def id_of(task):
    return task["task_id"]["value"]


def has_come_to_rest(side, task):
    """Whether it has ended, or its executor reported the last state that it was told to."""
    told = json.loads(base64.b64decode(task["data"]))["states"][-1] if "data" in task else None
    return side.ended(id_of(task)) or told in [s["state"] for s in side.statuses(id_of(task))]


def live(side, tasks, seconds=60):
    """Kills each task when its time has come, and waits until all are at rest."""
    due = {id_of(task): kill for task, kill in tasks if kill}
    deadline = time.monotonic() + seconds
    while waiting := [id_of(task) for task, _ in tasks if not has_come_to_rest(side, task)]:
        assert time.monotonic() < deadline, f"{side.agent.name} does not end {waiting}: {[side.told(id)['states'] for id in waiting]}"
        for id in [id for id in waiting if id in due and any(due[id] in (s["state"], s.get("reason")) for s in side.statuses(id))]:
            side.kill(id)
            del due[id]
        time.sleep(0.02)


def compare(both, what, act):
    lines = both.settled(act)
    assert not lines, f"{json.dumps(what)}\n" + "\n".join(lines[:12])


def shown_alike(both):
    lines = both.shown() + both.settled(lambda side: {"metrics": side.metrics(), "reported": side.reported()})
    assert not lines, "\n".join(lines[:12])


@pytest.mark.parametrize("seed", SEEDS)
def test_the_same_comes_of_the_same_tasks(both, artifacts, seed):
    drawn = Drawn(random.Random(seed), artifacts)
    tasks = [drawn.task() for _ in range(14)]
    both.each(lambda side: [side.run(task) for task, _ in tasks])
    both.together(lambda side: live(side, tasks))
    for task, kill in tasks:
        executor = task.get("executor", {"executor_id": task["task_id"]})["executor_id"]["value"]
        compare(both, [task, kill], lambda side: side.told(id_of(task)) | {"sandbox": side.contents(executor)})
    shown_alike(both)


@pytest.mark.parametrize("kill", [False, True])
def test_an_agent_that_comes_again_reports_shows_and_counts_the_same(both, artifacts, kill):
    drawn = Drawn(random.Random(5), artifacts)
    tasks = [drawn.task() for _ in range(8)]
    for side in both.sides:
        side.framework["checkpoint"] = True
        side.run(command_task("stays", {"slave_id": {"value": ""}}, "exec sleep 1000", role="dev"))
        for task, _ in tasks:
            side.run(task)
    both.together(lambda side: live(side, tasks))
    both.each(lambda side: eventually(lambda: "TASK_RUNNING" in side.told("stays")["states"], 30, "it runs"))
    shown_alike(both)
    both.each(lambda side: side.come_again(kill))
    shown_alike(both)


@pytest.mark.parametrize("seed", SEEDS)
def test_the_same_comes_of_the_same_groups_of_tasks(both, artifacts, seed):
    drawn = Drawn(random.Random(seed), artifacts)
    for _ in range(3):
        executor, tasks = drawn.group()
        both.each(lambda side: side.run_group(tasks, executor))
        both.together(lambda side: live(side, [(task, None) for task in tasks]))
        compare(both, tasks, lambda side: {id_of(task): side.told(id_of(task), containers=False) for task in tasks} | {
            "sandbox": side.contents(executor["executor_id"]["value"])})


def a_running_executor(side):
    side.run(command_task("t", {"slave_id": {"value": ""}}, "echo hello; exec sleep 1000", role="dev"))
    eventually(lambda: "TASK_RUNNING" in side.told("t")["states"] and (side.sandbox("t") / "stdout").read_text(), 30, "it runs")
    side.names["parent"] = side.statuses("t")[0]["container_status"]["container_id"]["value"]


def aborts_upstream(call):
    """The removal of a container that is in no other."""
    parts = [call.get(name) for name in ("remove_container", "remove_nested_container")]
    ids = [part.get("container_id") for part in parts if isinstance(part, dict)]
    return any(isinstance(id, dict) and not id.get("parent") for id in ids)


ALL_CONTAINERS = {"type": "GET_CONTAINERS", "get_containers": {"show_nested": True, "show_standalone": True}}


def container_count(side):
    return len(side.call(ALL_CONTAINERS, timeout=20)["body"]["get_containers"].get("containers", []))


def compare_call(both, type, call):
    """Also waits for a container that the call ends. While 1.11.0 destroys one, a kill gets 200, 404 or 500 by chance."""
    launches, kills = "LAUNCH" in type, "KILL" in type
    before = container_count(both.sides[0]) if launches else None
    answer, lines = both.compare(lambda side: side.call(call))
    assert not lines, f"{json.dumps(call)}\n" + "\n".join(lines[:12])
    if not (launches or kills):
        return
    if answer["status"].startswith("200"):
        part = call[type.lower()]
        if kills and part.get("signal") != 0 or launches and "1000" not in json.dumps(part.get("command")):
            both.each(lambda side: side.call({"type": "WAIT_CONTAINER", "wait_container": {"container_id": part["container_id"]}}, timeout=20))
    elif launches:  # 1.11.0 responds to a failed launch before it has destroyed the container
        both.each(lambda side: eventually(lambda: container_count(side) <= before, 20, "a failed launch leaves no container"))
    compare(both, call, lambda side: side.call(ALL_CONTAINERS))


@pytest.mark.parametrize("seed", SEEDS)
def test_calls_about_containers_are_answered_alike_and_do_the_same(both, seed):
    r = random.Random(seed)
    varied = NearlyRight(r, messages.message_class("mesos.v1.agent.Call"))
    both.each(a_running_executor)
    for _ in range(60):
        type, part = copy.deepcopy(container_call(r))
        call = {"type": type, type.lower(): part}
        while r.random() < 0.3:
            call = varied.vary(call)
        if aborts_upstream(call) or str(call.get("type")).startswith(("GET_", "SUBSCRIBE")) or "PROVIDER" in str(call.get("type")):
            continue
        compare_call(both, type, call)


def test_a_kill_finds_no_container_after_a_failed_launch(both):
    both.each(a_running_executor)
    for number in range(10):
        id = {"container_id": {"value": f"c{number}", "parent": {"value": "$parent"}}}
        launch = dict(id, command={"value": "true", "uris": [{"value": "/no/such"}]})
        compare_call(both, "LAUNCH_CONTAINER", {"type": "LAUNCH_CONTAINER", "launch_container": launch})
        assert both.each(lambda side: side.call({"type": "KILL_CONTAINER", "kill_container": id})["status"]) == ["404 Not Found"] * 2


@pytest.mark.parametrize("seed", SEEDS)
def test_calls_of_executors_are_answered_alike(both, seed):
    r = random.Random(seed)
    varied = NearlyRight(r, messages.message_class("mesos.v1.executor.Call"))
    amounts = messages.resources(0.1, 32, role="dev")
    executor = dict(executor_id={"value": "e"}, command={"value": "exec sleep 1000"}, resources=amounts)
    for side in both.sides:
        for id in "ab":
            side.run({"name": id, "task_id": {"value": id}, "resources": amounts, "executor": executor}, launch_executor=id == "a")
    both.each(lambda side: eventually(lambda: "e" in json.dumps(side.call({"type": "GET_EXECUTORS"})["body"]["get_executors"]["executors"]), 20, "it is launched"))
    early = json.dumps(executor_call(r))
    compare(both, early, lambda side: side.ask("POST", "/api/v1/executor", JSON, early))
    connections = both.each(lambda side: side.subscribe("e"))
    for _ in range(60):
        call = executor_call(r)
        while r.random() < 0.35:
            call = varied.vary(call)
        if call.get("type") != "SUBSCRIBE":
            lines = both.compare(lambda side: side.ask("POST", "/api/v1/executor", JSON, json.dumps(call)))[1]
            assert not lines, f"{json.dumps(call)}\n" + "\n".join(lines[:12])
    for connection in connections:
        connection.close()


SANDBOX = "/frameworks/$framework/executors/t/runs/latest"
PATHS = ["/state", "/state.json", "/state/", "/containers", "/containers?container_id=$parent", "/containers?container_id=x", "/monitor/statistics", "/nope",
         "/", "", "/health", "/api/v1", "/api/v1/executor", *[f"/files/{name}" for name in (
             "browse", "read", "download", "debug", "nope", "debug.json", "browse.json?path=/nope", f"browse?path={SANDBOX}", f"browse?path={SANDBOX}/", f"read?path={SANDBOX}",
             f"browse?path=$work/slaves/$agent{SANDBOX}", f"read?path={SANDBOX}/stdout", f"read?path={SANDBOX}/stdout&offset=1&length=2", "browse?path=/slave/log",
             f"read?path={SANDBOX}/stdout&offset=-1", f"read?path={SANDBOX}/stdout&offset=x", f"read?path={SANDBOX}/stdout&offset=1&length=-1", f"download?path={SANDBOX}",
             f"read?path={SANDBOX}/stdout&offset=99", f"download?path={SANDBOX}/stdout", f"download?path={SANDBOX}/../../../x")], "/logging/toggle",
         "/logging/toggle?level=1", "/logging/toggle?level=1&duration=10ms", "/logging/toggle?level=x&duration=10ms", "/metrics/snapshot?timeout=x"]


@pytest.mark.parametrize("seed", SEEDS)
def test_the_old_endpoints_answer_alike(both, seed):
    r = random.Random(seed)
    both.each(a_running_executor)
    for path in PATHS:
        headers = r.choice([[], [], [("Content-Type", "application/json")], [("Accept", "text/html")], [("Accept-Encoding", "gzip")]])
        for method in ("GET", r.choice(["POST", "PUT", "DELETE", "PATCH"])):
            compare(both, [method, path, headers], lambda side: side.ask(method, path, headers, r.choice([None, "{}"])))
