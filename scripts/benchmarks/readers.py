"""What readers of a master cost, and what they cost others."""
import os
import selectors
import socket
import statistics
import subprocess
import sys
import time

from harness import http
from harness.peer import Peer
from harness.pid_scheduler import PidScheduler
from harness.sim_agent import SimAgent

from .large.small_tasks import register, small_tasks
from .masters import AGENTS, MASTERS, ROUNDS, TASKS, cpu, running
from .working_day.run import reserve_descriptors


VIEWS = [("GET /state", "GET", "/master/state", None, None),
         ("GET_STATE in JSON", "POST", "/api/v1", "application/json", b'{"type": "GET_STATE"}'),
         ("GET_STATE in protobuf", "POST", "/api/v1", "application/x-protobuf", b'{"type": "GET_STATE"}')]


def read(master, method, path, accept, body):
    """(milliseconds, milliseconds of processor time, bytes) of one answer."""
    headers = [("Content-Type", "application/json"), ("Accept", accept)] if accept else []
    before, started = cpu(master), time.perf_counter()
    answer = http.request(master.address, method, path, headers, body, timeout=120)
    took = time.perf_counter() - started
    assert answer.status == 200, answer
    return took * 1000, (cpu(master) - before) * 1000, len(answer.body)

POLL = """
import socket, sys, threading
host, _, port = sys.argv[1].partition(":")
def poll():
    buffer = bytearray(1 << 20)
    while True:
        with socket.create_connection((host, int(port))) as connection:
            connection.sendall(b"GET /master/state HTTP/1.1\\r\\nHost: x\\r\\nConnection: close\\r\\n\\r\\n")
            while connection.recv_into(buffer):
                pass
            print(flush=True)
for _ in range(int(sys.argv[2])):
    threading.Thread(target=poll, daemon=True).start()
sys.stdin.read()
"""


def polled():
    """How long a message takes while others read the whole state again and again."""
    clients, results = int(os.environ.get("BENCH_CLIENTS", "10")), []
    with small_tasks(AGENTS) as fleet:
        for name, kind in MASTERS:
            with running(kind(flags={"registry": "in_memory"})) as master:
                register(fleet, master)
                alone = latencies(master, 200, 5)
                poller = subprocess.Popen([sys.executable, "-c", POLL, master.address, str(clients)], stdin=subprocess.PIPE,
                                          stdout=subprocess.PIPE)
                try:
                    poller.stdout.readline()  # they are at it
                    before = cpu(master)
                    results.append((name, alone, latencies(master, 200, 20)))
                    print(f"{name}: {cpu(master) - before:.2f} s CPU while it was polled")
                finally:
                    poller.kill()
                    poller.communicate()
    print(f"\na message to the master and its answer, {AGENTS:,} agents with {TASKS} tasks")
    for name, *both in results:
        for figures, when in zip(both, ("alone", f"while {clients} clients poll /state")):
            print(f"  {name:22} median {statistics.median(figures):9.2f} ms   90 % {figures[len(figures) * 9 // 10]:9.2f} ms   "
                  f"worst {figures[-1]:9.2f} ms   {when}")
    upstream, ours = (statistics.median(polled) for _, _, polled in results)
    print(f"  upstream/ours          {upstream / ours:9.1f}")
    return 0


def latencies(master, count, seconds):
    """Milliseconds from a call that the master refuses to its answer, sorted; at most so many, and for so long."""
    peer, figures, end = Peer(), [], time.monotonic() + seconds
    try:
        while len(figures) < count and (time.monotonic() < end or not figures):
            scheduler, started = PidScheduler(master.address, peer, id=f"latency-{len(figures)}", roles=["/bad"]), time.perf_counter()
            scheduler.subscribe(wait=False)
            peer.wait("FrameworkErrorMessage", lambda message: message.to == scheduler.id, seconds=60)
            figures.append((time.perf_counter() - started) * 1000)
    finally:
        peer.close()
    return sorted(figures)


