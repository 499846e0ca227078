"""`mesos volume create`, and the volumes, labels and secrets of `mesos run` without a container."""

import json
import shutil
import subprocess

import pytest

from harness import http
from harness.cli import Mesos
from harness.cluster import Cluster
from harness.long import long
from harness.secret_tasks import file_resolver
from harness.secured import OPERATOR, with_principal
from harness.takeover import RELEASED
from harness.waiting import eventually

pytestmark = pytest.mark.needs("mesos", *Cluster.HELPERS)

CREATE = "volume create pg --agent node1 --role db --size 100"
PINNED = "--role db --on node1 -v pg:data"


@pytest.fixture
def node(target, start_cluster):
    return start_cluster(target, hostname="node1", resources="cpus:2;mem:1024;disk:1000")


@pytest.fixture
def mesos(node, tmp_path):
    return Mesos(tmp_path, node.master.address)


def reserve(node, megabytes, label=None):
    reservation = {"type": "DYNAMIC", "role": "db"}
    if label:
        reservation["labels"] = {"labels": [{"key": "mesos.volume", "value": label}]}
    disk = {"name": "disk", "type": "SCALAR", "scalar": {"value": megabytes}}
    arguments = {
        "agent_id": {"value": node.agent_id},
        "resources": [disk | {"reservations": [reservation]}],
    }
    call = with_principal({"type": "RESERVE_RESOURCES", "reserve_resources": arguments}, OPERATOR)
    assert http.post_json(node.master.address, "/api/v1", call).status == 202


def reserved(mesos):
    listed = mesos.json("reservation list")
    return sorted((one["amount"], one["volume"] or "", *one["labels"]) for one in listed)


def test_a_volume_is_created_once_on_a_reservation_of_its_own(node, mesos):
    reserve(node, 500)
    expected = [("100", "pg", "mesos.volume=pg"), ("500", "")]
    for outcome in ("is created", "exists"):
        assert mesos(CREATE) == f"Volume 'pg' on node1 {outcome}.\n"
        assert reserved(mesos) == expected

    assert "another size, 100 MB" in mesos(f"{CREATE} --size 200", status=1)
    too_large = mesos("volume create big --agent node1 --role db --size 450", status=1)
    assert "neither reserved nor in use" in too_large
    assert "role '*'" in mesos(f"{CREATE} --role *", status=1)
    assert reserved(mesos) == expected


@pytest.mark.ours_only("Apache's agent fails the task with another message")
def test_a_volume_whose_directory_was_deleted_has_a_way_back(node, mesos):
    mesos(CREATE)
    directory = node.agent.work_dir / "volumes/roles/db/pg"
    shutil.rmtree(directory)

    again = subprocess.run(["mesos", *CREATE.split()], env=mesos.environment, capture_output=True)
    assert b"findmnt" in again.stderr and b"mkdir" in again.stderr and not directory.exists()
    failure = mesos(f"run {PINNED} -- touch data/row", status=125)
    assert str(directory) in failure and "mkdir" in failure

    directory.mkdir()
    mesos(f"run {PINNED} -- touch data/row")
    assert (directory / "row").exists()


@pytest.mark.parametrize("left", [100, 200, 30])
def test_an_interrupted_creation_is_completed_without_spare_disk(node, mesos, left):
    reserve(node, left, label="pg")
    eventually(lambda: reserved(mesos))
    mesos(CREATE)
    eventually(lambda: reserved(mesos) == [("100", "pg", "mesos.volume=pg")])


def test_simultaneous_creations_reserve_once(mesos):
    words = ["mesos", *CREATE.split()]
    runs = [subprocess.Popen(words, env=mesos.environment) for _ in range(3)]
    assert [run.wait(120) for run in runs] == [0] * 3
    eventually(lambda: reserved(mesos) == [("100", "pg", "mesos.volume=pg")])


