"""Which users can read and write a persistent volume: those of its pod, readers, and strangers."""

import json
import pathlib
import pwd
import subprocess
import tempfile

import pytest

from harness import cgroups, messages, plain_image
from harness.batch import Batch
from harness.guarded import mapped, sandbox_path, with_volumes
from harness.linux_agent import linux_agent
from harness.persistent_volumes import agent_with_volumes, directory_of, unmounted, volume
from harness.v1_scheduler import capabilities
from harness.waiting import eventually
from suites.containers.support.volume_tasks import (
    DEFAULTS,
    ISOLATORS,
    SLEEP,
    launch_group,
    member,
    rows,
    run_in_custom_executor,
    start_group,
    text,
)

REASON = cgroups.why_not()
pytestmark = [
    pytest.mark.ours_only("1.11.0 changes no volume for a pod's users, and protects no link"),
    pytest.mark.skipif(bool(REASON), reason=str(REASON)),
]
POSTGRES = max(pathlib.Path("/usr/lib/postgresql").glob("*/bin/postgres"), default=None)
LINKS = {"isolation": "volume/sandbox_path"}
DAEMON = {"user": "daemon", "group": "daemon", "extra_groups": []}
COMMON = [volume("a", "shared")]
WRITABLE = "is writable, although its mode is RO. A read-only volume needs the isolators"


def in_pod(name, user, command, path="shared", mode="RW", **more):
    """Has its executor's volume at `data`."""
    container = with_volumes(sandbox_path("PARENT", path, "data") | {"mode": mode})
    line = f"{command} && echo written && {SLEEP}"
    return member(name, line, user=user, container=container, **more)


def end(site, *names):
    """Ends a pod, and waits until its executor has given the volume back."""
    site.batch.scheduler.kill(names[0], site.agent.registered_with_master())
    site.batch.wait(names)
    site.until_idle()


def owner(path):
    return pwd.getpwuid(path.stat().st_uid).pw_name


def can_read(user, path):
    done = subprocess.run(["cat", path], user=user, group=pwd.getpwnam(user).pw_gid, extra_groups=[])
    return done.returncode == 0


def change_framework(site, **info):
    site.batch.scheduler.call("TEARDOWN")
    site.batch = Batch(site.agent.master, "other", **info)


@pytest.mark.parametrize("flags", [*ISOLATORS, pytest.param(LINKS, id="links")])
def test_the_first_writer_gets_an_empty_volume_and_the_later_ones_may_write(flags):
    with agent_with_volumes(**flags) as site:
        tasks = [
            in_pod("reader", "sys", "ls data/", mode="RO"),
            in_pod("init", "root", "touch data/init"),
            in_pod("db", "nobody", "touch data/db"),
            in_pod("sidecar", "daemon", "touch data/sidecar"),
            in_pod("part", "bin", "touch data/own", path="shared/part"),
        ]
        start_group(site, "pod", *tasks, disks=COMMON)

        top = directory_of(site)
        assert [owner(top), owner(top / "part")] == ["nobody", "bin"]
        assert [owner(top / one) for one in ("db", "sidecar")] == ["nobody", "daemon"]
        assert "Mesos:" not in text(site, "pod", "containers/*/stderr")

        # The volume has files now.
        late = in_pod("late", "games", "cat data/db && ! touch data/late")
        launch_group(site, "pod", late, disks=COMMON)
        output = "containers/*/stdout"
        eventually(lambda: text(site, "pod", output).count("written") == 6, 60, "late has read")
        assert owner(top) == "nobody"


def test_a_sidecar_takes_no_directory_from_a_database():
    with agent_with_volumes(**DEFAULTS) as site:
        change_framework(site, user="nobody")
        sidecar = in_pod("sidecar", "daemon", "touch data/sidecar")
        start_group(site, "pod", sidecar, in_pod("db", "nobody", "touch data/db"), disks=COMMON)
        assert owner(directory_of(site)) == "nobody"

        # An operator has prepared this volume for a database that starts as root.
        change_framework(site)
        subprocess.run(["chown", "bin", directory_of(site, "b")], check=True)
        database = in_pod("mysql", "root", "true")
        start_group(site, "next", sidecar, database, disks=[volume("b", "shared")])
        assert owner(directory_of(site, "b")) == "bin"


