"""docs/frameworks/api.md: its programs, calls, errors and tables are right."""

import json
import os
import re
import subprocess
import sys

from harness import http
from harness.cluster import REPOSITORY
from harness.messages import message_class, scalar
from harness.shown_output import step
from harness.v1_scheduler import PATH, V1Scheduler, uuid_text
from harness.v1_tasks import shown, task
from harness.waiting import eventually

ANY_MASTER = True
PAGE = (REPOSITORY / "docs/frameworks/api.md").read_text()


def program(language):
    return "".join(re.findall(rf"^```{language}\n(.*?)^```", PAGE, re.M | re.S))


def table(head):
    """The first two cells of each row."""
    rows = PAGE.partition(f"\n| {head} |")[2].partition("\n\n")[0].splitlines()[2:]
    return [tuple(row[2:].replace("`", "").split(" | ")[:2]) for row in rows]


def test_curl_runs_a_task(cluster, tmp_path):
    said = subprocess.check_output(["timeout", "90", "bash", "-ec", program("sh")], cwd=tmp_path, text=True,
                                   env=dict(os.environ, MASTER=cluster.master.address))
    assert said.split() == ["202"] * 5
    (framework,) = [one for one in http.get_json(cluster.master.address, "/frameworks")["completed_frameworks"] if one["name"] == "curl"]
    assert [one["state"] for one in framework["completed_tasks"]] == ["TASK_FINISHED"]


def test_python_runs_commands_and_tells_a_failure(cluster, tmp_path):
    command = [sys.executable, "-c", program("python"), cluster.master.address, f"echo é >{tmp_path}/out", "exit 7"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=90)
    assert (done.returncode, done.stderr, (tmp_path / "out").read_text()) == (1, "", "é\n")
    assert "task-0 TASK_FINISHED" in done.stdout and "task-1 TASK_FAILED Command exited with status 7" in done.stdout

    first_task = "".join(re.findall("task-0 .*\n", done.stdout))
    step("frameworks/api.md", "run").check(first_task)


def test_the_tables_have_all_calls_events_and_states_of_the_schema():
    call, event = (message_class(f"mesos.v1.scheduler.{name}").DESCRIPTOR for name in ("Call", "Event"))
    for head, message in ("type | content, for example", call), ("type | content", event):
        assert {kind for kind, _ in table(head)} == set(message.enum_types_by_name["Type"].values_by_name) - {"UNKNOWN"}
    for kind, content in table("type | content"):
        field = event.fields_by_name.get(kind.lower())
        assert content == (", ".join(one.name for one in field.message_type.fields) if field else "none")
    states = message_class("mesos.v1.TaskStatus").DESCRIPTOR.fields_by_name["state"].enum_type.values_by_name
    assert {state for row, _ in table("state in an UPDATE") for state in row.split(", ")} == set(states)


def test_each_call_is_taken_as_it_stands(v1):
    scheduler = v1().subscribe()
    values = {"ID": {"value": "x"}, "UUID": uuid_text(bytes.fromhex("6f63a1b2c3d44e5f8a9b0c1d2e3f4a5b")), "INFO": scheduler.framework}
    for kind, content in table("type | content, for example")[1:]:
        text = re.sub(r"\b(ID|UUID|INFO)\b", lambda name: json.dumps(values[name[0]]), content)
        scheduler.call(kind, 200 if kind == "UPDATE_FRAMEWORK" else 202, **({} if text == "none" else {kind.lower(): json.loads(text)}))
    scheduler.wait_end()


def refused_calls(master, scheduler):
    def post(call, headers=()):
        return http.post_json(master.address, PATH, call, dict(headers))

    def raw(content_type, body, accept="*/*"):
        return http.request(master.address, "POST", PATH, [("Content-Type", content_type), ("Accept", accept)], body.encode())

    subscribe = {"type": "SUBSCRIBE", "subscribe": {"framework_info": {"name": "n", "user": "u"}}}
    yield raw("application/json", "{type: KILL}")
    yield scheduler.call("KILL", None, kill={"taskId": {"value": "t"}})
    yield scheduler.call("KILL", None, kill={"task_id": "t"})
    yield scheduler.call("revive", None)
    yield post({"type": "REVIVE"})
    yield post(dict(subscribe, framework_id={"value": "f"}))
    yield scheduler.call("REVIVE", None, headers={})
    yield post(subscribe, {"Mesos-Stream-Id": scheduler.stream_id})
    yield scheduler.call("REVIVE", None, headers={"Mesos-Stream-Id": "old"})
    yield post({"type": "REVIVE", "framework_id": {"value": "f"}})
    scheduler.close()
    eventually(lambda: not shown(master, scheduler)["connected"])
    yield scheduler.call("REVIVE", None)
    yield http.get(master.address, PATH)
    yield raw("application/json", json.dumps(subscribe), accept="text/html")
    yield raw("application/x-www-form-urlencoded", json.dumps(subscribe))


def ended_subscriptions(master, v1):
    first = v1().subscribe()
    v1(**first.framework).subscribe().call("TEARDOWN")
    yield V1Scheduler(master.address, **first.framework).subscribe(wait=False)
    yield first
    yield V1Scheduler(master.address, roles=["web"]).subscribe(wait=False)


def refused_tasks(scheduler):
    (offer,) = offers = scheduler.offers()
    scheduler.launch(offers, [task("typo", offer, resources=[scalar("cpu", 1)]), task("twice", offer), task("twice", offer)])
    scheduler.launch(offers, [task("late", offer)])
    return [scheduler.update("typo"), scheduler.update("twice", "TASK_ERROR"), scheduler.update("late")]


def test_each_error_comes_of_the_mistake_that_its_cure_names(cluster, v1):
    seen = [(str(response.status), response.text) for response in refused_calls(cluster.master, v1(failover_timeout=60).subscribe())]
    seen += [("ERROR", stream.wait("ERROR")["error"]["message"]) for stream in ended_subscriptions(cluster.master, v1)]
    seen += [(status["state"], status["message"]) for status in refused_tasks(v1().subscribe())]
    for (stated, part), (kind, text) in zip(table("HTTP status, event or state"), seen, strict=True):
        assert stated == kind and part in text
