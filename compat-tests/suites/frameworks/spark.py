"""Spark on Mesos with our libmesos.so: PySpark 3.5.8, unmodified. The walk-through of docs/spark.md is run as it stands."""
import os
import re
import shutil
import subprocess

import pytest

from harness import http, java, jvm_packages
from harness.cluster import BIN_DIR, REPOSITORY, scratch
from harness.failover import World
from harness.long import long
from harness.ports import free_port
from harness.waiting import eventually
from suites.frameworks.support import spark
from suites.frameworks.support.spark import SUM

pytestmark = [pytest.mark.slow, java.installed]
#: The others take minutes.


@pytest.fixture
def applications():
    started = []

    def make(master, program=spark.PROGRAMS / "spark_sum.py", *arguments, **settings):
        started.append(spark.application(master, program, *arguments, **settings))
        return started[-1]
    yield make
    for application in started:
        application.close()


def tasks(master, framework):
    return [t["id"] for f in http.get_json(master.address, "/master/frameworks")["frameworks"] if f["name"] == framework for t in f["tasks"]]


@pytest.mark.ours_only("it starts a cluster of ours")
def test_the_walk_through_of_the_documentation_ends_with_the_sum():
    page = (REPOSITORY / "docs/spark.md").read_text()
    blocks = re.findall(r"^```(sh|text)\n(.*?)^```", page, re.M | re.S)
    directory = scratch("walk-through")
    script = "set -e\n" + "\n".join(text for kind, text in blocks if kind == "sh")
    here = {"$PWD/target/debug": BIN_DIR, "target/debug": BIN_DIR, "/tmp/mesos": directory, "5050": free_port(), "5051": free_port()}
    assert all(written in script for written in here)
    script = re.sub("|".join(map(re.escape, here)), lambda found: str(here[found.group()]), script)
    environment = dict(os.environ, PATH=f"{spark.VENV / 'bin'}:{os.environ['PATH']}", JAVA_HOME=str(jvm_packages.java_for_spark()))
    ran = subprocess.run(["bash", "-c", script], cwd=REPOSITORY, env=environment, capture_output=True, text=True, timeout=240)
    assert ran.returncode == 0, ran.stderr[-2000:] + (directory / "spark.log").read_text()[-4000:]
    (expected,) = [text for kind, text in blocks if kind == "text"]
    assert expected in ran.stdout, ran.stdout
    shutil.rmtree(directory)


@pytest.mark.upstream_only("the walk-through runs on ours")
def test_spark_runs_on_a_cluster_of_apache_mesos(cluster, applications):
    assert applications(cluster.master.address).result() == SUM


@long
def test_spark_estimates_pi(cluster, applications):
    pi = applications(cluster.master.address, spark.HOME / "examples/src/main/python/pi.py", 4).result()
    assert 3.0 < float(re.search(r"Pi is roughly ([\d.]+)", pi).group(1)) < 3.3


@long
def test_executors_come_and_go_with_dynamic_allocation(cluster, applications):
    settings = {"spark.dynamicAllocation.enabled": "true", "spark.dynamicAllocation.shuffleTracking.enabled": "true",
                "spark.executor.cores": 1, "spark.dynamicAllocation.executorIdleTimeout": "2s"}
    application = applications(cluster.master.address, spark.PROGRAMS / "spark_sum.py", 8, 1, **settings)
    assert application.result() == SUM


@long
def test_two_applications_run_side_by_side(cluster, applications):
    both = [applications(cluster.master.address, spark.PROGRAMS / "spark_sum.py", 8, 2) for _ in range(2)]
    eventually(lambda: len(tasks(cluster.master, "sum")) == 2, 60, "an executor of each")
    assert [application.result() for application in both] == [SUM, SUM]


@long
def test_the_fine_grained_mode_runs_sparks_own_mesos_executor(cluster, applications):
    settings = {"spark.mesos.coarse": "false", "spark.executorEnv.MESOS_NATIVE_JAVA_LIBRARY": java.LIBRARY}
    application = applications(cluster.master.address, **settings)
    assert application.result() == SUM


@long
@pytest.mark.ours_only("the oracle's local mode never contends in ZooKeeper")
def test_a_job_survives_the_sudden_end_of_the_leading_master_and_of_an_agent(daemons, applications):
    world = World(daemons, "ours", "replicated_log", migrates=False)
    world.wait_agents()
    application = applications(world.url, spark.PROGRAMS / "spark_sum.py", 60, 1)
    eventually(lambda: tasks(world.leader, "sum"), 60, "an executor")
    eventually(lambda: "Finished task" in application.log, 60, "a finished partition")
    world.next_leader()
    # Spark does not reconcile, so it would miss a task that is lost before it has registered again (docs/spark.md).
    eventually(lambda: application.log.count("Framework registered with") > 1, 60, "Spark registers with the next master")
    finished = application.log.count("Finished task")
    eventually(lambda: application.log.count("Finished task") > finished, 60, "the job goes on under the next master")
    (used, *_) = [a for a in world.agents if a.state()["frameworks"]]
    used.kill()
    assert application.result(300) == SUM
    assert finished < 60


@long
def test_sparks_dispatcher_starts_the_driver_of_an_application_in_the_cluster(cluster, applications):
    # No further: this release's dispatcher tells spark-submit to use 1.0 cores, which that refuses on any cluster.
    port = free_port()
    dispatcher = spark.Program("spark-class", "org.apache.spark.deploy.mesos.MesosClusterDispatcher", "--master",
                               f"mesos://{cluster.master.address}", "--host", "127.0.0.1", "--port", port, "--webui-port", free_port())
    try:
        eventually(lambda: "Started REST server" in dispatcher.log, 60, "the dispatcher takes applications")
        settings = {"spark.submit.deployMode": "cluster", "spark.master.rest.enabled": "true"}
        application = applications(f"127.0.0.1:{port}", **settings)
        application.result(60)
        assert '"success" : true' in application.log
        eventually(lambda: "state=TASK_RUNNING" in dispatcher.log, 60, "the driver runs")
    finally:
        dispatcher.close()
