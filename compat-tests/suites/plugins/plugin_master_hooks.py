"""The master's hooks as plug-ins: what they change, the order of calls while they wait, and their failures."""
import concurrent.futures
import os
import re
import subprocess
import sys

import pytest

from harness import http
from harness.cli import Mesos
from harness.cluster import Cluster, OurMaster
from harness.ensemble import findings
from harness.long import long
from harness.messages import REPOSITORY, internal, resources
from harness.own_cluster import OwnCluster
from harness.pid_scheduler import PidScheduler
from harness.plugin_command import section
from harness.plugins import Plugin, modules
from harness.tasks import command_task
from harness.v1_tasks import MULTI, NO_FILTER, dev, group, shown, task, with_executor
from harness.waiting import eventually

pytestmark = pytest.mark.ours_only("Apache Mesos has no plug-in programs")
SECONDS = 60
LABELS = '''
    def DecorateLaunchLabels(request, context):
        own = dict(key=module(context), value=f"{request.framework.name} on {request.agent.hostname}")
        return dict(labels=dict(labels=[*request.task.labels.labels, own]))
'''
ALL_HOOKS = LABELS + '''
    def DecorateLaunchResources(request, context):
        disk = dict(name="disk", type="SCALAR", scalar=dict(value=-1 if (DIRECTORY / "negative").exists() else 10))
        return dict(resources=dict(resources=[*request.task.resources, disk]))

    def AgentLost(request, context):
        pass
'''


@pytest.fixture
def master_with(daemons):
    def start(*plugins):
        flags = dict(modules=modules(*plugins), hooks=",".join(plugin.name for plugin in plugins), allocation_interval="50ms")
        master = daemons(OurMaster(flags)).start()
        for plugin in plugins:
            plugin.wait_ready(master)
        return master
    return start


@pytest.fixture
def drivers():
    started = []

    def start(master):
        started.append(PidScheduler(master.address, roles=["dev"], capabilities=MULTI))
        return started[-1].subscribe()
    yield start
    for driver in started:
        driver.close()


def driver_task(name, offer):
    return dict(name=name, task_id={"value": name}, slave_id=offer.slave_id, command={"value": "true"}, resources=resources(1, 32, role="dev"))


def decorations(sent):
    """The label keys and the disk of a task that an agent received."""
    return [label.key for label in sent.labels.labels], sum(one.scalar.value for one in sent.resources if one.name == "disk")


def test_modules_decorate_tasks_and_groups_in_order_and_learn_of_lost_agents(master_with, agents, schedulers, drivers, tmp_path):
    first, second = Plugin(tmp_path, "first", ["HOOK"], ALL_HOOKS), Plugin(tmp_path, "second", ["HOOK"], LABELS)
    master = master_with(first, second)
    agent = agents(of=master)
    scheduler = dev(schedulers, of=master).subscribe()
    offers = scheduler.offers(seconds=SECONDS)
    own = task("t", offers[0], labels={"labels": [{"key": "own"}]})
    operations = [{"type": "LAUNCH", "launch": {"task_infos": [own]}}, {"type": "LAUNCH_GROUP", "launch_group": group(scheduler, offers[0])}]
    scheduler.accept(offers, operations, filters={"refuse_seconds": 3600.0})
    sent = agent.wait("RunTaskMessage", seconds=SECONDS).task
    assert decorations(sent) == (["own", "first", "second"], 10)
    assert sent.labels.labels[1].value == "dev on sim"
    assert [decorations(one) for one in agent.wait("RunTaskGroupMessage", seconds=SECONDS).task_group.tasks] == [(["first", "second"], 10)] * 2
    recorded = next(one for one in shown(master, scheduler)["tasks"] if one["id"] == "t")
    assert (recorded["resources"]["disk"], recorded["labels"]) == (10, [{"key": "own"}])
    assert {one["name"] for one in first.calls("DecorateLaunchResources")[0]["agent_resources"]} == {"cpus", "mem", "disk", "ports"}
    assert len(second.calls("DecorateLaunchResources")) == 1, "a missing hook is called once"
    assert second.metric(master, "errors/unimplemented") == 0

    driver = drivers(master)
    offer = driver.offers(seconds=SECONDS)[0]
    driver.send("LaunchTasksMessage", framework_id={"value": driver.framework_id}, offer_ids=[offer.id], filters={},
                tasks=[driver_task("old", offer)])
    sent = agent.wait("RunTaskMessage", lambda run: run.task.name == "old", seconds=SECONDS).task
    assert decorations(sent) == (["first", "second"], 10)

    agent.send("UnregisterSlaveMessage", internal("UnregisterSlaveMessage", slave_id={"value": agent.slave_id}))
    assert first.wait_called("AgentLost")[0]["agent"]["id"] == {"value": agent.slave_id}