def events():
    """How long an event takes to reach every operator who follows them."""
    subscribers, results = int(os.environ.get("BENCH_SUBSCRIBERS", "1000")), []
    reserve_descriptors(subscribers)
    for name, kind in MASTERS:
        master = kind(flags={"registry": "in_memory"}).start()
        agents = [SimAgent(master.address) for _ in range(ROUNDS)]
        streams = Streams(master.address, subscribers)
        try:
            streams.wait(Streams.SUBSCRIBED, subscribers)
            took, before = [], cpu(master)
            for number in range(ROUNDS):
                started = time.perf_counter()
                agents[number].register(wait=False)
                streams.wait(Streams.ADDED, subscribers * (number + 1))
                took.append((time.perf_counter() - started) * 1000)
            results.append((name, took, (cpu(master) - before) * 1000 / ROUNDS))
        finally:
            streams.close()
            for agent in agents:
                agent.close()
            master.remove()
    print(f"\nan event (an agent is added) until all {subscribers:,} subscribers have it")
    for name, took, processor in results:
        print(f"  {name:22} " + "".join(f"{figure:9.1f} ms" for figure in took) + f"   {processor:7.1f} ms CPU each")
    (_, upstream, theirs), (_, ours, used) = results
    print(f"  upstream/ours          {min(upstream) / min(ours):9.1f}   by CPU {theirs / used:.1f}")
    print(f"  one write to each of as many sockets, and nothing else: {bare_writes(subscribers):.1f} ms in the kernel")
    return 0


WRITE = """
import os, socket, sys
listener = socket.create_server(("127.0.0.1", 0), backlog=4096)
listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
print("%s:%d" % listener.getsockname())
readers, event = [listener.accept()[0] for _ in range(int(sys.argv[1]))], b"AGENT_ADDED".ljust(1200)
before = os.times().system
for _ in sys.stdin:
    for reader in readers:
        reader.send(event)
print(os.times().system - before)
"""


def bare_writes(subscribers, rounds=100):
    """Milliseconds of an event that no master can save."""
    with subprocess.Popen([sys.executable, "-uc", WRITE, str(subscribers)], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as writer:
        streams = Streams(writer.stdout.readline().strip(), subscribers)
        for number in range(rounds):
            print(file=writer.stdin, flush=True)
            streams.wait(Streams.ADDED, subscribers * (number + 1))
        streams.close()
        return float(writer.communicate()[0]) * 1000 / rounds


class Streams:
    """Event streams of operators, of which only the names of events are looked at."""
    SUBSCRIBED, ADDED = b'SUBSCRIBED"', b"AGENT_ADDED"  # of one length

    def __init__(self, address, count):
        host, _, port = address.partition(":")
        body = b'{"type":"SUBSCRIBE"}'
        request = (b"POST /api/v1 HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nAccept: application/json\r\n"
                   b"Content-Length: %d\r\n\r\n%s" % (len(body), body))
        self.selector, self.heard, self.tails = selectors.DefaultSelector(), {self.SUBSCRIBED: 0, self.ADDED: 0}, {}
        for _ in range(count):
            connection = socket.create_connection((host, int(port)))
            connection.sendall(request)
            self.selector.register(connection, selectors.EVENT_READ)
            self.tails[connection] = b""

    def wait(self, event, count, seconds=120):
        """Reads until the event has come so often in all."""
        deadline = time.monotonic() + seconds
        while self.heard[event] < count:
            assert time.monotonic() < deadline, f"{self.heard} of {count} within {seconds} s"
            for key, _ in self.selector.select(1):
                data = self.tails[key.fileobj] + key.fileobj.recv(1 << 20)
                assert data, "the master ended a stream"
                for name in self.heard:
                    self.heard[name] += data.count(name)
                self.tails[key.fileobj] = data[-(len(self.ADDED) - 1):]

    def close(self):
        for connection in self.tails:
            connection.close()
        self.selector.close()
