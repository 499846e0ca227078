"""A task fails if its persistent volume cannot be mounted. Other tasks go on."""

import functools
import shutil

import pytest

from harness import cgroups
from harness.batch import Batch
from harness.guarded import sandbox_path, with_volumes
from harness.persistent_volumes import agent_with_volumes, directory_of, unmounted, volume
from harness.v1_scheduler import capabilities
from harness.waiting import eventually
from suites.containers.support.volume_tasks import (
    DEFAULTS,
    ISOLATORS,
    LEGACY,
    SLEEP,
    await_command,
    in_custom_executor,
    launch_group,
    launch_together,
    member,
    rows,
    run_in_custom_executor,
    start_group,
    text,
    writes,
)

REASON = cgroups.why_not()
pytestmark = [
    pytest.mark.ours_only("1.11.0 runs these tasks without their volumes, or ends their executor"),
    pytest.mark.skipif(bool(REASON), reason=str(REASON)),
]
NO_IMAGE = "an absolute path needs a container image. Use a relative container_path"


def fill(site, name="a"):
    (directory_of(site, name) / "rows").write_text("stored\n")


def refusal(site, name):
    return site.reaches(name, "TASK_FAILED")["message"]


def refusal_in_custom_executor(site, name, disk):
    launch_together(site, in_custom_executor(name, "true", [disk]))
    return refusal(site, name)


def test_an_empty_volume_that_cannot_be_mounted_fails_its_task(tmp_path):
    disks = (volume(path=str(tmp_path)),)
    with agent_with_volumes(**DEFAULTS) as site:
        message = refusal(site, site.launch(f"touch {tmp_path}/ran", resources=disks))
        assert f"'a' cannot be mounted at '{tmp_path}': {NO_IMAGE}" in message
        assert "--disabled_guards=lasting_volumes" in message
        assert not (tmp_path / "ran").exists() and not unmounted(site.agent.master)


@pytest.mark.parametrize("flags", ISOLATORS)
def test_a_refusal_leaves_the_executor_its_tasks_and_its_files(flags):
    with agent_with_volumes("abc", **flags) as site:
        run = functools.partial(run_in_custom_executor, site)
        refuse = functools.partial(refusal_in_custom_executor, site)
        fill(site, "a")

        # The executor's first task is refused, and the one that came with it runs.
        prepare = "mkdir -p db/data && echo left >db/data/file && echo left >plain"
        tasks = [in_custom_executor("first", "true", [volume("a", "/db")])]
        launch_together(site, *tasks, in_custom_executor("sidecar", prepare))
        assert NO_IMAGE in refusal(site, "first")
        await_command(site, "sidecar")

        assert "would hide the files that are there" in refuse("deep", volume("a", "db/data"))
        assert "'c' cannot be mounted at 'plain': a file" in refuse("empty", volume("c", "plain"))

        run("owner", "echo owner >>data/rows", [volume("a")])
        assert "another volume is at that path" in refuse("twin", volume("b"))

        run("last", "cat db/data/file plain")
        assert "left\nleft\n" in text(site, "custom", "stdout")
        assert "Mesos:" not in text(site, "custom") and not unmounted(site.agent.master)
        assert (rows(site, "a"), rows(site, "b")) == (["stored", "owner"], [])
        assert site.batch.states("sidecar") == site.batch.states("owner") == ["TASK_RUNNING"]


def test_an_executor_whose_only_task_is_refused_ends():
    with agent_with_volumes(**DEFAULTS) as site:
        assert NO_IMAGE in refusal_in_custom_executor(site, "only", volume("a", "/db"))
        site.until_idle()


@pytest.mark.parametrize("flags", ISOLATORS)
def test_a_volume_without_its_directory_is_not_created_at_a_launch(flags):
    with agent_with_volumes(**flags) as site:
        site.run("true", resources=(volume(),))
        shutil.rmtree(directory_of(site))
        missing = f"its directory '{directory_of(site)}' is missing"
        assert missing in refusal(site, site.launch("true", resources=(volume(),)))

        run_in_custom_executor(site, "sidecar", "true")
        assert missing in refusal_in_custom_executor(site, "later", volume())

        launch_group(site, "pod", member("db", "true", [volume()]), member("web", SLEEP))
        assert missing in refusal(site, "db")
        assert "Task 'db' of the same group was refused" in refusal(site, "web")
        assert site.batch.states("sidecar") == ["TASK_RUNNING"] and not directory_of(site).exists()


