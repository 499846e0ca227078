"""What containers may do and what they share: capabilities, system calls, shared memory, processes, secrets, mounts."""
import base64
import fcntl
import json
import os
import pathlib
import shutil
import subprocess

import pytest

from harness import http
from harness.cgroups import HIERARCHIES, V2, matching, why_not
from harness.cluster import SCRATCH
from harness.linux_agent import linux_agent
from harness.v1_tasks import dev
from harness.old_kernel import needs_new_kernel
from harness.task_groups import executor_ended, launch, task
from harness.waiting import eventually
from harness.container_commands import host_path, run

ROOT = f"compat-i-{os.getpid()}"
ALLOWED = ["CHOWN", "DAC_OVERRIDE", "FOWNER", "KILL", "SETGID", "SETUID", "SETPCAP", "NET_RAW", "SYS_CHROOT", "SYS_ADMIN"]
PROFILES = pathlib.Path(__file__).resolve().parents[2] / "seccomp"
VOLUMES = SCRATCH / f"volumes-{os.getpid()}"
AGENT_FLAGS = dict(launcher="linux", cgroups_root=ROOT, seccomp_config_dir=PROFILES, seccomp_profile_name="usual.json",
                   isolation="filesystem/linux,namespaces/pid,namespaces/ipc,linux/capabilities,linux/seccomp,volume/secret,docker/volume",
                   bounding_capabilities=json.dumps({"capabilities": ALLOWED}), default_container_shm_size="24MB",
                   docker_volume_checkpoint_dir=VOLUMES / "used")
#: Why the helpers of Apache Mesos cannot play here: they know 38 capabilities, and abort where there are more.
THEIR_LIMIT = "Apache Mesos does not know all capabilities of this kernel" if int(
    pathlib.Path("/proc/sys/kernel/cap_last_cap").read_text()) > 37 else None
PERF_CGROUPS = HIERARCHIES / "perf_event"
PERF = bool(shutil.which("perf")) and "perf_event" in pathlib.Path("/proc/cgroups").read_text()
if PERF:
    AGENT_FLAGS.update(isolation=AGENT_FLAGS["isolation"] + ",cgroups/perf_event", perf_events="task-clock,context-switches", perf_interval="1secs",
                       perf_duration="200ms")
pytestmark = pytest.mark.skipif(bool(why_not()), reason=str(why_not()))


@pytest.fixture(scope="module")
def volumes():
    VOLUMES.mkdir(parents=True)
    with pytest.MonkeyPatch.context() as environment:  # which agents of this suite inherit
        environment.setenv("COMPAT_VOLUMES", str(VOLUMES))
        environment.setenv("PATH", f"{os.environ['PATH']}:{PROFILES.parent / 'volume-driver'}")
        yield
    shutil.rmtree(VOLUMES)


