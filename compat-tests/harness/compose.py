"""A machine with Docker, Docker Compose, the project's images and an image of ZooKeeper."""

import contextlib
import pathlib
import shutil
import subprocess
from collections.abc import Iterable, Iterator

from . import machines
from .cluster import CACHE, REPOSITORY
from .shown_output import step
from .zookeeper import ZooKeeper, class_path

GUIDE = "guides/daemons-in-containers.md"
PREFIX = CACHE / "docker-compose"
DOCKERD = """
dockerd --bridge=none --iptables=false --ip6tables=false \
  --default-address-pool=base=10.79.0.0/16,size=24 &>/var/log/dockerd &
until docker info &>/dev/null; do sleep 0.5; done
"""
#: It has the paths and the port of the official image, and this machine's Java and ZooKeeper.
ZOOKEEPER_IMAGE = """
docker load -i {archive}
docker create --name=maker mesos:1.11.0
mkdir -p zookeeper/{{data,datalog}}
printf '%s\\n' dataDir=/data dataLogDir=/datalog clientPort=2181 admin.enableServer=false \
  >zookeeper/zoo.cfg
tar -c -C / {java} usr/share/java $(cd /; echo etc/java*) -C "$PWD/zookeeper" . | docker cp - maker:/
docker commit --change='CMD /{java}/bin/java -Xmx128m -XX:TieredStopAtLevel=1 -cp "{jars}" {main} \
  /zoo.cfg' maker zookeeper:3.9
docker rm maker
"""


def program() -> pathlib.Path:
    """From conda-forge, the first time."""
    found = PREFIX / "bin/docker-compose"
    if not found.exists():
        installer = subprocess.check_output([REPOSITORY / "scripts/packaging/micromamba"], text=True)
        create = ["create", "--yes", "--quiet", "--prefix", str(PREFIX), "--channel=conda-forge"]
        subprocess.run([installer.strip(), *create, "docker-compose"], check=True)
    return found.resolve()


@contextlib.contextmanager
def boot(archive: pathlib.Path, trees: Iterable[pathlib.Path] = ()) -> Iterator[machines.Machine]:
    """The `archive` of the images is in the directory where commands run."""
    compose = program()
    java = pathlib.Path(shutil.which("java") or "java").resolve().parents[1]
    shown = [archive.parent, compose.parent, *trees, *[java] * (not java.is_relative_to("/usr"))]

    with machines.boot("agent1", shown, systemd=False) as machine:
        plugins = "/usr/local/lib/docker/cli-plugins"
        machine.run(f"mkdir -p {plugins}; ln -sf {compose} {plugins}; ln -s '{archive}'\n{DOCKERD}")

        names = {"java": java.relative_to("/"), "jars": class_path(), "main": ZooKeeper.MAIN}
        machine.run(ZOOKEEPER_IMAGE.format(archive=archive.name, **names))
        yield machine


def follow_guide(machine: machines.Machine) -> None:
    """Starts the recipe at the machine's address, and checks it."""
    machine.run(f"export ADDRESS={machine.address}\n{step(GUIDE, 'start').script}")
    machine.run(f"echo ADDRESS={machine.address} >>.env")

    check = step(GUIDE, "check")
    check.check(machine.run(check.script, 600))
