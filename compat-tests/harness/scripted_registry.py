"""A registry of container images that responds as a test says, and the images in it."""

import dataclasses
import hashlib
import http.server
import io
import json
import pathlib
import tarfile
import threading
from collections.abc import Callable, Iterator

from .batch import Json
from .dockerd import BUSYBOX
from .ports import free_port

MANIFEST = "application/vnd.oci.image.manifest.v1+json"
Response = tuple[int, list[tuple[str, str]], bytes | Iterator[bytes]]


@dataclasses.dataclass
class Request:
    path: str
    authorization: str | None
    body: str
    method: str = "GET"
    #: The first byte of the range that it asks for.
    offset: int = 0


def digest(content: bytes) -> str:
    return f"sha256:{hashlib.sha256(content).hexdigest()}"


def layer(files: dict[str, bytes], mode: int = 0o755, attributes: dict[str, str] | None = None) -> bytes:
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size, entry.mode = len(content), mode
            entry.pax_headers = {f"SCHILY.xattr.{key}": value for key, value in (attributes or {}).items()}
            tar.addfile(entry, io.BytesIO(content))
    return archive.getvalue()


def special(name: str, kind: bytes, **attributes: object) -> bytes:
    """A tar entry without content, such as a link or a device. Entries can be joined, and put before a `layer`."""
    entry = tarfile.TarInfo(name)
    entry.type, entry.mode = kind, 0o755
    for key, value in attributes.items():
        setattr(entry, key, value)
    return entry.tobuf()


def programs(*names: str) -> dict[str, bytes]:
    return {name: pathlib.Path(BUSYBOX).read_bytes() for name in names}


def refusal(status: int, message: str, *headers: tuple[str, str]) -> Response:
    return status, list(headers), json.dumps({"errors": [{"code": "DENIED", "message": message}]}).encode()


def ranged(request: Request, blob: bytes, most: int | None = None) -> Response:
    """The requested range of a blob. The connection breaks after `most` bytes."""
    headers = [("Content-Length", str(len(blob) - request.offset))]
    if request.offset:
        headers.append(("Content-Range", f"bytes {request.offset}-{len(blob) - 1}/{len(blob)}"))
    return 206 if request.offset else 200, headers, blob[request.offset :][:most]


def container(name: str, **docker: object) -> Json:
    return {"type": "MESOS", "mesos": {"image": {"type": "DOCKER", "docker": {"name": name, **docker}}}}


class Handler(http.server.BaseHTTPRequestHandler):
    server: "Registry"

    def respond(self) -> None:
        request = Request(self.path, self.headers["Authorization"], self.rfile.read(int(self.headers["Content-Length"] or 0)).decode())
        request.method = self.command
        request.offset = int(self.headers.get("Range", "0").removeprefix("bytes=").partition("-")[0])
        self.server.requests.append(request)
        status, headers, body = self.server.script(request) or self.server.stored(self.path)
        self.send_response(status)
        if isinstance(body, bytes):
            headers = headers if "Content-Length" in dict(headers) else [*headers, ("Content-Length", str(len(body)))]
            body = iter([body])
        for name, value in headers:
            self.send_header(name, value)
        self.end_headers()
        self.wfile.writelines([] if self.command == "HEAD" else body)

    do_GET = do_HEAD = do_POST = respond

    def log_message(self, *_: object) -> None:
        pass


class Registry(http.server.ThreadingHTTPServer):
    """`script` sees each request first; where it returns nothing, what is stored is sent."""

    request_queue_size = 128

    def __init__(self, port: int = 0) -> None:
        super().__init__(("127.0.0.1", port or free_port()), Handler)
        self.address = f"127.0.0.1:{self.server_port}"
        self.requests: list[Request] = []
        self.script: Callable[[Request], Response | None] = lambda _: None
        self.content: dict[str, tuple[str, bytes]] = {"/v2/": ("application/json", b"{}")}
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()

    def stored(self, path: str) -> Response:
        found = self.content.get(path) or self.content.get(path.rpartition("/")[2])
        return (200, [("Content-Type", found[0])], found[1]) if found else refusal(404, "manifest unknown")

    def put(self, content: bytes, kind: str = "application/vnd.oci.image.layer.v1.tar") -> Json:
        """Returns its descriptor."""
        self.content[digest(content)] = kind, content
        return {"mediaType": kind, "digest": digest(content), "size": len(content)}

    def manifest(self, *more: bytes) -> Json:
        """Of an image with a shell and these layers."""
        layers = [layer(programs("bin/sh")), *more]
        config = {"os": "linux", "config": {"Env": ["PATH=/bin"]}, "rootfs": {"type": "layers", "diff_ids": list(map(digest, layers))}}
        described = self.put(json.dumps(config).encode(), "application/vnd.oci.image.config.v1+json")
        return {"schemaVersion": 2, "mediaType": MANIFEST, "config": described, "layers": list(map(self.put, layers))}

    def docker_manifest(self, *more: bytes, **config: object) -> Json:
        """As `manifest`, in Docker's schema 2, which 1.11.0 reads. `config` goes into the image's configuration."""
        kind = "application/vnd.docker"
        described = self.put(json.dumps({"config": {"Env": ["PATH=/bin"], **config}}).encode(), f"{kind}.container.image.v1+json")
        layers = [one | {"mediaType": f"{kind}.image.rootfs.diff.tar.gzip"} for one in self.manifest(*more)["layers"]]
        return {"schemaVersion": 2, "mediaType": f"{kind}.distribution.manifest.v2+json", "config": described, "layers": layers}

    def publish(self, name: str, manifest: Json | None = None) -> str:
        """Returns the whole name."""
        manifest = manifest or self.manifest()
        described = self.put(json.dumps(manifest).encode(), manifest["mediaType"])
        self.content[f"/v2/{name}/manifests/latest"] = self.content[described["digest"]]
        return f"{self.address}/{name}"

    def demand(self, auth: str) -> None:
        """From now on it wants this Basic authorization."""
        challenge = refusal(401, "authentication required", ("WWW-Authenticate", 'Basic realm="compat"'))
        self.script = lambda request: None if request.authorization == f"Basic {auth}" else challenge
