"""`mesos-preflight` asks Docker which tasks have their data in an anonymous volume."""

import re
import tempfile

import pytest

from harness import dockerd
from harness.batch import Batch
from harness.docker_tasks import REASON, container, daemon  # noqa: F401
from harness.guarded import mapped
from harness.persistent_volumes import RESOURCES, directory_of, volume
from harness.preflight import preflight
from harness.takeover import node  # noqa: F401
from harness.waiting import eventually
from suites.migration.support.migrate import Migrate, of_machines, of_tasks
from suites.migration.support.volume_launches import SLEEP, named, places, running, start

pytestmark = [
    pytest.mark.ours_only("the checks are ours"),
    pytest.mark.skipif(bool(REASON), reason=str(REASON)),
    pytest.mark.needs("mesos", "mesos-migrate", "mesos-preflight", "mesos-docker-executor"),
]
FLAGS = {
    "launcher": "posix",
    "isolation": "posix/cpu,posix/mem",
    "containerizers": "docker,mesos",
    "docker_socket": dockerd.SOCKET,
    "resources": RESOURCES,
    "executor_reregistration_timeout": "15secs",
}
IMAGE, SEEDED = "database", "seeded"
ADD_ROW = f"echo row >>/db/data/rows; {SLEEP}"


def launches(host, memory):
    """The image has a VOLUME at /db/data, and a link from /link to /db."""

    def task(*volumes, disks=(), image=IMAGE):
        return {"container": container(volumes, image=image), "disks": list(disks)}

    source = {"type": "HOST_PATH", "host_path": {"path": str(host)}}
    return {
        "mapped": task(mapped("data", "/db"), disks=[volume("mapped")]),
        "linked": task(mapped("data", "/link"), disks=[volume("linked")]),
        "host": task(mapped(host, "/db")),
        "source": task({"container_path": "/srv", "mode": "RW", "source": source}),
        "exact": task(mapped("data", "/db/data"), disks=[volume("exact")]),
        "beside": task(mapped(host, "/logs"), disks=[volume("beside")]),
        "seeded": task(mapped("data", "/db"), disks=[volume("seeded")], image=SEEDED),
        "in-memory": task(mapped(memory, "/db")),
        "read-only": task(mapped(host, "/db", "RO")),
    }


@pytest.fixture
def memory():
    with tempfile.TemporaryDirectory(dir="/dev/shm") as directory:
        yield directory


def test_data_under_an_images_volume_is_named_before_a_switch_and_before_a_rollback(
    node,  # noqa: F811
    tmp_path,
    memory,
):
    dockerd.make_image(SEEDED, changes=['VOLUME ["/db/data"]'], empty=["db/data/seed"])
    dockerd.make_image(
        IMAGE, changes=['VOLUME ["/db/data"]'], empty=["db/data/"], links=[("link", "db")]
    )
    site, host = node("upstream", **FLAGS), tmp_path / "host"
    site.scheduler.call("TEARDOWN")
    (host / "data").mkdir(parents=True)

    batch, tasks = Batch(site.master.address, "db"), launches(host, memory)
    for name, launch in tasks.items():
        start(batch, name, command=ADD_ROW, **launch)
    running(batch, *tasks)
    for name in tasks:
        site.wait_acknowledged(batch.statuses[name][-1])

    plan = Migrate(tmp_path, site.master.address).report("plan")
    assert of_tasks(plan) == {"volume_skipped": ["source"]}
    (unchecked,) = of_machines(plan, "not_checked")
    assert "anonymous volume. Run mesos-preflight" in unchecked

    warnings = site.foreseen()["warning"]
    skipped = ["linked", "mapped", "source"]
    assert named(warnings) == {"volume_refused": ["host", "seeded"], "volume_skipped": skipped}
    assert "host_path 'data/data' and container_path '/db/data'" in str(warnings)
    assert "whether the image" not in str(warnings)

    # The warning's path has the rows.
    (source,) = re.findall(r"\((\S+) for `docker cp`\)", places(warnings)["mapped"])
    dockerd.docker("cp", source, str(tmp_path / "saved"))
    assert (tmp_path / "saved/rows").read_text() == "row\n"

    silent = site.foreseen(docker_socket=tmp_path / "none.sock")["warning"]
    assert "not checked: whether Docker tasks have their data in anonymous" in str(silent)

    containers = sorted(dockerd.names())
    site.replace("ours")
    assert sorted(dockerd.names("--filter", "status=running")) == containers
    for name in tasks:
        batch.scheduler.kill(name, site.id)
    assert {one["state"] for one in batch.wait(tasks)} == {"TASK_KILLED"}
    eventually(lambda: batch.pump() or not site.agent.state()["frameworks"], 60, "all have ended")

    for name in ("mapped", "source", "exact", "host"):
        start(batch, f"{name}-2", command=ADD_ROW, create=False, **tasks[name])
    running(batch, "mapped-2", "source-2", "exact-2")
    assert batch.wait(["host-2"])[0]["state"] == "TASK_FAILED"
    eventually((directory_of(site, "mapped") / "data/rows").exists, 60, "the row is kept")
    assert "'/db/data'" not in str(site.foreseen()["warning"])

    back = preflight("--rollback-to=0.10", site.agent.process.pid, status=1)["PROBLEM"]
    assert re.findall(r"rollback: task '([\w-]+)'", " ".join(sorted(back))) == [
        "mapped-2",
        "source-2",
    ]
    batch.scheduler.call("TEARDOWN")
    eventually(lambda: not site.agent.state()["frameworks"], 60, "all have ended")
