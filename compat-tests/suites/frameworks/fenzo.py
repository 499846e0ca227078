"""Both sample frameworks in the jar of Netflix's Fenzo 1.0.1, unmodified, with the classes of Mesos 0.21.0 on our libmesos.so."""
import re

import pytest

from harness import java, jvm_packages
from harness.long import long
from suites.frameworks.support import jvm

pytestmark = [long, java.usable]
ANY_MASTER = True
AGENT_FLAGS = {"resources": "cpus:8;mem:8192;disk:1000;ports:[31000-32000]"}
NAME = "Sample Fenzo Framework"


@pytest.fixture
def sample(cluster, daemons):
    """What the sample of this name prints."""
    jars = jvm_packages.maven("com.netflix.fenzo:fenzo-core:1.0.1")

    def run(name):
        command = ["java", *java.OPTIONS, "-cp", f"{jars}/*", f"com.netflix.fenzo.samples.{name}", cluster.master.address]
        printed = daemons(jvm.Process("fenzo")).run(*command).result()
        assert not [complaint for complaint in java.COMPLAINTS if complaint in printed]
        return printed
    return run


def test_a_queue_of_more_tasks_than_fit_at_once_is_worked_off(cluster, sample):
    printed = sample("SampleQbasedScheduling")
    assert set(re.findall(r"Task status for (\S+): (\w+)", printed)) == {(f"Task-{n}", "TASK_FINISHED") for n in range(10)}
    assert jvm.final_states(cluster.master, NAME) == ["TASK_FINISHED"] * 10


def test_fifty_generated_tasks_finish(cluster, sample):
    assert "to complete 50 tasks" in sample("TaskGenerator")
    assert jvm.final_states(cluster.master, NAME) == ["TASK_FINISHED"] * 50
