"""Real daemons and drivers on the machines of `topology`, with firewall rules that lose their packets."""

import contextlib
import json
import pathlib
import subprocess
from collections.abc import Callable
from typing import Any

from harness import bindings, http
from harness.cluster import ORACLE, REPOSITORY, Cluster, OracleMaster, OurMaster, oracle_environment, plain_environment
from harness.driver import Driver, Scheduler
from harness.takeover import RELEASED, ReleasedAgent
from harness.tasks import command_task
from harness.waiting import eventually
from harness.zookeeper import AGENTS

from .topology import Machine, Network

DEADLINE = 150
CREDENTIAL = {"principal": "site", "secret": "test"}
PORTS = {"master": 5050, "agent": 5051, "driver": 9000}


def block(source: Machine, to: Machine, rule: str = "-j DROP") -> None:
    to.edge.run(f"iptables -w -A INPUT -p tcp -s {source.address} {rule}")


def partition(one: Machine, other: Machine) -> None:
    block(one, other)
    block(other, one)


def repair(*machines: Machine) -> None:
    for machine in machines:
        machine.edge.run("iptables -w -F INPUT")


def connections(source: Any, to: Any) -> dict[int, int]:
    """The connections that one program has opened to another: unacknowledged bytes by local port."""
    command = [*source.machine.enter, "ss", "-Htn", "state", "established", "dst", f"{to.machine.address}:{to.port}"]
    rows = [line.split() for line in subprocess.check_output(command, text=True).splitlines()]
    return {int(row[2].rpartition(":")[2]): int(row[1]) for row in rows}


def forget_connections(source: Any, to: Any) -> None:
    """Like a firewall that has lost their entries. New connections work."""
    for port in eventually(lambda: connections(source, to), what="a connection"):
        block(source.machine, to.machine, f"--sport {port} -j DROP")
        block(to.machine, source.machine, f"--dport {port} -j DROP")


def reset_connections(source: Any, to: Any) -> None:
    """A firewall answers the next packet of each present connection with a reset."""
    for port in eventually(lambda: connections(source, to), what="a connection"):
        block(source.machine, to.machine, f"--sport {port} -j REJECT --reject-with tcp-reset")


def drop_answers(source: Any, to: Any) -> None:
    """The messages on the present connections arrive, which their sender cannot know."""
    for port in eventually(lambda: connections(source, to), what="a connection"):
        block(to.machine, source.machine, f"--dport {port} -j DROP")


def tls_environment(directory: pathlib.Path) -> dict[str, str]:
    """Daemons encrypt their connections to each other, and still serve the tests without TLS."""
    key, certificate = str(directory / "key.pem"), str(directory / "certificate.pem")
    command = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=site".split()
    subprocess.run([*command, "-keyout", key, "-out", certificate], check=True, capture_output=True)
    settings = {"ENABLED": "true", "SUPPORT_DOWNGRADE": "true", "KEY_FILE": key, "CERT_FILE": certificate}
    return {f"LIBPROCESS_SSL_{name}": value for name, value in settings.items()}


class ReleasedMaster(OurMaster):
    program = RELEASED / "mesos-master"


class FragileDriver(Driver):
    """Its framework neither checkpoints nor fails over, so any broken link ends its tasks."""

    def __init__(self, build: str, machine: Machine, master: str, authenticated: bool) -> None:
        self.machine, self.port = machine, PORTS["driver"]
        self.framework = {"name": "fragile", "user": "root", "principal": "site", "capabilities": [{"type": "PARTITION_AWARE"}]}
        if build == "ours":
            python, environment = bindings.python("python2"), plain_environment() | bindings.VARIABLES
        else:
            python, environment = ORACLE / "bin/python", oracle_environment()
        environment |= {"LIBPROCESS_IP": machine.address, "LIBPROCESS_PORT": str(self.port), "COMPAT_CREDENTIALS": "site:test" * authenticated}
        program = [python, REPOSITORY / "compat-tests/oracle/driver.py", master, json.dumps(self.framework), 1]
        Scheduler.__init__(self, [*machine.enter, *program], environment)


