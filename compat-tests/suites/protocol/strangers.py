"""Who speaks for whom: messages in another's name, requests of other sites' pages, and what a daemon says is open to all.

127.0.0.2 and 127.0.0.3 stand for other hosts."""

import contextlib
import json
import os
import pathlib
import resource
import signal
import socket
import threading
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from harness import browser, http, privileges
from harness import cluster as clusters
from harness.cluster import under
from harness.election import zookeeper  # noqa: F401
from harness.messages import decode, encode, internal, make, resources
from harness.peer import Peer
from harness.pid_scheduler import PidScheduler
from harness.sim_master import SimMaster
from harness.waiting import eventually

pytestmark = pytest.mark.ours_only("Apache Mesos has no guards")
MASTER_FLAGS = {"firewall_rules": json.dumps({"disabled_endpoints": {"paths": ["/master/flags", "/files/debug"]}})}
SECOND, THIRD = "127.0.0.2", "127.0.0.3"


def send(to, sender, message, source="127.0.0.1"):
    """On a connection of its own; gives the status."""
    process, address = to.split("@")
    with contextlib.closing(HTTPConnection(address, timeout=20, source_address=(source, 0))) as connection:
        connection.request("POST", f"/{process}/{message.DESCRIPTOR.full_name}", encode(message), {"Libprocess-From": sender})
        return connection.getresponse().status


def logs(daemon, text):
    return daemon.until(lambda: text in daemon.log(), 20, f"logs {text!r}")


@pytest.fixture
def peer():
    with contextlib.closing(Peer()) as peer:
        yield peer


@pytest.fixture
def leader():
    with contextlib.closing(SimMaster()) as leader:
        yield leader


def follow(daemons, leader, **flags):
    return daemons(clusters.OurAgent(leader.address, {"registration_backoff_factor": "10ms"} | flags)).start(wait=False)


def task(leader, **fields):
    return {"name": "t", "task_id": {"value": "t"}, "slave_id": {"value": leader.agent_id}, "resources": resources(0.1, 32, role="dev")} | fields


def test_an_agent_obeys_its_master_and_its_executors_alone(daemons, leader, peer):
    agent, framework = follow(daemons, leader), leader.framework()
    leader.admit()
    leader.run(framework)
    leader.acknowledge(leader.update("TASK_STARTING"))
    running = leader.update("TASK_RUNNING")
    leader.acknowledge(running)
    kill = internal("KillTaskMessage", framework_id=framework["id"], task_id={"value": "t"})
    assert send(leader.agent, leader.pid, kill, SECOND) == 400
    running.update.status.state, running.update.uuid = "TASK_FAILED", bytes(range(16))
    for message in (internal("DrainSlaveMessage", config={}), internal("CheckpointResourcesMessage"), running):
        send(leader.agent, peer.upid("stranger"), message)
    logs(agent, "which is not executor")
    assert agent.log().count("which is not the leading master") == 2 and "drain_config" not in agent.state()
    assert [task["state"] for task in agent.state()["frameworks"][0]["executors"][0]["tasks"]] == ["TASK_RUNNING"]
    assert send(leader.agent, leader.pid, kill) == 202
    leader.update("TASK_KILLING")


def test_nobody_registers_for_an_executor_that_subscribes_by_http(daemons, leader, peer):
    agent, framework = follow(daemons, leader, http_command_executor="true"), leader.framework()
    leader.admit()
    # The executor does not start as long as this server is silent.
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(60)
        leader.run(framework, task=task(leader, command={"value": "true", "uris": [{"value": f"http://127.0.0.1:{server.getsockname()[1]}/a"}]}))
        with server.accept()[0] as fetching:
            registration = internal("RegisterExecutorMessage", framework_id=framework["id"], executor_id={"value": "t"})
            send(leader.agent, peer.upid("executor(1)"), registration)
            logs(agent, "which is not executor")
            fetching.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
            leader.update("TASK_STARTING")
    assert peer.inbox == []


