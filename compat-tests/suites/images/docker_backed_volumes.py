"""An image's `VOLUME` below a Docker task's volume: the task keeps its rows there, or fails."""

import base64
import contextlib
import re
import subprocess

import pytest

from harness import dockerd, takeover
from harness.batch import Batch
from harness.docker_tasks import HOST_FILES, REASON, container, daemon  # noqa: F401
from harness.linux_agent import LinuxAgent
from harness.persistent_volumes import (
    RESOURCES,
    agent_with_volumes,
    directory_of,
    unmounted,
    volume,
)
from harness.tasks import custom_task
from harness.v1_scheduler import capabilities
from harness.waiting import eventually

pytestmark = [
    pytest.mark.ours_only("1.11.0 puts the rows into an anonymous volume"),
    pytest.mark.skipif(bool(REASON), reason=str(REASON)),
]
FLAGS = {"containerizers": "docker,mesos", "docker_socket": dockerd.SOCKET}
FLAGS |= {"docker_kill_orphans": "false"}  # several agents share the daemon
IMAGE, SEEDED = "declares:1", "declares:2"
ADD_ROW = "echo row >>/db/data/rows"
COVERED = "the image declares a VOLUME there"
#: While that file exists, Docker refuses the agent's calls that the file names. No registry exists.
REFUSING = """#!/bin/sh
if grep -qsx -- "$3" {refused} && grep -q mesos-agent /proc/$PPID/cmdline; then
    echo "Error response from daemon: try again" >&2
    exit 1
fi
[ "$3" = pull ] || exec docker "$@"
"""


@pytest.fixture(scope="module", autouse=True)
def image(daemon):  # noqa: F811
    """User 999 owns /db/data. It is empty in `IMAGE`, and has the file `seed` in `SEEDED`."""
    make = "mkdir -p /db/data; chown 999:70 /db/data; chmod 2770 /db/data"
    for name, command in ((IMAGE, make), (SEEDED, f"{make}; echo image >/db/data/seed")):
        dockerd.docker("run", "--name=filled", "--net=none", dockerd.IMAGE, "sh", "-c", command)
        dockerd.docker("commit", "--change=VOLUME /db/data", "filled", name)
        dockerd.docker("rm", "filled")


def mapping(source, path="/db", mode="RW"):
    return {"host_path": str(source), "container_path": path, "mode": mode}


def declaring(*volumes, image=IMAGE, **parameters):
    listed = [{"key": key, "value": value} for key, value in parameters.items()]
    return container(volumes, image=image, parameters=listed)


def stderr(site, executor):
    pattern = f"slaves/*/frameworks/*/executors/{executor}/runs/latest/stderr"
    return "".join(path.read_text() for path in site.agent.work_dir.glob(pattern))


def refusal(site, info, *resources):
    """The message of a task that fails before its command starts."""
    task = site.launch("echo started", info, resources=resources)
    message = site.reaches(task, "TASK_FAILED")["message"]
    assert site.output(task) == ""
    return message


@pytest.fixture(scope="module")
def site(image):
    """Each case has volumes of its own."""
    with agent_with_volumes("abcdefghijklm", **FLAGS, docker_remove_delay="1ms") as started:
        yield started


def test_an_empty_directory_gets_the_images_owner_and_mode_and_one_with_files_keeps_its_own(site):
    command = "stat -c %u:%g:%a /db/data; touch /db/data/rows; chmod 700 /db/data; chmod g-s /db/data"
    info = declaring(mapping("data"), user="999")
    outputs = [site.run(command, info, resources=(volume("a"),)) for _ in range(2)]
    assert outputs == ["999:70:2770\n", "999:70:700\n"]
    assert not unmounted(site.agent.master)


