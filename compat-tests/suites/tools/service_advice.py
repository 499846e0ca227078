"""The tools say why a replica of `mesos run` waits, and their advice fits services of files."""
# ruff: noqa: F811

import socket

import pytest

from harness import http
from harness.browser import chromium, window  # noqa: F401
from harness.cli import Mesos
from harness.cluster import Cluster
from harness.v1_tasks import dev
from harness.waiting import eventually, never
from suites.tools.support.service_files import SECONDS, team  # noqa: F401

pytestmark = pytest.mark.needs("mesos", *Cluster.HELPERS)
ours = pytest.mark.ours_only("Apache Mesos has neither doctor nor explanations of offers")
WAIT = "mesos.run-wait-"
PASSWORD = "hush-hush"


def framework(team, name):
    return next(one for one in team.frameworks() if one["name"] == name)


def labels(team, name):
    return {label["key"]: label["value"] for label in framework(team, name)["labels"]}


def await_cause(team, name, text):
    eventually(lambda: name in team.connected(), SECONDS, interval=0.3)
    eventually(lambda: text in labels(team, name).get(f"{WAIT}cause", ""), SECONDS, text, 0.3)


def await_no_cause(team, name):
    eventually(lambda: WAIT not in str(labels(team, name)), SECONDS, interval=0.3)


def finding(team, name):
    def find():
        findings = http.get_json(team.master.address, "/doctor")["findings"]
        return next((one for one in findings if one["id"] == name), None)

    return eventually(find, SECONDS, name, interval=1)


@ours
@pytest.mark.slow
def test_a_wait_for_a_deactivated_agent_names_its_state(team):
    team.start()
    host = http.get_json(team.master.address, "/slaves")["slaves"][0]["hostname"]
    team.mesos(f"agent deactivate {host}")
    team.runner("a", {"web": {"on": [host, "nowhere"]}}).start()
    await_cause(team, "web", "each agent that matches 'on' is deactivated")


@ours
def test_each_cause_reaches_every_tool_until_the_scheduler_stops(team, window):
    team.start(allocation_interval="200ms")
    host = http.get_json(team.master.address, "/slaves")["slaves"][0]["hostname"]
    pinned = {"on": [host], "role": "db", "volume": ["rows:data"]}
    cases = {
        "large": ({"mem": 9999}, "mem:9999", "The last one lacked mem"),
        "lost": ({"on": ["nowhere"]}, "on nowhere", "the master lists no agent that matches 'on'"),
        "port": ({"port": 80}, "port 80", "lacked port 80, which is in use"),
        "db": (pinned, "volume 'rows'", "is missing"),
    }
    services = {name: keys | {"env.PASSWORD": PASSWORD} for name, (keys, *_) in cases.items()}
    runner = team.runner("a", services).start()

    for name, (_, request, text) in cases.items():
        await_cause(team, name, text)
        for shown in team.mesos(f"service show {name}"), team.mesos(f"explain offers {name}"):
            assert request in shown and text in shown
            assert "has not expired" not in shown and "Remedy: Wait," not in shown
        assert PASSWORD not in str(labels(team, name))
    assert "too_small on 1 agent" in team.mesos("explain offers large")
    assert "too_small" not in team.mesos("explain offers large --resources mem:32")
    assert "lacked port 80" in runner.diff("--wait=2s", status=6)

    window.open(f"http://{team.master.address}/#/services")
    window.see("1 not launched", 60)
    window.click("port")
    window.see("Waiting\nno offer fits. The last one lacked port 80")
    window.click("why?")
    window.see("Its scheduler reports: no offer fits. The last one lacked port 80")
    assert "has not expired" not in window.text()

    runner.stop()
    eventually(lambda: not team.connected(), SECONDS)
    assert f"{WAIT}cause" in labels(team, "port")
    for shown in team.mesos("service show port"), team.mesos("explain offers port"):
        assert "lacked" not in shown and "journalctl -u mesos-services" in shown
    window.see("scheduler is not connected", 60)
    assert "lacked" not in window.text()