def test_an_empty_volume_passes_from_an_earlier_pods_user_to_the_next():
    with agent_with_volumes(**DEFAULTS) as site:
        start_group(site, "one", in_pod("old", "daemon", "true"), disks=COMMON)
        end(site, "old")
        start_group(site, "two", in_pod("new", "nobody", "touch data/rows"), disks=COMMON)
        assert owner(directory_of(site)) == "nobody"
        assert not can_read("daemon", directory_of(site) / "rows")


@pytest.fixture
def root():
    """That of a MOUNT disk. Only root can reach `tmp_path`."""
    with tempfile.TemporaryDirectory() as name:
        subprocess.run(["mount", "--bind", name, name], check=True)
        pathlib.Path(name).chmod(0o755)
        yield pathlib.Path(name)
        subprocess.run(["umount", "--lazy", name], check=True)


def mount_disk(root):
    """The agent's resources, and the argument of CREATE for a volume on that disk."""
    source = {"type": "MOUNT", "mount": {"root": str(root)}}
    disk = messages.scalar("disk", 1.0, role="dev", disk={"source": source})
    resources = json.dumps([*messages.resources(8, 8192, 1000), disk])
    return resources, {"volumes": [volume("a", "shared", source=source)]}


def test_a_task_fails_while_its_mount_disk_is_not_mounted(root):
    resources, volumes = mount_disk(root)
    with linux_agent(resources=resources, **DEFAULTS) as site:
        site.batch.accept(lambda _: [{"type": "CREATE", "create": volumes}])
        site.run("echo row >shared/rows", resources=volumes["volumes"])

        subprocess.run(["umount", "--lazy", root], check=True)
        try:
            name = site.launch("echo lost >>shared/rows", resources=volumes["volumes"])
            (status,) = site.batch.wait([name])
        finally:
            subprocess.run(["mount", "--bind", root, root], check=True)
        assert status["state"] == "TASK_FAILED"
        assert f"its disk '{root}' is not mounted" in status["message"]
        assert site.run("cat shared/rows", resources=volumes["volumes"]) == "row\n"


def test_the_writers_of_a_destroyed_volume_cannot_write_to_its_mount_disk(root):
    resources, volumes = mount_disk(root)

    def may_write():
        return subprocess.run(["test", "-w", "."], cwd=root, **DAEMON).returncode == 0

    with linux_agent(resources=resources, **DEFAULTS) as site:
        site.batch.accept(lambda _: [{"type": "CREATE", "create": volumes}])
        tasks = in_pod("db", "nobody", "touch data/rows"), in_pod("sidecar", "daemon", "true")
        start_group(site, "pod", *tasks, disks=volumes["volumes"])
        assert may_write()

        end(site, "db", "sidecar")
        site.batch.accept(lambda _: [{"type": "DESTROY", "destroy": volumes}])
        eventually(lambda: not (root / "rows").exists(), 60, "the disk is empty")
        assert not may_write()

        # The next volume's root task can switch to any user.
        site.batch.accept(lambda _: [{"type": "CREATE", "create": volumes}])
        site.run("touch shared/rows", resources=volumes["volumes"])
        assert can_read("bin", root / "rows")


def test_a_shared_volume_is_linked_and_keeps_its_owner_and_mode():
    shared = volume("s", "shared") | {"shared": {}}
    with agent_with_volumes(**DEFAULTS) as site:
        sharing = capabilities("MULTI_ROLE", "RESERVATION_REFINEMENT", "SHARED_RESOURCES")
        change_framework(site, capabilities=sharing)
        site.batch.accept(lambda _: [{"type": "CREATE", "create": {"volumes": [shared]}}])
        eventually(directory_of(site, "s").exists, 30, "the volume is created")

        task = in_pod("db", "nobody", "test -L data && ! touch data/rows")
        start_group(site, "pod", task, disks=[shared])
        found = directory_of(site, "s").stat()
        assert (found.st_uid, found.st_mode & 0o7777) == (0, 0o755)
        (line,) = eventually(lambda: unmounted(site.agent.master, "volumes_unwritable"), 60)
        assert ", task db: " in line