@pytest.mark.parametrize(
    ("name", "path", "volumes"),
    [
        pytest.param("j", "state", [mapping("state")], id="mapped"),
        pytest.param("k", "/db", [], id="absolute"),
    ],
)
def test_an_image_with_files_fails_and_its_status_names_the_mapping_that_keeps_the_rows(
    site, name, path, volumes
):
    disk, seeded = volume(name, path), declaring(*volumes, image=SEEDED)
    assert "--disabled_guards=lasting_volumes" in refusal(site, seeded, disk)
    assert not any(directory_of(site, name).iterdir())

    site.run(ADD_ROW, declaring(*volumes), resources=(disk,))
    message = refusal(site, seeded, disk)
    assert f"{COVERED}, and has files in it" in message

    pairs = re.findall(r"host_path '(.*?)' and container_path '(.*?)'", message)
    renamed = re.findall(r"container_path to '(.*?)'", message) or [path]
    advised = declaring(*volumes, *(mapping(*pair) for pair in pairs), image=SEEDED)
    assert site.run("cat /db/data/*", advised, resources=(volume(name, *renamed),)) == "row\n"


@pytest.mark.parametrize(
    ("name", "path", "volumes"),
    [
        pytest.param("l", "data", [mapping("data")], id="mapped"),
        pytest.param("m", "/db", [], id="absolute"),
    ],
)
def test_the_advised_parameter_gives_a_task_the_files_of_its_image(site, name, path, volumes):
    message = refusal(site, declaring(*volumes, image=SEEDED), volume(name, path))
    assert "parameter volume=/db/data " in message

    first = message.partition("To keep the data there")[0]
    pairs = re.findall(r"host_path '(.*?)' and container_path '(.*?)'", first)
    renamed = re.findall(r"container_path to '(.*?)'", first) or [path]
    info = declaring(*volumes, *(mapping(*pair) for pair in pairs), image=SEEDED, volume="/db/data")
    assert site.run("cat /db/data/seed", info, resources=(volume(name, *renamed),)) == "image\n"


@pytest.mark.parametrize(
    ("name", "path", "volumes", "part"),
    [
        pytest.param("b", "pgdata", [mapping("pgdata")], "data", id="mapped"),
        pytest.param("c", "pgdata", [mapping("./pgdata/x/")], "x/data", id="mapped-directory"),
        pytest.param("d", "top/data", [mapping("top")], "", id="mapped-parent"),
        pytest.param("e", "/db", [], "data", id="absolute"),
    ],
)
def test_rows_survive_a_relaunch_and_the_removal_of_all_containers(site, name, path, volumes, part):
    directory = directory_of(site, name) / part
    others = set(dockerd.names())
    for _ in range(2):
        site.run(ADD_ROW, declaring(*volumes), resources=(volume(name, path),))

    eventually(lambda: set(dockerd.names()) <= others, 60, "the agent has removed its containers")
    dockerd.docker("volume", "prune", "--force")
    assert {file.name: file.read_text() for file in directory.iterdir()} == {"rows": "row\nrow\n"}


def test_an_unprivileged_task_gets_the_directory_for_its_own_user():
    with agent_with_volumes("a", **FLAGS, docker_unprivileged="true") as own:
        own.run(ADD_ROW, declaring(), resources=(volume("a", "/db"),), user="nobody")
        assert (directory_of(own) / "data").owner() == "nobody"

        # Such a task may have neither a host path nor the parameter `volume`.
        seeded = declaring(image=SEEDED)
        task = own.launch("true", seeded, resources=(volume("a", "/db"),), user="nobody")
        message = own.reaches(task, "TASK_FAILED")["message"]
        ((path, part),) = re.findall(r"at exactly '(.*?)', so move .* directory '(.*?)'", message)
        (directory_of(own) / part / "rows").rename(directory_of(own) / "rows")
        disk = volume("a", path)
        assert own.run("cat /db/data/rows", seeded, resources=(disk,), user="nobody") == "row\n"


