"""Executors that do not react: `mesos task kill --force`, and drains with a maximum grace period."""

import contextlib
import json
import shutil

import pytest

from harness import http
from harness.batch import Batch
from harness.cli import Mesos, Terminal
from harness.cluster import OracleAgent, OurAgent, OurMaster, agent_active
from harness.hung import freeze, is_gone, pid_in
from harness.long import long
from harness.tasks import custom_task
from harness.v1_tasks import dev, executor, group, task
from harness.waiting import eventually
from suites.tools.support.operator_kills import kills, post, running

pytestmark = [pytest.mark.needs("mesos", "mesos-agent"), pytest.mark.ours_only("Apache Mesos waits for a silent executor forever")]
MASTER_FLAGS = {"allocation_interval": "20ms"}
QUICK = {"registration_backoff_factor": "10ms"}
FORCED = "The executor's container was destroyed because an operator forced the kill of task '{}'"
SILENT = "The executor's container was destroyed because the executor was silent for 30secs after the drain's maximum grace period of 1secs"


class Shop:
    """A cluster with one agent, and a framework with a task for each kind of executor."""

    def __init__(self, daemons, directory, kind=OurAgent, **flags):
        self.master = daemons(OurMaster(MASTER_FLAGS)).start()
        self.agent = daemons(kind(self.master.address, QUICK | flags)).start()
        self.mesos, self.batch, self.directory = Mesos(directory, self.master.address), Batch(self.master.address, "shop"), directory

    def command(self, name):
        return f"echo $$ >{self.directory}/{name}; exec sleep 1000"

    def start_command(self, name):
        self.batch.start(name, self.command(name))

    def start_pod(self):
        def operations(offer):
            tasks = [task(name, offer) | {"command": {"value": self.command(name)}} for name in ("g1", "g2")]
            return [{"type": "LAUNCH_GROUP", "launch_group": group(self.batch.scheduler, offer, task_group={"tasks": tasks})}]

        self.batch.accept(operations)
        self.batch.wait(["g1", "g2"], ["TASK_RUNNING"])

    def start_custom(self, *names):
        tasks = lambda offer: [custom_task(name, offer, self.batch.scheduler.framework_id, "v1_executor.py") for name in names]  # noqa: E731
        self.batch.accept(lambda offer: [{"type": "LAUNCH", "launch": {"task_infos": tasks(offer)}}])
        self.batch.wait(names, ["TASK_RUNNING"])

    def ends(self, *names):
        return [(end["state"], end["reason"], end["message"]) for end in self.batch.wait(names)]

    def state(self, name):
        return self.mesos.json("task show", name)["state"]


def test_hung_executors_of_every_kind_are_destroyed_and_their_frameworks_learn_why(daemons, tmp_path):
    shop = Shop(daemons, tmp_path, executor_shutdown_grace_period="1hrs")
    shop.start_command("web")
    shop.start_command("spared")
    shop.start_pod()
    shop.start_custom("c1", "c2", "c3")
    processes = [pid_in(tmp_path / name) for name in ("web", "g1", "g2")]
    processes += [pid for name in ("web", "group-executor", "custom") for pid in freeze(shop.agent, name)]
    assert "the kill request remains in effect" in shop.mesos("task kill web --yes --grace-period 0 --wait=300ms", status=6)
    assert "No other task ends." in shop.mesos("task kill web --force --plan")
    assert [one["id"] for one in shop.mesos.json("task kill c2 --force --plan")["tasks"]] == ["c2", "c1", "c3"]
    refusal = shop.mesos("task kill g1 c2 --force", status=5)
    assert "This also ends 3 other tasks: 'c1', 'c3', 'g2'." in refusal and "confirm with --yes" in refusal
    assert "cannot be used with" in shop.mesos("task kill web --force --grace-period 1s --yes", status=1)
    assert not any(map(is_gone, processes))

    said = shop.mesos("task kill web g1 c2 --force --yes --wait=90s")
    assert "This also ends 3 other tasks" in said and "Task 'c2' is being killed by force, with 2 other tasks of its executor." in said
    causes = {"web": "web", "g1": "g1", "g2": "g1", "c1": "c2", "c2": "c2", "c3": "c2"}
    assert shop.ends(*causes) == [("TASK_KILLED", "REASON_EXECUTOR_TERMINATED", FORCED.format(cause)) for cause in causes.values()]
    eventually(lambda: all(map(is_gone, processes)), 30)
    assert (shop.state("spared"), is_gone(pid_in(tmp_path / "spared"))) == ("TASK_RUNNING", False)
    assert "has already ended" in shop.mesos("task kill web --force --yes")

    # A responsive default executor would report the death of its tasks as a failure.
    shop.batch.statuses.clear()
    shop.start_pod()
    shop.mesos("task kill g2 --force --yes")
    assert shop.ends("g1", "g2") == [("TASK_KILLED", "REASON_EXECUTOR_TERMINATED", FORCED.format("g2"))] * 2
    shop.batch.scheduler.call("TEARDOWN")


