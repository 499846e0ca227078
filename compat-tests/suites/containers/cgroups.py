"""Containers in control groups: what is written where, what is reported, and what happens when memory runs out."""
import base64
import os
import pathlib
import signal
import subprocess

import pytest

from harness import http
from harness.cgroups import CONTROLLERS, ROOT, V2, forgotten, hierarchy, no_cgroup_is_left, read, why_not  # noqa: F401
from harness.cluster import OurAgent, OurMaster
from harness.tasks import command_task, custom_task
from harness.v1_scheduler import V1Scheduler, capabilities
from harness.waiting import eventually

AGENT_FLAGS = dict(launcher="linux", isolation="cgroups/cpu,cgroups/mem,cgroups/pids", cgroups_root=ROOT, cgroups_enable_cfs="true",
                   cgroups_cpu_enable_pids_and_tids_count="true")
MULTI = capabilities("MULTI_ROLE", "PARTITION_AWARE", "RESERVATION_REFINEMENT")


pytestmark = pytest.mark.skipif(bool(why_not()), reason=str(why_not()))


def group(container, controller):
    return hierarchy(controller) / ROOT / container


def value(container, file):
    return read(group(container, file.partition(".")[0]), file)


def incomparable():
    """The file that cannot be compared with 1.11.0 here. The weights of v2 are tested in `cgroup_limits`."""
    return "cpu.shares" if V2 else forgotten()


def containers(cluster):
    return http.get_json(cluster.agent_address, "/slave(1)/containers")


def container_of(cluster, scheduler, executor="t"):
    wanted = (scheduler.framework_id, executor)
    return eventually(lambda: [c["container_id"] for c in containers(cluster) if (c["framework_id"], c["executor_id"]) == wanted],
                      10, f"a container of {executor}")[0]


