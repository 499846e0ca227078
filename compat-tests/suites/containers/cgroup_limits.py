"""Limits in every kind of container, on either version of cgroups: what runtimes see, OOM reasons, statistics, restarts."""

import os
import pathlib
import re
import shutil
import subprocess

import pytest

from harness import cgroups, guarded, http, messages
from harness.cgroups import V2, disposable, v2_only
from harness.cluster import BIN_DIR, CACHE, REPOSITORY
from harness.limited_tasks import FLAGS, USE_UP_MEMORY, add_to_pod
from harness.linux_agent import linux_agent
from harness.long import long
from harness.waiting import eventually

pytestmark = pytest.mark.skipif(bool(cgroups.why_not()), reason=str(cgroups.why_not()))
OWN = {"type": "MESOS", "linux_info": {"share_cgroups": False}}
# The executor, the container, and whether the executor's 0.1 CPUs and 32 MB are part of the limit.
KINDS = {
    "command": ("command", {"type": "MESOS"}, True),
    "image": ("command", guarded.image(), True),
    "pod": ("default", {"type": "MESOS"}, True),
    "pod with an image": ("default", guarded.image(), True),
    "task limits": ("default", OWN, False),
    "task limits and an image": ("default", guarded.image() | OWN, False),
}
# As runtimes do it in v2: the mount point, followed by the path in /proc/self/cgroup.
PRINT_LIMITS = """
while IFS=: read -r _ name path; do case ,$name, in
  ,,) test -e /sys/fs/cgroup/cgroup.controllers && cd /sys/fs/cgroup$path && cat memory.max cpu.max ;;
  ,memory,) cd /sys/fs/cgroup/memory; cd .$path 2>/dev/null; cat memory.limit_in_bytes ;;
  *,cpu,*) cd /sys/fs/cgroup/cpu; cd .$path 2>/dev/null; cat cpu.cfs_quota_us cpu.cfs_period_us ;;
esac; done </proc/self/cgroup; true"""
RELEASED = pathlib.Path(os.environ.get("COMPAT_RELEASED", "/nowhere"))
BUILDS = [pytest.param(BIN_DIR, id="this build")]
BUILDS += [pytest.param(RELEASED, id="released", marks=long)] * RELEASED.exists()


@pytest.fixture(scope="module")
def site(target):
    # HotSpot ignores cgroups v1 unless it also finds cpuset.
    isolation = FLAGS["isolation"] + ",docker/runtime" + ("" if V2 else ",cgroups/cpuset")
    # With swap, a task over its limit would be paged out and not killed.
    swap = {"cgroups_limit_swap": "true"} if len(pathlib.Path("/proc/swaps").read_text().splitlines()) > 1 else {}
    with guarded.started("linux", target=target, **FLAGS | swap | {"isolation": isolation}) as started:
        yield started


def limits_of(kind):
    """Bytes and microseconds, for a task with 256 MB and 1.5 CPUs."""
    return (288 << 20, 160000) if KINDS[kind][2] else (256 << 20, 150000)


def start(site, kind, command, volumes=(), cpus=1.5, mem=256):
    executor, container, _ = KINDS[kind]
    return site.start(executor, command, container=container | {"volumes": list(volumes)}, cpus=cpus, mem=mem)


def numbers(text):
    return sorted(int(word) for line in text.splitlines() if line.replace(" ", "").isdigit() for word in line.split())


@pytest.mark.parametrize("kind", KINDS)
def test_a_task_finds_its_limits_in_its_own_cgroup(site, kind):
    assert numbers(site.finish(start(site, kind, PRINT_LIMITS))) == sorted([*limits_of(kind), 100000])