@pytest.mark.skipif(not POSTGRES, reason="not installed: postgresql")
@pytest.mark.parametrize("executor_user", ["root", "daemon"])
def test_postgresql_keeps_its_rows_in_a_pod_with_a_user(executor_user):
    initdb = f"{POSTGRES.with_name('initdb')} --no-sync --no-locale --wal-segsize=1 data/"

    def database(name, *statements):
        start = f"(test -e data/PG_VERSION || {initdb}) >&2"
        script = f"printf '%s\\n' {' '.join(map(repr, statements))}"
        return in_pod(name, "nobody", f"{start} && {script} | {POSTGRES} --single -D data/ postgres")

    with agent_with_volumes(**DEFAULTS) as site:
        change_framework(site, user=executor_user)
        fill = "CREATE TABLE t AS SELECT generate_series(1, 30)"
        start_group(site, "one", database("db1", fill), in_pod("side1", "bin", "true"), disks=COMMON)
        end(site, "db1", "side1")

        count = database("db2", "SELECT count(*) FROM t")
        start_group(site, "two", in_pod("side2", "bin", "true"), count, disks=COMMON)
        assert 'count = "30"' in text(site, "two", "containers/*/stdout")


def test_a_range_of_groups_still_opens_a_volume_that_a_pod_has_got():
    with agent_with_volumes(**DEFAULTS) as site:
        tasks = [in_pod("db", "nobody", "touch data/db"), in_pod("sidecar", "daemon", "true")]
        start_group(site, "one", *tasks, disks=COMMON)
        end(site, "db", "sidecar")

        site.restart(isolation="filesystem/linux", volume_gid_range="[9000-9100]")
        start_group(site, "two", in_pod("late", "bin", "touch data/late"), disks=COMMON)
        assert owner(directory_of(site) / "late") == "bin"


def test_a_volume_is_closed_only_when_roots_empty_directory_goes_to_another_user():
    with agent_with_volumes("abcdef", **DEFAULTS) as site:
        (directory_of(site, "b") / "rows").touch()
        (directory_of(site, "b") / "rows").chmod(0o666)
        directory_of(site, "c").chmod(0o777)

        def is_open_after_use(name, user="daemon"):
            site.run("echo row >>data/rows", resources=(volume(name),), user=user)
            return can_read("nobody", directory_of(site, name) / "rows")

        assert list(map(is_open_after_use, "abc")) == [False, True, True]
        assert [is_open_after_use(name, "root") for name in "ad"] == [False, True]

        # The next task's user gets the volume, as on Apache Mesos.
        assert site.run("cat data/rows", resources=(volume(),), user="bin") == "row\nrow\n"
        assert not can_read("nobody", directory_of(site) / "rows")

        # The operator opens a volume that is still empty.
        site.run("true", resources=(volume("e"),), user="daemon")
        directory_of(site, "e").chmod(0o755)
        assert is_open_after_use("e")

        site.restart(disabled_guards="private_directories")
        assert list(map(is_open_after_use, "af")) == [True, True]


def test_a_task_that_drops_root_enters_its_volume_also_if_0_11_has_closed_that():
    drop = "setpriv --reuid=daemon --regid=daemon --clear-groups"
    command = f"mkdir data/db && chown daemon . data/db && {drop} touch data/db/rows"
    with agent_with_volumes("abcd", **DEFAULTS) as site:
        directory_of(site, "b").chmod(0o4750)
        for name in "ab":
            site.run(command, resources=(volume(name),))
            assert owner(directory_of(site, name) / "db/rows") == "daemon"

        own = member("own", f"{command} && echo written && {SLEEP}", [volume("d")])
        tasks = in_pod("sidecar", "nobody", "true"), in_pod("db", "root", command), own
        start_group(site, "pod", *tasks, disks=[volume("c", "shared")])
        assert [owner(directory_of(site, name) / "db/rows") for name in "cd"] == ["daemon"] * 2
        assert can_read("bin", directory_of(site, "c") / "db/rows")


