"""A persistent volume is mounted where its task asked, or the task's stderr and doctor say why."""

import base64
import functools
import tarfile

import pytest

from harness import cgroups, deadline, http, messages, plain_image, task_groups
from harness.cli import Mesos
from harness.guarded import sandbox_path, with_volumes
from harness.long import long
from harness.persistent_volumes import (
    RESOURCES,
    agent_with_volumes,
    directory_of,
    unmounted,
    volume,
)
from harness.plain_image import IN_IMAGE
from harness.preflight import preflight
from harness.takeover import ROOT, node  # noqa: F401
from harness.tasks import command_task, custom_task
from harness.waiting import eventually

REASON = cgroups.why_not()
pytestmark = [
    pytest.mark.ours_only("1.11.0 mounts only plain names, and none in a group by default"),
    pytest.mark.skipif(bool(REASON), reason=str(REASON)),
]
DEFAULTS = {"isolation": "posix/cpu,posix/mem"}
ISOLATORS = [
    pytest.param(DEFAULTS, id="defaults"),
    pytest.param({"isolation": "filesystem/linux"}, id="linux"),
]
SLEEP = "exec sleep 1000"
SANDBOXES = "slaves/*/frameworks/*/executors"


def writes(name, path):
    return f"mkdir -p {path} && echo {name} >>{path}/rows && echo written && {SLEEP}"


def member(name, command, disks=(), user="root", **more):
    def make(offer):
        task = command_task(name, offer, {"value": command, "user": user}, **more)
        return task | {"resources": [*task["resources"], *disks]}

    return make


def start_group(site, name, *members, disks=()):
    """Returns when each member has printed `written`."""

    def operations(offer):
        resources = [*messages.resources(0.1, 32, 32, role="dev"), *disks]
        executor = {"type": "DEFAULT", "executor_id": {"value": name}, "resources": resources}
        executor["framework_id"] = offer["framework_id"]
        group = {"executor": executor, "task_group": {"tasks": [one(offer) for one in members]}}
        return [{"type": "LAUNCH_GROUP", "launch_group": group}]

    def have_written():
        site.batch.pump()
        return text(site, name, "containers/*/stdout").count("written") == len(members)

    site.batch.accept(operations)
    eventually(have_written, 60, f"the tasks of {name} have written")


def text(site, executor, file="stderr"):
    files = site.agent.work_dir.glob(f"{SANDBOXES}/{executor}/runs/latest/{file}")
    return "".join(path.read_text() for path in files)


def rows(site, name="a"):
    file = directory_of(site, name) / "rows"
    return file.read_text().split() if file.exists() else []


@pytest.mark.parametrize("flags", ISOLATORS)
def test_a_path_with_a_slash_leads_to_the_volume_also_for_an_archive(tmp_path, flags):
    (tmp_path / "db/data").mkdir(parents=True)
    (tmp_path / "db/data/seed").touch()
    with agent_with_volumes(**flags) as site:
        archive = site.agent.directory / "seed.tar"
        with tarfile.open(archive, "w") as packed:
            packed.add(tmp_path / "db", "db")

        for path in ("data/", "./data"):
            site.run(f"echo {path} >>{path}/rows", resources=(volume(path=path),), user="nobody")

        command = "echo db/data >>db/data/rows && touch db/beside"
        more = {"user": "nobody", "uris": [{"value": str(archive)}]}
        site.run(command, resources=(volume(path="db/data"),), **more)
        assert rows(site) == ["data/", "./data", "db/data"]
        assert (directory_of(site) / "seed").exists()


def launch_in_custom_executor(site, name, command, disks=()):
    def operations(offer):
        task = custom_task(name, offer, offer["framework_id"]["value"], "careless_executor.py")
        task["data"] = base64.b64encode(f"{command}; echo ran {name}".encode()).decode()
        task["resources"] += disks
        return [{"type": "LAUNCH", "launch": {"task_infos": [task]}}]

    site.batch.accept(operations)


def run_in_custom_executor(site, name, command, disks=()):
    launch_in_custom_executor(site, name, command, disks)
    site.reaches(name, "TASK_RUNNING")
    eventually(lambda: f"ran {name}" in text(site, "custom", "stdout"), 30, f"{name} has run")


def test_a_task_does_not_write_through_the_link_to_another_tasks_volume():
    """As in Apache Mesos, the second link fails, which ends the executor."""
    with agent_with_volumes(**DEFAULTS) as site:
        run_in_custom_executor(site, "first", "echo first >data/rows", [volume("a")])
        launch_in_custom_executor(site, "second", "echo second >data/rows", [volume("b")])

        (ended,) = site.batch.wait(["second"])
        assert ended["reason"] == "REASON_CONTAINER_UPDATE_FAILED"
        assert (rows(site, "a"), rows(site, "b")) == (["first"], [])


