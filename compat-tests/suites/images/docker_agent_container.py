"""An agent in a container: its executors' AppArmor profile, and saving its work directory."""

import os
import shutil
import subprocess

import pytest

from harness import compose, dockerd
from harness.docker_tasks import REASON, container, daemon, make_mesos_image  # noqa: F401
from harness.linux_agent import linux_agent
from harness.persistent_volumes import agent_with_volumes, directory_of, volume
from harness.shown_output import step

pytestmark = [
    pytest.mark.skipif(bool(REASON), reason=str(REASON)),
    pytest.mark.ours_only("1.11.0 always leaves the profile to Docker, and the guide is ours"),
]
IMAGE = "compat/mesos:1"
FLAGS = {"containerizers": "docker", "docker_socket": dockerd.SOCKET, "launcher": "posix"}
FLAGS |= {"isolation": "posix/cpu", "docker": shutil.which("docker"), "docker_mesos_image": IMAGE}
FLAGS |= {"executor_registration_timeout": "5mins"}


@pytest.fixture(scope="module", autouse=True)
def image(daemon):  # noqa: F811
    make_mesos_image(IMAGE)


def security_options(name):
    return dockerd.docker("inspect", "--format={{.HostConfig.SecurityOpt}}", name)


@pytest.mark.parametrize(
    "label, is_unconfined", [("unconfined", True), ("docker-default (enforce)", False)]
)
def test_only_an_unconfined_agent_starts_unconfined_executors(tmp_path, label, is_unconfined):
    """Docker's profile allows signals only to processes with it. The label is simulated."""
    (tmp_path / "current").write_text(f"{label}\n")
    relabel = f'mount --bind {tmp_path} /proc/$$/attr && exec "$@"'

    with linux_agent(prefix=["unshare", "--mount", "sh", "-c", relabel, "sh"], **FLAGS) as site:
        task = site.launch("sleep 1000", container())
        status = site.reaches(task, "TASK_RUNNING")
        name = f"mesos-{status['container_status']['container_id']['value']}"

        assert ("apparmor=unconfined" in security_options(f"{name}.executor")) == is_unconfined
        assert "apparmor" not in security_options(name)
        site.kill(task)
        site.until_idle()


def test_an_executor_in_a_container_gives_its_task_the_volumes_that_the_agent_adds(tmp_path):
    dockerd.make_image("declares", changes=["VOLUME /db/data"])
    source = {"type": "HOST_PATH", "host_path": {"path": str(tmp_path)}}
    volumes = [{"host_path": "data", "container_path": "/db", "mode": "RW"}]
    volumes.append({"source": source, "container_path": "/host", "mode": "RW"})

    with agent_with_volumes("a", **FLAGS) as site:
        info = container(volumes, image="declares")
        site.run("touch /db/data/rows /host/rows", info, resources=(volume(),))
        assert (directory_of(site) / "data/rows").exists() and (tmp_path / "rows").exists()


def test_the_guides_copy_of_a_directory_keeps_owners_and_links(tmp_path):
    directory = tmp_path / "work"
    fill = f"mkdir -p {directory}/db; cd {directory}; echo 1 >db/rows; chown -R 999:998 db; "
    fill += f"chmod 700 db; ln -s {directory}/db latest"
    dockerd.docker("run", "--name=old", "--net=none", dockerd.IMAGE, "sh", "-c", fill)

    settings = {"container": "old", "directory": str(directory)}
    settings["DOCKER_HOST"] = f"unix://{dockerd.SOCKET}"
    script = step(compose.GUIDE, "copy-out").script
    subprocess.run(["bash", "-eo", "pipefail", "-c", script], env=os.environ | settings, check=True)
    dockerd.docker("rm", "old")

    assert (directory / "latest/rows").read_text() == "1\n"
    assert (directory / "latest").is_symlink()
    copied = (directory / "db").stat()
    assert (copied.st_uid, copied.st_gid, copied.st_mode & 0o777) == (999, 998, 0o700)