def test_after_a_restart_an_executor_comes_back_from_where_it_was(daemons, leader, peer):
    agent, framework = follow(daemons, leader, executor_reregistration_timeout="15secs"), leader.framework(checkpoint=True)
    leader.admit()
    ids = {"framework_id": framework["id"], "executor_id": {"value": "e"}}
    leader.run(framework, task=task(leader, executor=ids | {"command": {"value": "touch started; sleep 1000"}}))
    eventually(lambda: list(agent.work_dir.rglob("started")))
    send(leader.agent, peer.upid("executor(1)"), internal("RegisterExecutorMessage", **ids))
    peer.wait("RunTaskMessage")
    agent.kill()
    agent.start(wait=False)
    peer.wait("ReconnectExecutorMessage")
    for sender in (leader.peer, peer):
        send(leader.agent, sender.upid("executor(1)"), internal("ReregisterExecutorMessage", **ids))
    peer.wait("ExecutorReregisteredMessage")
    assert leader.received("ExecutorReregisteredMessage") == []


def test_an_agent_forgets_the_secrets_of_tasks_that_have_ended(daemons, leader):
    agent = follow(daemons, leader)
    leader.admit()
    secret = {"type": "VALUE", "value": {"data": b"hush"}}
    command = {"value": "true", "environment": {"variables": [{"name": "PASSWORD", "type": "SECRET", "secret": secret}]}}
    leader.run(leader.framework(), task=task(leader, command=command, health_check={"type": "COMMAND", "command": command}))
    for state in ("TASK_STARTING", "TASK_RUNNING", "TASK_FINISHED"):
        leader.acknowledge(leader.update(state))
    eventually(lambda: agent.state()["completed_frameworks"])
    leader.send("PingSlaveMessage", connected=False)
    history = leader.peer.wait("ReregisterSlaveMessage").body
    assert b"PASSWORD" in history and b"hush" not in history


def test_a_master_that_sends_from_another_address_is_obeyed_with_a_warning(daemons, leader):
    agent = follow(daemons, leader)
    to = leader.peer.wait("RegisterSlaveMessage").sender
    assert send(to, leader.pid, internal("SlaveRegisteredMessage", slave_id={"value": "S0"}), SECOND) == 202
    assert leader.wait("UpdateSlaveMessage").slave_id.value == "S0"
    logs(agent, f"{leader.pid} sends from {SECOND}")


def test_an_agent_that_demands_matching_addresses_says_whom_it_refuses(daemons, leader):
    agent = daemons(clusters.OurAgent(leader.address, environment={"LIBPROCESS_REQUIRE_PEER_ADDRESS_IP_MATCH": "true"})).start(wait=False)
    to = leader.peer.wait("RegisterSlaveMessage").sender
    assert send(to, leader.pid, internal("SlaveRegisteredMessage", slave_id={"value": "S0"}), SECOND) == 400
    logs(agent, "(LIBPROCESS_REQUIRE_PEER_ADDRESS_IP_MATCH is set)")


def test_a_stranger_is_no_framework_and_no_agent_at_the_master(master, agents, peer):
    agent = agents()
    with contextlib.closing(PidScheduler(master.address).subscribe()) as scheduler:
        teardown = make("mesos.scheduler.Call", type="TEARDOWN", framework_id={"value": scheduler.framework_id})
        assert send(scheduler.master, scheduler.upid, teardown, SECOND) == 400
        send(scheduler.master, peer.upid("stranger"), internal("AuthenticateMessage", pid=scheduler.upid))
        logs(master, f"which is not {scheduler.upid}")
        for sender, task in ((peer.upid("stranger"), "forged"), (agent.pid, "genuine")):
            send(scheduler.master, sender, agent.status_message(scheduler.framework_id, task, "TASK_FAILED")[1])
        assert scheduler.wait("StatusUpdateMessage").update.status.task_id.value == "genuine"


