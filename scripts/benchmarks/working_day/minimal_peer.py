"""A process that only reads frames from loopback TCP connections and writes frames in return, and the client that drives it."""
import collections
import multiprocessing
import resource
import select
import socket
import struct
from collections.abc import Callable, Iterator
from multiprocessing.connection import Connection
from typing import NamedTuple

CALLS = 0  # the connection on which the client waits for a response before it sends the next frame
HEADER = struct.Struct("<III")  # size, agent and step of a frame
BUFFER_SIZE = 1 << 20
TIMEOUT_SECONDS = 30


class Frame(NamedTuple):
    """Stands for a message of `size` bytes. `agent` and `step` tell the receiver how to react."""
    connection: int
    size: int
    agent: int = 0
    step: int = 0


class Script(NamedTuple):
    """The client's first frames, and what each side sends when it receives a frame."""
    calls: list[Frame]
    peer: Callable[[Frame], list[Frame]]
    client: Callable[[Frame], list[Frame]] = lambda _: []

    def frames_from_peer(self, sent: list[Frame]) -> int:
        """How many frames these lead to, directly or not."""
        return sum(1 + self.frames_from_peer(self.client(reply)) for frame in sent for reply in self.peer(frame))


class Endpoint:
    """One end of all connections."""

    def __init__(self, sockets: list[socket.socket]) -> None:
        self.sockets, self.poller = sockets, select.epoll()
        self.numbers = {connection.fileno(): number for number, connection in enumerate(sockets)}
        self.input, self.output = memoryview(bytearray(BUFFER_SIZE)), bytearray(BUFFER_SIZE)
        self.partial_headers: dict[int, bytes] = {}
        self.partial_frames: dict[int, tuple[Frame, int]] = {}  # with the number of missing bytes
        for connection in sockets:
            self.poller.register(connection, select.EPOLLIN)

    def send(self, frames: list[Frame]) -> None:
        """Makes one write per connection."""
        batches = collections.defaultdict(list)
        for frame in frames:
            batches[frame.connection].append(frame)
        for connection, batch in batches.items():
            total, offset = sum(frame.size for frame in batch), 0
            if total > len(self.output):
                self.output = bytearray(total)
            for frame in batch:
                HEADER.pack_into(self.output, offset, frame.size, frame.agent, frame.step)
                offset += frame.size
            self.sockets[connection].sendall(memoryview(self.output)[:total])

    def receive(self, descriptor: int) -> Iterator[Frame]:
        """Makes one read, and yields the frames that it completes."""
        number = self.numbers[descriptor]
        data = self.input[:self.sockets[number].recv_into(self.input)]
        assert data, "a connection of the minimal peer was closed"
        if number in self.partial_headers:
            data = memoryview(self.partial_headers.pop(number) + data)
        while data:
            if number in self.partial_frames:
                frame, missing = self.partial_frames.pop(number)
            elif len(data) >= HEADER.size:
                frame = Frame(number, *HEADER.unpack_from(data))
                missing = frame.size
            else:
                self.partial_headers[number] = bytes(data)
                return
            if missing > len(data):
                self.partial_frames[number] = (frame, missing - len(data))
                return
            data = data[missing:]
            yield frame


def serve(sockets: list[socket.socket], scripts: dict[str, Script], control: Connection) -> None:
    """The peer's main loop. A name on `control` selects a script, and is answered with the user and kernel time so far."""
    endpoint, script = Endpoint(sockets), next(iter(scripts.values()))
    endpoint.poller.register(control.fileno(), select.EPOLLIN)
    while ready := endpoint.poller.poll(TIMEOUT_SECONDS):
        replies = []
        for descriptor, _ in ready:
            if descriptor in endpoint.numbers:
                replies += [reply for frame in endpoint.receive(descriptor) for reply in script.peer(frame)]
            else:
                script, usage = scripts[control.recv()], resource.getrusage(resource.RUSAGE_SELF)
                control.send((usage.ru_utime, usage.ru_stime))
        endpoint.send(replies)


class MinimalPeer:
    """Starts the peer, and plays the client's part of the scripts."""

    def __init__(self, connections: int, scripts: dict[str, Script]) -> None:
        self.scripts, near, far = scripts, [], []
        self.expected = {name: script.frames_from_peer(script.calls) for name, script in scripts.items()}
        with socket.create_server(("127.0.0.1", 0)) as listener:
            for _ in range(connections):
                near.append(socket.create_connection(listener.getsockname()))
                far.append(listener.accept()[0])
        for connection in near + far:
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.control, remote = multiprocessing.Pipe()
        self.process = multiprocessing.get_context("fork").Process(target=serve, args=(far, scripts, remote), daemon=True)
        self.process.start()
        remote.close()
        for connection in far:
            connection.close()
        self.endpoint = Endpoint(near)

    def measure(self, name: str, min_seconds: float) -> tuple[float, float]:
        """The peer's user and kernel seconds per play. The script is repeated until it has used `min_seconds`."""
        before = after = self._usage(name)
        plays = 0
        while sum(after) - sum(before) < min_seconds:
            # Doubling keeps the cost of asking for the usage out of small scripts.
            for _ in range(max(plays, 1)):
                self._play(name)
                plays += 1
            after = self._usage(name)
        return (after[0] - before[0]) / plays, (after[1] - before[1]) / plays

    def _usage(self, name: str) -> tuple[float, float]:
        self.control.send(name)
        return self.control.recv()

    def _play(self, name: str) -> None:
        script, missing = self.scripts[name], self.expected[name]
        calls, is_waiting = collections.deque(script.calls), False
        while missing:
            if calls and not is_waiting:
                self.endpoint.send([calls.popleft()])
                is_waiting = True
            ready = self.endpoint.poller.poll(TIMEOUT_SECONDS)
            assert ready, f"{name}: {missing} frames of the minimal peer are missing after {TIMEOUT_SECONDS} s"
            for frame in [frame for descriptor, _ in ready for frame in self.endpoint.receive(descriptor)]:
                missing -= 1
                is_waiting &= frame.connection != CALLS
                replies = script.client(frame)
                calls += [reply for reply in replies if reply.connection == CALLS]
                self.endpoint.send([reply for reply in replies if reply.connection != CALLS])

    def close(self) -> None:
        self.process.kill()
        self.process.join()
        for connection in self.endpoint.sockets:
            connection.close()
