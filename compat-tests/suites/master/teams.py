"""The guides to locking and to sharing a cluster together: a team sees and debugs its own tasks, and no others."""

import contextlib
import json
import signal
from types import SimpleNamespace

import pytest

from harness import browser, http, privileges
from harness.batch import Batch
from harness.cli import Mesos
from harness.cluster import OurAgent, OurMaster
from harness.ensemble import manual_blocks, run
from harness.plugin_command import blocks
from harness.shown_output import step
from harness.v1_tasks import group

pytestmark = [
    pytest.mark.ours_only("the manual is ours"),
    pytest.mark.needs("mesos", "mesos-master", "mesos-agent"),
    privileges.needs(privileges.USERS),
]


def follow_guides(directory):
    """Writes passwords and ACLs, with the team `dev` as the Unix user `daemon`."""
    for name in "mesos", "default":
        (directory / name).mkdir()
    (team,) = blocks("guides/share.md", "sh team")
    script = "".join(manual_blocks("operate/tls-and-acls.md")[:2]) + 2 * team.replace("web www-data", "dev daemon")
    done = run(Mesos(directory, ""), script.replace("/etc/", f"{directory}/").replace("master1 master2 master3 agent1 agent2", "localhost"))
    assert done.returncode == 0, done.stderr


def start_tasks(team):
    def operations(offer):
        launch = group(team.scheduler, offer)
        launch["task_group"]["tasks"][0]["command"] = {"value": "echo output of g1; sleep 600"}
        del launch["task_group"]["tasks"][1]
        return [{"type": "LAUNCH_GROUP", "launch_group": launch}]

    team.start("shop", "echo output of shop; sleep 600")
    team.accept(operations)
    team.launch(["broken"], "echo last words >&2; false")
    team.wait(["g1", "broken"], ["TASK_RUNNING", "TASK_FAILED"])
    team.wait(["broken"])


def shut_down_with_tasks(agent):
    agent.signal(signal.SIGUSR1)
    agent.process.wait(120)


@pytest.fixture(scope="module")
def locked(tmp_path_factory):
    """Without TLS, which the suite `locking` covers. The agent has a static reservation."""
    directory = tmp_path_factory.mktemp("teams")
    follow_guides(directory)
    private = directory / "mesos/private"
    login = {file.stem: f"{file.stem}:{file.read_text().strip()}" for file in private.glob("*.secret")}
    both = {"acls": f"file://{directory}/mesos/acls.json", "authenticate_http_readonly": "true", "authenticate_http_readwrite": "true"}
    of_master = {"credentials": private / "credentials.json", "authenticate_agents": "true", "authenticate_http_frameworks": "true",
                 "http_framework_authenticators": "basic", "allocation_interval": "50ms"}
    of_agent = {"credential": private / "agent.json", "http_credentials": private / "agent-http.json",
                "jwt_secret_key": private / "key.pem", "authenticate_http_executors": "true", "switch_user": "true",
                "resources": "cpus:6;cpus(db):2;mem:1024;disk:1024", "authentication_backoff_factor": "50ms"}
    with pytest.MonkeyPatch.context() as patch, contextlib.ExitStack() as stack:
        patch.setattr(http, "CREDENTIALS", login["viewer"])
        master = OurMaster(both | of_master)
        stack.callback(master.remove)
        agent = OurAgent(master.start().address, both | of_agent)
        stack.callback(agent.remove)
        agent.start()
        stack.callback(shut_down_with_tasks, agent)
        patch.setattr(http, "FRAMEWORK_CREDENTIALS", login["batch"])
        other = Batch(master.address, "batch", user="nobody")
        stack.callback(other.scheduler.close)
        other.start("payroll", "sleep 600")
        patch.setattr(http, "FRAMEWORK_CREDENTIALS", login["dev"])
        team = Batch(master.address, "dev", user="daemon")
        stack.callback(team.scheduler.close)
        start_tasks(team)
        mesos = Mesos(directory, master.address)
        account = 'principal = "{}"\nsecret = "{}"\n'.format(*login["dev-staff"].split(":"))
        mesos.settings.write_text(f"{mesos.settings.read_text()}{account}[agent]\n{account}")
        yield SimpleNamespace(agent=agent, mesos=mesos, page=f"http://{login['dev-staff']}@{master.address}/",
                              own=team.scheduler.framework_id, other=other.scheduler.framework_id,
                              private=private)


def test_a_team_sees_only_its_own_tasks_and_role(locked):
    assert {task["id"] for task in locked.mesos.json("task list --state running")} == {"shop", "g1"}
    assert [framework["name"] for framework in locked.mesos.json("framework list")] == ["dev"]
    roles = locked.mesos("role list")
    assert "dev" in roles and "db" not in roles
    assert "Unable to find running task" in locked.mesos("task exec payroll true", status=1)


@pytest.mark.parametrize("task", ["shop", "g1"])
def test_a_team_debugs_its_task_as_its_user(locked, task):
    assert locked.mesos(f"task exec {task} id -un") == "daemon\n"
    assert f"output of {task}" in locked.mesos(f"task logs {task} --via master")
    assert "RUNNING" in locked.mesos(f"task show {task}")


def test_a_team_runs_a_task_and_a_service_with_its_own_principal(locked, tmp_path):
    mesos = Mesos(tmp_path, locked.agent.master)
    accounts = [f'principal = "dev"\nsecret = "{(locked.private / file).read_text()}"\n'
                for file in ("dev.secret", "dev-on-agents.secret")]
    mesos.settings.write_text(mesos.settings.read_text() + "[agent]\n".join(accounts))

    as_team = "run --role dev --user daemon"
    shown = step("guides/share.md", "run")
    command = shown.script.replace("mesos run --cluster web --role web --user www-data", as_team)
    assert mesos(command) == shown.shown.replace("www-data", "daemon")
    with mesos.running(f"{as_team} --name api --replicas 1 -- sleep 600") as (process, wait):
        wait("1/1 running")
        mesos("framework teardown api --yes")
        assert process.wait(60) == 0

    assert "payroll" not in mesos("task list")


@pytest.mark.skipif(not browser.DRIVER, reason="no chromedriver (Debian package chromium-driver)")
def test_a_team_reads_its_sandboxes_in_the_web_ui(locked):
    with browser.Browser() as window:
        for task in "shop", "g1":
            window.open(f"{locked.page}#/")
            window.click(task)
            window.see("History")
            window.click("Sandbox")
            window.see("Download")
            window.click("stdout")
            window.see(f"output of {task}")
        window.open(f"{locked.page}#/frameworks/{locked.own}/tasks/broken")
        window.see("last words")
        window.open(f"{locked.page}#/agents/{locked.agent.wait_registered()}/frameworks/{locked.other}/executors/payroll/browse")
        window.see("ACLs do not allow this read")


def test_a_session_ends_when_its_password_is_revoked(locked):
    file = locked.agent.flags["http_credentials"]
    before = file.read_text()
    with locked.mesos.running("task exec -i shop sh -c", "echo inside; sleep 600") as (process, see):
        see("inside")
        file.write_text(json.dumps({"credentials": [one for one in json.loads(before)["credentials"] if one["principal"] != "dev-staff"]}))
        locked.agent.signal(signal.SIGHUP)
        assert process.wait(30) != 0
    file.write_text(before)
    locked.agent.signal(signal.SIGHUP)
    locked.agent.until(lambda: "added 'dev-staff'" in locked.agent.log(), 20, "has reloaded")
    assert locked.mesos("task exec shop echo running") == "running\n"
