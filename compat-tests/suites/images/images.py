"""Containers with images: their files, commands, volumes, and the store on the agent's machine."""
import json
import os
import pathlib
import shutil
import subprocess
import tarfile

import pytest

from formats.machine import own_network
from harness import http
from harness import images
from harness.cgroups import V2, matching, why_not
from harness.cluster import SCRATCH, Cluster
from harness.ports import free_port
from harness.task_groups import launch, task
from harness.tasks import command_task
from harness.updates import acknowledge_all
from harness.v1_scheduler import V1Scheduler, capabilities
from harness.v1_tasks import dev
from harness.waiting import eventually
from suites.images.support.pulls import flushed

ROOT, PORT = f"compat-images-{os.getpid()}", free_port(keep=True)
STORE, ARCHIVES = SCRATCH / f"{ROOT}-store", SCRATCH / f"{ROOT}-archives"
AGENT_FLAGS = dict(launcher="linux", isolation="filesystem/linux,docker/runtime,cgroups/cpu,cgroups/mem", cgroups_root=ROOT,
                   image_providers="DOCKER", docker_registry=f"http://127.0.0.1:{PORT}", docker_store_dir=str(STORE),
                   docker_config=json.dumps({"auths": {f"http://127.0.0.1:{PORT}": {"auth": images.AUTH}}}))
MULTI = capabilities("MULTI_ROLE", "PARTITION_AWARE", "RESERVATION_REFINEMENT")
REASON = why_not() or images.why_not()
pytestmark = pytest.mark.skipif(bool(REASON), reason=str(REASON))
#: Why the helpers of Apache Mesos cannot play here.
THEIR_LIMIT = None if os.path.exists("/proc/sysrq-trigger") else "Apache Mesos starts no containers with images on this kernel"


@pytest.fixture(scope="module", autouse=True)
def registry():
    ARCHIVES.mkdir(parents=True)
    with own_network():
        running = images.Registry(PORT).start()
        try:
            yield images.publish(running, ARCHIVES)
        finally:
            running.remove()
            subprocess.run(["rm", "-rf", STORE, ARCHIVES], check=True)


@pytest.fixture(scope="module", autouse=True)
def nothing_stays_mounted(registry, cluster):
    """An agent leaves the root of its cgroups."""
    yield
    for root in matching(f"{ROOT}*/"):
        eventually(lambda: root.rmdir() or True, 10, f"{root} can be removed")


def image(name="compat", **more):
    return dict({"type": "DOCKER", "docker": {"name": name}}, **more)


def container(name="compat", **more):
    return dict({"type": "MESOS", "mesos": {"image": image(name)}}, **more)


def start(v1, command, container, **more):
    scheduler = v1(name="images", roles=["compat"], capabilities=MULTI, checkpoint=True, failover_timeout=1000.0).subscribe()
    offers = scheduler.offers()
    scheduler.launch(offers, [command_task("t", offers[0], command, container=container, **more)])
    return scheduler


def run(v1, cluster, command, container=container(), user=None, **more):
    """What a task wrote to `out` in its sandbox."""
    info = {"value": f"({command}) > $MESOS_SANDBOX/out 2>&1"} | ({"user": user} if user else {})
    scheduler = start(v1, info, container, **more)
    scheduler.call("SUPPRESS")  # or it would hold the offers that the next framework waits for
    status = scheduler.update_to("t", ["TASK_FINISHED", "TASK_FAILED"])
    assert status["state"] == "TASK_FINISHED", status
    return cluster.read(scheduler.framework_id, "t", "out")


def rootfses(cluster):
    below = "backends/*/rootfses/*"
    return [path for where in (below, f"containers/*/{below}") for path in cluster.agent_work_dir.glob(f"provisioner/containers/*/{where}")]


