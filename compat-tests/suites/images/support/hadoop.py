"""A Hadoop installation with an empty file system: a real HDFS, or a script that imitates the client."""

import contextlib
import dataclasses
import os
import pathlib
import subprocess
from collections.abc import Iterator

from harness import jvm_packages
from harness.cluster import REPOSITORY, Daemon
from harness.ports import free_port

ARTIFACTS = [f"org.apache.hadoop:hadoop-client-{part}:3.3.6" for part in ("minicluster", "api", "runtime")]
ARTIFACTS += ["ch.qos.reload4j:reload4j:1.2.22", "org.mockito:mockito-core:2.28.2"]  # the servers need them, but do not declare them
JAVA = "java -Xmx512m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC"

# Maven has the client's classes, but not the script that starts them.
CLIENT = """#!/bin/sh
[ "$1" = fs ] || exec {java} org.apache.hadoop.util.VersionInfo
shift
exec {java} org.apache.hadoop.fs.FsShell "$@"
"""
CORE_SITE = "<configuration><property><name>fs.defaultFS</name><value>hdfs://{address}</value></property></configuration>"

IMITATION = """#!/bin/sh
[ "$1" = fs ] || exit 0
at() {{ echo "{root}${{1#hdfs://{address}}}"; }}
case $2 in
  -test) test -e "$(at "$4")" ;;
  -mkdir) mkdir -p "$(at "$4")" ;;
  -rm) rm "$(at "$3")" ;;
  -copyFromLocal) test ! -e "$(at "$4")" && cp "$3" "$(at "$4")" ;;
  -copyToLocal) LC_ALL=C cp "$(at "$3")" "$4" ;;
  *) exit 255 ;;
esac
"""


@dataclasses.dataclass
class Hadoop:
    home: pathlib.Path
    address: str

    @property
    def client(self) -> pathlib.Path:
        return self.home / "bin/hadoop"

    def install(self, script: str) -> None:
        self.client.parent.mkdir()
        self.client.write_text(script)
        self.client.chmod(0o755)

    def fs(self, *arguments: object) -> None:
        subprocess.run([self.client, "fs", *map(str, arguments)], check=True, timeout=120)


@contextlib.contextmanager
def imitation(home: pathlib.Path) -> Iterator[Hadoop]:
    hadoop = Hadoop(home, "names.invalid:9000")
    hadoop.install(IMITATION.format(root=home / "files", address=hadoop.address))
    yield hadoop


@contextlib.contextmanager
def real(home: pathlib.Path) -> Iterator[Hadoop]:
    """A name node and a data node on the loopback address."""
    jars = jvm_packages.maven(*ARTIFACTS)
    server = Daemon("hdfs", free_port())
    hadoop = Hadoop(home, server.address)
    hadoop.install(CLIENT.format(java=f"{JAVA} -cp '{home}:{jars}/*'"))
    (home / "core-site.xml").write_text(CORE_SITE.format(address=server.address))
    program = REPOSITORY / "compat-tests/programs/SmallHdfs.java"
    try:
        server.spawn([*JAVA.split(), "-cp", f"{jars}/*", program, str(server.port)], dict(os.environ), cwd=server.directory)
        server.until_up(lambda: "HDFS is ready" in server.log(), 240, "serves")
        yield hadoop
    finally:
        server.kill()
        server.remove()
