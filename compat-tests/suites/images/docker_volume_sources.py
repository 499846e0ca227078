"""Volumes with a `source` in Docker, and volumes that Docker may not see in the sandbox."""

import os
import re
import socket

import pytest

from harness import dockerd, takeover
from harness.docker_tasks import REASON, container, daemon  # noqa: F401
from harness.linux_agent import LinuxAgent
from harness.persistent_volumes import agent_with_volumes, directory_of, unmounted, volume
from harness.waiting import eventually

pytestmark = [
    pytest.mark.ours_only("1.11.0 runs these tasks without their volumes"),
    pytest.mark.skipif(bool(REASON), reason=str(REASON)),
]
FLAGS = {"containerizers": "docker,mesos", "docker_socket": dockerd.SOCKET}
FLAGS |= {"docker_kill_orphans": "false"}
CAPABILITY = {"mount": {}, "access_mode": {"mode": "SINGLE_NODE_WRITER"}}


def with_source(kind, value, path="/data", mode="RW"):
    return {"container_path": path, "mode": mode, "source": {"type": kind, kind.lower(): value}}


def host(source, **more):
    return with_source("HOST_PATH", {"path": str(source)}, **more)


def csi(path):
    provisioning = {"volume_id": "db", "volume_capability": CAPABILITY}
    value = {"plugin_name": "disks", "static_provisioning": provisioning}
    return with_source("CSI_VOLUME", value, path)


def refusal(site, asked, **more):
    task = site.launch("echo started", container([asked]), **more)
    message = site.reaches(task, "TASK_FAILED")["message"]
    assert site.output(task) == ""
    return message


@pytest.fixture(scope="module")
def site():
    """The restriction applies only to the tasks of other users than root."""
    with agent_with_volumes("a", **FLAGS, docker_unprivileged="true") as started:
        yield started


def test_a_host_path_is_mounted_with_its_mode(site, tmp_path):
    volumes = [host(tmp_path), host(tmp_path, path="copy", mode="RO")]
    command = "echo row >/data/rows; cd $MESOS_SANDBOX/copy; cat rows; ! touch other"
    assert site.run(command, container(volumes), user="root") == "row\n"
    assert os.listdir(tmp_path) == ["rows"]


def test_a_task_runs_without_a_read_only_host_path_that_is_missing(site, tmp_path):
    volumes = [host(tmp_path / "missing", path="/bin/busybox", mode="RO")]
    assert site.run("echo started", container(volumes), user="root") == "started\n"
    assert not os.listdir(tmp_path)


def test_a_host_path_that_a_parameter_repeats_is_mounted_once(site, tmp_path):
    parameters = [{"key": "volume", "value": f"{tmp_path}:/data"}]
    site.run("touch /data/rows", container([host(tmp_path)], parameters=parameters), user="root")
    assert os.listdir(tmp_path) == ["rows"]


def test_an_unprivileged_task_gets_no_host_path_and_fails_only_if_it_would_lose_data(site, tmp_path):
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(tmp_path / "s"))
        volumes = [host(tmp_path, mode="RO"), host(tmp_path / "s", path="/socket")]
        site.run("[ ! -e /data ] && [ ! -e /socket ]", container(volumes), user="nobody")

    assert "--docker_unprivileged" in refusal(site, host(tmp_path), user="nobody")


def test_a_lasting_source_that_docker_cannot_mount_fails_its_task(site):
    assert "has no CSI volumes" in refusal(site, csi("/data"), user="root")
    assert "is not absolute" in refusal(site, host("relative"), user="root")

    mapped = with_source("SANDBOX_PATH", {"type": "SELF", "path": "data"})
    message = refusal(site, mapped, resources=(volume(),), user="root")
    assert "SANDBOX_PATH, which has persistent volume 'a'" in message

    # Without the persistent volume, nothing there would outlive the task.
    site.run("true", container([mapped]), user="root")


def test_a_second_path_through_the_mount_point_of_a_host_directory_fails_its_task(site, tmp_path):
    paths = {str(tmp_path): "data", "data": "/db"}
    volumes = [{"host_path": a, "container_path": b, "mode": "RW"} for a, b in paths.items()]
    task = site.launch("true", container(volumes), user="root")
    assert "the mount point of another volume" in site.reaches(task, "TASK_FAILED")["message"]


@pytest.mark.parametrize("first", takeover.EARLIER)
def test_doctor_names_the_sources_that_an_earlier_agent_has_ignored(daemons, tmp_path, first):
    node = takeover.Node(daemons, first, executor_reregistration_timeout="15secs", **FLAGS)
    node.scheduler.call("TEARDOWN")
    own = LinuxAgent(node.agent)

    def start(*volumes):
        task = own.launch("sleep 1000", container(volumes))
        own.reaches(task, "TASK_RUNNING")
        return task

    tasks = [start(host(tmp_path), host(tmp_path, path="/reader", mode="RO"), csi("/csi"))]
    node.replace("ours")
    own.agent = node.agent
    tasks.append(start(host(tmp_path, path="/mounted")))
    own.restart()

    eventually(lambda: len(unmounted(node.master.address)) >= 2, 60, "doctor warns")
    paths = re.findall("not mounted at '(.*?)'", " ".join(unmounted(node.master.address)))
    assert sorted(paths) == ["/csi", "/data"]
    for task in tasks:
        own.kill(task)
    own.batch.scheduler.close()


@pytest.mark.parametrize("propagation", ["private", "unchanged"])
def test_rows_are_kept_although_the_agent_cannot_tell_what_docker_sees(propagation):
    """As in a container without --pid=host, whose work directory is `rshared` or is not."""
    dockerd.make_image("declares", changes=["VOLUME /db/data"])
    prefix = ["unshare", "--pid", "--fork", "--kill-child", "--mount-proc"]
    prefix.append(f"--propagation={propagation}")

    paths = {"data": "/db", "data/part": "/part"}
    volumes = [{"host_path": a, "container_path": b, "mode": "RW"} for a, b in paths.items()]
    command = "cd $MESOS_SANDBOX; touch data/1 /db/2 /part/3 /db/data/4 && ! touch reader/5"
    disks = (volume("a"), volume("b", "reader", mode="RO"))

    with agent_with_volumes(**FLAGS, prefix=prefix) as own:
        own.run(command, container(volumes, image="declares"), resources=disks)
        top = directory_of(own)
        kept = {str(path.relative_to(top)) for path in top.rglob("[0-9]")}
        assert kept == {"1", "2", "part/3", "data/4"}