def test_a_task_sees_its_image_and_what_every_container_has(cluster, v1, golden):
    # upstream: ProvisionerDockerBackendTest.ROOT_INTERNET_CURL_DTYPE_Whiteout
    seen = run(v1, cluster, "pwd; echo $COMPAT $MESOS_SANDBOX; ls /; find /data -type f | sort; cat /data/kept /data/all/new")
    assert seen.split() == ["/data", "image", "/mnt/mesos/sandbox", "bin", "data", "dev", "etc", "mnt", "proc", "sys", "tmp",
                            "/data/all/new", "/data/kept", "old", "new"]
    seen = run(v1, cluster, "find /dev | sort; cut -d' ' -f2 /proc/mounts | grep -v ^/proc/; ls -ld /dev/null /dev/ptmx | cut -c1-10; "
               "echo x > /proc/sys/kernel/hostname; echo x > /dev/null && head -c4 /dev/urandom | wc -c")
    if V2:  # Apache Mesos mounts each v1 hierarchy instead.
        v1_mounts = "".join(f"/sys/fs/cgroup/{name}\n" for name in ("cpu", "cpuacct", "memory", "freezer"))
        seen = seen.replace("/mnt/mesos/sandbox\n/sys/fs/cgroup\n", f"/mnt/mesos/sandbox\n{v1_mounts}")
    golden.check("what every container has", seen.replace("sh: line 0: ", "sh: ").splitlines())
    eventually(lambda: not rootfses(cluster), 10, "the root file systems are removed")
    assert f"{cluster.agent_work_dir}/provisioner" not in pathlib.Path("/proc/self/mountinfo").read_text()


COMMANDS = {"own": {"shell": False, "value": "echo", "arguments": ["echo", "own"]}, "arguments": {"shell": False, "arguments": ["argument"]},
            "nothing": {"shell": False}, "shell": {"value": "echo shell"}}


@pytest.mark.parametrize("name", ["compat/entrypoint", "compat/command"])
@pytest.mark.parametrize("command", COMMANDS)
def test_what_the_image_says_completes_the_command(cluster, v1, golden, name, command):
    # upstream: DockerRuntimeIsolatorTest.ROOT_INTERNET_CURL_DockerDefaultEntryptRegistryPuller
    scheduler = start(v1, COMMANDS[command], container(name))
    status = scheduler.update_to("t", ["TASK_FINISHED", "TASK_FAILED"])
    lines = cluster.read(scheduler.framework_id, "t").splitlines()
    golden.check(f"{name} with {command}", [status["state"]] + [line for line in lines if line.split(" ")[0] in ("own", "entrypoint", "command", "shell", "argument")])


def test_a_task_runs_as_its_user_and_its_sandbox_is_its_own(cluster, v1):
    # upstream: ProvisionerDockerTest.ROOT_INTERNET_CURL_UNPRIVILEGED_USER_CommandTaskUser
    assert run(v1, cluster, "id -u; touch /data/x || echo refused", user="nobody").splitlines()[::2] == ["65534", "refused"]


def test_volumes_of_all_kinds_are_where_the_task_wants_them(cluster, v1, tmp_path):
    (tmp_path / "file").write_text("host\n")
    source = {"type": "HOST_PATH", "host_path": {"path": str(tmp_path)}}
    volumes = [{"container_path": "/new/place", "mode": "RO", "source": source}, {"container_path": "relative", "mode": "RW", "source": source},
               {"container_path": "/sandbox", "mode": "RW", "host_path": "private"}, {"container_path": "/image", "mode": "RW", "image": image()},
               {"container_path": "files", "mode": "RO", "image": image()}]
    seen = run(v1, cluster, "cd $MESOS_SANDBOX; cat /new/place/file relative/file /image/data/kept files/data/kept; touch /new/place/x || echo read-only; "
               "echo w > /sandbox/w; cat private/w", container(volumes=volumes)).splitlines()
    assert seen[:4] == ["host", "host", "old", "old"] and seen[5:] == ["read-only", "w"], seen


def test_a_task_on_the_hosts_files_can_have_an_image_as_volume(cluster, v1):
    volume = {"container_path": "files", "mode": "RO", "image": image()}
    assert run(v1, cluster, "cat files/data/kept", {"type": "MESOS", "volumes": [volume]}) == "old\n"