def test_a_link_in_the_volume_is_not_followed(site, tmp_path):
    (directory_of(site, "f") / "data").symlink_to(tmp_path)
    message = refusal(site, declaring(), volume("f", "/db"))
    assert COVERED in message and "is a symbolic link" in message
    assert not any(tmp_path.iterdir())


def test_a_comma_in_the_directory_is_refused(site):
    message = refusal(site, declaring(mapping("data/a,readonly")), volume("g"))
    assert COVERED in message and "has a comma" in message


def test_a_volume_that_another_container_has_is_not_backed(site):
    orphan = site.agent.work_dir / "slaves/old/frameworks/f/executors/e/runs/orphan/data"
    orphan.mkdir(parents=True)
    subprocess.run(["mount", "--bind", directory_of(site, "h"), orphan], check=True)
    try:
        message = refusal(site, declaring(mapping("data")), volume("h"))
    finally:
        subprocess.run(["umount", orphan], check=True)
    assert f"another container has the volume mounted at '{orphan}'" in message


def test_a_shared_volume_fails_a_writer_and_no_reader():
    def shared(mode):
        return volume("s", mode=mode) | {"shared": {}}

    sharing = capabilities("MULTI_ROLE", "RESERVATION_REFINEMENT", "SHARED_RESOURCES")
    with agent_with_volumes("a", **FLAGS) as own:
        own.batch.scheduler.call("TEARDOWN")
        own.batch = Batch(own.agent.master, "sharing", capabilities=sharing)
        own.batch.accept(lambda _: [{"type": "CREATE", "create": {"volumes": [shared("RW")]}}])
        eventually(directory_of(own, "s").exists, 30, "the volume is created")
        (directory_of(own, "s") / "data").mkdir()

        assert "the volume is shared" in refusal(own, declaring(mapping("data")), shared("RW"))
        own.run("true", declaring(mapping("data")), resources=(shared("RO"),))


def test_nothing_is_backed_or_refused_below_a_read_only_mount(site, tmp_path):
    for directory in (tmp_path, directory_of(site, "i")):
        (directory / "data").mkdir()

    site.run(ADD_ROW, declaring(mapping(tmp_path, mode="RO")))
    site.run(ADD_ROW, declaring(mapping("data", mode="RO")), resources=(volume("i"),))
    assert not [*tmp_path.rglob("rows"), *directory_of(site, "i").rglob("rows")]


def test_a_covered_host_directory_or_driver_volume_fails_its_task(site, tmp_path):
    named = {"type": "DOCKER_VOLUME", "docker_volume": {"name": "pg", "driver": "local"}}
    host = {"type": "HOST_PATH", "host_path": {"path": str(tmp_path)}}
    of_driver, of_host = ({"container_path": "/db", "mode": "RW", "source": one} for one in (named, host))

    message = refusal(site, declaring(of_driver))
    assert COVERED in message and "'/db/data'" in message and "exactly that path" in message
    assert "--disabled_guards=lasting_volumes" in message

    for info in (declaring(mapping(tmp_path)), declaring(volume=f"{tmp_path}:/db"), declaring(of_host)):
        message = refusal(site, info)
        assert message.index("tmpfs=/db/data") < message.index(f"host_path '{tmp_path}/data'")
        assert "unprotects databases on host directories" in message
        assert "--disabled_guards=covered_host_paths" in message


@contextlib.contextmanager
def mounted(path, *how):
    path.mkdir(parents=True)
    subprocess.run(["mount", *how, path], check=True)
    try:
        yield path
    finally:
        subprocess.run(["umount", path], check=True)


def test_a_volume_may_cover_a_host_path_that_is_itself_in_memory(site, tmp_path):
    (tmp_path / "disk").mkdir()
    with mounted(tmp_path / "run", "-t", "tmpfs", "none") as memory:
        site.run(ADD_ROW, declaring(mapping(memory)))
        with mounted(memory / "on-disk/data", "--bind", tmp_path / "disk"):
            assert COVERED in refusal(site, declaring(mapping(memory / "on-disk")))

    with mounted(tmp_path / "root/data", "-t", "tmpfs", "none"):
        site.run(ADD_ROW, declaring(mapping(tmp_path / "root")))


