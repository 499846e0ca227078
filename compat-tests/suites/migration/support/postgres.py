"""This machine's PostgreSQL as an image, and a client that records every acknowledged row."""

import pathlib
import pwd
import shutil
import socket
import struct
import subprocess
import tarfile
import tempfile
import threading

from harness import dockerd, images

SERVER = max(pathlib.Path("/usr/lib/postgresql").glob("*/bin/postgres"), default=None)
USER = pwd.getpwnam("nobody")
IMAGE = "postgres"
#: An initialized data directory, at this path on the machines and in the image. `initdb` takes much longer than unpacking it.
TEMPLATE = "/srv/template.tar"
SETTINGS = """listen_addresses = '*'
unix_socket_directories = ''
shared_buffers = 2MB
max_connections = 10
autovacuum = off
jit = off
restart_after_crash = off
"""


def make_files(directory: pathlib.Path) -> None:
    """Writes template.tar, and the image as postgres.tar."""
    assert SERVER
    template = directory / "template.tar"
    with tempfile.TemporaryDirectory(dir="/tmp") as parent:
        shutil.chown(parent, USER.pw_uid)
        initdb = [str(SERVER.with_name("initdb")), "--no-sync", "--no-locale", "--wal-segsize=1", "--auth=trust", "db"]
        subprocess.run(initdb, cwd=parent, user=USER.pw_uid, env={"TZ": "GMT"}, check=True, stdout=subprocess.DEVNULL)
        pathlib.Path(parent, "db/postgresql.conf").write_text(SETTINGS)
        pathlib.Path(parent, "db/pg_hba.conf").write_text("host all all all trust\n")
        subprocess.run(["tar", "-C", parent, "-cf", template, "db"], check=True)

    libraries = [word for word in subprocess.check_output(["ldd", SERVER], text=True).split() if word.startswith("/")]
    version = SERVER.parents[1]
    needed = [str(SERVER), *libraries, f"{version}/lib/plpgsql.so", f"/usr/share/postgresql/{version.name}/timezonesets/Default"]
    needed += [dockerd.BUSYBOX, dockerd.LIBRARY_CACHE, "/etc/passwd", "/etc/group"]
    files = {path: pathlib.Path(path).read_bytes() for path in needed} | {TEMPLATE: template.read_bytes()}
    entries: list[tuple[str, bytes, object]] = [(path[1:], tarfile.REGTYPE, content) for path, content in files.items()]
    entries += [(f"bin/{name}", tarfile.SYMTYPE, "busybox") for name in ("sh", "tar")]
    entries.append(("usr/share/zoneinfo", tarfile.DIRTYPE, None))
    images.forge(directory, IMAGE, *entries)


def command(port: int, is_new: bool) -> str:
    """Runs a server on the volume `data`. As is usual, it gets an absolute path."""
    unpack = f"tar -C $MESOS_SANDBOX/data -xf {TEMPLATE} && " if is_new else ""
    return f"{unpack}LC_ALL=C exec {SERVER} -D $MESOS_SANDBOX/data/db -p {port}"


class Session:
    """One connection. It is never reopened, so it fails if the server restarts."""

    def __init__(self, address: str, port: int) -> None:
        with socket.create_connection((address, port), 5) as connection:
            connection.settimeout(300)
            self.stream = connection.makefile("rwb")
        self.lock = threading.Lock()
        self.exchange(b"", struct.pack("!HH", 3, 0) + f"user\0{USER.pw_name}\0database\0postgres\0\0".encode())

    def query(self, text: str) -> list[str]:
        """Returns the result's only column, once the server has committed."""
        with self.lock:
            return self.exchange(b"Q", text.encode() + b"\0")

    def exchange(self, kind: bytes, body: bytes) -> list[str]:
        self.stream.write(kind + struct.pack("!I", len(body) + 4) + body)
        self.stream.flush()
        rows = []
        while header := self.stream.read(5):
            kind, length = struct.unpack("!cI", header)
            body = self.stream.read(length - 4)
            if kind == b"E":
                raise ConnectionError(body.replace(b"\0", b" ").decode())
            if kind == b"D":
                rows.append(body[6:].decode())
            if kind == b"Z":
                return rows
        raise ConnectionError("the server has closed the connection")

    def close(self) -> None:
        self.stream.close()


class Writer:
    """Inserts the numbers from 0 on, each in its own transaction. Those below `acknowledged` are committed."""

    def __init__(self, session: Session) -> None:
        self.session = session
        self.acknowledged = 0
        self.error: OSError | None = None
        self.stopping = threading.Event()
        session.query("CREATE TABLE numbers (number integer PRIMARY KEY)")
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def run(self) -> None:
        try:
            while not self.stopping.wait(0.2):
                self.session.query(f"INSERT INTO numbers VALUES ({self.acknowledged})")
                self.acknowledged += 1
        except OSError as error:
            self.error = error

    def checkpoint(self) -> None:
        """Makes the server open files by their absolute paths, as it does every few minutes."""
        try:
            self.session.query("CHECKPOINT")
        except OSError as error:
            self.error = self.error or error

    def stop(self) -> None:
        self.stopping.set()
        self.thread.join()
        self.session.close()
