"""The connections of the simulated agents, schedulers and readers, and a count of what passes through them."""
import asyncio
import collections
import re
import socket
import ssl
from collections.abc import AsyncIterator, Callable, Coroutine
from typing import Any, NamedTuple

RESPONSE = "response"  # the kind under which the master's 202 responses are counted
CONTENT_LENGTH = re.compile(rb"(?i)content-length: (\d+)")


class Message(NamedTuple):
    """A libprocess message from the master. `name` has no package."""
    name: str
    head: bytes
    body: bytes


class Traffic:
    """Messages and their bytes by kind, in both directions."""

    def __init__(self) -> None:
        self.count: collections.Counter[str] = collections.Counter()
        self.bytes: collections.Counter[str] = collections.Counter()

    def note(self, kind: str, size: int) -> None:
        self.count[kind] += 1
        self.bytes[kind] += size

    def mean_size(self, kind: str) -> int:
        assert self.count[kind], f"no message of the kind {kind} was seen"
        return self.bytes[kind] // self.count[kind]


async def read_chunks(reader: asyncio.StreamReader) -> AsyncIterator[bytes]:
    while size := int(await reader.readuntil(b"\n"), 16):
        yield (await reader.readexactly(size + 2))[:-2]
    await reader.readline()


async def read_http(reader: asyncio.StreamReader) -> tuple[bytes, bytes]:
    """The head and body of the next request or response."""
    head = await reader.readuntil(b"\r\n\r\n")
    if b"chunked" in head:
        return head, b"".join([chunk async for chunk in read_chunks(reader)])
    length = CONTENT_LENGTH.search(head)
    return head, await reader.readexactly(int(length[1])) if length else b""


class Link(asyncio.Protocol):
    """Carries libprocess messages to the master. Its responses are counted and dropped."""
    transport: asyncio.Transport

    def __init__(self, traffic: Traffic) -> None:
        self.traffic = traffic

    def data_received(self, data: bytes) -> None:
        self.traffic.note(RESPONSE, len(data))

    def send(self, sender: str, name: str, body: bytes, to: str = "master") -> None:
        request = (f"POST /{to}/{name} HTTP/1.1\r\nUser-Agent: libprocess/{sender}\r\nLibprocess-From: {sender}\r\n"
                   f"Connection: Keep-Alive\r\nHost: \r\nContent-Length: {len(body)}\r\n\r\n").encode() + body
        self.traffic.note(name.rpartition(".")[2], len(request))
        self.transport.write(request)


class Network:
    """Owns all sockets and background jobs of one run."""

    def __init__(self, master_port: int, client_tls: ssl.SSLContext | None,
                 server_tls: Callable[[str], ssl.SSLContext] | None) -> None:
        """`server_tls` gives the context for a local IP address."""
        self.master_port, self.client_tls, self.server_tls = master_port, client_tls, server_tls
        self.traffic = Traffic()
        self.receivers: dict[str, Callable[[Message], None]] = {}  # by the IP address that the master connects to
        self.failure: BaseException | None = None
        self.jobs: list[asyncio.Task[None]] = []
        self.writers: set[asyncio.StreamWriter] = set()
        self.links: list[Link] = []

    def spawn(self, job: Coroutine[Any, Any, None]) -> None:
        """Runs a job in the background. The first exception of any job is kept in `failure`."""
        def done(task: asyncio.Task[None]) -> None:
            if not task.cancelled():
                self.failure = self.failure or task.exception()
        self.jobs.append(asyncio.create_task(job))
        self.jobs[-1].add_done_callback(done)

    async def connect(self) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        reader, writer = await asyncio.open_connection("127.0.0.1", self.master_port, ssl=self.client_tls)
        self.writers.add(writer)
        return reader, writer

    async def link(self, source_ip: str) -> Link:
        link = Link(self.traffic)
        link.transport, _ = await asyncio.get_running_loop().create_connection(
            lambda: link, "127.0.0.1", self.master_port, ssl=self.client_tls, local_addr=(source_ip, 0))
        self.links.append(link)
        return link

    async def listen(self) -> int:
        """Opens a port for all `receivers`. Sharing it saves a descriptor per agent; the master still connects to each IP address."""
        listener = socket.create_server(("0.0.0.0", 0), backlog=128)
        listener.setblocking(False)
        self.spawn(self._accept(listener))
        return int(listener.getsockname()[1])

    async def _accept(self, listener: socket.socket) -> None:
        with listener:
            while True:
                connection, _ = await asyncio.get_running_loop().sock_accept(listener)
                self.spawn(self._serve(connection))

    async def _serve(self, connection: socket.socket) -> None:
        """The certificate depends on the address, which `asyncio.start_server` does not allow."""
        loop, ip = asyncio.get_running_loop(), connection.getsockname()[0]
        reader = asyncio.StreamReader()
        transport, protocol = await loop.connect_accepted_socket(
            lambda: asyncio.StreamReaderProtocol(reader), connection,
            ssl=self.server_tls(ip) if self.server_tls else None)

        writer = asyncio.StreamWriter(transport, protocol, reader, loop)
        self.writers.add(writer)
        if receiver := self.receivers.get(ip):
            await self._receive(reader, writer, receiver)

    async def _receive(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, receiver: Callable[[Message], None]) -> None:
        while True:
            try:
                head, body = await read_http(reader)
            except (OSError, EOFError):
                # The master also uses short-lived connections, such as for authentication.
                self.writers.remove(writer)
                writer.transport.abort()
                return
            name = head.split(maxsplit=2)[1].decode().rpartition(".")[2]
            self.traffic.note(name, len(head) + len(body))
            receiver(Message(name, head, body))

    def tls_parameters(self) -> set[tuple[str, str]]:
        """The protocols and ciphers of the open connections, in both directions."""
        ends: list[Link | asyncio.StreamWriter] = [*self.links, *self.writers]
        transports = [end.transport for end in ends if not end.transport.is_closing()]
        sessions = [transport.get_extra_info("ssl_object") for transport in transports]
        return {(session.version(), session.cipher()[0]) for session in sessions}

    def close(self) -> None:
        for job in self.jobs:
            job.cancel()
        for writer in self.writers:
            writer.transport.abort()
        for link in self.links:
            link.transport.abort()
