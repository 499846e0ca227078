"""A question about one task, service, agent or framework reads only that thing."""

import contextlib
import getpass
import json

import pytest

from harness import http
from harness.batch import Batch
from harness.cli import Mesos
from harness.cluster import start_master
from harness.sim_agent import SimAgent
from harness.slow_link import SlowLink

pytestmark = pytest.mark.needs("mesos")

WEB = ["web-1", "web-2"]
OTHERS = [f"webhook-{number}" for number in range(150)]


class Site:
    """The agent `small` is full with `web`. Its framework, `shop`, has many tasks on `large`."""

    def __init__(self, master, stack, directory):
        self.master, self.stack = master, stack
        self.shop = Batch(master.address, "shop", user=getpass.getuser())
        self.small = self.add_agent("small", self.shop, WEB, cpus=0.002, mem=32)
        self.link = stack.enter_context(SlowLink(master.port))
        self.mesos = Mesos(directory, self.link.address)

    def add_agent(self, hostname, framework, tasks, **size):
        agent = SimAgent(self.master.address, hostname=hostname, task_reply="TASK_RUNNING", **size)
        self.stack.enter_context(contextlib.closing(agent)).register()
        framework.launch(tasks, "serve")
        return agent

    def get(self, path):
        return http.get_json(self.master.address, path)


@pytest.fixture
def start_site(daemons, target, tmp_path):
    with contextlib.ExitStack() as stack:
        yield lambda **flags: Site(daemons(start_master(target, **flags)), stack, tmp_path)


def ids(tasks):
    return sorted(task["id"] for task in tasks)


def test_answers_are_complete_and_need_a_small_part_of_the_lists(start_site, target):
    site = start_site()
    site.add_agent("large", site.shop, OTHERS)
    site.shop.wait(WEB + OTHERS, ["TASK_RUNNING"])
    blog = Batch(site.master.address, "blog")
    blog.launch(["posts"], "serve")
    blog.wait(["posts"], ["TASK_RUNNING"])
    whole = len(http.get(site.master.address, "/tasks?limit=1000").body)

    def ask(words):
        before = site.link.transferred
        answer = site.mesos.json(f"--timeout 20s {words}")
        assert target == "upstream" or site.link.transferred - before < whole / 3, words
        return answer

    for typed in "web", f"web@{site.shop.scheduler.framework_id}", "web --framework shop":
        web = ask(f"service show {typed}")
        assert (web["state"], web["replicas"], ids(web["tasks"])) == ("healthy", 2, WEB)
        assert [address["hostname"] for address in web["addresses"]] == ["small", "small"]

    agent = ask("agent show small")
    assert ids(agent["tasks"]) == WEB and [one["name"] for one in agent["frameworks"]] == ["shop"]
    assert ids(ask("task list --agent small")) == WEB
    assert ids(ask("framework show blog")["tasks"]) == ["posts"]
    (posts,) = ask("task list --framework blog")
    assert (posts["framework_name"], posts["hostname"]) == ("blog", "large")

    assert ask("task show pos")["id"] == "posts"
    assert ask("service show pos")["name"] == "posts"
    assert ask("agent show sma")["hostname"] == "small"
    assert ask("reservation list") == ask("reservation list --agent small") == []
    plan = ask("agent drain small --plan")
    assert ids(plan["tasks"]) == WEB
    assert ["would lose all its replicas (2)" in text for text in plan["warnings"]] == [True]
    if target != "upstream":
        assert ids(ask("task kill web-2 --plan")["tasks"]) == ["web-2"]
    for noun in "service", "task":
        before = site.link.transferred
        assert site.mesos(f"__names__ --timeout 20s {noun} show po").split() == ["posts"]
        assert target == "upstream" or site.link.transferred - before < whole / 3, noun

    site.small.status(web["framework_id"], "web-1", "TASK_FAILED", message="no database")
    site.shop.wait(["web-1"])
    site.small.close()
    task = ask("task show web-1")
    assert (task["framework_name"], task["history"][-1]["message"]) == ("shop", "no database")


def test_a_prefix_and_a_count_still_cover_all_tasks(start_site):
    site = start_site()
    site.add_agent("large", site.shop, OTHERS[:3])
    site.shop.wait(WEB + OTHERS[:3], ["TASK_RUNNING"])

    assert site.mesos.json("service show webh")["replicas"] == 3
    assert "matches 2 services" in site.mesos("service show we", status=2)
    listed = site.mesos("framework list").splitlines()
    assert [line.split()[4] for line in listed if " shop " in line] == ["5"]
    Batch(site.master.address, "blog")
    assert "no tasks" not in site.mesos("task list --framework blog")


def test_a_drains_plan_counts_the_replicas_on_other_agents(start_site):
    site = start_site()
    site.add_agent("large", site.shop, ["web-3", *OTHERS[:3]])
    site.shop.wait([*WEB, "web-3", *OTHERS[:3]], ["TASK_RUNNING"])

    assert "warnings" not in site.mesos.json("agent drain small --plan")
    (warning,) = site.mesos.json("agent drain large --plan")["warnings"]
    assert "webhook" in warning and "(3)" in warning


def test_a_typing_error_gets_a_suggestion_from_all_names(start_site):
    site = start_site()
    site.shop.wait(WEB, ["TASK_RUNNING"])

    assert "'small'" in site.mesos("agent show smoll", status=2)
    assert "'small'" in site.mesos("agent drain smoll --plan", status=2)
    assert "'web'" in site.mesos("service show wed", status=2)
    assert "'web-1'" in site.mesos("task show wed-1", status=2)


def test_a_service_starts_without_reading_the_tasks_of_others(start_site, target):
    site = start_site()
    site.add_agent("large", site.shop, OTHERS)
    site.shop.wait(WEB + OTHERS, ["TASK_RUNNING"])
    whole = len(http.get(site.master.address, "/frameworks").body)

    for _ in "start", "takeover":
        before = site.link.transferred
        with site.mesos.running("run --name own --replicas 1 --user nobody -- serve") as (_, sees):
            sees("1/1 running")
            assert target == "upstream" or site.link.transferred - before < whole / 2
    (own,) = [one for one in site.get("/frameworks")["frameworks"] if one["name"] == "own"]
    assert (len(own["tasks"]), own["completed_tasks"]) == (1, [])


@pytest.mark.ours_only("Apache Mesos ignores these parameters")
def test_a_narrowed_list_does_not_show_where_a_hidden_task_runs(start_site):
    hidden = [{"principals": {"type": "ANY"}, "users": {"type": "NONE"}}]
    site = start_site(acls=json.dumps({"view_tasks": hidden}))
    site.shop.wait(WEB, ["TASK_RUNNING"])

    assert [agent["hostname"] for agent in site.get("/slaves")["slaves"]] == ["small"]
    assert site.get("/slaves?only_service=web")["slaves"] == []
    assert site.get("/slaves?only_containing=web")["slaves"] == []
    assert site.get("/tasks?only_service=web")["tasks"] == []
    assert [one["task_count"] for one in site.get("/frameworks?brief=true")["frameworks"]] == [0]
