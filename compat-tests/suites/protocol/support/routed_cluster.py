"""Masters, agents and native scheduler drivers, each on a machine of `topology`. Any of them can be replaced while tasks run."""

import functools
import json
from collections.abc import Callable
from typing import Any

from harness import http
from harness.cluster import ORACLE, REPOSITORY, Cluster, oracle_environment
from harness.driver import TERMINAL, Driver, Scheduler
from harness.ports import free_port
from harness.tasks import command_task
from harness.waiting import eventually
from harness.zookeeper import AGENTS, MASTERS

from .topology import Machine, Network

DEADLINE = 120
SESSION = {"zk_session_timeout": "30secs"}
MASTER_FLAGS = SESSION | {"registry": "replicated_log", "allocation_interval": "100ms"}
AGENT_FLAGS = SESSION | {"registration_backoff_factor": "50ms", "executor_reregistration_timeout": "8secs", "resources": Cluster.RESOURCES}
# What the Debian package sets. Apache Mesos ignores it.
PACKAGE = {"MESOS_REQUIRE_VERIFIED_MASTER": "true"}


class RoutedDriver(Driver):
    """The driver of 1.11.0 on a fixed port of a machine."""

    def __init__(self, machine: Machine, url: str, port: int, **framework: Any) -> None:
        self.machine, self.port = machine, port
        self.used: list[Any] = []
        self.framework = {"name": "routed", "user": "root", "checkpoint": True, "failover_timeout": 3600} | framework
        listen = {f"LIBPROCESS_{name.upper()}": value for name, value in machine.flags.items()}
        environment = oracle_environment(LIBPROCESS_PORT=str(port), MESOS_REGISTRATION_BACKOFF_FACTOR="200ms", **listen)
        program = [ORACLE / "bin/python", REPOSITORY / "compat-tests/oracle/driver.py", url, json.dumps(self.framework), 1]
        Scheduler.__init__(self, [*machine.enter, *program], environment)


class RoutedCluster:
    """`daemons` is the fixture of that name; the lists name kinds of machines."""

    def __init__(
        self, network: Network, daemons: Callable[[Any], Any], build: str, masters: list[str], agents: list[str], drivers: list[str]
    ) -> None:
        self.network, self.daemons, self.rounds = network, daemons, 0
        self.master_flags = MASTER_FLAGS | {"quorum": len(masters) // 2 + 1}
        self.masters = [self.start_master(build, network.machine(kind)) for kind in masters]
        self.leader()
        self.agents = [self.start_agent(build, network.machine(kind)) for kind in agents]
        self.drivers = [self.start_driver(network.machine(kind), free_port(), number) for number, kind in enumerate(drivers)]
        self.run_everywhere("service", "sleep 3600", "TASK_RUNNING")

    def start(self, daemon: Any, machine: Machine) -> Any:
        daemon.machine = machine
        return self.daemons(machine.place(daemon)).start(wait=False)

    def start_master(self, build: str, machine: Machine, **same: Any) -> Any:
        return self.start(MASTERS[build](self.network.url, self.master_flags, **same), machine)

    def start_agent(self, build: str, machine: Machine, **same: Any) -> Any:
        return self.start(AGENTS[build](self.network.url, AGENT_FLAGS, environment=PACKAGE, **same), machine)

    def start_driver(self, machine: Machine, port: int, number: int, **framework: Any) -> RoutedDriver:
        driver = RoutedDriver(machine, self.network.url, port, name=f"routed-{number}", **framework)
        self.network.stack.callback(driver.close)
        driver.tell(call="start")
        driver.framework_id = driver.wait("registered", seconds=DEADLINE)["framework_id"]
        return driver

    def leader(self) -> Any:
        """The leading master, once all replicas of the log vote."""

        def find() -> Any:
            for master in self.masters:
                master.check_alive()
            if all(http.get(master.address, "/metrics/snapshot").text.count('log/recovered":1') for master in self.masters):
                return next((one for one in self.masters if http.post_json(one.address, "/api/v1", {"type": "GET_HEALTH"}).status == 200), None)
            return None

        return eventually(find, DEADLINE, "a master has recovered the registry", interval=0.3)

    def restart_masters(self, build: str, masters: list[Any]) -> None:
        """All at once."""
        for master in masters:
            master.kill()
        self.network.delete_nodes_of(masters)
        for old in masters:
            self.masters[self.masters.index(old)] = self.start_master(build, old.machine, port=old.port, directory=old.directory)

    def restart_agents(self, build: str) -> None:
        for number, old in enumerate(self.agents):
            old.kill()
            self.agents[number] = self.start_agent(build, old.machine, port=old.port, directory=old.directory)
        for agent in self.agents:
            agent.wait_reregistered(DEADLINE)

    def restart_drivers(self) -> None:
        for number, old in enumerate(self.drivers):
            old.kill()
            self.drivers[number] = self.start_driver(old.machine, old.port, number, id={"value": old.framework_id})

    def offer(self, leader: Any, driver: RoutedDriver, agent: Any) -> Any:
        """A current offer of this agent to this driver, if there is one. Other drivers decline theirs."""
        frameworks = http.get_json(leader.address, "/frameworks")["frameworks"]
        current = {offer["id"] for framework in frameworks for offer in framework["offers"]}
        for holder in self.drivers:
            for offer in [offer for event in holder.of("offers") for offer in event["offers"]]:
                if offer["id"]["value"] in current and offer["hostname"] == agent.machine.address and offer not in holder.used:
                    holder.used.append(offer)
                    if holder is driver:
                        return offer
                    holder.call("declineOffer", offer=offer["id"]["value"], filters={"refuse_seconds": 1})
        return None

    def tasks(self, prefix: str) -> list[tuple[RoutedDriver, Any, str]]:
        return [(driver, agent, f"{prefix}-{driver.port}-{agent.port}") for driver in self.drivers for agent in self.agents]

    def run_everywhere(self, prefix: str, command: str, state: str) -> None:
        """Each driver runs a task on each agent."""
        leader = self.leader()
        for driver, agent, name in self.tasks(prefix):
            offer = eventually(functools.partial(self.offer, leader, driver, agent), DEADLINE, f"an offer for {name}", interval=0.1)
            driver.launch([offer], [command_task(name, offer, command)], filters={"refuse_seconds": 0})
        for driver, _, name in self.tasks(prefix):
            driver.update(name, state, seconds=DEADLINE)

    def check(self) -> None:
        """The registry has all earlier writes and takes another, new tasks finish, and the first ones still run."""
        leader = self.leader()
        assert len(http.get_json(leader.address, "/weights")) == self.rounds
        self.rounds += 1
        call = {"type": "UPDATE_WEIGHTS", "update_weights": {"weight_infos": [{"role": f"role{self.rounds}", "weight": 2}]}}
        assert http.post_json(leader.address, "/api/v1", call).status == 200
        self.run_everywhere(f"job{self.rounds}", "true", "TASK_FINISHED")
        states = {task["id"]: task["state"] for task in http.get_json(leader.address, "/tasks?limit=10000")["tasks"]}
        for driver, _, name in self.tasks("service"):
            assert states[name] == "TASK_RUNNING"
            assert not TERMINAL & set(driver.states(name))

    def kill_services(self) -> None:
        for driver, _, name in self.tasks("service"):
            driver.call("killTask", task=name)
        for driver, _, name in self.tasks("service"):
            driver.update(name, "TASK_KILLED", seconds=DEADLINE)
