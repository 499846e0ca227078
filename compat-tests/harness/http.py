"""An HTTP/1.1 client that shows everything: raw header lines, framing, pipelining, bodies of any answer."""
import base64
import gzip
import json
import os
import re
import socket
import ssl

from .identity import AGENT_CREDENTIALS, CREDENTIALS, FRAMEWORK_CREDENTIALS, READ_ONLY
from .waiting import NotReady


def guest_tls():
    """By --ca, --cert and --key; with the ciphers that are all that Apache Mesos has by default."""
    context = ssl.create_default_context(cafile=os.environ.get("COMPAT_CA"))
    context.set_ciphers("DEFAULT:AES128-SHA:AES256-SHA:@SECLEVEL=1")
    if "COMPAT_CERT" in os.environ:
        context.load_cert_chain(os.environ["COMPAT_CERT"], os.environ.get("COMPAT_KEY"))
    return context


# Connections are encrypted where a suite has set an ssl.SSLContext, or the cluster wants it.
TLS = guest_tls() if "COMPAT_TLS" in os.environ else None


def host_and_port(address):
    host, _, port = address.rpartition(":")
    return host.strip("[]"), int(port)


def only_reads(method, path, body):
    if method != "POST" or not path.endswith("/api/v1"):
        return method in ("GET", "HEAD")
    from .messages import message_class
    types = message_class(f"mesos.v1.{'agent' if 'slave' in path else 'master'}.Call").Type.items()
    in_protobuf = tuple(bytes([8, number]) for name, number in types if name.startswith("GET_"))
    return bool(body) and (body.startswith(in_protobuf) or bool(re.match(rb'{"type": ?"GET_', body)))


class Response:
    """One answer: `status`, `reason`, `headers` as a list of pairs in order, `body` after chunked decoding."""

    def __init__(self, status, reason, headers, body, version="HTTP/1.1"):
        self.status, self.reason, self.headers, self.body, self.version = status, reason, headers, body, version

    def header(self, name):
        """The first header of that name, any case; None when absent."""
        return next((v for n, v in self.headers if n.lower() == name.lower()), None)

    def header_names(self):
        """Header names in the order in which they came."""
        return [n for n, _ in self.headers]

    @property
    def text(self):
        body = gzip.decompress(self.body) if self.header("Content-Encoding") == "gzip" else self.body
        return body.decode("utf-8", "replace")

    def json(self):
        return json.loads(self.text)

    def __repr__(self):
        return f"<{self.status} {self.reason} {self.headers} {self.body[:300]!r}>"


class Connection:
    """One TCP connection; `send` and `receive` may be interleaved as a test likes."""

    def __init__(self, address, timeout=20.0, plain=False):
        host, port = host_and_port(address)
        self.socket = socket.create_connection((host, port), timeout=timeout)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if TLS and not plain:
            self.socket = TLS.wrap_socket(self.socket, server_hostname=host if "COMPAT_TLS" in os.environ else "localhost")
        self.address, self.buffer = address, b""

    def close(self, reader=None):
        """`reader` is a thread that reads from the connection. It must end before another connection can get the descriptor."""
        try:
            self.socket.shutdown(socket.SHUT_RDWR)
        except OSError:
            pass
        if reader:
            reader.join(5)
        # OpenSSL in a reading thread would go on with the descriptor when it is the next connection's: that one goes with its last user.
        if not isinstance(self.socket, ssl.SSLSocket):
            self.socket.close()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def send_raw(self, data):
        self.socket.sendall(data)

    def send(self, method, path, headers=(), body=None):
        self.send_raw(encode_request(method, path, headers, body, self.address))

    def _fill(self):
        data = self.socket.recv(65536)
        if not data:
            raise EOFError(f"connection closed with {self.buffer[:200]!r} unread")
        self.buffer += data

    def line(self):
        while b"\r\n" not in self.buffer:
            self._fill()
        line, self.buffer = self.buffer.split(b"\r\n", 1)
        return line

    def exactly(self, count):
        data, self.buffer = self.buffer[:count], self.buffer[count:]
        parts, missing = [data], count - len(data)
        while missing:
            data = self.socket.recv(min(missing, 1 << 20))
            if not data:
                raise EOFError(f"connection closed, {missing} of {count} bytes missing")
            parts.append(data)
            missing -= len(data)
        return b"".join(parts)

    def head(self):
        """Status line and headers of the next answer; the body stays unread."""
        version, _, rest = self.line().decode("latin-1").partition(" ")
        status, _, reason = rest.partition(" ")
        headers = []
        while True:
            line = self.line().decode("latin-1")
            if not line:
                return Response(int(status), reason, headers, b"", version)
            name, _, value = line.partition(":")
            headers.append((name, value.strip()))

    def chunk(self):
        """The next chunk of a chunked body; empty at its end."""
        size = int(self.line().split(b";")[0], 16)
        data = self.exactly(size)
        self.line()
        return data

    def receive(self):
        response = self.head()
        if (response.header("Transfer-Encoding") or "").lower() == "chunked":
            while True:
                data = self.chunk()
                if not data:
                    break
                response.body += data
        elif response.header("Content-Length") is not None:
            response.body = self.exactly(int(response.header("Content-Length")))
        return response


