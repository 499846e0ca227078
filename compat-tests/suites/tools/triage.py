"""From a list to the cause: services and their states, the agents' bars, findings that link, and the phase of a launch."""

import json
import signal
import time
import urllib.parse

import pytest

from harness import browser, http, messages
from harness.batch import Batch
from harness.browser import chromium, window  # noqa: F401
from harness.cli import Mesos
from harness.cluster import OurAgent
from harness.long import long
from harness.peer import Peer
from harness.sim_master import SimMaster
from harness.tasks import custom_task
from harness.v1_tasks import dev, task
from harness.waiting import eventually
from suites.tools.support.pages import choose, disconnect, expect, populate, rows

pytestmark = [pytest.mark.needs("mesos"), pytest.mark.ours_only("the pages and the phases are ours")]
UUID = "0b2f6c1e-7d4a-11ee-9c3b-0242ac120002"
ODD = "<img src=x onerror=harmed=1>/?#%"
# Task ID: its name and its service.
SERVICES = {
    f"shop_api-2.instance-{UUID}._app.1": ("api-2.shop", "api-2.shop"),
    f"api-3.{UUID}": ("api-3", "api-3"),
    f"cache.instance-{UUID}.redis": ("redis", "cache.redis"),
    f"api-4.instance-{UUID}.$anon": ("api-4", "api-4"),
    f"www-prod-hello-2-7-{UUID}": ("www/prod/hello-2", "www/prod/hello-2"),
    f"1699999999000-www-prod-hello-3-7-{UUID}": ("www/prod/hello-3", "www/prod/hello-3"),
    "mail-2-v14-1699999999000-3-node1-rack1": ("mail-2", "mail-2"),
    "17": ("Nightly report 17", "Nightly report"),
    "ct:1699999999000:0:backup:": ("ChronosTask:backup", "ChronosTask:backup"),
    f"kafka-0-broker__{UUID}": ("kafka-0-broker", "kafka-broker"),
    f"broker-1-{UUID}": ("broker-1", "broker"),
    "a": (f"build-{UUID.upper()}", "build"),
    "b": (f"{UUID}_index", "index"),
    "c": ("render.5f3a9c21e0", "render"),
    "d": ("web12", "web"),
    "e": ("web-2fa", "web-2fa"),
    "f": ("deadbeef-été 4", "deadbeef-été"),
    "h": ("sync." + UUID.replace("-", "_"), "sync"),
    "g": (UUID, "(numbered)"),
    "nameless-1": ("", "nameless"),
}


def test_the_command_line_and_the_web_ui_derive_the_same_services(own_master, agents, schedulers, window, tmp_path):  # noqa: F811
    master = own_master()
    scheduler = dev(schedulers, of=master).subscribe()
    agent = agents(of=master, register=False, slave_id="S1", cpus=64, mem=65536)
    populate(agent, [(scheduler, task_id, name, "TASK_RUNNING", {}) for task_id, (name, _) in SERVICES.items()])
    wanted = {task_id: service for task_id, (_, service) in SERVICES.items()}
    expect(lambda: {one["id"]: one["service"] for one in Mesos(tmp_path, master.address).json("task list")}, wanted)
    window.open(f"http://{master.address}/#/services")
    links = "return [...document.querySelectorAll('#table-services td:first-child a')].map(link => link.hash.split('?')[0].split('/').at(-1))"
    expect(lambda: sorted(map(urllib.parse.unquote, window.run(links))), sorted(wanted.values()))


