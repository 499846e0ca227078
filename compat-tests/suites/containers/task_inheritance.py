"""What a task inherits from an agent with an unusual process state, and what it does not: the table in docs/reference/isolators.md."""

import json
import os
import pathlib
import shutil
import subprocess
import sys

import pytest

from harness import messages
from harness.cli import Mesos
from harness.cluster import BIN_DIR, scratch
from harness.linux_agent import linux_agent, secret
from harness.tasks import command_task
from harness.waiting import eventually
from harness import plain_image
from harness.plain_image import IN_IMAGE

pytestmark = [
    pytest.mark.ours_only("Apache Mesos passes on more of its state"),
    pytest.mark.skipif(bool(plain_image.why_not()), reason=str(plain_image.why_not())),
]
UNUSUAL = """import contextlib, os, pathlib, resource, signal, sys
os.umask(0o027)
os.setpriority(os.PRIO_PROCESS, 0, 1)
os.setgroups([4711])
os.dup2(os.open("/dev/null", os.O_RDONLY), 77)
resource.setrlimit(resource.RLIMIT_NOFILE, (1000, 2000))
signal.signal(signal.SIGQUIT, signal.SIG_IGN)
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR2])
with contextlib.suppress(PermissionError):
    pathlib.Path("/proc/self/oom_score_adj").write_text("-1000")
os.execv(sys.argv[1], sys.argv[1:])"""
SYSTEMD = {"INVOCATION_ID": "1", "JOURNAL_STREAM": "8:1", "NOTIFY_SOCKET": "/nonexistent", "LISTEN_FDS": "0", "TZ": "UTC"}
with_and_without_image = pytest.mark.parametrize("container", [{"type": "MESOS"}, IN_IMAGE], ids=["host", "image"])


@pytest.fixture(scope="module")
def public():
    directory = scratch("inheritance")
    directory.chmod(0o755)
    (directory / "data").write_text("data\n")
    yield directory
    shutil.rmtree(directory)


@pytest.fixture(scope="module")
def agent(public):
    flags = plain_image.flags(public, "cgroups/mem", "cgroups/pids", "volume/secret")
    with linux_agent(SYSTEMD, prefix=[sys.executable, "-c", UNUSUAL], cgroups_pids_limit=40, http_executor_domain_sockets="true", **flags) as made:
        yield made


def run_in_group(agent, name, command, container):
    """Returns the sandbox of the finished task."""

    def operations(offer):
        executor = {
            "type": "DEFAULT",
            "executor_id": {"value": name},
            "framework_id": offer["framework_id"],
            "resources": messages.resources(0.1, 32, 32, role="dev"),
        }
        task = command_task(name, offer, {"value": command, "user": "nobody"}, container=container)
        return [{"type": "LAUNCH_GROUP", "launch_group": {"executor": executor, "task_group": {"tasks": [task]}}}]

    agent.batch.accept(operations)
    agent.batch.finish([name])
    return sandbox(agent, name) / "tasks" / name


def sandbox(agent, name):
    return next(agent.agent.work_dir.glob(f"slaves/*/frameworks/*/executors/{name}/runs/latest"))


@with_and_without_image
def test_a_task_gets_the_agents_limits_but_not_its_signals_descriptors_groups_or_variables(agent, container):
    score = int(pathlib.Path(f"/proc/{agent.agent.process.pid}/oom_score_adj").read_text())
    expected = {
        "umask": "0027",
        "ulimit -Sn; ulimit -Hn": "1000 2000",
        "/bin/busybox cut -d' ' -f19 /proc/self/stat": "1",
        "cat /proc/self/oom_score_adj": str(max(score, -999)),
        "ls /proc/self/fd": "0 1 2 3",
        "/bin/busybox readlink /proc/self/fd/0": "/dev/null",
        "/bin/busybox id -G": "65534",
        "/bin/busybox hostname": os.uname().nodename,
        "cat /etc/hosts /etc/resolv.conf": " ".join(
            word for name in ("hosts", "resolv.conf") for word in pathlib.Path("/etc", name).read_text().split()
        ),
        "echo " + "".join(f"${name}" for name in SYSTEMD): "",
    }
    command = "; ".join(f"echo $({one})" for one in expected)
    assert agent.run(command, container, user="nobody").splitlines() == list(expected.values())
    assert (run_in_group(agent, f"group{len(container)}", f"({command}) >out", container) / "out").read_text().splitlines() == list(expected.values())
    # Without a shell, which would change them.
    name = agent.launch("", container, shell=False, value="/bin/busybox", arguments=["grep", "^Sig[BI]", "/proc/self/status"])
    agent.batch.finish([name])
    assert f"SigBlk:\t{0:016}\nSigIgn:\t{0:016}\n" in (sandbox(agent, name) / "stdout").read_text()


