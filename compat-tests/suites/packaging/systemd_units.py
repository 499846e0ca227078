"""The installed package under real systemd. These cases change /etc, so they only run in the guest of scripts/cgroups2."""

import json
import os
import pathlib
import shutil
import subprocess

import pytest

from harness import cgroups, dockerd, guarded, http, messages
from harness.batch import Batch
from harness.cgroups import disposable, v2_only
from harness.long import long
from harness.waiting import NotReady, eventually

pytestmark = [disposable, pytest.mark.ours_only("the package is ours")]
MASTER, AGENT = "127.0.0.1:5050", "127.0.0.1:5051"
SETTINGS = pathlib.Path("/etc/mesos-agent")
DROP_IN = pathlib.Path("/etc/systemd/system/mesos-slave.service.d/test.conf")


def systemctl(*arguments):
    return subprocess.check_output(["systemctl", *arguments], text=True).strip()


def configure(directory, flags):
    directory.mkdir(exist_ok=True)
    for name, value in ({"ip": "127.0.0.1", "hostname": "localhost"} | flags).items():
        (directory / name).write_text(str(value))


def wait_for_agent():
    eventually(lambda: http.get_json(AGENT, "/metrics/snapshot")["slave/registered"], 120, "the agent is registered", 0.2)


@pytest.fixture(scope="module")
def master_unit():
    pathlib.Path("/etc/default/mesos-master").write_text("PORT=5050\n")
    pathlib.Path("/etc/default/mesos-slave").write_text(f"MASTER={MASTER}\n")
    configure(pathlib.Path("/etc/mesos-master"), {"registry": "in_memory"})
    systemctl("start", "mesos-master")
    yield
    systemctl("stop", "mesos-master")


@pytest.fixture
def start_agent(master_unit, tmp_path):
    """start_agent(flags, lines for the unit) returns a framework."""
    batches = []

    def start(flags, unit=""):
        DROP_IN.parent.mkdir(exist_ok=True)
        DROP_IN.write_text(f"[Service]\n{unit}\n")
        usual = {"resources": "cpus:4;mem:2048;disk:1000", "registration_backoff_factor": "10ms", "executor_reregistration_timeout": "10secs"}
        configure(SETTINGS, usual | flags)
        systemctl("daemon-reload")
        systemctl("start", "mesos-slave")
        wait_for_agent()
        batches.append(Batch(MASTER, "units"))
        return batches[0]

    yield start
    try:
        for batch in batches:
            batch.scheduler.call("TEARDOWN")
            eventually(lambda: not http.get_json(AGENT, "/containers"), 120, "all containers have ended", 0.2)
    finally:
        systemctl("stop", "mesos-slave")
        print(pathlib.Path("/var/log/mesos/mesos-agent.INFO").read_text()[-6000:])
        shutil.rmtree(SETTINGS)
        pathlib.Path("/var/lib/mesos/meta/slaves/latest").unlink(missing_ok=True)


def sandbox(executor):
    [latest] = pathlib.Path("/var/lib/mesos/slaves").glob(f"*/frameworks/*/executors/{executor}/runs/latest")
    return latest.resolve()


def agent_is_alone_in_its_unit():
    unit = cgroups.HIERARCHIES / ("" if cgroups.V2 else "systemd") / "system.slice/mesos-slave.service"
    pids = set((unit / "cgroup.procs").read_text().split()) - {systemctl("show", "--property=MainPID", "--value", "mesos-slave")}
    commands = [pathlib.Path(f"/proc/{pid}/cmdline").read_text() for pid in pids]
    # The unit's wrapper sends the agent's own output to syslog.
    if others := [command for command in commands if not command.startswith(("logger\0", "sed\0"))]:
        raise NotReady(others)
    return True


def restart_and_finish(batch, name):
    """For a task that runs UNTIL_TOLD."""
    eventually(agent_is_alone_in_its_unit, 20, "a restart of the unit affects only the agent", 0.2)
    before = systemctl("show", "--property=MainPID", "mesos-slave")
    systemctl("restart", "mesos-slave")
    wait_for_agent()
    assert systemctl("show", "--property=MainPID", "mesos-slave") != before
    (sandbox(name) / "go").touch()
    batch.finish([name])
    eventually(lambda: "still here" in (sandbox(name) / "stdout").read_text(), 60, "the task's output arrives")


