"""Apache Airflow with AVENTER's provider for Mesos (PyPI): each task of a DAG is a Docker container with an image of Airflow.

All is in the network of the docker daemon, which leads nowhere: the provider's ports are fixed, and it listens on every address."""

import contextlib
import json
import pathlib
import shutil
from collections.abc import Iterator

import pytest
from conftest import keep_log_on_failure
from harness import dockerd, http
from harness.cluster import CACHE, Cluster, Daemon, plain_environment
from harness.docker_tasks import daemon  # noqa: F401
from harness.frameworks import PROGRAMS, Json, framework, output_of
from harness.long import long_with

VENV = (CACHE / "airflow-venv").resolve()
pytestmark = [*long_with(VENV), pytest.mark.skipif(bool(dockerd.why_not()), reason=str(dockerd.why_not()))]
ANY_MASTER = True
AGENT_FLAGS = {"containerizers": "docker", "docker": PROGRAMS / "docker_without_privileges", "docker_socket": dockerd.SOCKET}
AIRFLOW = [VENV / "bin/python", "-m", "airflow"]
IMAGE, API = "compat/airflow:1", "127.0.0.1:8080"
RUNS = "/api/v2/dags/sums/dagRuns"
#: Airflow's own time limits are too short for a busy machine.
IN_TASKS = {"CORE__DAGS_FOLDER": "/dags", "CORE__DAGBAG_IMPORT_TIMEOUT": "300", "WORKERS__EXECUTION_API_TIMEOUT": "120"}


def make_image() -> None:
    """Of the virtual environment and its Python."""
    standard = pathlib.Path(output_of(VENV / "bin/python", "-c", "import os; print(os.__file__)")).parent
    modules = [path for path in standard.iterdir() if not path.name.startswith(("site-packages", "test", "config-"))]
    interpreters = [link.readlink() for link in VENV.glob("bin/python*") if link.is_symlink() and link.readlink().is_absolute()]
    native = [*interpreters, *standard.glob("lib-dynload/*.so"), *VENV.rglob("*.so")]
    dockerd.make_image(IMAGE, native, [VENV, *modules], [f"ENV PATH={VENV}/bin:/bin USER=root"])


def volume(name: str) -> pathlib.Path:
    return pathlib.Path(dockerd.docker("volume", "inspect", "--format={{.Mountpoint}}", dockerd.docker("volume", "create", name)))


def settings(master: str, home: pathlib.Path) -> dict[str, str]:
    """As variables of the environment."""
    sections: dict[str, Json] = {
        "core": {
            "executor": "avmesos_airflow_provider.executors.mesos_executor.MesosExecutor",
            "execution_api_server_url": f"http://{API}/execution/",
            "dags_folder": volume("dags"),
            "dagbag_import_timeout": 300,
            "load_examples": False,
            "simple_auth_manager_all_admins": True,
        },
        "api_auth": {"jwt_secret": "x" * 64, "jwt_algorithm": "HS512", "jwt_audience": "airflow"},
        "mesos": {
            "master": master,
            "framework_name": "Airflow",
            "failover_timeout": 60,
            "authenticate": False,
            "mesos_attributes": '["rack:r1"]',
            "docker_image_slave": IMAGE,
            "docker_sock": dockerd.SOCKET,
            "docker_user_group_id": 0,
            "docker_volume_driver": "local",
            "docker_volume_dag_name": "dags",
            "docker_volume_dag_container_path": "/dags",
            "docker_volume_logs_name": "logs",
            "docker_volume_logs_container_path": "/logs",
            "docker_environment": json.dumps([{"name": f"AIRFLOW__{name}", "value": value} for name, value in IN_TASKS.items()]),
        },
    }
    variables = {f"AIRFLOW__{section}__{name}".upper(): str(value) for section, values in sections.items() for name, value in values.items()}
    return variables | {"AIRFLOW_HOME": str(home), "PYTHONDONTWRITEBYTECODE": ""}


def ask(path: str) -> Json:
    token = http.request(API, "GET", "/auth/token", timeout=120).json()["access_token"]
    return http.request(API, "GET", path, {"Authorization": f"Bearer {token}"}, timeout=120).json()


@pytest.fixture(scope="module")
def run(request: pytest.FixtureRequest, cluster: Cluster) -> Iterator[str]:
    """The path of the DAG's one run in the API, once it has ended."""
    shutil.copy(PROGRAMS / "airflow_dag.py", volume("dags"))
    with contextlib.ExitStack() as stack:
        server, scheduler = Daemon("airflow-api", 8080), Daemon("airflow-scheduler", 11000)
        for started in (server, scheduler):
            stack.callback(keep_log_on_failure, request, started, request.session.testsfailed)
        environment = plain_environment() | settings(cluster.master.address, server.directory / "home")
        output_of(*AIRFLOW, "db", "migrate", environment=environment)
        server.spawn([*AIRFLOW, "api-server", "--host=127.0.0.1", "--workers=1"], environment)
        output_of(*AIRFLOW, "dags", "reserialize", environment=environment)
        server.until(lambda: http.get(API, "/api/v2/version").status == 200, 300, "answers")
        make_image()  # Now its modules are compiled.
        scheduler.spawn([*AIRFLOW, "scheduler", "--skip-serve-logs"], environment)
        scheduler.until(lambda: "DagRun Finished" in scheduler.log(), 900, "the run has ended")
        yield f"{RUNS}/{ask(RUNS)['dag_runs'][0]['dag_run_id']}"


def test_a_task_hands_its_result_to_the_next(run: str) -> None:
    assert ask(f"{run}/taskInstances/total/xcomEntries/return_value")["value"] == 285


def test_a_failure_is_that_of_one_task_and_its_log_is_in_the_volume(run: str) -> None:
    states = {task["task_id"]: task["state"] for task in ask(f"{run}/taskInstances")["task_instances"]}
    assert states == {"squares": "success", "total": "success", "container": "success", "fails": "failed"}
    assert "as planned" in next(volume("logs").rglob("task_id=fails/*.log")).read_text()


@pytest.mark.usefixtures("run")
def test_tasks_have_the_resources_that_the_dag_asks_for(cluster: Cluster) -> None:
    (task,) = (task for task in framework(cluster.master.address, "Airflow")["completed_tasks"] if task["name"] == "sums_squares")
    assert (task["state"], task["role"], task["resources"]["cpus"], task["resources"]["mem"]) == ("TASK_FINISHED", "airflow", 0.75, 900)


@pytest.mark.usefixtures("run")
def test_the_operator_runs_a_command_in_another_image(cluster: Cluster) -> None:
    assert "hello" in cluster.read(framework(cluster.master.address, "Airflow")["id"], "airflow.sums.container").splitlines()
