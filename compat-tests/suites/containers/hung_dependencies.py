"""A share or a volume driver that hangs delays only what uses it."""

import contextlib
import json
import os
import pathlib
import shutil
import socket
import tempfile
import time

import pytest

from harness import cgroups, guarded, http, messages
from harness.guarded import image, mapped, with_volumes
from harness.linux_agent import linux_agent
from harness.waiting import eventually, never
from suites.containers.support.share import Share, why_not

REASON = cgroups.why_not() or why_not() or (None if guarded.BUSYBOX else "not installed: busybox")
pytestmark = [pytest.mark.ours_only("Apache Mesos has no bound for each dependency"), pytest.mark.skipif(bool(REASON), reason=str(REASON))]
CALLS_PER_FILE_SYSTEM = 64
#: For this long, the agent can take a new mount for a part of the mount above it, such as /tmp.
MOUNT_TABLE_SECONDS = 2
FLAGS = {"max_concurrent_launches": 1000, "max_concurrent_fetches": 2, "isolation": f"{guarded.ISOLATORS},disk/du"}
FLAGS |= {"container_disk_watch_interval": "50ms", "enforce_container_disk_quota": "true", "executor_shutdown_grace_period": "100ms"}


def path_disk(root):
    return {"source": {"type": "PATH", "path": {"root": str(root)}}}


@pytest.fixture(scope="module")
def site():
    """Its share is a PATH disk, and has the archives of images."""
    with tempfile.TemporaryDirectory() as directory:
        os.chmod(directory, 0o755)
        export, path = pathlib.Path(directory, "export"), pathlib.Path(directory, "share")
        path.mkdir()
        reserved = messages.scalar("disk", 100, role="dev")
        resources = json.dumps([*messages.resources(64, 65536, 1000), reserved, reserved | {"disk": path_disk(path)}])
        with contextlib.ExitStack() as ending, guarded.started("linux", resources=resources, docker_registry=path, **FLAGS) as site:
            # The agent has created directories on the disk, and a mount point must be empty.
            path.rename(export)
            path.mkdir()
            site.share = ending.enter_context(contextlib.closing(Share(export, path, site.agent.process.pid)))
            time.sleep(MOUNT_TABLE_SECONDS)
            yield site


def blocked_calls(site, name="dependency"):
    return sum(file.read_text() == f"{name}\n" for file in pathlib.Path(f"/proc/{site.agent.process.pid}/task").glob("*/comm"))


def launch_all(site, tasks):
    site.accept({"type": "LAUNCH", "launch": {"task_infos": tasks}})
    return [task["name"] for task in tasks]


def shut_down(site, name):
    site.scheduler.call("SHUTDOWN", shutdown={"executor_id": {"value": name}, "agent_id": site.scheduler.offers()[0]["agent_id"]})


def destroy(site, name):
    """Returns when the container has been cleaned up."""
    runtime = site.directory / "run/containers" / site.sandbox(name).name
    assert runtime.exists()
    shut_down(site, name)
    site.end(name)
    eventually(lambda: not runtime.exists(), 30, f"the container of {name} is cleaned up")


def assert_monitoring_answers(site):
    assert http.get_json(site.agent.address, "/metrics/snapshot")["slave/registered"]
    assert isinstance(http.get_json(site.agent.address, "/monitor/statistics"), list)


@pytest.mark.parametrize("cache", [True, False])
def test_uris_on_a_hung_share_delay_no_other_fetch(site, cache):
    def fetching(directory):
        return {"value": "cat file", "uris": [{"value": f"file://{directory}/file", "cache": cache}]}

    (site.share.export / "file").write_text("remote")
    (site.directory / "file").write_text("local")
    with site.share.hung():
        killed, *waiting = launch_all(site, [site.task(fetching(site.share.path)) for _ in range(3)])
        eventually(lambda: json.dumps(http.get_json(site.agent.address, "/containerizer/debug")).count("fetcher::fetch") == 3)
        assert site.output(fetching(site.directory)) == "local"
        assert_monitoring_answers(site)
        destroy(site, killed)
    assert [site.finish(name) for name in waiting] == ["remote", "remote"]