def test_checks_look_at_the_files_of_the_task(cluster, v1):
    check = {"type": "COMMAND", "command": {"value": "test -e /data/kept -a ! -e /usr"}, "interval_seconds": 0.1, "delay_seconds": 0.0}
    scheduler = start(v1, "sleep 1000", container(), health_check=check)
    acknowledge_all(scheduler, lambda statuses: any(status.get("healthy") for status in statuses))
    scheduler.kill("t", cluster.agent_id)
    scheduler.update_to("t", "TASK_KILLED")


@pytest.mark.ours_only("a check can overtake the helper of 1.11.0")
@pytest.mark.parametrize("in_group", [False, True], ids=["command", "group"])
def test_the_first_check_waits_for_the_tasks_root(cluster, v1, in_group):
    """The volumes make the helper slow."""
    slow = container(volumes=[{"host_path": "/usr/share", "container_path": f"/v{number}", "mode": "RO"} for number in range(60)])
    check = {"type": "COMMAND", "command": {"value": "test -e /data/kept -a -e /v59"}, "delay_seconds": 0.0, "grace_period_seconds": 0.0}
    if in_group:
        scheduler = launch(dev(v1).subscribe(), task("t", "sleep 1000", container=slow, health_check=check))
    else:
        scheduler = start(v1, "sleep 1000", slow, health_check=check)
    health = acknowledge_all(scheduler, lambda statuses: [status["healthy"] for status in statuses if "healthy" in status])
    assert health == [True]
    scheduler.kill("t", cluster.agent_id)
    scheduler.update_to("t", "TASK_KILLED")


def test_tasks_of_a_group_have_images_of_their_own(cluster, v1):
    # upstream: DockerRuntimeIsolatorTest.ROOT_INTERNET_CURL_NestedSimpleCommand
    command = "test -e /data/kept && echo $COMPAT > $MESOS_SANDBOX/out && sleep 1000"
    scheduler = launch(dev(v1).subscribe(), task("one", command, container=container()), task("two", "test -e /usr && sleep 1000"))
    scheduler.update_to("one", "TASK_RUNNING")
    scheduler.update_to("two", "TASK_RUNNING")
    [executor] = [c for c in http.get_json(cluster.agent_address, "/slave(1)/containers") if c["framework_id"] == scheduler.framework_id]
    out = f"slaves/*/frameworks/*/executors/group/runs/{executor['container_id']}/containers/*/out"
    eventually(lambda: [path for path in cluster.agent_work_dir.glob(out) if path.read_text() == "image\n"], 10, "the task found its image")
    scheduler.kill("one", cluster.agent_id)
    scheduler.update_to("two", "TASK_KILLED")
    eventually(lambda: not rootfses(cluster), 10, "the root file systems are removed")


def test_an_image_that_is_not_there_fails_the_task(cluster, v1):
    scheduler = start(v1, "true", container("compat/missing"))
    status = scheduler.update_to("t", "TASK_FAILED")
    assert status["reason"] == "REASON_CONTAINER_LAUNCH_FAILED" and "404" in status["message"], status


def test_a_task_and_its_files_outlive_their_agent(cluster, v1):
    if cluster.in_process:
        pytest.skip("the agent is a part of its master's process")
    scheduler = start(v1, "sleep 1000", container())
    scheduler.update_to("t", "TASK_RUNNING")
    cluster.agent.kill()
    (cluster.agent_work_dir / "provisioner/containers/unknown/backends/copy/rootfses/x").mkdir(parents=True)
    cluster.agent.start()
    eventually(lambda: len(rootfses(cluster)) == 1, 10, "only the root file system of the task is left")
    scheduler.kill("t", cluster.agent_id)
    scheduler.update_to("t", "TASK_KILLED")
    eventually(lambda: not rootfses(cluster), 10, "the root file systems are removed")


def test_the_store_is_laid_out_as_agents_of_apache_mesos_expect(cluster, v1, golden):
    run(v1, cluster, "true")
    flushed(STORE)
    top = sorted(set(os.listdir(STORE)) - {"partial", "unflushed", "unfinishedLayers"})
    layers = sorted((STORE / "layers").iterdir(), key=lambda path: path.is_dir())
    assert all(path.name.startswith("sha256:") for path in layers), layers
    golden.check("the store", {"top": top, "files": [p.is_file() for p in layers].count(True) > 0,
                               "directories": sorted({name for p in layers if p.is_dir() for name in os.listdir(p)})})


