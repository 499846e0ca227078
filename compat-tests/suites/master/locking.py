"""docs/operate/tls-and-acls.md, followed on a cluster that runs a command task and a task group."""

import re
import shlex

import pytest

from harness import http
from harness.batch import Batch
from harness.cli import Mesos
from harness.cluster import OurAgent, OurMaster
from harness.ensemble import manual_blocks, run, wait_healthy
from harness.shown_output import step
from harness.v1_scheduler import V1Scheduler
from harness.v1_tasks import group
from harness.waiting import eventually, never

pytestmark = [pytest.mark.ours_only("the manual is ours"), pytest.mark.needs("mesos", "mesos-preflight", "mesos-master", "mesos-agent")]


def refusal(master, framework):
    return V1Scheduler(master.address, **framework).subscribe(wait=False).wait("ERROR")["error"]["message"]


def launch_group(batch, name):
    def operations(offer):
        launch = group(batch.scheduler, offer)
        launch["executor"]["executor_id"]["value"] = name
        launch["task_group"]["tasks"] = [launch["task_group"]["tasks"][0] | {"task_id": {"value": name}}]
        return [{"type": "LAUNCH_GROUP", "launch_group": launch}]

    batch.accept(operations)
    batch.wait([name], ["TASK_RUNNING"])


def test_a_running_cluster_is_locked_without_losing_a_task(daemons, tmp_path, monkeypatch):
    master = daemons(OurMaster({"registry": "replicated_log", "allocation_interval": "50ms", "log_dir": tmp_path / "log"})).start()
    flags = {"registration_backoff_factor": "50ms", "authentication_backoff_factor": "50ms", "executor_reregistration_timeout": "10secs"}
    agent = daemons(OurAgent(master.address, flags | {"log_dir": tmp_path / "log"})).start()
    mesos, batch = Mesos(tmp_path, master.address), Batch(master.address, "old")
    batch.start("web", "sleep 600")
    launch_group(batch, "pod")
    for name in "mesos", "default":
        (tmp_path / name).mkdir()
    (tmp_path / "mesos/zk").write_text(master.address)
    secrets, shared, masters, tokens, lock, settings, _ = manual_blocks("operate/tls-and-acls.md")

    def follow(block):
        local = {"/etc/": f"{tmp_path}/", "/var/lib/mesos": str(agent.work_dir), "systemctl": ":"}
        # No wrapper starts this agent, so the check cannot find the edited settings by itself.
        settings = f"set -a; . {tmp_path}/default/mesos; . {tmp_path}/default/mesos-agent"
        check = f"({settings}; mesos-preflight agent {shlex.join(agent.arguments())})"
        local["nobody"] = batch.scheduler.framework["user"]
        for theirs, ours in (local | {"master1 master2 master3 agent1 agent2": "localhost"}).items():
            block = block.replace(theirs, ours)
        done = run(mesos, block.replace("pidof", "echo").replace("mesos-preflight $pid", check))
        assert done.returncode == 0, done.stderr
        return done.stdout

    def configure(daemon):
        daemon.stop()
        lines = (tmp_path / "default/mesos").read_text() + (tmp_path / "default" / daemon.name).read_text()
        daemon.extra = dict(line.split("=", 1) for line in lines.splitlines())

    def sign_in(who):
        monkeypatch.setattr(http, "CREDENTIALS", f"{who}:{(tmp_path / f'mesos/private/{who}.secret').read_text().strip()}")

    def running():
        batch.pump()
        return {task["id"] for task in mesos.json("task list --state running")}

    for block in secrets, shared, masters, tokens, settings:
        follow(block)
    mesos.settings.write_text((tmp_path / ".mesos/config.toml").read_text())
    configure(master)
    master.extra |= {"MESOS_FRAMEWORK_PRINCIPALS": f"{batch.scheduler.framework_id}=batch", "LIBPROCESS_SSL_SUPPORT_DOWNGRADE": "true"}
    sign_in("ops")
    master.start()
    assert "--framework_principals" in refusal(master, batch.scheduler.framework)
    configure(agent)
    agent.start(wait=False)
    wait_healthy(mesos)
    assert "--framework_principals" in refusal(master, batch.scheduler.framework)
    sign_in("batch")
    batch.scheduler, batch.seen = V1Scheduler(master.address, **batch.scheduler.framework).subscribe(suppressed_roles=["dev"]), 0
    assert mesos.json("framework show old")["principal"] == "batch"
    launch_group(batch, "new-pod")
    batch.start("new-web", "echo hello; sleep 600")
    said = follow(lock)
    assert "NOT SECURED" in said and "a restart ends task 'pod'" in said and "new-" not in said
    assert running() == {"web", "pod", "new-pod", "new-web"}

    # A v0 executor needs no token, but this one has no TLS.
    batch.scheduler.kill("pod")
    batch.wait(["pod"], ["TASK_KILLED"])
    assert re.search("(?s)PROBLEM [^\n]*executor 'web'.*NOT SECURED", follow(lock))

    batch.scheduler.kill("web")
    batch.wait(["web"], ["TASK_KILLED"])
    eventually(lambda: "NOT SECURED" not in follow(lock), 60, interval=0.3)
    configure(agent)
    agent.start(wait=False)
    wait_healthy(mesos)
    never(lambda: running() != {"new-pod", "new-web"}, 2, "a lost task", interval=0.5)

    for words in "registry backup -", "agent list --all", "master logs", "master log-level 1", "agent logs localhost", "maintenance", "ps", "events":
        mesos(words)
    assert "inside" in mesos("task exec new-web echo inside")
    assert "hello" in mesos("task logs new-web")
    viewer = f"--principal viewer --secret-file {tmp_path}/mesos/private/viewer.secret"
    assert "hello" in mesos(f"task logs new-web --via master {viewer}")
    assert "must grant set_log_level" in mesos(f"master log-level 1 {viewer}", status=4)
    assert "must grant launch_nested_container_sessions_as_user" in mesos(f"{viewer} task exec new-web true", status=1)
    on_agents = (tmp_path / "mesos/private/agent-http.json").read_text()
    for who in "ops", "batch":
        assert (tmp_path / f"mesos/private/{who}.secret").read_text().strip() not in on_agents

    follow(step("operate/tls-and-acls.md", "all-undo").script)
    monkeypatch.undo()
    mesos = Mesos(tmp_path, master.address)
    configure(master)
    master.start()
    configure(agent)
    agent.start(wait=False)
    batch.scheduler = V1Scheduler(master.address, **batch.scheduler.framework)
    batch.scheduler.subscribe(suppressed_roles=["dev"])
    batch.seen = 0
    wait_healthy(mesos)
    assert running() == {"new-pod", "new-web"}
    assert "inside" in mesos("task exec new-web echo inside")


@pytest.mark.parametrize("value", ["batch", "a=", "=b", "a=b,a=c"])
def test_a_malformed_assignment_is_named(daemons, value):
    master = daemons(OurMaster({"framework_principals": value}))
    with pytest.raises(AssertionError, match="Invalid --framework_principals"):
        master.start()