def test_a_driver_on_a_host_with_several_addresses_is_served(master, peer):
    scheduler = PidScheduler(master.address, peer)
    send(scheduler.master, scheduler.upid, make("mesos.scheduler.Call", type="SUBSCRIBE", subscribe={"framework_info": scheduler.framework}), SECOND)
    framework = scheduler.wait("FrameworkRegisteredMessage").framework_id
    send(scheduler.master, scheduler.upid, make("mesos.scheduler.Call", type="TEARDOWN", framework_id=framework), THIRD)
    eventually(lambda: framework.value in [one["id"] for one in http.get_json(master.address, "/frameworks")["completed_frameworks"]])


def promise(proposal):
    return internal("log.PromiseRequest", proposal=proposal)


def test_the_log_of_a_master_without_zookeeper_listens_to_nobody(own_master, peer):
    master = own_master(registry="replicated_log")
    replica = f"log-replica(1)@{master.address}"
    for sender in (peer.upid("stranger"), replica):
        send(replica, sender, promise(2**60))
    # A master that had promised could store nothing more.
    call = {"type": "UPDATE_WEIGHTS", "update_weights": {"weight_infos": [{"role": "a", "weight": 2}]}}
    assert http.post_json(master.address, "/api/v1", call).status == 200 and peer.inbox == []
    # The warning comes when the messages have waited in vain for their sender to be listed.
    master.until(lambda: "--disabled_guards=log_members" in master.log(), 60, "the warning")


def test_a_replica_is_heard_from_where_it_answers_and_no_proposal_is_the_last(own_master, zookeeper, peer):  # noqa: F811
    master = own_master(registry="replicated_log", quorum=1, zk=f"zk://{zookeeper.address}/strangers")
    replica, client = f"log-replica(1)@{master.address}", zookeeper.client()
    client.create("/strangers/log_replicas/", peer.upid("log-replica(1)").encode(), sequence=True)
    client.stop()
    for proposal, source in ((2000, THIRD), (2**64 - 1, SECOND), (1000, SECOND)):
        send(replica, peer.upid("asking"), promise(proposal), source)
    challenger = peer.wait("RecoverRequest").sender
    assert challenger.partition("@")[0] not in http.get(master.address, "/__processes__").text
    send(challenger, peer.upid("log-replica(1)"), internal("log.RecoverResponse", status="VOTING"), SECOND)
    answer = peer.wait("PromiseResponse")
    assert (decode(answer.name, answer.body).okay, decode(answer.name, answer.body).proposal) == (True, 1000)


@pytest.mark.parametrize("path", ["/master/flags", "/flags/x", "/master/flags/x/y", "/%6daster/flags", "//master//flags/", "/%66iles/debug/x"])
def test_a_disabled_endpoint_is_disabled_in_every_spelling(master, path):
    assert http.get(master.address, path).status == 403


def change(master, headers):
    with contextlib.closing(HTTPConnection(master.address, timeout=20)) as connection:
        connection.request("POST", "/maintenance/schedule", "{}", {"Content-Type": "text/plain", "Host": "master.example:5050"} | headers)
        return connection.getresponse().status


@pytest.mark.parametrize(
    "headers, status",
    [
        ({}, 200),
        ({"Origin": "http://master.example:5050"}, 200),
        ({"Origin": "https://proxy.example", "Sec-Fetch-Site": "same-origin"}, 200),
        ({"Origin": "http://proxy.example", "X-Forwarded-Host": "proxy.example"}, 200),
        ({"Origin": "http://other.example"}, 403),
        ({"Origin": "http://master.example:31000"}, 403),
        ({"Origin": "null"}, 403),
        ({"Sec-Fetch-Site": "cross-site"}, 403),
    ],
)
def test_a_browser_changes_something_from_the_own_origin_alone(master, headers, status):
    assert change(master, headers) == status


def test_other_sites_may_read_but_not_frame_a_page_or_toggle_the_log(master):
    foreign = {"Sec-Fetch-Site": "cross-site", "User-Agent": "Mozilla/5.0"}
    state, page = http.get(master.address, "/state?jsonp=f", foreign), http.get(master.address, "/")
    assert (state.status, state.header("X-Content-Type-Options")) == (200, "nosniff")
    assert page.header("X-Frame-Options") == "SAMEORIGIN" and "frame-ancestors 'self'" in page.header("Content-Security-Policy")
    assert "--disabled_guards=browser_origin" in http.get(master.address, "/logging/toggle?level=1&duration=1secs", foreign).text