@pytest.fixture(scope="module")
def go_program():
    source, program = REPOSITORY / "compat-tests/programs/cpu_quota.go", CACHE / "cpu-quota/cpu_quota"
    if not program.exists() or program.stat().st_mtime < source.stat().st_mtime:
        version = shutil.which("go") and re.search(r"go1\.(\d+)", subprocess.check_output(["go", "version"], text=True))
        if not version or int(version[1]) < 25:
            pytest.skip("not installed: Go 1.25")
        subprocess.run(["go", "build", "-o", program, source], check=True, env=os.environ | {"CGO_ENABLED": "0"})
    return program.resolve()


def run_with_host_files(site, kind, command, paths):
    volumes = [guarded.mapped(path, str(path), "RO") for path in paths if "image" in kind]
    return site.finish(start(site, kind, command, volumes))


@long
@pytest.mark.parametrize("kind", KINDS)
def test_go_reports_its_cpu_quota(site, go_program, kind):
    go = shutil.copy(go_program, site.directory)
    assert f"Go quota: {limits_of(kind)[1]}" in run_with_host_files(site, kind, str(go), [go]).splitlines()


@long
@pytest.mark.parametrize("kind", KINDS)
def test_java_reports_its_limits(site, kind):
    if not shutil.which("java"):
        pytest.skip("not installed: default-jdk-headless")
    java = pathlib.Path(shutil.which("java")).resolve()
    needed = [*filter(os.path.exists, ["/usr", "/lib", "/lib64", "/etc"]), java.parents[1]]
    said = run_with_host_files(site, kind, f"{java} -Xint -XshowSettings:system -XX:+PrintFlagsFinal -version 2>&1", needed)
    memory, quota = limits_of(kind)
    assert f"CPU Quota: {quota}us" in said and f"Memory Limit: {memory >> 20}.00M" in said, said[-1500:]
    assert int(re.search(r" MaxHeapSize += (\d+)", said)[1]) <= memory / 2


# In v1, a task that shares its pod's cgroup is in a directory of the executor's user.
@pytest.mark.parametrize("kind", ["command", pytest.param("pod", marks=v2_only), "task limits"])
def test_a_user_can_move_to_a_cgroup_below_its_own_but_cannot_raise_its_limit(site, kind):
    pattern, limit = ("0::", "memory.max") if V2 else ("[0-9]*:memory:", "memory.limit_in_bytes")
    own = f"{cgroups.hierarchy('memory')}$(sed -n 's/^{pattern}//p' /proc/self/cgroup)"
    command = f"cd {own} && mkdir mine && echo $$ >mine/cgroup.procs && grep -c /mine$ /proc/self/cgroup && ! (echo 9G >{limit})"
    assert site.finish(start(site, kind, command)).splitlines()[-1] == "1"


@v2_only
def test_a_task_cannot_leave_its_own_limits_for_those_of_its_pod():
    pod = "/sys/fs/cgroup$(sed -n 's/^0:://p' /proc/self/cgroup)/../.."
    moves = "for to in . leaf mine leaf/mine; do (echo $$ >$to/cgroup.procs) || echo refused; done"
    with guarded.started("linux", framework={"user": "nobody"}, **FLAGS | {"isolation": FLAGS["isolation"] + ",docker/runtime"}) as site:
        assert site.finish(start(site, "task limits", f"cd {pod} && mkdir mine leaf/mine && {moves}")).split() == ["refused"] * 4


@pytest.mark.ours_only("in 1.11.0 the executor's update can overtake the kernel's notification")
@pytest.mark.parametrize("rounds", [1, pytest.param(25, marks=[long, pytest.mark.soak])])
def test_every_oom_kill_carries_its_reason(site, rounds):
    cases = [("command", USE_UP_MEMORY), ("command", f"{USE_UP_MEMORY}; true"), ("pod", USE_UP_MEMORY), ("task limits", USE_UP_MEMORY)]
    ends = [site.end(start(site, kind, command, mem=32)) for kind, command in cases * rounds]
    assert [(end["state"], end.get("reason")) for end in ends] == [("TASK_FAILED", "REASON_CONTAINER_LIMITATION_MEMORY")] * len(ends)
    assert all("Memory limit exceeded: Requested: " in end["message"] and end["limitation"]["resources"] for end in ends)