def test_images_that_nobody_uses_are_removed_when_the_operator_says_so(cluster, v1):
    run(v1, cluster, "true", container("compat/command"))
    scheduler = start(v1, "sleep 1000", container())
    scheduler.update_to("t", "TASK_RUNNING")
    eventually(lambda: len(http.get_json(cluster.agent_address, "/slave(1)/state")["frameworks"]) == 1, 30, "the first container is destroyed")
    assert len(rootfses(cluster)) == 1
    answer = http.post_json(cluster.agent_address, "/slave(1)/api/v1", {"type": "PRUNE_IMAGES", "prune_images": {}})
    assert answer.status == 200, answer
    eventually(lambda: not list((STORE / "gc").iterdir()), 10, "nothing waits to be removed")
    eventually(lambda: b"command" not in (STORE / "storedImages").read_bytes(), 10, "the image is forgotten")
    assert b"compat" in (STORE / "storedImages").read_bytes()
    scheduler.kill("t", cluster.agent_id)
    scheduler.update_to("t", "TASK_KILLED")


@pytest.fixture
def archives(cluster, daemons):
    """Another cluster of that kind, whose images come from a directory, and whose sandboxes are elsewhere in containers."""
    flags = dict(AGENT_FLAGS, sandbox_directory="/mnt/box", docker_registry=ARCHIVES, docker_store_dir=ARCHIVES / f"store-{cluster.kind}", cgroups_root=f"{ROOT}-archives")
    made = Cluster(cluster.kind, **flags)
    for daemon in reversed(made.daemons()):
        daemons(daemon)
    yield made.start()


def test_archives_of_docker_need_no_registry_and_bad_ones_do_no_harm(archives, request, tmp_path):
    # upstream: ProvisionerDockerTest.ROOT_ImageTarPullerSimpleCommand
    schedulers = []

    def v1(**framework):
        # The last one would be offered the agent, too.
        schedulers and schedulers[-1].call("TEARDOWN")
        schedulers.append(V1Scheduler(archives.master.address, agent_id=archives.agent_id, **framework))
        request.addfinalizer(schedulers[-1].close)
        return schedulers[-1]
    seen = run(v1, archives, "pwd; echo $MESOS_SANDBOX; cat all/new kept; test -e gone || echo gone")
    assert seen.split() == ["/data", "/mnt/box", "new", "old", "gone"]
    assert http.get_json(archives.agent_address, "/metrics/snapshot")["containerizer/mesos/provisioner/docker_store/image_pull_ms"] > 0

    outside, busybox = tmp_path / "outside", pathlib.Path(shutil.which("busybox")).read_bytes()
    outside.mkdir()
    images.forge(ARCHIVES, "climbs", ("../../../../../../../../../../../.." + str(outside / "file"), tarfile.REGTYPE, b"x"))
    images.forge(ARCHIVES, "follows", ("link", tarfile.SYMTYPE, outside), ("link/file", tarfile.REGTYPE, b"x"))
    for name in ("climbs", "follows"):
        assert start(v1, "true", container(name)).update_to("t", ["TASK_FAILED", "TASK_FINISHED"])["state"] == "TASK_FAILED"
        assert not os.listdir(outside)
    if archives.in_process:
        return  # It makes mount points wherever links of an image lead.
    images.forge(ARCHIVES, "honest", ("bin/sh", tarfile.REGTYPE, busybox), ("bin/busybox", tarfile.REGTYPE, busybox), ("disk", tarfile.BLKTYPE, (8, 0)), ("link", tarfile.SYMTYPE, outside))
    volume = {"container_path": "/link/place", "mode": "RW", "host_path": "private"}
    command = "echo x > /link/place/file; test -e /disk && echo disk; cat private/file"
    assert run(v1, archives, f"cd $MESOS_SANDBOX; {command}".replace("cat", "busybox cat"), container("honest", volumes=[volume])) == "x\n"
    assert not os.listdir(outside)
    eventually(lambda: not rootfses(archives), 10, "the last container is gone")
