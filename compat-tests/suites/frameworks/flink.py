"""Apache Flink 1.13.6, the last release for Mesos, unmodified on our libmesos.so: a session whose task managers the agent fetches from it."""
import os
import shutil
import signal

import pytest

from harness import http, java, jvm_packages
from harness.election import server  # noqa: F401
from harness.frameworks import framework
from harness.long import long
from harness.ports import free_port
from suites.frameworks.support import jvm

pytestmark = [long, java.usable]
NAME = "Flink"
SUM = "sum 500000500000\n"


class Session(jvm.Process):
    """mesos-appmaster.sh; its port is that of the REST API."""

    def __init__(self):
        venv = jvm_packages.pypi((8, 7), "apache-flink==1.13.6", "apache-flink-libraries==1.13.6", "--no-deps")
        self.home, self.java_home = next(venv.glob("lib/python*/site-packages/pyflink")), jvm_packages.java_11()
        self.hadoop = jvm_packages.maven_jar("org.apache.flink:flink-shaded-hadoop-2-uber:2.8.3-10.0")
        super().__init__("flink")
        self.variables = {"FLINK_CONF_DIR": str(self.directory / "conf"), "FLINK_LOG_DIR": str(self.directory), "JVM_ARGS": " ".join(jvm.QUICK_START)}

    def start(self, master):
        settings = {
            "mesos.master": master, "mesos.resourcemanager.tasks.cpus": 1, "mesos.resourcemanager.artifactserver.port": free_port(),
            "env.java.home": self.java_home, "env.java.opts": " ".join(jvm.QUICK_START), "io.tmp.dirs": self.directory, "web.tmpdir": self.directory,
            "jobmanager.rpc.address": "localhost", "jobmanager.rpc.port": free_port(), "jobmanager.bind-host": "127.0.0.1",
            "rest.bind-address": "127.0.0.1", "rest.port": self.port, "taskmanager.host": "localhost", "taskmanager.bind-host": "127.0.0.1",
            "jobmanager.memory.process.size": "1g", "taskmanager.memory.process.size": "1g", "parallelism.default": 2, "akka.ask.timeout": "60 s",
            "restart-strategy": "fixed-delay", "restart-strategy.fixed-delay.attempts": 100, "resourcemanager.taskmanager-timeout": 10000,
        }
        shutil.copytree(self.home / "conf", self.directory / "conf")
        (self.directory / "conf/flink-conf.yaml").write_text("".join(f"{name}: {value}\n" for name, value in settings.items()))
        self.run(self.home / "bin/mesos-appmaster.sh", HADOOP_CLASSPATH=str(self.hadoop), **self.variables)
        self.wait(lambda: http.get(self.address, "/overview").status == 200, "takes jobs")
        return self

    def submit(self, client):
        """`flink run` of FlinkSum, as the process `client` and with its directory."""
        classes = java.classes([java.SOURCES / "frameworks/FlinkSum.java"], f"{self.home}/lib/*")
        jar = shutil.move(shutil.make_archive(client.directory / "sum", "zip", classes), client.directory / "sum.jar")
        return client.run(self.home / "bin/flink", "run", "-c", "FlinkSum", jar, client.directory, **self.variables)


@pytest.fixture
def world(target, daemons, server):  # noqa: F811
    return jvm.ElectedCluster(target, daemons, server)


@pytest.fixture
def job(world, daemons):
    """Halfway, on two task managers."""
    client = daemons(Session()).start(world.url).submit(daemons(jvm.Process("flink-run")))
    client.wait(lambda: waiting(client) and len(jvm.tasks(world.master, NAME)) == 2, "the job is halfway")
    return client


def waiting(job):
    """The process ids of the task managers that came halfway."""
    return [int(file.name) for file in job.directory.glob("[0-9]*")]


def finish(job):
    (job.directory / "release").touch()
    return job.result()


def test_a_job_outlives_the_master_and_its_task_managers_are_given_back_to_the_next(world, job):
    managers = jvm.ids(jvm.tasks(world.master, NAME))
    world.replace_master()
    job.wait(lambda: framework(world.master.address, NAME)["active"], "Flink is back")
    assert jvm.ids(jvm.tasks(world.master, NAME)) == managers
    assert SUM in finish(job)
    world.master.until(lambda: jvm.ids(jvm.tasks(world.master, NAME, "TASK_KILLED")) == managers, jvm.PATIENCE, "idle task managers are killed")


def test_a_killed_task_manager_is_replaced_and_the_sum_is_right(world, job):
    managers = jvm.ids(jvm.tasks(world.master, NAME))
    os.kill(waiting(job)[0], signal.SIGKILL)
    job.wait(lambda: jvm.ids(jvm.tasks(world.master, NAME)) - managers, "another task manager runs")
    assert len(jvm.tasks(world.master, NAME, "TASK_FAILED")) == 1
    assert SUM in finish(job)
