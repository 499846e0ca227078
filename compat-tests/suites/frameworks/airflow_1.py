"""The MesosExecutor of Airflow 1.10.15 (PyPI, Python 2.7) on our Python package, with the plugin from the manual."""

import json
import re
import shutil

from harness import bindings
from harness.cluster import CACHE, REPOSITORY, Cluster
from harness.frameworks import PROGRAMS, framework, output_of
from harness.long import long_with
from harness.waiting import eventually

VENV = (CACHE / "airflow-1-venv").resolve()
pytestmark = [*long_with(VENV), *bindings.installed]


def test_the_mesos_executor_runs_a_task(target, daemons, tmp_path):
    for name in ("dags", "plugins"):
        (tmp_path / name).mkdir()
    dag = shutil.copy(PROGRAMS / "airflow_1_dag.py", tmp_path / "dags")
    (plugin,) = re.findall(r"```python\n(.*?)```", (REPOSITORY / "docs/frameworks/existing.md").read_text(), re.S)
    (tmp_path / "plugins/mesos_defaults.py").write_text(plugin)
    variables = bindings.VARIABLES | {"AIRFLOW_HOME": str(tmp_path), "AIRFLOW__CORE__LOAD_EXAMPLES": "False", "PATH": f"{VENV}/bin:/usr/bin:/bin"}
    cluster = Cluster(Cluster.kinds(target)[0], executor_environment_variables=json.dumps(variables))
    for daemon in cluster.daemons():
        daemons(daemon)
    master = cluster.start().master.address
    output_of(VENV / "bin/airflow", "initdb", environment=variables)
    output_of(VENV / "bin/python", dag, environment=variables | {"AIRFLOW__MESOS__MASTER": master, "AIRFLOW__MESOS__DOCKER_IMAGE_SLAVE": ""})
    finished = eventually(lambda: framework(master, "Airflow", "completed_frameworks"), what="the teardown")
    assert [task["state"] for task in finished["completed_tasks"]] == ["TASK_FINISHED"]
    assert finished["id"] in (tmp_path / "result").read_text()
