"""Persistent volumes of Docker tasks, and of custom executors in Docker."""

import base64

import pytest

from harness import dockerd
from harness.docker_tasks import HOST_FILES, REASON, container, daemon  # noqa: F401
from harness.persistent_volumes import agent_with_volumes, directory_of, unmounted, volume
from harness.tasks import custom_task
from harness.waiting import eventually

pytestmark = [
    pytest.mark.ours_only("1.11.0 mounts only plain names, and none for a custom executor"),
    pytest.mark.skipif(bool(REASON), reason=str(REASON)),
]
FLAGS = {"containerizers": "docker,mesos", "docker_socket": dockerd.SOCKET}


def stderr(site, executor):
    pattern = f"slaves/*/frameworks/*/executors/{executor}/runs/latest/stderr"
    return "".join(path.read_text() for path in site.agent.work_dir.glob(pattern))


def image_with(name, *changes):
    """It has a file in /srv."""
    dockerd.make_image(name, changes=changes, empty=["srv/file"])
    return name


def test_a_task_gets_its_volumes_whatever_the_image_has_there():
    # The image has nothing at /var, and an empty /tmp.
    mounted = {"a": "/var/lib/db", "b": "/tmp", "c": "db/data", "d": "/srv"}
    skipped = {"e": "/run/memory", "f": "/with:colon"}
    disks = tuple(volume(name, path) for name, path in (mounted | skipped).items())
    info = container(image=image_with("filled"), parameters=[{"key": "tmpfs", "value": "/run/memory"}])
    command = "cd $MESOS_SANDBOX; " + " && ".join(f"touch {one}/row" for one in mounted.values())

    with agent_with_volumes("abcdef", **FLAGS, docker=dockerd.COMMAND) as site:
        name = site.launch(command, info, resources=disks)
        site.reaches(name, "TASK_FINISHED")
        assert [one for one in "abcdef" if (directory_of(site, one) / "row").exists()] == [*mounted]

        notes = stderr(site, name)
        assert [one for one in "abcdef" if f"'{one}' is not mounted" in notes] == [*skipped]
        assert [one for one in "abcdef" if f"'{one}' is empty" in notes] == [*"abd"]
        assert not dockerd.calls("create") and not dockerd.calls("cp")

        (directory_of(site, "e") / "row").touch()
        refused = site.reaches(site.launch(command, info, resources=disks), "TASK_FAILED")
        assert "'e' has files, but cannot be mounted at '/run/memory'" in refused["message"]
        site.until_idle()
        assert [one for one in "abcdef" if (directory_of(site, one) / "row").exists()] == [*"abcde"]


def test_a_volume_that_the_image_declares_below_a_persistent_one_hides_no_file():
    info = container(image=image_with("declaring", 'VOLUME ["/db/data", "/exact"]'))
    disks = (volume("a", "/db"), volume("b", "/exact"))

    with agent_with_volumes(**FLAGS) as site:
        (directory_of(site, "a") / "beside").touch()
        name = site.launch("ls /db/beside && : >/exact/row && sleep 1000", info, resources=disks)
        eventually((directory_of(site, "b") / "row").exists, 60, "the task has written")
        warning = "'a' is not mounted at '/db/data', so data written there is not kept"
        assert warning in stderr(site, name) and stderr(site, name).count("not mounted") == 1
        (line,) = eventually(lambda: unmounted(site.agent.master), 60, "doctor warns")
        assert warning in line

        # Doctor reuses an agent's reply for a second.
        site.agent.kill()
        eventually(lambda: not unmounted(site.agent.master), 60, "doctor misses the agent")
        site.restart()
        (line,) = eventually(lambda: unmounted(site.agent.master), 60, "doctor still warns")
        assert warning in line
        site.kill(name)

        (directory_of(site, "a") / "data/row").touch()
        refused = site.reaches(site.launch("true", info, resources=disks), "TASK_FAILED")
        assert "cannot be mounted at '/db/data': the image declares a VOLUME" in refused["message"]


def test_a_custom_executor_gets_its_own_volumes_and_not_those_of_its_tasks():
    def operations(offer):
        framework, info = offer["framework_id"]["value"], container(volumes=HOST_FILES)
        task = custom_task("t", offer, framework, "careless_executor.py", container=info)
        task["executor"]["resources"] += [volume("a", "data"), volume("b", "/db")]
        task["resources"].append(volume("c", "late"))

        command = "cd $MESOS_SANDBOX; mkdir late; : >late/row; : >data/row; : >/db/row"
        task["data"] = base64.b64encode(command.encode()).decode()
        return [{"type": "LAUNCH", "launch": {"task_infos": [task]}}]

    with agent_with_volumes("abc", **FLAGS) as site:
        site.batch.accept(operations)
        site.reaches("t", "TASK_RUNNING")
        eventually((directory_of(site, "b") / "row").exists, 30, "the task has written")
        assert (directory_of(site, "a") / "row").exists()
        assert not (directory_of(site, "c") / "row").exists()

        warning = "'c' is not mounted at 'late', so data written there is not kept"
        assert stderr(site, "custom").count("not mounted") == 1
        assert warning in stderr(site, "custom")

        site.restart()
        (line,) = eventually(lambda: unmounted(site.agent.master), 60, "doctor warns")
        assert warning in line

        site.batch.scheduler.call("TEARDOWN")
        site.until_idle()
        assert (directory_of(site, "a") / "row").exists()
