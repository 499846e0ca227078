"""An agent whose machine has a new address needs only to wait, as agent-refused.md says."""

from harness import http
from harness.long import long
from harness.waiting import eventually

PINGS = {"agent_ping_timeout": "8secs", "max_agent_ping_timeouts": 5}


@long
def test_an_agent_with_a_new_address_is_refused_until_it_is_unreachable(start_cluster, target):
    site = start_cluster("ours" if target == "ours" else "mixed", PINGS)
    site.stop_agent()
    site.agent.flags["ip"] = "127.0.0.2"

    def has_returned():
        # A refused agent exits, and systemd would start it again.
        if not site.agent.alive():
            site.agent.start(wait=False)
        agents = http.get_json(site.master.address, "/master/slaves")["slaves"]
        return [one["id"] for one in agents if one["active"] and "127.0.0.2" in one["pid"]]

    assert eventually(has_returned, 120, "the agent is back", interval=1) == [site.agent_id]
    assert "attempted to reregister with different IP / hostname" in site.master.log()