def test_a_task_that_moves_the_directory_above_its_volume_ends_no_other_task():
    with agent_with_volumes(**DEFAULTS) as site:
        run = functools.partial(run_in_custom_executor, site)
        run("sidecar", "true")
        run("db", "echo row >>db/data/rows; mv db old; ln -s old db", [volume(path="db/data")])
        site.kill("db")

        # This task starts only after the update that takes the volume away.
        run("next", "true")
        assert (site.batch.states("sidecar"), rows(site)) == (["TASK_RUNNING"], ["row"])


@pytest.mark.parametrize("flags", ISOLATORS)
def test_a_custom_executor_keeps_a_deep_volume_across_a_restart_and_then_loses_it(flags):
    with agent_with_volumes(**flags) as site:
        run = functools.partial(run_in_custom_executor, site)
        run("first", "mkdir -p db/data filled && touch filled/file")
        run("db", "echo before >>db/data/rows", [volume(path="db/data")])
        run("late", "test -e filled/file && touch filled/seen", [volume("b", "filled/")])
        assert "at 'filled/', so data written there is not kept: " in text(site, "custom")

        site.restart()
        run("second", "echo after >>db/data/rows")
        site.kill("db")
        site.kill("late")
        run("third", "echo stray >>db/data/rows; ls filled")
        assert rows(site) == ["before", "after"]
        assert "file\nseen\n" in text(site, "custom", "stdout")


@pytest.mark.parametrize(
    "flags",
    [*ISOLATORS, pytest.param({"isolation": "volume/sandbox_path"}, id="links", marks=long)],
)
def test_tasks_in_a_group_get_their_own_volumes_and_their_executors(flags):
    paths = {"a": "data", "b": "data", "c": "db/data", "d": "/tmp/no/image"}
    members = [
        member(name, writes(name, path.lstrip("/")), [volume(name, path)])
        for name, path in paths.items()
    ]
    of_executor = with_volumes(sandbox_path("PARENT", "shared", "seen"))
    members.append(member("e", writes("e", "seen"), container=of_executor))

    with agent_with_volumes("abcde", **flags) as site:
        start_group(site, "pod", *members, disks=[volume("e", "shared")])
        assert [rows(site, name) for name in "abcde"] == [["a"], ["b"], ["c"], [], ["e"]]

        warning = "'d' is not mounted at '/tmp/no/image', so data written there is not kept"
        assert text(site, "pod", "containers/*/stderr").count("not mounted") == 1
        assert warning in text(site, "pod", "containers/*/stderr")
        (line,) = eventually(lambda: unmounted(site.agent.master), 60, "doctor warns")
        assert warning in line


def test_the_default_isolators_refuse_no_volume_of_a_task_in_a_group():
    host = {"mode": "RO", "container_path": "host", "host_path": "/etc"}
    absolute = sandbox_path("PARENT", "exchange", "/exchange")
    of_root = with_volumes(sandbox_path("PARENT", "shared", "seen"))
    members = [
        member("ignored", writes("x", "host"), container=with_volumes(host, absolute)),
        member("own", writes("own", "data"), [volume("a")], user="nobody"),
        member("stranger", writes("x", "seen"), user="nobody", container=of_root),
    ]

    with agent_with_volumes(**DEFAULTS) as site:
        start_group(site, "pod", *members, disks=[volume("b", "shared")])
        assert (rows(site, "a"), rows(site, "b")) == (["own"], [])

        notes = text(site, "pod", "containers/*/stderr")
        assert notes.count("it needs the isolator 'filesystem/linux'") == 2
        assert "'b' is not mounted at 'seen'" in notes
        flags = http.get_json(site.agent.address, "/flags")["flags"]
        assert flags["isolation"] == DEFAULTS["isolation"]


@pytest.mark.skipif(bool(plain_image.why_not()), reason=str(plain_image.why_not()))
def test_an_absolute_path_is_mounted_in_an_image_unless_it_would_hide_files(tmp_path):
    path = "/var/lib/db"
    with agent_with_volumes(**plain_image.flags(tmp_path, "disk/du")) as site:
        site.run(f"echo alone >>{path}/rows", IN_IMAGE, resources=(volume(path=path),))
        reads = f"cat {path}/rows; ! echo more >>{path}/rows"
        assert site.run(reads, IN_IMAGE, resources=(volume("a", path, "RO"),)) == "alone\n"

        hiding = site.launch("ls /bin/sh", IN_IMAGE, resources=(volume("b", "/bin"),))
        site.reaches(hiding, "TASK_FINISHED")
        assert "would hide the files that are there" in text(site, hiding)

        command = f"echo grouped >>{path}/rows && echo written && {SLEEP}"
        start_group(site, "pod", member("t", command, [volume(path=path)], container=IN_IMAGE))
        assert rows(site) == ["alone", "grouped"]

        site.batch.scheduler.call("TEARDOWN")
        site.until_idle()
        assert rows(site) == ["alone", "grouped"]