def test_a_cause_is_published_once_and_ends_with_its_wait(team, target):
    def calls(name, kind):
        metrics = http.get_json(team.master.address, "/metrics/snapshot")
        return metrics[f"master/frameworks/{name}/{framework(team, name)['id']}/{kind}"]

    def counts():
        return [calls("second", f"calls/{kind}") for kind in ("update_framework", "revive")]

    team.start(target, allocation_interval="200ms")
    first = team.runner("a", {"first": {"mem": 3000}}).start()
    team.settle(1)
    team.runner("b", {"second": {"mem": 3000}}).start()
    await_cause(team, "second", "lacked mem")
    assert "lacked mem" in team.mesos("service show second")

    # The scheduler looks at its wait again within this time.
    (updates, _), offers = counts(), calls("second", "offers/sent")
    never(lambda: counts() != [updates, 1] or calls("second", "offers/sent") != offers, 10)
    assert offers == 1
    assert calls("second", "roles/*/suppressed") == 0
    assert calls("first", "calls/update_framework") == 0

    first.stop()
    team.mesos("framework teardown first --yes")
    eventually(lambda: team.processes("second"), SECONDS)
    await_no_cause(team, "second")
    assert counts() == [updates + 1, 1]
    assert calls("second", "roles/*/suppressed") == 1


@ours
def test_a_failed_update_of_a_file_is_answered_with_the_reload_and_outlasts_a_wait(team):
    team.start(allocation_interval="200ms")
    runner = team.runner("a", {"web": {}}).start()
    team.settle(1)
    runner.write({"web": {"command": ["false"]}}).reload()

    stuck = finding(team, "service_updates_stuck")
    place = f"'mesos run --file' on {socket.gethostname()}"
    assert place in stuck["evidence"][0]
    assert "systemctl reload mesos-services" in stuck["remedy"]
    assert "--update" not in stuck["remedy"]
    for told in (
        team.mesos("service show web"),
        team.mesos("service show web --wait", status=1),
        runner.diff("--wait", status=1),
    ):
        assert place in told and "restore its service file, and reload" in told, told

    # With a command line too, each kind of service gets its own remedy.
    with team.by_hand("api") as (_, sees):
        sees("1/1 running")
    with team.mesos.running("run --name api --replicas 1 --cpus 0.01 --update -- false"):
        eventually(lambda: "service api" in str(finding(team, "service_updates_stuck")), SECONDS)
        remedy = finding(team, "service_updates_stuck")["remedy"]
        assert "--update" in remedy and "systemctl reload mesos-services" in remedy

    # The agent's only replica is lost, and no other agent makes an offer.
    team.mesos(f"agent deactivate {team.node.agent_id} --yes")
    team.kill_replica("web")
    await_cause(team, "web", "no offer has arrived")
    assert "mesos.run-failed-version" in labels(team, "web")
    team.mesos(f"agent reactivate {team.node.agent_id}")
    await_no_cause(team, "web")
    assert "mesos.run-failed-version" in labels(team, "web")


@ours
def test_text_from_labels_stays_text(own_master, agents, schedulers, window, tmp_path):
    master = own_master()
    agents(of=master)
    text = "<img src=x>\x1b[2J\nState: fine"
    values = {"mesos.run.mem": "1", "mesos.service.replicas.web": "1"}
    values |= {WAIT + key: text for key in ("request", "resources", "cause")}
    listed = {"labels": [{"key": key, "value": value} for key, value in values.items()]}
    scheduler = dev(schedulers, of=master, name="web", labels=listed).subscribe()

    mesos = Mesos(tmp_path, master.address)
    for shown in mesos("service show web"), mesos("explain offers web"):
        assert "<img src=x> [2J State: fine" in shown and "\x1b" not in shown

    for page in "", "/services/web":
        window.open(f"http://{master.address}/#/frameworks/{scheduler.framework_id}{page}")
        window.see("Asks for\n<img src=x>" if page else "reports: <img src=x>", 60)
        assert window.run("return document.querySelectorAll('img[src=x]').length") == 0
