"""Resource estimators and QoS controllers as plug-ins: when they work, hang, crash, answer nonsense and are replaced."""
import os
import re
import subprocess
import sys

import pytest

from harness import http
from harness.cluster import REPOSITORY
from harness.long import long
from harness.module_agent import library
from harness.own_cluster import OwnCluster
from harness.plugin_command import section
from harness.plugins import Plugin, modules, write_atomically
from harness.shown_output import step
from harness.tasks import command_task
from harness.v1_scheduler import V1Scheduler, capabilities
from harness.waiting import eventually

pytestmark = pytest.mark.ours_only("Apache Mesos has no plug-in programs")
ESTIMATES = '''
    def Estimate(request, context):
        return dict(resources=[%s])
'''
#: Evicts every container if the file `evict` exists.
CORRECTS = '''
    def Correct(request, context):
        if (DIRECTORY / "evict").exists():
            return dict(evict=[executor.container_id for executor in request.usage.executors] + [dict(value="unknown")])
'''
#: The error that each misbehavior is counted as.
FAILURES = {"crash": "down", "nonsense": "invalid", "oversized": "invalid", "reject": "rejected", "unimplemented": "unimplemented"}


def estimates(cpus, more=""):
    return ESTIMATES % f'dict(name="cpus", type="SCALAR", scalar=dict(value={cpus}){more})'


class Oversubscribed(OwnCluster):
    """A master, an agent with these flags, and a framework that accepts revocable resources."""

    def __init__(self, daemons, **options):
        super().__init__(daemons, oversubscribed_resources_interval="100ms", executor_reregistration_timeout="15secs", **options)
        abilities = capabilities("MULTI_ROLE", "REVOCABLE_RESOURCES", "PARTITION_AWARE")
        self.scheduler = V1Scheduler(self.master.address, name="spare", roles=["spare"], checkpoint=True, capabilities=abilities)

    def revocable_cpus(self):
        (agent,) = http.post_json(self.master.address, "/api/v1", {"type": "GET_AGENTS"}).json()["get_agents"]["agents"]
        return sum(r["scalar"]["value"] for r in agent["total_resources"] if "revocable" in r)

    def wait_revocable_cpus(self, cpus):
        eventually(lambda: self.revocable_cpus() == cpus, 60, f"the master knows of {cpus} revocable CPUs")

    def launch(self):
        """Starts the task `regular`, and the task `revocable` with one revocable CPU."""
        offers = self.scheduler.subscribe().offers()
        spare = next(r for r in offers[0]["resources"] if "revocable" in r)
        regular, revocable = (command_task(name, offers[0], "exec sleep 1000") for name in ("regular", "revocable"))
        revocable["resources"] = [r for r in revocable["resources"] if r["name"] != "cpus"] + [dict(spare, scalar={"value": 1.0})]
        self.scheduler.launch(offers, [regular, revocable])
        for name in ("regular", "revocable"):
            self.scheduler.update_to(name, "TASK_RUNNING", seconds=60)

    def running(self):
        executors = [executor for framework in self.agent.state()["frameworks"] for executor in framework["executors"]]
        return sorted(task["id"] for executor in executors for task in executor["tasks"] if task["state"] == "TASK_RUNNING")


@pytest.fixture
def site(daemons):
    started = []

    def start(**options):
        started.append(Oversubscribed(daemons, **options))
        return started[-1]
    yield start
    for one in started:
        one.scheduler.close()


def fail(plugin, agent, method, behavior, error):
    before = plugin.metric(agent, f"errors/{error}")
    plugin.behave(method, behavior)
    eventually(lambda: plugin.metric(agent, f"errors/{error}") > before, 60, f"'{behavior}' is counted as {error}")


def test_the_example_of_the_manual_runs_as_written(site, tmp_path):
    page = section("plugins.md#Write a plug-in")
    blocks = dict(re.findall(r"(?ms)^```(\w+)\n(.*?)^```", page))
    assert len(blocks["python"].splitlines()) < 40
    subprocess.run([REPOSITORY / "scripts/packaging/bindings", tmp_path], check=True)
    directory = tmp_path / "opt/spare"
    directory.mkdir(parents=True)

    def here(text):
        return re.sub("/opt/spare|/usr/include", lambda path: f"{tmp_path}{path[0]}", text)
    (directory / "spare.py").write_text(blocks["python"])
    (directory / "modules.json").write_text(here(blocks["json"]))
    environment = {"PATH": f"{os.path.dirname(sys.executable)}:{os.environ['PATH']}"}
    subprocess.run(["sh", "-ec", here(blocks["console"])], env=environment, check=True)
    flags = dict(re.findall(r"--(\w+)=(\S+)", here(re.search("Start the agent with `(.*?)`", page)[1])))
    cluster = site(environment=environment, **flags)
    cluster.wait_revocable_cpus(2)

    metrics = step("plugins.md", "check")
    script = metrics.script.replace("localhost:5051", cluster.agent.address)
    # jq 1.7 and later print 1.0 as they read it.
    metrics.check(lambda: subprocess.getoutput(script).replace(".0", ""))