def test_a_kill_waits_behind_its_launch_while_another_framework_launches(master_with, agents, schedulers, drivers, tmp_path):
    plugin = Plugin(tmp_path, "slow", ["HOOK"], '''
        def DecorateLaunchLabels(request, context):
            while request.task.name == "held" and not (DIRECTORY / "go").exists():
                time.sleep(0.02)
    ''')
    master = master_with(plugin)
    agent = agents(of=master)
    driver = drivers(master)
    offer = driver.offers(seconds=SECONDS)[0]
    driver.call("ACCEPT", accept=dict(offer_ids=[offer.id], operations=[{"type": "LAUNCH", "launch": {"task_infos": [driver_task("held", offer)]}}]))
    driver.call("KILL", kill={"task_id": {"value": "held"}})
    plugin.wait_called("DecorateLaunchLabels")

    other, other_agent = dev(schedulers, of=master).subscribe(), agents(of=master, hostname="other")
    offers = other.offers(seconds=SECONDS)
    other.launch(offers, [task("free", offers[0])])
    other_agent.wait("RunTaskMessage", seconds=SECONDS)
    assert not agent.received("RunTaskMessage")

    (plugin.directory / "go").touch()
    agent.wait("KillTaskMessage", seconds=SECONDS)
    names = [message.name.rpartition(".")[2] for message in agent.peer.inbox if "Task" in message.name]
    assert names == ["RunTaskMessage", "KillTaskMessage"]
    assert not driver.received("StatusUpdateMessage")


@long
def test_a_launch_whose_agent_is_lost_while_it_waits_is_dropped(master_with, agents, schedulers, tmp_path):
    plugin = Plugin(tmp_path, "slow", ["HOOK"], LABELS)
    plugin.behave("DecorateLaunchLabels", "hang")
    master = master_with(plugin)
    agent, scheduler = agents(of=master), dev(schedulers, of=master).subscribe()
    offers = scheduler.offers(seconds=SECONDS)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        accepted = pool.submit(scheduler.launch, offers, [task("t", offers[0])])
        plugin.wait_called("DecorateLaunchLabels")
        agent.send("UnregisterSlaveMessage", internal("UnregisterSlaveMessage", slave_id={"value": agent.slave_id}))
        scheduler.wait("RESCIND", seconds=SECONDS)
        plugin.behave("DecorateLaunchLabels", "work")
        accepted.result()
    assert scheduler.update("t", "TASK_DROPPED", seconds=SECONDS)["reason"] == "REASON_INVALID_OFFERS"


@long
def test_a_module_with_only_agent_hooks_changes_nothing(master_with, agents, schedulers, tmp_path):
    master = master_with(Plugin(tmp_path, "for_agents", ["HOOK"], "def PostFetch(request, context): pass"))
    agent, scheduler = agents(of=master), dev(schedulers, of=master).subscribe()
    offers = scheduler.offers(seconds=SECONDS)
    scheduler.launch(offers, [task("t", offers[0])])
    assert decorations(agent.wait("RunTaskMessage", seconds=SECONDS).task) == ([], 0)
    assert "Skipping a master hook" not in master.log()