@long
def test_a_principal_that_cannot_see_its_reservation_leaves_none(target, start_cluster, tmp_path):
    accounts = [{"principal": name, "secret": "open"} for name in ("blind", "ops")]
    (tmp_path / "accounts").write_text(json.dumps({"credentials": accounts}))
    acls = {"view_roles": [{"principals": {"values": ["blind"]}, "roles": {"type": "NONE"}}]}
    flags = {
        "credentials": tmp_path / "accounts",
        "acls": json.dumps(acls),
        "authenticate_http_readonly": "true",
        "authenticate_http_readwrite": "true",
    }
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(http, "CREDENTIALS", "ops:open")
        node = start_cluster(target, flags, hostname="node1")
    mesos = Mesos(tmp_path, node.master.address)
    mesos.environment["MESOS_CLI_SECRET"] = "open"

    assert "view_roles" in mesos(f"{CREATE} --principal blind", status=1)
    mesos(f"{CREATE} --principal ops")
    (only,) = mesos.json("reservation list --principal ops")
    assert (only["volume"], only["principal"]) == ("pg", "ops")


def test_a_replica_waits_for_a_missing_or_busy_volume_and_says_so(mesos, tmp_path):
    holder = f"echo kept >data/row; until test -e {tmp_path}/go; do sleep 0.2; done"
    with mesos.running(f"run --name load {PINNED} -- sh -c", holder) as (job, job_sees):
        job_sees("Waiting for node1: volume 'pg' of role 'db' is missing")
        assert mesos.json("reservation list") == []
        mesos(CREATE)
        eventually(lambda: mesos.json("volume list")[0]["in_use"], 60, interval=0.3)

        script = f"cp data/row {tmp_path}/seen; exec sleep 600"
        with mesos.running(f"run --name db --replicas 1 {PINNED} -- sh -c", script) as (_, sees):
            assert "is starting" not in sees("Waiting for node1: volume 'pg' is busy")
            (tmp_path / "go").touch()
            assert job.wait(60) == 0
            eventually(lambda: (tmp_path / "seen").read_text() == "kept\n", 60)

    for other in ("--name other --replicas 1", "--name backup"):
        refusal = mesos(f"run {other} {PINNED} -- true", status=1)
        assert "service db names volume 'pg' on node1" in refusal

    mesos("framework teardown db --yes")
    assert mesos(f"run {PINNED} -- cat data/row") == "kept\n"


@pytest.mark.parametrize("successor", ["--name db --replicas 1", "--name backup"])
def test_a_start_waits_for_the_replica_of_a_torn_down_service(mesos, tmp_path, successor):
    mesos(CREATE)
    order = tmp_path / "order"
    save = f"until test -e {tmp_path}/go; do sleep 0.2; done; echo saved >>{order}; exit"
    server = f"trap '{save}' TERM; echo first >>{order}; sleep 600 & wait"
    with mesos.running(f"run --name db --replicas 1 {PINNED} --grace-period 10m -- sh -c", server):
        eventually(lambda: order.read_text() == "first\n", 60)
        mesos("framework teardown db --yes")

    script = f"echo second >>{order}; exec sleep 600"
    with mesos.running(f"run {successor} {PINNED} -- sh -c", script) as (_, sees):
        try:
            sees("Waiting for node1: the torn-down service db is still stopping")
        finally:
            (tmp_path / "go").touch()
        eventually(lambda: "second" in order.read_text(), 60)
    assert order.read_text().split() == ["first", "saved", "second"]


def test_of_two_services_that_start_together_one_gets_the_volume(mesos):
    mesos(CREATE)
    words = f"run --replicas 1 {PINNED} --name"
    with (
        mesos.running(f"{words} a -- sleep 600") as first,
        mesos.running(f"{words} b -- sleep 600") as second,
    ):
        eventually(lambda: first[0].poll() or second[0].poll(), 60)
        for process, sees in first, second:
            sees("names volume 'pg'" if process.poll() else "1/1 running")
    assert len(mesos.json("task list --all")) == 1


