"""The web UI shows nothing as live or as a fact that it does not know."""
# ruff: noqa: F811

import json
import re
import time

import pytest

from harness import http, messages
from harness.batch import Batch
from harness.browser import chromium, window  # noqa: F401
from harness.cli import Mesos
from harness.cluster import Cluster
from harness.election import path, zookeeper  # noqa: F401
from harness.operator import Operator
from harness.own_cluster import OwnCluster
from harness.v1_tasks import dev
from harness.waiting import eventually
from harness.zookeeper import ElectedMaster
from suites.tools.support.pages import expect, rows

pytestmark = pytest.mark.ours_only("the pages are ours")

#: The banner. A section of the page can report its own failed request earlier.
UNANSWERED = "The master does not answer (trying again)"
RESERVED = {"reservations": [{"type": "STATIC", "role": "dev"}]}
#: Lets a test delay the page's requests by path, and move its clock.
INTERCEPT = """
const [realFetch, realNow] = [fetch, Date.now]
Object.assign(window, { before: {}, ahead: 0 })
Date.now = () => realNow() + ahead
window.fetch = async (url, options) => {
  const answer = await realFetch(url, options)
  await before[url.pathname]?.()
  return answer
}"""


def declaring(schedulers, master, name="shop", **counts):
    """A framework that declares how many replicas its services have."""
    pairs = [{"key": f"mesos.service.replicas.{key}", "value": str(n)} for key, n in counts.items()]
    labels = {"labels": pairs}
    options = {"checkpoint": True, "failover_timeout": 3600}
    return dev(schedulers, of=master, name=name, labels=labels, **options).subscribe()


def replica(agent, scheduler, task_id, state="TASK_RUNNING", **more):
    identity = (scheduler.framework_id, task_id, state)
    status = agent.status_message(*identity)[1].update.status
    task = agent.task(*identity, statuses=[status], **more)
    return task | {"resources": messages.resources(0.1, 32, ports=[(31000, 31000)], role="dev")}


def volume(name, **more):
    disk = {"persistence": {"id": name}, "volume": {"mode": "RW", "container_path": "data"}}
    return messages.scalar("disk", 64.0, disk=disk, **RESERVED, **more)


def join(agent, scheduler, *tasks, **more):
    agent.disconnect()
    agent.reregister(tasks=tasks, frameworks=[scheduler.framework], **more)


def node(agents, master, name="node1", **options):
    return agents(of=master, register=False, slave_id=name, hostname=name, **options)


def call(master, kind, agent):
    body = {"type": kind, kind.lower(): {"agent_id": {"value": agent.slave_id}}}
    assert http.post_json(master.address, "/api/v1", body).status == 200


def services(window):
    """The name, ready count and states of each service."""
    return rows(window, "services", [0, 3, 4])


def mode(window):
    return window.run("return document.getElementById('mode')?.textContent ?? ''")


def is_dimmed(window):
    return window.run("return document.querySelector('main').classList.contains('stale')")


@pytest.fixture
def passwords(tmp_path, monkeypatch):
    """The flags of a master on which changes need the password of `boss` or `team`."""
    users = [{"principal": name, "secret": "secret"} for name in ("boss", "team")]
    (tmp_path / "users").write_text(json.dumps({"credentials": users}))
    monkeypatch.setattr(http, "CREDENTIALS", "boss:secret")
    return {"credentials": tmp_path / "users", "authenticate_http_readwrite": "true"}


def test_a_restarted_master_counts_no_replicas_until_its_agents_are_back(
    own_master, agents, schedulers, window
):
    master = own_master(registry="replicated_log")
    shop, agent = declaring(schedulers, master, web=2), node(agents, master)
    web = replica(agent, shop, "web-1")
    join(agent, shop, web)
    window.open(f"http://{master.address}/#/services")
    short = [("web", "1 of 2", "1 running, 1 not launched (why?)")]
    expect(lambda: services(window), short)

    master.kill()
    window.see(UNANSWERED)
    assert is_dimmed(window)
    master.start()
    dev(schedulers, of=master, **shop.framework).subscribe()
    window.see("This master waits for 1 agent")
    expect(lambda: services(window), [("web", "unknown", "waiting for agents")])
    window.picture("awaited")

    window.click("Agents")
    expect(lambda: rows(window, "agents", [1, 3]), [("not reregistered", "unknown")])
    window.click("node1")
    window.press("Mark gone")
    window.see("may lack the tasks and reservations of 1 unregistered agent")
    window.picture("awaited-dialog")

    join(agent, shop, web)
    window.click("Services")
    expect(lambda: services(window), short)
    expect(lambda: "This master waits" in window.text(), False)


