"""Containers with namespaces of their own: what they see of processes and files, and their volumes."""
import os
import pathlib

import pytest

from harness import http
from harness.cgroups import V2, forgotten, hierarchy, matching, read, why_not
from harness.task_groups import launch, task  # noqa: F401
from harness.tasks import command_task
from harness.v1_tasks import dev
from harness.waiting import eventually
from harness.container_commands import MULTI, host_path, run
from suites.agent.task_groups import test_a_command_checks_a_task_from_within_its_container  # noqa: F401

ROOT = f"compat-{os.getpid()}"
AGENT_FLAGS = dict(launcher="linux", isolation="filesystem/linux,namespaces/pid,cgroups/cpu,cgroups/mem", cgroups_root=ROOT)
pytestmark = pytest.mark.skipif(bool(why_not()), reason=str(why_not()))


@pytest.fixture(scope="module", autouse=True)
def nothing_stays_mounted(cluster):
    """An agent leaves the root of its cgroups."""
    yield
    for root in matching(f"{ROOT}/"):
        eventually(lambda: root.rmdir() or True, 10, f"{root} can be removed")


def mounts():
    return pathlib.Path("/proc/self/mountinfo").read_text()


def test_a_container_sees_its_own_processes_alone(cluster, v1):
    seen = run(v1, cluster, "cat /proc/1/comm; ls /proc | grep -c '^[0-9]'").split()
    assert seen[0].startswith("mesos-contain") and int(seen[1]) < 12, seen


def test_a_container_can_share_the_processes_of_its_agent(cluster, v1):
    seen = run(v1, cluster, "cat /proc/1/comm", linux_info={"share_pid_namespace": True}).strip()
    assert seen == pathlib.Path("/proc/1/comm").read_text().strip()


def test_directories_of_the_host_are_mounted_as_the_task_wants(cluster, v1, tmp_path):
    (tmp_path / "file").write_text("from the host\n")
    volumes = [host_path(tmp_path, "ro", "RO"), host_path(tmp_path, "rw"), host_path(tmp_path, "/mnt"), host_path(tmp_path / "file", "a/file")]
    seen = run(v1, cluster, "cat ro/file /mnt/file a/file; touch ro/new || echo read-only; echo written > rw/new", volumes)
    assert seen.count("from the host\n") == 3 and seen.endswith("read-only\n"), seen
    assert (tmp_path / "new").read_text() == "written\n"
    assert str(tmp_path) not in mounts() and "new" not in os.listdir("/mnt")


def test_a_directory_of_the_sandbox_can_be_anywhere(cluster, v1):
    volume = {"container_path": "/var/tmp", "mode": "RW", "host_path": ".private/tmp"}
    assert run(v1, cluster, "ls -A /var/tmp; echo x > /var/tmp/compat-file; cat .private/tmp/compat-file", [volume]) == "x\n"
    assert not pathlib.Path("/var/tmp/compat-file").exists()


WRONG = {
    "a missing path": (host_path("/no/such/path", "data"), "Path '/no/such/path' in HOST_PATH volume does not exist"),
    "a missing mount point": (host_path("/etc", "/no/such/path"), "Mount point '/no/such/path' is an absolute path. "
                              "It must exist if the container shares the host filesystem"),
}


@pytest.mark.parametrize("name", WRONG)
def test_a_volume_that_cannot_be_had_fails_the_task(cluster, v1, name):
    volume, text = WRONG[name]
    status = run(v1, cluster, "true", [volume], state="TASK_FAILED")
    assert text in status["message"] and status["reason"] == "REASON_CONTAINER_LAUNCH_FAILED", status


