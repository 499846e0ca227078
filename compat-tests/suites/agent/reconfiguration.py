"""`--reconfiguration_policy=safe`: an agent keeps its ID and tasks through changes that they still fit."""

import os

import pytest

from harness import http, secured
from harness.batch import Batch
from harness.cli import Mesos
from harness.cluster import OurAgent, agent_active
from harness.long import long
from harness.messages import ranges, resources, scalar
from harness.own_cluster import OwnCluster
from harness.preflight import preflight
from harness.takeover import POSIX, Node, content
from harness.tasks import command_task
from harness.v1_tasks import dev, group
from harness.waiting import eventually

pytestmark = [pytest.mark.ours_only("the policy is ours"), pytest.mark.needs("mesos", "mesos-agent", "mesos-preflight")]
LARGE = "cpus:8;mem:4096;disk:1000;disk(dev):100;ports:[31000-32000];licenses:{a,b}"
#: Exactly what `Reconfigured.occupy` uses.
TIGHT = "cpus:3.1;mem:288;disk:32;disk(dev):50;ports:[31005-31005]"
FLAGS = {"reconfiguration_policy": "safe", "resources": LARGE, "attributes": "rack:a;old:1"}
STATIC = [{"type": "STATIC", "role": "dev"}]
VOLUME = scalar("disk", 50, reservations=STATIC, disk={"persistence": {"id": "data"}, "volume": {"container_path": "data", "mode": "RW"}})
RESERVATION = scalar("cpus", 1, reservations=[{"type": "DYNAMIC", "role": "db"}])


class Reconfigured(OwnCluster):
    def __init__(self, daemons, directory, master="ours"):
        # Executors take their retry interval from the first timeout, and then have the second to reconnect.
        super().__init__(daemons, "ours" if master == "ours" else "mixed", executor_reregistration_timeout="200ms", **FLAGS)
        self.agent.flags["executor_reregistration_timeout"] = "8secs"
        self.directory = directory
        self.batch, self.mesos = Batch(self.master.address, "shop"), Mesos(directory, self.master.address)

    def occupy(self):
        """A reservation, a task with a port and a volume, a pod, and a task that has ended."""
        for call, part in ("RESERVE_RESOURCES", {"resources": [RESERVATION]}), ("CREATE_VOLUMES", {"volumes": [VOLUME]}):
            body = {"type": call, call.lower(): part | {"agent_id": {"value": self.agent_id}}}
            body = secured.with_principal(body, secured.OPERATOR)
            assert http.post_json(self.master.address, "/api/v1", body).status == 202

        def operations(offer):
            web = command_task("web", offer, f"echo $$ >{self.directory}/pid; exec sleep 1000", 1, 128)
            web["resources"] += [ranges("ports", (31005, 31005)), VOLUME]
            launch = {"task_infos": [web, command_task("over", offer, "true", 4, 1024)]}
            return [{"type": "LAUNCH", "launch": launch}, {"type": "LAUNCH_GROUP", "launch_group": group(self.batch.scheduler, offer)}]

        self.batch.accept(operations)
        self.batch.wait(["web", "g1", "g2"], ["TASK_RUNNING"])
        self.batch.finish(["over"])
        self.pid = int(eventually((self.directory / "pid").read_text))

    def restart(self, **flags):
        """Returns the agent as the master lists it."""
        self.restart_agent(**flags)
        return agent_active(self.master.address)

    def refusal(self, **flags):
        """What the agent says as it exits. Preflight must say the same."""
        self.stop_agent()
        before, self.agent.flags = self.agent.flags, self.agent.flags | flags
        foreseen = "\n".join(preflight("agent", *self.agent.arguments(), status=1)["PROBLEM"])
        assert self.agent.start(wait=False).process.wait(60) == 1
        assert "Configuration change not permitted" in foreseen
        self.agent.flags = before
        return self.agent.log()

    def check_tasks(self):
        assert self.agent.registered_with_master() == self.agent_id
        assert sorted(task["id"] for task in self.mesos.json("task list --state running")) == ["g1", "g2", "web"]
        os.kill(self.pid, 0)

    def offer(self):
        # An offer that arrived between two calls would hold its resources for good.
        earlier = [offer for event in self.batch.scheduler.of_type("OFFERS") for offer in event["offers"]["offers"]]
        self.batch.scheduler.decline(earlier, refuse_seconds=0.0)
        offers = []
        self.batch.accept(lambda offer: offers.append(offer) or [])
        return offers[0]


