"""Storage of CSI plugins as resources: the agent runs a plugin for each configured provider. Target upstream: without disk profiles, which need
a module that the oracle does not have."""
import json
import os
import pathlib
import signal
import sys
import tempfile

import pytest

from harness import http
from harness.cgroups import ROOT, matching, why_not
from harness.golden import steady
from harness.resource_provider import ask, create_disk, disks, offered, subscribed
from harness.storage import LINUX, PLUGIN, TYPE, config
from harness.v1_tasks import NO_FILTER, dev
from harness.waiting import eventually

CONFIGS = tempfile.mkdtemp(prefix="compat-providers-")
AGENT_FLAGS = dict(LINUX, resource_provider_config_dir=CONFIGS)
pytestmark = pytest.mark.skipif(bool(why_not()), reason=str(why_not()))


@pytest.fixture(scope="module", autouse=True)
def nothing_stays_mounted(cluster):
    yield
    for root in matching(f"{ROOT}/"):
        eventually(lambda: root.rmdir() or True, 10, f"{root} can be removed")


@pytest.fixture
def add(cluster, tmp_path):
    """add(...): configures a resource provider, which is removed when the test ends; returns what the agent says of it."""
    added = []

    def add(**more):
        about = config(tmp_path, **more)
        ask(cluster, "ADD_RESOURCE_PROVIDER_CONFIG", info=about)
        added.append(about["name"])
        return eventually(lambda: next((p for p in subscribed(cluster) if p["resource_provider_info"]["name"] == about["name"] and
                                        p.get("total_resources")), None), 30, "the provider has resources")
    yield add
    for name in added:
        ask(cluster, "REMOVE_RESOURCE_PROVIDER_CONFIG", type=TYPE, name=name)
    eventually(lambda: not subscribed(cluster), 10, "the agent has no resource providers")


def calm(value, cluster, provider=None, **names):
    if provider:
        names["PROVIDER"] = provider["resource_provider_info"]["id"]["value"]
    return json.loads(steady(json.dumps(value), AGENT=cluster.agent_id, PYTHON=sys.executable, PLUGIN=str(PLUGIN), **names))


@pytest.mark.parametrize("version", ["v0", "v1"])
def test_volumes_of_a_plugin_are_raw_disks(cluster, add, golden, tmp_path, version):
    provider = add(version=version, volumes=[("a", 100), ("b", 50)])
    golden.check("volumes", calm(disks(provider["total_resources"]), cluster, provider))
    containers = ask(cluster, "GET_CONTAINERS", show_standalone=True).json()["get_containers"]["containers"]
    assert [c["container_id"]["value"] for c in containers] == [
        "org-apache-mesos-rp-local-storage-disks--org-apache-mesos-compat-plugin--CONTROLLER_SERVICE-NODE_SERVICE"]
    golden.check("calls", sorted(set((tmp_path / "calls").read_text().split()) - {"NodeGetId", "NodeGetInfo"}))


def test_a_volume_of_nobody_is_destroyed(cluster, add, v1, tmp_path, golden):
    provider = add(volumes=[("a", 100), ("b", 50)])
    scheduler = dev(v1).subscribe()
    given = offered(scheduler)
    since = scheduler.mark()
    scheduler.accept([given], [{"type": "DESTROY_DISK", "id": {"value": "d"}, "destroy_disk": {"source": disks(given["resources"])[0]}}], filters=NO_FILTER)
    status = scheduler.wait("UPDATE_OPERATION_STATUS", since=since)["update_operation_status"]["status"]
    golden.check("destroyed", calm(dict(status, uuid=None), cluster, provider))
    assert "DeleteVolume" in (tmp_path / "calls").read_text().split()
    eventually(lambda: len(subscribed(cluster)[0]["total_resources"]) == 1, 10, "the disk is gone")
    # upstream: StorageLocalResourceProviderTest.OperationStateMetrics
    prefix = f"resource_providers/{TYPE}.disks/"
    counted = {k.removeprefix(prefix): v for k, v in http.get_json(cluster.agent_address, "/metrics/snapshot").items() if k.startswith(prefix)}
    # How many calls there are right now is chance.
    golden.check("metrics", {k: None if "rpcs" in k else v for k, v in sorted(counted.items())})
    assert counted["csi_plugin/rpcs_finished"] > 5


def test_a_disk_of_a_profile_that_nobody_knows_is_not_made(cluster, add, v1, golden):
    provider = add(volumes=[("a", 100)])
    scheduler = dev(v1).subscribe()
    given = offered(scheduler)
    since = scheduler.mark()
    scheduler.accept([given], [create_disk(disks(given["resources"])[0])], filters=NO_FILTER)
    status = scheduler.wait("UPDATE_OPERATION_STATUS", since=since)["update_operation_status"]["status"]
    golden.check("not made", calm(dict(status, uuid=None), cluster, provider))


def test_a_plugin_that_ends_is_started_again(cluster, add, tmp_path):
    add(volumes=[("a", 100)])

    def running():
        containers = ask(cluster, "GET_CONTAINERS", show_standalone=True).json().get("get_containers", {}).get("containers", [])
        return [c["container_status"]["executor_pid"] for c in containers if "executor_pid" in c.get("container_status", {})]
    first = running()
    os.kill(first[0], signal.SIGKILL)
    eventually(lambda: running() and running() != first, 20, "there is another container")
    (tmp_path / "calls").unlink()
    eventually(lambda: "ListVolumes" in (tmp_path / "calls").read_text(), 30, "it is asked again")


def test_configurations_are_added_changed_and_removed(cluster, add, tmp_path, golden):
    # upstream: AgentResourceProviderConfigApiTest.*
    def change(kind, work=tmp_path, **info):
        response = ask(cluster, f"{kind}_RESOURCE_PROVIDER_CONFIG", expect=None, info=config(work, **info))
        return [response.status, calm(response.text, cluster)]

    def file():
        return [json.loads(f.read_text()) for f in pathlib.Path(CONFIGS).glob("*.json")]
    seen = {"unknown": change("UPDATE"), "first": add(volumes=[("a", 100)]) and None}
    assert file() == [config(tmp_path, volumes=[("a", 100)])]
    seen |= {"same": change("ADD", volumes=[("a", 100)]), "other": change("ADD", volumes=[("b", 100)])}
    other = dict(work=tmp_path / "other", volumes=[("c", 50)])
    seen["changed"] = change("UPDATE", **other)
    assert file() == [config(**other)]
    eventually(lambda: [d["disk"]["source"]["id"] for d in subscribed(cluster)[0]["total_resources"]] == ["c"], 30, "it has other disks")
    plugin = config(tmp_path)["storage"]["plugin"]
    wrong = {"type": dict(type="x"), "name": dict(name="a b"), "id": dict(id={"value": "x"}), "storage": dict(storage=None),
             "plugin": dict(storage={"plugin": dict(plugin, name="a.b")}), "services": dict(storage={"plugin": dict(plugin, containers=[])})}
    golden.check("configurations", seen | {name: change("ADD", **info) for name, info in wrong.items()})
    assert ask(cluster, "REMOVE_RESOURCE_PROVIDER_CONFIG", type=TYPE, name="disks").status == 200
    assert ask(cluster, "REMOVE_RESOURCE_PROVIDER_CONFIG", type=TYPE, name="disks").status == 200 and not file()
