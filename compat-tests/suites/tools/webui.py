"""The pages for people: where their files come from, and what a browser shows of a cluster."""
import json
import os
import pathlib
import re
import subprocess
import urllib.parse

import pytest

from harness import browser, cluster as clusters, http
from harness.browser import chromium, window  # noqa: F401
from harness.cluster import BIN_DIR, plain_environment
from harness.operator import Operator
from harness.own_cluster import OwnCluster
from harness.waiting import eventually
from suites.tools.support.peopled import ODD, Peopled

THEIR_PAGES = pathlib.Path(os.environ.get("COMPAT_UPSTREAM_PAGES", clusters.INSTALLED / "share/mesos/webui"))
# Text of others that would do harm as HTML.
NAME = "<img src=x onerror=harmed=1>"


@pytest.fixture(scope="module")
def installed(tmp_path_factory):
    directory = tmp_path_factory.mktemp("webui")
    for file, text in {"index.html": "<p>hello", "app/main.js": "1", "app/deep/er.html": "2", "assets/a.css": "b{}", "assets/plain": "3", "other.txt": "4"}.items():
        (directory / file).parent.mkdir(parents=True, exist_ok=True)
        (directory / file).write_text(text)
    return directory


@pytest.fixture(scope="module")
def serving(target, installed):
    master = clusters.start_master(target, webui_dir=installed)
    yield master
    master.remove()


@pytest.mark.parametrize("path, status, media_type, text", [
    ("/", 200, "text/html", "<p>hello"),
    ("/master", 200, "text/html", "<p>hello"),
    ("/app/main.js", 200, "application/x-javascript", "1"),
    ("/master/app/deep/er.html", 200, "text/html", "2"),
    ("/assets/a.css", 200, "text/css", "b{}"),
    ("/assets/plain", 200, None, "3"),
    ("/app", 404, None, None),
    ("/app/none.js", 404, None, None),
    ("/other.txt", 404, None, None),
    ("/app/../other.txt", 404, None, None),
    ("/app/%2e%2e/other.txt", 404, None, None),
])
def test_the_files_of_the_directory_are_served(serving, path, status, media_type, text):
    response = http.get(serving.address, path)
    assert response.status == status, response
    if status == 200:
        assert (response.header("Content-Type"), response.text) == (media_type, text)


@pytest.mark.ours_only("Apache Mesos has no pages of its own without installed ones")
def test_there_are_pages_without_installed_ones(master):
    page = http.get(master.address, "/")
    assert (page.status, page.header("Content-Type")) == (200, "text/html") and "<title>Mesos</title>" in page.text
    source = clusters.REPOSITORY / "src/master/webui"
    for path in (f"/{file.relative_to(source)}" for file in source.glob("*/**/*.*")):
        assert http.get(master.address, path).status == 200, path
    assert http.get(master.address, "/app/none.js").status == 404
    assert http.get(master.address, "/app").status == 404


@pytest.fixture(scope="module")
def busy(target):
    """A cluster with a running task that has written something."""
    cluster = clusters.Cluster("ours").start()
    command = [BIN_DIR / "mesos-execute", f"--master={cluster.master.address}", f"--name={NAME}", "--command=echo written by the task; sleep 1000"]
    scheduler = subprocess.Popen(list(map(str, command)), stdout=subprocess.PIPE, env=plain_environment(), text=True)
    try:
        next(line for line in scheduler.stdout if "TASK_RUNNING" in line)
        yield cluster
    finally:
        scheduler.kill()
        scheduler.wait()
        for daemon in cluster.daemons():
            daemon.remove()


@pytest.mark.ours_only("the pages are ours")
@pytest.mark.needs("mesos-execute", "mesos-agent")
@pytest.mark.skipif(not browser.DRIVER, reason="no chromedriver (Debian package chromium-driver)")
def test_people_find_their_way_to_what_a_task_wrote(busy):
    with browser.Browser() as window:
        window.open(f"http://{busy.master.address}/")
        window.see("1 running")
        for place, text in [("Agents", "rack: r1"), ("Roles", "Weight"), ("Offers", "Framework"), ("Maintenance", "No maintenance is planned"),
                            ("Frameworks", "mesos-execute instance")]:
            window.click(place)
            window.see(text)
        framework = http.get_json(busy.master.address, "/frameworks")["frameworks"][0]["id"]
        # The address that schedulers have linked to for years.
        window.open(f"http://{busy.master.address}/#/frameworks/{framework}")
        window.see(NAME)
        window.click("Sandbox")
        window.click("stdout")
        window.see("written by the task")
        assert window.run("return typeof harmed") == "undefined"
        assert window.complaints() == []