class LossyCluster:
    """A master, an agent and a driver, with the running task `service`. The parts named in `apache` are those of 1.11.0.
    A cluster without such parts requires authentication. `released` names a daemon of the last release."""

    def __init__(
        self, stack: contextlib.ExitStack, daemons: Callable[[Any], Any], apache: str = "", tls: bool = False, released: str = "", **master_flags: Any
    ) -> None:
        self.network, self.daemons = Network(stack, with_zookeeper=False), daemons
        self.builds = {part: "upstream" if part in apache else "ours" for part in PORTS}
        if released:
            self.builds[released] = "released"
        self.used: set[str] = set()
        self.agent_flags: dict[str, Any] = {"resources": Cluster.RESOURCES}
        flags = {"registry": "in_memory", "allocation_interval": "200ms"} | master_flags
        masters: dict[str, Any] = {"ours": OurMaster, "upstream": OracleMaster, "released": ReleasedMaster}
        self.master: Any = masters[self.builds["master"]](flags=flags, port=PORTS["master"])
        self.directory: pathlib.Path = self.master.directory
        self.environment = tls_environment(self.directory) if tls else {}
        if not apache:
            self.require_authentication()
        self.place(self.master, self.network.machine("plain")).start()
        self.start_agent(self.network.machine("plain"))
        self.driver = FragileDriver(self.builds["driver"], self.network.machine("plain"), self.master.address, not apache)
        stack.callback(self.driver.close)
        self.driver.tell(call="start")
        self.run("service", f"while :; do : >{self.directory}/service; sleep 1; done")

    def require_authentication(self) -> None:
        (self.directory / "one.json").write_text(json.dumps(CREDENTIAL))
        (self.directory / "all.json").write_text(json.dumps({"credentials": [CREDENTIAL]}))
        self.master.flags |= {"credentials": self.directory / "all.json", "authenticate_agents": "true", "authenticate_frameworks": "true"}
        self.agent_flags["credential"] = self.directory / "one.json"

    def place(self, daemon: Any, machine: Machine) -> Any:
        daemon.machine, daemon.extra = machine, self.environment
        return self.daemons(machine.place(daemon))

    def start_agent(self, machine: Machine) -> None:
        self.spawn_agent(machine, self.master.address)
        self.agent.wait_registered(DEADLINE)

    def spawn_agent(self, machine: Machine, master: str) -> None:
        builds: dict[str, Any] = {**AGENTS, "released": ReleasedAgent}
        agent = builds[self.builds["agent"]](master, self.agent_flags, port=PORTS["agent"])
        self.agent = self.place(agent, machine).start(wait=False)

    def offer(self) -> Any:
        """An unused offer that the master still lists."""

        def find() -> Any:
            frameworks = http.get_json(self.master.address, "/frameworks")["frameworks"]
            current = {offer["id"] for framework in frameworks for offer in framework["offers"]} - self.used
            return next((one for event in self.driver.of("offers") for one in event["offers"] if one["id"]["value"] in current), None)

        return eventually(find, DEADLINE, "an offer", interval=0.2)

    def launch(self, name: str, command: str = "sleep 3600") -> None:
        offer = self.offer()
        self.used.add(offer["id"]["value"])
        self.driver.launch([offer], [command_task(name, offer, command)], filters={"refuse_seconds": 0})

    def run(self, name: str, command: str = "sleep 3600") -> None:
        """Launches a task until an offer is not rescinded first, and waits until it runs."""
        while True:
            since = self.driver.mark()
            self.launch(name, command)
            if self.driver.update(name, since=since, seconds=DEADLINE).get("reason") != "REASON_INVALID_OFFERS":
                self.driver.update(name, "TASK_RUNNING", since=since, seconds=DEADLINE)
                return

    def metric(self, name: str) -> float:
        return float(http.get_json(self.master.address, "/metrics/snapshot")[f"master/{name}"])

    def check_service(self) -> None:
        """It was never reported as ended, the master lists it, and its process runs."""
        assert set(self.driver.states("service")) <= {"TASK_STARTING", "TASK_RUNNING", "TASK_UNREACHABLE"}
        tasks = http.get_json(self.master.address, "/tasks")["tasks"]
        assert [task["state"] for task in tasks if task["id"] == "service"] == ["TASK_RUNNING"]
        (self.directory / "service").unlink()
        eventually((self.directory / "service").exists, what="the service runs")
