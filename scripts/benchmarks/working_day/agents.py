"""Simulated agents. Each has its own IP address and connections, and takes every new task through three status updates."""
import functools
import hmac
import random
import time
import uuid

from harness import messages as wire
from harness.sim_agent import CAPABILITIES

from . import security
from .network import Link, Message, Network
from .workload import TASKS_PER_AGENT, Json, Workload, framework, service, status

STATES = ("TASK_STARTING", "TASK_RUNNING", "TASK_FINISHED")
FINISHED = "finished"  # the kind under which tasks are counted once their last update is acknowledged
AGENTS_PER_LISTENER = 100  # fewer than the listener's backlog


@functools.cache
def running_tasks(number: int, frameworks: int, principal: str | None) -> bytes:
    """An agent's ReregisterSlaveMessage without its SlaveInfo. It is cached, as building it takes longer than the master needs for it."""
    agent_id, rng = {"value": f"day-S{number}"}, random.Random(number)
    tasks, executors, owners = [], [], {}
    for n, port in enumerate(rng.sample(range(31000, 31900), TASKS_PER_AGENT)):
        owner = framework((number + n) % frameworks, principal)
        owners[owner["name"]] = owner
        task: Json = service(rng, port, owner["roles"][0]) | dict(framework_id=owner["id"], slave_id=agent_id, state="TASK_RUNNING")
        task["statuses"] = [status(task["task_id"], agent_id, state) for state in STATES[:2]]
        if n % 3 == 0:
            task["executor_id"] = task["task_id"]
            executors.append(dict(executor_id=task["task_id"], framework_id=owner["id"], command={"value": "./executor"},
                                  resources=wire.resources(0.1, 32, role=owner["roles"][0])))
        tasks.append(task)
    return wire.encode(wire.internal(
        "ReregisterSlaveMessage", version="1.11.0", tasks=tasks, executor_infos=executors, frameworks=list(owners.values()),
        agent_capabilities=[{"type": name} for name in CAPABILITIES], resource_version_uuid={"value": uuid.uuid4().bytes}))


class Agent:
    link: Link

    def __init__(self, network: Network, workload: Workload, number: int, port: int) -> None:
        self.network, self.secure = network, workload.secure
        self.id, self.ip = {"value": f"day-S{number}"}, f"127.1.{number // 250}.{number % 250 + 1}"
        self.pid, self.authenticatee = f"slave(1)@{self.ip}:{port}", f"crammd5-authenticatee(1)@{self.ip}:{port}"
        self.unreported: dict[str, list[str]] = {}  # states by task ID
        info = dict(id=self.id, hostname=f"node{number}.example.org", port=port, checkpoint=True,
                    attributes=[dict(name="rack", type="TEXT", text={"value": f"r{number // 40}"})],
                    resources=wire.resources(32, 128000 + number % 97, 900000 + number, ((31000, 32000),)))
        self.registration = wire.encode(wire.internal("ReregisterSlaveMessage", slave=info))
        self.registration += running_tasks(number, workload.frameworks, security.FRAMEWORK if workload.secure else None)
        network.receivers[self.ip] = self._receive

    async def connect(self) -> None:
        self.link = await self.network.link(self.ip)

    def register(self) -> None:
        if self.secure:
            self._authenticate("master", "AuthenticateMessage", pid=self.pid)
        else:
            self._send("ReregisterSlaveMessage", self.registration)

    def _send(self, name: str, body: bytes, to: str = "master") -> None:
        self.link.send(self.pid, f"mesos.internal.{name}", body, to)

    def _authenticate(self, to: str, name: str, **fields: object) -> None:
        self.link.send(self.authenticatee, f"mesos.internal.{name}", wire.encode(wire.internal(name, **fields)), to)

    def _receive(self, message: Message) -> None:
        match message.name:
            case "PingSlaveMessage":
                self._send("PongSlaveMessage", b"", message.sender)
            case "RunTaskMessage":
                run = wire.decode("mesos.internal.RunTaskMessage", message.body)
                self.unreported[run.task.task_id.value] = list(STATES)
                self._report({"value": run.framework.id.value}, run.task.task_id.value)
            case "StatusUpdateAcknowledgementMessage":
                acknowledgement = wire.decode("mesos.internal.StatusUpdateAcknowledgementMessage", message.body)
                self._report({"value": acknowledgement.framework_id.value}, acknowledgement.task_id.value)
            case "AuthenticationMechanismsMessage":
                self._authenticate(message.sender, "AuthenticationStartMessage", mechanism="CRAM-MD5")
            case "AuthenticationStepMessage":
                challenge = wire.decode("mesos.internal.AuthenticationStepMessage", message.body).data
                digest = hmac.new(security.SECRET.encode(), challenge, "md5").hexdigest()
                self._authenticate(message.sender, "AuthenticationStepMessage", data=f"{security.AGENT} {digest}".encode())
            case "AuthenticationCompletedMessage":
                self._send("ReregisterSlaveMessage", self.registration)
            case "AuthenticationFailedMessage" | "AuthenticationErrorMessage" | "ShutdownMessage":
                raise AssertionError(f"agent {self.id['value']} got {message.name}: {message.body!r}")

    def _report(self, framework_id: Json, task_id: str) -> None:
        """Sends the task's next update, if there is one."""
        if not self.unreported[task_id]:
            self.network.traffic.note(FINISHED, 0)
            return
        new = status({"value": task_id}, self.id, self.unreported[task_id].pop(0))
        update = dict(framework_id=framework_id, slave_id=self.id, status=new, timestamp=time.time(), uuid=new["uuid"])
        self._send("StatusUpdateMessage", wire.encode(wire.internal("StatusUpdateMessage", pid=self.pid, update=update)))


async def create_agents(network: Network, workload: Workload) -> list[Agent]:
    """They listen, but are not connected yet."""
    ports = [await network.listen() for _ in range(0, workload.agents, AGENTS_PER_LISTENER)]
    return [Agent(network, workload, number, ports[number // AGENTS_PER_LISTENER]) for number in range(workload.agents)]