ours = pytest.mark.ours_only("the pages are ours")


@ours
@pytest.mark.needs("mesos-execute", "mesos-agent")
@pytest.mark.parametrize("flags, cause", [
    ({"agent_proxy": "false"}, "--agent_proxy"),
    ({"firewall_rules": '{"disabled_endpoints": {"paths": ["/master/agent-proxy"]}}'},
     "--firewall_rules"),
], ids=["flag", "rule"])
def test_with_a_closed_proxy_the_page_reads_the_agent(daemons, window, flags, cause):
    site = OwnCluster(daemons, master_flags=flags, hostname="localhost")
    arguments = [f"--master={site.master.address}", "--name=counts", "--command=expr 4700 + 11"]
    subprocess.run([BIN_DIR / "mesos-execute", *arguments], env=plain_environment(),
                   capture_output=True, timeout=60, check=True)

    window.open(f"http://{site.master.address}/")
    window.click("counts")
    window.see("4711\n")
    window.click("Sandbox")
    window.see("stdout")
    link = window.run("return [...document.links].find(link => link.text === 'Download').href")
    assert link.startswith(f"http://localhost:{site.agent.port}/files/download?")

    site.agent.kill()
    window.click("stdout")
    window.see(cause)


@ours
def test_a_failed_task_shows_its_life_and_its_last_words(busy, window):
    window.open(f"http://{busy.master.address}/")
    window.see("live")
    # One write, because the executor logs to the same file and could come between two.
    command = "mkdir -p a/b; (seq 5000; echo out of luck) >a/last; dd if=a/last bs=1M status=none >&2; rm a/last; exit 3"
    subprocess.run([BIN_DIR / "mesos-execute", f"--master={busy.master.address}", "--name=unlucky", f"--command={command}"],
                   env=plain_environment(), capture_output=True, timeout=60)
    window.click("unlucky")
    for text in ("Exit status\n3", "Agent\nlocalhost", "starting\texecutor", "Command exited with status 3", "5000\nout of luck"):
        window.see(text)
    assert window.run("return document.querySelector('h2').textContent") == "Output"
    assert "exec.cpp" not in window.text()
    window.picture("task")
    for step in ("Sandbox", "a/", "b/"):
        window.click(step)
    window.see("localhost\nmesos-execute instance\nunlucky\nsandbox\na\nb")
    window.click("sandbox")
    window.see("stderr")
    window.picture("sandbox")
    download = urllib.parse.urlsplit(window.run("return [...document.links].find(link => link.text === 'Download').href"))
    assert download.netloc == busy.master.address and "out of luck" in http.get(download.netloc, f"{download.path}?{download.query}").text


@ours
def test_an_agent_shows_what_is_really_used(busy, window):
    window.open(f"http://{busy.master.address}/#/slaves/{busy.agent_id}")
    eventually(lambda: re.search(r"Used by containers\nCPUs [\d.]+ of 4\s.*Memory [\d.]+ MB of 4 GB", window.text(), re.S), what="usage", interval=0.2)
    assert window.run("return [...document.querySelectorAll('polyline')].at(-1).points.length") > 2
    window.picture("agent")


@pytest.fixture(scope="module")
def large():
    master = clusters.start_master("ours")
    try:
        cluster = Peopled(master.address)
        yield cluster
        cluster.close()
    finally:
        master.remove()


@ours
def test_the_oldest_of_5000_tasks_is_found_by_keyboard(large, window):
    window.open(f"http://{large.address}/")
    window.see("1 to 50 of 500")
    window.type("/task-0-0 node-0.localhost")
    window.see("\n1 of 500")
    window.type(browser.TAB * 9)  # past the heads of the columns
    large.agents[1].status(large.shop.framework_id, "task-1-1", "TASK_KILLING")
    window.see("1 killing")
    window.type(browser.ENTER)
    window.see("Task task-0-0")


