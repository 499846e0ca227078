"""`mesos task exec` and `mesos task kill --force` for tasks in Docker containers."""

import contextlib
import json
import pwd
import shutil
import subprocess

import pytest

from harness import cgroups, dockerd, http
from harness.cli import Mesos, Terminal
from harness.docker_tasks import container, daemon  # noqa: F401
from harness.dockerd import IMAGE, docker
from harness.hung import freeze, is_gone
from harness.linux_agent import linux_agent
from harness.long import long
from harness.waiting import eventually

REASON = cgroups.why_not() or dockerd.why_not()
pytestmark = [pytest.mark.skipif(bool(REASON), reason=str(REASON)), pytest.mark.needs("mesos", "mesos-agent")]
ours = pytest.mark.ours_only("Apache Mesos has no sessions in Docker containers, and no forced kill")
DOCKER = {"containerizers": "docker,mesos", "docker": dockerd.COMMAND, "docker_socket": dockerd.SOCKET, "docker_kill_orphans": "false"}
ENABLED = DOCKER | {"agent_subsystems": "container_exec"}
NOBODY = pwd.getpwnam("nobody").pw_uid


@pytest.fixture(scope="module")
def site(daemon):  # noqa: F811
    with linux_agent(**ENABLED) as made:
        yield made


@pytest.fixture
def mesos(site, tmp_path):
    return Mesos(tmp_path, site.agent.master)


def start(site, **info):
    """The name of a running task, and Docker's name of its container."""
    name = site.launch("exec sleep 1000", container(**info))
    return name, "mesos-" + site.reaches(name, "TASK_RUNNING")["container_status"]["container_id"]["value"]


@pytest.fixture(scope="module")
def shared(site):
    return start(site)


def sleeps(docker_name):
    """For how long the `sleep` processes in a container sleep."""
    lines = docker("top", docker_name, "-o", "pid,stat,args").splitlines()
    return sorted(words[3] for words in map(str.split, lines) if words[2] == "sleep" and not words[1].startswith("Z"))


def run(mesos, *words, text=b""):
    done = subprocess.run(["mesos", "task", "exec", *words], input=text, capture_output=True, env=mesos.environment, timeout=120)
    return done.returncode, done.stdout, done.stderr


@ours
def test_a_command_gets_its_input_and_returns_its_output_and_status(mesos, shared):
    name, docker_name = shared
    script = 'echo $MESOS_CONTAINER_NAME "$0"; echo bad >&2; exit 7'
    assert run(mesos, name, "sh", "-c", script, "a 'b'") == (7, f"{docker_name} a 'b'\n".encode(), b"bad\n")
    data = bytes(range(256)) * 1024
    assert run(mesos, "-i", name, "cat", text=data) == (0, data, b"")
    status, *output = run(mesos, name, "absent")
    assert status in (126, 127) and b"absent" in b"".join(output)


@ours
def test_a_session_ends_with_its_client_and_takes_only_its_own_processes(mesos, shared):
    name, docker_name = shared
    with mesos.running(f"task exec {name} sleep 3000"):
        with mesos.running(f"task exec {name} sh -c", "setsid sleep 2001 & env -i sleep 2002 & sleep 2003; true"):
            eventually(lambda: sleeps(docker_name) == ["1000", "2001", "2002", "2003", "3000"], 60, interval=0.2)
        eventually(lambda: sleeps(docker_name) == ["1000", "3000"], 60, interval=0.2)
    eventually(lambda: sleeps(docker_name) == ["1000"], 60, interval=0.2)


@ours
@pytest.mark.skipif(not shutil.which("tmux"), reason="not installed: tmux")
def test_a_terminal_has_its_size_follows_the_window_and_passes_keys_on(mesos, shared):
    name, docker_name = shared
    with contextlib.closing(Terminal(mesos, columns=100)) as terminal:

        def until_size(size):
            terminal.type(f'until [ "$(stty size)" = "{size}" ]; do sleep 0.1; done; echo size-$(stty size)\r')
            terminal.wait(f"size-{size}")

        terminal.type(f"mesos task exec -it {name} env PS1=inside: sh\r")
        terminal.wait("\ninside:")
        until_size("70 100")
        terminal.tmux("resize-window", "-x", "120", "-y", "50")
        until_size("50 120")
        terminal.type("sleep 2004\r")
        eventually(lambda: "2004" in sleeps(docker_name), 60, interval=0.2)
        terminal.type("\x03")
        eventually(lambda: "2004" not in sleeps(docker_name), 60, interval=0.2)
        terminal.type("exit 5\r")
        terminal.wait("(2) 5>")


@ours
@long
def test_a_session_ends_when_its_container_is_stopped(site, mesos):
    name, docker_name = start(site)
    with mesos.running(f"task exec {name} sh -c", "echo started; sleep 3000") as (process, said):
        said("started")
        docker("kill", docker_name)
        assert process.wait(60) == 137
    site.reaches(name, "TASK_FAILED")
    assert b"Unable to find running task" in run(mesos, name, "true")[2]


@ours
def test_a_forced_kill_ends_a_hung_executor_its_container_and_the_sessions_in_it(site, mesos):
    name, docker_name = start(site)
    with mesos.running(f"task exec {name} sh -c", "echo started; sleep 3000") as (process, said):
        said("started")
        stopped = freeze(site.agent, name)
        mesos("task kill --force --yes", name)
        assert f"an operator forced the kill of task '{name}'" in site.reaches(name, "TASK_KILLED")["message"]
        assert process.wait(60) == 137
    assert docker("inspect", "--format", "{{.State.Running}}", docker_name) == "false"
    assert all(map(is_gone, stopped))