def example(root):
    """Installs the manual's example below `root`, and returns the master's flags and environment."""
    page = section("plugins/kinds.md#Master hooks")
    blocks = dict(re.findall(r"(?ms)^```(\w+)\n(.*?)^```", page))
    subprocess.run([REPOSITORY / "scripts/packaging/bindings", root], check=True)
    directory = root / "opt/registry"
    directory.mkdir(parents=True)

    def here(text):
        return re.sub("/opt/registry|/usr/include", lambda path: f"{root}{path[0]}", text)
    (directory / "registry.py").write_text(blocks["python"])
    # The default deadline is too short for a busy test machine.
    patient = '"parameters": [{"key": "plugin_deadline", "value": "60secs"},'
    (directory / "modules.json").write_text(here(blocks["json"]).replace('"parameters": [', patient))
    environment = {"PATH": f"{os.path.dirname(sys.executable)}:{os.environ['PATH']}"}
    subprocess.run(["sh", "-ec", here(blocks["console"])], env=environment, check=True)
    return dict(re.findall(r"--(\w+)=(\S+)", here(re.search("Start each master with `(.*?)`", page)[1]))), environment


def in_image(name):
    return {"type": "MESOS", "mesos": {"image": {"type": "DOCKER", "docker": {"name": name}}}}


def cpus(offer):
    return sum(one["scalar"]["value"] for one in offer["resources"] if one["name"] == "cpus")


def test_the_example_of_the_manual_rejects_foreign_images(daemons, agents, schedulers, tmp_path):
    flags, environment = example(tmp_path)
    master = daemons(OurMaster(dict(flags, allocation_interval="50ms"), environment=environment)).start()
    agent, scheduler = agents(of=master), dev(schedulers, of=master).subscribe()
    offer = scheduler.offers(seconds=SECONDS)[0]
    foreign, ours = in_image("registry.example.org.test/web"), in_image("registry.example.org/web")
    volume = {"container_path": "v", "mode": "RO", "image": foreign["mesos"]["image"]}
    tasks = [task("mesos", offer, container=foreign), task("docker", offer, container={"type": "DOCKER", "docker": {"image": "alpine"}}),
             task("volume", offer, container=dict(ours, volumes=[volume])), with_executor(scheduler, offer, container=foreign),
             task("ours", offer, container=ours)]
    by_task = group(scheduler, offer, task_group={"tasks": [task("g1", offer), task("g2", offer, container=foreign)]})
    by_executor = group(scheduler, offer, task_group={"tasks": [task("g3", offer)]})
    by_executor["executor"]["container"] = foreign
    since = scheduler.mark()
    groups = [{"type": "LAUNCH_GROUP", "launch_group": one} for one in (by_task, by_executor)]
    scheduler.accept([offer], [*groups, {"type": "LAUNCH", "launch": {"task_infos": tasks}}], filters=NO_FILTER)

    for name, culprit in dict(mesos="mesos", docker="docker", volume="volume", t="t", g1="g2", g2="g2", g3="g3").items():
        status = scheduler.update(name, "TASK_ERROR", seconds=SECONDS)
        image = "alpine" if name == "docker" else "registry.example.org.test/web"
        assert status["message"] == f"Hook 'org_example_Registry' rejected task '{culprit}': {image} is not from registry.example.org/"
        assert status["reason"] == ("REASON_TASK_GROUP_INVALID" if name.startswith("g") else "REASON_TASK_INVALID")
    assert agent.wait("RunTaskMessage", seconds=SECONDS).task.name == "ours"
    assert not agent.received("RunTaskGroupMessage")
    assert cpus(scheduler.offers(since, SECONDS)[0]) == cpus(offer) - 0.5


