"""Command lines of our programs: help, version, wrong flags, exit codes, signals. Facts from upstream's main files; ours alone."""
import json
import pathlib
import signal
import subprocess

import pytest

from harness import cluster as clusters
from harness import http
from harness.cluster import BIN_DIR, plain_environment, scratch
from harness.golden import DIRECTORY as RECORDS
from harness.ports import free_port
from harness.waiting import eventually

pytestmark = [
    pytest.mark.basic,
    pytest.mark.ours_only("there are no upstream executables: the oracle is a library inside Python"),
]
DAEMONS = ["mesos-master", "mesos-agent"]


def run(program, *arguments, timeout=60, **environment):
    if not (BIN_DIR / program).exists():
        pytest.skip(f"{program} is not in {BIN_DIR}")
    return subprocess.run([str(BIN_DIR / program), *map(str, arguments)], capture_output=True, text=True, timeout=timeout,
                          env=dict(plain_environment(), **environment))


@pytest.mark.parametrize("program", DAEMONS)
def test_version_prints_one_line_and_succeeds(program):
    result = run(program, "--version")
    assert (result.stdout, result.returncode) == ("mesos 1.11.0\n", 0)


@pytest.mark.parametrize("program", DAEMONS)
def test_access_control_lists_that_do_not_exist_are_refused(program):
    rule = '[{"principals": {"type": "ANY"}, "roles": {"type": "NONE"}}]'
    result = run(program, '--acls={"register_framewroks": %s}' % rule, "--work_dir=/nowhere")
    assert result.returncode == 1 and "did you mean 'register_frameworks'?" in result.stderr, result.stderr


@pytest.mark.parametrize("program", DAEMONS)
def test_help_prints_every_flag_and_succeeds(program):
    result = run(program, "--help")
    assert result.returncode == 0 and result.stdout.startswith(f"Usage: {program} [options]\n\n")
    names = json.loads((RECORDS / "flag_declarations.json").read_text())[program.removeprefix("mesos-")]
    missing = [name for name in names if f"--{name}=VALUE" not in result.stdout and f"--[no-]{name}" not in result.stdout]
    assert not missing, missing


@pytest.mark.parametrize("program", ["mesos-executor", "mesos-fetcher", "mesos-execute", "mesos-local"])
def test_helpers_print_their_usage_and_succeed(program):
    result = run(program, "--help")
    assert result.returncode == 0 and result.stdout.startswith("Usage: "), result


WRONG = {
    "unknown": (["--no_such_flag=1"], "Failed to load unknown flag 'no_such_flag'"),
    "unknown negation": (["--no-such_flag"], "Failed to load unknown flag 'such_flag' via 'no-such_flag'"),
    "boolean with a wrong value": (["--quiet=perhaps"], "Failed to load flag 'quiet': Failed to load value 'perhaps': Expecting a boolean (e.g., true or false)"),
    "negation with a value": (["--no-quiet=true"], "Failed to load boolean flag 'quiet' via 'no-quiet' with value 'true'"),
    "negation of a value": (["--no-port"], "Failed to load non-boolean flag 'port' via 'no-port'"),
    "without its value": (["--port"], "Failed to load non-boolean flag 'port': Missing value"),
    "twice": (["--port=1", "--port=2"], "Flag 'port' is already loaded via name 'port'"),
}


@pytest.mark.parametrize("program", DAEMONS)
@pytest.mark.parametrize("name", WRONG)
def test_a_wrong_flag_is_named_and_fails(program, name):
    arguments, text = WRONG[name]
    result = run(program, *arguments)
    assert result.returncode == 1
    assert result.stderr.startswith(f"{text}\n\nSee `{program} --help` for a list of supported flags.\n"), result.stderr


def test_a_flag_is_taken_from_the_environment_and_a_wrong_one_is_ignored():
    result = run("mesos-master", "--version", MESOS_NO_SUCH_FLAG="1")
    assert result.returncode == 0
    result = run("mesos-master", MESOS_QUIET="perhaps")
    assert result.returncode == 1 and "Failed to load flag 'quiet'" in result.stderr


REFUSED = {
    "a master without work_dir": ("mesos-master", ["--registry=replicated_log", "--ip=127.0.0.1"], "--work_dir needed for replicated log based registry"),
    "an unknown registry": ("mesos-master", ["--registry=paper", "--ip=127.0.0.1", "--work_dir=<dir>"], "'paper' is not a supported option for registry persistence"),
    "an agent without a master": ("mesos-agent", ["--work_dir=<dir>"], "Missing required option `--master` or `--master_detector`"),
    "an agent without work_dir": ("mesos-agent", ["--master=127.0.0.1:1"], "Flag 'work_dir' is required, but it was not provided"),
    "ip and its discovery": ("mesos-master", ["--ip=127.0.0.1", "--ip_discovery_command=true", "--work_dir=<dir>"],
                             "Only one of `--ip` or `--ip_discovery_command` should be specified"),
}


