"""The contract of a terminal status: each ending as a command task, with an image, in a task group (pod) and under Docker.

docs/frameworks/statuses.md describes it. Genuine agents here run our executors.
"""

import dataclasses
import re
import shlex
import signal

import pytest

from harness import cgroups, docker_tasks, dockerd, plain_image
from harness.cluster import mounts_below
from harness.docker_tasks import daemon  # noqa: F401
from harness.linux_agent import linux_agent
from harness.waiting import eventually
from suites.containers.support.endings import WAYS, Ending, Run

pytestmark = pytest.mark.skipif(bool(docker_tasks.REASON), reason=str(docker_tasks.REASON))
FINISHED, FAILED, KILLED = "TASK_FINISHED", "TASK_FAILED", "TASK_KILLED"
SIGTERM, SIGKILL = "terminated with signal Terminated", "terminated with signal Killed"
HOUR = 3600
SERVE = ": >ready; while :; do sleep 1 & wait; done"
UNTIL_READY = "until [ -e ready ]; do sleep 0.2; done"
SETSID = "/bin/busybox setsid"
#: Takes longer to shut down than the second that is left to the processes of a command that exits by itself.
SAVES = f"trap 'trap : TERM; sleep 2; echo saved >>notes; exit 0' TERM; {SERVE}"
IGNORES = f"trap '' TERM; {SERVE}"


def child(script):
    return f"/bin/busybox sh -c {shlex.quote(script)}"


def code(number):
    return f"exited with status {number}"


def unhealthy(command, timeout, stderr=""):
    """The check passes until the task is ready."""
    check = {"type": "COMMAND", "command": {"value": f"[ -e ready -o -e $MESOS_SANDBOX/ready ] || exit 0; {command}"}, "timeout_seconds": timeout}
    check |= {"delay_seconds": 0, "interval_seconds": 1, "grace_period_seconds": 0, "consecutive_failures": 2}
    return Ending(IGNORES, KILLED, SIGKILL, healthy=False, stderr=stderr, task={"health_check": check})


def time_limit(seconds):
    limit = {"max_completion_time": {"nanoseconds": seconds * 10**9}}
    # On a busy machine, the limit can pass before the script has set its trap.
    return Ending(IGNORES, FAILED, f"{SIGKILL}|{SIGTERM}", "REASON_MAX_COMPLETION_TIME_REACHED", task=limit)


ENDINGS = {
    "exit 0": Ending("echo done >notes", FINISHED, code(0), notes="done"),
    "exit 1": Ending("echo no database >&2; exit 1", FAILED, code(1), stderr="no database"),
    "exit 125 like the Docker client": Ending("exit 125", FAILED, code(125)),
    "exit 137 without a lack of memory": Ending("exit 137", FAILED, code(137)),
    "exec of a missing program": Ending("exec /no/program", FAILED, code(127), stderr="/no/program"),
    "missing program without a shell": Ending("", FAILED, code(1), stderr="/no/program", command={"shell": False, "value": "/no/program"}),
    "crash behind a wrapper": Ending(f"ulimit -c 0; {child('kill -SEGV $$')}; exit $?", FAILED, code(139)),
    "exit trap": Ending("trap 'echo cleaned >notes' EXIT; exit 4", FAILED, code(4), notes="cleaned"),
    "worker stays": Ending(f"{child(IGNORES)} & {UNTIL_READY}; exit 3", FAILED, code(3)),
    "daemon stays": Ending(f"({SETSID} {child(IGNORES)} &); {UNTIL_READY}", FINISHED, code(0)),
    "stopped worker stays": Ending("sleep 1000 & kill -STOP $!", FINISHED, code(0)),
    "worker survives kill 0": Ending(f"{child(IGNORES)} & {UNTIL_READY}; trap 'trap : TERM; kill 0; sleep 1' EXIT; exit 3", FAILED, code(3)),
    "kill 0 from a worker": Ending(f"trap '' TERM; sleep 1000 & {child('kill 0')}; sleep 1", FINISHED, code(0)),
    "SIGKILL from the host": Ending(SERVE, FAILED, SIGKILL, signal=signal.SIGKILL),
    "SIGTERM from the host": Ending(f"(trap '' TERM; sleep 1000) & {SAVES}", FINISHED, code(0), notes="saved", signal=signal.SIGTERM),
    "kill without a handler": Ending(": >ready; exec sleep 1000", KILLED, SIGTERM, kill=5),
    "kill after exec": Ending(f"exec {child(SAVES)}", KILLED, code(0), notes="saved", kill=HOUR),
    "kill with a failing handler": Ending(f"trap 'exit 7' TERM; {SERVE}", KILLED, code(7), kill=HOUR),
    "kill is ignored": Ending(IGNORES, KILLED, SIGKILL, kill=1),
    "kill of a wrapper that waits": Ending(
        f"trap 'kill $!; wait; exit 0' TERM; {child(SAVES)} & wait", KILLED, code(0), notes="saved", kill=HOUR
    ),
    "kill of a wrapper that exits": Ending(f"trap 'exit 0' TERM; {child(SAVES)} & wait", KILLED, code(0), notes="saved", kill=HOUR),
    "kill with a daemon": Ending(f"trap 'exit 0' TERM; ({SETSID} {child(SAVES)} &); sleep 1000 & wait", KILLED, code(0), notes="saved", kill=HOUR),
    "kill with many sessions": Ending(
        f"trap 'exit 0' TERM; for n in {'x ' * 20}; do {SETSID} sleep 1000 & done; sleep 1; {SERVE}", KILLED, code(0), kill=30
    ),
    "check fails": unhealthy("echo no 'index' >&2; false", HOUR, stderr="no index"),
    "check hangs": unhealthy("sleep 1000", 2),
    "time limit": time_limit(5),
    "out of memory": Ending("sleep 2; x=x; while :; do x=$x$x; done", FAILED, ".*Memory limit exceeded.*", "REASON_CONTAINER_LIMITATION_MEMORY"),
    "download fails": Ending(
        "", FAILED, ".*Failed to fetch.*", "REASON_CONTAINER_LAUNCH_FAILED", stderr="/no/file", command={"uris": [{"value": "/no/file"}]}
    ),
}