@pytest.mark.parametrize("failure, cause", [
    ("reject", "rejected by the test"), pytest.param("crash", "is down", marks=long), pytest.param("hang", "did not answer", marks=long),
    pytest.param("negative", "invalid resources", marks=long),
])
def test_a_mandatory_hook_that_fails_launches_nothing(master_with, agents, schedulers, tmp_path, failure, cause):
    plugin = Plugin(tmp_path, "hook", ["HOOK"], ALL_HOOKS, {"plugin_mandatory": "true"}, deadline="500ms" if failure == "hang" else "60secs")
    if failure == "negative":
        (plugin.directory / "negative").touch()
    else:
        plugin.behave("DecorateLaunchResources", failure)
    master = master_with(plugin)
    agent, scheduler = agents(of=master), dev(schedulers, of=master).subscribe()
    offer = scheduler.offers(seconds=SECONDS)[0]
    since = scheduler.mark()
    scheduler.launch([offer], [task("a", offer), task("b", offer)], filters=NO_FILTER)
    for name in "ab":
        assert cause in scheduler.update(name, "TASK_DROPPED", seconds=SECONDS)["message"]
    assert cpus(scheduler.offers(since, SECONDS)[0]) == cpus(offer)
    assert not agent.received("RunTaskMessage")


def wait_for_finding(master, directory, text):
    eventually(lambda: text in findings(Mesos(directory, master.address)).get("plugins_down", ""), SECONDS, interval=0.3)


def test_no_task_is_launched_without_a_required_method(master_with, agents, schedulers, tmp_path):
    parameters = {"plugin_mandatory": "true", "plugin_required_methods": "DecorateLaunchLabels, PostFetch"}
    plugin = Plugin(tmp_path, "hook", ["HOOK"], "def DecorateLaunchResources(request, context): pass", parameters)
    master = master_with(plugin)
    agents(of=master, task_reply="TASK_RUNNING")
    scheduler = dev(schedulers, of=master).subscribe()
    offer, since = scheduler.offers(seconds=SECONDS)[0], scheduler.mark()
    scheduler.launch([offer], [task("first", offer), task("second", offer)], filters=NO_FILTER)
    for name in ("first", "second"):
        assert "does not implement DecorateLaunchLabels" in scheduler.update(name, "TASK_DROPPED", seconds=SECONDS)["message"]
    wait_for_finding(master, tmp_path, "the required method DecorateLaunchLabels")
    plugin.replace(LABELS, master)
    offer = scheduler.offers(since, SECONDS)[0]
    scheduler.launch([offer], [task("checked", offer)])
    scheduler.update("checked", "TASK_RUNNING", seconds=SECONDS)
    eventually(lambda: "\nmesos_plugins_failing 0" in http.get(master.address, "/metrics/prometheus").text)


@pytest.mark.parametrize("mandatory, methods, error", [("true", "DecorateLabels", "not one of DecorateLaunch"),
                                                       ("false", "PostFetch", "requires 'plugin_mandatory'")])
def test_required_methods_that_would_have_no_effect_are_refused(master_with, tmp_path, mandatory, methods, error):
    with pytest.raises(AssertionError, match=error):
        master_with(Plugin(tmp_path, "hook", ["HOOK"], "", {"plugin_mandatory": mandatory, "plugin_required_methods": methods}))


def test_an_upgrade_that_loses_both_decorators_does_not_turn_a_mandatory_hook_off(master_with, agents, schedulers, tmp_path):
    plugin = Plugin(tmp_path, "hook", ["HOOK"], "", {"plugin_mandatory": "true", "plugin_overlap": "true"})
    master = master_with(plugin)
    agents(of=master, task_reply="TASK_RUNNING")
    scheduler = dev(schedulers, of=master).subscribe()
    offer = scheduler.offers(seconds=SECONDS)[0]

    def launch(name, state):
        nonlocal offer
        since = scheduler.mark()
        scheduler.launch([offer], [task(name, offer)], filters=NO_FILTER)
        offer = scheduler.offers(since, SECONDS)[0]
        return scheduler.update(name, state, seconds=SECONDS).get("message")

    launch("unchecked", "TASK_RUNNING")
    master.until(lambda: "The mandatory hook 'hook' checks no launch" in master.log(), SECONDS, "warns")
    wait_for_finding(master, tmp_path, "is mandatory, but checks no launch")
    plugin.replace('def DecorateLaunchLabels(request, context): return dict(rejection="")', master)
    assert launch("rejected", "TASK_ERROR") == "Hook 'hook' rejected task 'rejected'"
    plugin.replace("", master)
    for name in ("first", "second"):
        assert "implements neither" in launch(name, "TASK_DROPPED")
    plugin.replace("def DecorateLaunchResources(request, context): pass", master)
    launch("checked", "TASK_RUNNING")
    wait_for_finding(master, tmp_path, "no longer implements DecorateLaunchLabels")


