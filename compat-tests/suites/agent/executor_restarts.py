"""Our executors while their agent restarts or stands still. Target upstream: a genuine agent runs them."""

import contextlib
import json
import os
import select
import signal
import socket
import socketserver
import subprocess
import threading
import time

import pytest

from harness import cluster as clusters
from harness import http, hung, messages
from harness.batch import Batch
from harness.long import long
from harness.sim_agent import ENDED
from harness.tasks import command_task
from harness.waiting import eventually

pytestmark = pytest.mark.basic


class Pods:
    """An agent, and a framework whose task groups share one executor."""

    def __init__(self, agent):
        self.agent, self.batch = agent, Batch(agent.master, "pods")

    def launch(self, name, command, **more):
        executor = {
            "type": "DEFAULT",
            "executor_id": {"value": "pod"},
            "framework_id": {"value": self.batch.scheduler.framework_id},
            "resources": messages.resources(0.1, 32, 32, role="dev"),
        }

        def operations(offer):
            group = {"tasks": [command_task(name, offer, command) | more]}
            return [{"type": "LAUNCH_GROUP", "launch_group": {"executor": executor, "task_group": group}}]

        self.batch.accept(operations)

    def service(self, name, first=":", **more):
        """Returns the task's process ID."""
        self.launch(name, f"{first}; echo $$ >{self.agent.directory / name}; exec sleep 1000", **more)
        self.reaches(name, "TASK_RUNNING")
        return hung.pid_in(self.agent.directory / name)

    @contextlib.contextmanager
    def downloading(self, name):
        with socket.create_server(("127.0.0.1", 0)) as server:
            server.settimeout(60)
            self.launch(name, {"value": "true", "uris": [{"value": f"http://127.0.0.1:{server.getsockname()[1]}/file"}]})
            with server.accept()[0]:
                self.reaches(name, "TASK_STARTING")
                yield

    def reaches(self, name, state):
        (status,) = self.batch.wait([name], [state, *ENDED])
        assert status["state"] == state, status
        return status

    @property
    def executor_log(self):
        return next(self.agent.work_dir.glob("slaves/*/frameworks/*/executors/pod/runs/latest/stderr"))

    def kill(self, name):
        self.batch.scheduler.kill(name)


@pytest.fixture
def start(daemons, target):
    with contextlib.ExitStack() as stack:

        def started(**flags):
            master = daemons(clusters.OurMaster({"allocation_interval": "50ms"})).start()
            kind = clusters.OracleAgent if target == "upstream" else clusters.OurAgent
            pods = Pods(daemons(kind(master.address, {"registration_backoff_factor": "10ms"} | flags)).start())
            stack.callback(pods.batch.scheduler.close)
            return pods

        yield started


def health_check(command, **more):
    usual = {"delay_seconds": 0, "interval_seconds": 0.1, "timeout_seconds": 2, "grace_period_seconds": 0, "consecutive_failures": 1}
    return {"type": "COMMAND", "command": {"value": command}} | usual | more


def test_a_kill_ends_a_task_whose_download_hangs(start):
    pods = start()
    with pods.downloading("stuck"):
        pods.kill("stuck")
        pods.reaches("stuck", "TASK_KILLED")
    assert "TASK_RUNNING" not in pods.batch.states("stuck")


def test_a_restart_completes_a_kill_fails_a_launch_and_harms_no_other_group(start):
    pods = start(executor_reregistration_timeout="8secs")
    bystander = pods.service("bystander", health_check=health_check("false", delay_seconds=1000))
    stubborn = pods.service("stubborn", "trap '' TERM")
    with pods.downloading("interrupted"):
        pods.kill("stubborn")
        pods.reaches("stubborn", "TASK_KILLING")
        pods.agent.kill()
        pods.agent.start()
        assert pods.reaches("interrupted", "TASK_FAILED")["reason"] == "REASON_AGENT_RESTARTED"
    pods.reaches("stubborn", "TASK_KILLED")
    pods.service("later")
    assert pods.batch.states("bystander") == ["TASK_STARTING", "TASK_RUNNING"]
    assert hung.is_gone(stubborn) and not hung.is_gone(bystander)