@pytest.mark.slow
def test_a_service_on_an_awaited_agent_is_not_tagged_as_unhealthy(
    own_master, agents, schedulers, window
):
    master = own_master(registry="replicated_log")
    agents(of=master)
    master.kill()
    master.start()
    declaring(schedulers, master, web=2)
    window.open(f"http://{master.address}/")
    window.see("not counting agents that have yet to reregister", 120)
    [(ready, tags)] = rows(window, "trouble", [3, 5])
    assert ready == "unknown" and "unhealthy" not in tags


@pytest.mark.timed
def test_the_tasks_of_an_agent_that_was_unreachable_are_listed_once(
    own_master, agents, schedulers, window
):
    master = own_master(agent_ping_timeout="1secs", max_agent_ping_timeouts=3)
    # The task of a framework that is not partition-aware is lost, and so seems to have ended.
    shop = dev(schedulers, of=master, capabilities=[{"type": "MULTI_ROLE"}]).subscribe()
    agent = node(agents, master)
    web, failed = replica(agent, shop, "web-1"), replica(agent, shop, "db-1", "TASK_FAILED")
    ended = [{"framework_info": shop.framework, "tasks": [failed]}]
    join(agent, shop, web, completed=ended)
    window.open(f"http://{master.address}/#/frameworks/{shop.framework_id}?tasks.filter=-1")
    window.see("live")

    agent.answers_pings = False
    expect(lambda: sorted(rows(window, "tasks", [0, 2])), [("db-1", "failed"), ("web-1", "lost")])
    agent.answers_pings = True
    join(agent, shop, web, completed=ended)
    once = [("db-1", "failed"), ("web-1", "running")]
    listed = eventually(lambda: once[1] in (found := rows(window, "tasks", [0, 2])) and found, 60)
    assert sorted(listed) == once

    # The page's next reading shows this list.
    [framework] = http.get_json(master.address, "/frameworks")["frameworks"]
    assert [task["id"] for task in framework["completed_tasks"]] == ["db-1"]


def test_a_replica_on_a_deactivated_agent_is_ready_only_while_the_agent_is_connected(
    own_master, agents, schedulers, window
):
    master = own_master()
    shop, agent = declaring(schedulers, master, web=1), node(agents, master)
    join(agent, shop, replica(agent, shop, "web-1"))
    call(master, "DEACTIVATE_AGENT", agent)
    window.open(f"http://{master.address}/#/frameworks/{shop.framework_id}/services/web")
    window.see("Ready\n1 of 1\nAddresses\nnode1:31000")

    def is_disconnected():
        agent.disconnect()
        return http.get_json(master.address, "/metrics/snapshot")["master/slaves_disconnected"]

    eventually(is_disconnected, 60, interval=0.1)
    window.see("Ready\n0 of 1\nStates\n1 unknown", 60)
    assert rows(window, "tasks", [2]) == [("unknown, was running",)]
    window.picture("deactivated")
    window.click("Mesos")
    window.see("1 deactivated, disconnected\nFrameworks\n1 active\nTasks\n1 unknown")


def test_a_replica_on_an_agent_that_misses_pings_is_unknown(own_master, agents, schedulers, window):
    master = own_master(agent_ping_timeout="1secs", max_agent_ping_timeouts=600)
    shop, agent = declaring(schedulers, master, web=1), node(agents, master, pings=False)
    join(agent, shop, replica(agent, shop, "web-1"))
    window.open(f"http://{master.address}/#/services")
    expect(lambda: services(window), [("web", "0 of 1", "1 unknown")])


def test_old_data_shows_its_age_and_one_slow_answer_delays_no_other(own_master, agents, window):
    master = own_master()
    agent = agents(of=master)
    window.resize(375, 800)
    window.open(f"http://{master.address}/#/agents")
    window.see("live")
    header_height = "return document.querySelector('header').offsetHeight"
    usual_height = window.run(header_height)
    window.run(INTERCEPT)

    # The answer is held back for 20 s of the page's time.
    window.run("before['/slaves'] = () => new Promise(resume => window.resume = resume)")
    eventually(lambda: window.run("return Boolean(window.resume)"), 60, interval=0.1)
    call(master, "DEACTIVATE_AGENT", agent)
    window.run("ahead += 20000")
    eventually(lambda: mode(window).startswith("data up to "), 60, interval=0.1)
    window.picture("old-data")

    # After two slow answers, the pause would be a minute.
    window.run("before = {}; resume()")
    window.see("deactivated", 30)
    eventually(lambda: mode(window).startswith("live, health "), 60, interval=0.1)
    window.picture("old-health")
    assert window.run(header_height) == usual_height