class Hooked(OwnCluster):
    """A master with one hook, a real agent, and a framework."""

    def __init__(self, master, daemons, schedulers):
        super().__init__(daemons, master=master)
        self.since, self.names = 0, []
        self.scheduler = dev(schedulers, of=master).subscribe()

    def tasks(self):
        frameworks = http.get_json(self.agent.address, "/state")["frameworks"]
        return {one["id"]: one for framework in frameworks for executor in framework["executors"] for one in executor["tasks"]}

    def run(self, name):
        """Launches a task, and returns its label keys and disk as the agent shows them."""
        offers = self.scheduler.offers(self.since, SECONDS)
        self.since = self.scheduler.mark()
        self.scheduler.launch(offers, [command_task(name, offers[0], "exec sleep 1000")], filters=NO_FILTER)
        self.scheduler.update_to(name, "TASK_RUNNING", seconds=SECONDS)
        self.names.append(name)
        seen = eventually(lambda: self.tasks().get(name), SECONDS)
        return [label["key"] for label in seen.get("labels", [])], seen["resources"]["disk"]

    def all_tasks_run(self):
        return {name: one["state"] for name, one in self.tasks().items()} == dict.fromkeys(self.names, "TASK_RUNNING")


@pytest.mark.needs("mesos-agent", *Cluster.HELPERS)
def test_tasks_start_and_keep_running_when_a_hook_is_wrong_crashes_and_is_replaced(master_with, daemons, schedulers, tmp_path):
    plugin = Plugin(tmp_path, "hook", ["HOOK"], ALL_HOOKS)
    site = Hooked(master_with(plugin), daemons, schedulers)
    assert site.run("works") == (["hook"], 10)

    (plugin.directory / "negative").touch()
    plugin.behave("DecorateLaunchLabels", "nonsense")
    assert site.run("wrong") == ([], 0)
    site.master.wait_logged("invalid resources")
    site.master.wait_logged("gave an invalid answer to DecorateLaunchLabels")

    (plugin.directory / "negative").unlink()
    plugin.behave("DecorateLaunchLabels", "crash")
    assert site.run("crash") == ([], 10)
    site.master.wait_logged("Plug-in 'hook' is down")

    plugin.behave("DecorateLaunchLabels", "work")
    plugin.replace('def DecorateLaunchLabels(request, context): return dict(labels=dict(labels=[dict(key="new")]))', site.master)
    assert site.run("replaced") == (["new"], 0)
    eventually(site.all_tasks_run, SECONDS)


@long
@pytest.mark.needs("mesos-agent", *Cluster.HELPERS)
def test_tasks_start_and_can_be_killed_when_a_hook_hangs(master_with, daemons, schedulers, tmp_path):
    plugin = Plugin(tmp_path, "hook", ["HOOK"], ALL_HOOKS, deadline="500ms")
    plugin.behave("DecorateLaunchResources", "hang")
    site = Hooked(master_with(plugin), daemons, schedulers)
    assert [site.run("first"), site.run("second")] == [([], 0)] * 2
    site.master.wait_logged("did not answer DecorateLaunchResources")
    assert not plugin.calls("DecorateLaunchLabels"), "a module that hangs costs a launch one deadline"
    eventually(site.all_tasks_run, SECONDS)
    site.scheduler.kill("first")
    site.scheduler.update_to("first", "TASK_KILLED", seconds=SECONDS)