def test_a_failed_download_and_a_failed_check_leave_their_causes_with_the_task(start):
    pods = start()
    pods.service("bystander")
    pods.launch("download", {"value": "true", "uris": [{"value": "/no/such/archive"}]})
    pods.launch("check", "exec sleep 1000", health_check=health_check("echo no $((6 * 7)); exit 1", timeout_seconds=60))
    status = pods.reaches("download", "TASK_FAILED")
    assert status["reason"] == "REASON_CONTAINER_LAUNCH_FAILED" and "Failed to fetch" in status["message"]
    pods.reaches("check", "TASK_KILLED")
    assert "/no/such/archive" in (pods.executor_log.parent / "tasks/download/stderr").read_text()
    assert "no 42" in (pods.executor_log.parent / "tasks/check/stderr").read_text()


def test_a_refused_wait_ends_no_task_and_loses_no_exit_status(start):
    nobody = [{"principals": {"type": "ANY"}, "users": {"type": "NONE"}}]
    pods = start(acls=json.dumps({"wait_nested_containers": nobody}), executor_reregistration_timeout="8secs")
    pid = pods.service("web")
    eventually(lambda: "403 Forbidden" in pods.executor_log.read_text(), 30)
    os.kill(pid, signal.SIGUSR1)
    pods.agent.kill()
    del pods.agent.flags["acls"]
    pods.agent.start()
    assert pods.reaches("web", "TASK_FAILED")["message"] == "Command terminated with signal User defined signal 1"


@contextlib.contextmanager
def relay(path, port, marker):
    """Connects executors to the agent, but hangs up instead of passing on the response to a call that contains `marker`."""

    class Handler(socketserver.BaseRequestHandler):
        def handle(self):
            with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port)) as agent:
                marked = False
                while True:
                    source = select.select([self.request, agent], [], [])[0][0]
                    data = source.recv(65536)
                    if not data or (marked and source is agent):
                        return
                    marked |= source is self.request and marker in data
                    (self.request if source is agent else agent).sendall(data)

    with socketserver.ThreadingUnixStreamServer(path, Handler) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield
        finally:
            server.shutdown()


def test_a_task_whose_launch_response_is_lost_runs_once(start, tmp_path):
    path = str(tmp_path / "s")
    pods = start(executor_environment_variables=json.dumps({"MESOS_DOMAIN_SOCKET": path, "PATH": os.environ["PATH"]}))
    with relay(path, pods.agent.port, b"echo started"):
        pods.service("web", f"echo started >>{tmp_path}/starts")
        pods.kill("web")
        pods.reaches("web", "TASK_KILLED")
    assert "Unable to receive a response" in pods.executor_log.read_text()
    assert (tmp_path / "starts").read_text() == "started\n"


@pytest.mark.timed
def test_a_check_times_out_for_its_own_delay_but_not_for_the_agents(start):
    pods = start()
    probes, gate = pods.agent.directory / "probes", pods.agent.directory / "gate"
    pods.service("web", health_check=health_check(f"echo >>{probes}; until [ -e {gate} ]; do sleep 0.05; done"))
    eventually(probes.exists, 30, "a check has started")
    pods.agent.signal(signal.SIGSTOP)
    gate.touch()
    time.sleep(2.2)  # The pause is longer than the check's timeout.
    pods.agent.signal(signal.SIGCONT)
    eventually(lambda: probes.stat().st_size > 1, 30, "the task is checked again")
    gate.unlink()
    assert pods.reaches("web", "TASK_KILLED")["healthy"] is False


@pytest.mark.timed
@pytest.mark.ours_only("1.11.0 waits for two seconds")
def test_a_restart_with_default_flags_keeps_the_task_of_a_slow_executor(start):
    pods = start()
    pods.batch.start("web", "exec sleep 1000")
    (executor,) = hung.freeze(pods.agent, "web")
    pods.agent.kill()
    pods.agent.start(wait=False)
    eventually(lambda: "Sending reconnect request" in pods.agent.log(), 30, "the agent waits")
    time.sleep(3)  # The executor is slower than the flag's default.
    os.kill(executor, signal.SIGCONT)
    pods.agent.wait_registered()
    pods.kill("web")
    assert pods.reaches("web", "TASK_KILLED")["source"] == "SOURCE_EXECUTOR"


