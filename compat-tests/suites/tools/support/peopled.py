"""A master with thousands of tasks on simulated agents, some with names that are hard to show."""

from harness import http, messages
from harness.sim_agent import SimAgent
from harness.v1_scheduler import V1Scheduler
from harness.v1_tasks import MULTI
from harness.waiting import eventually

ODD = ["<b>bold", "\"quoted\" 'twice' & 100%?#", "משימה-مهمة", "w" * 200]
AGENTS, TASKS_EACH = 10, 500


class Peopled:
    """Framework "shop" has `task-A-N` on agent `node-A.localhost`; `task-0-0` is the oldest. Each name of ODD is a framework with a task."""

    def __init__(self, address: str) -> None:
        self.address = address
        self.agents: list[SimAgent] = []
        self.schedulers: list[V1Scheduler] = []
        self.shop = self.framework("shop")
        self.odd = {name: self.framework(name) for name in ODD}
        for number in range(AGENTS):
            self.agent(f"node-{number}", {f"task-{number}-{n}": self.shop for n in range(TASKS_EACH)})
        self.agent("odd", self.odd)

    def framework(self, name: str) -> V1Scheduler:
        self.schedulers.append(V1Scheduler(self.address, name=name, roles=["web"], hostname="desk", principal="team", capabilities=MULTI))
        return self.schedulers[-1].subscribe()

    def agent(self, host: str, tasks: dict[str, V1Scheduler]) -> SimAgent:
        """One that comes with these tasks running."""
        reserved = [messages.scalar("cpus", 2.0, reservations=[{"type": "STATIC", "role": "db"}])]
        agent = SimAgent(self.address, cpus=64, mem=65536, hostname=f"{host}.localhost", slave_id=f"{host}-S0", reserved=reserved)
        self.agents.append(agent)

        def task(name: str, framework: str) -> dict:
            status = agent.status_message(framework, name, "TASK_RUNNING")[1].update.status
            return agent.task(framework, name, cpus=0.1, mem=64, role="web", statuses=[status])

        agent.reregister(tasks=[task(name, of.framework_id) for name, of in tasks.items()], frameworks=[of.framework for of in set(tasks.values())])
        eventually(lambda: self.shown(agent), what="the agent is listed")
        return agent

    def shown(self, agent: SimAgent) -> dict:
        return http.get_json(self.address, f"/slaves?slave_id={agent.slave_id}")["slaves"][0]

    def close(self) -> None:
        for scheduler in self.schedulers:
            scheduler.close()
        for agent in self.agents:
            agent.close()
