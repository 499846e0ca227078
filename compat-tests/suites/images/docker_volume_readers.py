"""Who can read the volume of a Docker task on an agent that links its other volumes."""

import subprocess

import pytest

from harness import dockerd
from harness.docker_tasks import REASON, container, daemon  # noqa: F401
from harness.persistent_volumes import agent_with_volumes, directory_of, volume
from harness.preflight import preflight
from harness.waiting import eventually

pytestmark = [
    pytest.mark.ours_only("on 1.11.0, every user can read a volume"),
    pytest.mark.skipif(bool(REASON), reason=str(REASON)),
]
FLAGS = {"containerizers": "docker,mesos", "docker_socket": dockerd.SOCKET, "isolation": "posix/cpu"}


def is_readable(site, name):
    command = ["cat", directory_of(site, name) / "rows"]
    return subprocess.run(command, user="bin", group="bin", extra_groups=[]).returncode == 0


def in_docker(site, command, name, user="0"):
    info = container(parameters=[{"key": "user", "value": user}])
    task = site.launch(command, info, resources=(volume(name, "/db"),))
    site.reaches(task, "TASK_FINISHED")


@pytest.mark.needs("mesos-preflight")
def test_only_docker_reaches_a_roles_volumes_until_the_first_link():
    with agent_with_volumes("ab", **FLAGS) as site:
        in_docker(site, "echo row >/db/rows", "a")
        in_docker(site, "read row </db/rows", "a", user="999")
        assert not is_readable(site, "a")

        found = preflight("--rollback-to=0.11", site.agent.process.pid, status=0)["warning"]
        assert f"`chmod 04755 {directory_of(site).parent}`" in str(found)

        site.run("echo row >data/rows", resources=(volume("b"),), user="daemon")
        assert [is_readable(site, name) for name in "ab"] == [True, False]

        # A root task does not open the other user's volume.
        in_docker(site, "read row </db/rows", "b")
        assert not is_readable(site, "b")


def test_a_docker_task_does_not_lock_out_a_linked_task_that_has_yet_to_write():
    with agent_with_volumes("ab", **FLAGS) as site:
        role = directory_of(site).parent
        site.reaches(site.launch("sleep 1000", resources=(volume("a"),)), "TASK_RUNNING")
        in_docker(site, "true", "b")
        assert role.stat().st_mode & 0o005 == 0o005

        # As Apache Mesos and earlier releases leave it.
        role.chmod(0o755)
        site.restart()
        in_docker(site, "true", "b")
        assert role.stat().st_mode & 0o005 == 0o005


@pytest.mark.needs("mesos-preflight")
def test_the_check_before_a_rollback_names_a_closed_role_that_has_no_volume_left():
    with agent_with_volumes("a", **FLAGS) as site:
        in_docker(site, "true", "a")
        site.until_idle()
        site.batch.accept(lambda _: [{"type": "DESTROY", "destroy": {"volumes": [volume()]}}])
        eventually(lambda: not directory_of(site).exists(), 60, "the volume is deleted")

        found = preflight("--rollback-to=0.11", site.agent.process.pid, status=0)["warning"]
        assert f"`chmod 04755 {directory_of(site).parent}`" in str(found)