UNTIL_TOLD = "until test -e $MESOS_SANDBOX/go; do sleep 0.5; done; echo still here"
TRY_DEVICES = """dd if=/dev/ram0 of=/dev/null bs=4096 count=3 iflag=direct && echo read
(: >/dev/ram0) || echo not written
(: </dev/ram1) || echo no other disk
(: </dev/kmsg) || echo no other device
ulimit -n"""


@v2_only
def test_the_packaged_unit_limits_a_task_and_leaves_it_running(start_agent):
    subprocess.run(["modprobe", "brd", "rd_nr=2"], check=True)
    allowed = {"allowed_devices": [{"device": {"path": "/dev/ram0"}, "access": {"read": True}}]}
    isolation = "cgroups/cpu,cgroups/mem,cgroups/pids,cgroups/blkio,cgroups/devices"
    batch = start_agent({"isolation": isolation, "allowed_devices": json.dumps(allowed), "cgroups_enable_cfs": "true"})
    assert systemctl("show", "--property=TasksMax", "mesos-slave") == "TasksMax=infinity"
    flags = http.get_json(AGENT, "/flags")["flags"]
    assert (flags["docker_store_dir"], flags["fetcher_cache_dir"]) == ("/var/cache/mesos/store/docker", "/var/cache/mesos/fetch")

    batch.start("t", f"({TRY_DEVICES}) >new; mv new tried; {UNTIL_TOLD}", resources=messages.resources(0.5, 64, role="dev"))
    *tried, descriptors = eventually((sandbox("t") / "tried").read_text, 60, "the task has tried the devices").splitlines()
    assert tried == ["read", "not written", "no other disk", "no other device"] and int(descriptors) <= 16384
    assert '"op":"READ","value":12288' in http.get(AGENT, "/containers").text

    root = cgroups.HIERARCHIES / "mesos"
    group = root / sandbox("t").name
    files = [group / "cpu.max", group / "cpu.weight", group / "memory.max", group / "memory.low", root / "memory.low"]
    assert [file.read_text().strip() for file in files] == ["60000 100000", "60"] + [str(96 << 20)] * 3

    # The unit is not enabled, so systemd unloads it.
    systemctl("stop", "mesos-slave")
    subprocess.run(["systemd-run", "--wait", "true"], check=True)
    assert [file.read_text().strip() for file in files[:3]] == ["60000 100000", "60", str(96 << 20)]
    assert systemctl("is-active", "mesos_controllers.slice") == "active"
    systemctl("start", "mesos-slave")
    wait_for_agent()

    # A kill for a limit above the container's own ends one process, and the task goes on.
    (root / "memory.max").write_text(str(40 << 20))
    greedy = f"echo 0 >{group}/cgroup.procs && exec choom -n 1000 dd if=/dev/zero of=/dev/null bs=60M count=1"
    assert subprocess.run(["sh", "-c", greedy], check=False).returncode == -9
    (root / "memory.max").write_text("max")

    restart_and_finish(batch, "t")
    eventually(lambda: not group.exists() and (root / "memory.low").read_text() == "0\n", 60, "nothing is left of the task")


@pytest.mark.parametrize("launcher", ["posix", pytest.param("linux", marks=long)])
def test_a_task_its_logger_and_its_terminal_survive_a_unit_that_kills_all_its_processes(start_agent, launcher):
    batch = start_agent({"launcher": launcher} | guarded.logrotate(), "KillMode=control-group")
    batch.start(launcher, UNTIL_TOLD, container={"type": "MESOS", "tty_info": {}}, resources=messages.resources(0.5, 64, role="dev"))
    restart_and_finish(batch, launcher)


@long
def test_a_docker_task_survives_a_unit_that_kills_all_its_processes(start_agent, request):
    if reason := dockerd.why_not():
        pytest.skip(reason)
    engine = dockerd.Dockerd().start()
    # Finalizers of the module run after those of the agent.
    request.node.parent.addfinalizer(engine.stop)
    flags = {"containerizers": "docker,mesos", "docker_socket": dockerd.SOCKET, "docker": os.path.realpath(shutil.which("docker"))}
    batch = start_agent(flags, "KillMode=control-group")
    container = {"type": "DOCKER", "docker": {"image": dockerd.IMAGE}}
    batch.start("docker", UNTIL_TOLD, container=container, resources=messages.resources(0.5, 64, role="dev"))
    restart_and_finish(batch, "docker")
