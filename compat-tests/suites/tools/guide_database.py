"""PostgreSQL, run as the guide to databases says, keeps every committed row through each fault."""
# ruff: noqa: F811

import contextlib
import os
import re
import signal
from pathlib import Path

import pytest

from harness import dockerd, http, zookeeper
from harness.cli import Mesos
from harness.cluster import Cluster
from harness.docker_tasks import daemon  # noqa: F401
from harness.failover import World
from harness.long import long
from harness.procedures import blocks, printed
from harness.secret_tasks import file_resolver
from harness.shown_output import step
from harness.waiting import eventually
from suites.tools.support import container_site, database
from suites.tools.support.container_site import needs_containers, removing_containers

pytestmark = [
    pytest.mark.needs("mesos", "mesos-docker-executor", *Cluster.HELPERS),
    pytest.mark.open_cluster("it starts its own masters and agents"),
    pytest.mark.skipif(not database.SERVER, reason="not installed: postgresql"),
    pytest.mark.skipif(bool(zookeeper.missing()), reason=str(zookeeper.missing())),
    needs_containers,
    long,
]

GUIDE = "guides/database.md"
PORT = 31432
SECONDS = 300
READS = ["GET_STATE", "GET_TASKS", "GET_EXECUTORS", "GET_FRAMEWORKS", "GET_FLAGS"]


class Site(World):
    """Three masters, and the agents node1 and node2. Only node1 has the volume."""

    def __init__(self, daemons, target, directory, stack):
        self.directory, self.target, self.stack = directory, target, stack
        self.hostnames = ["node1", "node2"]
        self.file = directory / "db.toml"
        (directory / "secrets").mkdir()
        super().__init__(daemons, target, "replicated_log", migrates=False)
        self.node = self.agents[0]
        self.mesos = Mesos(directory, self.url)

        database.make_image(directory)
        self.do("password")
        self.password = (directory / "secrets/db/pg/password").read_text()
        self.mesos.environment["PGPASSWORD"] = self.password
        self.do("create")
        self.volume = self.node.work_dir / "volumes/roles/db/pg-data"

    def begin(self, program, kind, **place):
        if program == "agent":
            self.flags["agent"] |= container_site.agent_flags(self.directory, self.hostnames.pop(0))
            self.flags["agent"]["resources"] = "cpus:4;mem:2048;disk:20000;ports:[31000-32000]"
            if kind == "ours":
                self.flags["agent"] |= file_resolver(self.directory / "secrets", "true")
        return super().begin(program, kind, **place)

    def local(self, text):
        """Both agents are on this machine, so `ssh` only chooses a work directory."""
        text = re.sub(r"-h node\d", "-h 127.0.0.1", text)
        text = text.replace("/etc/mesos/secrets", f"{self.directory}/secrets")
        text = text.replace("docker image", f"docker -H unix://{dockerd.SOCKET} image")
        text = text.replace("volume=/var/lib/mesos/", "volume=")
        for number, agent in enumerate(self.agents, 1):
            text = text.replace(f"ssh root@node{number}", f"env -C {agent.work_dir}")
        return re.sub(r"db\.(toml|socket|dump)", rf"{self.directory}/\g<0>", text)

    def do(self, *labels):
        for label in labels:
            block = step(GUIDE, label)
            block.check(printed(self.mesos, self.local(block.script)))

    def start(self, definition):
        self.file.write_text(definition)
        command = self.local(step(GUIDE, "start").script).removeprefix("mesos ")
        _, self.sees = self.stack.enter_context(self.mesos.running(command))
        self.wait_for("1/1 healthy")

    def query(self, text):
        return database.query(PORT, self.password, text)

    def create_table(self):
        create = "CREATE TABLE IF NOT EXISTS numbers (number integer)"
        eventually(lambda: self.query(create) == [], SECONDS, interval=0.5)

    def wait_for(self, text):
        def found():
            return text in self.sees("")

        try:
            eventually(found, SECONDS, text, interval=0.5)
        finally:
            print(self.sees(""))

    def definition(self, containerizer):
        text = self.local(blocks(GUIDE, "toml docker")[0])
        if containerizer == "docker":
            return text

        # The agents read the image from an archive, and Apache's has no resolver.
        lines = text.replace("postgres:17", "postgres").splitlines()
        own = blocks(GUIDE, "toml mesos")[0].splitlines()
        if self.target == "upstream":
            own = [own[0], lines[-2], own[2].replace(" }", f", {lines[-1].partition('{')[2]}")]
        return "\n".join(lines[:-4] + own)

    def replica(self):
        (address,) = self.mesos.json("service show db")["addresses"]
        return address["task_id"]

    def servers(self):
        """The processes that work in the volume."""
        found = []
        for process in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                if (process / "cwd").samefile(self.volume):
                    found.append(int(process.name))
        return found

    def postmaster(self):
        def first_process():
            servers = self.servers()
            states = {pid: Path(f"/proc/{pid}/stat").read_text() for pid in servers}
            parents = {pid: int(text.rpartition(")")[2].split()[1]) for pid, text in states.items()}
            return next((pid for pid in servers if pid in parents.values()), None)

        # A session's process can end between two reads.
        return eventually(first_process)

    def endpoints(self):
        for address in (self.leader.address, self.node.address):
            yield http.get(address, "/state").text
            for call in READS:
                yield http.post_json(address, "/api/v1", {"type": call}).text
        yield http.get(self.leader.address, "/tasks").text
        yield http.get(self.node.address, "/containers").text
        yield self.mesos("task logs --all db")


