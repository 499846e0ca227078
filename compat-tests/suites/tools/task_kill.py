"""An operator kills single tasks: `mesos task kill`, `POST /master/kill-task` and the button of the web UI."""

import base64
import json
import urllib.parse

import pytest

from harness import browser, http
from harness.batch import Batch
from harness.cli import Mesos
from harness.cluster import OracleAgent, OurAgent, OurMaster, agent_active
from harness.long import long
from harness.scripted_registry import Registry
from harness.v1_tasks import dev, group, task
from harness.waiting import eventually
from suites.tools.support.operator_kills import kills, post, running

pytestmark = pytest.mark.needs("mesos", "mesos-agent")
ours = pytest.mark.ours_only("Apache Mesos cannot kill single tasks")
MASTER_FLAGS = {"allocation_interval": "20ms"}
QUICK = {"registration_backoff_factor": "10ms"}
ODD = 'a b&c+%41"<é>'


@pytest.fixture
def mesos(master, tmp_path):
    return Mesos(tmp_path, master.address)


@ours
@pytest.mark.parametrize("kind", [OurAgent, pytest.param(OracleAgent, marks=long)])
def test_running_and_pending_tasks_and_pods_end_as_if_their_framework_had_killed_them(daemons, tmp_path, kind):
    master = daemons(OurMaster(MASTER_FLAGS)).start()
    daemons(kind(master.address, QUICK)).start()
    mesos, batch = Mesos(tmp_path, master.address), Batch(master.address, "shop")
    hour = {"grace_period": {"nanoseconds": 3600 * 10**9}}
    batch.launch(["by-operator", "by-framework"], "sleep 1000")
    batch.launch(["stubborn"], f"trap '' TERM; : >{tmp_path}/trapped; sleep 1000", kill_policy=hour)
    batch.accept(lambda offer: [{"type": "LAUNCH_GROUP", "launch_group": group(batch.scheduler, offer)}])
    batch.wait(["by-operator", "by-framework", "stubborn", "g1", "g2"], ["TASK_RUNNING"])
    assert "executor's other tasks: g2." in mesos("task kill g1 --plan")
    assert mesos("task kill by-operator g1 --yes") == "Task 'by-operator' is being killed.\nTask 'g1' is being killed.\n"
    batch.scheduler.kill("by-framework")
    ends = batch.wait(["by-operator", "by-framework", "g1", "g2"])
    assert [end["state"] for end in ends] == ["TASK_KILLED"] * 4
    assert [ends[0].get(key) for key in ("source", "reason", "message")] == [ends[1].get(key) for key in ("source", "reason", "message")]
    assert "has already ended as TASK_KILLED" in mesos("task kill by-operator --yes --wait")

    eventually((tmp_path / "trapped").exists)
    assert "the kill request remains in effect" in mesos("task kill stubborn --yes --wait=200ms", status=6)
    batch.wait(["stubborn"], ["TASK_KILLING"])
    assert "has ended as TASK_KILLED" in mesos("task kill stubborn --yes --grace-period 0 --wait=60s")

    with Registry() as server:
        server.script = lambda _: batch.scheduler.update("pending", "TASK_KILLED", seconds=120) and None
        batch.launch(["pending"], {"value": "true", "uris": [{"value": f"http://{server.address}/file"}]})
        eventually(lambda: server.requests, 60)
        mesos("task kill pending --yes")
        (end,) = batch.wait(["pending"])
    assert (end["state"], end["reason"]) == ("TASK_KILLED", "REASON_TASK_KILLED_DURING_LAUNCH")
    batch.scheduler.call("TEARDOWN")


