"""Python and C++ frameworks with their own executors, on our libmesos.so."""

import contextlib
import json
import os
import pathlib
import re
import shlex
import ssl
import subprocess

import pytest
from formats.machine import GATEWAY, own_network
from harness import bindings, cgroups, hosts, http, packages, zookeeper
from harness.cluster import BIN_DIR, REPOSITORY, OurAgent, OurMaster, plain_environment
from harness.driver import LineProcess
from harness.frameworks import PROGRAMS, framework, output_of
from harness.long import long
from harness.waiting import eventually

pytestmark = bindings.installed
needs_zookeeper = pytest.mark.skipif(bool(zookeeper.missing()), reason=str(zookeeper.missing()))
CREDENTIALS = json.dumps({"credentials": [{"principal": "alice", "secret": "secret"}]})
ENV = ["env", *(f"{name}={value}" for name, value in bindings.VARIABLES.items())]


@pytest.fixture(scope="module")
def cpp(tmp_path_factory):
    return bindings.compile_cpp("native_framework.cpp", tmp_path_factory.mktemp("cpp"))


@pytest.fixture
def authentication(tmp_path):
    (tmp_path / "credentials").write_text(CREDENTIALS)
    return {"authenticate_frameworks": "true", "credentials": tmp_path / "credentials"}


@pytest.fixture
def launch(tmp_path):
    """launch(command, master) starts a scheduler whose executor is the same command, and waits for its task."""
    with contextlib.ExitStack() as stack:

        def start(command, master, enter=(), secret="secret"):
            executor = "exec " + shlex.join(map(str, command))
            credential = ["env", f"FRAMEWORK_SECRET={secret}"] if secret else []
            scheduler = LineProcess([*enter, *credential, *command, master, executor], plain_environment(), tmp_path / "log")
            stack.callback(scheduler.close)
            scheduler.wait("TASK_RUNNING", seconds=120)
            return scheduler

        yield start


def ask(scheduler, command, event):
    """Repeats the command until the event arrives: Mesos drops these calls while an agent reconnects."""
    since = scheduler.mark()

    def answered():
        print(command, file=scheduler.process.stdin, flush=True)
        return scheduler.of(event, since)

    eventually(answered, 120, event, interval=0.2)


def finish(scheduler):
    ask(scheduler, "kill", "TASK_KILLED")
    scheduler.process.stdin.close()
    scheduler.wait("DRIVER_STOPPED")
    assert scheduler.process.wait(60) == 0


def survive(schedulers, fail_over, restart_agent, work_dir):
    def outputs():
        return [path.read_text() for path in work_dir.glob("slaves/*/frameworks/*/executors/worker/runs/*-*/stdout")]

    assert sum("launched" in text for text in outputs()) == len(schedulers)
    fail_over()
    for scheduler in schedulers:
        scheduler.wait("disconnected", seconds=120)
        ask(scheduler, "reconcile", "TASK_RUNNING")
        ask(scheduler, "message", "restarts 0")
    restart_agent()
    for scheduler in schedulers:
        ask(scheduler, "message", "restarts 1")
        finish(scheduler)
    eventually(lambda: all("DRIVER_STOPPED" in text for text in outputs()), 60, "the executors shut down cleanly")


@needs_zookeeper
def test_authenticated_frameworks_survive_a_master_failover_and_an_agent_restart(target, daemons, cpp, authentication, launch):
    commands = [[cpp], *([bindings.python(name), PROGRAMS / "native_framework.py"] for name in ("python2", "python3"))]
    url = daemons(zookeeper.ZooKeeper()).start().url()
    flags = authentication | {"zk_session_timeout": "6secs"}
    leader = daemons(zookeeper.MASTERS[target](url, flags)).start().wait_leads(60)
    daemons(zookeeper.MASTERS[target](url, flags)).start()
    agent = daemons(zookeeper.AGENTS[target](url, {"resources": "cpus:2;mem:1024", "executor_reregistration_timeout": "8secs"})).start(wait=False)
    schedulers = [launch([*ENV, *command], url) for command in commands]

    def restart_agent():
        agent.kill()
        agent.start(wait=False)

    survive(schedulers, leader.kill, restart_agent, agent.work_dir)


@pytest.mark.ours_only("the agent of Apache Mesos names only its installed library")
def test_the_examples_need_no_credential_and_executors_find_the_library_beside_the_agent(daemons, cpp, launch):
    master = daemons(OurMaster()).start()
    daemons(OurAgent(master.address)).start()
    python = f"PYTHONPATH={bindings.PACKAGE} {bindings.python('python3')} -B {PROGRAMS}/native_framework.py"
    finish(launch([*ENV, cpp], master.address, secret=None))
    # Only the scheduler is told where the library is.
    finish(launch(["env", *python.split()], master.address, enter=ENV, secret=None))


def test_the_c_interface_rejects_bad_input_and_works_from_one_thread(master, tmp_path):
    library = [BIN_DIR / "libmesos.so", f"-Wl,-rpath,{BIN_DIR}"]
    output_of("gcc", "-std=c99", "-Wall", "-Werror", f"-I{bindings.HEADERS}", PROGRAMS / "c_driver.c", *library, "-o", tmp_path / "c")
    output_of(*ENV, tmp_path / "c", master.address)
    eventually(lambda: framework(master.address, "c", "completed_frameworks"), what="the teardown")