class ScriptedAgent(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Type", "text/javascript")
        self.end_headers()
        self.wfile.write(f"try {{ top.harmed = 1 }} catch {{}}; {self.path.rpartition('jsonp=')[2]}({{origin}})".encode())


@pytest.mark.skipif(not browser.DRIVER, reason="no chromedriver (Debian package chromium-driver)")
def test_the_answer_of_an_agent_runs_outside_of_the_masters_page(master):
    with ThreadingHTTPServer(("127.0.0.1", 0), ScriptedAgent) as agent, browser.Browser() as window:
        threading.Thread(target=agent.serve_forever, daemon=True).start()
        window.open(f"http://{master.address}/")
        answer = window.run("return import('/app/api.js').then(api => api.elsewhere(arguments[0]))", f"//127.0.0.1:{agent.server_port}/state")
        agent.shutdown()
        assert (answer, window.run("return typeof harmed")) == ({"origin": "null"}, "undefined")


def test_guards_that_are_switched_off_allow_what_apache_mesos_allows(own_master, peer):
    master = own_master(registry="replicated_log", disabled_guards="message_senders,log_members,browser_origin")
    assert change(master, {"Origin": "http://other.example"}) == 200 and not http.get(master.address, "/").header("X-Frame-Options")
    for source in ("127.0.0.1", SECOND):
        since = peer.mark()
        assert send(f"log-replica(1)@{master.address}", peer.upid("stranger"), internal("log.RecoverRequest"), source) == 202
        peer.wait("RecoverResponse", since=since)


def test_a_name_that_no_guard_has_ends_the_start(own_master):
    with pytest.raises(AssertionError, match="Unknown guard 'links' in --disabled_guards; there are: .*sandbox_links,"):
        own_master(disabled_guards="links")


@privileges.needs(privileges.NETWORKS)
def test_a_daemon_that_listens_beyond_loopback_says_what_anybody_can_do(daemons, master):
    alone, beyond = ["unshare", "--net"], {"ip": "0.0.0.0", "advertise_ip": "10.0.0.1", "hostname": "localhost"}
    agent = daemons(under(*alone)("10.0.0.1:5050", beyond)).start(wait=False)
    logs(agent, "can, unauthenticated: run commands as any user (--authenticate_http_readwrite);")
    logs(agent, "LIBPROCESS_REQUIRE_PEER_ADDRESS_IP_MATCH=true")
    other = daemons(clusters.OurMaster())
    flags = beyond | {"registry": "in_memory", "port": other.port}
    other.spawn([*alone, other.program, *(f"--{name}={value}" for name, value in flags.items())], clusters.plain_environment())
    logs(other, "register an agent and receive tasks (--authenticate_agents);")
    assert "Anybody who reaches" not in master.log()


def writes_cores_here():
    return pathlib.Path("/proc/sys/kernel/core_pattern").read_text()[0] not in "|/@" and resource.getrlimit(resource.RLIMIT_CORE)[1] == -1


@pytest.mark.skipif(not writes_cores_here(), reason="core files do not go to the working directory")
@pytest.mark.parametrize("flags, ending", [({}, os.CLD_KILLED), ({"disabled_guards": "core_files"}, os.CLD_DUMPED)], ids=["on", "off"])
def test_a_daemon_that_crashes_leaves_no_core_file(own_master, flags, ending):
    master = own_master(**flags)
    process, master.process = master.process, None
    pathlib.Path(f"/proc/{process.pid}/coredump_filter").write_text("0")
    resource.prlimit(process.pid, resource.RLIMIT_CORE, (16 << 20, 16 << 20))
    process.send_signal(signal.SIGABRT)
    assert os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOWAIT).si_code == ending
    assert process.wait() == -signal.SIGABRT