def test_all_tools_use_the_label_and_the_drain_dialog_warns_as_the_command_does(own_master, agents, schedulers, window, tmp_path):  # noqa: F811
    master = own_master()
    shop, other = (dev(schedulers, of=master, name=name).subscribe() for name in ("shop", "other"))
    first, second = (agents(of=master, register=False, slave_id=host, hostname=f"{host}.localhost", cpus=64, mem=65536) for host in ("a", "b"))
    old = {"timestamp": time.time() - 7200}
    names = ["redis-6379-0", "redis-6379-1", "web-1", "cron", "primary"]
    labels = {"primary": "db", "standby": "db", "cron": ""}
    populate(first, [(shop, name, name, "TASK_RUNNING", old) for name in names] + [(other, "cron", "cron", "TASK_RUNNING", old)], labels)
    sick = (shop, "standby", "standby", "TASK_RUNNING", old | {"healthy": False})
    populate(second, [(shop, name, name, "TASK_RUNNING", old) for name in ("redis-6380-0", "web-2")] + [sick], labels)
    mesos = Mesos(tmp_path, master.address)
    outages = [("cron of framework other", 1), ("cron of framework shop", 1), ("cron of several frameworks", 2), ("db of framework shop", 1),
               ("redis-6379 of framework shop", 2)]
    wanted = [f"service {service} would lose all its replicas ({count})" for service, count in outages]
    expect(lambda: len(mesos.json("task list")), 9)
    assert sorted(mesos.json("agent drain a --plan")["warnings"]) == wanted
    window.open(f"http://{master.address}/#/agents/a")
    window.press("Drain")
    script = "return [...document.querySelectorAll('dialog div > p.bad')].map(line => line.innerText).sort()"
    expect(lambda: window.run(script), [f"Warning: {line}" for line in wanted])
    eventually(lambda: "service db of framework shop: 1 of 2" in str(http.get_json(master.address, "/doctor")), 60, interval=1)


def test_services_show_their_states_and_are_filtered_in_the_address(own_master, agents, schedulers, window):  # noqa: F811
    master = own_master()
    shop, batch = (dev(schedulers, of=master, name=name).subscribe() for name in ("shop", "batch"))
    one, ten = (agents(of=master, register=False, slave_id=host, hostname=f"{host}.localhost") for host in ("node1", "node10"))
    populate(one, [(shop, "web-1", "web-1", "TASK_RUNNING", {}), (shop, "odd", ODD, "TASK_RUNNING", {})])
    populate(ten, [(shop, "web-2", "web-2", "TASK_RUNNING", {"healthy": False}), (shop, "web-3", "web-3", "TASK_RUNNING", {})])
    populate(
        agents(of=master, register=False, slave_id="S3"),
        [(batch, "web-4", "web-4", "TASK_FAILED", {"timestamp": time.time() - 7200}), (batch, "etl", "etl", "TASK_RUNNING", {})],
    )
    window.open(f"http://{master.address}/#/services")

    def listed():
        return rows(window, "services", [0, 1, 4])

    web, odd, etl = ("web", "shop", "2 running, 1 unhealthy"), (ODD, "shop", "1 running"), ("etl", "batch", "1 running")
    expect(listed, [web, odd, etl])
    assert window.run("return document.querySelector('.bar').ariaLabel") == web[2]
    choose(window, "ended", "all")
    expect(listed, [web, odd, etl, ("web-4", "batch", "1 failed")])
    choose(window, "framework", shop.framework_id)
    expect(listed, [web, odd])
    window.type("node1", into="agent")
    expect(listed, [odd, ("web-1", "shop", "1 running")])
    window.type("node10", into="agent")
    choose(window, "state", "unhealthy")
    address = window.run("return location.href")
    window.new_tab()
    window.open(address)
    expect(listed, [("web", "shop", "1 running, 1 unhealthy")])
    window.run("document.querySelector('.states a').focus()")
    window.type(browser.TAB + browser.ENTER)
    expect(lambda: rows(window, "tasks", [0]), [("web-2",)])
    window.click("Services")
    ten.status(shop.framework_id, "web-3", "TASK_FAILED")
    expect(listed, [("web", "shop", "1 running, 1 unhealthy, 1 failed"), odd, etl])
    window.click(ODD)
    expect(lambda: rows(window, "tasks", [0]), [("odd",)])
    assert window.run("return typeof harmed") == "undefined"