@pytest.fixture
def site(target, daemons, tmp_path):
    with removing_containers(daemons) as take, contextlib.ExitStack() as stack:
        yield Site(take, target, tmp_path, stack)


@pytest.mark.parametrize("containerizer", ["docker", "mesos"])
def test_every_committed_row_survives(site, containerizer):
    definition = site.definition(containerizer)
    site.start(definition)
    site.create_table()
    with pytest.raises(ConnectionError, match="password authentication failed"):
        database.query(PORT, "wrong", "SELECT 1")
    assert not any(site.password in text for text in site.endpoints())
    site.do("check")

    with database.Writer(PORT, site.password) as writer:

        def check(event, replaced):
            """Returns the replica, once it commits rows."""
            goal = len(writer.committed) + 3
            eventually(lambda: len(writer.committed) >= goal, SECONDS, f"rows {event}", 0.5)
            assert writer.lost() == set(), event
            assert not (site.volume / "second-server").exists(), event

            def shown():
                return site.mesos.json("service show db")["addresses"]

            (address,) = eventually(shown, SECONDS, f"a healthy replica {event}", 1)
            assert address["hostname"] == "node1"
            assert (address["task_id"] not in replicas) == replaced, event
            replicas.add(address["task_id"])
            print(f"{len(writer.committed)} committed rows are present {event}")

        replicas = set()
        check("at the start", replaced=True)

        # Apache's master cannot kill a single task.
        if site.target == "ours":
            site.mesos(f"task kill {site.replica()} --yes --wait")
        else:
            os.kill(site.postmaster(), signal.SIGINT)
            site.wait_for(" exited: ")
        check("after a kill", replaced=True)

        # Only the server's first process dies, so its children outlive it.
        os.kill(site.postmaster(), signal.SIGKILL)
        site.wait_for(" failed: ")
        check("after a crash", replaced=True)

        site.file.write_text(definition.replace("512MB", "600MB"))
        site.mesos(site.local("service reload --control db.socket"))
        site.wait_for("Killing the old replica")
        site.mesos("service show db --wait")
        site.wait_for("Update complete")
        check("after an update", replaced=True)

        site.node.restart()
        site.wait_agents()
        check("after a restart of the agent", replaced=False)

        site.mesos("agent drain node1 --yes --wait")
        site.wait_for("Waiting for node1: its agent is drained")
        assert site.running() == [] and site.servers() == []
        site.mesos("agent undrain node1")
        check("after a drain", replaced=True)

        site.next_leader()
        site.wait_for("Connected to the leading master")
        check("after a failover", replaced=False)

    site.do("end")
    eventually(lambda: site.servers() == [], SECONDS)
    assert (site.volume / "PG_VERSION").exists()