def test_a_broken_stream_does_not_bring_back_an_earlier_poll(own_master, schedulers, window):
    master = own_master(max_operator_event_stream_subscribers=2)
    other = Operator(master)
    window.open(f"http://{master.address}/#/frameworks")
    window.see("Completed frameworks")
    assert mode(window) != "live"

    other.connection.close()
    window.see("live", 60)
    schedulers(of=master, name="latecomer").subscribe()
    window.see("latecomer")

    master.kill()
    window.see(UNANSWERED)
    assert "latecomer" in window.text()


@pytest.fixture
def sandbox(daemons, window, request):
    """The directory of a task, whose page is open. The parameter is `--agent_proxy`."""
    site = OwnCluster(daemons, master_flags={"agent_proxy": request.param}, hostname="localhost")
    batch = Batch(site.master.address, "writer")
    request.addfinalizer(batch.scheduler.close)
    batch.start("writer", "exec sleep 600")
    window.open(f"http://{site.master.address}/")
    window.click("Sandbox")
    window.see("stdout")
    return next(site.agent.work_dir.glob("slaves/*/frameworks/*/executors/writer/runs/latest"))


def with_and_without_proxy(test):
    routes = pytest.mark.parametrize(
        "sandbox", ["true", "false"], ids=["proxy", "direct"], indirect=True
    )
    return routes(pytest.mark.needs("mesos-agent", *Cluster.HELPERS)(test))


#: Makes the page read everything again, without its pause.
REFRESH = "import('./app/sources.js').then(({ outdate }) => outdate())"


def open_file(window):
    return window.run(f"{REFRESH}; return document.querySelector('#log pre')?.textContent")


@with_and_without_proxy
def test_a_log_is_followed_by_characters_and_downloaded_by_its_name(sandbox, window, tmp_path):
    def shown():
        return open_file(window)

    name = "it's größe (1).txt"
    # The page starts inside a character. A damaged byte must not confuse it either.
    first = ("日" * 20000).encode() + b"\xff"
    (sandbox / name).write_bytes(first)
    rest = "本語のログ🙂é".encode()
    window.run(REFRESH)
    window.click(name)
    start = "…" + "日" * 16666
    expect(shown, start)

    written = 0
    for size in 4, 8, 18, 20, len(rest):
        with (sandbox / name).open("ab") as log:
            log.write(rest[written:size])
        written = size
        expect(shown, start + "\N{REPLACEMENT CHARACTER}" + rest[:size].decode(errors="ignore"))

    window.save_downloads(tmp_path / "saved")
    window.click("Download")
    expect(lambda: [file.name for file in tmp_path.glob("saved/*")], [name])


through_the_proxy = pytest.mark.parametrize("sandbox", ["true"], ids=["proxy"], indirect=True)


@through_the_proxy
@pytest.mark.needs("mesos-agent", *Cluster.HELPERS)
def test_an_open_file_shows_its_present_content_however_it_changes(sandbox, window):
    file = sandbox / "status"
    file.write_text("step 1\n")
    window.run(REFRESH)
    window.click("status")
    expect(lambda: open_file(window), "step 1\n")

    def write(text, at):
        with file.open("r+") as opened:
            opened.seek(at)
            opened.write(text)

    rows = "".join(f"row {number:05}\n" for number in range(12_000))
    write(rows, at=7)
    expect(lambda: open_file(window), f"step 1\n{rows}")
    assert "rewritten" not in window.text()

    # Neither the size nor the end changes. The page starts again, at a whole line.
    write("STEP", at=0)
    expect(lambda: open_file(window), rows[-49_990:])
    window.see("Showing only the end")
    window.see("The file was rewritten")

    for text in "step 2\n", "step 3\n", "the last step\n":
        file.write_text(text)
        expect(lambda: open_file(window), text)