@pytest.mark.needs("mesos-preflight")
def test_the_check_before_a_rollback_names_the_volumes_that_new_tasks_would_not_get():
    with agent_with_volumes("abc", **DEFAULTS) as site:
        start_group(site, "pod", member("t", writes("t", "data"), [volume("a")]))
        for disk in (volume("b", "db/data"), volume("c")):
            site.reaches(site.launch(SLEEP, resources=(disk,)), "TASK_RUNNING")

        def named(*options, flags=()):
            own = [one for one in site.agent.arguments() if not one.startswith("--isolation")]
            found = preflight(*options, "agent", *own, *flags, status=0)["warning"]
            return [line.split("'")[1] for line in found if "does not mount" in line]

        assert named() == []
        assert named("--rollback-to=0.7") == ["a", "b"]
        assert named("--rollback-to=0.7", flags=["--isolation=volume/sandbox_path"]) == ["b"]

        # An operator may stop the database before the check.
        create = {"volumes": [volume("idle", "db/data")]}
        site.batch.accept(lambda _: [{"type": "CREATE", "create": create}])
        eventually(lambda: "idle" in named("--rollback-to=0.7"), 60, "the idle volume is named", 1)


@long
@pytest.mark.needs("mesos", "mesos-migrate")
@pytest.mark.parametrize("flags", ISOLATORS)
def test_a_switch_hides_no_row_and_a_rollback_deletes_none(node, tmp_path, flags):  # noqa: F811
    flags = flags | {"launcher": "linux", "cgroups_root": ROOT, "resources": RESOURCES}
    site = node("upstream", executor_reregistration_timeout="15secs", gc_delay="2secs", **flags)
    scheduler = site.scheduler

    def owned(name, path):
        disk = volume(name, path)
        disk["disk"]["persistence"]["principal"] = "p"
        return disk

    def start(name, path):
        offer, disk = site.offer(), owned(name, path)
        task = member(name, writes(name, path), [disk])(offer)
        launch = {"type": "LAUNCH", "launch": {"task_infos": [task]}}
        create = {"type": "CREATE", "create": {"volumes": [disk]}}
        scheduler.accept([offer], [create, launch], filters={"refuse_seconds": 0.0})
        site.wait_acknowledged(scheduler.update_to(name, "TASK_RUNNING"))
        eventually(lambda: "written" in text(site, name, "stdout"), 30, f"{name} has written")

    start("old", "db/data")
    offer, disk = site.offer(), owned("grouped", "data")
    create = {"type": "CREATE", "create": {"volumes": [disk]}}
    scheduler.accept([offer], [create], filters={"refuse_seconds": 0.0})
    task = member("grouped", writes("grouped", "data"), [disk])
    task_groups.launch(scheduler, task, executor_id="pod", offers=[site.offer()])
    site.wait_acknowledged(scheduler.update_to("grouped", "TASK_RUNNING"))

    environment = Mesos(tmp_path, site.master.address).environment
    plan = deadline.run(["mesos", "migrate", "plan"], 120, env=environment)
    assert "'old' is not mounted at 'db/data'" in " ".join(plan.stdout.decode().split())

    site.replace("ours")
    expected = ["'old'"] if "linux" in flags["isolation"] else ["'grouped'", "'old'"]

    def named():
        lines = [line for line in unmounted(site.master.address) if "started without it" in line]
        return sorted(line.split("Persistent volume ")[1].split()[0] for line in lines)

    eventually(lambda: named() == expected, 90, "doctor names the volumes")
    assert text(site, "old", "db/data/rows") == "old\n"

    start("new", "db/data")
    site.replace("upstream")
    (sandbox,) = site.agent.work_dir.glob(f"{SANDBOXES}/new/runs/latest")
    sandbox = sandbox.resolve()
    assert (sandbox / "db/data/rows").read_text() == "new\n"

    site.tear_down()
    eventually(lambda: not sandbox.exists(), 60, "Apache Mesos has deleted the sandbox")
    assert rows(site, "new") == ["new"]
