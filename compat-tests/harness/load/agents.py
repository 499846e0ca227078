"""The process of the simulated agents: `python -m harness.load.agents MASTER_PORT PING_SECONDS`. It does little else, so pongs are prompt.

It prints a port, and serves one command per connection there: a JSON line with a method of `Agents` and its arguments.
It exits when its standard input closes.
"""

import asyncio
import collections
import json
import os
import resource
import sys
import time
from collections.abc import Callable

from .. import messages
from . import PATIENCE, payloads
from .bulk_agent import BulkAgent
from .endpoint import Endpoint
from .payloads import Json
from .stalls import Stalls


class Agent(BulkAgent, Endpoint):
    """An agent with its own port. It records delays and harm, and serves the pages of its group."""

    def __init__(self, agents: "Agents", group: str, number: int, template: bytes) -> None:
        self.agents, self.group, agent_id = agents, group, payloads.agent_id(group, number)
        BulkAgent.__init__(self, agent_id, template.replace(payloads.NUMBER.encode(), agent_id.rpartition("-")[2].encode()))
        Endpoint.__init__(self, f"slave({agent_id})", agents.master_port)
        self.ping_due: float | None = None
        self.asked = self.waited = 0.0
        self.framework_shut_down = self.leaving = self.disconnected = False

    def connection_lost(self, error: Exception | None) -> None:
        self.disconnected = True
        self.note_harm("a closed connection")

    def note_harm(self, what: str) -> None:
        if not self.leaving:
            self.agents.harm[what] += 1

    def write(self, sender: str, to: str, name: str, body: bytes) -> None:
        if not self.disconnected:
            self.link.write(payloads.message(sender, to, name, body))

    def register(self, name: str) -> None:
        self.asked = time.monotonic()
        super().register(name)

    def receive(self, name: bytes, head: bytes, body: bytes) -> None:
        super().receive(name, head, body)
        if name == b"ShutdownFrameworkMessage":
            self.framework_shut_down |= self.group.encode() in body
            self.agents.shut_down.add(body)
        elif name == b"PingSlaveMessage":
            self.measure_ping()
            self.agents.pings += 1
            self.ping_due = time.monotonic() + self.agents.ping_seconds
        elif name == b"SlaveRegisteredMessage":
            self.waited = self.agents.stalls.waited_since(self.asked)
        elif name in (b"ShutdownMessage", b"KillTaskMessage", b"ShutdownExecutorMessage"):
            self.note_harm(name.decode())

    def serve_page(self, head: bytes, transport: asyncio.Transport) -> None:
        pages = self.agents.pages.get(self.group, {})
        if b"\r\nauthorization:" in head.lower():
            self.agents.given_passwords.add(self.group)
        if pages == "drop":
            transport.abort()
        elif isinstance(pages, dict):
            page = pages.get(head.split()[1].decode().removeprefix(f"/{self.pid.partition('@')[0]}"))
            body = json.dumps(page).replace(payloads.NUMBER, self.id.rpartition("-")[2]).encode()
            transport.write(b"HTTP/1.1 %s\r\nContent-Length: %d\r\n\r\n%s" % (b"200 OK" if page else b"404 Not Found", len(body), body))

    def measure_ping(self) -> None:
        if self.ping_due is not None and not self.leaving:
            self.agents.ping_lateness = max(self.agents.ping_lateness, self.agents.stalls.waited_since(self.ping_due))


class Agents:
    """Named groups of agents. `fleet.Fleet` describes the commands."""

    def __init__(self, master_port: int, ping_seconds: float) -> None:
        self.master_port, self.ping_seconds = master_port, ping_seconds
        self.groups: dict[str, list[Agent]] = {}
        self.harm: collections.Counter[str] = collections.Counter()
        self.shut_down: set[bytes] = set()
        self.stalls = Stalls()
        self.pings, self.ping_lateness = 0, 0.0
        self.pages: dict[str, Json | str] = {}
        self.given_passwords: set[str] = set()

    async def serve_pages(self, group: str, pages: Json | str) -> None:
        self.pages[group] = pages

    async def groups_with_passwords(self) -> list[str]:
        return sorted(self.given_passwords)

    async def join(self, group: str, count: int, owners: list[str], stateful: bool) -> None:
        await self._connect(group, count, payloads.reregistration(group, owners, stateful))
        await self.reregister(group, list(range(count)))

    async def register(self, group: str, count: int) -> float:
        await self._connect(group, count, payloads.registration(group))
        await self._register(self.groups[group], "RegisterSlaveMessage")
        return max(agent.waited for agent in self.groups[group])

    async def reregister(self, group: str, numbers: list[int]) -> None:
        await self._register([self.groups[group][number] for number in numbers], "ReregisterSlaveMessage")

    async def wait_for_teardown(self, group: str) -> None:
        await self._wait(self.groups[group], lambda agent: agent.framework_shut_down, "ShutdownFrameworkMessage")

    async def unregister(self, group: str) -> int:
        for agent in self.groups[group]:
            agent.measure_ping()
            agent.leaving = True
            agent.send("UnregisterSlaveMessage", messages.encode(messages.internal("UnregisterSlaveMessage", slave_id={"value": agent.id})))
        return len(self.groups[group])

    async def close(self, group: str) -> None:
        for agent in self.groups.pop(group):
            agent.server.close()
            for transport in agent.transports:
                transport.close()

    async def report(self) -> Json:
        for group in self.groups.values():
            for agent in group:
                agent.measure_ping()
        shut_down = [messages.decode("mesos.internal.ShutdownFrameworkMessage", body).framework_id.value for body in self.shut_down]
        return dict(harm=self.harm, shut_down=shut_down, pings=self.pings, ping_lateness=self.ping_lateness, longest_stall=self.stalls.longest())

    async def _connect(self, group: str, count: int, template: bytes) -> None:
        self.groups[group] = [Agent(self, group, number, template) for number in range(count)]
        for agent in self.groups[group]:
            await agent.connect()

    async def _register(self, agents: list[Agent], name: str) -> None:
        for agent in agents:
            agent.register(name)
        await self._wait(agents, lambda agent: agent.registered, f"response to {name}")

    async def _wait(self, agents: list[Agent], done: Callable[[Agent], bool], what: str) -> None:
        deadline = time.monotonic() + PATIENCE
        while waiting := [agent for agent in agents if not done(agent)]:
            if len(waiting) < len(agents):
                deadline = time.monotonic() + PATIENCE
            if time.monotonic() > deadline or waiting[0].disconnected:
                raise TimeoutError(f"{len(waiting)} agents got no {what}; disconnected: {waiting[0].disconnected}")
            agents = waiting
            await asyncio.sleep(0.05)

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        method, *arguments = json.loads(await reader.readline())
        try:
            response = {"result": await getattr(self, method)(*arguments)}
        except OSError as error:
            response = {"error": repr(error)}
        finally:
            asyncio.get_running_loop().call_soon(writer.close)
        writer.write(json.dumps(response).encode())


async def main() -> None:
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    agents = Agents(int(sys.argv[1]), float(sys.argv[2]))
    server = await asyncio.start_server(agents.serve, "127.0.0.1", 0, limit=1 << 24)
    print(server.sockets[0].getsockname()[1], flush=True)
    asyncio.get_running_loop().add_reader(sys.stdin, os._exit, 0)
    await agents.stalls.watch()


if __name__ == "__main__":
    asyncio.run(main())