@pytest.mark.skipif(bool(plain_image.why_not()), reason=str(plain_image.why_not()))
def test_an_image_that_switches_to_its_own_user_reads_a_volume_that_was_closed(tmp_path):
    with agent_with_volumes(**DEFAULTS) as site:
        site.run("echo row >data/rows", resources=(volume(),), user="nobody")
        site.run("echo row >data/rows && chmod 00750 data/", resources=(volume("b"),))

        site.restart(**plain_image.flags(tmp_path))
        volumes = [mapped("data", "/db"), mapped("/etc/passwd", "/etc/passwd", "RO")]
        container = plain_image.IN_IMAGE | {"volumes": volumes}
        command = "/bin/busybox start-stop-daemon -S -c 1:1 -x /bin/cat -- /db/rows"
        assert site.run(command, container, resources=(volume(),)) == "row\n"

        # PostgreSQL does not start if its own mode is widened.
        site.run("true", container, resources=(volume("b"),))
        assert directory_of(site, "b").stat().st_mode & 0o7777 == 0o750


@pytest.mark.parametrize(
    "flags",
    [
        *ISOLATORS,
        pytest.param(LINKS, id="links"),
        pytest.param(DEFAULTS | {"launcher": "posix"}, id="posix"),
    ],
)
def test_a_reader_cannot_delete_rows_and_its_neighbor_still_writes(flags):
    attempt = "grep -q row data/rows && ! rm data/rows && ! touch data/new"
    check = {"type": "COMMAND", "command": {"value": "grep -q row data/rows"}}
    check |= {"delay_seconds": 0, "interval_seconds": 1}
    with agent_with_volumes(**flags) as site:
        for name in "ab":
            site.run("echo row >data/rows", resources=(volume(name),))
        site.run(attempt, resources=(volume(mode="RO"),))

        tasks = [
            in_pod("backup", "root", attempt, mode="RO", health_check=check),
            in_pod("db", "root", "echo more >>data/rows"),
            member("own", f"{attempt} && echo written && {SLEEP}", [volume("b", mode="RO")]),
        ]
        start_group(site, "pod", *tasks, disks=COMMON)
        assert (rows(site, "a"), rows(site, "b")) == (["row", "more"], ["row"])
        assert "Mesos:" not in text(site, "pod", "containers/*/stderr")

        def is_healthy():
            site.batch.pump()
            return any(one.get("healthy") for one in site.batch.statuses["backup"])

        eventually(is_healthy, 60, "the reader's check has passed")
        site.restart()
        end(site, "backup", "db", "own")
        site.run("echo last >>data/rows", resources=(volume(),))


def test_a_reader_keeps_the_restrictions_of_its_disk():
    with agent_with_volumes(**DEFAULTS) as site:
        directory = directory_of(site)
        restricted = ["-t", "tmpfs", "-o", "nosuid,nodev,noexec", "none", directory]
        subprocess.run(["mount", *restricted], check=True)
        try:
            output = site.run("findmnt -no VFS-OPTIONS -T data/", resources=(volume(mode="RO"),))
        finally:
            subprocess.run(["umount", "--lazy", directory], check=True)
        assert output.splitlines()[-1].startswith("ro,nosuid,nodev,noexec")


def test_a_link_that_stays_writable_is_announced():
    both = [sandbox_path("PARENT", "shared/in", "in") | {"mode": "RO"}]
    both.append(sandbox_path("PARENT", "shared/out", "out"))
    with agent_with_volumes(**DEFAULTS) as site:
        run_in_custom_executor(site, "later", "true", [volume("b", mode="RO")])
        command = f"touch out/file && echo written && {SLEEP}"
        start_group(site, "pod", member("t", command, container=with_volumes(*both)), disks=COMMON)

        notes = [text(site, "custom"), text(site, "pod", "containers/*/stderr")]
        assert [one.count(WRITABLE) for one in notes] == [1, 1]


def test_a_reader_runs_with_a_warning_if_the_agent_may_not_mount():
    without = ["setpriv", "--bounding-set=-sys_admin"]
    with agent_with_volumes(prefix=without, launcher="posix", **DEFAULTS) as site:
        name = site.launch("ls data/", resources=(volume(mode="RO"),))
        site.reaches(name, "TASK_FINISHED")
        assert WRITABLE in text(site, name)
