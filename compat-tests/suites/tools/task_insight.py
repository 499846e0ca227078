"""`mesos task logs --all`, and the times and phases of launches."""

import threading
import time

import pytest

from harness import guarded, http
from harness.batch import Batch
from harness.cli import Mesos
from harness.guarded import REASON
from harness.scripted_registry import Registry, container
from harness.tasks import custom_task
from harness.waiting import eventually

pytestmark = pytest.mark.needs("mesos")
ANY_MASTER = True
AGENT_FLAGS = {"registration_backoff_factor": "10ms", "executor_registration_timeout": "5mins", "executor_shutdown_grace_period": "1secs"}
PHASES = ["queue", "fetch", "pull", "start"]


@pytest.fixture
def mesos(cluster, tmp_path):
    return Mesos(tmp_path, cluster.master.address)


@pytest.fixture
def batch(cluster):
    batch = Batch(cluster.master.address, "shop")
    yield batch
    batch.scheduler.call("TEARDOWN")
    batch.scheduler.close()


def executors(cluster):
    frameworks = http.get_json(cluster.agent_address, "/slave(1)/state")["frameworks"]
    return [executor["id"] for framework in frameworks for executor in framework["executors"]]


def test_the_logs_of_ended_tasks_come_in_the_order_of_time(mesos, batch):
    names = ["loop-2", "loop-10", "loop-1"]
    for name in names:
        batch.launch([name], "echo crash >log; exit 1")
        batch.wait([name])
    assert mesos("task logs --all loop log").splitlines() == [f"[{name}] crash" for name in names]


def test_the_logs_of_all_replicas_are_followed_until_the_last_has_ended(cluster, mesos, batch, tmp_path):
    def command(name):
        return f"printf 'old\\n{name}\\nhalf' >log; until [ -e {tmp_path}/{name} ]; do sleep 0.1; done; printf ' a line\\nlast' >>log"

    for name, more in {"web-1": {}, "f3a9": {"name": "web"}, "web-admin": {}}.items():
        batch.launch([name], command(name), **more)
    batch.wait(["web-1", "f3a9", "web-admin"], ["TASK_RUNNING"])
    for name in "web-1", "f3a9":
        with mesos.running(f"task logs --all {name} log -f") as (_, said):
            said(f"] {name}\n")
    assert mesos("task logs --all web log -n 2") == "[f3a9] f3a9\n[f3a9] half\n[web-1] web-1\n[web-1] half\n"
    assert "2 tasks could not be read" in mesos("task logs --all web absent", status=2)
    assert "No task matches 'wbe'" in mesos("task logs --all wbe", status=2)
    with mesos.running("task logs --all web log -f -n 2") as (process, said):
        said("[web-1] web-1\n")
        said("[f3a9] f3a9\n")
        (tmp_path / "web-1").touch()
        batch.finish(["web-1"])
        said("[web-1] half a line\n[web-1] last\n")
        # An agent drops a task while the executor of an earlier one with its ID is still there.
        eventually(lambda: "web-1" not in executors(cluster), 60, "its executor has ended")
        batch.statuses["web-1"].clear()
        batch.start("web-1", command("again"))
        said("[web-1] old\n[web-1] again\n")
        for name in "f3a9", "again":
            (tmp_path / name).touch()
        batch.finish(["f3a9", "web-1"])
        assert process.wait(60) == 0
        lines = said("[f3a9] last\n").splitlines()
    assert [lines.count(line) for line in ("[web-1] last", "[f3a9] half a line", "[f3a9] old")] == [2, 1, 0]
    assert "admin" not in "".join(lines)
    ended = mesos("task logs --all web log -f -n 1")
    assert sorted(ended.splitlines()) == ["[f3a9] last", "[web-1] last"]
    batch.launch(["db-0-server"], "echo ready >log")
    batch.finish(["db-0-server"])
    assert mesos("task logs --all db-server log") == "[db-0-server] ready\n"


def test_a_launch_time_is_shown_or_its_absence_explained(cluster, mesos, batch):
    batch.start("plain", "sleep 1000")
    launch, shown = mesos.json("task show plain")["launch"], mesos("task show plain")
    if cluster.kind in ("genuine", "installed", "their-agent"):
        assert launch is None
        assert "does not record launch times (Apache Mesos has no such endpoint)" in shown
        return
    assert (launch["fetch"], launch["pull"], launch["current"]) == (0, 0, None)
    assert launch["start"] > 0
    assert "fetch 0.0s, pull 0.0s, start " in shown
    assert mesos.json("task show plain --via master")["launch"] == launch


def test_the_phase_of_a_launch_is_shown_or_its_absence_explained(cluster, mesos, batch):
    def silent(offer):
        return custom_task("silent", offer, batch.scheduler.framework_id, "", command={"value": "exec sleep 1000"})

    batch.accept(lambda offer: [{"type": "LAUNCH", "launch": {"task_infos": [silent(offer)]}}])
    is_theirs = cluster.kind in ("genuine", "installed", "their-agent")
    wanted = "unknown: Apache Mesos agents do not report it" if is_theirs else "waiting for the executor to register"
    eventually(lambda: [task["launch_phase"]["description"] for task in mesos.json("task list silent")] == [wanted], 50, wanted, interval=0.1)
    assert f"Phase: {wanted}" in mesos("task show silent")


@pytest.mark.ours_only("Apache Mesos does not record launch times")
@pytest.mark.skipif(bool(REASON), reason=str(REASON))
def test_a_slow_launch_says_which_phase_holds_it_up(tmp_path):
    gate = threading.Event()
    with Registry() as server:
        server.script = lambda request: None if "slow" not in request.path or gate.wait(180) else (500, [], b"")
        server.content["file"] = "text/plain", b"text"
        server.publish("slow")
        server.publish("quick")
        flags = {"max_concurrent_fetches": 1, "max_concurrent_pulls": 1, "executor_registration_timeout": "5mins", "fetcher_stall_timeout": "5mins"}
        with guarded.started("linux", docker_registry=f"http://{server.address}", **flags) as site:
            mesos = Mesos(tmp_path, site.master.address)

            def launch(name):
                return mesos.json("task show", name)["launch"]

            def fetching(path):
                return {"value": "true", "uris": [{"value": f"http://{server.address}/{path}/file"}]}

            held = {site.start("default", fetching("slow"), user="root"): "fetch", site.launch("true", container=container("slow")): "pull"}
            eventually(lambda: len({request.path for request in server.requests if "slow" in request.path}) >= 2, 60)
            held |= {site.launch(fetching("quick")): "queue", site.launch("true", container=container("quick")): "queue"}
            for name, phase in held.items():
                eventually(lambda name=name, phase=phase: (launch(name) or {}).get("current") == phase, 60, f"{name} is in {phase}", interval=0.2)
            wanted = dict(zip(held, ["fetching", "provisioning", "download_queue", "download_queue"], strict=True))
            assert {task["id"]: task["launch_phase"]["phase"] for task in mesos.json("task list --timeout 60") if task["id"] in held} == wanted
            assert "so far, now in fetch" in mesos("task show", next(iter(held)))
            before = {name: launch(name) for name in held}
            opened = time.time()
            gate.set()
            for name, phase in held.items():
                site.finish(name)
                after = launch(name)
                assert after["current"] is None
                assert after[phase] >= before[name][phase] > 0
                assert after["began"] + sum(after[one] for one in PHASES) > opened
                assert launch(name) == after
