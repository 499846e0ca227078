"""Toil 5.12.0 (PyPI) with --batchSystem mesos: a workflow whose jobs are tasks of Toil's own executor, through pymesos."""
import os
import shutil
import subprocess

import pytest

from harness import http
from harness.cluster import CACHE, REPOSITORY, plain_environment, scratch
from harness.zookeeper import Proxy

PYTHON = CACHE / "toil-venv/bin/python"
pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(not PYTHON.exists(), reason="Toil is not installed: compat-tests/clients.py says why"),
]
#: Toil's executor wants the agent at the root of a genuine cluster's one listener.
DELEGATE = "slave(1)"
CLUSTERS = ["genuine", "ours"]
#: Jobs beside the first and the last (scripts/test --soak wants more); each is a Python program that takes a second or two of a processor.
JOBS = int(os.environ.get("COMPAT_TOIL_JOBS", "4"))


@pytest.fixture
def endpoint(cluster):
    """Where Toil's scheduler finds the master at the root too."""
    if cluster.kind != "genuine":
        yield cluster.master.address
        return
    proxy = Proxy(cluster.master.port, change=lambda data: data.replace(b"POST /api/v1/scheduler ", b"POST /master/api/v1/scheduler "))
    yield f"127.0.0.1:{proxy.port}"
    proxy.close()


def test_a_workflow_of_toil_computes_its_result(cluster, endpoint):
    directory = scratch("toil")
    command = [PYTHON, REPOSITORY / "compat-tests/programs/toil_workflow.py", JOBS, "--batchSystem=mesos", f"--mesosEndpoint={endpoint}",
               "--disableCaching", "--logInfo", f"file:{directory / 'jobs'}"]
    ran = subprocess.run([str(c) for c in command], capture_output=True, text=True, timeout=60 + 20 * JOBS, cwd=directory,
                         env=dict(plain_environment(), TOIL_CHECK_ENV="True"))
    assert ran.returncode == 0, ran.stderr[-4000:]
    assert ran.stdout.split() == ["sum", str(sum(n * n for n in range(JOBS)))], ran
    (framework,) = http.get_json(cluster.master.address, "/master/frameworks")["completed_frameworks"]
    ended = sorted((int(t["id"]), t["state"]) for t in framework["completed_tasks"])
    assert ended == [(n, "TASK_FINISHED") for n in range(1, JOBS + 3)]
    shutil.rmtree(directory, ignore_errors=True)