def test_the_guard_of_host_paths_switches_off_no_other_refusal(tmp_path):
    with agent_with_volumes("a", **FLAGS, disabled_guards="covered_host_paths") as own:
        own.run(ADD_ROW, declaring(mapping(tmp_path)))
        assert COVERED in refusal(own, declaring(mapping("data"), image=SEEDED), volume())


def test_doctor_and_the_last_status_name_a_volume_that_stays_empty_beside_the_images():
    with agent_with_volumes("abc", **FLAGS) as own:
        commands = {"a": ADD_ROW, "b": f"{ADD_ROW}; touch $MESOS_SANDBOX/data/rows", "c": "true"}
        tasks = {
            name: own.launch(f"{command}; echo ready; exec sleep 1000", declaring(), (volume(name),))
            for name, command in commands.items()
        }
        for task in tasks.values():
            own.reaches(task, "TASK_RUNNING")
        eventually(lambda: all(map(own.output, tasks.values())), 60, "all have written")

        mismatch = "'a' at 'data' is empty, and Docker deletes the files in the image's VOLUME"
        (line,) = eventually(lambda: unmounted(own.agent.master, "volumes_unused"), 60, "it warns")
        assert f"task {tasks['a']}: Persistent volume {mismatch} '/db/data'" in line

        for name, task in tasks.items():
            own.kill(task)
            assert ("is empty" in own.batch.statuses[task][-1]["message"]) == (name == "a")


def test_a_volume_at_the_declared_path_or_around_it_spares_a_host_directory(site, tmp_path):
    site.run(ADD_ROW, declaring(mapping(tmp_path), mapping(tmp_path / "data", "/db/data")))
    assert (tmp_path / "data/rows").read_text() == "row\n"

    site.run(ADD_ROW, declaring(mapping(tmp_path), tmpfs="/db/data"))
    site.run(ADD_ROW, declaring(mapping("scratch")))
    assert (tmp_path / "data/rows").read_text() == "row\n"


def launch_in_executor(site, name, source):
    def operations(offer):
        info = declaring(*HOST_FILES, mapping(source))
        framework = offer["framework_id"]["value"]
        task = custom_task(name, offer, framework, "careless_executor.py", container=info)
        task["executor"]["resources"].append(volume())
        task["data"] = base64.b64encode(ADD_ROW.encode()).decode()
        return [{"type": "LAUNCH", "launch": {"task_infos": [task]}}]

    site.batch.accept(operations)


def test_a_custom_executor_keeps_its_rows():
    with agent_with_volumes("a", **FLAGS) as own:
        launch_in_executor(own, "t", "data")
        own.reaches("t", "TASK_RUNNING")
        eventually((directory_of(own) / "data/rows").exists, 60, "the task has written")
        own.batch.scheduler.call("TEARDOWN")
        own.until_idle()


def test_a_recovered_executor_without_backing_keeps_its_task_and_gets_no_other():
    with agent_with_volumes("a", **FLAGS, disabled_guards="lasting_volumes") as own:
        launch_in_executor(own, "old", "data/with,comma")
        own.reaches("old", "TASK_RUNNING")

        del own.agent.flags["disabled_guards"]
        own.restart()
        eventually(lambda: "docker cp" in str(unmounted(own.agent.master)), 60, "doctor warns")
        launch_in_executor(own, "new", "data/with,comma")
        assert "anonymous volume" in own.reaches("new", "TASK_FAILED")["message"]
        assert own.batch.states("old")[-1] == "TASK_RUNNING"

        own.batch.scheduler.call("TEARDOWN")
        own.until_idle()


