"""This machine's PostgreSQL in an image that is used like the official one, and a client."""

import contextlib
import shutil
import socket
import struct
import subprocess
import tarfile
import threading
from pathlib import Path
from typing import Any

from harness import dockerd, images

SERVER = max(Path("/usr/lib/postgresql").glob("*/bin/postgres"), default=None)
DATA = "/var/lib/postgresql/data"

#: Every process of a server inherits the lock, so a second server finds it taken.
ENTRYPOINT = """#!/bin/sh
set -e
password=${POSTGRES_PASSWORD:-$(cat "$POSTGRES_PASSWORD_FILE")}
mkdir -p $PGDATA
exec 9<$PGDATA
flock -n 9 || { touch $PGDATA/second-server; exit 1; }

chown 999:999 $PGDATA
chmod 700 $PGDATA
drop="/usr/bin/setpriv --reuid=999 --regid=999 --clear-groups"
if [ ! -s $PGDATA/PG_VERSION ]; then
    echo "$password" >/password
    chmod 644 /password
    $drop initdb --no-sync --no-locale --wal-segsize=1 --auth=password --pwfile=/password
    echo 'host all all all password' >>$PGDATA/pg_hba.conf
fi
exec $drop "$@" -h '*' -k '' -B 256 -c jit=off
"""


def files_of_image() -> set[Path]:
    assert SERVER
    version = SERVER.parents[1]
    programs = [SERVER, SERVER.with_name("initdb"), SERVER.with_name("pg_dump")]
    programs += [Path(str(shutil.which(name))) for name in ("flock", "setpriv")]
    linked = subprocess.check_output(["ldd", *programs], text=True).split()
    libraries = [Path(word) for word in linked if word.startswith("/") and word[-1] != ":"]

    shared = Path("/usr/share/postgresql", version.name)
    patterns = ["*", "timezonesets/*", "tsearch_data/*", "extension/plpgsql*"]
    data = [path for pattern in patterns for path in shared.glob(pattern) if path.is_file()]
    modules = [version / "lib" / name for name in ("plpgsql.so", "dict_snowball.so")]
    return {*programs, *libraries, *data, *modules, *map(Path, (dockerd.BUSYBOX, dockerd.LIBRARY_CACHE))}


def make_image(directory: Path) -> None:
    """Writes postgres.tar, and loads it into Docker as postgres:17."""
    assert SERVER
    contents = {str(path)[1:]: path.read_bytes() for path in files_of_image()}
    contents["entrypoint"] = ENTRYPOINT.encode()
    contents["etc/passwd"] = b"root:x:0:0::/:/bin/sh\npostgres:x:999:999::/:/bin/sh\n"

    entries: list[Any] = [(path, tarfile.REGTYPE, data) for path, data in contents.items()]
    tools = ("sh", "cat", "mkdir", "chown", "chmod", "touch", "mv", "date")
    entries += [(f"bin/{name}", tarfile.SYMTYPE, "busybox") for name in tools]
    entries += [(path, tarfile.DIRTYPE, None) for path in ("usr/share/zoneinfo", DATA[1:])]

    config = {
        "Env": [f"PATH={SERVER.parent}:/usr/bin:/bin", f"PGDATA={DATA}", "TZ=GMT", "LC_ALL=C"],
        "Entrypoint": ["/entrypoint"],
        "Cmd": ["postgres"],
        "Volumes": {DATA: {}},
    }
    images.forge(directory, "postgres", *entries, config=config)

    with tarfile.open(directory / "postgres.tar") as archive:
        layer = archive.extractfile(next(one for one in archive if one.name.endswith("layer.tar")))
        assert layer
        (directory / "layer.tar").write_bytes(layer.read())
    changes = [f"ENV {' '.join(config['Env'])}", 'ENTRYPOINT ["/entrypoint"]', 'CMD ["postgres"]']
    changes.append(f"VOLUME {DATA}")
    options = [f"--change={change}" for change in changes]
    dockerd.docker("import", *options, str(directory / "layer.tar"), "postgres:17")


def query(port: int, password: str, text: str) -> list[str]:
    """Returns the result's only column, once the server has committed."""

    def message(kind: bytes, body: bytes) -> bytes:
        return kind + struct.pack("!I", len(body) + 4) + body

    start = message(b"", struct.pack("!HH", 3, 0) + b"user\0postgres\0\0")
    request = start + message(b"p", f"{password}\0".encode()) + message(b"Q", f"{text}\0".encode())
    with socket.create_connection(("127.0.0.1", port), 60) as connection:
        connection.sendall(request)
        stream = connection.makefile("rb")
        rows, ready = [], 0
        while len(header := stream.read(5)) == 5:
            kind, length = struct.unpack("!cI", header)
            body = stream.read(length - 4)
            if kind == b"E":
                raise ConnectionError(body.replace(b"\0", b" ").decode())
            if kind == b"D":
                rows.append(body[6:].decode())

            # The server is ready once after the login, and once after the query.
            ready += kind == b"Z"
            if ready == 2:
                return rows
    raise ConnectionError("the server has closed the connection")


class Writer:
    """Inserts one number after the other, through any outage, and records the committed ones."""

    def __init__(self, port: int, password: str) -> None:
        self.port, self.password = port, password
        self.committed: list[int] = []
        self.stopped = threading.Event()
        self.thread = threading.Thread(target=self._run, daemon=True)

    def __enter__(self) -> "Writer":
        self.thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stopped.set()
        self.thread.join()

    def _run(self) -> None:
        number = 0
        while not self.stopped.wait(0.3):
            number += 1
            with contextlib.suppress(OSError):
                query(self.port, self.password, f"INSERT INTO numbers VALUES ({number})")
                self.committed.append(number)

    def lost(self) -> set[int]:
        committed = set(self.committed)
        rows = query(self.port, self.password, "SELECT number FROM numbers")
        return committed - set(map(int, rows))
