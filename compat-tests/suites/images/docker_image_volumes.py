"""A `VOLUME` of a Docker image that meets a persistent volume in the sandbox, or through a link."""

import pytest

from harness import dockerd
from harness.docker_tasks import REASON, container, daemon  # noqa: F401
from harness.persistent_volumes import agent_with_volumes, directory_of, unmounted, volume
from harness.waiting import eventually

pytestmark = [
    pytest.mark.ours_only("1.11.0 runs these tasks without their data"),
    pytest.mark.skipif(bool(REASON), reason=str(REASON)),
]
FLAGS = {"containerizers": "docker,mesos", "docker_socket": dockerd.SOCKET}
SANDBOX = "/mnt/mesos/sandbox"
ROWS = "1\n2\n3\n"

#: The volume's path, the image's VOLUME, and the image's links.
COVERED = {
    "path-is-link": ("/data", "/var/lib/db", {"data": "var/lib/db"}),
    "link-above-path": ("/srv/db", "/var/lib/db", {"srv": "/var/lib"}),
    "link-into-volume": ("/data", "/var/lib/db", {"data": "/var/lib/db/main"}),
    "link-above-part": ("/data", "/var/lib/db/sub", {"data": "/var/lib/db"}),
    "volume-is-link": ("/db", "/var/lib/db", {"var/lib/db": "/db"}),
    "sandbox": ("data", f"{SANDBOX}/data/", {}),
    "sandbox-above": ("db/data", f"{SANDBOX}/db", {}),
    "sandbox-below": ("data", f"{SANDBOX}/data/sub", {}),
    "link-to-sandbox": ("data", "/var/lib/db/data", {"var/lib/db/data": f"{SANDBOX}/data"}),
}
SPARED = {
    "elsewhere": ("/data", "/var/lib/logs", {"data": "/var/lib/db"}),
    "mounted-earlier": ("/var/lib/db", "/data", {"data": "/var/lib/db"}),
    "above": ("/var/lib/db", "/var", {}),
    "beside-in-sandbox": ("data", f"{SANDBOX}/data2", {}),
    "sandbox-itself": ("data", SANDBOX, {}),
    "link-below-path": ("/db", "/var/log", {"db/log": "/var/log"}),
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


@pytest.mark.parametrize("name", COVERED)
def test_a_task_fails_if_docker_would_hide_its_rows(site, name):
    path, declared, links = COVERED[name]
    info, rows = container(image=image(name, declared, links)), rows_in(site)

    task = site.launch(add_row(path), info, resources=(volume("a", path),))
    message = site.reaches(task, "TASK_FAILED")["message"]
    assert f"'a' has files, but cannot be mounted at '{declared.rstrip('/')}'" in message
    assert "the image declares a VOLUME" in message
    assert rows.read_text() == ROWS
    assert not dockerd.names("--filter", "status=created")


@pytest.mark.parametrize("name", SPARED)
def test_a_task_finds_its_rows_beside_another_volume(site, name):
    path, declared, links = SPARED[name]
    info, rows = container(image=image(name, declared, links)), rows_in(site)

    assert site.run(add_row(path), info, resources=(volume("a", path),)) == ROWS + "4\n"
    assert rows.read_text() == ROWS + "4\n"


@pytest.mark.parametrize("name", ["path-is-link", "link-to-sandbox"])
def test_the_declared_path_is_the_remedy(site, name):
    path, declared, links = COVERED[name]
    info, rows = container(image=image(name, declared, links)), rows_in(site)

    assert site.run(add_row(declared), info, resources=(volume("a", declared),)) == ROWS + "4\n"
    assert rows.read_text() == ROWS + "4\n"


def test_a_volume_of_the_task_replaces_the_declared_one_without_a_look_into_the_image(site):
    path, declared, links = COVERED["sandbox"]
    bound = {"host_path": path, "container_path": declared, "mode": "RW"}
    info, rows = container([bound], image=image("bound", declared, links)), rows_in(site)
    looks = len(dockerd.calls("create"))

    assert site.run(add_row(path), info, resources=(volume("a", path),)) == ROWS + "4\n"
    assert rows.read_text() == ROWS + "4\n"
    assert len(dockerd.calls("create")) == looks


def test_an_empty_volume_that_is_covered_has_a_warning_also_after_a_restart(site):
    path, declared, links = COVERED["path-is-link"]
    info = container(image=image("empty", declared, links))
    rows_in(site).unlink()

    task = site.launch("sleep 1000", info, resources=(volume("a", path),))
    site.reaches(task, "TASK_RUNNING")
    (line,) = eventually(lambda: unmounted(site.agent.master), 60, "doctor warns")
    assert f"'a' is not mounted at '{declared}'" in line

    # Doctor reuses an agent's reply for a second.
    site.agent.kill()
    eventually(lambda: not unmounted(site.agent.master), 60, "doctor misses the agent")
    site.restart()
    assert eventually(lambda: unmounted(site.agent.master), 60, "doctor still warns") == [line]
    site.kill(task)
