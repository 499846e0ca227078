"""`mesos-local` starts whatever an earlier run left, and says why when it cannot."""

import contextlib
import fcntl
import json
import os
import shutil
import signal
import socket
import subprocess

import pytest

from formats.machine import GATEWAY, own_network
from harness import http, privileges
from harness.cluster import BIN_DIR, Cluster, agent_active, plain_environment
from harness.local_cluster import as_user, local, temporary  # noqa: F401

pytestmark = [
    pytest.mark.basic,
    pytest.mark.ours_only("the oracle has no such program"),
    pytest.mark.needs("mesos-local", "mesos-execute"),
]
WEIGHTS = [{"role": "a", "weight": 2.0}]


@pytest.fixture
def earlier(local):  # noqa: F811
    """The agent of a run that set a weight and was killed."""
    cluster = local()
    assert http.post_json(cluster.address, "/api/v1", {"type": "UPDATE_WEIGHTS", "update_weights": {"weight_infos": WEIGHTS}}).status == 200
    run_task(cluster)
    agent = agent_active(cluster.address)
    cluster.kill()
    return agent


def run_task(cluster, programs=BIN_DIR, user=None):
    command = [programs / "mesos-execute", f"--master={cluster.address}", "--name=hello", "--command=true", "--resources=cpus:0.1;mem:32"]
    done = subprocess.run(command, env=plain_environment(), **as_user(user), capture_output=True, text=True, timeout=90)
    assert "TASK_FINISHED" in done.stdout, done


def test_a_second_start_resumes_the_cluster(local, earlier):  # noqa: F811
    cluster = local()
    run_task(cluster)
    assert agent_active(cluster.address)["id"] == earlier["id"]
    assert http.get_json(cluster.address, "/weights") == WEIGHTS


def test_an_agent_whose_port_is_taken_starts_with_a_new_id(local, earlier):  # noqa: F811
    with socket.create_server(("127.0.0.1", earlier["port"])):
        cluster = local()
    run_task(cluster)
    assert "with new agent IDs" in cluster.log()
    assert http.get_json(cluster.address, "/weights") == WEIGHTS


def test_changed_resources_take_effect(local, earlier):  # noqa: F811
    assert agent_active(local(resources="cpus:0.5;mem:64").address)["resources"]["cpus"] == 0.5


def test_an_agent_that_was_marked_gone_is_replaced(local, earlier):  # noqa: F811
    cluster = local()
    call = {"type": "MARK_AGENT_GONE", "mark_agent_gone": {"agent_id": {"value": earlier["id"]}}}
    with http.Connection(cluster.address) as connection:
        connection.send("POST", "/api/v1", [("Content-Type", "application/json")], json.dumps(call).encode())
        assert cluster.process.wait(60) == 1
    assert "agent 0 ended" in cluster.log()
    run_task(local())


def test_a_damaged_registry_is_moved_aside(local, earlier, temporary):  # noqa: F811
    (temporary / "mesos/work/master/replicated_log/CURRENT").write_text("damaged")
    cluster = local()
    run_task(cluster)
    (aside,) = temporary.glob("mesos/work/previous-*")
    assert str(aside) in cluster.log()
    assert (aside / "master/replicated_log/CURRENT").read_text() == "damaged"


def test_a_setting_that_fails_every_start_leaves_the_registry_in_place(local, earlier, temporary):  # noqa: F811
    (temporary / "credentials").write_text('{"credentials": [{"principal": "a", "secret": "b"}]}')
    (temporary / "wrong").write_text('{"principal": "a", "secret": "c"}')
    failed = local(wait=False, credentials=f"{temporary}/credentials", credential=f"{temporary}/wrong")
    assert failed.process.wait(90) == 1
    assert "refused authentication" in failed.log().splitlines()[-1]
    assert http.get_json(local().address, "/weights") == WEIGHTS


def test_a_second_cluster_in_the_same_directory_is_refused(local):  # noqa: F811
    first, second = local(), local(wait=False)
    assert second.process.wait(60) == 1
    assert "Another mesos-local is running" in second.log()
    run_task(first)


def test_a_cluster_that_stops_keeps_its_directory_until_its_log_is_closed(local, temporary):  # noqa: F811
    """Otherwise an immediate successor finds the log locked, and moves the cluster's state aside."""
    cluster = local()
    directory = os.open(temporary / "mesos/work", os.O_RDONLY)
    cluster.signal(signal.SIGTERM)
    fcntl.flock(directory, fcntl.LOCK_EX)
    descriptors = []
    # The descriptors of a process that has ended are only for root to list.
    with contextlib.suppress(PermissionError):
        descriptors = os.listdir(f"/proc/{cluster.process.pid}/fd")
    os.close(directory)
    assert descriptors == []


@pytest.mark.extra
@privileges.needs(privileges.USERS)
@pytest.mark.parametrize("users", [("root", "nobody"), ("nobody", "root")], ids="-".join)
def test_two_users_take_turns(local, temporary, users):  # noqa: F811
    for name in ["mesos-local", "mesos-execute", *Cluster.HELPERS]:
        shutil.copy(BIN_DIR / name, temporary)
    for user in users * 2:
        cluster = local(user=user, programs=temporary)
        run_task(cluster, temporary, user)
        cluster.signal(signal.SIGTERM)
        assert cluster.process.wait(60) == 0


@pytest.mark.extra
@privileges.needs(privileges.USERS)
def test_images_names_everything_that_is_missing(temporary):  # noqa: F811
    command = [shutil.copy(BIN_DIR / "mesos-local", temporary), "--images", "--quiet", "--ip=127.0.0.1", "--port=0", f"--work_dir={temporary}/work"]
    done = subprocess.run(command, env={"PATH": str(temporary)}, **as_user("nobody"), capture_output=True, text=True, timeout=60)
    assert done.returncode == 1
    assert all(text in done.stderr for text in ("--images needs root", "'curl'", "'tar'")), done.stderr
    assert not (temporary / "work").exists()


@pytest.mark.extra
@privileges.needs(privileges.NETWORKS)
@pytest.mark.parametrize("ip, warns", [("127.0.0.1", False), (GATEWAY, True)])
def test_an_open_address_is_reported_even_with_quiet(local, ip, warns):  # noqa: F811
    with own_network():
        log = local(ip=ip, hostname="localhost").log()
    assert ("without full authentication" in log) == warns
    assert "as root with --images" in log