def alive(process):
    """Who ended may wait for its parent."""
    try:
        return pathlib.Path(f"/proc/{process}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except OSError:
        return False


def gone(container):
    return not any(group(container, c).exists() for c in CONTROLLERS)


def start(v1):
    return v1(name="cgroups", roles=["compat"], capabilities=MULTI).subscribe()


def running(scheduler, name, command, **more):
    offers = scheduler.offers()
    scheduler.launch(offers, [command_task(name, offers[0], command, **more)])
    return scheduler.update_to(name, "TASK_RUNNING")


LIMITS = {
    "requests": ({}, {}),
    "higher limits": ({"cpus": 1.5, "mem": 256}, {}),
    "no limits": ({"cpus": "Infinity", "mem": "Infinity"}, {}),
    "next to nothing": ({}, {"cpus": 0.01, "mem": 1}),
}


@pytest.mark.parametrize("name", LIMITS)
def test_limits_are_written_where_upstream_writes_them(cluster, v1, golden, name):
    limits, resources = LIMITS[name]
    scheduler = start(v1)
    limits = {"limits": {k: {"value": v} for k, v in limits.items()}} if limits else {}
    running(scheduler, "t", "sleep 1000", **dict(dict(cpus=0.5, mem=64), **resources), **limits)
    container = container_of(cluster, scheduler)
    files = ["cpu.shares", "cpu.cfs_period_us", "cpu.cfs_quota_us", "memory.soft_limit_in_bytes", "memory.limit_in_bytes"]
    golden.check(f"{name}: files", {f: value(container, f) for f in files}, but=incomparable())
    statistics = next(c["statistics"] for c in containers(cluster) if c["container_id"] == container)
    machine = {"cpus_limit": os.cpu_count(), "mem_limit_bytes": os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")}
    golden.check(f"{name}: limits in statistics", {k: "all" if machine.get(k) == v else v for k, v in statistics.items() if "limit" in k})
    scheduler.kill("t", cluster.agent_id)
    scheduler.update_to("t", "TASK_KILLED")
    eventually(lambda: gone(container), 10, "the container's cgroups are removed")


def test_the_soft_limit_of_memory_is_what_task_and_executor_asked_for(cluster, v1):
    if forgotten():
        pytest.skip("this kernel keeps no soft limit of memory")
    scheduler = start(v1)
    running(scheduler, "t", "sleep 1000", cpus=0.5, mem=64)
    assert value(container_of(cluster, scheduler), "memory.soft_limit_in_bytes") == str(96 << 20)


def test_statistics_are_those_of_the_cgroups(cluster, v1, golden):
    scheduler = start(v1)
    running(scheduler, "t", "while true; do :; done")
    container = container_of(cluster, scheduler)

    def statistics():
        found = next(c["statistics"] for c in containers(cluster) if c["container_id"] == container)
        return found if found["cpus_user_time_secs"] > 0 and found["cpus_nr_throttled"] > 0 else None
    found = eventually(statistics, 10, "processor time is used")
    golden.check("names of statistics", sorted(found))
    processes = (group(container, "cpuacct") / "cgroup.procs").read_text().split()
    assert found["processes"] == len(processes) >= 2
    assert 0 < found["mem_total_bytes"] <= found["mem_limit_bytes"]


def test_nothing_gets_away_from_its_container(cluster, v1):
    scheduler = start(v1)
    running(scheduler, "t", "setsid sh -c 'sleep 1000 & sleep 1000 &' & sleep 1000")
    container = container_of(cluster, scheduler)
    processes = eventually(lambda: len(p := (group(container, "freezer") / "cgroup.procs").read_text().split()) >= 5 and p, 10, "all processes run")
    scheduler.kill("t", cluster.agent_id)
    scheduler.update_to("t", "TASK_KILLED")
    eventually(lambda: gone(container), 10, "the container's cgroups are removed")
    eventually(lambda: not any(map(alive, processes)), 10, "its processes have ended")


def test_a_task_that_uses_up_its_memory_ends_with_upstreams_words(cluster, v1):
    scheduler = start(v1)
    offers = scheduler.offers()
    # The shell outlives the OOM kill: in 1.11.0, an executor's update can overtake the kernel's notification.
    scheduler.launch(offers, [command_task("t", offers[0], "head -c 500000000 /dev/zero | tail; sleep 1000", mem=32)])
    status = scheduler.update_to("t", "TASK_FAILED")
    assert (status["reason"], status["source"]) == ("REASON_CONTAINER_LIMITATION_MEMORY", "SOURCE_AGENT"), status
    assert status["message"].startswith("Memory limit exceeded: Requested: 64MB Maximum Used: 64MB\n\nMEMORY STATISTICS: \n" + ("anon " if V2 else "cache ")), status
    [limit] = status["limitation"]["resources"]
    assert (limit["name"], limit["scalar"]) == ("mem", {"value": 64.0})


def test_containers_outlive_their_agent_and_those_that_nobody_knows_end(cluster, v1):
    if cluster.in_process:
        pytest.skip("the agent is a part of its master's process")
    scheduler = v1(name="cgroups", roles=["compat"], capabilities=MULTI, checkpoint=True, failover_timeout=1000.0).subscribe()
    running(scheduler, "t", "sleep 1000")
    container = container_of(cluster, scheduler)
    processes = (group(container, "freezer") / "cgroup.procs").read_text().split()
    cluster.agent.kill()
    stranger = subprocess.Popen(["sleep", "1000"])
    for controller in ("freezer", "memory"):
        group("stranger", controller).mkdir(exist_ok=True)
        (group("stranger", controller) / "cgroup.procs").write_text(str(stranger.pid))
    cluster.agent.start()
    assert stranger.wait(60) == -signal.SIGKILL
    eventually(lambda: gone("stranger"), 10, "its cgroups are removed")
    assert container_of(cluster, scheduler) == container and all(alive(p) for p in processes)
    eventually(lambda: containers(cluster)[0]["statistics"]["mem_total_bytes"], 10, "the container is measured again")
    scheduler.kill("t", cluster.agent_id)
    scheduler.update_to("t", "TASK_KILLED")
    eventually(lambda: gone(container), 10, "the container's cgroups are removed")


def test_disks_devices_and_processors_have_their_cgroups(daemons, target):
    """With agents of our own: the flags differ."""
    if target != "ours":
        pytest.skip("measured by hand on a genuine agent")
    master = daemons(OurMaster()).start()
    flags = dict(AGENT_FLAGS, isolation="cgroups/blkio,cgroups/cpuset,cgroups/devices,cgroups/mem,cgroups/cpu", agent_subsystems="memory")
    agent = daemons(OurAgent(master.address, flags)).start()
    assert str(agent.process.pid) in (group("slave", "memory") / "cgroup.procs").read_text().split()
    scheduler = V1Scheduler(master.address, roles=["compat"], capabilities=MULTI).subscribe()
    running(scheduler, "t", "head -c1 /dev/zero && ! head -c1 /dev/kmsg && echo fine > fine; sleep 1000")
    [container] = eventually(lambda: http.get_json(agent.address, "/containers"), 10, "a container")
    id = container["container_id"]
    cpus = "cpuset.cpus.effective" if V2 else "cpuset.cpus"
    assert (group(id, "cpuset") / cpus).read_text() == (hierarchy("cpuset") / cpus).read_text()
    assert V2 or "c 1:3 rwm" in (group(id, "devices") / "devices.list").read_text()
    eventually(lambda: list(agent.work_dir.glob("slaves/*/frameworks/*/executors/t/runs/latest/fine")), 10, "the device is not there for the task")
    scheduler.call("TEARDOWN")
    eventually(lambda: gone(id), 10, "the container's cgroups are removed")


def test_a_running_executor_gets_what_its_tasks_need(cluster, v1, golden):
    scheduler = start(v1)
    offers = scheduler.offers()
    files = ["cpu.shares", "cpu.cfs_quota_us", "memory.soft_limit_in_bytes", "memory.limit_in_bytes"]

    def now(what):
        golden.check(f"an executor with {what}", {f: value(container, f) for f in files}, but=incomparable())
    task = lambda name: custom_task(name, offers[0], scheduler.framework_id, "v1_executor.py", cpus=0.5, mem=128)  # noqa: E731
    launched = scheduler.mark()
    scheduler.launch(offers, [task("one")], filters={"refuse_seconds": 0.0})
    scheduler.update_to("one", "TASK_RUNNING")
    container = container_of(cluster, scheduler, "custom")
    now("one task")
    offers = scheduler.offers(launched)
    scheduler.launch(offers, [task("two")])
    scheduler.update_to("two", "TASK_RUNNING")
    now("two tasks")
    before = {f: value(container, f) for f in ("cpu.shares", "cpu.cfs_quota_us")}
    scheduler.call("MESSAGE", message={"agent_id": {"value": cluster.agent_id}, "executor_id": {"value": "custom"},
                                       "data": base64.b64encode(b"finish two").decode()})
    scheduler.update_to("two", "TASK_FINISHED")
    eventually(lambda: all(value(container, f) != old for f, old in before.items()), 10, "the container has less")
    # A hard limit is not lowered while the container runs.
    eventually(lambda: value(container, "memory.soft_limit_in_bytes") != value(container, "memory.limit_in_bytes"), 10, "the soft limit is lower")
    now("one task again")