@long
def test_an_agent_of_apache_mesos_destroys_the_container_after_the_shutdown_grace_period(daemons, tmp_path):
    shop = Shop(daemons, tmp_path, OracleAgent, executor_shutdown_grace_period="1secs")
    shop.start_command("web")
    shop.start_custom("c1", "c2")
    processes = [pid_in(tmp_path / "web"), *freeze(shop.agent, "web"), *freeze(shop.agent, "custom")]
    shop.mesos("task kill web c1 --force --yes --wait=90s")
    assert shop.ends("web", "c1", "c2") == [("TASK_FAILED", "REASON_EXECUTOR_TERMINATED", "Executor terminated")] * 3
    eventually(lambda: all(map(is_gone, processes)), 30)


@long
def test_a_drain_with_a_maximum_grace_period_destroys_only_silent_built_in_executors(daemons, tmp_path):
    shop = Shop(daemons, tmp_path)
    shop.start_command("web")
    shop.start_pod()
    shop.start_custom("c1")
    processes = [pid_in(tmp_path / name) for name in ("web", "g1", "g2")] + freeze(shop.agent, "web") + freeze(shop.agent, "group-executor")
    custom = freeze(shop.agent, "custom")
    shop.mesos("agent drain localhost --yes --max-grace-period 1s")
    assert shop.ends("web", "g1", "g2") == [("TASK_KILLED", "REASON_AGENT_DRAINING", SILENT)] * 3
    eventually(lambda: all(map(is_gone, processes)), 30)
    assert (shop.state("c1"), any(map(is_gone, custom))) == ("TASK_RUNNING", False)
    shop.mesos("task kill c1 --force --yes")
    assert shop.ends("c1") == [("TASK_KILLED", "REASON_AGENT_DRAINING", FORCED.format("c1"))]
    eventually(lambda: shop.batch.pump() or shop.mesos.json("agent show localhost")["state"] == "drained", 60, interval=0.2)


@long
def test_the_deadline_of_a_drain_survives_a_restart_of_the_agent(daemons, tmp_path):
    shop = Shop(daemons, tmp_path, executor_reregistration_timeout="10secs")
    shop.start_command("web")
    stopped = freeze(shop.agent, "web")
    shop.mesos("agent drain localhost --yes --max-grace-period 1s")
    eventually(lambda: list(shop.agent.work_dir.glob("meta/slaves/latest/drain.config")), 30)
    shop.agent.kill()
    shop.agent.start(wait=False)
    assert shop.batch.wait(["web"])[0]["state"] in ("TASK_GONE", "TASK_LOST")
    eventually(lambda: all(map(is_gone, [*stopped, pid_in(tmp_path / "web")])), 30)
    eventually(lambda: shop.batch.pump() or shop.mesos.json("agent show localhost")["state"] == "drained", 60, interval=0.2)


def test_the_endpoint_forces_only_what_was_confirmed_and_never_later(master, agents, schedulers, tmp_path):
    agent, scheduler = agents(task_reply="TASK_RUNNING"), dev(schedulers, checkpoint=True).subscribe()
    running(scheduler, agent, "a", "b", command=None, executor=executor(scheduler, "shared"))
    good = {"framework_id": scheduler.framework_id, "task_id": "a", "force": "true"}
    wrong = [({"force": "yes"}, 400, "true or false"), ({"grace_period": "1secs"}, 400, "no 'grace_period'"), ({"max_tasks": "-1"}, 400, "max_tasks")]
    wrong += [({"force": "false", "max_tasks": "2"}, 400, "max_tasks"), ({"max_tasks": "1"}, 409, "has 2 tasks")]
    for form, status, text in wrong:
        response = post(master, **good | form)
        assert (response.status, text in response.text) == (status, True), (form, response.text)
    assert post(master, **good, max_tasks=2).status == 202
    assert agent.wait("ShutdownExecutorMessage").executor_id.value == "shared"
    assert kills(agent) == ["a"]
    agent.disconnect()
    eventually(lambda: not agent_active(master.address))
    assert "is disconnected, and a forced kill cannot wait" in Mesos(tmp_path, master.address)("task kill b --force --yes", status=1)