@pytest.mark.ours_only("1.11.0 ends every container below the cgroup")
@pytest.mark.skipif(V2, reason="no writable cgroups (version 1)")
def test_the_limit_of_a_parent_cgroup_ends_only_the_task_that_the_kernel_kills():
    with linux_agent(**FLAGS) as node:
        idle = node.launch("sleep 1000")
        node.reaches(idle, "TASK_RUNNING")
        add_to_pod(node, "idle-in-pod", "sleep 1000", OWN)
        parent = cgroups.hierarchy("memory") / node.agent.flags["cgroups_root"]
        for name in ("memory.limit_in_bytes", "memory.memsw.limit_in_bytes"):
            if (parent / name).exists():
                (parent / name).write_text("150M")

        # The second task survives its child, so only the counter can end it.
        for command in (USE_UP_MEMORY, f"{USE_UP_MEMORY}; sleep 1000"):
            burst = node.launch(command, resources=tuple(messages.resources(mem=512, role="dev")))
            assert node.reaches(burst, "TASK_FAILED")["reason"] == "REASON_CONTAINER_LIMITATION_MEMORY"

        node.kill(idle)
        node.kill("idle-in-pod")


def test_a_task_that_is_killed_with_memory_to_spare_has_no_such_reason(site):
    end = site.end(start(site, "pod", "kill -9 $$"))
    assert (end["state"], end.get("reason")) == ("TASK_FAILED", None)


def test_the_statistics_of_a_pod_include_its_tasks(site):
    fill_cache = "dd if=/dev/zero of=file bs=1M count=80 oflag=dsync"
    name = start(site, "pod", f"for i in 1 2 3 4 5 6 7 8; do sleep 1000 & done; {fill_cache if V2 else 'true'}; : >ready; wait", mem=32)
    eventually((site.sandbox(name) / "tasks" / name / "ready").exists, 120, "the task has started its processes")
    [found] = [one["statistics"] for one in http.get_json(site.agent.address, "/slave(1)/containers") if one["executor_id"] == name]
    assert found["threads"] >= found["processes"] >= 12
    assert {f"mem_{level}_pressure_counter" for level in ("low", "medium", "critical")} <= set(found)
    assert found["mem_low_pressure_counter"] > 0 or not V2
    site.scheduler.kill(name, site.agent.registered_with_master())
    assert site.end(name)["state"] == "TASK_KILLED"


@v2_only
def test_a_session_in_an_image_finds_the_limits_and_a_check_gets_no_memory_cgroup(site):
    sandbox = site.running(container=guarded.image(), cpus=1.5, mem=256)

    def session(name):
        command = {"value": f"({PRINT_LIMITS}) >/tmp/{name} 2>&1; cat /tmp/{name}".replace("/tmp/", "$MESOS_SANDBOX/")}
        assert site.call("LAUNCH_NESTED_CONTAINER_SESSION", sandbox, name, command=command).status == 200
        return numbers((sandbox / name).read_text())

    assert session("check-1") == []
    assert session("shell") == sorted([*limits_of("image"), 100000])
    assert cgroups.read(cgroups.HIERARCHIES / site.directory.name / sandbox.name / "leaf", "memory.limit_in_bytes") == str(288 << 20)


@v2_only
@disposable
def test_an_image_runs_where_cgroup_namespaces_are_refused(site):
    setting = pathlib.Path("/proc/sys/user/max_cgroup_namespaces")
    before = setting.read_text()
    setting.write_text("0")
    try:
        name = start(site, "image", "cat /sys/fs/cgroup/memory.max")
        assert numbers(site.finish(name)) == [288 << 20]
    finally:
        setting.write_text(before)
    assert "Running without a cgroup namespace" in site.read(name, "stderr")


