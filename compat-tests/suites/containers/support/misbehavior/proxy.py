"""A proxy that injects faults in front of a server, on a TCP port or a Unix socket."""

import asyncio
import contextlib
import pathlib
import re
import ssl
import threading

from .faults import DELAY, HUGE_BYTES, Fault, Switch

Address = int | pathlib.Path
UNAVAILABLE = b"HTTP/1.1 503 Service Unavailable\r\nConnection: close\r\nContent-Length: 15\r\n\r\ntry again later"
OK = b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nConnection: close\r\n\r\n"


class Proxy:
    """Faults affect the data from clients that matches `calls`. `tls` is for the connection to the server."""

    def __init__(self, switch: Switch, address: Address, server: Address, calls: bytes = b"", tls: ssl.SSLContext | None = None) -> None:
        self.switch, self.address, self.server, self.calls, self.tls = switch, address, server, calls, tls
        self.clients: set[asyncio.StreamWriter] = set()
        self.loop = asyncio.new_event_loop()
        threading.Thread(target=self.loop.run_forever, daemon=True).start()

    def start(self) -> None:
        if isinstance(self.address, int):
            listening = asyncio.start_server(self.serve, "127.0.0.1", self.address)
        else:
            listening = asyncio.start_unix_server(self.serve, self.address)
        self.listener = asyncio.run_coroutine_threadsafe(listening, self.loop).result()

    def stop(self) -> None:
        """Refuses new connections and resets the open ones."""

        async def close() -> None:
            self.listener.close()
            for client in self.clients:
                client.transport.abort()

        asyncio.run_coroutine_threadsafe(close(), self.loop).result()

    async def serve(self, requests: asyncio.StreamReader, client: asyncio.StreamWriter) -> None:
        self.clients.add(client)
        with contextlib.suppress(OSError), contextlib.closing(client):
            # The server would close a connection that waits for its first request.
            if first := await self.next_request(requests, client):
                if isinstance(self.server, int):
                    responses, server = await asyncio.open_connection("127.0.0.1", self.server, ssl=self.tls)
                else:
                    responses, server = await asyncio.open_unix_connection(self.server)
                server.write(first)
                forwarding = asyncio.create_task(self.forward(requests, client, server))
                with contextlib.closing(server):
                    while data := await responses.read(1 << 16):
                        client.write(data)
                        await client.drain()
                    forwarding.cancel()
        self.clients.discard(client)

    async def next_request(self, requests: asyncio.StreamReader, client: asyncio.StreamWriter) -> bytes | None:
        """Empty at the end of the stream, and None if the connection is to be closed."""
        data = await requests.read(1 << 16)
        answer = await self.misbehave() if data and re.match(self.calls, data) else None
        if answer is None:
            return None if client.is_closing() else data
        client.write(answer)
        await client.drain()
        return None

    async def forward(self, requests: asyncio.StreamReader, client: asyncio.StreamWriter, server: asyncio.StreamWriter) -> None:
        with contextlib.suppress(OSError):
            while data := await self.next_request(requests, client):
                server.write(data)
            # Docker's client closes its half of a connection and goes on reading.
            if data is not None and server.can_write_eof():
                return server.write_eof()
        server.close()

    async def misbehave(self) -> bytes | None:
        """Delays a call, or returns the answer that replaces the server's."""
        match self.switch.take():
            case Fault.SLOW:
                await asyncio.sleep(DELAY)
            case Fault.HANGS | Fault.RESTARTS:
                while self.switch.get():
                    await asyncio.sleep(0.1)
            case Fault.TRANSIENT:
                return UNAVAILABLE
            case Fault.NONSENSE:
                return OK + b"<html>\xff"
            case Fault.HUGE:
                return OK + b"x" * HUGE_BYTES
        return None
