"""Kills, hung steps and reused IDs across restarts of the agent. The suite agent_chaos tries random combinations."""

import concurrent.futures
import contextlib
import fcntl
import os
import pathlib
import shutil
import signal
import socket
import sys

import pytest

from harness import cgroups, http, messages
from harness.cluster import OurAgent
from harness.linux_agent import linux_agent
from harness.long import long
from harness.waiting import eventually, never
from suites.containers.support import share

REASON = cgroups.why_not()
pytestmark = pytest.mark.skipif(bool(REASON), reason=str(REASON))
NETWORK = {"type": "MESOS", "network_infos": [{"name": "gated"}]}


@pytest.fixture
def node(target, tmp_path):
    """Its CNI plugin appends a line to the file ADD or DEL, and then waits for that file's lock."""
    (tmp_path / "networks").mkdir()
    (tmp_path / "networks/gated.conf").write_text('{"name": "gated", "type": "gated"}')
    file, result = tmp_path / "$CNI_COMMAND", '{"ip4": {"ip": "10.232.0.2/16"}}'
    (tmp_path / "gated").write_text(f"#!/bin/sh\nread -r _\necho >>{file}\nexec {shutil.which('flock')} -s {file} echo '{result}'\n")
    (tmp_path / "gated").chmod(0o755)
    with linux_agent(None, target, network_cni_config_dir=tmp_path / "networks", network_cni_plugins_dir=tmp_path) as made:
        made.task = made.launch("sleep 1000")
        made.parent = made.reaches(made.task, "TASK_RUNNING")["container_status"]["container_id"]
        yield made


@contextlib.contextmanager
def hung(path):
    """Yields a function that waits for a call."""
    with path.open("w") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield lambda: eventually(path.read_text, 30, f"{path.name} is called")


def call(node, kind, container_id, expect=200, **fields):
    body = {"type": f"{kind}_CONTAINER", f"{kind.lower()}_container": {"container_id": container_id, **fields}}
    response = http.post_json(node.agent.address, "/slave(1)/api/v1", body)
    assert response.status == expect, response
    return response


def start(node, parent, name, **fields):
    """Returns the ID of a new nested container, and the process of its command."""
    container, file = {"value": name, "parent": parent}, node.agent.directory / name
    file.unlink(missing_ok=True)
    call(node, "LAUNCH", container, command={"value": f"echo $$ >{file}; exec sleep 1000"}, **fields)
    return container, int(eventually(file.read_text, 30))


def exit_status(node, container):
    return call(node, "WAIT", container).json()["wait_container"].get("exit_status")


def runs(pid):
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        return bool(pathlib.Path(f"/proc/{pid}/cmdline").read_bytes())
    return False


def stuck(node):
    lines = http.get(node.agent.address, "/metrics/prometheus").text.splitlines()
    return next(float(line.split()[1]) for line in lines if line.startswith("mesos_containers_stuck "))


def diagnosis(node):
    findings = http.get_json(node.agent.master, "/doctor")["findings"]
    return " ".join(line for one in findings if one["id"] == "containers_stuck" for line in one["evidence"])


def test_a_kill_survives_a_restart_that_waits_for_no_cleanup(node, tmp_path):
    outer, pid = start(node, node.parent, "outer")
    start(node, outer, "inner", container=NETWORK)
    sibling, _ = start(node, node.parent, "sibling")
    with hung(tmp_path / "DEL") as reached:
        call(node, "KILL", outer)
        reached()
        node.agent.process.kill()
        node.agent.process.wait()
        node.restart()
        call(node, "KILL", sibling)
        assert exit_status(node, sibling) == signal.SIGKILL
    assert exit_status(node, outer) == signal.SIGKILL
    assert not runs(pid)
    node.kill(node.task)


@pytest.mark.ours_only("1.11.0 waits for the plugin")
def test_kills_take_effect_while_a_plugin_hangs_and_the_blocked_launch_keeps_its_id(node, tmp_path):
    outer, pid = start(node, node.parent, "outer")
    start(node, outer, "inner", container=NETWORK)
    blocked, command = {"value": "blocked", "parent": node.parent}, {"value": f"touch {tmp_path}/ran"}
    with concurrent.futures.ThreadPoolExecutor() as pool, hung(tmp_path / "DEL"), hung(tmp_path / "ADD") as reached:
        launch = pool.submit(call, node, "LAUNCH", blocked, 400, command=command, container=NETWORK)
        reached()
        call(node, "KILL", blocked, signal=signal.SIGTERM)
        call(node, "KILL", outer)
        assert "The isolator 'network/cni' is still waiting" in launch.result().text
        assert exit_status(node, blocked) is None
        eventually(lambda: not runs(pid), 30, "the parent of the hung container is killed")
        assert "has not been cleaned up" in call(node, "LAUNCH", blocked, 400, command=command).text
        assert (tmp_path / "DEL").read_text() == "\n", "no DEL overtakes its ADD"
        assert stuck(node) >= 1
        eventually(lambda: "blocked has been isolating" in (text := diagnosis(node)) and "network 'gated'" in text, 30)
        assert "network 'gated'" in http.get(node.agent.address, "/containerizer/debug").text
    eventually(lambda: not http.get_json(node.agent.address, "/containerizer/debug")["pending"], 30)
    assert (stuck(node), (tmp_path / "DEL").read_text(), (tmp_path / "ran").exists()) == (0, "\n\n", False)
    start(node, node.parent, "blocked")


