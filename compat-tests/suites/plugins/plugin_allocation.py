"""Allocation policies: the strict priority program that we ship, quota and `mesos explain` under it, and a policy's failures."""
import pytest

from harness import http
from harness.cli import Mesos
from harness.cluster import BIN_DIR, Cluster, OurMaster
from harness.long import long
from harness.own_cluster import OwnCluster
from harness.plugins import Plugin, modules, write_atomically
from harness.tasks import command_task
from harness.v1_tasks import NO_FILTER, dev, shown
from harness.waiting import eventually

pytestmark = pytest.mark.ours_only("Apache Mesos has no plug-in programs")
needs_strict_priority = pytest.mark.needs("mesos", "mesos-strict-priority")
SECONDS = 60
NAME = "org_example_policy"
PROD_FIRST = '''
    def Order(request, context):
        if (DIRECTORY / "roles").exists():
            return dict(roles=[dict(members=(DIRECTORY / "roles").read_text().split())])
        return dict(roles=[dict(members=[role.name for role in request.roles if role.name == "prod"])])
'''


def strict_priority(parameters):
    parameters = parameters | {"plugin_deadline": "60secs"}
    module = {"name": NAME, "parameters": [{"key": key, "value": value} for key, value in parameters.items()]}
    return {"file": str(BIN_DIR / "mesos-strict-priority"), "modules": [module]}


@pytest.fixture
def master_with(daemons):
    # Without periodic allocations, declined resources stay free until a test asks for them.
    return lambda policy: daemons(OurMaster(dict(modules=modules(policy), allocator=NAME, allocation_interval="1hrs"))).start()


@pytest.fixture
def rivals(agents, schedulers, tmp_path):
    """Subscribes two frameworks, and waits until `mesos explain` says that the policy prefers the second."""
    def subscribe(master, low, high):
        agents(of=master, hostname="probe", cpus=None, mem=64, disk=None, ports=())
        low = dev(schedulers, of=master, name="low", **low).subscribe()
        offers = low.offers(seconds=SECONDS)
        high = dev(schedulers, of=master, name="high", **high).subscribe()
        low.decline(offers, **NO_FILTER)
        mesos = Mesos(tmp_path, master.address)

        def blamed():
            return next((one for one in mesos.json("explain offers low")["groups"] if one["reason"] == "allocation_policy"), None)
        group = eventually(blamed, SECONDS, interval=0.1)
        assert group["agents"][0]["detail"] == f"high ({high.framework_id}) in role {high.framework['roles'][0]}"
        return low, high
    return subscribe


def offered_cpus(master, *schedulers):
    return [shown(master, scheduler)["offered_resources"]["cpus"] for scheduler in schedulers]


@needs_strict_priority
@pytest.mark.parametrize("parameters, low, high", [
    pytest.param({"role:prod": "10"}, dict(roles=["batch"]), dict(roles=["prod/web"]), id="role"),
    pytest.param({"principal:ci": "-1"}, dict(principal="ci"), dict(principal="ops"), id="principal", marks=long),
])
def test_the_higher_priority_gets_all_offers_that_it_does_not_decline(master_with, rivals, agents, parameters, low, high):
    master = master_with(strict_priority(parameters))
    low, high = rivals(master, low, high)
    for number in range(3):
        agents(of=master, hostname=f"agent{number}")
    eventually(lambda: sum(offered_cpus(master, low, high)) == 12, SECONDS)
    assert offered_cpus(master, low, high) == [0, 12]
    high.decline(high.offers(seconds=SECONDS), refuse_seconds=3600.0)
    low.call("REVIVE")
    eventually(lambda: offered_cpus(master, low)[0] >= 4, SECONDS)


@needs_strict_priority
def test_quota_guarantees_and_limits_override_priority(master_with, rivals, agents):
    master = master_with(strict_priority({"role:prod": "10"}))
    configs = [{"role": "batch", "guarantees": {"cpus": {"value": 4}}}, {"role": "prod", "limits": {"cpus": {"value": 6}}}]
    response = http.post_json(master.address, "/api/v1", {"type": "UPDATE_QUOTA", "update_quota": {"force": True, "quota_configs": configs}})
    assert response.status == 200, response
    low, high = rivals(master, dict(roles=["batch"]), dict(roles=["prod"]))
    for number, expected in enumerate([[4, 0], [4, 4], [6, 6], [10, 6]]):
        agents(of=master, hostname=f"agent{number}")
        eventually(lambda expected=expected: sum(offered_cpus(master, low, high)) == sum(expected), SECONDS)
        assert offered_cpus(master, low, high) == expected


