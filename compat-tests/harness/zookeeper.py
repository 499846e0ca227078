"""A real ZooKeeper server (Debian's packages, or another release from Maven Central, run by hand), and masters that elect their leader
in it."""
import contextlib
import os
import pathlib
import shutil
import socket
import subprocess
import threading
import time

from kazoo.client import KazooClient
from kazoo.exceptions import NoNodeError

from . import http
from .cluster import Daemon, OracleAgent, OracleMaster, OurAgent, OurMaster, plain_environment
from .jvm_packages import maven
from .ports import free_port
from .waiting import PATIENCE, eventually, patient

JAR = pathlib.Path(os.environ.get("COMPAT_ZOOKEEPER", "/usr/share/java/zookeeper.jar"))
#: Outlasts the stalls of a busy machine. `delete_nodes` saves the wait for its end.
SESSION = "10secs"


def missing():
    """Why there can be no server here, if so."""
    if not shutil.which("java"):
        return "SKIPPED: no java here (scripts/test --ci installs it)"
    if not JAR.exists():
        return f"SKIPPED: {JAR} absent: install the package zookeeper (scripts/test --ci installs it)"
    return None


def class_path(release=None):
    """Where a release is (None: Debian's); from Maven Central the first time."""
    if release is None:
        return JAR / "*" if JAR.is_dir() else JAR
    jars = maven(f"org.apache.zookeeper:zookeeper:{release}", "io.dropwizard.metrics:metrics-core:4.1.12.1", "org.xerial.snappy:snappy-java:1.1.10.5")
    return f"{jars}/*"


class ZooKeeper(Daemon):
    """A server on loopback with a data directory of its own; `url()` is what programs are given."""
    kind = "zookeeper"

    MAIN = "org.apache.zookeeper.server.ZooKeeperServerMain"

    def __init__(self, port=None, directory=None, more="", release=None):
        super().__init__("zookeeper", port or free_port(), directory)
        self.more, self.class_path = more, class_path(release)

    def start(self, wait=True):
        (self.directory / "data").mkdir(exist_ok=True)
        (self.directory / "zoo.cfg").write_text(
            f"tickTime=200\ndataDir={self.directory / 'data'}\nclientPort={self.port}\nclientPortAddress=127.0.0.1\n"
            "admin.enableServer=false\nmaxClientCnxns=0\nminSessionTimeout=400\nmaxSessionTimeout=60000\n"
            f"4lw.commands.whitelist=*\nforceSync=no\n{self.more}")  # On a busy disk, a sync would delay the answers to pings.
        self.spawn(["java", "-Xmx128m", "-XX:TieredStopAtLevel=1", "-cp", self.class_path, self.MAIN, self.directory / "zoo.cfg"],
                   plain_environment(), cwd=self.directory)
        if wait:
            self.wait_ready()
        return self

    def wait_ready(self):
        self.until(lambda: "Mode: " in self.word("srvr"), 60, "serves")

    def word(self, word):
        """The answer to a four-letter word."""
        with socket.create_connection(("127.0.0.1", self.port), 2) as s:
            s.sendall(word.encode())
            answer = b""
            while chunk := s.recv(4096):
                answer += chunk
        return answer.decode()

    def url(self, path="/mesos", credentials=None):
        return f"zk://{credentials + '@' if credentials else ''}{self.address}{path}"

    def client(self, credentials=None):
        client = KazooClient(self.address, timeout=10, auth_data=[("digest", credentials)] if credentials else None)
        client.start(PATIENCE)
        return client


class Ensemble:
    """Three servers, of which two suffice."""

    def __init__(self):
        ports = [(free_port(), free_port()) for _ in range(3)]
        lines = "".join(f"server.{n}=127.0.0.1:{a}:{b}\n" for n, (a, b) in enumerate(ports, 1))
        self.servers = [Peer(more=f"initLimit=50\nsyncLimit=25\n{lines}") for _ in ports]
        for number, server in enumerate(self.servers, 1):
            (server.directory / "data").mkdir()
            (server.directory / "data/myid").write_text(str(number))

    def start(self):
        for server in self.servers:
            server.start(wait=False)
        for server in self.servers:
            server.wait_ready()
        return self

    def url(self, path="/mesos"):
        return f"zk://{','.join(s.address for s in self.servers)}{path}"


class Peer(ZooKeeper):
    """One of an ensemble."""
    MAIN = "org.apache.zookeeper.server.quorum.QuorumPeerMain"


class closing:
    """A kazoo client that ends with the block."""

    def __init__(self, client):
        self.client = client

    def __enter__(self):
        return self.client

    def __exit__(self, *_):
        self.client.stop()
        self.client.close()


class Candidate:
    """A master that takes part in an election; it is started when it answers, whoever leads."""

    def start(self, wait=True):
        self.launch()
        if wait:
            self.until(lambda: http.get(self.address, "/health").status == 200, 40, "answers /health")
        return self

    def leads(self):
        return self.alive() and http.get(self.address, "/state").status == 200

    def wait_leads(self, seconds=20):
        self.until(self.leads, seconds, "leads")
        return self

    def points_to(self):
        """Where /redirect leads."""
        answer = http.get(self.address, "/redirect")
        return answer.header("Location") if answer.status == 307 else None

    def wait_ended(self, seconds=20):
        seconds = patient(seconds)
        try:
            return self.process.wait(seconds)
        except subprocess.TimeoutExpired:
            raise AssertionError(f"{self.name} did not end within {seconds} s:\n{self.log()[-3000:]}") from None


