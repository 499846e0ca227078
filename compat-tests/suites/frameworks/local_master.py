"""The master `local` of the scheduler drivers: a cluster that starts and ends with its driver."""

import contextlib
import os
import shutil
import signal
from pathlib import Path

import pytest

from harness import bindings, java, privileges
from harness.cluster import BIN_DIR, ORACLE_HELPERS, Cluster, plain_environment, scratch
from harness.driver import Driver, LineProcess
from harness.long import long
from harness.ports import free_port
from harness.waiting import eventually

pytestmark = [*bindings.installed, pytest.mark.needs("mesos-local")]
ours_only = pytest.mark.ours_only("1.11.0 runs the cluster inside the scheduler's process")
#: Runs one task, and evaluates the lines of its input.
PROGRAM = """
import json, os, sys
from mesos.interface import Scheduler, mesos_pb2 as pb
from mesos.scheduler import MesosSchedulerDriver
def tell(event, **more):
    print(json.dumps(dict(more, event=event)))
class One(Scheduler):
    agents = set()
    def resourceOffers(self, driver, offers):
        if not self.agents:
            task = pb.TaskInfo(name="t", slave_id=offers[0].slave_id, resources=offers[0].resources)
            task.task_id.value, task.command.value = "t", "sleep 1000"
            driver.launchTasks([offers[0].id], [task])
        self.agents.update(offer.slave_id.value for offer in offers)
        tell("agents", count=len(self.agents))
    def statusUpdate(self, driver, status):
        tell(pb.TaskState.Name(status.state), message=status.message)
    def error(self, driver, message):
        tell("error", message=message)
driver = MesosSchedulerDriver(One(), pb.FrameworkInfo(user="", name="local", checkpoint=True, failover_timeout=600), "local")
if "USER_ID" in os.environ:
    os.setgid(int(os.environ["USER_ID"]))
    os.setuid(int(os.environ["USER_ID"]))
driver.start()
for line in iter(sys.stdin.readline, ""):
    eval(json.loads(line)["code"])
    tell("done")
"""


def processes_with(directory):
    """The names, by process ID, of those that have this test's directory in their environment."""
    found = {}
    for path in Path("/proc").glob("[0-9]*"):
        try:
            if bytes(directory) in (path / "environ").read_bytes():
                found[int(path.name)] = (path / "comm").read_text().strip()
        except OSError:
            continue
    return found


@pytest.fixture
def home(monkeypatch):
    directory = scratch("local")
    directory.chmod(0o1777)
    monkeypatch.setenv("TMPDIR", str(directory))
    yield directory
    for pid in processes_with(directory):
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    shutil.rmtree(directory, ignore_errors=True)


@pytest.fixture
def start(target, home):
    def spawn(**variables):
        python, environment = bindings.python("python3"), plain_environment() | bindings.VARIABLES
        if target == "upstream":
            python, environment = Driver.interpreter()
            environment |= {"MESOS_LAUNCHER_DIR": str(ORACLE_HELPERS), "MESOS_LAUNCHER": "posix",
                            "MESOS_SYSTEMD_ENABLE_SUPPORT": "false"}
        environment |= {"MESOS_REGISTRATION_BACKOFF_FACTOR": "10ms", "MESOS_ALLOCATION_INTERVAL": "50ms"}
        return LineProcess([python, "-uc", PROGRAM], environment | variables, log=home / "log", cwd=home)

    return spawn


def until_nothing_is_left(home):
    def left():
        return [*home.glob("mesos-local-*"), *(name for name in processes_with(home).values() if not name.startswith("python"))]

    eventually(lambda: not left(), 60, "the cluster, its task and its directory are gone")


def test_variables_configure_the_cluster(start, home):
    scheduler = start(MESOS_NUM_SLAVES="2", MESOS_WORK_DIR=str(home / "work"), LIBPROCESS_PORT=str(free_port()))
    scheduler.wait("TASK_RUNNING", seconds=60)
    scheduler.wait("agents", lambda event: event["count"] == 2)
    assert list(home.glob("work/agents/*/work/slaves/*/frameworks/*/executors/t"))


@ours_only
@pytest.mark.parametrize("end", ["driver.stop(True)", "os.kill(os.getpid(), 9)", pytest.param("os.killpg(0, 9)", marks=long)])
def test_the_cluster_ends_with_its_driver_although_the_scheduler_has_forked(start, home, end):
    scheduler = start()
    scheduler.wait("TASK_RUNNING", seconds=60)
    assert "mesos-local" in processes_with(home).values() and list(home.glob("mesos-local-*"))
    scheduler.tell(code="os.fork() or __import__('signal').pause()")
    scheduler.tell(code=end)
    until_nothing_is_left(home)


@ours_only
def test_two_clusters_run_at_once_without_root(start, home):
    # As in a package, where every user can reach them.
    for directory, names in {"lib": ["libmesos.so"], "bin": ["mesos-local", *Cluster.HELPERS]}.items():
        (home / directory).mkdir()
        for name in names:
            shutil.copy(BIN_DIR / name, home / directory)
    user = {"USER_ID": "65534"} if privileges.allowed(privileges.USERS) else {}
    schedulers = [start(MESOS_NATIVE_LIBRARY=str(home / "lib/libmesos.so"), **user) for _ in range(2)]
    for scheduler in schedulers:
        scheduler.wait("TASK_RUNNING", seconds=60)
    for scheduler in schedulers:
        scheduler.kill()
    until_nothing_is_left(home)


@ours_only
def test_a_cluster_that_cannot_start_is_an_error(start, home):
    assert "mesos-local has exited" in start(MESOS_RESOURCES="nonsense").wait("error")["message"]
    assert "nonsense" in (home / "log").read_text()
    until_nothing_is_left(home)


@long
@ours_only
@java.installed
@pytest.mark.parametrize("library", ["MesosSchedulerDriver", "V0Mesos", "V1Mesos"])
def test_each_java_driver_gets_offers(home, library):
    if library == "MesosSchedulerDriver":
        scheduler = java.JavaDriver("local").start()
        assert scheduler.offers()
    else:
        scheduler = java.JavaV1Scheduler(library, "local")
        assert scheduler.wait("OFFERS")
    scheduler.close()
    until_nothing_is_left(home)