@pytest.mark.parametrize("containerizer", ["docker", "mesos"])
def test_a_parent_of_the_images_volume_keeps_the_data_or_is_found_out(site, containerizer):
    site.do("path")
    definition = site.definition(containerizer)
    site.start(definition.replace(f"pg-data:{database.DATA}", "pg-data:/var/lib/postgresql"))

    if containerizer == "mesos" or site.target == "ours":
        assert (site.volume / "data/PG_VERSION").exists()
    else:
        # Apache's agent runs the task, so the guide's check must find no file.
        assert list(site.volume.rglob("PG_VERSION")) == []
    site.do("end")


def test_every_committed_row_survives_a_growth_and_a_move(site):
    site.start(site.definition("docker"))
    site.create_table()
    version = site.replica().partition("-")[0]

    with database.Writer(PORT, site.password) as writer:

        def check(hostname):
            goal = len(writer.committed) + 3
            eventually(lambda: len(writer.committed) >= goal, SECONDS, "more rows", 0.5)
            assert writer.lost() == set()
            (address,) = site.mesos.json("service show db")["addresses"]
            assert address["hostname"] == hostname
            assert address["task_id"].startswith(version)

        check("node1")
        site.do("stop")
        assert site.servers() == []
        site.do("grow", "resume")
        check("node1")

        site.do("create-new", "stop", "copy", "switch", "resume")
        check("node2")
        assert site.servers() == []
        site.do("release")
        assert "node1" not in site.mesos("reservation list")
        check("node2")
    site.do("end")


def test_a_backup_is_restored_in_place_and_after_the_loss_of_the_host(site):
    site.start(site.definition("docker"))
    site.create_table()
    site.query("INSERT INTO numbers VALUES (1)")
    site.do("backup")
    site.query("UPDATE numbers SET number = 2")
    site.do("restore")
    assert site.query("SELECT number FROM numbers") == ["1"]

    site.node.kill()
    os.kill(site.postmaster(), signal.SIGKILL)
    eventually(lambda: site.servers() == [], SECONDS)
    site.do("gone", "create-new", "switch", "resume", "restore")
    assert site.query("SELECT number FROM numbers") == ["1"]
    assert (site.agents[1].work_dir / "volumes/roles/db/pg-data/PG_VERSION").exists()
    site.do("end")


def test_the_nightly_job_saves_a_dump_that_can_be_restored(site):
    jobs, backups = "guides/jobs.md", site.directory / "backups"
    backups.mkdir()
    job = site.local(blocks(jobs, "toml job")[0]).replace("/srv/backups", str(backups))
    site.start(site.definition("docker"))
    site.create_table()
    site.query("INSERT INTO numbers VALUES (1)")

    site.file.write_text(site.definition("docker") + job)
    printed(site.mesos, site.local(step(jobs, "try-job").script))
    (dump,) = backups.iterdir()
    dump.unlink()

    site.query("INSERT INTO numbers VALUES (2)")
    site.file.write_text(site.file.read_text().replace("30 2 * * *", "* * * * *"))
    site.mesos(site.local("service reload --control db.socket"))
    site.wait_for(") succeeded")
    step(jobs, "list-jobs").check(lambda: site.mesos("service list"))

    site.query("DELETE FROM numbers")
    max(backups.glob("*.dump")).rename(site.directory / "db.dump")
    site.do("restore")
    assert site.query("SELECT number FROM numbers") == ["1", "2"]