@pytest.mark.timed
@pytest.mark.ours_only("1.11.0 kills executors whose responses it has not read")
def test_a_pause_of_a_restarted_agent_kills_no_executor(start):
    pods = start(executor_reregistration_timeout="2secs")
    pods.batch.start("web", "exec sleep 1000")
    (executor,) = hung.freeze(pods.agent, "web")
    pods.agent.kill()
    pods.agent.start(wait=False)
    eventually(lambda: "Sending reconnect request" in pods.agent.log(), 30, "the agent calls the executor")
    pods.agent.signal(signal.SIGSTOP)
    time.sleep(2.2)  # The pause is longer than --executor_reregistration_timeout.
    pods.agent.signal(signal.SIGCONT)
    # Even an executor that responds only after the pause is in time.
    eventually(lambda: http.get_json(pods.agent.address, "/version"), 30, "the agent runs again")
    os.kill(executor, signal.SIGCONT)
    pods.agent.wait_registered()
    pods.kill("web")
    assert pods.reaches("web", "TASK_KILLED")["source"] == "SOURCE_EXECUTOR"


@pytest.mark.ours_only("1.11.0 shuts down an executor that reregisters twice")
def test_an_executor_that_answers_the_requests_of_two_restarts_keeps_its_task(start):
    pods = start(executor_reregistration_timeout="15secs")
    pods.batch.start("web", f"echo $$ >{pods.agent.directory}/web; exec sleep 1000")
    task = hung.pid_in(pods.agent.directory / "web")
    (executor,) = hung.freeze(pods.agent, "web")
    for _ in range(2):
        pods.agent.kill()
        earlier = unread_connections(executor)
        pods.agent.start(wait=False)
        eventually(lambda earlier=earlier: unread_connections(executor) - earlier, 30, "the request to reconnect has arrived")
    os.kill(executor, signal.SIGCONT)
    pods.agent.wait_registered()
    eventually(lambda: pods.agent.log().count("Received re-registration message") == 2, 30, "both answers have arrived")
    pods.service("later")
    assert pods.batch.states("web") == ["TASK_STARTING", "TASK_RUNNING"]
    assert not hung.is_gone(task)


def unread_connections(pid):
    """The peers whose messages wait at the port on which this process listens."""
    listeners = subprocess.check_output(["ss", "-Hltnp"], text=True).splitlines()
    (address,) = [line.split()[3] for line in listeners if f"pid={pid}," in line]
    port = address.rpartition(":")[2]
    connections = subprocess.check_output(["ss", "-Htn", "state", "established", f"sport = :{port}"], text=True).splitlines()
    return {peer for unread, _, _, peer in map(str.split, connections) if int(unread) > 0}


@pytest.mark.ours_only("an in-process agent cannot be given other directories")
def test_an_executor_that_the_agent_does_not_know_ends_its_tasks(start):
    pods = start(recovery_timeout="3secs", executor_shutdown_grace_period="200ms", executor_reregistration_timeout="200ms")
    stubborn = pods.service("stubborn", "trap '' TERM")
    (executor,) = hung.freeze(pods.agent, "pod")
    pods.agent.kill()
    # With another runtime directory too, the new agent cannot find the containers.
    pods.agent.flags.update(work_dir=pods.agent.directory / "work2", runtime_dir=pods.agent.directory / "run2")
    pods.agent.start()
    os.kill(executor, signal.SIGCONT)
    eventually(lambda: hung.is_gone(stubborn) and hung.is_gone(executor), 30, "the task and its executor have ended")
    assert "has not known this executor for the recovery timeout" in pods.executor_log.read_text()


@long
def test_tasks_that_finish_while_their_agent_hangs_are_finished_after_its_restart(start, tmp_path):
    pods = start(executor_reregistration_timeout="8secs")
    job = f"until [ -e {tmp_path}/end ]; do sleep 0.1; done"
    pods.batch.start("command", job)
    pods.launch("grouped", job)
    pods.reaches("grouped", "TASK_RUNNING")
    pods.agent.signal(signal.SIGSTOP)
    (tmp_path / "end").touch()
    time.sleep(63)  # The hang is longer than an executor's usual wait for an acknowledgement.
    pods.agent.kill()
    pods.agent.start()
    pods.reaches("command", "TASK_FINISHED")
    pods.reaches("grouped", "TASK_FINISHED")
