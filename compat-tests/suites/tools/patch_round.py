"""The guide's script patches three machines three times, under services that cannot all move."""

import time

import pytest

from harness.cluster import Cluster
from harness.long import long
from suites.tools.support.counted_services import Database
from suites.tools.support.load_balancer import SERVER, LoadBalancer, needs_haproxy
from suites.tools.support.patching import patch_round, start_machines
from suites.tools.support.run_site import site  # noqa: F401

pytestmark = [
    long,
    needs_haproxy,
    pytest.mark.needs("mesos", *Cluster.HELPERS),
    pytest.mark.ours_only("Apache Mesos cannot kill single tasks"),
    pytest.mark.open_cluster("the volumes have no principal"),
]
HOSTS = ["node1", "node2", "node3"]
COUNTS = {"db": 3, "pinned": 1, "large": 3, "web": 3}
ROUNDS = 3
#: The start of each note, and how often a round prints it.
NOTES = {
    "service db of framework shop stays one replica short": 3,
    "service large of framework large stays one replica short": 3,
    "service pinned of framework pinned is down until the undrain": 1,
}


def test_every_drain_succeeds_and_no_request_or_row_is_lost(site):  # noqa: F811
    start_machines(site)
    database = Database(site, HOSTS)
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
                output = patch_round(site, f"sh patch-round {' '.join(HOSTS)}")
                assert {note: output.count(f"Note: {note}") for note in NOTES} == NOTES, output
                assert output.count("Note:") == sum(NOTES.values()), output

    seconds = time.time() - since
    print(f"{client.answered} requests in {seconds:.0f} s, {client.retried} of them retried")
    assert client.answered > 100 and client.lost == []
    assert database.has_all_rows(site) and len(database.placed) == 3 + 3 * ROUNDS
    for name, count in COUNTS.items():
        assert site.fewest_healthy(name, since) == count - 1, name
        assert len(site.healthy(name)) == count
    assert {agent["id"] for agent in site.mesos.json("agent list --all")} == set(site.hostnames)
