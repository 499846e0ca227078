"""A running cluster that is not ours, and the one agent of it that the tests use."""
import os
import pathlib

from . import cluster as clusters, http

OWN = ("ours", "upstream")  # targets whose masters and agents the tests start
LEAST = {"cpus": 1.5, "mem": 1500}  # what the tasks of the tests need
ANY = {"cpus": float("-inf")}


def with_room(agents, least=LEAST):
    """The active agents that have that much free, the roomiest first; only COMPAT_AGENT, once that is chosen."""
    def room(agent):
        return [agent["unreserved_resources"].get(n, 0) - agent["used_resources"].get(n, 0) - amount for n, amount in least.items()]
    usable = [a for a in agents if a["active"] and not a.get("deactivated") and os.environ.get("COMPAT_AGENT", a["id"]) == a["id"]]
    return sorted((a for a in usable if min(room(a)) >= 0), key=room, reverse=True)


def address_of(agent):
    """Certificates are made out to names."""
    ip, _, port = agent["pid"].partition("@")[2].rpartition(":")
    return f"{agent['hostname'] if http.TLS else ip}:{port}"


class Master:
    kind = "guest"

    def __init__(self, address):
        self.address = address

    def alive(self):
        return http.get(self.address, "/health").status == 200


class Cluster(clusters.Cluster):
    """One agent of the cluster, which has room for the tests; the others are left alone."""

    def __init__(self, address):
        self.kind, self.master, self.agent = "guest", Master(address), None

    def start(self, least=LEAST):
        """Chooses the agent with the most room; None when no agent has at least that much."""
        agents = with_room(http.get_json(self.master.address, "/slaves")["slaves"], least)
        if not agents:
            return None
        self.agent_id, self.address = agents[0]["id"], address_of(agents[0])
        self.agent_work_dir = pathlib.Path(http.get_json(self.agent_address, "/slave(1)/flags")["flags"]["work_dir"])
        return self

    @property
    def agent_address(self):
        return self.address

    @property
    def here(self):
        """Whether the agent runs on this machine, so that programs and files of the tests are there for its tasks."""
        return os.path.exists(self.agent_work_dir / "meta/slaves" / self.agent_id)