@through_the_proxy
@pytest.mark.needs("mesos-agent", *Cluster.HELPERS)
def test_output_has_no_color_codes_and_says_what_it_leaves_out(sandbox, window):
    lines = "".join(f"\x1b[1;32mok\x1b[0m {number:05}\n" for number in range(1000))
    with (sandbox / "stdout").open("a") as stdout:
        stdout.write(f"{lines}\x1b]0;title\x07<b>bell\x07\n\x1b[3")
    own = "I0131 12:34:56.123456    77 {}:12] {}\n"
    with (sandbox / "stderr").open("a") as stderr:
        stderr.write(own.format("server.cpp", "listening") + own.format("process.cpp", "alike"))

    window.click("Mesos")
    window.click("writer")
    window.see("ok 00999\n<b>bell^G\n")
    window.see("server.cpp:12] listening")
    stdout = window.run("return document.querySelector('[aria-label=stdout]').textContent")
    assert re.fullmatch(r"(ok \d{5}\n)+<b>bell\^G\n", stdout)
    window.see("This is only the end. Open stdout for more.")
    window.see("lines in the form of Mesos's own log. Open stderr for more.")
    window.picture("output")
    window.click("stderr")
    window.see("process.cpp:12] alike")


@with_and_without_proxy
def test_a_download_that_fails_leaves_the_page_open(sandbox, window, tmp_path):
    (sandbox / "a-file").write_text("text")
    window.run(REFRESH)
    window.click("a-file")
    expect(lambda: open_file(window), "text")
    window.save_downloads(tmp_path / "saved")

    (sandbox / "a-file").unlink()
    (sandbox / "a-file").symlink_to("nowhere")
    window.click("Download")
    window.click("sandbox")
    window.see("stdout")
    assert window.run("return location.pathname") == "/"


@pytest.mark.needs("mesos", "mesos-agent", *Cluster.HELPERS)
@pytest.mark.parametrize("proxy", ["true", "false"], ids=["proxy", "direct"])
def test_the_folder_of_a_linked_volume_says_where_its_files_are(daemons, window, tmp_path, proxy):
    flags = {"hostname": "localhost", "resources": "cpus:2;mem:512;disk:100", "launcher": "posix"}
    site = OwnCluster(daemons, master_flags={"agent_proxy": proxy}, **flags)
    mesos = Mesos(tmp_path, site.master.address)
    mesos("volume create rows --agent localhost --role shop/db --size 10MB")
    words = "run --name db --role shop/db --on localhost --volume rows:data -- sh -c"
    with mesos.running(words, "touch data/first; exec sleep 600"):
        eventually((site.agent.work_dir / "volumes/roles/shop db/rows/first").exists, 120)
        window.open(f"http://{site.master.address}/")
        window.click("Sandbox")
        window.click("data/")
        window.see("data is the persistent volume rows. Its files are on localhost, in ")
        window.see("volumes/roles/shop db/rows below the agent's --work_dir.")
        window.see("That is expected if it has linked the volume into the sandbox.")
        assert "inaccessible" not in window.text() and "does not answer" not in window.text()


def test_the_pages_of_a_task_and_its_service_name_the_volume(
    own_master, agents, schedulers, window, passwords
):
    master = own_master(**passwords)
    shop = declaring(schedulers, master, db=1)
    agent = node(agents, master, reserved=[messages.scalar("disk", 128.0, **RESERVED)])
    db = replica(agent, shop, "db-1", executor_id={"value": "pod"})
    db["resources"].append(volume("rows", allocation_info={"role": "dev"}))
    executor = {
        "executor_id": {"value": "pod"},
        "framework_id": {"value": shop.framework_id},
        "command": {"value": "true"},
        "resources": [volume("logs", allocation_info={"role": "dev"})],
    }
    volumes = [volume("rows"), volume("logs")]
    join(agent, shop, db, executors=[executor], checkpointed_resources=volumes)

    # The browser remembers the password, as it does after its prompt.
    window.open(f"http://boss:secret@{master.address}/weights")
    window.open(f"http://{master.address}/#/frameworks/{shop.framework_id}/services/db")
    window.see("Volumes\nSign in to see them.")
    window.press("Sign in")
    named = "Volumes\nrows on node1 (64 MB at data)\nlogs on node1 (64 MB at data, of the executor)"
    window.see(named)
    window.picture("volume-of-service")
    window.click("db-1")
    window.see("Id\ndb-1")
    assert named in window.text()
    window.picture("volume-of-task")