@long
@needs_strict_priority
@pytest.mark.parametrize("parameters, error", [({"role:prod": "high"}, "must be an integer"), ({"prod": "1"}, "Unknown parameter 'prod'")])
def test_wrong_priorities_are_logged_and_offers_go_on(master_with, agents, schedulers, parameters, error):
    master = master_with(strict_priority(parameters))
    master.until(lambda: error in master.log(), SECONDS, "names the error")
    agents(of=master)
    assert dev(schedulers, of=master).subscribe().offers(seconds=SECONDS)


class Contest(OwnCluster):
    """A real agent on which `prod` runs a task, so that fair share prefers `batch`."""

    def __init__(self, master, daemons, schedulers):
        super().__init__(daemons, master=master)
        self.prod = dev(schedulers, of=master, name="prod", roles=["prod"]).subscribe()
        offers = self.prod.offers(seconds=SECONDS)
        self.prod.launch(offers, [command_task("web", offers[0], "exec sleep 1000", cpus=1)], filters=NO_FILTER)
        self.prod.update_to("web", "TASK_RUNNING", seconds=SECONDS)
        self.batch = dev(schedulers, of=master, name="batch", roles=["batch"]).subscribe()
        self.answered = {offers[0]["id"]["value"]}

    def unanswered(self):
        held = ((one, offer) for one in (self.prod, self.batch) for event in one.of_type("OFFERS") for offer in event["offers"]["offers"])
        return next(((one, offer) for one, offer in held if offer["id"]["value"] not in self.answered), None)

    def next_served(self):
        self.prod.call("REVIVE")
        scheduler, offer = eventually(self.unanswered, SECONDS)
        self.answered.add(offer["id"]["value"])
        scheduler.decline([offer], **NO_FILTER)
        return scheduler.framework["name"]

    def serves(self, name):
        eventually(lambda: self.next_served() == name, SECONDS, f"{name} is served first", interval=0.1)


@pytest.mark.needs("mesos-agent", *Cluster.HELPERS)
@pytest.mark.parametrize("failure, logged", [
    ("nonsense", "gave an invalid answer to Order"),
    pytest.param("hang", "did not answer Order", marks=long),
    pytest.param("crash", "is down", marks=long),
    pytest.param("prod nobody", "role 'nobody' is not in the request", marks=long),
    pytest.param("prod prod", "role 'prod' is not in the request, or is listed twice", marks=long),
])
def test_fair_share_applies_while_a_policy_fails_until_it_is_replaced(master_with, daemons, schedulers, tmp_path, failure, logged):
    plugin = Plugin(tmp_path, NAME, ["ALLOCATION_POLICY"], PROD_FIRST, deadline=None if failure == "hang" else "60secs")
    site = Contest(master_with(plugin), daemons, schedulers)
    site.serves("prod")
    request = eventually(lambda: next((one for one in plugin.calls("Order") if len(one.get("frameworks", [])) == 2), None), SECONDS)
    assert [(role["name"], role.get("allocated", {}).get("cpus")) for role in request["roles"]] == [("batch", None), ("prod", {"value": 1})]
    assert request["total"]["cpus"] == {"value": 4}

    if " " in failure:
        write_atomically(plugin.directory / "roles", failure)
    else:
        plugin.behave("Order", failure)
    site.master.until(lambda: logged in site.master.log(), SECONDS, f"logs {logged!r}")
    site.serves("batch")

    plugin.replace("def Order(request, context): return dict(roles=[dict(members=['prod']), dict(members=['batch'])])")
    plugin.behave("Order", "work")
    plugin.wait_ready(site.master)
    site.serves("prod")
    assert [one["state"] for one in shown(site.master, site.prod)["tasks"]] == ["TASK_RUNNING"]