@pytest.mark.parametrize("agent", ["lives", "dies"])
def test_a_persistent_volume_is_mounted_while_its_task_runs(cluster, v1, agent):
    if agent == "dies" and cluster.in_process:
        pytest.skip("the agent is a part of its master's process")
    scheduler = v1(name="namespaces", roles=["compat"], capabilities=MULTI, checkpoint=True, failover_timeout=1000.0).subscribe()
    offers = scheduler.offers()
    reserved = {"name": "disk", "type": "SCALAR", "scalar": {"value": 64}, "allocation_info": {"role": "compat"},
                "reservations": [{"type": "DYNAMIC", "role": "compat"}]}
    volume = dict(reserved, disk={"persistence": {"id": "p1"}, "volume": {"container_path": "data", "mode": "RW"}})
    task = command_task("t", offers[0], "echo kept > data/file; sleep 1000")
    task["resources"].append(volume)
    scheduler.accept(offers, [{"type": "RESERVE", "reserve": {"resources": [reserved]}}, {"type": "CREATE", "create": {"volumes": [volume]}},
                              {"type": "LAUNCH", "launch": {"task_infos": [task]}}], filters={"refuse_seconds": 0.0})
    scheduler.update_to("t", "TASK_RUNNING")
    sandbox = os.path.realpath(cluster.sandbox(scheduler.framework_id, "t"))
    stored = cluster.agent_work_dir / "volumes/roles/compat/p1/file"
    eventually(lambda: stored.exists() and stored.read_text() == "kept\n", 10, "the task wrote to the volume")
    assert f" {sandbox}/data " in mounts()
    if agent == "dies":
        cluster.agent.kill()
        cluster.agent.start()
        assert mounts().count(f" {sandbox}/data ") == 1
    seen = scheduler.mark()
    scheduler.kill("t", cluster.agent_id)
    scheduler.update_to("t", "TASK_KILLED")
    eventually(lambda: f"{sandbox}/data" not in mounts(), 10, "the volume is unmounted")
    assert not os.path.exists(f"{sandbox}/data/file") and stored.read_text() == "kept\n"
    all_offers = lambda: [o for e in scheduler.of_type("OFFERS", seen) for o in e["offers"]["offers"]]  # noqa: E731
    offers = eventually(lambda: [o for o in all_offers() if any("persistence" in r.get("disk", {}) for r in o["resources"])], 10, "the volume is offered")
    scheduler.accept(offers, [{"type": "DESTROY", "destroy": {"volumes": [volume]}}, {"type": "UNRESERVE", "unreserve": {"resources": [reserved]}}])
    eventually(lambda: not stored.exists(), 10, "the volume is destroyed")


def group_of(cluster, v1, **tasks):
    """A task group that runs: its scheduler, the executor's container, and a function for that's and its tasks' cgroups."""
    scheduler = launch(dev(v1).subscribe(), *[task(name, **more) for name, more in tasks.items()])
    for name in tasks:
        scheduler.update_to(name, "TASK_RUNNING")
    found = http.get_json(cluster.agent_address, "/slave(1)/containers")
    [executor] = [c["container_id"] for c in found if c["framework_id"] == scheduler.framework_id]
    return scheduler, executor, lambda controller: hierarchy(controller) / ROOT / executor


@pytest.mark.parametrize("share", [True, False])
def test_tasks_of_a_group_have_their_own_cgroups_if_they_want(cluster, v1, golden, share):
    container = {"type": "MESOS", "linux_info": {"share_cgroups": share}}
    scheduler, executor, group = group_of(cluster, v1, one={"command": "sleep 1000", "container": container, "mem": 64},
                                          two={"command": "sleep 1000", "container": container, "mem": 64})
    below = {c: sorted(str(p.relative_to(group(c))) for p in group(c).glob("**/") if p.name != "leaf") for c in ("freezer", "memory")}
    assert [len(p.split("/")) for p in below["freezer"]] == [1, 1, 2, 2] and below["freezer"][1] == "mesos"
    if V2 and share:  # all have the memory controller there
        below["memory"] = ["."]
    assert below["memory"] == (["."] if share else below["freezer"])
    files = ["memory.limit_in_bytes", "memory.soft_limit_in_bytes"]
    golden.check(f"memory of a group, {share}", [{f: read(group("memory") / p, f) for f in files} for p in below["memory"]],
                 but="memory.soft_limit_in_bytes" if V2 and not share else forgotten())
    scheduler.kill("one", cluster.agent_id)
    scheduler.update_to("two", "TASK_KILLED")
    eventually(lambda: not group("freezer").exists() and not group("memory").exists(), 10, "the group's cgroups are removed")


def test_a_task_of_a_group_runs_out_of_its_own_memory(cluster, v1):
    own = {"type": "MESOS", "linux_info": {"share_cgroups": False}}
    # The shell outlives the OOM kill: in 1.11.0, its exit can overtake the kernel's notification.
    hungry = {"command": "sleep 0.2; head -c 500000000 /dev/zero | tail; sleep 1000", "container": own, "mem": 32}
    scheduler = launch(dev(v1).subscribe(), task("hungry", **hungry))
    status = scheduler.update_to("hungry", "TASK_FAILED")
    assert status["reason"] == "REASON_CONTAINER_LIMITATION_MEMORY", status
    # The shell may see its child killed before the agent kills the shell.
    ends = ("terminated with signal Killed", "exited with status 137")
    assert status["message"].startswith(tuple(f"Command {end}: Memory limit exceeded: Requested: 32MB" for end in ends)), status