@pytest.mark.parametrize("name", REFUSED)
def test_a_daemon_refuses_what_it_cannot_do_with_upstreams_words(name):
    program, arguments, text = REFUSED[name]
    directory = scratch("cli")
    arguments = [a.replace("<dir>", str(directory)) for a in arguments]
    if "--work_dir" in name or not any(a.startswith("--port") for a in arguments):
        arguments.append(f"--port={free_port()}")
    result = run(program, *arguments)
    assert result.returncode == 1 and text in result.stderr, result


def test_a_port_that_is_taken_ends_the_daemon(daemons):
    first = daemons(clusters.OurMaster()).start()
    result = run("mesos-master", "--registry=in_memory", "--ip=127.0.0.1", f"--port={first.port}", f"--work_dir={scratch('cli')}")
    assert result.returncode != 0 and result.stderr


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_a_signal_ends_the_master(daemons, number):
    # upstream: the daemon has no handler for these; the default action ends it
    master = daemons(clusters.OurMaster()).start()
    master.signal(number)
    eventually(lambda: not master.alive(), 5, "the master ended")


def test_a_master_survives_a_closed_pipe(daemons):
    master = daemons(clusters.OurMaster()).start()
    master.signal(signal.SIGPIPE)
    assert http.get(master.address, "/health").status == 200


@pytest.mark.needs("mesos-agent")
def test_sigusr1_unregisters_the_agent(daemons):
    # upstream: Slave::signaled
    master = daemons(clusters.OurMaster()).start()
    agent = daemons(clusters.OurAgent(master.address)).start()
    eventually(lambda: agent.state()["id"], 10, "the agent knows its ID")  # the master lists it earlier
    agent.signal(signal.SIGUSR1)
    eventually(lambda: not http.get_json(master.address, "/slaves")["slaves"], 10, "unregistered")
    eventually(lambda: not agent.alive(), 10, "the agent ended")


def test_log_lines_have_the_shape_of_glog(daemons):
    import re
    master = daemons(clusters.OurMaster()).start()
    master.until(lambda: "Successfully recovered registrar" in master.log(), 20, "has written its log")
    warning = r"(\*{50})\nMaster bound to loopback interface! .*\n\1\n"  # has lines of its own, as upstream's
    lines = [l for l in re.sub(warning, "", (master.directory / "stderr").read_text()).splitlines() if l]
    shaped = [l for l in lines if re.match(r"^[IWEF]\d{4} \d\d:\d\d:\d\d\.\d{6} +\d+ [\w./-]+:\d+\] ", l)]
    assert lines and len(shaped) == len(lines), [l for l in lines if l not in shaped][:3]


def test_an_idle_command_executor_is_small(daemons):
    """Private memory of a running mesos-executor (aim 1 MB, upstream 5.2 MB; a debug build is allowed more)."""
    from harness.tasks import command_task
    from harness.v1_scheduler import V1Scheduler
    for binary in clusters.Cluster.missing("ours"):
        pytest.skip(f"{binary} is not built")
    cluster = clusters.Cluster("ours")
    for daemon in cluster.daemons():
        daemons(daemon)
    cluster.start()
    scheduler = V1Scheduler(cluster.master.address).subscribe()
    offers = scheduler.offers()
    scheduler.launch(offers, [command_task("t", offers[0], "sleep 1000", role="*")])
    scheduler.acknowledge(scheduler.update("t", "TASK_STARTING"))
    scheduler.update("t", "TASK_RUNNING")
    pid = http.get_json(cluster.agent_address, "/slave(1)/containers")[0]["status"]["executor_pid"]
    rollup = pathlib.Path(f"/proc/{pid}/smaps_rollup").read_text()
    private = sum(int(l.split()[1]) for l in rollup.splitlines() if l.startswith(("Private_Dirty", "Private_Clean")))
    print(f"private memory of an idle mesos-executor: {private} KiB")
    assert private < 5.2 * 1024, f"{private} KiB"
    scheduler.call("TEARDOWN")


def test_the_advertised_address_is_what_peers_are_told(daemons):
    # wire reference, section 1.5
    master = daemons(clusters.OurMaster(flags={"advertise_ip": "127.0.0.2", "advertise_port": "4242"})).start()
    assert http.get_json(master.address, "/state")["pid"] == "master@127.0.0.2:4242"


def test_libprocess_ip_gives_the_address_when_no_flag_does(daemons):
    # upstream: a daemon always sets LIBPROCESS_PORT from --port, and LIBPROCESS_IP only when --ip is given
    master = daemons(clusters.OurMaster(environment={"LIBPROCESS_IP": "127.0.0.1", "LIBPROCESS_PORT": str(free_port())}))
    master.spawn([BIN_DIR / "mesos-master", "--registry=in_memory", f"--port={master.port}", f"--work_dir={master.work_dir}"],
                 dict(plain_environment(), **master.extra))
    eventually(lambda: f'"pid":"master@{master.address}"' in http.get(master.address, "/state").text, 10, "the master is where LIBPROCESS_IP says")