@long
def test_a_failing_estimator_admits_nothing_new_and_harms_no_task(site, tmp_path):
    plugin = Plugin(tmp_path, "org_example_estimator", ["RESOURCE_ESTIMATOR"], estimates(3))
    cluster = site(modules=modules(plugin), resource_estimator=plugin.name)
    cluster.wait_revocable_cpus(3)
    cluster.launch()
    cluster.wait_revocable_cpus(4)
    eventually(lambda: http.get_json(cluster.agent.address, "/metrics/snapshot")["slave/cpus_revocable_total"] == 4, 60, "the agent's metric")
    usage = plugin.wait_called("Estimate", len(plugin.calls("Estimate")) + 2)[-1]["usage"]
    assert sorted(task["name"] for executor in usage["executors"] for task in executor["tasks"]) == ["regular", "revocable"]
    assert all("timestamp" in executor["statistics"] for executor in usage["executors"])

    for behavior, error in FAILURES.items():
        fail(plugin, cluster.agent, "Estimate", behavior, error)
        cluster.wait_revocable_cpus(1)
        plugin.behave("Estimate", "work")
        cluster.wait_revocable_cpus(4)
    for source, cause in [(ESTIMATES % 'dict(name="cpus")', "the required field 'resources.type' is missing"),
                          (estimates(-1), "Invalid scalar resource"),
                          (estimates(1e15), "is not a scalar of at most"),
                          (estimates(1, ', provider_id=dict(value="p")'), "a provider or an allocation")]:
        plugin.replace(source, cluster.agent)
        cluster.agent.until(lambda cause=cause: cause in cluster.agent.log(), 60, cause)
        cluster.wait_revocable_cpus(1)
    plugin.replace(estimates(5), cluster.agent)
    cluster.wait_revocable_cpus(6)
    assert cluster.running() == ["regular", "revocable"]


@long
def test_a_failing_controller_evicts_nothing_and_a_working_one_only_revocable_tasks(site, tmp_path):
    estimator = Plugin(tmp_path, "org_example_estimator", ["RESOURCE_ESTIMATOR"], estimates(3))
    plugin = Plugin(tmp_path, "org_example_controller", ["QOS_CONTROLLER"], "def Correct(request, context): pass")
    cluster = site(modules=modules(estimator, plugin), resource_estimator=estimator.name, qos_controller=plugin.name)
    cluster.wait_revocable_cpus(3)
    cluster.launch()
    for behavior, error in FAILURES.items():
        fail(plugin, cluster.agent, "Correct", behavior, error)
    plugin.behave("Correct", "work")
    plugin.replace(CORRECTS, cluster.agent)
    assert cluster.running() == ["regular", "revocable"]

    write_atomically(plugin.directory / "evict", "")
    assert cluster.scheduler.update_to("revocable", "TASK_GONE", seconds=60)["reason"] == "REASON_CONTAINER_PREEMPTED"
    plugin.wait_called("Correct", len(plugin.calls("Correct")) + 2)
    assert cluster.running() == ["regular"]


@long
@pytest.mark.parametrize("flag, method", [("resource_estimator", "Estimate"), ("qos_controller", "Correct")])
def test_a_program_that_keeps_hanging_is_restarted(site, tmp_path, flag, method):
    plugin = Plugin(tmp_path, "org_example_both", ["RESOURCE_ESTIMATOR", "QOS_CONTROLLER"], estimates(3) + CORRECTS)
    cluster = site(modules=modules(plugin), resource_estimator=plugin.name)
    cluster.wait_revocable_cpus(3)
    cluster.launch()
    cluster.agent.kill()
    plugin.behave(method, "hang")
    plugin.parameters["plugin_deadline"] = "200ms"
    del cluster.agent.flags["resource_estimator"]
    cluster.agent.flags.update({"modules": modules(plugin), flag: plugin.name})
    cluster.agent.start()
    cluster.agent.until(lambda: "missed 3 deadlines in a row" in cluster.agent.log(), 60, "the program is restarted")
    eventually(lambda: plugin.metric(cluster.agent, "starts") > 1, 60, "a new process is ready")
    assert f"Plug-in 'org_example_both' did not answer {method} within 200ms" in cluster.agent.log()
    assert cluster.running() == ["regular", "revocable"]


@long
def test_an_agent_recovers_its_tasks_while_its_plugin_does_not_start(site, tmp_path):
    plugin = Plugin(tmp_path, "org_example_both", ["RESOURCE_ESTIMATOR", "QOS_CONTROLLER"], estimates(3) + CORRECTS)
    cluster = site(modules=modules(plugin), resource_estimator=plugin.name, qos_controller=plugin.name)
    cluster.wait_revocable_cpus(3)
    cluster.launch()
    plugin.behave("Initialize", "crash")
    cluster.agent.kill()
    cluster.agent.start()
    cluster.agent.wait_reregistered()
    cluster.wait_revocable_cpus(1)
    assert cluster.running() == ["regular", "revocable"]
    plugin.behave("Initialize", "work")
    cluster.wait_revocable_cpus(4)


@long
def test_a_module_is_not_called_as_a_kind_that_it_does_not_declare(site, tmp_path):
    plugin = Plugin(tmp_path, "org_example_hook", ["HOOK"], estimates(3))
    agent = site(modules=modules(plugin), resource_estimator=plugin.name).agent
    agent.until(lambda: "it does not declare the kind RESOURCE_ESTIMATOR" in agent.log(), 60, "the cause is logged")
    assert plugin.calls("Estimate") == []


def test_a_lowered_fixed_estimate_covers_the_use_until_the_task_ends(site):
    name = "org_apache_mesos_FixedResourceEstimator"
    cluster = site(modules=modules(library(name, resources="cpus:3")), resource_estimator=name)
    cluster.wait_revocable_cpus(3)
    cluster.launch()
    cluster.agent.kill()
    cluster.agent.flags["modules"] = modules(library(name, resources="cpus:0.5"))
    cluster.agent.start()
    cluster.wait_revocable_cpus(1)
    cluster.scheduler.kill("revocable")
    cluster.wait_revocable_cpus(0.5)
