"""The frameworks on the runbooks' cluster: ordinary ones, and one whose data must survive."""

from collections.abc import Callable
from typing import Any

from harness import http
from harness.batch import Batch, Json
from harness.hosts import ADDRESSES
from harness.messages import resources, scalar
from harness.tasks import command_task
from harness.v1_tasks import NO_FILTER
from harness.waiting import eventually

MASTERS = ["master1", "master2", "master3"]
MASTER = f"{ADDRESSES['master1']}:5050"


def leader() -> str | None:
    for name in MASTERS:
        address = f"{ADDRESSES[name]}:5050"
        try:
            if http.post_json(address, "/api/v1", {"type": "GET_VERSION"}).status == 200:
                return address
        except (OSError, EOFError):
            continue
    return None


def operate(call: str, **fields: Any) -> None:
    """Makes a call of the operator API at master1."""
    response = http.post_json(MASTER, "/api/v1", {"type": call, call.lower(): fields})
    assert response.status in (200, 202), response


def reserve(agent_id: str, role: str, name: str, amount: float) -> Json:
    reserved: Json = scalar(name, amount, reservations=[{"type": "DYNAMIC", "role": role}])
    operate("RESERVE_RESOURCES", agent_id={"value": agent_id}, resources=[reserved])
    return reserved


def create_volume(agent_id: str, role: str, name: str) -> None:
    disk = {"persistence": {"id": name}, "volume": {"mode": "RW", "container_path": "data"}}
    volume = reserve(agent_id, role, "disk", 10) | {"disk": disk}
    operate("CREATE_VOLUMES", agent_id={"value": agent_id}, volumes=[volume])


def volumes_in(offer: Json) -> list[Json]:
    return [one for one in offer["resources"] if "disk" in one]


class Framework(Batch):
    """Follows the leader, declines what it does not use, and launches on the agent `host`."""

    def __init__(self, name: str, **framework: Any) -> None:
        super().__init__(MASTER, name, **{"failover_timeout": 3600} | framework)
        self.host = "agent1"
        self.answered: set[str] = set()

    def open_offers(self) -> list[Json]:
        events = self.scheduler.of_type("OFFERS")
        offers = [offer for event in events for offer in event["offers"]["offers"]]
        return [offer for offer in offers if offer["id"]["value"] not in self.answered]

    def follow_leader(self) -> None:
        if self.scheduler.ended and (address := leader()):
            self.answered |= {offer["id"]["value"] for offer in self.open_offers()}
            self.scheduler.master = address
            self.scheduler.subscribe(suppressed_roles=["dev"])

    def pump(self) -> None:
        if self.scheduler.ended:
            return

        super().pump()
        if offers := self.open_offers():
            self.answered |= {offer["id"]["value"] for offer in offers}
            self.scheduler.decline(offers, **NO_FILTER)

    def accept(
        self, operations: Callable[[Json], list[Json]], fits: Callable[[Json], Any] = bool
    ) -> None:
        def fitting_offer() -> Json | None:
            for offer in self.open_offers():
                if offer["hostname"] == self.host and fits(offer):
                    return offer
            self.pump()
            return None

        self.pump()
        self.scheduler.call("REVIVE")
        offer = eventually(fitting_offer, 120, f"an offer of {self.host}", interval=0.1)
        self.answered.add(offer["id"]["value"])
        self.scheduler.call("SUPPRESS")
        self.scheduler.accept([offer], operations(offer), filters=NO_FILTER)

    def submit(
        self, name: str, command: str | Json, volume_at: str | None = None, **more: Any
    ) -> None:
        """With `volume_at`, the task gets the agent's volume at that path."""

        def operations(offer: Json) -> list[Json]:
            task = command_task(name, offer, command, 0.1, 64) | more
            if volume_at:
                (volume,) = volumes_in(offer)
                volume["disk"]["volume"]["container_path"] = volume_at
                task["resources"].append(volume)
            return [{"type": "LAUNCH", "launch": {"task_infos": [task]}}]

        self.accept(operations, volumes_in if volume_at else bool)

    def keep(self, name: str, command: str = "exec sleep 9000", **more: Any) -> None:
        """Starts a task, and waits until it runs."""
        self.submit(name, command, **more)
        self.wait([name], ["TASK_RUNNING"])

    def run(self, name: str, command: str | Json, **more: Any) -> Json:
        """Returns the task's last status."""
        self.submit(name, command, **more)
        return self.wait([name])[0]


def size(cpus: float, mem: int) -> list[Json]:
    sized: list[Json] = resources(cpus, mem, role="dev")
    return sized


class Ledger:
    """A task on agent1 that adds a row to its persistent volume at each start."""

    VOLUME = "/var/lib/mesos/volumes/roles/dev/ledger"

    def __init__(self, agent_id: str, run_on_agent: Callable[[str], str]) -> None:
        self.agent_id = agent_id
        self.run_on_agent = run_on_agent
        self.framework = Framework("bank")
        self.rows: list[str] = []

        create_volume(agent_id, "dev", "ledger")
        self.launch()

    def launch(self) -> None:
        """A case calls this again after a step that is meant to end the agent's tasks."""
        name = f"ledger-{len(self.rows) + 1}"
        self.rows.append(name)
        command = f"echo $$ >data/pid; echo {name} >>data/rows; exec sleep 90000"
        self.framework.keep(name, command, volume_at="data")
        self.run_on_agent(f"until grep -sx {name} {self.VOLUME}/rows; do sleep 0.2; done")

    def check(self) -> None:
        """The same process still runs on the same agent, and sees all rows in its volume."""
        address = leader()
        state = http.get_json(address, "/state")
        (bank,) = (one for one in state["frameworks"] if one["name"] == "bank")
        tasks = [(task["id"], task["state"], task["slave_id"]) for task in bank["tasks"]]
        assert tasks == [(self.rows[-1], "TASK_RUNNING", self.agent_id)]

        (agent,) = http.get_json(address, f"/slaves?slave_id={self.agent_id}")["slaves"]
        (volume,) = agent["reserved_resources_full"]["dev"]
        assert volume["disk"]["persistence"]["id"] == "ledger"

        rows = self.run_on_agent(f"cd {self.VOLUME}; cat rows /proc/$(<pid)/cwd/data/rows")
        assert rows.split() == self.rows * 2
