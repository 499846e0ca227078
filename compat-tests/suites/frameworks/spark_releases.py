"""Older releases of PySpark, unmodified on our libmesos.so: 3.0.3 fine-grained and in cluster mode, 3.3.4 with the external shuffle service."""
import pytest

from harness import http, java, jvm_packages
from harness.frameworks import framework
from harness.long import long
from harness.ports import free_port
from harness.waiting import eventually
from suites.frameworks.support import jvm, spark
from suites.frameworks.support.spark import SUM

pytestmark = [long, java.usable]
ANY_MASTER = True
AGENT_FLAGS = {"executor_registration_timeout": "5mins"}
MAPPED_ONCE = "[(0, 250500), (1, 250000)] 1000\n"


class Release:
    """Its programs end with the test."""

    def __init__(self, request, version, **variables):
        self.request, self.venv = request, jvm_packages.pypi((8, 7), f"pyspark=={version}")
        self.home = next(self.venv.glob("lib/python*/site-packages/pyspark"))
        #: Of its processes here and on the agent.
        self.variables = dict(variables, SPARK_HOME=str(self.home), PYSPARK_PYTHON=str(self.venv / "bin/python"), SPARK_LOCAL_IP="127.0.0.1",
                              LIBPROCESS_IP="127.0.0.1", MESOS_NATIVE_JAVA_LIBRARY=str(java.LIBRARY), JAVA_TOOL_OPTIONS="-XX:TieredStopAtLevel=1")

    def start(self, *command, **variables):
        program = spark.Program(*command, venv=self.venv, **self.variables, **variables)
        self.request.addfinalizer(program.close)
        return program

    def submit(self, master, settings, program, *arguments):
        passed_on = {f"spark.{to}.{name}": value for to in ("executorEnv", "mesos.driverEnv") for name, value in self.variables.items()}
        options = spark.options({"spark.mesos.executor.home": self.home} | passed_on | settings)
        return self.start("spark-submit", "--master", f"mesos://{master}", *options, spark.PROGRAMS / program, *arguments)


@pytest.fixture
def spark_3_0(request):
    return Release(request, "3.0.3", JAVA_HOME=str(jvm_packages.java_11()))


def test_in_the_fine_grained_mode_each_partition_is_a_task(cluster, spark_3_0):
    assert spark_3_0.submit(cluster.master.address, {"spark.mesos.coarse": "false"}, "spark_sum.py", 8).result(jvm.PATIENCE) == SUM
    assert jvm.final_states(cluster.master, "sum") == ["TASK_FINISHED"] * 8


def test_in_cluster_mode_the_driver_is_a_task_that_ends_with_the_sum(cluster, spark_3_0):
    port = free_port()
    spark_3_0.start("spark-class", "org.apache.spark.deploy.mesos.MesosClusterDispatcher", "--name", "dispatcher", "--master",
                    f"mesos://{cluster.master.address}", "--host", "127.0.0.1", "--port", port, "--webui-port", free_port())
    # Its first answer can take longer than spark-submit waits.
    eventually(lambda: http.get(f"127.0.0.1:{port}", "/v1/submissions/status/none").status == 200, jvm.PATIENCE, "the dispatcher answers", 0.5)
    # Without pyFiles this release's dispatcher garbles the command of the driver.
    settings = {"spark.submit.deployMode": "cluster", "spark.master.rest.enabled": "true", "spark.submit.pyFiles": spark.PROGRAMS / "spark_sum.py"}
    spark_3_0.submit(f"127.0.0.1:{port}", settings, "spark_sum.py").result(jvm.PATIENCE)
    (driver,) = eventually(lambda: framework(cluster.master.address, "dispatcher")["completed_tasks"], jvm.PATIENCE, "the driver ends", 0.5)
    sandbox = cluster.sandbox(driver["framework_id"], driver["id"])
    assert driver["state"] == "TASK_FINISHED", (sandbox / "stderr").read_text()[-4000:]
    assert SUM in (sandbox / "stdout").read_text()
    assert http.get_json(f"127.0.0.1:{port}", f"/v1/submissions/status/{driver['id']}")["driverState"] == "FINISHED"


def test_idle_executors_are_killed_and_new_ones_read_their_output_from_the_shuffle_service(cluster, request, tmp_path):
    release, port = Release(request, "3.3.4"), free_port()
    service = release.start("spark-class", "org.apache.spark.deploy.mesos.MesosExternalShuffleService",
                            SPARK_SHUFFLE_OPTS=f"-Dspark.shuffle.service.port={port}")
    eventually(lambda: f"Starting shuffle service on port {port}" in service.output, jvm.PATIENCE, "the shuffle service")
    settings = {"spark.dynamicAllocation.enabled": "true", "spark.dynamicAllocation.executorIdleTimeout": "3s", "spark.local.dir": tmp_path,
                "spark.shuffle.service.enabled": "true", "spark.shuffle.service.port": port}
    application = release.submit(cluster.master.address, settings, "spark_shuffle.py", tmp_path / "again")
    # This release logs to standard output.
    eventually(lambda: MAPPED_ONCE in application.output or application.process.poll() is not None, jvm.PATIENCE, "the first result")
    assert MAPPED_ONCE in application.output, application.output[-4000:] + application.log
    eventually(lambda: not framework(cluster.master.address, "shuffle")["tasks"], jvm.PATIENCE, "no executor is left")
    killed = jvm.tasks(cluster.master, "shuffle", "TASK_KILLED")
    (tmp_path / "again").touch()
    assert application.result(jvm.PATIENCE).count(MAPPED_ONCE) == 2
    assert 0 < len(killed) < len(jvm.final_states(cluster.master, "shuffle"))
