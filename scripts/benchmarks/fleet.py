"""Many simulated agents at little cost: what they say is made beforehand, what they hear is only counted."""
import os
import itertools
import os
import re
import resource
import selectors
import socket
import threading
import time

from harness import messages as wire
from harness.sim_agent import CAPABILITIES

NUMBER = b"00000000"  # stands for the number of the agent in the message that all are made from
TO_SENDER = re.compile(rb"POST /([^/]+)/mesos\.internal\.PingSlaveMessage HTTP/1\.1\r\n.*?Libprocess-From: ([^\r]+)\r\n", re.DOTALL)
FRAMEWORK = dict(id={"value": "bench-framework"}, user="root", name="bench", principal="bench", checkpoint=True, failover_timeout=1e6,
                 roles=["*"], capabilities=[{"type": "MULTI_ROLE"}, {"type": "PARTITION_AWARE"}])


class Fleet:
    """`agents` agents with `tasks` running tasks each. A hundred of them share an address, so that the master has as many
    connections as that makes; `connections` lead to it."""
    AGENTS_AT_ADDRESS = int(os.environ.get("BENCH_AGENTS_AT_ADDRESS", "100"))

    def __init__(self, agents, tasks, connections=64):
        soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
        self.agents, self.connections = agents, connections
        self.listener = socket.create_server(("0.0.0.0", 0), backlog=4096)
        self.port = self.listener.getsockname()[1]
        # With ports few tasks have equal resources.
        ports = range(31000, 32000, max(tasks, 1)) if os.environ.get("BENCH_PORTS") else [None]
        templates = [self._reregistration(tasks, port) for port in ports]
        self.size = len(templates[0])
        self.reregistrations = [self._request(number, b"ReregisterSlaveMessage", template.replace(NUMBER, b"%08d" % number))
                                for number, template in zip(range(agents), itertools.cycle(templates))]
        self.heard, self.condition = {}, threading.Condition()
        self.counted = {name: re.compile(re.escape(name.encode()) + b" HTTP")
                        for name in ("SlaveReregisteredMessage", "SlaveRegisteredMessage", "PingSlaveMessage")}
        self.to_master, self.closed = [], False
        threading.Thread(target=self._serve, daemon=True).start()

    def _reregistration(self, tasks, port):
        number = NUMBER.decode()
        agent_id = {"value": f"bench-S{number}"}
        running = []
        for task in range(tasks):
            task_id = {"value": f"task-{number}-{task}"}
            status = dict(task_id=task_id, slave_id=agent_id, state="TASK_RUNNING", source="SOURCE_EXECUTOR", timestamp=1.6e9, uuid=bytes(16))
            used = wire.resources(0.1, 32, ports=((port + task, port + task),) if port else (), role="*")
            running.append(dict(name=f"task-{number}-{task}", task_id=task_id, framework_id=FRAMEWORK["id"], slave_id=agent_id,
                                state="TASK_RUNNING", status_update_state="TASK_RUNNING", status_update_uuid=bytes(16), statuses=[status],
                                resources=_old_form(used), labels={"labels": [{"key": "k", "value": f"v{task}"}]}))
        return wire.encode(wire.internal(
            "ReregisterSlaveMessage", version="1.11.0", tasks=running, frameworks=[FRAMEWORK],
            slave=dict(id=agent_id, hostname=f"agent-{number}", port=self.port, checkpoint=True,
                       resources=_old_form(wire.resources(16, 65536, 100000, ((31000, 32000),)))),
            agent_capabilities=[{"type": c} for c in CAPABILITIES], resource_version_uuid={"value": number.encode() * 2}))

    def upid(self, number):
        host = number // self.AGENTS_AT_ADDRESS + 1
        return b"slave(%d)@127.%d.%d.%d:%d" % (number, 1 + host // 62500, host // 250 % 250, host % 250 + 1, self.port)

    def _request(self, number, name, body):
        sender = self.upid(number)
        return (b"POST /master/mesos.internal.%s HTTP/1.1\r\nUser-Agent: libprocess/%s\r\nLibprocess-From: %s\r\nConnection: Keep-Alive\r\n"
                b"Host: \r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n0\r\n\r\n" % (name, sender, sender, len(body), body))

    def connect(self, address):
        """Connects to a master, and leaves the one before."""
        self.disconnect()
        host, _, port = address.partition(":")
        self.heard = {}
        # The last one is for pongs, which must not land within a registration that is half written.
        for _ in range(self.connections + 1):
            connection = socket.create_connection((host, int(port)))
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.to_master.append(connection)
            threading.Thread(target=_drain, args=(connection,), daemon=True).start()

    def disconnect(self):
        for connection in self.to_master:
            _close(connection)
        self.to_master = []

    def reregister(self, first=0, last=None, seconds=300):
        """The agents of these numbers, all unless told otherwise, re-register at once; seconds until the last one has its answer."""
        requests = self.reregistrations[first:last]
        before, started = self.heard.get("SlaveReregisteredMessage", 0), time.perf_counter()
        senders = [threading.Thread(target=lambda c, n: c.sendall(b"".join(requests[n::self.connections])), args=(c, n), daemon=True)
                   for n, c in enumerate(self.to_master[:-1])]
        for sender in senders:
            sender.start()
        self.wait("SlaveReregisteredMessage", before + len(requests), seconds)
        return time.perf_counter() - started

    def wait(self, name, count, seconds):
        with self.condition:
            if not self.condition.wait_for(lambda: self.heard.get(name, 0) >= count, seconds):
                raise AssertionError(f"{self.heard.get(name, 0)} of {count} {name}s within {seconds} s")

    def _serve(self):
        """Counts the messages that matter, and answers pings."""
        selector, rest = selectors.DefaultSelector(), {}
        selector.register(self.listener, selectors.EVENT_READ)
        while not self.closed:
            for key, _ in selector.select(1):
                connection = key.fileobj
                if connection is self.listener:
                    connection, _ = self.listener.accept()
                    selector.register(connection, selectors.EVENT_READ)
                    rest[connection] = b""
                    continue
                try:
                    data = connection.recv(1 << 20)
                except OSError:
                    data = b""
                if data:
                    rest[connection] = self._hear(rest[connection] + data)
                else:
                    selector.unregister(connection)
                    del rest[connection]
                    connection.close()
        for connection in [self.listener, *rest]:
            connection.close()

    def _hear(self, data):
        """Takes whole messages; gives back the beginning of one whose rest is to come."""
        end = data.rfind(b"POST /")
        # Whether the last one is complete is not looked at: it waits for the next, or for its own end.
        if data.endswith((b"\r\n0\r\n\r\n", b"\r\n\r\n")):
            end = len(data)
        whole = data[:end]
        with self.condition:
            for name, pattern in self.counted.items():
                self.heard[name] = self.heard.get(name, 0) + len(pattern.findall(whole))
            self.condition.notify_all()
        for agent, observer in TO_SENDER.findall(whole):
            self._pong(agent, observer)
        return data[end:]

    def _pong(self, agent, observer):
        number = int(agent[len(b"slave("):-1])
        sender, to = self.upid(number), observer.partition(b"@")[0]
        for connection in self.to_master[self.connections:]:
            try:
                connection.sendall(b"POST /%s/mesos.internal.PongSlaveMessage HTTP/1.1\r\nUser-Agent: libprocess/%s\r\nLibprocess-From: %s\r\n"
                                   b"Connection: Keep-Alive\r\nHost: \r\n\r\n" % (to, sender, sender))
            except OSError:
                pass

    def close(self):
        self.closed = True
        self.disconnect()


def _old_form(resources):
    """As every real agent sends them."""
    return [dict(resource, role="*") for resource in resources]


def _drain(connection):
    try:
        while connection.recv(1 << 20):
            pass
    except OSError:
        pass


def _close(connection):
    try:
        connection.shutdown(socket.SHUT_RDWR)
    except OSError:
        pass
    connection.close()
