"""Debian's servers: the files that each needs, and a client that writes and reads rows."""

import abc
import json
import os.path
import pathlib
import subprocess

from harness import http

VERSIONS = pathlib.Path("/usr/lib/postgresql")
POSTGRES = max(VERSIONS.glob("*/bin"), default=VERSIONS / "none/bin")
PATH = f"{POSTGRES}:/usr/sbin:/usr/bin:/bin"


class Refused(OSError):
    """The server does not listen, or has rejected the request."""


def ask(*command: object) -> list[str]:
    client = subprocess.run(list(map(str, command)), capture_output=True, text=True, timeout=180)
    if client.returncode:
        raise Refused(client.stderr)
    return client.stdout.split()


class Server(abc.ABC):
    #: Also that of its entrypoint and its image.
    name: str
    package: str
    #: The image's VOLUME.
    data: str
    user: str
    #: The first one is the server.
    programs: tuple[str, ...]
    trees: tuple[str, ...] = ()

    def __init__(self, port: int) -> None:
        self.port = port

    @abc.abstractmethod
    def release(self) -> str:
        """The version of the image, as the running server knows it."""

    @abc.abstractmethod
    def add(self, row: str) -> None:
        """Returns when the server has acknowledged the row."""

    @abc.abstractmethod
    def rows(self) -> list[str]: ...


class Postgres(Server):
    name, package, user = "postgres", "postgresql", "postgres"
    data = "/var/lib/postgresql/data"
    programs = (
        *(f"{POSTGRES}/{name}" for name in ("postgres", "initdb")),
        *(f"{POSTGRES.parent}/lib/{name}.so" for name in ("plpgsql", "dict_snowball")),
    )
    trees = (f"/usr/share/postgresql/{POSTGRES.parent.name}", "/usr/share/zoneinfo")

    def sql(self, statements: str) -> list[str]:
        address = f"postgresql://postgres@127.0.0.1:{self.port}"
        return ask(POSTGRES / "psql", "-XAtq", "-c", statements, address)

    def release(self) -> str:
        return self.sql("SHOW cluster_name")[0]

    def add(self, row: str) -> None:
        self.sql(f"CREATE TABLE IF NOT EXISTS log (name text); INSERT INTO log VALUES ('{row}')")
        # The server then opens files by their paths, as it does every few minutes.
        self.sql("CHECKPOINT")

    def rows(self) -> list[str]:
        return self.sql("SELECT name FROM log")


class MariaDb(Server):
    name, package, user = "mariadb", "mariadb-server", "mysql"
    data = "/var/lib/mysql"
    programs = (
        "/usr/sbin/mariadbd",
        *(f"/usr/bin/{name}" for name in ("mariadb-install-db", "my_print_defaults", "resolveip")),
    )
    # Debian 13 has renamed the directory.
    trees = tuple(filter(os.path.isdir, ("/usr/share/mysql", "/usr/share/mariadb")))

    def sql(self, statements: str) -> list[str]:
        address = ["--host=127.0.0.1", f"--port={self.port}", "--user=root"]
        return ask("mariadb", "--no-defaults", *address, "-BN", "-e", statements)

    def release(self) -> str:
        return self.sql("SELECT @@report_host")[0]

    def add(self, row: str) -> None:
        # A table for each row makes the server create files.
        self.sql(f"CREATE TABLE test.`{row}` AS SELECT '{row}' AS name")

    def rows(self) -> list[str]:
        tables = self.sql("SHOW TABLES FROM test")
        return self.sql(";".join(f"SELECT name FROM test.`{table}`" for table in tables))


class Redis(Server):
    name, package, user = "redis", "redis-server", "redis"
    data = "/data"
    programs = ("/usr/bin/redis-server",)

    def call(self, *words: str) -> list[str]:
        return ask("redis-cli", "-e", "-h", "127.0.0.1", "-p", self.port, *words)

    def release(self) -> str:
        return self.call("CONFIG", "GET", "syslog-ident")[1]

    def add(self, row: str) -> None:
        self.call("RPUSH", "log", row)

    def rows(self) -> list[str]:
        return self.call("LRANGE", "log", "0", "-1")


class Nginx(Server):
    name, package, user = "nginx", "nginx", "www-data"
    data = "/srv/www"
    programs = ("/usr/sbin/nginx",)

    def request(self, method: str, path: str, body: bytes | None = None) -> str:
        with http.Connection(f"127.0.0.1:{self.port}", plain=True) as connection:
            connection.send(method, path, (), body)
            response = connection.receive()
        if response.status >= 300:
            raise Refused(response)
        return response.text

    def release(self) -> str:
        return self.request("GET", "/release").strip()

    def add(self, row: str) -> None:
        self.request("PUT", f"/rows/{row}", row.encode())

    def rows(self) -> list[str]:
        files = json.loads(self.request("GET", "/rows/"))
        return [self.request("GET", f"/rows/{file['name']}") for file in files]


SERVERS: list[type[Server]] = [Postgres, MariaDb, Redis, Nginx]


def why_not() -> str | None:
    missing = [one.package for one in SERVERS if not pathlib.Path(one.programs[0]).exists()]
    return f"not installed: {', '.join(missing)}" if missing else None
