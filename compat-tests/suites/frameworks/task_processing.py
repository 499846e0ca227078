"""Yelp's task-processing 1.4.0 (PyPI): tasks in both containerizers on the resources of a role, with retries, time limits and logs."""

import json

import pytest
from harness import dockerd
from harness.cluster import CACHE, REPOSITORY, Cluster
from harness.docker_tasks import daemon  # noqa: F401
from harness.frameworks import Json, framework, result_of
from harness.long import long_with
from harness.waiting import eventually

VENV = CACHE / "task-processing-venv"
pytestmark = [*long_with(VENV), pytest.mark.skipif(bool(dockerd.why_not()), reason=str(dockerd.why_not()))]
ANY_MASTER = True
AGENT_FLAGS = {"containerizers": "docker,mesos", "docker_socket": dockerd.SOCKET, "default_role": "batch"}


@pytest.fixture(scope="module")
def results(cluster: Cluster, tmp_path_factory: pytest.TempPathFactory) -> Json:
    """Of one framework, which runs all tasks side by side."""
    files = tmp_path_factory.mktemp("task-processing")
    (files / "numbers").write_text("3\n1\n2\n")
    volume = {"host_path": str(files), "container_path": "/data", "mode": "RO"}
    tasks: dict[str, Json] = {
        "fetches": {"cmd": "cat LICENSE; echo $WORD >&2", "uris": [str(REPOSITORY / "LICENSE")], "environment": {"WORD": "done"}},
        "docker": {"cmd": "sort /data/numbers | xargs", "containerizer": "DOCKER", "image": dockerd.IMAGE, "volumes": [volume]},
        "fails": {"cmd": "exit 3"},
        "retried": {"cmd": f"echo >>{files}/tries; [ $(wc -l <{files}/tries) = 3 ]", "retries": 5},
        "endless": {"cmd": "sleep 1000", "timeout": 2},
        "rack": {"cmd": "true", "constraints": [["rack", "==", "r1"]]},
        "other-rack": {"cmd": "true", "constraints": [["rack", "==", "r2"]], "offer_timeout": 5},
    }
    tasks = {name: {"containerizer": "MESOS", "timeout": 300} | task for name, task in tasks.items()}
    return result_of(VENV, "task_processing_tasks.py", cluster.master.address, "batch", json.dumps(tasks))


def states(cluster: Cluster, name: str) -> list[str]:
    ended = eventually(lambda: framework(cluster.master.address, "taskproc", "completed_frameworks"), what="the framework has left")
    return [task["state"] for task in ended["completed_tasks"] if task["id"].startswith(f"{name}.")]


def test_the_output_of_a_task_is_read_from_its_sandbox_piece_by_piece(results: Json) -> None:
    assert results["fetches"]["end"] == "finished" and "done" in results["fetches"]["stderr"]
    assert (REPOSITORY / "LICENSE").read_text().replace("\n", "") in "".join(results["fetches"]["stdout"])


def test_a_task_runs_in_docker_with_a_volume(results: Json) -> None:
    assert results["docker"]["end"] == "finished" and "1 2 3" in results["docker"]["stdout"]


def test_a_failure_comes_with_its_exit_status(results: Json) -> None:
    assert (results["fails"]["end"], results["fails"]["status"]["message"]) == ("failed", "Command exited with status 3")


def test_a_task_is_retried_until_it_succeeds(cluster: Cluster, results: Json) -> None:
    assert results["retried"]["end"] == "finished"
    assert states(cluster, "retried") == ["TASK_FAILED", "TASK_FAILED", "TASK_FINISHED"]


def test_a_task_is_killed_at_its_time_limit(results: Json) -> None:
    assert results["endless"]["end"] == "killed"


@pytest.mark.usefixtures("results")
def test_constraints_match_the_attributes_of_offers(cluster: Cluster) -> None:
    assert (states(cluster, "rack"), states(cluster, "other-rack")) == (["TASK_FINISHED"], [])