def test_agents_show_bars_and_findings_and_findings_link_to_their_objects(own_master, agents, schedulers, window):  # noqa: F811
    master = own_master()
    shop = dev(schedulers, of=master, name="shop").subscribe()
    busy = agents(of=master, register=False, slave_id="S1", hostname="busy.localhost", cpus=8)
    populate(busy, [(shop, f"{name}-{number}", name, "TASK_RUNNING", {}) for name in ("web", "db") for number in range(6)])
    eventually(lambda: http.get_json(master.address, "/tasks")["tasks"], 60)
    for number in range(6):
        busy.status(shop.framework_id, f"web-{number}", "TASK_FAILED")
        shop.update_to(f"web-{number}", "TASK_FAILED")
    old = agents(of=master, hostname="<b>old</b>")
    disconnect(master, old)
    window.open(f"http://{master.address}/#/agents?agents.sort=Host")
    expect(lambda: rows(window, "agents", [0, 4, 5]), [("<b>old</b>", "0 % of 4", "0 % of 4 GB"), ("busy.localhost", "38 % of 8", "38 % of 4 GB")])
    meter = "const bar = document.querySelectorAll('[role=meter]')[3]; return [bar.ariaLabel, bar.ariaValueNow, bar.firstChild.style.width]"
    assert window.run(meter) == ["CPUs allocated", "38", "38%"]
    eventually(lambda: "no contact" in rows(window, "agents", [2])[0][0], 60, "the agent has its finding")
    assert "no contact" not in rows(window, "agents", [2])[1][0]
    window.click("Mesos")
    follow = "const link = [...document.querySelectorAll('.finding a')].find(a => a.hash.includes(arguments[0])); link?.click(); return !!link"
    eventually(lambda: window.run(follow, f"#/agents/{old.slave_id}"), 60, "a finding links to the agent")
    window.see("Agent <b>old</b>\nWarning: ")
    window.click("Services")
    window.click("crash loop", 60)
    window.see("Service web\nWarning: ")
    eventually(lambda: window.run(follow, "/tasks/web-"), 60, "a finding links to the task")
    window.see("Task web\n")


def test_the_front_page_leads_to_an_unhealthy_task_and_its_cleared_finding_stays(own_master, agents, schedulers, window):  # noqa: F811
    master = own_master(agent_ping_timeout="1secs", max_agent_ping_timeouts=600)
    agent, shop = agents(of=master), dev(schedulers, of=master, name="shop").subscribe()
    offers, check = shop.offers(), {"type": "HTTP", "http": {"port": 8080, "path": "/ready"}}
    shop.launch(offers, [task("web-1", offers[0], command={"value": ODD}, health_check=check)])
    agent.wait("RunTaskMessage")
    for when in 1_700_000_000, time.time():
        agent.status(shop.framework_id, "web-1", "TASK_RUNNING", healthy=False, timestamp=when)
    window.open(f"http://{master.address}/")
    expect(lambda: rows(window, "trouble", [0, 4]), [("web-1", "1 unhealthy")])
    window.see("0 of 1 replicas are healthy", 60)
    window.click("web-1")
    for text in ODD, "http on port 8080, path /ready", "Unhealthy since\n2023-11-1":
        window.see(text, 60)
    eventually(lambda: "Finding services_unhealthy started" in master.log(), 120)
    agent.status(shop.framework_id, "web-1", "TASK_RUNNING", healthy=True)
    eventually(lambda: "Finding services_unhealthy cleared" in master.log(), 120)
    window.click("Mesos")
    window.click("Earlier findings", 60)
    window.see("This leader knows the findings since", 60)
    episodes = rows(window, "episodes", [1, 2, 3])
    assert [(name, ", after " in end) for end, finding, name in episodes if finding == "services unhealthy"] == [("web-1", True)]
    assert window.run("return typeof harmed") == "undefined"