def test_a_sidecar_that_cannot_write_reads_the_volume_and_is_reported():
    shared = with_volumes(sandbox_path("PARENT", "shared", "data"))
    warning = "user cannot write to persistent volume 'a' at 'data'"
    with agent_with_volumes(**DEFAULTS) as site:
        fill(site)
        command = f"cat data/rows && ! touch data/new && echo written && {SLEEP}"
        sidecar = member("sidecar", command, user="nobody", container=shared)
        database = member("db", writes("db", "data"), container=shared)
        start_group(site, "pod", sidecar, database, disks=[volume("a", "shared")])
        site.batch.wait(["db", "sidecar"], ["TASK_RUNNING"])

        assert "stored\n" in text(site, "pod", "containers/*/stdout")
        assert text(site, "pod", "containers/*/stderr").count(warning) == 1
        assert rows(site) == ["stored", "db"] and not (directory_of(site) / "new").exists()

        def assert_reported():
            lines = functools.partial(unmounted, site.agent.master, "volumes_unwritable")
            (line,) = eventually(lines, 60, "doctor warns")
            assert warning in line and not unmounted(site.agent.master)

        assert_reported()
        site.restart()
        assert_reported()
        site.batch.pump()
        assert site.batch.states("db")[-1] == site.batch.states("sidecar")[-1] == "TASK_RUNNING"


def test_the_rules_apply_to_a_volume_below_a_parent_volume():
    whole = sandbox_path("PARENT", ".", "pod")
    with agent_with_volumes("abc", **DEFAULTS) as site:

        def stranger(name, disks=()):
            command = writes(name, "pod/shared")
            return member(name, command, disks, user="nobody", container=with_volumes(whole))

        # This task has its own volume, although it lacks its executor's sandbox.
        fill(site, "b")
        start_group(site, "own", stranger("owner", [volume("b")]))

        start_group(site, "empty", stranger("first"), disks=[volume("c", "shared")])
        assert rows(site, "c") == ["first"]

        fill(site)
        command = f"grep stored pod/shared/rows && echo written && {SLEEP}"
        reader = member("second", command, user="nobody", container=with_volumes(whole))
        start_group(site, "filled", reader, disks=[volume("a", "shared")])
        notes = text(site, "filled", "containers/*/stderr")
        assert "cannot write to persistent volume 'a' at 'pod/shared'" in notes


def test_the_remedy_for_mixed_users_works_with_a_volume_that_has_files():
    shared = with_volumes(sandbox_path("PARENT", "shared", "data"))
    flags = {"isolation": "filesystem/linux,volume/sandbox_path", "volume_gid_range": "[9000-9100]"}
    with agent_with_volumes(**flags) as site:
        fill(site)
        command = f"cat data/rows >data/copy && echo written && {SLEEP}"
        stranger = member("stranger", command, user="nobody", container=shared)
        start_group(site, "pod", stranger, disks=[volume("a", "shared")])
        assert (directory_of(site) / "copy").read_text() == "stored\n"


def test_a_group_with_an_absolute_path_and_no_image_fails_as_on_apache_mesos(tmp_path):
    with agent_with_volumes() as site:
        disk = volume(path=str(tmp_path))
        launch_group(site, "pod", member("db", writes("db", tmp_path), [disk]))
        assert f"'a' cannot be mounted at '{tmp_path}': {NO_IMAGE}" in refusal(site, "db")
        assert not (tmp_path / "rows").exists()


