"""The web UI lists the services and recurring jobs that `mesos service list` lists."""
# ruff: noqa: F811

import json
import time

import pytest

from harness import http, messages
from harness.browser import chromium, window  # noqa: F401
from harness.cli import Mesos
from harness.v1_tasks import dev
from harness.waiting import eventually
from suites.tools.support.pages import expect, rows

pytestmark = [pytest.mark.ours_only("the pages are ours"), pytest.mark.needs("mesos")]

#: Makes a framework one of `mesos run`.
OF_RUNNER = {"mesos.run.mem": "1"}


def labels(pairs):
    return {"labels": [{"key": key, "value": str(value)} for key, value in pairs.items()]}


def framework(schedulers, master, name, pairs, **more):
    lasting = {"checkpoint": True, "failover_timeout": 3600}
    return dev(schedulers, of=master, name=name, labels=labels(pairs), **lasting, **more).subscribe()


def service(schedulers, master, name, wanted, pairs=OF_RUNNER):
    return framework(schedulers, master, name, pairs | {f"mesos.service.replicas.{name}": wanted})


def replica(agent, scheduler, number=1, state="TASK_RUNNING", status=None, **more):
    name = scheduler.framework["name"]
    identity = (scheduler.framework_id, f"{name}-{number}", state)
    statuses = [agent.status_message(*identity, **status or {})[1].update.status]
    return agent.task(*identity, cpus=0.1, role="dev", statuses=statuses, **more) | {"name": name}


def disconnect(master, scheduler):
    scheduler.close()
    path = f"/frameworks?framework_id={scheduler.framework_id}"
    eventually(lambda: not http.get_json(master.address, path)["frameworks"][0]["connected"], 60)


def listed(mesos):
    """The name and state of each row."""
    return {row[0]: row[2] for row in map(str.split, mesos("service list").splitlines()[1:])}


def test_the_page_has_the_states_of_the_command_and_a_stopped_service_comes_last(
    own_master, agents, schedulers, window, tmp_path
):
    master = own_master()
    wanted = {"checked": 1, "plain": 1, "sick": 1, "new": 1, "crashed": 0, "idle": 0, "leaving": 0}
    by_name = {name: service(schedulers, master, name, count) for name, count in wanted.items()}
    by_name["orphan"] = service(schedulers, master, "orphan", 1)
    by_name["removed"] = service(schedulers, master, "removed", 0, pairs={})
    per_host = OF_RUNNER | {"mesos.run-each": "true"}
    by_name["nowhere"] = service(schedulers, master, "nowhere", 0, per_host)
    agent = agents(of=master, register=False, slave_id="node1", hostname="node1")
    tasks = [
        replica(agent, by_name["checked"], status={"healthy": True}),
        replica(agent, by_name["plain"]),
        replica(agent, by_name["sick"], status={"healthy": False}),
        replica(agent, by_name["new"], state="TASK_STARTING"),
        replica(agent, by_name["leaving"], state="TASK_KILLING"),
        *(replica(agent, by_name["crashed"], number, "TASK_FAILED") for number in range(5)),
    ]
    agent.reregister(tasks=tasks, frameworks=[one.framework for one in by_name.values()])
    for name in "orphan", "crashed":
        disconnect(master, by_name[name])

    states = {"checked": "healthy", "plain": "running", "sick": "unhealthy", "new": "starting"}
    states |= {"crashed": "stopped", "idle": "stopped", "leaving": "stopping", "orphan": "down"}
    states["nowhere"] = "no-agent"
    assert listed(Mesos(tmp_path, master.address)) == states
    window.open(f"http://{master.address}/#/services")
    expect(lambda: dict(rows(window, "services", [0, 2])), states)
    window.picture("states")

    tasks = dict(rows(window, "services", [0, 4]))
    assert list(tasks)[-3:] == ["crashed", "idle", "leaving"]
    assert tasks["crashed"] == "5 ended tasks"
    assert tasks["orphan"].endswith("scheduler disconnected")
    window.click("Mesos")
    expect(lambda: sorted(rows(window, "trouble", [0])), [("orphan",), ("sick",)])
    window.click("orphan")
    window.see("scheduler disconnected\nState\ndown")


