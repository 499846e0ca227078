"""`mesos volume grow` keeps a volume's data, and leaves no reservation behind if it fails."""

import json
import signal
import subprocess

import pytest

from harness import http, privileges, small_disks
from harness.cli import Mesos
from harness.cluster import Cluster
from harness.long import long
from harness.secured import OPERATOR, with_principal
from harness.waiting import eventually

pytestmark = pytest.mark.needs("mesos", *Cluster.HELPERS)

CREATE = "volume create pg --agent node1 --role db --size 10"
GROW = "volume grow pg --size 50"
PINNED = "--role db --on node1 -v pg:data"
OWN = "mesos.volume=pg"
STATIC = {"type": "STATIC", "role": "db"}
DYNAMIC = {"type": "DYNAMIC", "role": "db"}
LABELED = DYNAMIC | {"labels": {"labels": [{"key": "mesos.volume", "value": "pg"}]}}


def disk(megabytes, *reservations, **info):
    resource = {"name": "disk", "type": "SCALAR", "scalar": {"value": megabytes}}
    return resource | {"reservations": list(reservations)} | ({"disk": info} if info else {})


class Site:
    """The agent node1. `rows` is a file in the volume `pg`, if that is on the root disk."""

    def __init__(self, node, directory):
        self.node, self.mesos = node, Mesos(directory, node.master.address)
        self.rows = node.agent.work_dir / "volumes/roles/db/pg/rows"

    def call(self, kind, **arguments):
        arguments["agent_id"] = {"value": self.node.agent_id}
        call = with_principal({"type": kind, kind.lower(): arguments}, OPERATOR)
        response = http.post_json(self.node.master.address, "/api/v1", call)
        assert response.status == 202, response.text

    def create(self):
        self.mesos(CREATE)
        self.rows.write_text("kept")

    def create_by_hand(self, volume):
        persistence = {"persistence": {"id": "pg"}}
        volume["disk"] = volume.get("disk", {}) | persistence
        volume["disk"]["volume"] = {"container_path": "data", "mode": "RW"}
        self.call("CREATE_VOLUMES", volumes=[volume])
        eventually(lambda: self.mesos.json("volume list"))

    def reserved(self):
        listed = self.mesos.json("reservation list")
        return sorted((one["amount"], one["volume"] or "", *one["labels"]) for one in listed)

    def agents_sizes(self):
        listed = self.node.agent.state()["reserved_resources_full"]["db"]
        return [one["scalar"]["value"] for one in listed if "persistence" in one.get("disk", {})]

    def pending(self):
        response = http.post_json(self.node.master.address, "/api/v1", {"type": "GET_OPERATIONS"})
        operations = response.json()["get_operations"].get("operations", [])
        return [one["info"]["type"] for one in operations]


@pytest.fixture
def start(target, start_cluster, tmp_path):
    def site(master_flags=None, resources="cpus:2;mem:1024;disk:1000", **flags):
        # A frozen agent misses no ping, however slow the test's machine is.
        master_flags = {"agent_ping_timeout": "10mins"} | (master_flags or {})
        node = start_cluster(target, master_flags, hostname="node1", resources=resources, **flags)
        return Site(node, tmp_path)

    return site


def test_a_grown_volume_keeps_its_data_and_its_size_through_a_restart_of_the_agent(start):
    site = start()
    site.call("RESERVE_RESOURCES", resources=[disk(500, DYNAMIC)])
    site.create()

    for outcome in ("now", "already"):
        assert site.mesos(GROW) == f"Volume 'pg' on node1 {outcome} has 50 MB.\n"
        assert site.agents_sizes() == [50]
        assert site.reserved() == [("50", "pg", OWN), ("500", "")]

    site.node.restart_agent()
    assert site.mesos(f"run {PINNED} -- cat data/rows") == "kept"
    assert site.agents_sizes() == [50]


@pytest.mark.parametrize("left", [15, 40])
def test_an_interrupted_growth_is_completed_without_spare_disk(start, left):
    site = start()
    site.create()
    site.call("RESERVE_RESOURCES", resources=[disk(left, LABELED)])
    eventually(lambda: len(site.reserved()) == 2)

    site.mesos(GROW)
    assert site.reserved() == [("50", "pg", OWN)]


def test_the_spare_disk_of_a_frameworks_reservation_stays(start):
    site = start()
    foreign = DYNAMIC | {"labels": {"labels": [{"key": "marathon_task_id", "value": "db.1"}]}}
    site.call("RESERVE_RESOURCES", resources=[disk(40, foreign)])
    eventually(site.reserved)
    site.create_by_hand(disk(10, foreign))

    site.mesos(GROW)
    assert [one[:2] for one in site.reserved()] == [("30", ""), ("50", "pg")]


def test_simultaneous_growths_add_the_disk_once(start):
    site = start()
    site.create()
    runs = [subprocess.Popen(["mesos", *GROW.split()], env=site.mesos.environment) for _ in "abc"]
    assert [run.wait(120) for run in runs] == [0] * 3
    eventually(lambda: site.reserved() == [("50", "pg", OWN)])
    assert site.rows.read_text() == "kept"