def test_a_service_shows_that_its_scheduler_and_an_agent_are_gone(own_master, agents, schedulers, window):  # noqa: F811
    master = own_master()
    shop = dev(schedulers, of=master, name="shop", checkpoint=True, failover_timeout=3600).subscribe()
    nodes = [agents(of=master, register=False, slave_id=f"S{number}") for number in range(2)]
    for number, node in enumerate(nodes):
        populate(node, [(shop, f"web-{number}", "web", "TASK_RUNNING", {})])
    eventually(lambda: len(http.get_json(master.address, "/tasks")["tasks"]) == 2, 60)
    disconnect(master, nodes[0])
    shop.close()
    eventually(lambda: not http.get_json(master.address, "/frameworks")["frameworks"][0]["connected"], 60)
    for page, table in ("", "trouble"), ("services", "services"):
        window.open(f"http://{master.address}/#/{page}")
        expect(lambda table=table: rows(window, table, [0, 4]), [("web", "1 running, 1 unknown, scheduler disconnected")])
    window.click("no contact", 60)
    window.see("Service web\n")


@long
def test_a_large_cluster_is_drawn_before_its_stream_and_then_follows_it(own_master, agents, schedulers, window):  # noqa: F811
    master = own_master()
    shop = dev(schedulers, of=master, name="shop").subscribe()
    nodes = [agents(of=master, register=False, slave_id=f"S{number}", cpus=1000, mem=1000000) for number in range(10)]
    for number, node in enumerate(nodes):
        populate(node, [(shop, f"web-{number}-{n}", "web", "TASK_RUNNING", {}) for n in range(1000)])
    eventually(lambda: http.get_json(master.address, "/metrics/snapshot")["master/tasks_running"] == 10000, 120)
    window.open(f"http://{master.address}/#/services")
    window.see("10000 running", 120)
    window.see("live", 120)
    nodes[0].status(shop.framework_id, "web-0-0", "TASK_FAILED")
    expect(lambda: rows(window, "services", [4]), [("9999 running, 1 failed",)])
    assert window.run("return performance.getEntriesByType('resource').filter(r => r.name.endsWith('/frameworks')).length") == 1


def test_the_ages_of_launches_obey_the_acls(own_master, agents, schedulers):
    master = own_master(acls=json.dumps({"view_tasks": [{"principals": {"type": "NONE"}, "users": {"values": ["nobody"]}}]}))
    agents(of=master)
    scheduler = dev(schedulers, of=master).subscribe()
    offers = scheduler.offers()
    scheduler.launch(offers, [task("hidden", offers[0], command={"value": "true", "user": "nobody"}), task("shown", offers[0])])
    expect(lambda: [one["task_id"] for one in http.get_json(master.address, "/launching-tasks")], ["shown"])
    assert http.get_json(master.address, "/metrics/snapshot")["master/tasks_staging"] == 2


def test_lists_ask_readers_for_no_password(own_master, agents, schedulers, window, tmp_path, monkeypatch):  # noqa: F811
    credentials = tmp_path / "credentials"
    credentials.write_text(json.dumps({"credentials": [{"principal": "boss", "secret": "secret"}]}))
    monkeypatch.setattr(http, "CREDENTIALS", "boss:secret")
    master = own_master(authenticate_http_readwrite="true", credentials=credentials)
    agents(of=master)
    scheduler = dev(schedulers, of=master).subscribe()
    offers = scheduler.offers()
    scheduler.launch(offers, [task("stuck", offers[0])])
    window.open(f"http://{master.address}/")
    window.see("staging for ", 60)
    window.see("sign in to see the phase")


def test_lists_say_when_findings_are_unknown(own_master, window):  # noqa: F811
    window.open(f"http://{own_master().address}/#/roles")
    window.run("const real = fetch; fetch = (url, more) => real(url.pathname === '/doctor' ? '/absent' : url, more)")
    for page in ("Services", "Frameworks", "Agents"):
        window.click(page)
        eventually(lambda page=page: window.run("return document.title").startswith(page), 60, f"{page} is shown")
        window.see("Findings are unknown", 60)


