"""What frameworks are told of an agent and its tasks because of its flags."""
import contextlib
import os
import stat

import pytest

from harness import cluster as clusters
from harness import http
from harness.tasks import command_task
from harness.v1_scheduler import V1Scheduler, capabilities

pytestmark = pytest.mark.basic
AGENT_FLAGS = dict(
    attributes="commit:12e3456;pci:0x10de;tiny:1e-400;large:1E5;half:.5;letter:1f;too:-1e999",
    resources="cpus:2;mem:1024;disk:1000;ports:[31000-32000];gpus:2",
    ip6="2001:db8::a",
)


def known(cluster):
    return next(s for s in http.get_json(cluster.master.address, "/slaves")["slaves"] if s["id"] == cluster.agent_id)


def test_attributes_are_numbers_only_when_they_fit_one(cluster):
    assert known(cluster)["attributes"] == {
        "commit": "12e3456", "pci": "0x10de", "tiny": 0.0, "large": 100000.0, "half": 0.5, "letter": "1f", "too": "-1e999"}


def test_gpus_are_offered_as_they_are_where_nothing_isolates_them(cluster, v1):
    assert known(cluster)["resources"]["gpus"] == 2.0
    wants = v1(name="gpus", roles=["dev"], capabilities=capabilities("MULTI_ROLE", "GPU_RESOURCES")).subscribe()
    assert [r["scalar"]["value"] for r in wants.offers()[0]["resources"] if r["name"] == "gpus"] == [2.0]


def test_a_task_on_the_network_of_the_agent_has_both_addresses(cluster, v1):
    scheduler = v1(name="addresses", roles=["dev"], capabilities=capabilities("MULTI_ROLE", "GPU_RESOURCES")).subscribe()
    offers = scheduler.offers()
    scheduler.launch(offers, [command_task("t", offers[0], "sleep 1000")])
    addresses = scheduler.update_to("t", "TASK_RUNNING")["container_status"]["network_infos"][0]["ip_addresses"]
    assert addresses[1:] == [{"ip_address": "2001:db8::a", "protocol": "IPv6"}]


def open_to_all(kind):
    """That kind of daemon, started with umask 0."""
    class Open(kind):
        def spawn(self, command, environment, **popen):
            return super().spawn(command, environment, umask=0, **popen)
    return Open


def test_only_a_task_gets_the_umask_of_an_agent_that_is_open_to_all(target, daemons):
    if target == "upstream":
        kind = open_to_all(clusters.OracleMaster)
        master = agent = daemons(kind(agents=1, flags={"registry": "in_memory"})).start()
        master.until(lambda: clusters.agent_active(master.address), 20, "its agent is registered")
    else:
        master = daemons(open_to_all(clusters.OurMaster)({"registry": "replicated_log"})).start()
        agent = daemons(open_to_all(clusters.OurAgent)(master.address, {"log_dir": master.directory / "logs"})).start()
    scheduler = V1Scheduler(master.address, name="umask", roles=["dev"], capabilities=capabilities("MULTI_ROLE")).subscribe()
    try:
        offers = scheduler.offers()
        scheduler.launch(offers, [command_task("t", offers[0], "mkdir made")])
        scheduler.update_to("t", "TASK_FINISHED")
        modes = {}
        for directory in (found for root in (master.directory, agent.directory) for found, _, _ in os.walk(root)):
            with contextlib.suppress(FileNotFoundError):  # the agent removes those of the container meanwhile
                modes[directory] = os.stat(directory).st_mode
        assert {os.path.basename(path) for path, mode in modes.items() if mode & (stat.S_IWGRP | stat.S_IWOTH)} == {"made"}
    finally:
        scheduler.close()