@pytest.fixture(scope="module")
def perf_cgroups():
    """Mounts the hierarchy if it is missing. It stays mounted: Docker containers that start meanwhile join it, and `docker exec` needs it."""
    SCRATCH.mkdir(parents=True, exist_ok=True)
    with open(SCRATCH / "perf_event.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # Another target's run may mount it at the same time.
        if PERF and not V2 and not PERF_CGROUPS.is_mount():
            PERF_CGROUPS.mkdir(exist_ok=True)
            subprocess.run(["mount", "-t", "cgroup", "-o", "perf_event", "none", PERF_CGROUPS], check=True)


@pytest.fixture(scope="module", autouse=True)
def nothing_stays_mounted(volumes, perf_cgroups, cluster):
    """An agent leaves its work directory as a mount, and the root of its cgroups."""
    yield
    subprocess.run(["umount", "--lazy", cluster.agent_work_dir], stderr=subprocess.DEVNULL)
    for root in matching(f"{ROOT}/"):
        eventually(lambda: root.rmdir() or True, 10, f"{root} can be removed")


def linux(**info):
    return {"linux_info": info}


def capabilities(*names):
    return {"capabilities": list(names)}


CAPABILITIES = {
    "none are said": {},
    "begins with some": {"effective_capabilities": capabilities("CHOWN", "NET_RAW")},
    "begins with some and can get more": {"effective_capabilities": capabilities("KILL"), "bounding_capabilities": capabilities("KILL", "CHOWN")},
    "can get some": {"bounding_capabilities": capabilities("KILL", "CHOWN")},
    "begins with none": {"effective_capabilities": capabilities()},
    "says it in the old way": {"capability_info": capabilities("KILL")},
    "says it twice": {"capability_info": capabilities("KILL"), "effective_capabilities": capabilities("KILL")},
    "wants more than the agent allows": {"effective_capabilities": capabilities("SYS_TIME", "KILL")},
    "wants to be able to get more": {"bounding_capabilities": capabilities("SYS_TIME")},
}


@needs_new_kernel
@pytest.mark.parametrize("name", CAPABILITIES)
def test_a_task_has_the_capabilities_that_it_asks_for(cluster, v1, golden, name):
    # upstream: LinuxCapabilitiesIsolatorTest.ROOT_Ping
    refused = name.startswith(("wants", "says it twice"))
    seen = run(v1, cluster, "grep Cap /proc/self/status", state="TASK_FAILED" if refused else "TASK_FINISHED", **linux(**CAPABILITIES[name]))
    golden.check(f"a task that {name}", seen["message"] if refused else seen)


@needs_new_kernel
def test_a_task_of_another_user_keeps_its_capabilities(cluster, v1, golden):
    seen = run(v1, cluster, "id -un; grep Cap /proc/self/status", user="nobody", **linux(effective_capabilities=capabilities("NET_RAW")))
    assert seen.startswith("nobody\n"), seen
    golden.check("a task of another user", seen)


SYSTEM_CALLS = {"usual": {}, "by name": {"seccomp": {"profile_name": "strict.json"}}, "unconfined": {"seccomp": {"unconfined": True}},
                "without NET_RAW": {"bounding_capabilities": capabilities("CHOWN", "SYS_CHROOT")}}


@pytest.mark.parametrize("name", [pytest.param(name, marks=[needs_new_kernel] * (name == "unconfined")) for name in SYSTEM_CALLS])
def test_system_calls_are_filtered_as_the_profile_says(cluster, v1, golden, name):
    # upstream: LinuxSeccompIsolatorTest.ROOT_SECCOMP_LaunchWithDefaultProfile
    command = "uname -s; mkdir d; chmod 700 d; chmod 4700 d || echo no; chroot / true || echo no chroot; grep Seccomp: /proc/self/status"
    golden.check(f"system calls: {name}", run(v1, cluster, command, **linux(**SYSTEM_CALLS[name])))


@pytest.mark.parametrize("seccomp", [{}, {"profile_name": "missing.json"}, {"profile_name": "broken.json"}, {"profile_name": "unknown_call.json"},
                                     {"profile_name": "strict.json", "unconfined": True}], ids=str)
def test_a_profile_that_cannot_be_used_fails_the_task(cluster, v1, golden, seccomp):
    status = run(v1, cluster, "true", state="TASK_FAILED", **linux(seccomp=seccomp))
    golden.check(f"a profile {seccomp}", status["message"].replace(str(PROFILES), "DIR"))


IPC = {"nothing": {}, "its own": {"ipc_mode": "PRIVATE"}, "its own of a size": {"ipc_mode": "PRIVATE", "shm_size": 8},
       "that of the agent": {"ipc_mode": "SHARE_PARENT"}}


@pytest.mark.parametrize("name", IPC)
def test_a_task_shares_memory_as_it_wants(cluster, v1, golden, name):
    marker = pathlib.Path("/dev/shm") / ROOT
    marker.touch()
    try:
        seen = run(v1, cluster, f"readlink /proc/self/ns/ipc; ls /dev/shm | grep -c {ROOT}; df -m --output=size /dev/shm | tail -1", **linux(**IPC[name]))
    finally:
        marker.unlink()
    namespace, files, size = seen.split()
    own = namespace != os.readlink("/proc/self/ns/ipc")
    golden.check(f"shared memory: {name}", {"own semaphores": own, "own files": files == "0", "MB": size if files == "0" else None})


def in_sandbox(cluster, scheduler, status, file):
    container = status["container_status"]["container_id"]["value"]
    return cluster.sandbox(scheduler.framework_id, "group") / "containers" / container / file


@pytest.mark.parametrize("executor", [{}, {"ipc_mode": "PRIVATE", "shm_size": 8}], ids=["plain", "private"])
def test_tasks_of_a_group_share_what_they_want_with_their_executor(cluster, v1, golden, executor):
    # upstream: NamespacesIsolatorTest.ROOT_ShareIPCNamespace, NestedMesosContainerizerTest.ROOT_CGROUPS_LaunchNestedSharePidNamespace
    look = "readlink /proc/self/ns/ipc /proc/self/ns/pid; df -m --output=size /dev/shm | tail -1; cat /proc/1/comm; cat /proc/[0-9]*/comm | sort -u; echo end"
    wishes = {"plain": {}, "shares": {"ipc_mode": "SHARE_PARENT", "share_pid_namespace": True}, "private": {"ipc_mode": "PRIVATE"}}
    container = dict({"type": "MESOS"}, **linux(**executor))
    tasks = [task(name, f"({look}) > out 2>&1; sleep 1000", container=dict({"type": "MESOS"}, **linux(**wish))) for name, wish in wishes.items()]
    scheduler = launch(dev(v1).subscribe(), *tasks, container=container)
    paths = {name: in_sandbox(cluster, scheduler, scheduler.update_to(name, "TASK_RUNNING"), "out") for name in wishes}
    eventually(lambda: all(path.exists() and path.read_text().endswith("end\n") for path in paths.values()), 20, "all tasks have looked")
    seen = {name: path.read_text().splitlines() for name, path in paths.items()}
    ipc = [seen[name][0] for name in wishes]
    golden.check(f"a group whose executor has {executor}", {
        "shares semaphores": [one == seen["shares"][0] for one in ipc],
        "shares with the agent": [one == os.readlink("/proc/self/ns/ipc") for one in ipc],
        "MB": {name: seen[name][2].strip() for name in wishes if name != "plain" and (executor or name == "private")},
        "sees the executor": ["mesos-default-e" in "".join(seen[name]) for name in wishes],
        "first process": [seen[name][3] for name in wishes]})
    scheduler.kill("plain", cluster.agent_id)
    executor_ended(cluster, scheduler)


def test_a_secret_is_a_file_that_only_the_container_sees(cluster, v1):
    def secret(text, at, mode="RO"):
        value = {"type": "VALUE", "value": {"data": base64.b64encode(text).decode()}}
        return {"container_path": at, "mode": mode, "source": {"type": "SECRET", "secret": value}}
    volumes = [secret(b"one\n", "keys/one"), secret(b"two\n", "two", "RW"), secret(b"three\n", "/etc/issue")]
    command = "cat keys/one two /etc/issue; stat -f -c %T keys/one; echo x > keys/one || echo read-only; echo changed > two; cat two; pwd"
    *seen, sandbox = run(v1, cluster, command, volumes).splitlines()
    assert seen[:4] == ["one", "two", "three", "ramfs"] and seen[-2:] == ["read-only", "changed"], seen
    assert [(pathlib.Path(sandbox) / name).read_text() for name in ("keys/one", "two")] == ["", ""]


def test_what_is_mounted_in_a_shared_volume_is_seen_on_both_sides(cluster, v1, golden, tmp_path):
    # upstream: VolumeHostPathIsolatorTest.ROOT_MountPropagation
    volume = host_path(tmp_path, "shared")
    volume["source"]["host_path"]["mount_propagation"] = {"mode": "BIDIRECTIONAL"}
    # Under systemd, the mount above is shared.
    subprocess.run(["mount", "-t", "tmpfs", "--make-private", "none", tmp_path], check=True)
    try:
        # The genuine agent has a mount namespace of its own, in which the new mount has arrived as a shared one.
        inside = ["nsenter", f"--target={(cluster.agent or cluster.master).process.pid}", "--mount"]
        subprocess.run([*inside, "mount", "--make-private", tmp_path], check=True)
        status = run(v1, cluster, "true", [volume], state="TASK_FAILED")
        golden.check("a volume that is not in a shared mount", status["message"].replace(str(tmp_path), "PATH"))
        if cluster.in_process:
            pytest.skip("the agent has a view of mounts of its own, which new ones of the host do not reach")
        subprocess.run(["mount", "--make-shared", tmp_path], check=True)
        (tmp_path / "inner").mkdir()
        run(v1, cluster, "mount -t tmpfs none shared/inner && touch shared/inner/file", [volume], **linux(seccomp={"unconfined": True}))
        assert (tmp_path / "inner/file").exists()
    finally:
        subprocess.run(["umount", "--recursive", tmp_path], check=True)


@pytest.mark.ours_only("1.11.0 fails to mark a covered mount")
def test_a_shared_volume_works_below_a_mount_that_covers_another(tmp_path):
    volume = host_path(tmp_path / "covered", "shared")
    volume["source"]["host_path"]["mount_propagation"] = {"mode": "BIDIRECTIONAL"}
    mounts = f"cd {tmp_path}; mkdir covered; mount -t tmpfs none covered; mount -t tmpfs --make-shared none .; mkdir -p {tmp_path}/covered/inner"
    with linux_agent() as node:
        node.run("true")  # The agent has now stored its ID.
        node.agent.enter = ["unshare", "--mount", "sh", "-ec", f'({mounts}); exec "$@"', "sh"]
        node.restart()
        node.run("mount -t tmpfs none shared/inner && touch shared/inner/file", {"type": "MESOS", "volumes": [volume]})
        assert pathlib.Path(f"/proc/{node.agent.process.pid}/root{tmp_path}/covered/inner/file").exists()
        node.until_idle()


@pytest.mark.skipif(not PERF, reason="there is no program perf (package linux-perf), or the kernel has no perf_event cgroups")
def test_events_are_counted_for_each_container(cluster, v1, golden):
    scheduler = launch(dev(v1).subscribe(), task("one", "while true; do true; done"))
    scheduler.update_to("one", "TASK_RUNNING")

    def counted():
        found = http.get_json(cluster.agent_address, "/slave(1)/containers")
        perf = next(c["statistics"]["perf"] for c in found if c["framework_id"] == scheduler.framework_id)
        return perf if perf["duration"] and perf["task_clock"] > 1 else None
    perf = eventually(counted, 10, "a sample was taken while the task ran")
    assert isinstance(perf["context_switches"], int), perf
    golden.check("what perf counts", {"fields": sorted(perf), "duration": perf["duration"]})
    scheduler.kill("one", cluster.agent_id)
    executor_ended(cluster, scheduler)


def docker_volume(name, at, mode="RW", **more):
    return {"container_path": at, "mode": mode, "source": {"type": "DOCKER_VOLUME", "docker_volume": dict({"name": name, "driver": "compat"}, **more)}}


def test_volumes_of_docker_drivers_are_mounted_while_a_container_has_them(cluster, v1, golden):
    # upstream: DockerVolumeIsolatorTest.ROOT_CommandTaskNoRootfsWithVolumes
    options = {"parameter": [{"key": "size", "value": "1G"}, {"key": "fs", "value": "ext4"}]}
    volumes = [docker_volume("one", "data", driver_options=options), docker_volume("two", "/mnt", "RO")]
    command = f"echo kept > data/file; touch /mnt/file || echo read-only; cat {VOLUMES}/used/*/volumes"
    calls = VOLUMES / "calls"
    calls.write_text("")
    *seen, used = run(v1, cluster, command, volumes).splitlines()
    assert seen[-1] == "read-only" and (VOLUMES / "one/file").read_text() == "kept\n", seen
    eventually(lambda: calls.read_text().count("unmount") == 2 and not list((VOLUMES / "used").iterdir()), 10, "the volumes are unmounted")
    golden.check("a task with volumes", {"calls": sorted(" ".join(sorted(call.split())) for call in calls.read_text().splitlines()),
                                         "written down": sorted(json.loads(used)["volumes"], key=json.dumps)})


VOLUMES_REFUSED = {"a volume that the driver does not have": [docker_volume("broken", "data")],
                   "a volume twice": [docker_volume("one", "a"), docker_volume("one", "b")],
                   "a volume at a missing place": [docker_volume("one", "/no/such/path")]}


@pytest.mark.parametrize("name", VOLUMES_REFUSED)
def test_a_volume_of_a_docker_driver_that_cannot_be_had_fails_the_task(cluster, v1, golden, name):
    golden.check(name, run(v1, cluster, "true", VOLUMES_REFUSED[name], state="TASK_FAILED")["message"])