class ElectedMaster(Candidate, OurMaster):
    """One of ours, with its directory where a genuine one has it."""

    @property
    def work_dir(self):
        return self.directory / "work/master"

    def __init__(self, zk, flags=None, **more):
        super().__init__(dict(dict(zk=zk, zk_session_timeout=SESSION), **(flags or {})), **more)

    def launch(self):
        flags = dict(dict(registry="in_memory", hostname="localhost", ip="127.0.0.1", port=self.port, work_dir=self.work_dir), **self.flags)
        return self.spawn([self.program] + [f"--{k}={v}" for k, v in flags.items()],
                          dict(plain_environment(), **self.extra), cwd=self.directory)


class GenuineMaster(Candidate, OracleMaster):
    """One of Apache Mesos."""

    def __init__(self, zk, flags=None, **more):
        super().__init__(flags=dict(dict(registry="in_memory", zk=zk, zk_session_timeout=SESSION, quorum=1), **(flags or {})), **more)


class FollowingAgent(OurAgent):
    """One of ours, with its directories where a genuine one has them."""

    def __init__(self, master, flags=None, **more):
        super().__init__(master, flags, **more)
        self.flags.setdefault("runtime_dir", self.directory / "work/agents/0/run")

    @property
    def work_dir(self):
        return self.directory / "work/agents/0/work"


#: Masters that elect a leader and agents that follow it, by target.
MASTERS = {"upstream": GenuineMaster, "ours": ElectedMaster}
AGENTS = {"upstream": OracleAgent, "ours": FollowingAgent}


class Proxy:
    """Forwards connections to a server until told otherwise: `cut()` silences it both ways, `heal()` ends that. Everything takes
    `delay` seconds longer. The answer to a request that contains `losing` is lost, and with it the connection, once.
    `change` is applied to what passes, piece by piece. While `stuck`, servers confirm sessions and say nothing else, as one does whose disk
    stands still."""

    def __init__(self, to, delay=0.0, losing=None, change=lambda data: data):
        self.to, self.delay, self.losing, self.change = to, delay, losing, change
        self.open, self.silent, self.lost, self.stuck = [], False, None, False
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self._accept, daemon=True).start()

    def url(self, path="/mesos"):
        return f"zk://127.0.0.1:{self.port}{path}"

    def _accept(self):
        while True:
            try:
                near, _ = self.listener.accept()
            except OSError:
                return
            if self.silent:
                self.open.append(near)
                continue
            try:
                far = socket.create_connection(("127.0.0.1", self.to), 5)
                far.settimeout(None)
            except OSError:
                near.close()
                continue
            self.open += [near, far]
            for ends in ((near, far, False), (far, near, True)):
                threading.Thread(target=self._copy, args=ends, daemon=True).start()

    def _copy(self, a, b, answers):
        confirmed = False
        try:
            while data := a.recv(65536):
                if answers and confirmed and self.stuck:
                    continue
                confirmed = True
                while self.silent:
                    time.sleep(0.02)
                time.sleep(self.delay)
                if b is self.lost:
                    break
                if self.losing and self.losing in data:
                    self.losing, self.lost = None, a
                b.sendall(self.change(data))
        except OSError:
            pass
        for s in (a, b):
            wake_and_close(s)

    def cut(self):
        """From now on nothing passes; connections stay open."""
        self.silent = True

    def heal(self):
        """What was cut is closed; new connections pass."""
        for s in self.open:
            wake_and_close(s)
        self.open, self.silent = [], False

    def close(self):
        wake_and_close(self.listener)
        self.heal()


def wake_and_close(s: socket.socket) -> None:
    """close() alone leaves other threads blocked on the descriptor. After a signal, the kernel
    restarts their call, on whichever socket of a later test has that number by then."""
    try:
        s.shutdown(socket.SHUT_RDWR)
    except OSError:
        pass
    s.close()


def nodes(client, path="/mesos"):
    """The children with a number, oldest first: (name, data, stat)."""
    found = []
    try:
        for child in client.get_children(path):
            if child.rpartition("_")[2].isdigit():
                data, stat = client.get(f"{path}/{child}")
                found.append((child, data.decode(errors="replace"), stat))
    except NoNodeError:
        return []
    return sorted(found, key=lambda node: int(node[0].rpartition("_")[2]))


def wait_nodes(client, count, path="/mesos", seconds=20):
    return eventually(lambda: found if len(found := nodes(client, path)) == count else None, seconds, f"{count} members at {path}")


def delete_nodes(zookeeper, path, *masters):
    """Does what ZooKeeper does when the sessions of these dead masters expire."""
    with closing(zookeeper.client()) as client:
        for group in (f"{path}/log_replicas", path):
            for name in client.get_children(group) if client.exists(group) else ():
                with contextlib.suppress(NoNodeError):
                    if any(master.address.encode() in (client.get(f"{group}/{name}")[0] or b"") for master in masters):
                        client.delete(f"{group}/{name}")