def test_a_refusal_says_why_and_changes_nothing(start, tmp_path):
    site = start()
    site.create()
    assert "--size is the new total" in site.mesos("volume grow pg --size 5", status=1)
    assert "neither reserved nor in use" in site.mesos("volume grow pg --size 1001", status=1)
    site.mesos("volume grow other --size 50", status=2)

    script = f"echo started; until test -e {tmp_path}/go; do sleep 0.2; done"
    with site.mesos.running(f"run {PINNED} -- sh -c", script) as (job, sees):
        sees("started")
        assert "a task uses it" in site.mesos(GROW, status=1)
        (tmp_path / "go").touch()
        assert job.wait(60) == 0
    assert site.reserved() == [("10", "pg", OWN)]
    assert site.rows.read_text() == "kept"


def test_a_growth_that_the_acls_forbid_leaves_no_reservation(start):
    nobody = {"principals": {"type": "ANY"}, "roles": {"type": "NONE"}}
    site = start({"acls": json.dumps({"resize_volumes": [nobody]})})
    site.create()
    site.mesos(GROW, status=4)
    eventually(lambda: site.reserved() == [("10", "pg", OWN)])


def test_a_volume_grows_within_its_static_reservation(start):
    site = start(resources="cpus:2;mem:1024;disk:1000;disk(db):60")
    site.create_by_hand(disk(10, STATIC))
    site.mesos(GROW)
    assert "--resources" in site.mesos("volume grow pg --size 61", status=1)
    assert site.reserved() == [("10", ""), ("50", "pg")]


def own_disk(directory, kind):
    directory.mkdir(exist_ok=True)
    return {"type": kind, kind.lower(): {"root": str(directory)}}


def test_a_volume_on_a_path_disk_grows_only_from_that_disk(start, tmp_path):
    source = own_disk(tmp_path / "disk", "PATH")
    site = start(resources=json.dumps([disk(1000), disk(60, source=source)]))
    site.call("RESERVE_RESOURCES", resources=[disk(10, DYNAMIC, source=source)])
    eventually(site.reserved)
    site.create_by_hand(disk(10, DYNAMIC, source=source))
    rows = tmp_path / "disk/volumes/roles/db/pg/rows"
    eventually(rows.parent.exists)
    rows.write_text("kept")

    site.mesos(GROW)
    assert "neither reserved nor in use" in site.mesos("volume grow pg --size 61", status=1)
    assert site.reserved() == [("50", "pg")]
    assert rows.read_text() == "kept"


@privileges.needs(privileges.MOUNTS)
def test_a_volume_on_a_mount_disk_cannot_grow(start, tmp_path):
    with small_disks.mounted(tmp_path / "disk", "-t", "tmpfs", "-o", "size=16m", "none") as root:
        whole = disk(10, STATIC, source=own_disk(root, "MOUNT"))
        site = start(resources=json.dumps([disk(1000), whole]))
        site.create_by_hand(whole)
        assert "whole MOUNT disk" in site.mesos(GROW, status=1)
        assert site.reserved() == [("10", "pg")]


def test_a_growth_fails_if_its_agent_restarts_before_it_reads_the_request(start):
    site = start()
    site.create()
    site.node.agent.signal(signal.SIGSTOP)
    with site.mesos.running(GROW) as (process, sees):
        eventually(lambda: "GROW_VOLUME" in site.pending(), 60)
        site.node.restart_agent()
        assert process.wait(120) == 1, sees("")
        sees("has not made the change")
    assert site.agents_sizes() == [10]

    site.mesos(GROW)
    assert site.reserved() == [("50", "pg", OWN)]
    assert site.rows.read_text() == "kept"


@long
def test_a_service_that_outgrew_its_volume_runs_again_with_the_same_version(start, tmp_path):
    site = start(
        isolation="posix/cpu,posix/mem,disk/du",
        enforce_container_disk_quota="true",
        container_disk_watch_interval="200ms",
    )
    site.create()
    service = f"run --name db {PINNED} --replicas"
    command = ("--", "sh", "-c", f"cp data/rows {tmp_path}/seen; exec sleep 600")

    def version():
        (address,) = site.mesos.json("service show db --wait")["addresses"]
        return address["task_id"].partition("-")[0]

    with site.mesos.running(f"{service} 1", *command) as (_, sees):
        sees("1/1")
        before = version()
        site.rows.with_name("table").write_bytes(b"x" * (15 << 20))
        sees("exceeds quota")

    with site.mesos.running(f"{service} 0", *command):
        eventually(lambda: site.mesos.json("service show db")["wanted"] == 0, 60)
        site.mesos("service show db --wait")
        site.mesos(GROW)

    (tmp_path / "seen").unlink()
    with site.mesos.running(f"{service} 1", *command) as (_, sees):
        sees("1/1")
        assert version() == before
        assert "exceeds quota" not in sees("")
    assert (tmp_path / "seen").read_text() == "kept"
    assert site.rows.with_name("table").stat().st_size == 15 << 20
    site.mesos("framework teardown db --yes")
