"""The guide's script patches three machines repeatedly, under services that cannot all move.

The cluster also has trouble that is no reason to stop: a leftover reservation, an app that crashed
and was deleted, and a broken service on a fourth machine.
"""

import os
import time

import pytest

from harness import http, messages, privileges
from harness.cluster import Cluster
from harness.long import long
from suites.tools.support.counted_services import Database, OnePerHost
from suites.tools.support.load_balancer import SERVER, LoadBalancer, needs_haproxy
from suites.tools.support.patching import patch_round, start_machines
from suites.tools.support.run_postgres import Postgres, needs_postgres
from suites.tools.support.run_site import site  # noqa: F401

pytestmark = [
    long,
    needs_haproxy,
    needs_postgres,
    privileges.needs(privileges.USERS),
    pytest.mark.needs("mesos", *Cluster.HELPERS),
    pytest.mark.ours_only("Apache Mesos cannot kill single tasks"),
    pytest.mark.open_cluster("the volumes have no principal"),
]
HOSTS = ["node1", "node2", "node3"]
COUNTS = {"db": 3, "edge": 3, "pg": 1, "pinned": 1, "large": 3, "web": 3}
#: The second round meets what the first has left behind. More rounds only repeat that.
ROUNDS = 3 if os.environ.get("COMPAT_SOAK") else 2
#: The start of each note, and how often a round prints it.
NOTES = {
    "service db of framework shop stays one replica short": 3,
    "service edge of framework shop stays one replica short": 3,
    "service pg of framework pg is down until the undrain": 1,
    "service large of framework large stays one replica short": 3,
    "service pinned of framework pinned is down until the undrain": 1,
}


class CrashingApp(OnePerHost):
    name = "typo"

    def operations(self, offer, task):
        task["command"]["value"] = f"until test -e {self.directory}/crash; do sleep 1; done; exit 1"
        return super().operations(offer, task)


def add_harmless_trouble(site):  # noqa: F811
    disk = messages.scalar("disk", 10.0, reservations=[{"type": "DYNAMIC", "role": "former-team"}])
    reserve = {"agent_id": {"value": site.nodes["node1"].agent_id}, "resources": [disk]}
    call = {"type": "RESERVE_RESOURCES", "reserve_resources": reserve}
    assert http.post_json(site.master.address, "/api/v1", call).status == 202

    deleted = CrashingApp(site, HOSTS[:2])
    deleted.avoided = {*HOSTS, "node4"}
    (site.directory / "crash").touch()
    site.settle("typo", 0)

    # No other service fits there.
    site.add_agent(resources="cpus:1;mem:16")
    site.serve("broken", 1, "--on node4 --mem 16", ("sleep", "7200"))


def test_every_command_succeeds_and_no_request_or_row_is_lost(site):  # noqa: F811
    start_machines(site)
    postgres = Postgres(site, "node3")
    database = Database(site, HOSTS)
    OnePerHost(site, HOSTS).avoided.add("node4")
    add_harmless_trouble(site)
    site.serve("pinned", 1, "--on node2")
    site.serve("large", 3, "--mem 2500")
    site.run("--name web --replicas 3 --port --health-tcp --health-interval=1s --", *SERVER)
    for name, count in COUNTS.items():
        site.settle(name, count)

    since = time.time()
    with LoadBalancer(site.mesos, "web") as balancer:
        balancer.wait_for_servers(3)
        with balancer.client() as client:
            for _ in range(ROUNDS):
                postgres.add_row()
                output = patch_round(site, f"sh patch-round {' '.join(HOSTS)}")
                assert {note: output.count(f"Note: {note}") for note in NOTES} == NOTES, output
                assert output.count("Note:") == sum(NOTES.values()), output
                assert postgres.has_all_rows()

    seconds = time.time() - since
    print(f"{client.answered} requests in {seconds:.0f} s, {client.retried} of them retried")
    assert client.answered > 100 and client.lost == []
    assert database.has_all_rows(site) and len(database.placed) == 3 + 3 * ROUNDS
    for name, count in COUNTS.items():
        assert site.fewest_healthy(name, since) == count - 1, name
        assert len(site.healthy(name)) == count

    services = {one["name"]: one for one in site.mesos.json("service list")}
    assert [services[name]["healthy"] for name in ("broken", "typo")] == [0, 0]
    assert services["typo"]["wanted"] == 2
    assert {agent["id"] for agent in site.mesos.json("agent list --all")} == set(site.hostnames)
