"""A `VOLUME` of a Docker image that meets a persistent volume in the sandbox, or through a link."""

import pytest

from harness import dockerd
from harness.docker_tasks import REASON, container, daemon  # noqa: F401
from harness.long import long
from harness.persistent_volumes import agent_with_volumes, directory_of, volume
from harness.waiting import eventually

pytestmark = [
    pytest.mark.ours_only("1.11.0 runs these tasks without their data"),
    pytest.mark.skipif(bool(REASON), reason=str(REASON)),
]
FLAGS = {"containerizers": "docker,mesos", "docker_socket": dockerd.SOCKET}
SANDBOX = "/mnt/mesos/sandbox"
ROWS = "1\n2\n3\n"
#: While that file exists, the agent's `docker inspect` fails, and is logged there.
REFUSING = """#!/bin/sh
if [ -e {refused} ] && [ "$3" = inspect ] && grep -q mesos-agent /proc/$PPID/cmdline; then
    echo "$@" >>{refused}
    exit 1
fi
exec docker "$@"
"""
#: A command waits while a file with its name is in that directory, and is logged there.
HOLDING = """#!/bin/sh
[ ! -e {held}/$3 ] || echo "$@" >>{held}/log
while [ -e {held}/$3 ]; do sleep 0.1; done
exec docker "$@"
"""

#: The volume's path, the image's VOLUME, and the image's links.
BACKED = {
    "path-is-link": ("/data", "/var/lib/db", {"data": "var/lib/db"}),
    "link-above-path": ("/srv/db", "/var/lib/db", {"srv": "/var/lib"}),
    "link-above-part": ("/data", "/var/lib/db/sub", {"data": "/var/lib/db"}),
    "volume-is-link": ("/db", "/var/lib/db", {"var/lib/db": "/db"}),
    "sandbox": ("data", f"{SANDBOX}/data/", {}),
    "sandbox-below": ("data", f"{SANDBOX}/data/sub", {}),
    "link-to-sandbox": ("data", "/var/lib/db/data", {"var/lib/db/data": f"{SANDBOX}/data"}),
}
#: The VOLUME is above the volume, so no directory of the volume can take its place.
COVERED = {
    "link-into-volume": ("/data", "/var/lib/db", {"data": "/var/lib/db/main"}),
    "sandbox-above": ("db/data", f"{SANDBOX}/db", {}),
}
SPARED = {
    "elsewhere": ("/data", "/var/lib/logs", {"data": "/var/lib/db"}),
    "mounted-earlier": ("/var/lib/db", "/data", {"data": "/var/lib/db"}),
    "above": ("/var/lib/db", "/var", {}),
    "beside-in-sandbox": ("data", f"{SANDBOX}/data2", {}),
    "sandbox-itself": ("data", SANDBOX, {}),
    "link-below-path": ("/db", "/var/log", {"db/log": "/var/log"}),
    "ordinary": ("data", "/var/lib/postgresql/data", {}),
}


@pytest.fixture(scope="module")
def site():
    with agent_with_volumes("a", **FLAGS, docker=dockerd.COMMAND) as started:
        yield started


def image(name, declared, links):
    changes = [f'VOLUME ["{declared}"]']
    dockerd.make_image(name, changes=changes, links=links.items())
    return name


def rows_in(site):
    """Makes the volume's only file."""
    site.until_idle()
    rows = directory_of(site) / "sub/rows"
    rows.parent.mkdir(exist_ok=True)
    rows.write_text(ROWS)
    return rows


def add_row(path):
    return f"cd $MESOS_SANDBOX; mkdir -p {path}/sub; echo 4 >>{path}/sub/rows; cat {path}/sub/rows"


def await_no_unused_container():
    eventually(lambda: not dockerd.names("--filter", "status=created"), 60, "it is removed")


@pytest.mark.parametrize("name", COVERED)
def test_a_task_fails_if_docker_would_hide_its_rows(site, name):
    path, declared, links = COVERED[name]
    info, rows = container(image=image(name, declared, links)), rows_in(site)

    task = site.launch(add_row(path), info, resources=(volume("a", path),))
    message = site.reaches(task, "TASK_FAILED")["message"]
    assert f"cannot be mounted at '{declared}'" in message
    assert "the image declares a VOLUME" in message
    assert rows.read_text() == ROWS
    await_no_unused_container()


@pytest.mark.parametrize("name", BACKED | SPARED)
def test_a_task_finds_its_rows_in_or_beside_a_declared_volume(site, name):
    path, declared, links = (BACKED | SPARED)[name]
    info, rows = container(image=image(name, declared, links)), rows_in(site)

    assert site.run(add_row(path), info, resources=(volume("a", path),)) == ROWS + "4\n"
    assert rows.read_text() == ROWS + "4\n"


