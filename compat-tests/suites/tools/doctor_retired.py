"""Doctor does not warn about the old ID of a machine that was rebuilt."""

import pytest

from harness import http
from harness.cli import Mesos
from harness.cluster import OurAgent
from harness.ensemble import findings, wait_finding
from harness.waiting import eventually

pytestmark = [pytest.mark.needs("mesos"), pytest.mark.ours_only("Apache Mesos has no such report")]


@pytest.mark.timed
def test_an_unreachable_agent_is_no_finding_once_it_has_a_successor(own_master, daemons, tmp_path):
    master = own_master(agent_ping_timeout="1secs", max_agent_ping_timeouts=10)
    mesos = Mesos(tmp_path, master.address)
    old = daemons(OurAgent(master.address)).start()
    old.kill()
    daemons(OurAgent(master.address)).start()
    wait_finding(mesos, "dead_agents", "has been unreachable")

    daemons(OurAgent(master.address, port=old.port)).start()
    eventually(lambda: "dead_agents" not in findings(mesos), interval=0.5)
    assert 'finding="dead_agents"} 0' in http.get(master.address, "/metrics/prometheus").text
