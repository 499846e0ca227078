"""The manual's pages on agents, task files, ZooKeeper and troubleshooting, run as written."""

import contextlib
import re
import signal
import subprocess

import pytest

from formats.machine import own_network
from harness import http
from harness.batch import Batch
from harness.cgroups import why_not
from harness.cli import Mesos
from harness.cluster import OurAgent
from harness.ensemble import run
from harness.hosts import ADDRESSES, NAMES, Host
from harness.long import long
from harness.ports import free_port
from harness.procedures import agent, blocks, follow, master  # noqa: F401
from harness.shown_output import step
from harness.waiting import eventually
from harness.zookeeper import missing

pytestmark = [pytest.mark.ours_only("the manual is ours"), pytest.mark.needs("mesos", "mesos-execute", "mesos-master", "mesos-agent")]


@pytest.fixture
def mesos(master, tmp_path):  # noqa: F811
    return Mesos(tmp_path, master.address)


def wait_states(mesos, expected):
    eventually(lambda: {one["id"]: one["state"] for one in mesos.json("agent list --all")} == expected, 60, str(expected), interval=0.1)


def test_a_drained_agent_keeps_its_id_across_a_reboot_and_runs_tasks_again(master, agent, mesos):  # noqa: F811
    first = agent.registered_with_master()
    (procedure,) = blocks("guides/maintenance.md", "sh reboot")
    drain, undrain = re.split("# Reboot.*", procedure)
    run(mesos, drain).check_returncode()
    agent.stop()
    (agent.work_dir / "meta/boot_id").unlink()
    (agent.work_dir / "meta/boot_id").write_text("00000000-0000-0000-0000-000000000000")
    agent.start(wait=False)
    eventually(lambda: http.get_json(master.address, "/slaves")["slaves"][0].get("reregistered_time"), 60, "the agent is back")
    wait_states(mesos, {first: "drained"})
    run(mesos, undrain).check_returncode()
    wait_states(mesos, {first: "active"})
    batch = Batch(master.address, "after")
    batch.launch(["after"], "true")
    batch.finish(["after"])


def test_an_agent_with_fewer_resources_is_added_again_with_a_new_id(agent, mesos):  # noqa: F811
    first = agent.registered_with_master()
    follow(mesos, agent, "drain")
    agent.flags["resources"] = "cpus:1;mem:512"
    follow(mesos, agent, "readd")
    second = agent.registered_with_master()
    wait_states(mesos, {first: "gone", second: "active"})
    assert mesos.json("agent show agent1")["id"] == second


def test_a_drained_agent_shrinks_and_keeps_its_id(master, agent, mesos):  # noqa: F811
    first = agent.registered_with_master()
    follow(mesos, agent, "drain")
    agent.stop()
    agent.flags.update(resources="cpus:0.5;mem:512", reconfiguration_policy="safe")
    agent.start(wait=False)
    eventually(lambda: http.get_json(master.address, "/slaves")["slaves"][0]["resources"]["cpus"] == 0.5, 60, "the agent has shrunk")
    follow(mesos, agent, "undrain")
    wait_states(mesos, {first: "active"})


def test_the_task_file_runs_a_healthy_web_server_until_ctrl_c(master, daemons, mesos, tmp_path):  # noqa: F811
    port = free_port()
    host = daemons(OurAgent(master.address, {"resources": f"cpus:1;mem:256;ports:[{port}-{port}]"})).start()
    (task,) = blocks("guides/jobs.md", "json")
    (command,) = blocks("guides/jobs.md", "sh execute")
    (tmp_path / "task.json").write_text(task.replace("31000", str(port)))

    def is_healthy():
        return any(status.get("healthy") for task in http.get_json(master.address, "/tasks")["tasks"] for status in task["statuses"])

    # A shell ignores SIGINT in its background jobs, and the test may be one.
    script = "exec env --default-signal=INT " + command.replace("127.0.0.1:5050", master.address)
    with subprocess.Popen(["bash", "-c", script], cwd=tmp_path, env=mesos.environment) as scheduler:
        try:
            eventually(is_healthy, 60, "the task is healthy", interval=0.2)
            assert run(mesos, f"curl 127.0.0.1:{port}").stdout == "hello\n"
            assert "web-1" in mesos("service show shop")
            scheduler.send_signal(signal.SIGINT)
            eventually(lambda: not host.state()["frameworks"], 60, "the task has ended", interval=0.2)
        finally:
            scheduler.kill()
    assert run(mesos, f"curl 127.0.0.1:{port}").returncode == 7


def test_the_runbook_for_a_failed_task_shows_its_cause(master, agent, mesos):  # noqa: F811
    batch = Batch(master.address, "web")
    batch.launch(["web-3"], "echo out of $((3 + 4)) lives >&2; exit 7")
    batch.wait(["web-3"])
    eventually(lambda: mesos.json("task list --state failed"), 60, interval=0.1)

    (command,) = blocks("runbooks/task-fails.md", "sh cause")
    output = run(mesos, command).stdout
    assert "Command exited with status 7" in output
    assert "out of 7 lives" in output


#: Stands in for the init script of Debian's zookeeperd, which would start a server on the test machine when it is installed.
ZOOKEEPER_UNIT = "ExecStart=/usr/sbin/runuser -u zookeeper -- /usr/share/zookeeper/bin/zkServer.sh start-foreground"


@long
@pytest.mark.skipif(bool(why_not() or missing()), reason=str(why_not() or missing()))
def test_three_machines_become_a_zookeeper_ensemble():
    configure = step("guides/install.md", "zookeeper-configure")
    check = step("guides/install.md", "zookeeper-check")
    names = "".join(f"{ADDRESSES[name]} zk{name[-1]} {name}\n" for name in NAMES[:3])
    with own_network(), contextlib.ExitStack() as stack:
        hosts = []
        for name in NAMES[:3]:
            hosts.append(host := Host(name))
            stack.callback(host.remove)
            host.run(f"echo '127.0.0.1 localhost\n{names}' >/etc/hosts; echo '{ZOOKEEPER_UNIT}' >/lib/systemd/system/zookeeper.service")
            host.run(configure.script)
        outputs = [host.run(check.script, 300) for host in hosts]
        check.check(next(text for text in outputs if "follower" in text))
        modes = [re.findall(r"Mode: (\w+)", text) for text in outputs]
        assert sorted(modes) == [["follower"], ["follower"], ["leader"]]
