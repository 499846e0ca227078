"""Persistent volumes of Docker tasks, and of custom executors in Docker."""

import base64

import pytest

from harness import dockerd
from harness.docker_tasks import HOST_FILES, REASON, container, daemon  # noqa: F401
from harness.persistent_volumes import agent_with_volumes, directory_of, volume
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
    disks = tuple(volume(name, path) for name, path in mounted.items())
    info = container(image=image_with("filled"), parameters=[{"key": "tmpfs", "value": "/run/memory"}])
    command = "cd $MESOS_SANDBOX; " + " && ".join(f"touch {one}/row" for one in mounted.values())

    with agent_with_volumes("abcde", **FLAGS, docker=dockerd.COMMAND) as site:
        name = site.launch(command, info, resources=disks)
        site.reaches(name, "TASK_FINISHED")
        assert [one for one in "abcde" if (directory_of(site, one) / "row").exists()] == [*mounted]

        notes = stderr(site, name)
        assert [one for one in "abcde" if f"'{one}' is empty" in notes] == [*"abd"]
        assert not dockerd.calls("create") and not dockerd.calls("cp")

        for path in ("/run/memory", "/with:colon"):
            task = site.launch("true", info, resources=(volume("e", path),))
            assert f"cannot be mounted at '{path}'" in site.reaches(task, "TASK_FAILED")["message"]


def test_a_custom_executor_gets_its_own_volumes_and_fails_a_task_with_another():
    def launch(site, name, *resources):
        def operations(offer):
            framework, info = offer["framework_id"]["value"], container(volumes=HOST_FILES)
            task = custom_task(name, offer, framework, "careless_executor.py", container=info)
            task["executor"]["resources"] += [volume("a", "data"), volume("b", "/db")]
            task["resources"] += resources

            command = "cd $MESOS_SANDBOX; : >data/row; : >/db/row"
            task["data"] = base64.b64encode(command.encode()).decode()
            return [{"type": "LAUNCH", "launch": {"task_infos": [task]}}]

        site.batch.accept(operations)

    with agent_with_volumes("abc", **FLAGS) as site:
        launch(site, "t")
        site.reaches("t", "TASK_RUNNING")
        eventually((directory_of(site, "b") / "row").exists, 30, "the task has written")
        assert (directory_of(site, "a") / "row").exists()

        launch(site, "late", volume("c", "late"))
        assert "Put the volume in the ExecutorInfo" in site.reaches("late", "TASK_FAILED")["message"]

        site.restart()
        assert site.batch.states("t")[-1] == "TASK_RUNNING"

        site.batch.scheduler.call("TEARDOWN")
        site.until_idle()
        assert (directory_of(site, "a") / "row").exists()