@ours
def test_filter_order_and_page_are_in_the_address(large, window):
    window.open(f"http://{large.address}/#/?tasks.filter=node-3")
    window.press("Task")
    window.press("Next")
    address = window.run("return location.href")
    window.new_tab()
    window.open(address)
    window.see("51 to 100 of 500")
    assert re.findall(r"^task-3-(\d+)", window.text(), re.M) == [str(n) for n in range(50, 100)]


@ours
@pytest.mark.parametrize("width", [1280, 375])
def test_odd_names_stay_text_and_push_nothing_off_the_screen(large, window, width):
    window.resize(width, 800)
    pages = {"": ODD[0], "frameworks": "desk", "agents": "odd.localhost", "agents/odd-S0": "static", "roles": "db", "offers": "node-1.localhost"}
    pages |= {"map": "odd.localhost", "search?q=w": ODD[-1]}
    pages |= {f"frameworks/{of.framework_id}/tasks/{urllib.parse.quote(name)}": f"Id\n{name}" for name, of in large.odd.items()}
    for number, (page, text) in enumerate(pages.items()):
        window.open(f"http://{large.address}/#/{page}")
        window.see(text)
        window.picture(f"{width}-{number}")
        assert window.run("return [...document.querySelectorAll('html, .wide')].every(e => e.scrollWidth <= e.clientWidth)"), page
        assert window.run("return document.querySelector('b')") is None


def subscribers(master):
    return http.get_json(master.address, "/metrics/snapshot")["master/operator_event_stream_subscribers"]


@ours
def test_tabs_share_one_stream_and_do_not_poll_for_tasks(large, window):
    for _ in range(2):
        window.new_tab()
        window.open(f"http://{large.address}/#/frameworks/{large.shop.framework_id}/tasks/task-2-2")
        window.see("live")
    eventually(lambda: subscribers(large) == 1, what="one stream")
    large.agents[2].status(large.shop.framework_id, "task-2-2", "TASK_RUNNING", healthy=False)  # of which there is no event
    window.see("running, unhealthy")
    large.agents[2].status(large.shop.framework_id, "task-2-2", "TASK_FAILED", reason="REASON_CONTAINER_LIMITATION_MEMORY", message=ODD[2])
    window.see(f"container limitation memory\t{ODD[2]}")
    assert not window.run("return performance.getEntriesByType('resource').some(r => /(v1|frameworks)$/.test(r.name))")


def test_a_subscriber_that_left_takes_no_place(own_master, agents):
    master = own_master(max_operator_event_stream_subscribers=2)
    oldest = Operator(master)
    for _ in range(2):
        Operator(master).connection.close()
        eventually(lambda: subscribers(master) == 1, what="the place is free")
    agents(of=master)
    oldest.wait("AGENT_ADDED")


@ours
def test_a_page_polls_rather_than_take_the_place_of_another_subscriber(own_master, schedulers, window):
    master = own_master(max_operator_event_stream_subscribers=1)
    other = Operator(master)
    window.open(f"http://{master.address}/#/frameworks")
    window.see("Completed frameworks")
    schedulers(of=master, name="latecomer").subscribe()
    window.see("latecomer")
    assert "polling" in window.text() and other.wait("FRAMEWORK_ADDED")


def confirm(window, verb):
    window.picture(verb)
    window.press(verb)
    eventually(lambda: not window.run("return document.querySelector('dialog')"), what=f"{verb} is done")