@ours
def test_nothing_is_killed_without_a_whole_name_and_a_confirmation(mesos, agents, schedulers):
    agent, scheduler = agents(task_reply="TASK_RUNNING"), dev(schedulers).subscribe()
    offers = scheduler.offers()
    names = {"db-production": "db-production", "web.1": "web", "web.2": "web", ODD: ODD}
    scheduler.launch(offers, [task(key, offers[0]) | {"name": name} for key, name in names.items()])
    for key in names:
        scheduler.update_to(key, "TASK_RUNNING")
    assert "Did you mean 'db-production'" in mesos("task kill db --yes", status=2)
    assert "confirm with --yes" in mesos("task kill db-production", status=5)
    assert "matches 2 tasks" in mesos("task kill web --yes", status=2)
    assert "No task matches 'absent'" in mesos("task kill web.1 absent --yes", status=2)
    assert "No framework matches" in mesos("task kill web.1 --yes --framework typo", status=2)
    assert "No agent matches" in mesos("task kill web.1 --yes --agent typo", status=2)
    assert "Nothing was changed" in mesos("task kill db --plan")
    assert [one["id"] for one in mesos.json("task kill web.1 web.2 web.1 --plan")["tasks"]] == ["web.1", "web.2"]
    assert mesos.json("task kill --yes --grace-period 1.5s --agent sim", ODD) == {"message": f"Task '{ODD}' is being killed."}
    assert agent.wait("KillTaskMessage").kill_policy.grace_period.nanoseconds == 1_500_000_000
    assert kills(agent) == [ODD]


@ours
def test_the_endpoint_names_what_is_wrong(master, agents, schedulers):
    agent, scheduler = agents(task_reply="TASK_RUNNING"), dev(schedulers).subscribe()
    running(scheduler, agent, "t")
    good = {"framework_id": scheduler.framework_id, "task_id": "t"}
    wrong = [({"task_id": "t"}, "Missing 'framework_id'"), (good | {"framework_id": "x"}, "No framework"), (good | {"task_id": "x"}, "No task")]
    wrong += [(good | {"agent_id": "x"}, "No task"), *((good | {"grace_period": text}, "grace_period") for text in ("-1secs", "5", "", "1e99days"))]
    for form, text in wrong:
        response = post(master, **form)
        assert (response.status, text in response.text) == (400, True), (form, response.text)
    assert http.get(master.address, "/master/kill-task?" + urllib.parse.urlencode(good)).status == 405
    assert post(master, [("Origin", "http://elsewhere.localhost"), ("Sec-Fetch-Site", "cross-site")], **good).status == 403
    assert post(master, **good).status == 202
    assert not agent.wait("KillTaskMessage").HasField("kill_policy")
    agent.status(scheduler.framework_id, "t", "TASK_KILLED")
    scheduler.update_to("t", "TASK_KILLED")
    assert post(master, **good).status == 200
    scheduler.call("TEARDOWN")
    agent.wait("ShutdownFrameworkMessage")
    assert (post(master, **good).status, kills(agent)) == (200, ["t"])


@ours
@pytest.mark.parametrize("aware", [True, pytest.param(False, marks=long)], ids=["partition-aware", "not-aware"])
def test_a_kill_waits_for_an_agent_that_is_disconnected_or_unreachable(own_master, agents, schedulers, tmp_path, aware):
    master = own_master(agent_ping_timeout="1secs", max_agent_ping_timeouts=10)
    mesos, agent = Mesos(tmp_path, master.address), agents(of=master, task_reply="TASK_RUNNING")
    scheduler = dev(schedulers, of=master, checkpoint=True, **({} if aware else {"capabilities": [{"type": "MULTI_ROLE"}]})).subscribe()
    tasks = running(scheduler, agent, "spared", "early", "late")
    agent.disconnect()
    eventually(lambda: not agent_active(master.address))
    assert "The task is killed when the agent returns" in mesos("task kill early --yes")
    agent.answers_pings = False
    scheduler.update("late", "TASK_UNREACHABLE" if aware else "TASK_LOST", seconds=60)
    assert "is unreachable" in mesos("task kill late --yes --framework dev")
    mesos("task kill late --yes --wait=300ms", status=6)
    assert kills(agent) == []
    agent.answers_pings = True
    agent.reregister(tasks=tasks, frameworks=[scheduler.framework])
    agent.wait("KillTaskMessage", lambda message: message.task_id.value == "late")
    assert kills(agent) == ["early", "late"]


