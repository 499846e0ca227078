"""Machines that have followed docs/operate/tls-and-acls.md."""

import json

from harness.hosts import Host
from harness.waiting import eventually

METRICS = """cd /etc/mesos/private
curl -sf --cacert ca.pem -u "ops:$(cat ops-on-agents.secret)" \\
  https://{agent}:5051/metrics/snapshot || echo {{}}"""


def wait_for_agents(master1: Host) -> None:
    """Asks the agents, because the master can still list the process before a restart as active."""

    def is_registered(agent: str) -> bool:
        metrics = json.loads(master1.run(METRICS.format(agent=agent)))
        return bool(metrics.get("slave/registered"))

    eventually(lambda: is_registered("agent1") and is_registered("agent2"), 120, "agents register")