@long
@pytest.mark.skipif(not shutil.which("tmux"), reason="not installed: tmux")
def test_a_task_that_joins_the_executor_while_the_question_is_open_stops_the_kill(daemons, tmp_path):
    shop = Shop(daemons, tmp_path)
    shop.start_custom("c1", "c2")
    with contextlib.closing(Terminal(shop.mesos, columns=200)) as terminal:
        terminal.type("mesos task kill c1 --force\r")
        assert "This also ends 1 other task: 'c2'." in terminal.wait("Continue?")
        shop.start_custom("c3")
        terminal.type("y\r")
        assert "More tasks would end than were confirmed: 'c3'" in terminal.wait("(2) 1>")
        terminal.commands += 1
        assert [shop.state(name) for name in ("c1", "c2", "c3")] == ["TASK_RUNNING"] * 3
        terminal.run("mesos task kill c1 --force", reply=("Continue?", "y\r"))
    assert {end[0] for end in shop.ends("c1", "c2", "c3")} == {"TASK_KILLED"}


def test_a_task_that_acls_hide_is_not_ended_unnamed(daemons, agents, schedulers, tmp_path):
    acls = {"view_tasks": [{"principals": {"type": "NONE"}, "users": {"values": ["secret"]}}]}
    master = daemons(OurMaster({"acls": json.dumps(acls)})).start()
    agent, scheduler = agents(of=master), dev(schedulers, of=master).subscribe()
    (offer,) = scheduler.offers()
    tasks = [task(name, offer) | {"task_id": {"value": name}, "command": {"value": "true", "user": name}} for name in ("open", "secret")]
    scheduler.accept([offer], [{"type": "LAUNCH_GROUP", "launch_group": group(scheduler, offer, task_group={"tasks": tasks})}])
    agent.wait("RunTaskGroupMessage")
    mesos = Mesos(tmp_path, master.address)
    eventually(lambda: [one["id"] for one in http.get_json(master.address, "/tasks")["tasks"]] == ["open"])
    assert "has 2 tasks, more than were confirmed" in mesos("task kill open --force --yes", status=1)


def test_a_forced_kill_is_authorized_and_audited(daemons, agents, schedulers, tmp_path, monkeypatch):
    (tmp_path / "users").write_text(json.dumps({"credentials": [{"principal": who, "secret": "example"} for who in ("shop-admin", "other")]}))
    (tmp_path / "secret").write_text("example")
    allowed = {"principals": {"values": ["shop-admin"]}, "framework_principals": {"values": ["shop"]}}
    acls = {"teardown_frameworks": [allowed, {"principals": {"type": "ANY"}, "framework_principals": {"type": "NONE"}}]}
    flags = {"acls": json.dumps(acls), "credentials": tmp_path / "users", "authenticate_http_readwrite": "true", "audit_log": tmp_path / "audit"}
    with monkeypatch.context() as patch:
        patch.setattr(http, "CREDENTIALS", "other:example")
        master = daemons(OurMaster(flags)).start()
    agent, scheduler = agents(of=master, task_reply="TASK_RUNNING"), dev(schedulers, of=master, principal="shop").subscribe()
    running(scheduler, agent, "t", "u", command=None, executor=executor(scheduler, "shared"))
    mesos, kill = Mesos(tmp_path, master.address), f"task kill t --force --yes --secret-file {tmp_path}/secret --principal"
    assert "must grant teardown_frameworks" in mesos(kill, "other", status=4)
    mesos(kill, "shop-admin")
    agent.wait("ShutdownExecutorMessage")
    assert kills(agent) == ["t"]
    lines = [line for line in map(json.loads, (tmp_path / "audit").read_text().splitlines()) if line["call"] == "KILL_TASK"]
    forced = f"task t of framework {scheduler.framework_id} with force"
    assert [(line["principal"], line["object"], line["status"]) for line in lines] == [("other", forced, 403), ("shop-admin", forced, 202)]
    eventually(lambda: "which ends tasks [ t, u ]" in master.log())