@ours
def test_a_kill_is_repeated_when_a_disconnected_agent_returns(master, mesos, agents, schedulers):
    agent, scheduler = agents(task_reply="TASK_RUNNING"), dev(schedulers, checkpoint=True).subscribe()
    tasks = running(scheduler, agent, "kept", "doomed")
    agent.disconnect()
    eventually(lambda: mesos.json("agent show", agent.slave_id)["state"] == "disconnected")
    assert "is disconnected" in mesos("task kill doomed --yes")
    agent.reregister(tasks=tasks, frameworks=[scheduler.framework])
    agent.wait("KillTaskMessage")
    assert kills(agent) == ["doomed"]


@ours
def test_who_may_tear_the_framework_down_may_kill_and_is_audited(daemons, agents, schedulers, tmp_path, monkeypatch):
    (tmp_path / "users").write_text(json.dumps({"credentials": [{"principal": who, "secret": "example"} for who in ("shop-admin", "other")]}))
    (tmp_path / "secret").write_text("example")
    allowed = {"principals": {"values": ["shop-admin"]}, "framework_principals": {"values": ["shop"]}}
    acls = {"teardown_frameworks": [allowed, {"principals": {"type": "ANY"}, "framework_principals": {"type": "NONE"}}]}
    flags = {"acls": json.dumps(acls), "credentials": tmp_path / "users", "authenticate_http_readwrite": "true", "audit_log": tmp_path / "audit"}
    with monkeypatch.context() as patch:
        patch.setattr(http, "CREDENTIALS", "other:example")
        master = daemons(OurMaster(flags)).start()
    agent, scheduler = agents(of=master, task_reply="TASK_RUNNING"), dev(schedulers, of=master, principal="shop").subscribe()
    running(scheduler, agent, "t")
    mesos, kill = Mesos(tmp_path, master.address), f"task kill t --yes --secret-file {tmp_path}/secret --principal"
    assert "requires credentials" in mesos("task kill t --yes", status=4)
    assert "must grant teardown_frameworks" in mesos(kill, "other", status=4)
    other = [("Authorization", "Basic " + base64.b64encode(b"other:example").decode())]
    assert post(master, other, framework_id=scheduler.framework_id, task_id="absent").status == 403
    mesos(kill, "shop-admin")
    agent.wait("KillTaskMessage")
    assert kills(agent) == ["t"]
    lines = [line for line in map(json.loads, (tmp_path / "audit").read_text().splitlines()) if line["call"] == "KILL_TASK" and line["task"] == "t"]
    assert [(line["principal"], line["framework"], line["status"]) for line in lines] == [
        ("other", scheduler.framework_id, 403),
        ("shop-admin", scheduler.framework_id, 202),
    ]


@ours
@pytest.mark.skipif(not browser.DRIVER, reason="no chromedriver (Debian package chromium-driver)")
def test_the_page_of_a_task_shows_its_launch_and_kills_it(daemons):
    master = daemons(OurMaster(MASTER_FLAGS)).start()
    daemons(OurAgent(master.address, QUICK)).start()
    batch = Batch(master.address, "shop")
    batch.accept(lambda offer: [{"type": "LAUNCH_GROUP", "launch_group": group(batch.scheduler, offer)}])
    batch.wait(["g1", "g2"], ["TASK_RUNNING"])
    with browser.Browser() as window:
        window.open(f"http://{master.address}/#/frameworks/{batch.scheduler.framework_id}/tasks/g1")
        window.see("Fetch\n0.0 s", 60)
        window.picture("task-launch")
        window.press("Kill task")
        window.see("1 other task\ng2")
        window.type("2.5", into="grace")
        window.picture("task-kill")
        window.press("Kill task")
        assert [end["state"] for end in batch.wait(["g1", "g2"])] == ["TASK_KILLED"] * 2
        eventually(lambda: "Kill task" not in window.text(), interval=0.1)
        assert window.complaints() == []
    batch.scheduler.call("TEARDOWN")


def test_the_command_kills_or_says_why_it_cannot(mesos, agents, schedulers, target):
    running(dev(schedulers).subscribe(), agents(task_reply="TASK_RUNNING"), "anywhere")
    for how in "--plan", "--yes":
        if target == "ours":
            assert "'anywhere'" in mesos("task kill anywhere", how)
        else:
            assert "Apache Mesos has no such endpoint" in mesos("task kill anywhere", how, status=1)