def test_tasks_that_share_a_volume_at_two_paths_find_it_or_fail():
    def shared(path):
        return volume("s", path) | {"shared": {}}

    sharing = capabilities("MULTI_ROLE", "RESERVATION_REFINEMENT", "SHARED_RESOURCES")
    with agent_with_volumes(**DEFAULTS) as site:
        site.batch.scheduler.call("TEARDOWN")
        site.batch = Batch(site.agent.master, "sharing", capabilities=sharing)
        site.batch.accept(lambda _: [{"type": "CREATE", "create": {"volumes": [shared("x")]}}])
        eventually(directory_of(site, "s").exists, 30, "the volume is created")
        fill(site, "s")

        tasks = [in_custom_executor(one, f"echo {one} >>{one}/rows", [shared(one)]) for one in "xy"]
        launch_together(site, *tasks)
        await_command(site, "x")
        assert "with this shared volume at another path" in refusal(site, "y")

        run_in_custom_executor(site, "again", "echo again >>y/rows", [shared("y")])
        assert rows(site, "s") == ["stored", "x", "again"]


def assert_survives_restarts(site, names, count):
    for _ in range(count):
        # Doctor reuses an agent's reply for a second.
        site.agent.kill()
        eventually(lambda: not unmounted(site.agent.master), 60, "doctor misses the agent")
        site.restart()
        eventually(lambda: len(unmounted(site.agent.master)) == len(names), 90, "doctor warns")

    run_in_custom_executor(site, "next", "true")
    assert {state for name in names for state in site.batch.states(name)} <= {
        "TASK_STARTING",
        "TASK_RUNNING",
    }


def start_without_volumes(site):
    """Returns the names of a command task, a custom executor's task and a task in a group."""
    alone = site.launch(SLEEP, resources=(volume("a", "/db"),))
    site.reaches(alone, "TASK_RUNNING")
    run_in_custom_executor(site, "first", "mkdir -p db/data && touch db/data/file")
    run_in_custom_executor(site, "later", "true", [volume("b", "db/data")])

    absolute = with_volumes(sandbox_path("PARENT", "shared", "/db"))
    grouped = member("grouped", f"echo written && {SLEEP}", container=absolute)
    start_group(site, "pod", grouped, disks=[volume("c", "shared")])
    return [alone, "later", "grouped"]


def test_tasks_that_run_without_their_volumes_are_warned_named_and_never_ended():
    with agent_with_volumes("abc", **DEFAULTS, **LEGACY) as site:
        names = start_without_volumes(site)
        notes = [text(site, names[0]), text(site, "custom"), text(site, "pod", "containers/*/stderr")]
        assert [one.count("so data written there is not kept") for one in notes] == [1, 1, 1]

        site.agent.flags["disabled_guards"] = ""
        assert_survives_restarts(site, names, 1)
        lines = unmounted(site.agent.master)
        for name, outcome in zip(names, ["fails", "starts without that data", "fails"], strict=True):
            (line,) = [one for one in lines if f", task {name}: " in one]
            assert f"The next launch {outcome}" in line


def test_a_new_task_gets_no_volume_through_an_executor_that_lacks_it():
    def in_executor(name):
        def make(offer):
            task = in_custom_executor(name, "true")(offer)
            task["executor"]["resources"].append(volume("a", "/db"))
            return task

        return make

    def in_group(name, *volumes):
        task = member(name, SLEEP, container=with_volumes(*volumes))
        launch_group(site, "pod", task, disks=[volume("b", "stdout/db")])

    with agent_with_volumes(**DEFAULTS, **LEGACY) as site:
        launch_together(site, in_executor("old"))
        in_group("old-member")
        site.batch.wait(["old", "old-member"], ["TASK_RUNNING"])
        site.restart(disabled_guards="")

        launch_together(site, in_executor("new"))
        assert NO_IMAGE in refusal(site, "new")
        in_group("new-member", sandbox_path("PARENT", "stdout/db", "data"))
        assert "'b' cannot be mounted at 'data'" in refusal(site, "new-member")

        in_group("other-member")
        site.reaches("other-member", "TASK_RUNNING")
        assert site.batch.states("old")[-1] == site.batch.states("old-member")[-1] == "TASK_RUNNING"