@pytest.mark.parametrize("call", ["create", "inspect"])
def test_a_refused_look_at_the_image_fails_only_a_task_with_a_persistent_volume(tmp_path, call):
    wrapper, refused = tmp_path / "docker", tmp_path / "refused"
    wrapper.write_text(REFUSING.format(refused=refused))
    wrapper.chmod(0o755)
    refused.write_text(f"{call}\n")

    with agent_with_volumes("a", **FLAGS, docker=wrapper) as own:
        message = refusal(own, declaring(mapping("data", "/other")), volume())
        assert "may hide a persistent volume" in message and "try again" in message

        task = own.launch("true", declaring(mapping(tmp_path, "/other")))
        own.reaches(task, "TASK_FINISHED")
        assert "If a VOLUME of the image hides" in stderr(own, task)
        own.run("true", declaring())


def test_without_the_guard_a_covered_task_runs_with_warnings(tmp_path):
    flags = FLAGS | {"disabled_guards": "lasting_volumes"}
    with agent_with_volumes("a", **flags) as own:
        task = own.launch("sleep 1000", declaring(mapping(tmp_path)))
        own.reaches(task, "TASK_RUNNING")
        (line,) = eventually(lambda: unmounted(own.agent.master), 60, "doctor warns")
        assert COVERED in line and COVERED in stderr(own, task)
        own.kill(task)

        own.run(ADD_ROW, declaring(mapping("data")), resources=(volume(),))
        assert (directory_of(own) / "data/rows").read_text() == "row\n"


@pytest.mark.parametrize("first", takeover.EARLIER)
def test_doctor_names_the_tasks_that_an_earlier_agent_started_without_backing(
    daemons, tmp_path, first
):
    flags = FLAGS | {"resources": RESOURCES}
    node = takeover.Node(daemons, first, executor_reregistration_timeout="15secs", **flags)
    node.scheduler.call("TEARDOWN")
    own = LinuxAgent(node.agent)
    create = {"volumes": [volume(name) for name in "abc"]}
    own.batch.accept(lambda _: [{"type": "CREATE", "create": create}])

    tasks = {}

    def start(info, *resources):
        command = f"{ADD_ROW}; cat /db/data/rows; exec sleep 1000"
        task = own.launch(command, info, resources=resources)
        status = own.reaches(task, "TASK_RUNNING")
        eventually(lambda: own.output(task), 60, "the task has written")
        name = f"mesos-{status['container_status']['container_id']['value']}"
        tasks[name] = task
        return name

    mapped = start(declaring(mapping("data")), volume("a"))
    on_host = start(declaring(mapping(tmp_path)))
    exact = start(declaring(mapping("data", "/db/data")), volume("b"))
    asked = start(declaring(mapping(tmp_path), volume="/db/data"))

    node.replace("ours")
    own.agent = node.agent
    backed = start(declaring(mapping("data")), volume("c"))
    own.restart()

    def warnings():
        lines = unmounted(node.master.address)
        return len(lines) >= 2 and "\n".join(lines)

    text = eventually(warnings, 60, "doctor warns")
    assert text.count("docker cp") == 2 and "'a' is not mounted at '/db/data'" in text
    for name in (mapped, on_host):
        (line,) = [one for one in text.splitlines() if f"'docker cp -a {name}:/db/data " in one]
        assert re.search(rf"\b{tasks[name]}\b", line)
    assert {mapped, on_host, exact, asked, backed} <= set(dockerd.names("--filter", "status=running"))
    assert not any((directory_of(own) / "data").iterdir())

    # Doctor's remedy.
    dockerd.docker("cp", "-a", f"{mapped}:/db/data", str(directory_of(own)))
    dockerd.docker("kill", mapped, on_host, exact, asked, backed)
    own.until_idle()
    assert own.run("cat /db/data/rows", declaring(mapping("data")), resources=(volume(),)) == "row\n"
    own.batch.scheduler.close()
