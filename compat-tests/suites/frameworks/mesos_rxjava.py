"""mesos-rxjava 0.2.0, a client of the v1 API in protobuf on Netty, under the scheduler java/frameworks/RxBatch.java."""
import pytest

from harness import java, jvm_packages
from harness.election import server  # noqa: F401
from harness.frameworks import framework
from harness.long import long
from harness.zookeeper import MASTERS
from suites.frameworks.support import jvm

pytestmark = [long, java.usable]
ANY_MASTER = True
NAME = "rx-batch"


@pytest.fixture
def batch(daemons):
    jars = f"{jvm_packages.maven('com.mesosphere.mesos.rx.java:mesos-rxjava-protobuf-client:0.2.0')}/*"
    classes = java.classes([java.SOURCES / "frameworks/RxBatch.java"], jars)

    def start(master, *commands):
        url = f"http://{master.address}/api/v1/scheduler"
        return daemons(jvm.Process("rxjava")).run("java", *jvm.QUICK_START, "-cp", f"{jars}:{classes}", "RxBatch", url, NAME, *commands)
    return start


def test_more_commands_than_fit_at_once_run_and_their_ends_are_acknowledged(cluster, batch):
    scheduler = batch(cluster.master, *[f"echo square $(({n} * {n}))" for n in range(6)], "exit 3")
    scheduler.wait(lambda: len(framework(cluster.master.address, NAME)["completed_tasks"]) == 7, "all are completed")
    for n in range(6):
        assert f"task {n} is TASK_FINISHED" in scheduler.log()
        assert f"square {n * n}\n" in (cluster.sandbox(NAME, str(n)) / "stdout").read_text()
    assert "task 6 is TASK_FAILED" in scheduler.log()


def test_after_a_failover_a_follower_leads_the_next_scheduler_to_its_task(target, daemons, server, batch):  # noqa: F811
    world = jvm.ElectedCluster(target, daemons, server)
    release = world.agent.directory / "release"
    first = batch(world.master, f"until [ -e {release} ]; do sleep 0.2; done")
    first.wait(lambda: "task 0 is TASK_RUNNING" in first.log(), "the task runs")
    world.replace_master()
    first.kill()
    follower = daemons(MASTERS[target](world.url, {"zk_session_timeout": world.SESSION})).start()
    follower.until(follower.points_to, 60, "knows who leads")
    second = batch(follower)
    second.wait(lambda: "task 0 is TASK_RUNNING" in second.log(), "the task is reconciled")
    release.touch()
    second.wait(lambda: "task 0 is TASK_FINISHED" in second.log(), "the task ends")