@pytest.mark.parametrize("standard", ["c++11", "c++26"])
def test_the_headers_compile_in_the_oldest_and_the_newest_standard(standard):
    """The example instantiates the templates of both drivers."""
    if subprocess.run(["g++", f"-std={standard}", "-E", "-xc++", os.devnull], capture_output=True, check=False).returncode:
        pytest.skip(f"this g++ does not know {standard}")
    output_of("g++", f"-std={standard}", "-fsyntax-only", "-Wall", "-Wextra", "-Wpedantic", "-Werror", f"-I{bindings.HEADERS}",
              f"-isystem{bindings.message_objects()}", PROGRAMS / "native_framework.cpp")


def test_cpp_drivers_report_errors_and_send_their_last_calls_when_destroyed(master, cpp):
    output = output_of("sh", "-c", '"$@" 2>&1', "-", *ENV, cpp, master.address)
    assert "statusUpdate threw an exception: killTask: Invalid TaskID" in output
    assert "DRIVER_ABORTED" in output
    eventually(lambda: framework(master.address, "renamed", "completed_frameworks"), what="the teardown")


@pytest.mark.ours_only("the library's TLS relay does not depend on the cluster")
def test_an_executor_on_the_library_uses_tls(daemons, authentication, launch, tmp_path, monkeypatch):
    key, certificate = tmp_path / "key", tmp_path / "certificate"
    output_of("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-keyout", key, "-out", certificate, "-subj", "/CN=localhost",
              "-addext", "subjectAltName=DNS:localhost,IP:127.0.0.1")
    monkeypatch.setattr(http, "TLS", ssl.create_default_context(cafile=certificate))
    tls = {"LIBPROCESS_SSL_ENABLED": "1", "LIBPROCESS_SSL_KEY_FILE": str(key), "LIBPROCESS_SSL_CERT_FILE": str(certificate)}
    master = daemons(OurMaster(authentication, environment=tls)).start()
    daemons(OurAgent(master.address, environment=tls)).start()
    finish(launch([*ENV, *map("=".join, tls.items()), bindings.python("python3"), PROGRAMS / "native_framework.py"], master.address))


@pytest.fixture
def new_machines(tmp_path):
    """Two masters and an agent: minimal Debian systems with our package, a compiler and Python."""
    if reason := cgroups.why_not():
        pytest.skip(reason)
    system = output_of(REPOSITORY / "scripts/packaging/base-system", "development",
                       "python3-protobuf,g++,libprotobuf-dev,protobuf-compiler,pkg-config").strip()
    assert not list(pathlib.Path(system, "usr").rglob("*mesos*"))
    package = packages.make(tmp_path, BIN_DIR)
    python2 = bindings.python("python2")
    prefix = pathlib.Path(output_of(python2, "-c", "import sys; print(sys.base_prefix)").strip())
    shared = [python2.parents[1], prefix / "lib/python2.7" if str(prefix) == "/usr" else prefix]
    with own_network(), contextlib.ExitStack() as stack:
        machines = []
        for name in ("master1", "master2", "agent1"):
            machines.append(hosts.Host(name, system, shared))
            stack.callback(machines[-1].remove)
            machines[-1].give(package)
            machines[-1].run("dpkg -i mesos_*.deb; rm mesos_*.deb; echo zk://zk1:2181/mesos >/etc/mesos/zk")
        yield machines


@long
@needs_zookeeper
@pytest.mark.ours_only("the package is ours")
def test_frameworks_build_and_run_on_machines_that_never_had_apache_mesos(new_machines, daemons, launch):
    *masters, agent = new_machines
    daemons(zookeeper.ZooKeeper(port=2181, more="clientPortAddress=0.0.0.0\n")).start()
    agent.give(*PROGRAMS.glob("native_framework.*"))
    (build,) = re.findall(r"```sh\n(.*?)```", (REPOSITORY / "docs/frameworks/first-framework.md").read_text(), re.S)
    agent.run(f"mv native_framework.cpp framework.cpp\n{build}", 900)
    agent.run("echo 8secs >/etc/mesos-slave/executor_reregistration_timeout; systemctl start mesos-slave")
    for master in masters:
        master.run(f"echo '{CREDENTIALS}' >credentials; cd /etc/mesos-master; echo /srv/credentials >credentials\n"
                   "echo in_memory >registry; echo true >authenticate_frameworks; systemctl start mesos-master")
        eventually(lambda: http.get(f"{masters[0].address}:5050", "/state").status == 200, 120, "the first master leads")
    commands = [["/srv/framework"], ["/usr/bin/python3", "/srv/native_framework.py"],
                ["env", "PYTHONPATH=/usr/share/mesos/python", bindings.python("python2"), "/srv/native_framework.py"]]
    schedulers = [launch(command, f"zk://{GATEWAY}:2181/mesos", agent.enter) for command in commands]
    survive(schedulers, lambda: masters[0].run("systemctl stop mesos-master"), lambda: agent.run("systemctl restart mesos-slave"),
            agent.root / "var/lib/mesos")
