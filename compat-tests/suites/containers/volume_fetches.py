"""A task fails if its archive would replace what it has written to its volume."""

import base64
import io
import pathlib
import tarfile

import pytest

from harness import cgroups, guarded
from harness.batch import Json
from harness.linux_agent import LinuxAgent
from harness.persistent_volumes import agent_with_volumes, directory_of, volume
from harness.preflight import preflight
from harness.tasks import command_task
from suites.containers.support.volume_tasks import (
    DEFAULTS,
    ISOLATORS,
    Member,
    launch_group,
    rows,
)

REASON = cgroups.why_not()
pytestmark = [
    pytest.mark.ours_only("1.11.0 overwrites a volume's files"),
    pytest.mark.skipif(bool(REASON), reason=str(REASON)),
]


def seed(site: LinuxAgent, path: str) -> list[Json]:
    archive = pathlib.Path(site.agent.directory, "seed.tar")
    archive.write_bytes(guarded.archive({f"{path}/rows": b"initial\n"}))
    return [{"value": str(archive)}]


@pytest.mark.parametrize("flags", ISOLATORS)
def test_an_archive_seeds_a_volume_and_fails_once_the_rows_differ(flags: Json) -> None:
    with agent_with_volumes(**flags) as site:

        def run(command: str, path: str, state: str) -> Json:
            more = {"user": "nobody", "uris": seed(site, path)}
            return site.reaches(site.launch(command, resources=(volume(path=path),), **more), state)

        run("true", "data", "TASK_FINISHED")
        run("echo row >>db/data/rows", "db/data", "TASK_FINISHED")
        message = run("echo row >>data/rows", "data", "TASK_FAILED")["message"]
        assert "would change 'data/rows'" in message and "let the command copy it" in message
        assert rows(site) == ["initial", "row"]


@pytest.mark.parametrize(
    "isolation", [DEFAULTS["isolation"], "filesystem/linux", "filesystem/linux,volume/sandbox_path"]
)
def test_a_task_in_a_group_keeps_its_rows(isolation: str) -> None:
    with agent_with_volumes(isolation=isolation) as site:
        (directory_of(site) / "rows").write_text("old\n")
        command = {"value": "echo row >>db/data/rows", "uris": seed(site, "db/data")}

        def member(offer: Json) -> Json:
            task: Json = command_task("db", offer, command)
            return task | {"resources": [*task["resources"], volume(path="db/data")]}

        launch_group(site, "pod", member)
        # There the volume hides the fetched files.
        is_hidden = "filesystem/linux" in isolation
        site.reaches("db", "TASK_FINISHED" if is_hidden else "TASK_FAILED")
        assert rows(site) == ["old", *["row"] * is_hidden]


def test_a_host_directory_in_the_sandbox_keeps_its_rows(tmp_path: pathlib.Path) -> None:
    (tmp_path / "rows").write_text("old\n")
    volumes = [{"mode": "RW", "container_path": "data", "host_path": str(tmp_path)}]
    with agent_with_volumes() as site:
        container = {"type": "MESOS", "volumes": volumes}
        site.run("echo row >>data/rows", container, uris=seed(site, "data"))
    assert (tmp_path / "rows").read_text() == "old\nrow\n"


def test_a_file_that_its_owner_cannot_read_is_fetched_at_each_launch() -> None:
    packed, entry = io.BytesIO(), tarfile.TarInfo("data/shadow")
    entry.mode, entry.size = 0, 4
    with tarfile.open(fileobj=packed, mode="w:gz") as archive:
        archive.addfile(entry, io.BytesIO(b"root"))
    content = base64.b64encode(packed.getvalue()).decode()
    uris = [{"value": f"data:;base64,{content}", "output_file": "app.tgz"}]

    with agent_with_volumes(**DEFAULTS) as site:
        more = {"user": "nobody", "uris": uris, "resources": (volume(),)}
        for _ in range(2):
            assert site.run("stat -c %a,%s data/shadow", **more) == "0,4\n"


def test_inline_content_works_up_to_the_stated_limit() -> None:
    with agent_with_volumes(**DEFAULTS) as site:

        def uris(size: int) -> list[Json]:
            content = base64.b64encode(b"x" * size).decode()
            return [{"value": f"data:;base64,{content}", "output_file": "file"}]

        assert site.run("wc -c <file", uris=uris(80_000)) == "80000\n"
        status = site.reaches(site.launch("true", uris=uris(100_000)), "TASK_FAILED")
        assert "may have about 128 KiB in all" in status["message"]


def test_preflight_names_the_tasks_with_a_volume_and_an_archive() -> None:
    with agent_with_volumes(**DEFAULTS) as site:
        uris = seed(site, "data")
        both = site.launch("sleep 1000", resources=(volume("a"),), uris=uris)
        others = [site.launch("sleep 1000", resources=(volume("b"),))]
        others += [site.launch("sleep 1000", uris=uris)]
        site.batch.wait([both, *others], ["TASK_RUNNING"])

        # Nothing then tells which release has started the tasks.
        site.agent.kill()
        warnings = preflight("agent", *site.agent.arguments(), status=0)["warning"]
        (warning,) = [line for line in warnings if "a fetched archive" in line]
        assert f"at the next launch of task '{both}': " in warning


def test_preflight_names_a_pod_whose_archive_reaches_its_executors_volume() -> None:
    with agent_with_volumes(**DEFAULTS) as site:
        command = {"value": "sleep 1000", "uris": seed(site, "data")}
        entrance = guarded.with_volumes(guarded.sandbox_path("PARENT", "data", "data"))

        def member(name: str, **more: Json) -> Member:
            return lambda offer: command_task(name, offer, command) | more

        launch_group(site, "enters", member("db", container=entrance), disks=[volume("a")])
        launch_group(site, "beside", member("web"), disks=[volume("b")])
        site.batch.wait(["db", "web"], ["TASK_RUNNING"])

        # Nothing then tells which release has started the tasks.
        site.agent.kill()
        warnings = preflight("agent", *site.agent.arguments(), status=0)["warning"]
        assert "at the next launch of executor 'enters': a fetched archive" in "\n".join(warnings)