def test_an_ended_service_comes_last_and_one_without_tasks_is_found(
    own_master, agents, schedulers, window
):
    master = own_master()
    shop, old = declaring(schedulers, master, mail=1), declaring(schedulers, master, "old", db=1)
    first, second = node(agents, master), node(agents, master, "node2")
    join(first, shop, replica(first, shop, "web"))
    join(second, old, replica(second, old, "db", "TASK_FAILED"))
    window.open(f"http://{master.address}/#/services")
    expect(lambda: rows(window, "services", [0]), [("db",), ("mail",), ("web",)])

    old.call("TEARDOWN")
    expect(lambda: rows(window, "services", [0]), [("mail",), ("web",), ("db",)])
    assert services(window)[-1][2].startswith("1 failed, ended ")
    window.picture("ended")
    window.type("mail", into="search")
    window.see("Services\nmail 0 active tasks of shop")
    window.type("db", into="search")
    window.see("Services\ndb ended service of old")


def test_maintenance_shows_its_start_and_duration_closely(own_master, window):
    master = own_master()
    start, duration = time.time() + 44.2 * 3600, 1.9 * 3600
    times = {"start": start, "duration": duration}
    unavailability = {key: {"nanoseconds": int(value * 1e9)} for key, value in times.items()}
    windows = [{"machine_ids": [{"hostname": "node1"}], "unavailability": unavailability}]
    http.post_json(master.address, "/maintenance/schedule", {"windows": windows})
    window.open(f"http://{master.address}/#/maintenance")
    window.see("(in 44 hours)\t1.9 hours")
    assert time.strftime("%Y-%m-%d %H:%M", time.localtime(start)) in window.text()
    window.picture("maintenance")


def test_replicas_that_acls_may_hide_are_not_called_unlaunched(
    own_master, agents, schedulers, window, passwords
):
    hidden = {"principals": {"values": ["team"]}, "users": {"type": "NONE"}}
    acls = json.dumps({"view_tasks": [hidden]})
    master = own_master(acls=acls, authenticate_http_readonly="true", **passwords)
    shop, agent = declaring(schedulers, master, web=2), node(agents, master)
    join(agent, shop, replica(agent, shop, "web-1"))

    window.open(f"http://boss:secret@{master.address}/#/services")
    expect(lambda: services(window), [("web", "1 of 2", "1 running, 1 not launched (why?)")])
    # The first tab stays open, and must not share its stream.
    window.new_tab()
    window.open(f"http://team:secret@{master.address}/#/services")
    window.see("live")
    restricted = [("web", "0 of 2", "2 not launched or hidden by ACLs (why?)")]
    expect(lambda: services(window), restricted)


@pytest.mark.slow
def test_a_page_leads_to_the_next_leader(daemons, zookeeper, path, agents, schedulers, window):
    def start():
        flags = {"registry": "replicated_log", "quorum": 2, "zk_session_timeout": "10secs"}
        flags["registry_fetch_timeout"] = "10mins"
        return daemons(ElectedMaster(zookeeper.url(path), flags)).start()

    def leads(master):
        return http.get(master.address, "/removed-agents").status == 200

    # Without a quorum, the elected master has not read its registry. Its lists are empty.
    first = start()
    eventually(lambda: http.get(first.address, "/slaves").status == 200, 60)
    window.open(f"http://{first.address}/#/agents")
    window.see("has not recovered the registry", 60)
    others = [start(), start()]
    eventually(lambda: leads(first), 120)
    shop, agent = declaring(schedulers, first, web=1), node(agents, first)
    web = replica(agent, shop, "web-1")
    join(agent, shop, web)
    window.click("Services")
    ready = [("web", "1 of 1", "1 running")]
    expect(lambda: services(window), ready)
    window.see("live")

    first.kill()
    window.see(UNANSWERED)
    assert is_dimmed(window) and "live" not in mode(window)
    leader = eventually(lambda: next(filter(leads, others), None), 120)
    dev(schedulers, of=leader, **shop.framework).subscribe()
    first.start()
    window.see("Another master is the leader", 60)
    window.picture("follower")
    assert is_dimmed(window) or services(window) == []

    window.click("Go there")
    expect(lambda: services(window), [("web", "unknown", "waiting for agents")])
    assert window.run("return location.port") == str(leader.port)
    agent.master = f"master@{leader.address}"
    join(agent, shop, web)
    expect(lambda: services(window), ready)
    window.see("live")
