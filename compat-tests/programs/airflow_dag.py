"""A DAG of Airflow: one task hands its result to the next, one fails, and one asks for a container of its own."""

import datetime

from airflow.sdk import DAG, task
from avmesos_airflow_provider.operators.mesos import MesosOperator

SIZE = {"cpus": 0.75, "mem_limit": "900m", "force_pull": False}


@task(executor_config=SIZE)
def squares() -> list[int]:
    return [number * number for number in range(10)]


@task(executor_config=SIZE)
def total(numbers: list[int]) -> int:
    return sum(numbers)


@task(executor_config=SIZE)
def fails() -> None:
    raise ValueError("as planned")


with DAG("sums", schedule="@once", start_date=datetime.datetime(2020, 1, 1), is_paused_upon_creation=False):
    total(squares())
    fails()
    MesosOperator(task_id="container", image="compat/busybox:1", command=["echo", "$WORD"], environment={"WORD": "hello"}, executor_config=SIZE)