@pytest.mark.parametrize("whose_master", ["ours", pytest.param("upstream", marks=long)])
def test_an_agent_shrinks_to_what_it_holds_and_grows_again(daemons, tmp_path, whose_master):
    site = Reconfigured(daemons, tmp_path, whose_master)
    site.occupy()
    listed = site.restart(resources=TIGHT, attributes="rack:b;new:2")
    site.check_tasks()
    assert (listed["resources"]["cpus"], listed["attributes"], "licenses" in listed["resources"]) == (3.1, {"rack": "b", "new": 2}, False)
    site.batch.scheduler.kill("g1")
    site.batch.wait(["g1", "g2"], ["TASK_KILLED"])
    eventually(lambda: not http.get_json(site.master.address, "/frameworks")["frameworks"][-1]["executors"], 60)

    def free():
        return {one["name"]: one["scalar"]["value"] for one in site.offer()["resources"]}

    eventually(lambda: free() == {"cpus": 1.1, "mem": 160, "disk": 32}, 60)
    assert {one["name"] for one in site.offer()["attributes"]} == {"rack", "new"}
    assert site.restart(resources=TIGHT + ";cpus(dev):2")["id"] == site.agent_id
    assert site.mesos.json("volume list")[0]["in_use"]
    site.batch.scheduler.kill("web")
    site.batch.wait(["web"], ["TASK_KILLED"])
    site.master.check_alive()


def test_an_agent_names_all_that_does_not_fit_and_kills_nothing(daemons, tmp_path):
    site = Reconfigured(daemons, tmp_path)
    site.occupy()
    said = site.refusal(resources="cpus:3;mem:288;disk:32;disk(dev):49;ports:[31006-32000]")
    owner = f"of framework 'shop' ({site.batch.scheduler.framework_id})"
    assert "volume 'data' of role 'dev'" in said
    assert f"lacks ports:[31005-31005]:\n    task 'web' {owner}: ports:[31005-31005]\n" in said
    assert "lacks cpus:0.1:" in said
    assert f"executor 'group-executor' {owner}: cpus:0.1" in said
    assert f"task 'g2' {owner}: cpus:0.5" in said
    assert ("lacks mem" in said, "'over'" in said.partition("not permitted")[2]) == (False, False)
    assert "a reservation of role 'db'" in site.refusal(resources=TIGHT.replace("cpus:3.1", "cpus(dev):8;cpus:0.5"))
    assert "Hostname changed" in site.refusal(hostname="other.localhost")
    assert site.restart()["resources"]["cpus"] == 8
    site.check_tasks()
    assert "no record of it" in site.mesos("task show web")


@long
def test_after_a_reboot_only_reservations_and_volumes_count(daemons, tmp_path):
    site = Reconfigured(daemons, tmp_path)
    site.occupy()
    site.stop_agent()
    site.agent.reap()
    (site.agent.work_dir / "meta/boot_id").write_text("00000000-0000-0000-0000-000000000000")
    assert site.restart(resources="cpus:1.5;mem:64;disk:1;disk(dev):50;ports:[1-1]")["id"] == site.agent_id
    site.batch.wait(["web", "g1", "g2"])
    site.batch.launch(["afterwards"], "true")
    site.batch.finish(["afterwards"])