def credentials_for(address: str, path: str) -> str:
    if path.endswith("/api/v1/scheduler"):
        return FRAMEWORK_CREDENTIALS or CREDENTIALS
    if address == os.environ.get("COMPAT_AGENT_ADDRESS"):
        return AGENT_CREDENTIALS or CREDENTIALS
    return CREDENTIALS


def encode_request(method, path, headers=(), body=None, address=""):
    """The bytes of a request; Host, Content-Length and Authorization are added unless given."""
    if READ_ONLY and not only_reads(method, path, body):
        import pytest
        pytest.skip("--read-only")
    headers = list(headers.items() if isinstance(headers, dict) else headers)
    names = {n.lower() for n, _ in headers}
    if "host" not in names:
        headers.insert(0, ("Host", "localhost"))
    if (credentials := credentials_for(address, path)) and "authorization" not in names:
        headers.append(("Authorization", f"Basic {base64.b64encode(credentials.encode()).decode()}"))
    if body is not None and not names & {"content-length", "transfer-encoding"}:
        headers.append(("Content-Length", str(len(body))))
    head = f"{method} {path} HTTP/1.1\r\n" + "".join(f"{n}: {v}\r\n" for n, v in headers) + "\r\n"
    return head.encode("latin-1") + (body or b"")


def request(address, method, path, headers=(), body=None, timeout=20.0):
    """One request over its own connection."""
    if isinstance(body, str):
        body = body.encode()
    with Connection(address, timeout) as connection:
        connection.send(method, path, headers, body)
        return connection.receive()


def get(address, path, headers=()):
    return request(address, "GET", path, headers)


def get_plain(address, path):
    """From a server that has no TLS even if the cluster has, such as a task."""
    with Connection(address, plain=True) as connection:
        connection.send("GET", path)
        return connection.receive()


def get_json(address, path):
    """The JSON of a GET that must be answered with 200."""
    response = get(address, path)
    if response.status in (404, 503):
        raise NotReady(f"GET {path}: {response}")
    assert response.status == 200, f"GET {path}: {response}"
    return response.json()


def post_json(address, path, message, headers=()):
    """POST of a JSON body with the content type of Mesos's v1 calls."""
    headers = list(headers.items() if isinstance(headers, dict) else headers)
    return request(address, "POST", path, [("Content-Type", "application/json"), ("Accept", "application/json")] + headers,
                   json.dumps(message).encode())


class RecordStream:
    """A RecordIO body (`<decimal length>\\n<bytes>`) over chunked transfer."""

    def __init__(self, connection):
        self.connection, self.data = connection, b""

    def next(self):
        """The next record; None when the stream ended after whole records."""
        while True:
            head, separator, rest = self.data.partition(b"\n")
            if separator:
                assert head.isdigit(), f"record header {head[:40]!r} is not a decimal length"
                if len(rest) >= int(head):
                    self.data = rest[int(head):]
                    return rest[:int(head)]
            chunk = self.connection.chunk()
            if not chunk:
                assert not self.data, f"stream ended inside a record: {self.data[:100]!r}"
                return None
            self.data += chunk
