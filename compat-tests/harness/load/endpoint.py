"""The connections of a simulated agent or scheduler that exchanges libprocess messages with a master."""

import abc
import asyncio


class Endpoint(asyncio.Protocol, abc.ABC):
    """A process with its own port. As a protocol, it is the connection to the master."""

    def __init__(self, name: str, master_port: int) -> None:
        self.name, self.master_port = name, master_port
        self.transports: list[asyncio.BaseTransport] = []

    async def connect(self) -> None:
        loop = asyncio.get_running_loop()
        self.server = await loop.create_server(lambda: Inbound(self), "127.0.0.1", 0)
        self.pid = f"{self.name}@127.0.0.1:{self.server.sockets[0].getsockname()[1]}"
        self.link, _ = await loop.create_connection(lambda: self, "127.0.0.1", self.master_port)
        self.transports.append(self.link)

    @abc.abstractmethod
    def receive(self, name: bytes, head: bytes, body: bytes) -> None:
        """Handles a message. `name` is without its package."""

    def serve_page(self, head: bytes, transport: asyncio.Transport) -> None:
        transport.abort()


class Inbound(asyncio.Protocol):
    """A connection from the master. Each message has no body, or a body of one chunk."""

    def __init__(self, endpoint: Endpoint) -> None:
        self.endpoint, self.unread = endpoint, b""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self.transport = transport
        self.endpoint.transports.append(transport)

    def data_received(self, data: bytes) -> None:
        data, position = self.unread + data, 0
        while (blank := data.find(b"\r\n\r\n", position)) >= 0:
            head = data[position:blank]
            start = end = following = blank + 4
            if head.endswith(b"chunked"):
                if (size_end := data.find(b"\r\n", start)) < 0:
                    break
                start, end = size_end + 2, size_end + 2 + int(data[start:size_end], 16)
                if (following := end + len(b"\r\n0\r\n\r\n")) > len(data):
                    break
            if head.startswith(b"GET "):
                self.endpoint.serve_page(head, self.transport)
            else:
                self.endpoint.receive(head[: head.find(b" HTTP/")].rpartition(b".")[2], head, data[start:end])
            position = following
        self.unread = data[position:]