@ours
@long
def test_a_restarted_agent_ends_the_sessions_and_keeps_the_task(daemon, tmp_path):  # noqa: F811
    with linux_agent(**ENABLED) as site:
        mesos, (name, docker_name) = Mesos(tmp_path, site.agent.master), start(site)
        with mesos.running(f"task exec {name} sleep 3000") as (process, _):
            eventually(lambda: sleeps(docker_name) == ["1000", "3000"], 60, interval=0.2)
            site.restart()
            assert process.wait(60) == 1
        eventually(lambda: sleeps(docker_name) == ["1000"], 60, interval=0.2)
        assert run(mesos, name, "echo", "again") == (0, b"again\n", b"")


@ours
@long
def test_a_drain_destroys_a_silent_docker_executor(daemon, tmp_path):  # noqa: F811
    with linux_agent(**DOCKER) as site:
        name, docker_name = start(site)
        freeze(site.agent, name)
        Mesos(tmp_path, site.agent.master)("agent drain localhost --yes --max-grace-period 0")
        assert "the executor was silent for 30secs" in site.reaches(name, "TASK_KILLED")["message"]
        assert docker("inspect", "--format", "{{.State.Running}}", docker_name) == "false"


def test_without_the_flag_the_command_names_it_and_the_task_runs_on(daemon, tmp_path, target):  # noqa: F811
    with linux_agent(target=target, **DOCKER) as site:
        name, docker_name = start(site)
        assert "--agent_subsystems=container_exec" in Mesos(tmp_path, site.agent.master)("task exec", name, "true", status=1)
        assert sleeps(docker_name) == ["1000"]
        site.kill(name)


@pytest.fixture(scope="module")
def guarded(daemon, tmp_path_factory):  # noqa: F811
    """An agent that allows sessions only as `nobody`, and an image whose user `app` has that ID, and whose `nobody` is root."""
    passwd = tmp_path_factory.mktemp("image") / "passwd"
    passwd.write_text(f"root:x:0:0::/:/bin/sh\napp:x:{NOBODY}:77::/:/bin/sh\nnobody:x:0:0::/:/bin/sh\n")
    made = docker("create", IMAGE, "true")
    docker("cp", str(passwd), f"{made}:/etc/passwd")
    docker("commit", "-c", "USER app", made, "compat/app")
    docker("rm", made)
    rules = [{"principals": {"type": "ANY"}, "users": {"values": ["nobody"]}}, {"principals": {"type": "ANY"}, "users": {"type": "NONE"}}]
    with linux_agent(**ENABLED, acls=json.dumps({"launch_nested_container_sessions_as_user": rules})) as site:
        yield site


def as_user(user):
    return {"image": "compat/app", "parameters": [{"key": "user", "value": user}]}


USERS = [
    pytest.param({"image": "compat/app"}, f"{NOBODY} 77", id="the image's user"),
    pytest.param(as_user("nobody"), None, id="a harmless name with the ID 0"),
    pytest.param(as_user(f"{NOBODY}:5"), f"{NOBODY} 5", id="IDs in the parameter", marks=long),
    pytest.param(as_user("54321"), None, id="an ID that the machine does not know", marks=long),
    pytest.param({}, None, id="no user", marks=long),
]


@ours
@pytest.mark.parametrize("info, ids", USERS)
def test_the_user_that_the_command_really_runs_as_is_authorized(guarded, tmp_path, info, ids):
    name, _ = start(guarded, **info)
    status, output, error = run(Mesos(tmp_path, guarded.agent.master), name, "sh", "-c", "echo $(id -u) $(id -g)")
    if ids:
        assert (status, output.decode()) == (0, f"{ids}\n"), error
    else:
        assert (status, output) == (1, b"")
        assert b"which counts as 'root'" in error and b"launch_nested_container_sessions_as_user" in error


@ours
@long
def test_a_call_that_names_a_user_or_asks_for_more_is_judged_by_that(guarded):
    _, docker_name = start(guarded, image="compat/app")
    session = {"value": "s", "parent": {"value": docker_name.removeprefix("mesos-")}}

    def launch(command, **more):
        call = {"container_id": session, "command": {"value": "exit $CODE"} | command} | more
        body = {"type": "LAUNCH_NESTED_CONTAINER_SESSION", "launch_nested_container_session": call}
        return http.post_json(guarded.agent.address, "/api/v1", body).status

    assert [launch({"user": user}) for user in ("root", "0", "nobody", "absent", "app:0")] == [403, 403, 403, 403, 400]
    assert [launch({"uris": [{"value": "/etc/hostname"}]}), launch({}, container={"type": "MESOS", "hostname": "other"})] == [400, 400]
    for code in 3, 4:
        assert launch({"user": "app", "environment": {"variables": [{"name": "CODE", "value": str(code)}]}}) == 200
        waited = http.post_json(guarded.agent.address, "/api/v1", {"type": "WAIT_CONTAINER", "wait_container": {"container_id": session}})
        assert json.loads(waited.text)["wait_container"]["exit_status"] == code << 8
