"""A master and an agent that belong to one test, which may stop and restart them. The fixture `start_cluster` makes one."""

from collections.abc import Callable, Mapping
from typing import Any

from .cluster import Cluster, OracleAgent, OurAgent, start_master

MASTER_FLAGS = {"allocation_interval": "50ms"}
AGENT_FLAGS = {"resources": Cluster.RESOURCES, "registration_backoff_factor": "10ms"}
SECONDS = 120


class OwnCluster:
    """Starts both daemons. A scenario with state of its own is a subclass.

    `daemons` takes each daemon and ends it later, as the fixture of that name does. `kind` is a target, or "mixed" for our agent under
    Apache's master. `master` is one that already runs. `environment` and `flags` are the agent's.
    """

    def __init__(
        self,
        daemons: Callable[[Any], object],
        kind: str = "ours",
        master_flags: Mapping[str, object] | None = None,
        *,
        master: Any = None,
        agent_class: Any = None,
        environment: Mapping[str, str] | None = None,
        **flags: Any,
    ) -> None:
        assert kind in ("ours", "mixed", "upstream"), kind
        if not master:
            master = start_master("ours" if kind == "ours" else "upstream", **{**MASTER_FLAGS, **(master_flags or {})})
            daemons(master)
        agent_class = agent_class or (OracleAgent if kind == "upstream" else OurAgent)
        self.master, self.agent = master, agent_class(master.address, AGENT_FLAGS | flags, environment=environment)
        daemons(self.agent)
        work_dir = self.agent.directory / flags["work_dir"] if "work_dir" in flags else self.agent.work_dir
        self.agent.start(wait=False)
        self.agent_id = self.agent.until_up(self.agent.registered_with_master, SECONDS, "registered with its master")
        # The master lists the agent first. If a test killed it now, it would return with another ID.
        self.agent.until((work_dir / "meta/slaves/latest/slave.info").exists, SECONDS, "has stored its ID")

    @property
    def agent_address(self) -> str:
        return self.agent.address

    def stop_agent(self) -> None:
        """Kills the agent, and waits until the master has noticed."""
        self.agent.kill()
        self.master.until(lambda: not self.agent.registered_with_master(), SECONDS, "has lost the agent")

    def restart_agent(self, **flags: object) -> None:
        """Returns when the agent has reregistered. It may have been stopped before."""
        self.stop_agent()
        self.agent.restart(**flags)