def phases(mesos):
    return {one["id"]: one.get("launch_phase", {}).get("description") for one in mesos.json("task list")}


def test_a_staging_task_shows_its_age_and_phase(own_master, daemons, window, tmp_path):  # noqa: F811
    master = own_master()
    agent = daemons(OurAgent(master.address, flags={"executor_registration_timeout": "10mins", "registration_backoff_factor": "10ms"})).start()
    mesos, batch, executor = Mesos(tmp_path, master.address), Batch(master.address, "shop"), Peer()
    framework = batch.scheduler.framework_id
    batch.start("fine", "sleep 1000")

    def silent(offer):
        return custom_task("stuck", offer, framework, "", command={"value": "exec sleep 1000"})

    before = time.time()
    batch.accept(lambda offer: [{"type": "LAUNCH", "launch": {"task_infos": [silent(offer)]}}])
    expect(lambda: phases(mesos), {"fine": None, "stuck": "waiting for the executor to register"})
    phase = mesos.json("task show stuck --via master")["launch_phase"]
    assert phase["phase"] == "registering"
    assert 0 < phase["age"] < time.time() - before
    assert "Phase: waiting for the executor to register (age " in mesos("task show stuck")
    assert "waiting for the executor to register" in mesos("task list -o wide --timeout 60")
    assert "Phase" not in mesos("task list -o wide fine")
    window.open(f"http://{master.address}/")
    window.see("staging for ", 60)
    window.see("waiting for the executor to register", 120)
    window.click("stuck")

    registration = messages.internal("RegisterExecutorMessage", framework_id={"value": framework}, executor_id={"value": "custom"})
    executor.send(f"slave(1)@{agent.address}", "mesos.internal.RegisterExecutorMessage", messages.encode(registration), "executor(1)")
    expect(lambda: phases(mesos)["stuck"], "sent to the executor")
    window.see("sent to the executor", 120)

    agent.process.send_signal(signal.SIGSTOP)
    try:
        unknown = mesos.json("task list stuck")[0]["launch_phase"]
    finally:
        # Without resuming it: after a slow answer the page would not ask again for up to a minute.
        agent.kill()
    assert (unknown["phase"], unknown["description"]) == ("unknown", "unknown: no answer from the agent")
    assert unknown["age"] > phase["age"]
    window.see("phase unknown: no answer from the agent", 120)
    window.see("staging for ")
    agent.start()
    batch.scheduler.call("TEARDOWN")
    batch.scheduler.close()
    executor.close()


@pytest.mark.parametrize("restricted", [False, pytest.param(True, marks=long)])
def test_a_task_that_its_agent_lacks_is_not_received_unless_acls_may_hide_it(own_master, daemons, agents, schedulers, window, tmp_path, restricted):  # noqa: F811
    master, elsewhere = own_master(), SimMaster()
    acls = {"view_tasks": [{"principals": {"type": "ANY"}, "users": {"type": "NONE"}}] * restricted}
    deaf = daemons(OurAgent(elsewhere.address, flags={"acls": json.dumps(acls), "registration_backoff_factor": "10ms"})).start(wait=False)
    elsewhere.admit()
    # The master sends to an agent that does not listen to it, as if its messages were lost.
    speaker = agents(of=master, register=False, slave_id="S1")
    speaker.peer.upid = lambda name: f"{name}@{deaf.address}"
    populate(speaker, [(dev(schedulers, of=master).subscribe(), "lost", "lost", "TASK_STAGING", {})])
    wanted = "unknown: not received, or hidden by the agent's ACLs" if restricted else "not yet received by the agent"
    expect(lambda: phases(Mesos(tmp_path, master.address)), {"lost": wanted})
    window.open(f"http://{master.address}/")
    window.see(wanted, 60)
    assert http.get(deaf.address, "/task-launch?task_id=lost").status == 400
    elsewhere.close()
