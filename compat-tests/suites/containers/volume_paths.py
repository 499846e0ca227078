"""A persistent volume is mounted where its task asked."""

import functools
import json
import pathlib
import re
import subprocess
import tarfile

import pytest

from harness import cgroups, deadline, http, plain_image, task_groups
from harness.cli import Mesos
from harness.cluster import BIN_DIR, plain_environment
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
from harness.takeover import ROOT, node  # noqa: F401
from harness.waiting import eventually
from suites.containers.support.volume_tasks import (
    DEFAULTS,
    ISOLATORS,
    SANDBOXES,
    SLEEP,
    member,
    rows,
    run_in_custom_executor,
    start_group,
    text,
    writes,
)

REASON = cgroups.why_not()
pytestmark = [
    pytest.mark.ours_only("1.11.0 mounts only plain names, and none in a group by default"),
    pytest.mark.skipif(bool(REASON), reason=str(REASON)),
]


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
        run("first", "mkdir -p db/data")
        run("db", "echo before >>db/data/rows", [volume(path="db/data")])

        site.restart()
        run("second", "echo after >>db/data/rows")
        site.kill("db")
        run("third", "echo stray >>db/data/rows")
        assert rows(site) == ["before", "after"]


@pytest.mark.parametrize(
    "flags",
    [*ISOLATORS, pytest.param({"isolation": "volume/sandbox_path"}, id="links", marks=long)],
)
def test_tasks_in_a_group_get_their_own_volumes_and_their_executors(flags):
    paths = {"a": "data", "b": "data", "c": "db/data"}
    members = [member(name, writes(name, paths[name]), [volume(name, paths[name])]) for name in "abc"]
    of_executor = with_volumes(sandbox_path("PARENT", "shared", "seen"))
    members.append(member("e", writes("e", "seen"), container=of_executor))

    with agent_with_volumes("abce", **flags) as site:
        start_group(site, "pod", *members, disks=[volume("e", "shared")])
        assert [rows(site, name) for name in "abce"] == [["a"], ["b"], ["c"], ["e"]]
        assert "Mesos:" not in text(site, "pod", "containers/*/stderr")


def test_the_default_isolators_note_the_volumes_that_a_task_in_a_group_does_not_need():
    host = {"mode": "RO", "container_path": "host", "host_path": "/etc"}
    absolute = sandbox_path("PARENT", "exchange", "/exchange")
    of_root = with_volumes(sandbox_path("PARENT", "scratch", "seen"))
    members = [
        member("ignored", writes("x", "host"), container=with_volumes(host, absolute)),
        member("own", writes("own", "data"), [volume("a")], user="nobody"),
        member("stranger", writes("x", "seen"), user="nobody", container=of_root),
    ]

    with agent_with_volumes(**DEFAULTS) as site:
        start_group(site, "pod", *members)
        assert rows(site, "a") == ["own"]

        notes = text(site, "pod", "containers/*/stderr")
        assert notes.count("it needs the isolator 'filesystem/linux'") == 2
        assert "The volume at 'seen' is not mounted: the task's user may not write" in notes
        flags = http.get_json(site.agent.address, "/flags")["flags"]
        assert flags["isolation"] == DEFAULTS["isolation"]


@pytest.mark.skipif(bool(plain_image.why_not()), reason=str(plain_image.why_not()))
def test_an_absolute_path_is_mounted_over_the_files_of_an_image(tmp_path):
    path = "/var/lib/db"
    flags = plain_image.flags(tmp_path, "disk/du")
    plain_image.write(tmp_path, "plain", f"{path[1:]}/.keep")
    with agent_with_volumes(**flags) as site:
        first = site.launch(f"ls -A {path}; echo alone >>{path}/rows", IN_IMAGE, (volume(path=path),))
        site.reaches(first, "TASK_FINISHED")
        assert site.output(first) == ""
        assert f"'a' is empty. It is mounted at '{path}', and hides" in text(site, first)

        reads = f"cat {path}/rows; ! echo more >>{path}/rows"
        second = site.launch(reads, IN_IMAGE, (volume("a", path, "RO"),))
        site.reaches(second, "TASK_FINISHED")
        assert site.output(second) == "alone\n" and "Mesos:" not in text(site, second)

        command = f"echo grouped >>{path}/rows && echo written && {SLEEP}"
        grouped = [member(one, command, [volume(one, path)], container=IN_IMAGE) for one in "ab"]
        start_group(site, "pod", *grouped)
        assert (rows(site, "a"), rows(site, "b")) == (["alone", "grouped"], ["grouped"])
        notes = text(site, "pod", "containers/*/stderr")
        assert notes.count("Mesos:") == 1 and "'b' is empty" in notes
        site.batch.wait("ab", ["TASK_RUNNING"])

        site.batch.scheduler.call("TEARDOWN")
        site.until_idle()
        assert rows(site) == ["alone", "grouped"]


def bytes_read(pid):
    return int(pathlib.Path(f"/proc/{pid}/io").read_text().split()[1])


@long
def test_the_mount_table_is_not_read_again_for_each_volume():
    names = [f"v{number}" for number in range(200)]
    disks = [volume(name, name) | {"scalar": {"value": 0.1}} for name in names]

    with agent_with_volumes() as site:
        site.batch.accept(lambda _: [{"type": "CREATE", "create": {"volumes": disks}}])
        eventually(directory_of(site, names[-1]).exists, 60, "the volumes are created")
        before = bytes_read(site.agent.process.pid)
        task = site.launch(SLEEP, resources=tuple(disks))
        site.reaches(task, "TASK_RUNNING")
        at_launch = bytes_read(site.agent.process.pid) - before
        table = len(pathlib.Path(f"/proc/{site.agent.process.pid}/mountinfo").read_bytes())

        site.restart()
        site.kill(task)
        readings = [at_launch // table, bytes_read(site.agent.process.pid) // table]
        assert max(readings) < len(names) / 3


@pytest.mark.needs("mesos-preflight")
def test_the_check_before_a_rollback_names_the_volumes_that_new_tasks_would_not_get():
    with agent_with_volumes("abc", **DEFAULTS) as site:
        start_group(site, "pod", member("t", writes("t", "data"), [volume("a")]))
        for disk in (volume("b", "db/data"), volume("c")):
            site.reaches(site.launch(SLEEP, resources=(disk,)), "TASK_RUNNING")

        def named(*options, flags=(), kind="problems"):
            own = [one for one in site.agent.arguments() if not one.startswith("--isolation")]
            arguments = [BIN_DIR / "mesos-preflight", "-ojson", *options, "agent", *own, *flags]
            done = subprocess.run(arguments, capture_output=True, env=plain_environment())
            found = json.loads(done.stdout)
            assert done.returncode == bool(options)
            texts = " ".join(found[kind])
            return sorted(re.findall(r"volume '(\w+)' is not mounted at \S+ by", texts))

        assert named() == []
        assert named("--rollback-to=1.11") == ["a", "b"]
        assert named("--rollback-to=1.11", flags=["--isolation=volume/sandbox_path"]) == ["b"]

        # An operator may stop the database before the check.
        create = {"volumes": [volume("idle", "db/data")]}
        site.batch.accept(lambda _: [{"type": "CREATE", "create": create}])
        warned = functools.partial(named, "--rollback-to=1.11", kind="warnings")
        assert eventually(warned, 60, "the idle volume is named", 1) == ["idle"]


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