@with_and_without_image
def test_a_strict_umask_keeps_nothing_from_a_task_that_is_meant_for_it(agent, public, container):
    uris = [{"value": str(public / "data"), "cache": cache, "output_file": f"uri-{cache}"} for cache in (False, True)]
    directory = "/etc/app/keys" if container == IN_IMAGE else "keys"
    volumes = [{"container_path": f"{directory}/key", "mode": "RO", "source": {"type": "SECRET", "secret": secret("key\n")}}]
    command = f"ls / /bin /etc /mnt /tmp >/dev/null && cat uri-* {directory}/*"
    assert agent.run(command, container | {"volumes": volumes}, user="nobody", uris=uris) == "data\ndata\nkey\n"


def test_a_strict_umask_keeps_all_files_from_other_users(agent, public):
    name = agent.launch(
        "echo >open; /bin/busybox chmod 644 open; echo done; sleep 600",
        IN_IMAGE,
        user="nobody",
        uris=[{"value": str(public / "data"), "cache": True}],
    )
    eventually(lambda: agent.output(name), 30, "the task has written its file")
    tops = [public / "store", *(path for path in agent.agent.directory.iterdir() if path.is_dir())]
    paths = [path for top in tops for path in (top, *top.rglob("*")) if not path.is_socket()]
    script = 'for path; do test ! -r "$path" || echo "$path"; done'
    readable = subprocess.check_output(["sh", "-c", script, "sh", public / "data", *paths], user=4712, group=4712, extra_groups=[], text=True)
    agent.kill(name)
    assert readable.split() == [str(public / "data")]


def test_directories_that_an_earlier_agent_closed_are_repaired(agent):
    agent.run("true")
    for pattern in ("slaves", "slaves/*", "slaves/*/frameworks"):
        for directory in agent.agent.work_dir.glob(pattern):
            directory.chmod(0o750)
    assert agent.run("echo reached", user="nobody") == "reached\n"


def test_a_burstable_task_gets_an_oom_score_from_its_request(agent):
    agent.batch.launch(
        ["burstable"], "cat /proc/self/oom_score_adj >out", resources=messages.resources(0.1, 480, role="dev"), limits={"mem": {"value": 1024}}
    )
    agent.batch.finish(["burstable"])
    assert int(agent.output("burstable")) == 1000 - 1000 * (512 << 20) // (os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE"))


def test_a_task_at_its_process_limit_affects_no_other_and_can_be_killed(agent):
    name = agent.launch("sh -c 'for n in $(seq 60); do sleep 600 & echo $n; done'; echo end; sleep 600")
    eventually(lambda: "end" in agent.output(name), 30, "the task has started its processes")
    assert 25 < int(agent.output(name).split()[-2]) < 40
    assert agent.run("echo other") == "other\n"
    agent.kill(name)


@pytest.mark.parametrize(
    ("limit", "message"), [(0, "must be between 1 and"), (100, "requires the Mesos containerizer with the isolator 'cgroups/pids'")]
)
def test_a_process_limit_that_cannot_apply_stops_the_agent(agent, tmp_path, limit, message):
    flags = [f"--master={agent.agent.master}", f"--work_dir={tmp_path}", "--launcher=posix", f"--cgroups_pids_limit={limit}"]
    done = subprocess.run([BIN_DIR / "mesos-agent", *flags], capture_output=True, text=True, timeout=30)
    assert done.returncode == 1 and message in done.stderr


def test_a_session_can_open_its_output_by_name_and_leaves_little_of_it_in_the_sandbox(agent, tmp_path):
    name = agent.launch("sleep 600", user="nobody")
    agent.reaches(name, "TASK_RUNNING")
    command = "head -c 3000000 /dev/zero >/dev/stdout; echo end; sleep 600"
    with Mesos(tmp_path, agent.agent.master).running(f"task exec {name} sh -c", command) as (_, wait_for):
        assert wait_for("end").count("\0") == 3000000
        (log,) = (path.read_text() for path in sandbox(agent, name).glob("containers/*/stdout"))
    agent.kill(name)
    assert log.count("\0") == 64 << 10 and log.endswith("only to its client\n")


@pytest.mark.skipif(not shutil.which("logrotate"), reason="needs logrotate")
def test_a_task_can_open_its_loggers_pipes_by_name(tmp_path):
    logger = "org_apache_mesos_LogrotateContainerLogger"
    modules = {"libraries": [{"file": "liblogrotate_container_logger.so", "modules": [{"name": logger}]}]}
    command = "echo first; echo second >/dev/stdout && echo >/dev/stderr"
    with linux_agent(container_logger=logger, modules=json.dumps(modules), **plain_image.flags(tmp_path)) as agent:
        names = [agent.launch("", container, value=command, user="nobody") for container in (None, IN_IMAGE)]
        agent.batch.finish(names)
        sandboxes = [run_in_group(agent, "group", command, None), *(sandbox(agent, name) for name in names)]
        eventually(lambda: all({"first", "second"} <= set((one / "stdout").read_text().split()) for one in sandboxes), 10, "both lines are logged")
