"""Where an agent without `--docker_store_dir` keeps its images."""

import contextlib
import pathlib
from collections.abc import Iterator

import pytest

from harness import http, plain_image
from harness.linux_agent import LinuxAgent, linux_agent
from harness.plain_image import IN_IMAGE
from harness.preflight import preflight

REASON = plain_image.why_not()
pytestmark = [
    pytest.mark.ours_only("1.11.0 always uses /tmp"),
    pytest.mark.skipif(bool(REASON), reason=str(REASON)),
]
OLD, NEW = "mesos/store/docker", "store/docker"


@contextlib.contextmanager
def agent(temporary: pathlib.Path, **more: object) -> Iterator[LinuxAgent]:
    flags = plain_image.flags(temporary) | {"executor_reregistration_timeout": "15secs"}
    del flags["docker_store_dir"]
    with linux_agent({"TMPDIR": str(temporary)}, **flags | more) as site:
        yield site


def store(site: LinuxAgent) -> pathlib.Path:
    return pathlib.Path(http.get_json(site.agent.address, "/flags")["flags"]["docker_store_dir"])


def restart_without_flag(site: LinuxAgent) -> None:
    del site.agent.flags["docker_store_dir"]
    site.restart()


def test_a_store_with_images_stays_because_they_may_have_left_their_registry(
    tmp_path: pathlib.Path,
) -> None:
    with agent(tmp_path, docker_store_dir=tmp_path / OLD) as site:
        site.run("true", IN_IMAGE)
        site.until_idle()
        (tmp_path / "plain.tar").unlink()

        restart_without_flag(site)
        site.run("true", IN_IMAGE)
        assert store(site) == tmp_path / OLD


def test_a_new_store_is_in_the_work_directory_and_a_rollback_is_told(tmp_path: pathlib.Path) -> None:
    with agent(tmp_path) as site:
        site.run("true", IN_IMAGE)
        assert store(site) == site.agent.work_dir / NEW
        assert (store(site) / "storedImages").exists()
        assert not (tmp_path / OLD).exists()

        remedy = f"--docker_store_dir={store(site)}"

        def warnings(release: str, *flags: str) -> str:
            arguments = [f"--rollback-to={release}", "agent", *site.agent.arguments(), *flags]
            return "\n".join(preflight(*arguments, status=0, TMPDIR=str(tmp_path))["warning"])

        assert remedy in warnings("1.11") and remedy in warnings("0.10")
        assert remedy not in warnings("0.10", remedy)


def test_tasks_keep_their_layers_while_the_store_changes_back_and_forth(
    tmp_path: pathlib.Path,
) -> None:
    go = "until test -e $MESOS_SANDBOX/go; do sleep 0.1; done; ls /bin/busybox"

    def start() -> str:
        name = site.launch(go, IN_IMAGE)
        site.reaches(name, "TASK_RUNNING")
        return name

    with agent(tmp_path) as site:
        tasks = [start()]
        # As an earlier release does after a rollback.
        site.restart(docker_store_dir=tmp_path / OLD)
        tasks.append(start())
        restart_without_flag(site)
        assert store(site) == tmp_path / OLD

        assert http.post_json(site.agent.address, "/api/v1", {"type": "PRUNE_IMAGES"}).status == 200
        for sandbox in site.agent.work_dir.glob("slaves/*/frameworks/*/executors/*/runs/latest"):
            (sandbox / "go").touch()
        site.batch.finish(tasks)
        site.until_idle()

        site.restart()
        assert store(site) == site.agent.work_dir / NEW