@pytest.mark.parametrize("name", ["link-into-volume", "link-to-sandbox"])
def test_the_declared_path_is_the_remedy(site, name):
    path, declared, links = (COVERED | BACKED)[name]
    info, rows = container(image=image(name, declared, links)), rows_in(site)

    assert site.run(add_row(declared), info, resources=(volume("a", declared),)) == ROWS + "4\n"
    assert rows.read_text() == ROWS + "4\n"


def test_a_volume_of_the_task_replaces_the_declared_one_without_a_look_into_the_image(site):
    path, declared, links = BACKED["sandbox"]
    bound = {"host_path": path, "container_path": declared, "mode": "RW"}
    info, rows = container([bound], image=image("bound", declared, links)), rows_in(site)
    looks = len(dockerd.calls("create"))

    assert site.run(add_row(path), info, resources=(volume("a", path),)) == ROWS + "4\n"
    assert rows.read_text() == ROWS + "4\n"
    assert len(dockerd.calls("create")) == looks


def test_an_empty_volume_that_is_covered_fails_its_task_too(site):
    path, declared, links = COVERED["link-into-volume"]
    info = container(image=image("empty", declared, links))
    rows_in(site).unlink()

    task = site.launch("true", info, resources=(volume("a", path),))
    assert "the image declares a VOLUME" in site.reaches(task, "TASK_FAILED")["message"]


def test_a_client_without_the_socket_needs_the_guard_off_for_a_persistent_volume(tmp_path):
    wrapper = tmp_path / "docker"
    wrapper.write_text(f'#!/bin/sh\nshift 2\nexec docker -H unix://{dockerd.SOCKET} "$@"\n')
    wrapper.chmod(0o755)
    path, declared, links = SPARED["elsewhere"]
    info = container(image=image("unread", declared, links))

    flags = FLAGS | {"docker": wrapper, "docker_socket": tmp_path / "missing"}
    with agent_with_volumes("a", **flags) as own:
        rows = rows_in(own)
        task = own.launch(add_row(path), info, resources=(volume("a", path),))
        message = own.reaches(task, "TASK_FAILED")["message"]
        assert str(tmp_path / "missing") in message and "may hide" in message

        own.until_idle()
        own.restart(disabled_guards="lasting_volumes")
        task = own.launch(add_row(path), info, resources=(volume("a", path),))
        own.reaches(task, "TASK_FINISHED")
        assert rows.read_text() == ROWS + "4\n"

        runs = f"slaves/*/frameworks/*/executors/{task}/runs/latest"
        (stderr,) = own.agent.work_dir.glob(f"{runs}/stderr")
        assert "cannot read the image's symbolic links" in stderr.read_text()


def test_a_slow_look_into_the_image_fails_no_launch(tmp_path):
    wrapper, held = tmp_path / "docker", tmp_path / "held"
    wrapper.write_text(HOLDING.format(held=held))
    wrapper.chmod(0o755)
    held.mkdir()
    path, declared, links = SPARED["ordinary"]
    info = container(image=image("slow", declared, links))

    flags = FLAGS | {"docker": wrapper, "executor_registration_timeout": "10secs"}
    with agent_with_volumes("a", **flags) as own:
        rows = rows_in(own)
        for command in ("create", "pull", "rm"):
            (held / command).touch()
        task = own.launch(add_row(path), info, resources=(volume("a", path),))
        eventually((held / "log").exists, 60, "the agent looks into the image")

        # A later launch shows that the timeout has passed.
        assert "did not register" in own.refusal(container(image="absent"))

        (held / "create").unlink()
        own.reaches(task, "TASK_FINISHED")
        assert rows.read_text() == ROWS + "4\n"

        (held / "rm").unlink()
        await_no_unused_container()


@long
def test_a_restarted_agent_stops_asking_about_a_container_that_has_ended(tmp_path):
    wrapper, refused = tmp_path / "docker", tmp_path / "refused"
    wrapper.write_text(REFUSING.format(refused=refused))
    wrapper.chmod(0o755)

    with agent_with_volumes(**FLAGS, docker=wrapper) as own:
        tasks = [own.launch("sleep 1000", container(), resources=(volume(one),)) for one in "ab"]
        found = [own.reaches(task, "TASK_RUNNING")["container_status"] for task in tasks]
        ended, running = (status["container_id"]["value"] for status in found)

        refused.touch()
        own.restart()
        eventually(lambda: ended in refused.read_text(), 60, "the agent asks")
        own.kill(tasks[0])

        def await_retries(count):
            goal = refused.read_text().count(running) + count
            eventually(lambda: refused.read_text().count(running) >= goal, 90, "the agent retries")

        await_retries(1)
        before = refused.read_text().count(ended)
        await_retries(2)
        assert refused.read_text().count(ended) == before
        own.kill(tasks[1])