@ours
def test_an_agent_is_drained_after_a_preview_and_reactivated(large, window):
    agent = large.agent("tired", {"last": large.shop})
    window.open(f"http://{large.address}/#/agents/{agent.slave_id}")
    window.press("Drain")
    window.see("1 task\nlast\n1 framework\nshop\n1 reservation\ndb on tired.localhost: 2 cpus")
    window.type(browser.ENTER)  # on Cancel
    assert "drain_info" not in large.shown(agent)
    window.type(browser.ENTER)
    window.type("2.5", into="grace")
    confirm(window, "Drain")
    assert agent.wait("DrainSlaveMessage").config.max_grace_period.nanoseconds == 2_500_000_000
    window.see("draining, 1 task left")
    agent.status(large.shop.framework_id, "last", "TASK_KILLED")
    large.shop.update_to("last", "TASK_KILLED")
    eventually(lambda: large.shown(agent)["drain_info"]["state"] == "DRAINED", what="drained")
    for verb, text in [("Reactivate", "State\nactive"), ("Deactivate", "State\ndeactivated"), ("Mark gone", "No such agent")]:
        window.press(verb)
        confirm(window, verb)
        window.see(text)


@ours
def test_quota_and_weight_are_set_and_a_refusal_is_shown(large, window):
    window.open(f"http://{large.address}/#/roles?roles.filter=web")
    window.press("Edit quota")
    window.type("7", into="limit.cpus")
    window.press("Set quota")
    window.see("is already consuming")
    window.type(" ", into="force")
    confirm(window, "Set quota")
    window.press("Set weight")
    window.type(f"web{browser.TAB}2.5")
    confirm(window, "Set weight")
    role = next(role for role in http.get_json(large.address, "/roles")["roles"] if role["name"] == "web")
    assert (role["weight"], role["quota"]["limit"], role["quota"]["guarantee"]) == (2.5, {"cpus": 7}, {})


@ours
def test_maintenance_leaves_the_windows_of_others_exactly_as_they_are(large, window):
    theirs = {"windows": [{"machine_ids": [{"hostname": "other"}], "unavailability": {"start": {"nanoseconds": 1900000000123456789}}}]}
    assert http.post_json(large.address, "/maintenance/schedule", theirs).status == 200
    agent = large.agent("old", {"tenant": large.shop})
    window.open(f"http://{large.address}/#/maintenance?machines.filter=old")
    for verb in ("Schedule maintenance", "Unschedule", "Schedule maintenance", "Take down", "Bring up"):
        window.press(verb)
        if verb == "Schedule maintenance":
            window.type("old.localhost")
            window.see("1 machine\nold.localhost 127.0.0.1\n1 task\ntenant")
        confirm(window, verb)
    agent.wait("ShutdownMessage")
    assert http.get_json(large.address, "/maintenance/schedule") == theirs


#: Before the page's first update of the schedule, another client stores a window.
INTERFERE = """
const [theirs] = arguments, original = window.fetch
window.fetch = async (address, options) => {
  if (options?.body?.includes?.('UPDATE_MAINTENANCE_SCHEDULE')) {
    window.fetch = original
    await original('maintenance/schedule', { method: 'POST', body: theirs })
  }
  return original(address, options)
}"""


@ours
def test_maintenance_keeps_a_window_that_is_stored_at_the_same_time(own_master, window):
    master = own_master()
    theirs = {"machine_ids": [{"hostname": "other"}], "unavailability": {"start": {"nanoseconds": 1}}}
    window.open(f"http://{master.address}/#/maintenance")
    window.press("Schedule maintenance")
    window.type("ours=10.0.0.1")
    window.see("ours 10.0.0.1")
    window.run(INTERFERE, json.dumps({"windows": [theirs]}))
    confirm(window, "Schedule maintenance")

    first, second = http.get_json(master.address, "/maintenance/schedule")["windows"]
    assert (first, second["machine_ids"]) == (theirs, [{"hostname": "ours", "ip": "10.0.0.1"}])


@ours
def test_maintenance_does_not_replace_a_schedule_that_acls_hide(own_master, window):
    nobody = '[{"principals": {"type": "ANY"}, "machines": {"type": "NONE"}}]'
    master = own_master(acls=f'{{"get_maintenance_schedules": {nobody}}}')
    window.open(f"http://{master.address}/#/maintenance")
    window.press("Schedule maintenance")
    window.type("first=10.0.0.1")
    window.see("first 10.0.0.1")
    confirm(window, "Schedule maintenance")

    window.press("Schedule maintenance")
    window.type("second=10.0.0.2")
    window.see("second 10.0.0.2")
    window.press("Schedule maintenance")
    window.see("hidden by ACLs")
    [machine] = http.get_json(master.address, "/maintenance/status")["draining_machines"]
    assert machine["id"]["hostname"] == "first"