#: The differences that stay, besides the subject of the message. docs/frameworks/statuses.md has the same table.
DIFFERENCES = {
    # Docker reports a signal as 128 plus its number.
    ("docker", "SIGKILL from the host"): {"message": code(137)},
    ("docker", "kill is ignored"): {"message": code(137)},
    ("docker", "check fails"): {"message": code(137)},
    ("docker", "check hangs"): {"message": code(137)},
    ("docker", "time limit"): {"message": code(137)},
    ("docker", "out of memory"): {"message": f"{code(137)}: it ran out of memory.*"},
    # The command is PID 1: it ignores signals that it does not handle, and the other processes end with it.
    ("docker", "kill without a handler"): {"message": code(137)},
    ("docker", "kill of a wrapper that exits"): {"notes": ""},
    ("docker", "kill with a daemon"): {"notes": ""},
    # Each launcher has its own exit status for a program that it cannot start.
    ("pod", "missing program without a shell"): {"message": code(233)},
    ("docker", "missing program without a shell"): {"message": f"{code(127)}: .*/no/program.*"},
}

LATE_MEMORY_EVENT = "1.11.0 omits the reason if the executor reports the exit before the kernel's event is handled"

#: Where an agent of Apache Mesos 1.11.0 does not keep the contract.
OURS_ONLY = {
    ("pod", "kill of a wrapper that exits"): "1.11.0 destroys the container when its command exits",
    ("pod", "kill with a daemon"): "1.11.0 destroys the container when its command exits",
    ("pod", "download fails"): "1.11.0 reports the kill of the launcher",
    ("command", "out of memory"): LATE_MEMORY_EVENT,
    ("image", "out of memory"): LATE_MEMORY_EVENT,
    ("pod", "out of memory"): LATE_MEMORY_EVENT,
}


@pytest.fixture(scope="module")
def site(target, tmp_path_factory):
    flags = plain_image.flags(tmp_path_factory.mktemp("endings"), "cgroups/mem")
    flags |= {"containerizers": "docker,mesos", "docker_socket": dockerd.SOCKET, "resources": "cpus:100;mem:100000;disk:10000"}
    with linux_agent(target=target, **flags) as made:
        yield made


@pytest.fixture(scope="module", params=WAYS)
def run(request, site):
    # The limit includes the start of the container, for which Docker needs longer.
    slower = {"time limit": time_limit(20)} if request.param == "docker" else {}
    return Run(site, request.param, ENDINGS | slower)


@pytest.mark.parametrize("name", ENDINGS)
def test_the_status_is_true_and_nothing_runs_after_it(target, run, name):
    if target == "upstream" and (run.way, name) in OURS_ONLY:
        pytest.skip(f"ours_only: {OURS_ONLY[run.way, name]}")
    expected = dataclasses.replace(ENDINGS[name], **DIFFERENCES.get((run.way, name), {}))
    assert name in run.results, f"the task has not ended: {run.site.batch.states(run.ids[name])}"
    result = run.results[name]
    status = result.status
    assert (status["state"], status.get("reason"), status.get("healthy")) == (expected.state, expected.reason, expected.healthy), status
    subject = "Container " if run.way == "docker" else "Command "
    assert re.fullmatch(expected.message, status["message"].removeprefix(subject), re.DOTALL), status["message"]
    assert result.processes == []
    assert result.notes == expected.notes
    assert expected.stderr in run.download(name, "stderr")


def test_no_container_mount_or_cgroup_is_left(run):
    agent = run.site.agent
    run.site.until_idle()
    assert dockerd.names("--filter", "status=running") == []
    eventually(lambda: not [mount for mount in mounts_below(agent.work_dir) if re.search("/(rootfses|runs)/", str(mount))], what="no mount is left")
    eventually(lambda: not cgroups.matching(f"{agent.flags['cgroups_root']}/*-*-*/"), what="no cgroup is left")
