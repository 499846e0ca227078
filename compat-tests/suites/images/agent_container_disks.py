"""Volumes on a PATH disk of an agent that has the files of a Docker container."""

import contextlib
import json
import pathlib
import tempfile

import pytest

from harness import deadline, dockerd, secured
from harness.cluster import BIN_DIR, OurMaster, plain_environment, under
from harness.docker_tasks import HOST_FILES, REASON, daemon  # noqa: F401
from harness.linux_agent import LinuxAgent
from harness.messages import scalar
from harness.persistent_volumes import unmounted, volume
from harness.waiting import eventually

pytestmark = [
    pytest.mark.ours_only("1.11.0 puts the data into the agent's container"),
    pytest.mark.skipif(bool(REASON), reason=str(REASON)),
]
ADD_ROW = "echo row >>data/rows"


@contextlib.contextmanager
def agents_container(*options):
    """Yields its root directory, and the command that enters it."""
    paths = {one["host_path"] for one in HOST_FILES} | {BIN_DIR, "/etc/passwd", "/etc/group"}
    paths |= {secured.files()} if secured.ENABLED else set()
    shared = [f"--volume={path}:{path}:ro" for path in paths]
    run = ["run", "-d", "--net=host", "--pid=host", *shared, *options]
    name = dockerd.docker(*run, dockerd.IMAGE, "sleep", "1000")
    try:
        pid = dockerd.docker("inspect", "--format={{.State.Pid}}", name)
        yield pathlib.Path(f"/proc/{pid}/root"), ["nsenter", f"--target={pid}", "--mount"]
    finally:
        dockerd.docker("rm", "-f", name)


@contextlib.contextmanager
def agent_with_disk(disk, view, enter=(), **flags):
    """Yields the agent, its volume, and the volume's file of rows below `view`."""
    source = {"type": "PATH", "path": {"root": str(disk)}}
    offered = [scalar("cpus", 4.0), scalar("mem", 1024.0)]
    offered.append(scalar("disk", 4.0, role="dev", disk={"source": source}))
    flags |= {"resources": json.dumps(offered), "executor_reregistration_timeout": "15secs"}

    with contextlib.ExitStack() as stack:
        master = OurMaster({"allocation_interval": "50ms"})
        stack.callback(master.remove)
        agent = under(*enter)(master.start().address, flags)
        stack.callback(agent.remove)
        site = LinuxAgent(agent.start())
        stack.callback(site.batch.scheduler.close)

        one, directory = volume(source=source), pathlib.Path(f"{view}{disk}/volumes/roles/dev/a")
        site.batch.accept(lambda _: [{"type": "CREATE", "create": {"volumes": [one]}}])
        eventually(directory.exists, 30, "the volume is created")
        yield site, one, directory / "rows"


@contextlib.contextmanager
def agent_in_container(disk, *options, **flags):
    with agents_container(*options) as (root, enter):
        with agent_with_disk(disk, root, enter, work_dir="/work/agent", **flags) as started:
            yield started


def add_two_rows(site, one):
    for _ in range(2):
        site.run(ADD_ROW, resources=(one,))


@pytest.fixture
def kept():
    """The option for a `/work` that outlives the container. /tmp can be in memory."""
    with tempfile.TemporaryDirectory(dir="/var/tmp") as directory:
        yield f"--volume={directory}:/work"


def test_no_task_puts_its_first_row_into_the_agents_container(kept):
    with agent_in_container("/disk", kept) as (site, one, rows):
        message = site.reaches(site.launch(ADD_ROW, resources=(one,)), "TASK_FAILED")["message"]
        assert "'/disk/volumes/roles/dev/a' is inside the agent's container" in message
        assert "-v DIR:DIR" in message and not rows.exists()

        site.run("true")


def test_a_task_that_runs_there_survives_and_is_reported_but_the_next_one_fails(kept):
    legacy = {"disabled_guards": "lasting_volumes"}
    with agent_in_container("/disk", kept, **legacy) as (site, one, rows):
        task = site.launch(f"until [ -e data/go ]; do sleep 0.1; done; {ADD_ROW}", resources=(one,))
        site.reaches(task, "TASK_RUNNING")

        site.restart(disabled_guards="")
        line = "and would be deleted with that. The next launch fails"
        eventually(lambda: line in "".join(unmounted(site.agent.master)), 90, "doctor warns")
        rows.with_name("go").touch()
        site.reaches(task, "TASK_FINISHED")
        site.reaches(site.launch(ADD_ROW, resources=(one,)), "TASK_FAILED")
        assert rows.read_text() == "row\n"


def test_a_new_root_in_a_directory_that_the_container_has_keeps_its_rows(kept, tmp_path):
    with agent_in_container("/disks/new", kept, f"--volume={tmp_path}:/disks") as (site, one, _):
        add_two_rows(site, one)
    assert (tmp_path / "new/volumes/roles/dev/a/rows").read_text() == "row\nrow\n"


@pytest.mark.parametrize("options", [[], ["--tmpfs=/work"]], ids=["layer", "memory"])
def test_a_cluster_that_keeps_nothing_has_its_volumes(options):
    with agent_in_container("/disk", *options) as (site, one, rows):
        add_two_rows(site, one)
        assert rows.read_text() == "row\nrow\n"


def test_an_agent_on_a_host_creates_a_new_root(tmp_path):
    with agent_with_disk(tmp_path / "new", "") as (site, one, rows):
        add_two_rows(site, one)
        assert rows.read_text() == "row\nrow\n"


@pytest.mark.needs("mesos-preflight")
@pytest.mark.parametrize("disk", ["/disk", "/work/disk"])
def test_preflight_in_the_agents_container_names_such_a_volume_and_its_task(kept, disk):
    legacy = {"work_dir": "/work/agent", "disabled_guards": "lasting_volumes"}
    with (
        agents_container(kept) as (root, enter),
        agent_with_disk(disk, root, enter, **legacy) as (site, one, _),
    ):

        def warnings():
            flags = [flag for flag in site.agent.arguments() if "disabled_guards" not in flag]
            command = [*enter, BIN_DIR / "mesos-preflight", "-ojson", "agent", *flags]
            found = json.loads(deadline.run(command, 60, env=plain_environment()).stdout)
            return [text for text in found["warnings"] if "inside the agent's container" in text]

        expected = int(disk == "/disk")
        eventually(lambda: len(warnings()) == expected, 60, "an idle volume is named", 0.5)

        task = site.launch("exec sleep 1000", resources=(one,))
        site.reaches(task, "TASK_RUNNING")
        assert [text.split("'")[1] for text in warnings()] == [task] * expected
        site.kill(task)