def test_a_task_does_not_run_on_an_agent_that_cannot_map_its_volume(mesos, tmp_path):
    mesos(CREATE)
    for volume in (f"pg:{tmp_path}", f"/etc:{tmp_path}:ro"):
        error = mesos(f"run --role db --on node1 -v {volume} -- touch {tmp_path}/ran", status=125)
        assert "needs filesystem/linux in --isolation" in error
    assert not (tmp_path / "ran").exists()


def test_labels_reach_the_task_and_ports_are_advertised_only_on_request(cluster, tmp_path):
    mesos = Mesos(tmp_path, cluster.master.address)
    mesos("run --name quiet --port -l a=1 -l empty -l a=2=3 -- true")
    port = int(mesos("run --name listed --port --discovery -- printenv PORT"))

    tasks = {one["name"]: one for one in http.get_json(cluster.master.address, "/tasks")["tasks"]}
    labels = [(label["key"], label["value"]) for label in tasks["quiet"]["labels"]]
    assert [one for one in labels if not one[0].startswith("mesos.")] == [
        ("a", "2=3"),
        ("empty", ""),
    ]
    assert "discovery" not in tasks["quiet"]
    assert tasks["listed"]["discovery"]["ports"]["ports"] == [{"number": port, "protocol": "tcp"}]


def test_without_a_resolver_a_task_with_a_secret_fails_with_that_cause(cluster, tmp_path):
    mesos = Mesos(tmp_path, cluster.master.address)
    error = mesos(f"run --env-secret A=shop/db -- touch {tmp_path}/ran", status=125)
    assert "needs an agent with a --secret_resolver" in error
    assert not (tmp_path / "ran").exists()


@pytest.mark.ours_only("Apache Mesos has no built-in resolver for references")
def test_a_secret_reaches_the_task_but_no_viewer(start_cluster, tmp_path):
    (tmp_path / "shop").mkdir()
    (tmp_path / "shop/password").write_text("swordfish")
    node = start_cluster("ours", **file_resolver(tmp_path))
    mesos = Mesos(tmp_path, node.master.address)

    words = "run --env-secret A=shop#password --env-secret B=shop/password -e C=visible -- sh -c"
    with mesos.running(words, 'echo "$A $B"; exec sleep 600') as (_, sees):
        sees("swordfish swordfish")
        shown = http.post_json(node.agent_address, "/api/v1", {"type": "GET_EXECUTORS"}).text
        assert "visible" in shown and "swordfish" not in shown


@pytest.mark.ours_only("no daemon decides the text")
def test_jobs_are_listed_with_times_and_a_missing_one_is_explained(mesos):
    mesos("run --name orders -- false", status=1)
    (listed,) = mesos.json("service list --all")
    assert listed["last_start"] > 0 and "Last start" in mesos("service list --all")

    for words in ("task logs sync", "task logs --all sync"):
        error = mesos(words, status=2)
        assert "--max_completed_frameworks" in error and "sandbox" in error


@long
@pytest.mark.open_cluster("it names a principal of its own")
def test_a_command_line_of_the_last_release_keeps_its_replica(cluster, tmp_path):
    if not (RELEASED / "mesos").exists():
        pytest.skip("COMPAT_RELEASED is not set: scripts/test --release sets it")
    mesos = Mesos(tmp_path, cluster.master.address)
    (tmp_path / "secret").write_text("unused")
    words = (
        "run --name web --replicas 1 --update --cpus 0.2 --mem 64 --env A=1 --env B=2 --port 80 "
        f"--port --role dev --principal ann --secret-file {tmp_path}/secret --health-tcp "
        "--health-start-period 10m --grace-period 1s -- sleep 600"
    )
    ours = mesos.environment
    released = ours | {"PATH": f"{RELEASED}:{ours['PATH']}"}

    for mesos.environment in (released, ours, released):
        with mesos.running(words) as (_, sees):
            assert "Updating" not in sees("is running on")
    (replica,) = [one for one in mesos.json("task list --all") if one["name"] == "web"]
    assert replica["state"] == "TASK_RUNNING"
    mesos("framework teardown web --yes")
