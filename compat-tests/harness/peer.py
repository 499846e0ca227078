"""A libprocess peer on the wire: it listens, answers 202, keeps links open, and records what it is sent."""
import collections
import socket
import threading
import time
import urllib.parse

from . import pki
from .http import Connection
from .identity import HOST
from .waiting import Timeout, patient

Message = collections.namedtuple("Message", "to name sender body headers")


class Peer:
    """One listener with any number of process ids; `inbox` holds every message in order of arrival."""

    def __init__(self, port=0, tls=None):
        """`tls` has the LIBPROCESS_SSL_* variables for mutual TLS."""
        self.tls_client = tls and pki.context(tls)
        self.tls_server = tls and pki.context(tls, server=True)
        self.listener = socket.socket()
        self.listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self.listener.bind((HOST, port))
        self.listener.listen(64)
        self.port = self.listener.getsockname()[1]
        self.address = f"{HOST}:{self.port}"
        self.inbox, self.condition, self.closed = [], threading.Condition(), False
        self.outgoing, self.incoming, self.lock = {}, [], threading.Lock()
        self.handlers = []
        #: By path, a function that returns the body of the response to a GET.
        self.pages = {}
        threading.Thread(target=self._accept, daemon=True).start()

    def upid(self, id):
        return f"{id}@{self.address}"

    def _accept(self):
        while not self.closed:
            try:
                connection, _ = self.listener.accept()
            except OSError:
                return
            if self.tls_server:
                connection = self.tls_server.wrap_socket(connection, server_side=True,
                                                         do_handshake_on_connect=False)
            self.incoming.append(connection)
            threading.Thread(target=self._serve, args=(connection,), daemon=True).start()

    def _serve(self, raw):
        connection = Connection.__new__(Connection)
        connection.socket, connection.buffer = raw, b""
        try:
            while True:
                method, path, _ = connection.line().decode("latin-1").split(" ", 2)
                headers = {}
                while True:
                    line = connection.line().decode("latin-1")
                    if not line:
                        break
                    name, _, value = line.partition(":")
                    headers[name] = value.strip()
                body = b""
                if headers.get("Transfer-Encoding") == "chunked":
                    while True:
                        data = connection.chunk()
                        if not data:
                            break
                        body += data
                elif "Content-Length" in headers:
                    body = connection.exactly(int(headers["Content-Length"]))
                if page := self.pages.get(urllib.parse.unquote(path.partition("?")[0])):
                    content = page()
                    raw.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(content), content))
                    continue
                raw.sendall(b"HTTP/1.1 202 Accepted\r\nDate: Fri, 20 Nov 2026 22:15:07 GMT\r\nContent-Length: 0\r\n\r\n")
                _, to, name = path.split("/", 2)
                message = Message(to, name, headers.get("Libprocess-From", ""), body, headers)
                for handler in list(self.handlers):
                    handler(message)
                with self.condition:
                    self.inbox.append(message)
                    self.condition.notify_all()
        except (OSError, EOFError, ValueError):
            raw.close()

    def send(self, to, name, body=b"", sender="slave(1)", link=True):
        """Sends to a UPID `id@ip:port`. With `link` the connection stays open, as that of a linked process."""
        id, _, address = to.partition("@")
        head = (f"POST /{id}/{name} HTTP/1.1\r\nUser-Agent: libprocess/{self.upid(sender)}\r\n"
                f"Libprocess-From: {self.upid(sender)}\r\nConnection: Keep-Alive\r\nHost: \r\n")
        data = head.encode() + (b"Transfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n0\r\n\r\n" % (len(body), body) if body else b"\r\n")
        with self.lock:
            if link:
                self._linked(address).sendall(data)
                return
        with Connection(address) as connection:
            connection.send_raw(data)
            connection.receive()

    def _linked(self, address):
        if address not in self.outgoing:
            host, _, port = address.partition(":")
            connection = socket.create_connection((host, int(port)), timeout=20)
            connection.settimeout(None)
            if self.tls_client:
                connection = self.tls_client.wrap_socket(connection, server_hostname=host)
            self.outgoing[address] = connection
            threading.Thread(target=self._drain, args=(address, connection), daemon=True).start()
        return self.outgoing[address]

    def _drain(self, address, connection):
        try:
            # Responses are discarded without decryption: two threads cannot share a TLS session.
            while socket.socket.recv(connection, 65536):
                pass
        except OSError:
            pass
        with self.lock:
            if self.outgoing.get(address) is connection:
                del self.outgoing[address]

    def unlink(self, address):
        """Closes the connection to that address: its process sees the end of a link."""
        with self.lock:
            connection = self.outgoing.pop(address, None)
        if connection:
            _close(connection)

    def drop_connections(self):
        """Closes all connections in both directions, and goes on listening."""
        for address in list(self.outgoing):
            self.unlink(address)
        incoming, self.incoming = self.incoming, []
        for connection in incoming:
            _close(connection)

    def matching(self, name, matches=None, since=0):
        return [m for m in self.inbox[since:] if m.name.endswith(name) and (matches is None or matches(m))]

    def wait(self, name, matches=None, since=0, seconds=15.0):
        """The first message whose name ends so, arrived at or after inbox position `since`."""
        seconds = patient(seconds)
        deadline = time.monotonic() + seconds
        with self.condition:
            while True:
                found = self.matching(name, matches, since)
                if found:
                    return found[0]
                left = deadline - time.monotonic()
                if left <= 0 or not self.condition.wait(left):
                    if not self.matching(name, matches, since):
                        raise Timeout(f"no {name} within {seconds} s; got {[m.name for m in self.inbox[since:]][-12:]}")

    def mark(self):
        """The current inbox position, for `since`."""
        return len(self.inbox)

    def close(self):
        self.closed = True
        try:
            self.listener.shutdown(socket.SHUT_RDWR)
        except OSError:
            pass
        self.listener.close()
        for connection in list(self.outgoing.values()) + self.incoming:
            _close(connection)


def _close(connection):
    try:
        connection.shutdown(socket.SHUT_RDWR)
    except OSError:
        pass
    connection.close()