@ours
def test_a_framework_that_is_torn_down_is_listed_as_completed(large, window):
    doomed = large.framework("doomed")
    window.open(f"http://{large.address}/#/frameworks")
    window.see("doomed\tdesk\troot\tweb\tteam\tactive")
    window.click("doomed")
    window.press("Tear down")
    confirm(window, "Tear down")
    doomed.wait_end()
    window.click("Frameworks")
    eventually(lambda: "doomed\tdesk" in window.text().partition("Completed frameworks")[2], what="it is completed")


@pytest.fixture
def guarded(own_master, agents, tmp_path, monkeypatch):
    """Starts a master with an agent, which `boss` may drain and `reader` may not; returns the agent and its page."""
    users = {"boss": "p@ss%wörd", "reader": "secret"}
    (tmp_path / "users").write_text(json.dumps({"credentials": [{"principal": name, "secret": secret} for name, secret in users.items()]}))
    refused = {"drain_agents": "agents", "view_flags": "flags", "get_endpoints": "paths", "view_roles": "roles", "view_frameworks": "users"}
    acls = {action: [{"principals": {"values": ["reader"]}, objects: {"type": "NONE"}}] for action, objects in refused.items()}
    monkeypatch.setattr(http, "CREDENTIALS", f"boss:{users['boss']}")

    def start(**flags):
        master = own_master(credentials=tmp_path / "users", acls=json.dumps(acls), authenticate_http_readwrite="true", **flags)
        agent = agents(of=master, hostname="localhost")
        return agent, f"{master.address}/#/agents/{agent.slave_id}"
    return start


@ours
def test_the_password_in_the_address_decides_what_may_be_done(guarded, window):
    agent, page = guarded(authenticate_http_readonly="true")
    window.open(f"http://reader:wrong@{page}")
    window.see("refuses the name or password")
    window.new_tab()
    window.open(f"http://reader:secret@{page}")
    window.press("Drain")
    window.press("Drain")
    window.see("do not allow this request")
    window.picture("no rights")
    assert not agent.received("DrainSlaveMessage")
    window.click("Mesos")
    window.see("1 active")
    window.new_tab()
    window.open(f"http://boss:p%40ss%25w%C3%B6rd@{page}")
    window.see("live")
    window.press("Drain")
    window.press("Drain")
    agent.wait("DrainSlaveMessage")
    window.click("Agents")
    window.see("1 of 1")
    window.type("/none")
    window.see("Nothing matches")


@ours
def test_readers_need_no_password_where_only_changes_do(guarded, window):
    window.open(f"http://{guarded()[1]}")
    window.see("State\nactive")
    window.see("polling\nSign in")


@ours
def test_a_page_outlasts_its_master_and_tells_of_agents_that_are_coming_back(own_master, agents, window):
    master = own_master(registry="replicated_log")
    agent = agents(of=master)
    window.open(f"http://{master.address}/")
    window.see("1 active")
    master.kill()
    window.see("The master does not answer")
    window.picture("no master")
    master.start()
    window.see("1 not reregistered")
    window.picture("recovering")
    agent.disconnect()
    agent.reregister()
    window.see("1 active")
    window.see("live")


@pytest.mark.ours_only("the pages are those of Apache Mesos, the masters and agents ours")
@pytest.mark.needs("mesos-execute", "mesos-agent")
@pytest.mark.skipif(not browser.DRIVER, reason="no chromedriver (Debian package chromium-driver)")
@pytest.mark.skipif(not THEIR_PAGES.exists(), reason="no installed Apache Mesos: COMPAT_UPSTREAM_PREFIX")
def test_the_pages_of_apache_mesos_work_as_well(busy):
    busy.master.stop()
    busy.master.flags["webui_dir"] = THEIR_PAGES
    busy.master.start()
    with browser.Browser() as window:
        window.open(f"http://{busy.master.address}/")
        window.see("Unreachable Tasks")
        window.see("Elected:")
        assert window.complaints() == []