def test_launches_beyond_the_bound_wait_without_a_thread(site):
    def on_share(number):
        (site.share.export / str(number)).mkdir()
        return site.task("true", container=with_volumes(mapped(site.share.path / str(number), "data")))

    with site.share.hung():
        blocked = launch_all(site, [on_share(number) for number in range(CALLS_PER_FILE_SYSTEM)])
        eventually(lambda: blocked_calls(site) == CALLS_PER_FILE_SYSTEM, 60)
        before = site.agent.log().count("is queued")
        killed, queued = launch_all(site, [on_share("killed"), on_share("queued")])
        eventually(lambda: site.agent.log().count("is queued") >= before + 2)
        assert site.output("echo local", container=with_volumes(mapped("/usr", "data", "RO"))) == "local"
        eventually(lambda: blocked_calls(site) == CALLS_PER_FILE_SYSTEM)
        assert_monitoring_answers(site)
        for name in blocked:
            shut_down(site, name)

        # A queued launch has no runtime directory yet.
        container = site.sandbox(killed).name
        assert container in http.get(site.agent.address, "/containerizer/debug").text
        shut_down(site, killed)
        site.end(killed)
        eventually(lambda: container not in http.get(site.agent.address, "/containerizer/debug").text, 30)
    site.finish(queued)
    assert "TASK_FINISHED" not in {site.end(name)["state"] for name in blocked}


def test_archives_of_images_on_a_hung_share_delay_no_other_launch(site):
    shutil.copy(site.directory / "plain.tar", site.share.export)
    with site.share.hung():
        names = ["plain", *(f"missing{number}" for number in range(16))]
        found, *missing = launch_all(site, [site.task("echo pulled", container=image(name)) for name in names])
        eventually(lambda: blocked_calls(site) == len(names))
        assert site.output("echo other") == "other"
    assert site.finish(found).endswith("pulled")
    assert all("Failed to find archive" in site.end(name)["message"] for name in missing)


def test_a_hung_disk_stops_no_operation_quota_or_cleanup(site):
    remote, _ = site.volume(path_disk(site.share.path), shared={})
    user = site.running(": > data/kept", disks=(remote,)).parent.parent.name
    with site.share.hung():
        waiting = site.launch("ls data", disks=(remote,), user="daemon")
        eventually(lambda: blocked_calls(site) == 1)
        local, path = site.volume(shared={})
        eventually(path.exists)
        greedy = site.launch("head -c 3000000 /dev/zero > data/file && sleep 1000", disks=(local,))
        assert site.end(greedy)["reason"] == "REASON_CONTAINER_LIMITATION_DISK"
        assert_monitoring_answers(site)
        destroy(site, user)
    assert site.finish(waiting) == "kept"


@pytest.mark.open_cluster("its clients are plain sockets")
def test_requests_for_files_of_a_hung_volume_delay_no_other_request(site):
    remote, _ = site.volume(path_disk(site.share.path))
    sandbox = site.running("echo remote > data/file && echo local > file", disks=(remote,))
    host, port = site.agent.address.split(":")
    with contextlib.ExitStack() as ending:
        with site.share.hung():
            # More than the runtime has blocking threads.
            clients = [ending.enter_context(socket.create_connection((host, int(port)), 30)) for _ in range(520)]
            for client in clients:
                client.sendall(f"GET /files/read?path={sandbox}/data/file&offset=0 HTTP/1.1\r\nHost: {host}\r\n\r\n".encode())
            assert http.get_json(site.agent.address, f"/files/read?path={sandbox}/file&offset=0")["data"] == "local\n"
            assert_monitoring_answers(site)
            eventually(lambda: blocked_calls(site, "files") == 4)
        assert {client.recv(12) for client in clients} == {b"HTTP/1.1 200"}


def test_a_mount_that_outlives_its_agent_is_unmounted_after_it_returns(tmp_path):
    calls, held = tmp_path / "calls", tmp_path / "held"
    script = f'cd {tmp_path}; : > began; while [ "$1" = mount -a -e held ]; do sleep 0.05; done; echo "$1" >> calls; pwd'
    (tmp_path / "dvdcli").write_text(f"#!/bin/sh\n{script}\n")
    (tmp_path / "dvdcli").chmod(0o755)
    volume = {"mode": "RW", "container_path": "data", "source": {"type": "DOCKER_VOLUME", "docker_volume": {"driver": "slow", "name": "one"}}}
    flags = {"isolation": "filesystem/linux,docker/volume", "docker_volume_checkpoint_dir": tmp_path / "records"}
    with linux_agent({"PATH": f"{tmp_path}:{os.environ['PATH']}"}, **flags) as node:
        held.touch()
        try:
            node.launch("true", with_volumes(volume))
            eventually((tmp_path / "began").exists)
            node.agent.process.kill()
            node.agent.process.wait()
            node.restart()
            never(calls.exists, 0.5, "an unmount during the mount")
        finally:
            held.unlink()
        eventually(lambda: calls.read_text().split() == ["mount", "unmount"])