def test_the_address_of_a_replica_has_its_main_port(own_master, agents, schedulers, window):
    master = own_master()
    web = service(schedulers, master, "web", 3)
    agent = agents(of=master, register=False, slave_id="node1", hostname="node1")
    mappings = [{"host_port": port, "container_port": 80} for port in (31012, 31011)]
    published = {"type": "DOCKER", "docker": {"image": "web", "port_mappings": mappings}}

    def holding(first, **more):
        held = messages.resources(0.1, 32, ports=[(first, first + 1)], role="dev")
        return replica(agent, web, first, **more) | {"resources": held}

    tasks = [
        holding(31001, labels=labels({"mesos.run-ports": "31002,31001"})),
        holding(31011, container=published),
        holding(31021),
    ]
    agent.reregister(tasks=tasks, frameworks=[web.framework])
    window.open(f"http://{master.address}/#/frameworks/{web.framework_id}/services/web")
    window.see("Addresses\nnode1:31002, node1:31012, node1:31021")


def job(schedulers, master, name, user="root", **state):
    soon = int(time.time()) + 7200
    state = {"schedule": "30 2 * * *", "time_zone": "UTC", "next": soon} | state
    pairs = OF_RUNNER | {"mesos.run-job": json.dumps(state)}
    return framework(schedulers, master, name, pairs, user=user)


def ended(result, detail=""):
    run = {"slot": 60, "task": "gone.1", "agent": "a", "time": int(time.time()) - 7200}
    return run | {"result": result, "detail": detail}


def test_jobs_show_the_state_of_the_command_their_last_result_and_next_run(
    own_master, schedulers, window, tmp_path
):
    master = own_master()
    missed = {"first": 120, "last": 120, "cause": "<b>no room</b>", "time": 130}
    job(schedulers, master, "dump", last=ended("failed", "exited with status 3"))
    job(schedulers, master, "fine", last=ended("succeeded"))
    job(schedulers, master, "busy", current={"task": "busy.1"})
    job(schedulers, master, "late", next=60)
    job(schedulers, master, "skipped", last=ended("succeeded"), missed=missed)
    job(schedulers, master, "off", paused=True, next=None, last=ended("lost"))
    disconnect(master, job(schedulers, master, "orphan"))

    states = {"dump": "failed", "fine": "scheduled", "busy": "running", "late": "missed"}
    states |= {"skipped": "missed", "off": "paused", "orphan": "down"}
    assert listed(Mesos(tmp_path, master.address)) == states
    window.open(f"http://{master.address}/#/services")

    def shown():
        return {name: text.partition(",")[0] for name, text in rows(window, "jobs", [0, 1])}

    expect(shown, states)
    window.see("failed (exited with status 3) 2 hours ago")
    window.see("(in 2 hours)")
    window.see(": <b>no room</b>")
    window.picture("jobs")

    window.click("Mesos")
    expect(lambda: list(shown()), ["dump", "late", "orphan", "skipped"])
    window.click("dump")
    window.see("Job dump\nWarning: ", 60)
    window.see("State\nfailed\nSchedule\n30 2 * * * (UTC)")
    window.see("Last run\ngone.1")


def test_hidden_jobs_are_not_listed_and_no_label_breaks_the_page(own_master, schedulers, window):
    hidden = {"principals": {"type": "NONE"}, "users": {"values": ["secret"]}}
    master = own_master(acls=json.dumps({"view_frameworks": [hidden]}))
    job(schedulers, master, "shown")
    job(schedulers, master, "hidden", user="secret")
    for text in "{", "null", "7":
        framework(schedulers, master, "no-job", {"mesos.run-job": text})
    odd = {"toString": 1}
    job(schedulers, master, "odd", schedule=odd, next=2**52, last={"result": odd}, missed=5)

    window.open(f"http://{master.address}/#/services")
    expect(lambda: sorted(rows(window, "jobs", [0])), [("odd",), ("shown",)])
    window.type("shown", into="search")
    window.see("Recurring jobs\nshown 30 2 * * * (UTC)")