@v2_only
@pytest.mark.parametrize("first", BUILDS)
def test_containers_of_an_earlier_agent_get_the_same_weights_and_limits_as_new_ones(first):
    with linux_agent(**FLAGS) as node:
        if first != BIN_DIR:
            node.agent.program = first / "mesos-agent"
            node.restart(launcher_dir=first)
        pod = add_to_pod(node, "old", "sleep 1000", {"type": "MESOS"})
        (pod / "cpu.weight").write_text("39")
        node.agent.program = BIN_DIR / "mesos-agent"
        node.restart(launcher_dir=BIN_DIR)
        eventually(lambda: cgroups.read(pod, "cpu.shares") == "100", 60, "one CPU has weight 100")
        add_to_pod(node, "new", "sleep 1000", {"type": "MESOS"})
        sharers = [pod / "leaf", *pod.glob("mesos/*/")]
        assert [cgroups.read(one, "memory.limit_in_bytes") for one in sharers] == [str(160 << 20)] * 3
        assert node.batch.states("old")[-1] == "TASK_RUNNING"
        node.kill("old")
        node.kill("new")
        node.until_idle()
        eventually(lambda: not pod.exists(), 60, "the cgroups are removed")


@long
@pytest.mark.skipif(not RELEASED.exists(), reason="COMPAT_RELEASED is not set: scripts/test --release sets it")
@pytest.mark.ours_only("both builds are ours")
def test_containers_of_the_last_release_survive_the_upgrade_and_get_their_oom_reason():
    with guarded.started("linux", checkpoint=True, **FLAGS | {"isolation": FLAGS["isolation"] + ",docker/runtime"}) as site:
        helpers = site.agent.flags["launcher_dir"]
        site.agent.program = RELEASED / "mesos-agent"
        site.restart(launcher_dir=RELEASED, executor_reregistration_timeout="10secs")
        ends = {"true": ("TASK_FINISHED", None), "x=x; while :; do x=$x$x; done": ("TASK_FAILED", "REASON_CONTAINER_LIMITATION_MEMORY")}
        expected = {}
        for executor, container, _ in (KINDS[kind] for kind in ("command", "image", "pod", "pod with an image")):
            for last, end in ends.items():
                name = site.start(executor, f"until test -e $MESOS_SANDBOX/go; do sleep 1; done; {last}", container=container, user="root")
                site.scheduler.update_to(name, "TASK_RUNNING", seconds=60)
                expected[name] = end
        site.agent.program = BIN_DIR / "mesos-agent"
        site.restart(launcher_dir=helpers)
        for name, end in expected.items():
            nested = site.sandbox(name) / "tasks" / name
            ((nested if nested.exists() else site.sandbox(name)) / "go").touch()
            status = site.end(name)
            assert (status["state"], status.get("reason")) == end, status
        eventually(lambda: not cgroups.matching(f"{site.directory.name}/*-*/"), 60, "their cgroups are removed")


def survives_a_restart_with(mount, directory):
    with linux_agent(**FLAGS) as node:
        old = node.launch("sleep 1000")
        node.reaches(old, "TASK_RUNNING")
        node.agent.enter = ["unshare", "--mount", "sh", "-c", f'mount {mount} {directory} && exec "$@"', "sh"]
        node.restart()
        assert numbers(node.run(PRINT_LIMITS)) == [20000, 100000, 64 << 20]
        assert node.batch.states(old)[-1] == "TASK_RUNNING"
        node.kill(old)
        node.until_idle()


@pytest.mark.ours_only("1.11.0 takes whichever mount sorts first")
def test_a_second_mount_of_cgroups_changes_nothing(tmp_path):
    survives_a_restart_with(f"--bind -o ro {cgroups.hierarchy('freezer')}", tmp_path)


@long
@v2_only
@disposable
def test_one_v1_controller_does_not_make_the_agent_assume_v1(tmp_path):
    survives_a_restart_with("-t cgroup -o net_cls net_cls", tmp_path)
