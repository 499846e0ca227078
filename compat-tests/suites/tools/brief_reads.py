"""The short forms of GET_STATE and /tasks, which our tools read, agree with the whole ones."""

import collections
import contextlib
import getpass
import json

import pytest

from harness import http
from harness.batch import Batch
from harness.cli import Mesos
from harness.cluster import start_master
from harness.sim_agent import SimAgent

pytestmark = pytest.mark.needs("mesos")
ours_only = pytest.mark.ours_only("Apache Mesos ignores these parameters")

LABELS = [{"key": "mesos.service", "value": "web"}, {"key": "team", "value": "shop"}]
DEFINITION = {
    "labels": {"labels": LABELS},
    "health_check": {"type": "TCP", "tcp": {"port": 80}},
    "discovery": {"visibility": "FRAMEWORK", "ports": {"ports": [{"number": 80, "name": "http"}]}},
}
LISTS = ("tasks", "unreachable_tasks", "completed_tasks")


@pytest.fixture
def start_site(daemons, target):
    """Two replicas of `web` run, and a third has failed."""
    with contextlib.ExitStack() as stack:

        def start(**flags):
            master = daemons(start_master(target, **flags))
            shop = Batch(master.address, "shop", user=getpass.getuser())
            agent = SimAgent(master.address, hostname="node", task_reply="TASK_RUNNING")
            stack.enter_context(contextlib.closing(agent)).register()
            shop.launch(["a", "b", "c"], "serve", **DEFINITION)
            shop.wait(["a", "b", "c"], ["TASK_RUNNING"])
            agent.status(shop.scheduler.framework_id, "c", "TASK_FAILED", message="no database")
            shop.wait(["c"])
            return master

        yield start


def get_state(master, query):
    response = http.post_json(master.address, f"/api/v1{query}", {"type": "GET_STATE"})
    assert response.status == 200, response
    return json.loads(response.body)["get_state"]


def tasks_of(state):
    tasks = (task for name in LISTS for task in state["get_tasks"][name])
    return {task["task_id"]["value"]: task for task in tasks}


def pick(message, *names):
    return [message.get(name) for name in names]


@ours_only
def test_a_brief_state_keeps_what_decides_a_services_state(start_site):
    master = start_site()
    whole, brief = get_state(master, ""), get_state(master, "?brief=true")

    assert sorted(tasks_of(brief)) == ["a", "b", "c"]
    for name, task in tasks_of(brief).items():
        full = tasks_of(whole)[name]
        identity = ("name", "framework_id", "agent_id", "state")
        assert pick(task, *identity) == pick(full, *identity)
        facts = ("state", "timestamp", "message", "reason", "source", "healthy")
        assert pick(task["statuses"][-1], *facts) == pick(full["statuses"][-1], *facts)
        assert task["labels"]["labels"] == LABELS[:1]
        assert "health_check" in task and not {"resources", "discovery"} & set(task)
    assert tasks_of(brief)["c"]["statuses"][-1]["message"] == "no database"

    (agent,), (full,) = brief["get_agents"]["agents"], whole["get_agents"]["agents"]
    session = ("active", "deactivated", "pid", "registered_time")
    assert pick(agent, *session) == pick(full, *session)
    assert pick(agent["agent_info"], "id", "hostname") == [full["agent_info"]["id"], "node"]
    assert "total_resources" not in agent


@ours_only
def test_the_form_for_ports_adds_the_role_and_the_discovery(start_site):
    master = start_site()
    full, task = (tasks_of(get_state(master, query))["a"] for query in ("", "?brief=ports"))
    assert task["resources"] == full["resources"][:1]
    assert task["discovery"] == full["discovery"]


@ours_only
@pytest.mark.parametrize("action", ["view_tasks", "view_frameworks"])
def test_short_forms_show_no_hidden_task(start_site, action):
    hidden = [{"principals": {"type": "ANY"}, "users": {"type": "NONE"}}]
    master = start_site(acls=json.dumps({action: hidden}))

    for query in "?brief=true", "?brief=ports":
        state = get_state(master, query)
        assert tasks_of(state) == {}
        assert bool(state["get_frameworks"]["frameworks"]) == (action == "view_tasks")
    assert http.get_json(master.address, "/tasks?counts=true") == {"task_counts": {}}


def test_the_status_counts_the_tasks_that_the_master_lists(start_site, tmp_path):
    master = start_site()
    listed = http.get_json(master.address, "/tasks")["tasks"]
    assert collections.Counter(task["state"] for task in listed) == {
        "TASK_RUNNING": 2,
        "TASK_FAILED": 1,
    }

    status = Mesos(tmp_path, master.address).json("master status")
    assert (status["tasks"], status["agents"]) == ({"running": 2, "failed": 1}, {"active": 1})
    assert status["resources"]["cpus"]["allocated"] > 0