@pytest.mark.parametrize("whose_master", ["ours", "upstream"])
def test_an_agent_with_a_volume_keeps_its_id_through_a_reboot_with_less_memory(daemons, tmp_path, whose_master):
    site = Reconfigured(daemons, tmp_path, whose_master)
    site.occupy()
    site.stop_agent()
    site.agent.reap()
    (site.agent.work_dir / "meta/boot_id").unlink()
    (site.agent.work_dir / "meta/boot_id").write_text("00000000-0000-0000-0000-000000000000")
    listed = site.restart(reconfiguration_policy="equal", resources=LARGE.replace("mem:4096", "mem:4092"))
    assert (listed["id"], listed["resources"]["mem"]) == (site.agent_id, 4092)
    site.batch.wait(["web", "g1", "g2"])
    eventually(lambda: any("persistence" in one.get("disk", {}) for one in site.offer()["resources"]), 60)

    site.batch.start("afterwards", "exec sleep 1000")
    assert site.restart()["id"] == site.agent_id
    assert [task["id"] for task in site.mesos.json("task list --state running")] == ["afterwards"]


def test_apache_mesos_takes_over_an_agent_that_has_rebooted_with_less_memory(daemons):
    node = Node(daemons, "ours", resources=LARGE, **POSIX)
    offer = node.offer()
    volume = VOLUME | {"allocation_info": {"role": "dev"}, "disk": VOLUME["disk"] | {"persistence": {"id": "data", "principal": "p"}}}
    node.scheduler.accept([offer], [{"type": "CREATE", "create": {"volumes": [volume]}}], filters={"refuse_seconds": 0.0})
    eventually(lambda: b"data" in content(node.agent.work_dir / "meta/resources/resources.info"), 30, "the volume is stored")

    def reboot(agent):
        agent.kill()
        (agent.work_dir / "meta/boot_id").unlink()
        (agent.work_dir / "meta/boot_id").write_text("00000000-0000-0000-0000-000000000000")

    node.replace("ours", reboot, resources=LARGE.replace("mem:4096", "mem:4092"))
    node.run("sleep 1000")
    node.replace("upstream")
    assert node.registered() == node.id
    assert [task["state"] for task in http.get_json(node.master.address, "/tasks")["tasks"]] == ["TASK_RUNNING"]
    node.scheduler.call("TEARDOWN")


def test_offers_are_rescinded_if_the_master_missed_the_restart(own_master, agents, schedulers):
    master = own_master()
    agent, scheduler = agents(of=master), dev(schedulers, of=master).subscribe()
    (offer,) = scheduler.offers()
    since = scheduler.mark()
    agent.info["attributes"] = [{"name": "rack", "type": "TEXT", "text": {"value": "b"}}]
    agent.info["resources"] += resources(cpus=1)
    agent.reregister()
    assert scheduler.wait("RESCIND")["rescind"]["offer_id"] == offer["id"]
    assert scheduler.offers(since)[0]["attributes"] == agent.info["attributes"]


def test_preflight_names_the_policy_as_an_obstacle_to_rollback(master, tmp_path):
    for policy in "safe", "additive":
        agent = OurAgent(master.address, {"reconfiguration_policy": policy}, directory=tmp_path)
        warnings = preflight("agent", *agent.arguments(), status=0)["warning"]
        assert any("--reconfiguration_policy: Apache Mesos exits" in line for line in warnings) == (policy == "safe")


@long
def test_apache_mesos_takes_over_an_agent_that_has_shrunk(daemons):
    node = Node(daemons, "ours", attributes="rack:a", **POSIX)
    node.run("sleep 1000")
    node.replace("ours", reconfiguration_policy="safe", resources="cpus:1;mem:64;disk:1;ports:[1-2]", attributes="rack:moved")
    node.wait_info_stored("moved")
    node.replace("upstream", reconfiguration_policy="equal")
    assert node.registered() == node.id
    assert [task["state"] for task in http.get_json(node.master.address, "/tasks")["tasks"]] == ["TASK_RUNNING"]
    node.scheduler.call("TEARDOWN")