@pytest.mark.ours_only("1.11.0 answers after the cleanup")
def test_a_container_that_ended_during_an_outage_is_reported_before_its_cleanup(node, tmp_path):
    container, pid = start(node, node.parent, "ended", container=NETWORK)
    helper = int((node.agent.directory / "run/containers" / node.parent["value"] / "containers/ended/pid").read_text())
    node.agent.kill()
    os.kill(pid, signal.SIGTERM)
    eventually(lambda: not runs(helper), 30)
    with concurrent.futures.ThreadPoolExecutor() as pool, hung(tmp_path / "DEL"):
        node.restart()
        assert exit_status(node, container) == signal.SIGTERM
        removal = pool.submit(call, node, "REMOVE", container)
        never(removal.done, 0.3, "a response to REMOVE during the cleanup")
    removal.result()


@long
@pytest.mark.ours_only("1.11.0 gives up on the container, and leaves its cgroups")
@pytest.mark.skipif(bool(share.why_not()), reason=str(share.why_not()))
def test_a_process_that_is_blocked_in_a_file_system_is_cleaned_up_when_it_exits(tmp_path):
    export, path = tmp_path / "export", tmp_path / "share"
    export.mkdir()
    path.mkdir()
    # The process closes the file when it is killed, which cannot be interrupted.
    script = f"import time; file = open('{path}/file', 'w'); open('{tmp_path}/opened', 'w'); time.sleep(1000)"
    with linux_agent(isolation="cgroups/cpu,cgroups/mem,filesystem/linux,namespaces/pid", cgroups_destroy_timeout="2secs") as node:
        container, resources = {"value": "blocked"}, messages.resources(0.1, 128, 1)
        command = {"value": f': >{tmp_path}/started; until [ -e {tmp_path}/mounted ]; do sleep 0.1; done; exec {sys.executable} -c "{script}"'}
        call(node, "LAUNCH", container, command=command, resources=resources)
        helper = int((node.agent.directory / "run/containers/blocked/pid").read_text())
        eventually((tmp_path / "started").exists, 30)
        groups = f"{node.agent.flags['cgroups_root']}/blocked/"
        with contextlib.closing(share.Share(export, path, helper)) as mounted:
            (tmp_path / "mounted").touch()
            eventually((tmp_path / "opened").exists, 30)
            with mounted.hung():
                call(node, "KILL", container)
                assert exit_status(node, container) == signal.SIGKILL
                assert list(cgroups.matching(groups))
            eventually(lambda: not list(cgroups.matching(groups)), 60, "its cgroups are removed")


@long
@pytest.mark.ours_only("1.11.0 has neither the metric nor doctor")
def test_a_hung_cleanup_is_reported_until_it_returns(node, tmp_path):
    with hung(tmp_path / "DEL") as reached:
        call(node, "KILL", start(node, node.parent, "ended", container=NETWORK)[0])
        reached()
        assert not stuck(node)
        eventually(lambda: "has been cleaning up" in diagnosis(node), 90, interval=1)
        assert stuck(node) == 1
        node.agent.process.kill()
        node.agent.process.wait()
        node.restart()
        eventually(lambda: stuck(node) == 1, 90, "the earlier agent's call counts too", interval=1)
    eventually(lambda: not stuck(node) and not diagnosis(node), 30)


@pytest.mark.ours_only("1.11.0 takes the termination of the earlier container for that of the new one")
def test_a_container_with_a_reused_id_survives_a_restart(node):
    container, _ = start(node, node.parent, "reused")
    call(node, "KILL", container)
    assert exit_status(node, container) == signal.SIGKILL
    start(node, node.parent, "reused")
    node.restart()
    call(node, "KILL", container, signal=signal.SIGTERM)
    assert exit_status(node, container) == signal.SIGTERM


@pytest.mark.ours_only("1.11.0 ends every container that it does not know")
@pytest.mark.parametrize("has_record", [True, False], ids=["recorded", "older release"])
def test_containers_of_another_work_directory_end_only_with_proof_that_their_agent_is_gone(node, daemons, has_record):
    def recover(agent, **flags):
        agent.flags |= flags
        agent.start(wait=False).until(lambda: "Finished recovery" in agent.log(), 30, "has recovered")
        return agent

    def is_left_alone(agent):
        agent.kill()
        return "Leaving container" in agent.log() and "orphan container" not in agent.log() and runs(pid)

    _, pid = start(node, node.parent, "service")
    agent, runtime = node.agent, node.agent.directory / "run"
    record, moved = runtime / "containers" / node.parent["value"] / "agent", {"work_dir": agent.directory / "moved"}
    agent.kill()
    if has_record:
        origin = record.read_text()
        record.write_text(f"{agent.address} net:[1]")
        assert is_left_alone(recover(agent, **moved)), "another network namespace"
        record.write_text(origin)
    else:
        record.unlink()
    assert is_left_alone(recover(daemons(OurAgent(agent.master, {"runtime_dir": runtime})))), "another address"
    with contextlib.ExitStack() as stack:
        stack.callback(os.close, lock := os.open(agent.work_dir, os.O_RDONLY))
        fcntl.flock(lock, fcntl.LOCK_EX)
        assert is_left_alone(recover(agent, **moved)), "a locked work directory"
    recover(agent)
    eventually(lambda: not runs(pid) and not record.parent.exists(), 30, "the old containers are cleaned up")


@pytest.mark.ours_only("1.11.0 exits at once")
def test_a_restarted_agent_waits_briefly_for_its_port(node):
    node.agent.kill()
    with socket.create_server(("127.0.0.1", node.agent.port)):
        node.agent.start(wait=False)
        node.logs("to become free")
    node.logs("Re-registered with master")
    node.kill(node.task)
